"""Saves this release's bundles, sweeps and scenarios in `tests/data/releases/VERSION`.

`make release` runs this module. Beside the files, `facts.json` has what the release's own commands
showed for them: verdicts, times, counts and causes, but no wording. `test_stored_files.py` requires
the same facts of every later release, so a release's directory is never written again.
"""

from __future__ import annotations

import csv
import io
import json
import re
import shutil
import subprocess
import sys
from collections import Counter
from contextlib import chdir, redirect_stderr, redirect_stdout
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory

import simswarm
from simswarm.cli.app import run

RELEASES = Path(__file__).parent / "data/releases"
SCENARIOS = ("global", "pause", "rollback", "refused")
"""The inputs that become bundles, unless the release refuses them."""
COUNTEREXAMPLES = ("counterexample.yaml", "swarm-counterexample.yaml")
"""The findings of a hunt in Raft alone, and of one in a whole swarm."""


def call(line):
    """Run a command in this process, and return its exit code, its output and its errors."""
    with redirect_stdout(io.StringIO()) as out, redirect_stderr(io.StringIO()) as err:
        code = run(line.split())
    return code, out.getvalue(), err.getvalue()


def read_json(line):
    """Run a command that must succeed, and return its result."""
    code, out, err = call(f"{line} --format json")
    assert code == 0, err
    return json.loads(out)


def read_page(arguments):
    """Return the verdicts in a page's header, with their times, and the page's data."""
    text = Path(read_json(f"view {arguments} --out page.html")["page"]).read_text("utf-8")
    header = re.search("<header>.*</header>", text, re.DOTALL)[0]
    verdicts = re.findall(r'class="badge (\w+)"|href="#t=([\d.]+)', header)
    data = json.loads(re.search(r'id="data">(.*?)</script>', text)[1])
    return order_verdicts([verdict or time for verdict, time in verdicts]), data


def order_verdicts(words):
    """Sort a header's verdicts, each followed by its time unless it passes.

    Releases differ in the order of the checks, and in which of the passed ones they link.
    """
    checks = re.findall(r"([a-z]+)(?: ([\d.]+))?", " ".join(words))
    kept = ([verdict] if verdict == "pass" or not at else [verdict, at] for verdict, at in checks)
    first, *others = kept
    return [word for check in (first, *sorted(others)) for word in check]


def read_plot(arguments):
    """Return the numbers of a figure."""
    read_json(f"plot {arguments} --out figure")
    return list(csv.reader(Path("figure.csv").read_text("utf-8").splitlines()))


def keep_changes(series):
    """Remove the points of a series, each a time with values, that repeat the previous values."""
    return [next(points) for _, points in groupby(series, key=lambda point: point[1:])]


def select_verdicts(result):
    """Return the verdicts and measurements of a run's result."""
    keys = ("verdict", "at", "measured")
    return [result["verdict"], *([row[key] for key in keys] for row in result["expectations"])]


def observe_bundle(name):
    """Return what each command shows about a bundle."""
    verdicts, data = read_page(name)
    records = read_json(f"trace {name}")["records"]
    task = next(record["task"] for record in reversed(records) if record["kind"] == "task.state")
    explained = read_json(f"explain {name} task {task}")
    other = "global.swrun" if name != "global.swrun" else "pause.swrun"
    comparison = read_json(f"diff {name} {other}")
    tasks = [
        (service, count, time) for service, time, count, _ in read_plot(f"{name} --kind tasks")
    ]
    facts = {
        "verdicts": verdicts,
        "healthy": {name: keep_changes(counts) for name, counts in data["runs"][0]["healthy"]},
        "faults": [fault[:2] for fault in data["runs"][0]["faults"]],
        "records": Counter(record["kind"] for record in records),
        "task": [explained["state"], explained["node"], [step["at"] for step in explained["path"]]],
        "diff": [[row["verdicts"], row["measured"]] for row in comparison["expectations"]],
        "table": re.findall(
            r"\d+ of \d+ +(?:[\d.]+ s|-) +(?:[\d.]+ s|-)", call(f"diff {name} {other}")[1]
        ),
        "roles": read_plot(f"{name} --kind roles"),
        "tasks": keep_changes([time, *row] for *row, time in tasks),
    }
    for failed in [record for record in records if record["kind"] == "request.failed"][:1]:
        summary = read_json(f"explain {name} request {failed['request']}")["explanation"][0]
        facts["request"] = re.findall(r"failed|succeeded|[\d.]+ m?s\b|\b[mw]\d\b", summary)
    return facts


def observe_files():
    """Return the facts about the stored files in the current directory, by file."""
    facts = {path.name: observe_bundle(path.name) for path in sorted(Path().glob("*.swrun"))}
    facts["sweep"] = read_plot("sweep")
    facts["session.yaml"] = call("run session.yaml")[0]
    for name in COUNTEREXAMPLES:
        facts[name] = call(f"run {name}")[0]
    return facts


def save_files():
    """Turn the inputs in the current directory into stored files; return each run's verdicts."""
    verdicts = {}
    commands = {name: f"run {name}.yaml --seed 2" for name in SCENARIOS}
    for name, command in (commands | {"live": "live run live.yaml --engine none"}).items():
        if bundle := (result := json.loads(call(f"{command} --format json")[1])).get("bundle"):
            Path(bundle).rename(f"{name}.swrun")
            verdicts[f"{name}.swrun"] = select_verdicts(result)
    call("sweep sweep.yaml --jobs 1 --out sweep")
    call("hunt --mutant R02 --jobs 1 --out hunt")
    next(Path("hunt").rglob("*.yaml")).rename("counterexample.yaml")
    call("hunt hunted.yaml --jobs 1 --out swarm-hunt")
    next(Path("swarm-hunt").rglob("*.yaml")).rename("swarm-counterexample.yaml")
    play = [sys.executable, "-m", "simswarm", "play", "--terminal"]
    subprocess.run(play, input=Path("session.txt").read_bytes(), capture_output=True, check=True)
    return verdicts


def main():
    """Add this release's directory, unless it exists."""
    target = RELEASES / simswarm.__version__
    if target.exists():
        print(f"PASS     {target} has the stored files of this version")
        return
    with TemporaryDirectory() as directory, chdir(directory):
        shutil.copytree(RELEASES / "inputs", ".", dirs_exist_ok=True)
        facts = {"run": save_files(), "commands": observe_files()}
        shutil.copytree(
            "sweep", target / "sweep", ignore=shutil.ignore_patterns("journal.lock", "failures")
        )
        for name in (*facts["run"], "session.yaml", *COUNTEREXAMPLES):
            shutil.copy(name, target)
    (target / "facts.json").write_text(json.dumps(facts) + "\n")
    print(f"ADDED    {target}; commit it before you tag the release")


if __name__ == "__main__":
    main()
