"""Measure what a build with mypyc would gain, into `results/compiled.md`.

    python -m benchmarks.compiled [--rounds 3]

The last commit is unpacked twice, and one copy is compiled (`mypyc_build.py`). The copies run each
command in turns, so that other load on the machine slows both. Needs Linux, a C compiler,
Python's headers and setuptools; the profile needs perf.
"""

from __future__ import annotations

import argparse
import csv
import os
import platform
import shlex
import shutil
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from benchmarks.running import ROOT
from benchmarks.speedup import ROWS, Json, Measured, Row, run_in_turns

RESULTS = ROOT / "results" / "compiled.md"
_HUNTS = """
from simswarm.hunt.draw import plan_of
from simswarm.hunt.run import play
print([play(plan_of(seed)).digest for seed in range(1, 11)])
"""


def _sweep(run: Measured, output: Json) -> Measured:
    with Path(output["files"][0]).open() as file:
        return run._replace(work=str(sorted(row["digest"] for row in csv.DictReader(file))))


def _swarm(run: Measured, output: Json) -> Measured:
    return run._replace(cpu=output["cpu"], work=output["digest"])


_SWEEP, _HUNT = ROWS["sweep-10"].command, ROWS["hunt"].command
WORK = (
    Row("`sweep` of leader-crash, 10 seeds", _SWEEP, _sweep),
    Row("`sweep` of leader-crash, 60 seeds", _SWEEP.replace("1..10", "1..60"), _sweep),
    Row("`hunt --seeds 1..100`", _HUNT.replace("1..2000", "1..100"), ROWS["hunt"].read),
    ROWS["faults-5"]._replace(read=_swarm),
    ROWS["raft-core"],
)


def python(tree: Path, *words: str, prefix: tuple[str, ...] = ()) -> bytes:
    """Run this interpreter in a tree, and return its output."""
    environment = os.environ | {"PYTHONPATH": str(tree)}
    return subprocess.check_output([*prefix, sys.executable, *words], cwd=tree, env=environment)


def measure(row: Row, trees: list[Path]) -> list[float]:
    """Return the CPU seconds of a row in both trees, which must do the same work."""
    print(row.title, file=sys.stderr)
    pure, compiled = run_in_turns(row, trees)
    if pure.work != compiled.work:
        raise SystemExit(f"{row.title}: the builds differ: {pure.work} and {compiled.work}")
    return [pure.cpu, compiled.cpu]


def profile(row: Row, tree: Path) -> list[str]:
    """Return Markdown with the libraries and C functions that take most of a command's time."""
    record = ("perf", "record", "-qN", "-o", "perf.data", "-F", "499", "-e", "cpu-clock:u", "--")
    python(tree, *shlex.split(row.command.format(out="profiled")), prefix=record)
    lines = ["", f"## Profile of the compiled build: {row.title}", "", "```text"]
    for key in ("dso", "symbol"):
        command = ["perf", "report", "-qi", "perf.data", "--percent-limit=1.5", "--sort", key]
        report = subprocess.check_output(command, cwd=tree, text=True)
        lines += [
            *(" ".join(line.split()).rstrip(" -") for line in report.splitlines() if line),
            "",
        ]
    return [*lines[:-1], "```"]


def table(trees: list[Path], rounds: int) -> list[str]:
    """Measure all rows, and return them as Markdown."""
    times = {row.title: [measure(row, trees) for _ in range(rounds)] for row in WORK}
    times["the 50 further seeds of the longer sweep"] = [
        [long[0] - short[0], long[1] - short[1]]
        for short, long in zip(times[WORK[0].title], times[WORK[1].title], strict=True)
    ]
    lines = ["| work | ratio (rounds) | pure | compiled |", "| --- | ---: | ---: | ---: |"]
    for title, pairs in times.items():
        ratios = [pure / compiled for pure, compiled in pairs]
        each = ", ".join(f"{ratio:.2f}" for ratio in ratios)
        seconds = " | ".join(f"{median(side):.1f} s" for side in zip(*pairs, strict=True))
        lines.append(f"| {title} | × {median(ratios):.2f} ({each}) | {seconds} |")
    return lines


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description="Compare a compiled build with pure Python.")
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    last_change = ["git", "log", "-1", "--format=%h", "--", "simswarm"]
    commit = subprocess.check_output(last_change, cwd=ROOT, text=True).strip()
    archive = subprocess.check_output(["git", "archive", "HEAD"], cwd=ROOT)
    with TemporaryDirectory() as pure, TemporaryDirectory() as compiled:
        trees = [Path(pure), Path(compiled)]
        for tree in trees:
            subprocess.run(["tar", "x"], input=archive, cwd=tree, check=True)
        python(trees[1], "-m", "benchmarks.mypyc_build")
        for tree in trees:
            python(tree, "-m", "compileall", "-q", "simswarm", "benchmarks")
        if python(trees[0], "-c", _HUNTS) != python(trees[1], "-c", _HUNTS):
            raise SystemExit("the digests of the builds' hunts differ")
        lines = [
            "# A compiled build compared with pure Python",
            "",
            f"Written by `python -m benchmarks.compiled` at commit {commit}, with Python",
            f"{platform.python_version()} and mypyc {version('mypy')} (`-O1`). CPU time; medians",
            "of rounds in which both builds run at the same time. Their digests are equal in the",
            "sweeps, the swarm with faults and ten hunts.",
            "",
            *table(trees, rounds),
            "",
            f"Load per core: {os.getloadavg()[1] / (os.cpu_count() or 1):.1f}.",
        ]
        RESULTS.write_text("\n".join(lines) + "\n")
        for row in WORK[2:4] if shutil.which("perf") else ():
            lines += profile(row, trees[1])
            RESULTS.write_text("\n".join(lines) + "\n")
    print(RESULTS.read_text())


if __name__ == "__main__":
    main()
