"""Measure how much faster this tree is than commit 9771b3d, into `results/speedup.{md,json}`.

    python -m benchmarks.speedup [ROW…] [--rounds 3]

In each round both trees run the same command with this interpreter. They take turns five times a
second, because a shared machine's speed changes by a quarter within seconds. A ratio is the median
of the rounds' ratios of CPU time, worker processes included. Rows that aren't named keep their last
result. All rows take hours. Needs Linux, the repository's history, and 9 GB for the row `tasks`.
"""

from __future__ import annotations

import argparse
import csv
import ctypes
import json
import os
import shlex
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from resource import struct_rusage
from signal import SIGCONT, SIGKILL, SIGSTOP
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from benchmarks.running import ROOT

BASE = "9771b3d"
RESULTS = ROOT / "results" / "speedup.json"
TURN = 0.2
"""Seconds for which one command runs while the other one is stopped."""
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
    return run._replace(cpu=output["cpu"], work=f"{output['messages']:,} messages")


def _scale(run: Measured, output: Json) -> Measured:
    return run._replace(work=f"{sum(phase['steps'] for phase in output['phases']):,} events")


class Row(NamedTuple):
    """A piece of work and its targets."""

    title: str
    command: str
    """The arguments of `python`; `{out}` is an empty folder."""
    read: Callable[[Measured, Json], Measured]
    least: str = "× 1.3"
    goal: str = "× 4"
    is_compared: bool = True


_SWEEP = "-m simswarm sweep leader-crash -j 2 --format json --out {out} --seeds"
# not `-m benchmarks.raft_core`: its best of five short rounds varies by a tenth on a shared machine
_PROPOSALS = """
import json, time
from benchmarks.raft_core import Group
group, began = Group(3), time.process_time()
group.propose(100_000, 1)
print(json.dumps(dict(cpu=time.process_time() - began, messages=group.messages)))
"""
ROWS = {
    "sweep-10": Row("`sweep` of leader-crash, 10 seeds", f"{_SWEEP} 1..10", _sweep, "× 3", "× 5"),
    "sweep-500": Row("`sweep` of leader-crash, 500 seeds", f"{_SWEEP} 1..500", _sweep),
    "hunt": Row(
        "`hunt --seeds 1..2000`",
        "-m simswarm hunt --seeds 1..2000 -j 2 --format json --out {out}",
        _hunt,
    ),
    "faults-5": Row(
        "5 managers, 50 ms tick, faults, 10 writes/s", "-m benchmarks.cluster faults-5", _swarm
    ),
    "writes-25": Row(
        "5 managers + 20 workers, 200 writes/s", "-m benchmarks.cluster writes-25", _swarm
    ),
    "raft-core": Row(
        "Raft core, per 100,000 proposals, one at a time",
        f"-c '{_PROPOSALS}'",
        _raft_core,
        goal="× 7",
    ),
    "tasks": Row(
        "1,000 workers, 100,000 tasks",
        "-m benchmarks.scale --one 1000 100000",
        _scale,
        "× 1.3, 3 GB",
        "× 4, 1.5 GB",
    ),
    "swarm3k": Row(
        "4,700 nodes, 100,000 tasks",
        "-m benchmarks.scale --one 4695 100000",
        _scale,
        "8 GB",
        "",
        is_compared=False,
    ),
    "nodes": Row(
        "10,000 nodes, 100,000 tasks",
        "-m benchmarks.scale --one 9995 100000",
        _scale,
        "8 GB",
        "300 s, 2 GB",
        is_compared=False,
    ),
}


class _Command:
    """A row's command in one tree, with all processes that it starts. It runs only in its turns."""

    def __init__(self, row: Row, tree: Path, folder: Path) -> None:
        self._row, self._tree, self._output = row, tree, folder / "output.json"
        argv = [word.format(out=folder / "out") for word in shlex.split(row.command)]
        with self._output.open("w") as output:
            self._process = subprocess.Popen(
                [sys.executable, *argv],
                cwd=tree,
                env=os.environ | {"PYTHONPATH": str(tree)},
                stdout=output,
                process_group=0,
            )
        self._usages: list[struct_rusage] = []
        self.has_ended = False
        self.send(SIGSTOP)

    def send(self, signal: int) -> None:
        if not self.has_ended:
            os.killpg(self._process.pid, signal)

    def take_turn(self) -> None:
        self.send(SIGCONT)
        time.sleep(TURN)
        self.send(SIGSTOP)
        try:
            while (ended := os.wait4(-self._process.pid, os.WNOHANG))[0]:
                self._usages.append(ended[2])
        except ChildProcessError:
            self.has_ended = True
            self._process.poll()

    def result(self) -> Measured:
        answer = json.loads(self._output.read_text() or "{}")
        if not answer or "error" in answer:
            raise SystemExit(f"python {self._row.command} failed in {self._tree}")
        cpu = sum(usage.ru_utime + usage.ru_stime for usage in self._usages)
        memory = 1024 * max(usage.ru_maxrss for usage in self._usages)
        return self._row.read(Measured(cpu, memory), answer)


def run_in_turns(row: Row, trees: Sequence[Path]) -> list[Measured]:
    """Run a row's command once in each tree; the commands take turns of `TURN` seconds."""
    # a fork server outlives its command: adopt it, or its workers' CPU time would be lost
    ctypes.CDLL(None).prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    with ExitStack() as stack:
        commands = []
        for tree in trees:
            command = _Command(row, tree, Path(stack.enter_context(TemporaryDirectory())))
            stack.callback(command.send, SIGKILL)
            commands.append(command)
        while running := [command for command in commands if not command.has_ended]:
            for command in running:
                command.take_turn()
        return [command.result() for command in commands]


def measure(row: Row, base: Path, rounds: int) -> Json:
    """Return the runs of both trees."""
    trees = {"base": base, "now": ROOT} if row.is_compared else {"now": ROOT}
    result: Json = {"base": [], "now": []}
    for number in range(rounds):
        print(f"{row.title}: round {number + 1} of {rounds}", file=sys.stderr)
        for side, run in zip(trees, run_in_turns(row, list(trees.values())), strict=True):
            result[side].append(run._asdict())
    return result | {"load": os.getloadavg()[0] / (os.cpu_count() or 1)}


def page(results: Json) -> str:
    """Return the results as Markdown."""
    lines = [
        f"# Speed compared with commit {BASE}",
        "",
        "Written by `python -m benchmarks.speedup`. CPU time; medians of rounds.",
        "In each round, the two commands take turns five times a second.",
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
