"""Runs the benchmark cases in alternating rounds, each in its own process.

A change in the machine's load therefore affects all cases alike, and no case inherits the heap of
another case.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable, Sequence
from pathlib import Path

from tools.benchmarks.cluster import Case, Figures

ROOT = Path(__file__).resolve().parents[2]
Log = Callable[[str], None]


def run(case: Case, *, tiny: bool = False) -> Figures:
    """Measure a case in a new process.

    Raises:
        RuntimeError: it failed, or violated an invariant.
    """
    command = [sys.executable, "-m", "tools.benchmarks.cluster", case.name]
    if tiny:
        command.append("--tiny")
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise RuntimeError(f"{case.name}: {done.stderr.strip().splitlines()[-1]}")
    return Figures(**json.loads(done.stdout))


def rounds(
    cases: Sequence[Case], count: int, *, tiny: bool, log: Log
) -> dict[str, Sequence[Figures]]:
    """Measure all cases `count` times, in alternating rounds.

    Raises:
        RuntimeError: a case failed, or its rounds had different digests.
    """
    taken: dict[str, list[Figures]] = {case.name: [] for case in cases}
    for number in range(1, count + 1):
        for case in cases:
            figures = run(case, tiny=tiny)
            taken[case.name].append(figures)
            log(f"round {number}  {case.name:16} {figures.cpu:7.2f} s of CPU")
    for name, all_figures in taken.items():
        if len({figure.digest for figure in all_figures}) > 1:
            raise RuntimeError(f"{name}: rounds with different digests")
    return dict(taken)
