"""Benchmarks `simswarm.lab`: `python -m tools.benchmarks.lab mistakes|alarms|grading [COUNT]`.

mistakes   the run in which each planted mistake is found, of COUNT (100)
alarms     COUNT (1,000) runs of each correct Raft
grading    the time to grade COUNT (100) submissions, every second one with a mistake
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from simswarm import lab
from simswarm.lab.students import VERSIONS, adapt_raft
from tools.benchmarks.lab_mistakes import MISTAKES, SOURCE, raft_with, source_with
from tools.benchmarks.lab_raft import MyRaft


def mistakes(count: int = 100) -> bool:
    nodes = {name: adapt_raft(VERSIONS[name]) for name in ("ada", "ben", "cleo")}
    nodes |= {name: raft_with(name) for name in MISTAKES}
    missed = 0
    for name, node in nodes.items():
        members = MISTAKES[name].members if name in MISTAKES else 3
        report = lab.hunt(node, members=members, seeds=count, budget=0)
        print(f"{name:<40} run {report.runs:>3}  {report.invariant or 'NOT FOUND'}", flush=True)
        missed += report.held
    return not missed


def alarms(count: int = 1000) -> bool:
    reports = [
        lab.hunt(node, seeds=count) for node in (MyRaft, adapt_raft(VERSIONS["ada-corrected"]))
    ]
    print(*reports, sep="\n")
    return all(report.held for report in reports)


def grading(count: int = 100) -> bool:
    began, cores = time.monotonic(), len(os.sched_getaffinity(0))
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(cores) as pool:
        right = sum(pool.map(partial(_is_graded_right, Path(folder)), range(count)))
    seconds, cpu = time.monotonic() - began, os.times().children_user + os.times().children_system
    print(f"{right} of {count} grades are right; {seconds:.0f} s on {cores} cores, {cpu:.0f} CPU s")
    return right == count


def _is_graded_right(folder: Path, number: int) -> bool:
    mistake = list(MISTAKES)[number // 2 % len(MISTAKES)] if number % 2 else ""
    file = folder / f"student{number}.py"
    file.write_text(source_with(mistake) if mistake else SOURCE)
    argv = ["lab", "grade", f"{file}:MyRaft", "--salt", "benchmark", "--results", f"{file}.json"]
    argv += ["--members", str(MISTAKES[mistake].members)] if mistake else []
    done = subprocess.run([sys.executable, "-m", "simswarm", "-q", *argv], check=False)
    return done.returncode == bool(mistake)


if __name__ == "__main__":
    measurements = {function.__name__: function for function in (mistakes, alarms, grading)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("count", type=int, nargs="?")
    asked = parser.parse_args()
    measure = measurements[asked.measurement]
    sys.exit(not (measure(asked.count) if asked.count else measure()))
