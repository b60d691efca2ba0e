"""Measure how much faster this tree is than commit 9771b3d, into `results/speedup.{md,json}`.

    python -m benchmarks.speedup [ROW…] [--rounds 3]

Both trees run the same command with this interpreter, in alternating rounds. A ratio is the median
of the rounds' ratios of CPU time, worker processes included. Rows that aren't named keep their last
result. All rows take hours. Needs Linux and the repository's history.
"""

from __future__ import annotations

import argparse
import csv
import ctypes
import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from benchmarks.running import ROOT

BASE = "9771b3d"
RESULTS = ROOT / "results" / "speedup.json"
_PR_SET_CHILD_SUBREAPER = 36
Json = dict[str, Any]


class Measured(NamedTuple):
    """One run: CPU seconds, the largest process in bytes, and a summary of the work done."""

    cpu: float
    memory: int
    work: str = ""


def _sweep(run: Measured, output: Json) -> Measured:
    with Path(output["files"][0]).open() as file:
        verdicts = Counter(row["verdict"] for row in csv.DictReader(file))
    return run._replace(work=", ".join(f"{verdicts[name]} {name}" for name in sorted(verdicts)))


def _hunt(run: Measured, output: Json) -> Measured:
    return run._replace(work=f"{output['verdict']}, {output['simulated_seconds']:,.0f} s")


def _swarm(run: Measured, output: Json) -> Measured:
    work = f"{output['steps']:,} events, {output['checked']:,} checks"
    return run._replace(cpu=output["cpu"], work=work)


def _raft_core(run: Measured, output: Json) -> Measured:
    cpu = 100_000 / output["proposals_per_second_one_at_a_time"]
    return run._replace(cpu=cpu, work=f"{output['messages_per_proposal']:g} messages each")


def _scale(run: Measured, output: Json) -> Measured:
    return run._replace(work=f"{sum(phase['steps'] for phase in output['phases']):,} events")


class Row(NamedTuple):
    """A piece of work and its targets."""

    title: str
    command: str
    """The words after `python -m`; `{out}` is an empty folder."""
    read: Callable[[Measured, Json], Measured]
    least: str = "× 1.3"
    goal: str = "× 4"
    is_compared: bool = True


_SWEEP = "simswarm sweep leader-crash -j 2 --format json --out {out} --seeds"
ROWS = {
    "sweep-10": Row("`sweep` of leader-crash, 10 seeds", f"{_SWEEP} 1..10", _sweep, "× 3", "× 5"),
    "sweep-500": Row("`sweep` of leader-crash, 500 seeds", f"{_SWEEP} 1..500", _sweep),
    "hunt": Row(
        "`hunt --seeds 1..2000`",
        "simswarm hunt --seeds 1..2000 -j 2 --format json --out {out}",
        _hunt,
    ),
    "faults-5": Row(
        "5 managers, 50 ms tick, faults, 10 writes/s", "benchmarks.cluster faults-5", _swarm
    ),
    "writes-25": Row(
        "5 managers + 20 workers, 200 writes/s", "benchmarks.cluster writes-25", _swarm
    ),
    "raft-core": Row(
        "Raft core, per 100,000 proposals, one at a time",
        "benchmarks.raft_core",
        _raft_core,
        goal="× 7",
    ),
    "tasks": Row(
        "1,000 workers, 100,000 tasks",
        "benchmarks.scale --one 1000 100000",
        _scale,
        "× 1.3, 3 GB",
        "× 4, 1.5 GB",
    ),
    "nodes": Row(
        "10,000 nodes, 100,000 tasks",
        "benchmarks.scale --one 9995 100000",
        _scale,
        "8 GB",
        "300 s, 2 GB",
        is_compared=False,
    ),
}


def run_once(row: Row, tree: Path) -> Measured:
    """Run a row's command in a tree, and wait for every process that it has started."""
    with TemporaryDirectory() as folder:
        argv = [word.format(out=folder) for word in row.command.split()]
        with subprocess.Popen(
            [sys.executable, "-m", *argv],
            cwd=tree,
            env=os.environ | {"PYTHONPATH": str(tree)},
            stdout=subprocess.PIPE,
        ) as process:
            assert process.stdout is not None
            output, usages = process.stdout.read(), []
            with suppress(ChildProcessError):
                while True:
                    usages.append(os.wait3(0)[2])
        answer = json.loads(output or "{}")
        if not answer or "error" in answer:
            raise SystemExit(f"python -m {row.command} failed in {tree}")
        cpu = sum(usage.ru_utime + usage.ru_stime for usage in usages)
        return row.read(Measured(cpu, 1024 * max(usage.ru_maxrss for usage in usages)), answer)


def measure(row: Row, base: Path, rounds: int) -> Json:
    """Return the runs of both trees."""
    trees = {"base": base, "now": ROOT} if row.is_compared else {"now": ROOT}
    result: Json = {"base": [], "now": []}
    for number in range(rounds):
        for side in sorted(trees, reverse=number % 2 == 1):
            print(f"{row.title}: round {number + 1} of {rounds}, {side}", file=sys.stderr)
            result[side].append(run_once(row, trees[side])._asdict())
    return result | {"load": os.getloadavg()[0] / (os.cpu_count() or 1)}


def page(results: Json) -> str:
    """Return the results as Markdown."""
    lines = [
        f"# Speed compared with commit {BASE}",
        "",
        "Written by `python -m benchmarks.speedup`. CPU time; medians of alternating rounds.",
        "With a load above 1 per core, other work has disturbed the measurement.",
        "",
        "| work | at least | goal | ratio (rounds) | then | now | load per core |",
        "| --- | ---: | ---: | ---: | --- | --- | ---: |",
    ]
    for name, row in ROWS.items():
        cells = ["not measured", "", "", ""]
        if result := results.get(name):
            base, now = result["base"], result["now"]
            ratios = [old["cpu"] / new["cpu"] for old, new in zip(base, now, strict=False)]
            each = ", ".join(f"{ratio:.2f}" for ratio in ratios)
            ratio = f"× {median(ratios):.2f} ({each})" if ratios else ""
            cells = [ratio, _summary(base), _summary(now), f"{result['load']:.1f}"]
        lines.append(f"| {' | '.join((row.title, row.least, row.goal, *cells))} |")
    return "\n".join(lines) + "\n"


def _summary(runs: list[Json]) -> str:
    if not runs:
        return ""
    cpu, memory = (median(run[key] for run in runs) for key in ("cpu", "memory"))
    return f"{cpu:.1f} s, {memory / 1e6:,.0f} MB; {runs[0]['work']}"


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description=f"Compare the speed with commit {BASE}.")
    parser.add_argument("rows", nargs="*", metavar="ROW", help=f"of {', '.join(ROWS)}")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    if unknown := [name for name in options.rows if name not in ROWS]:
        parser.error(f"no row {unknown[0]!r}; there are {', '.join(ROWS)}")
    # a fork server outlives its command: adopt it, or its workers' CPU time would be lost
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    results = json.loads(RESULTS.read_text()) if RESULTS.exists() else {}
    with TemporaryDirectory() as base:
        archive = subprocess.check_output(["git", "archive", BASE], cwd=ROOT)
        subprocess.run(["tar", "x"], input=archive, cwd=base, check=True)
        for tree in (base, ROOT):
            command = [sys.executable, "-m", "compileall", "-q", "simswarm", "benchmarks"]
            subprocess.run(command, cwd=tree, check=True)
        for name in options.rows or ROWS:
            results[name] = measure(ROWS[name], Path(base), options.rounds)
            RESULTS.write_text(json.dumps(results, indent=1) + "\n")
            RESULTS.with_suffix(".md").write_text(page(results))
    print(page(results))


if __name__ == "__main__":
    main()
