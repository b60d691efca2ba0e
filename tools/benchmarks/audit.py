"""Check that the cost of an audit grows linearly with the number of services.

    python -m tools.benchmarks.audit [SMALL LARGE]

Audits a stack of 8 services and one of 40, and prints the CPU time of each command, including its
worker. The exit code is 1 if the large stack costs more than 7 times as much as the small one.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

STACKS = Path(__file__).with_name("audit_stacks")
MAX_RATIO = 7.0


class Cost(NamedTuple):
    """The cost of one audit."""

    cpu_seconds: float
    runs: int


def measure(stack: Path) -> Cost:
    """Audit a stack in a new process, and return the cost."""
    before = get_child_cpu_seconds()
    with tempfile.TemporaryDirectory() as folder:
        arguments = ["--format", "json", "audit", str(stack), "--jobs", "1", "--out", folder]
        done = subprocess.run(
            [sys.executable, "-m", "simswarm", *arguments], capture_output=True, text=True
        )
    # Only a pass and a failure are results; an incomplete audit would be too cheap.
    if done.returncode not in (0, 1) or not done.stdout:
        raise SystemExit(f"the audit of {stack} ended with code {done.returncode}:\n{done.stderr}")
    return Cost(get_child_cpu_seconds() - before, json.loads(done.stdout)["runs"])


def get_child_cpu_seconds() -> float:
    """Return the CPU time of the child processes that have ended so far."""
    times = os.times()
    return times.children_user + times.children_system


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark, and return its exit code."""
    parser = argparse.ArgumentParser(prog="python -m tools.benchmarks.audit", description=__doc__)
    parser.add_argument("small", nargs="?", type=Path, default=STACKS / "stack-8.yml")
    parser.add_argument("large", nargs="?", type=Path, default=STACKS / "stack-40.yml")
    options = parser.parse_args(arguments)
    costs = []
    for stack in (options.small, options.large):
        costs.append(cost := measure(stack))
        print(f"{stack.name}: {cost.cpu_seconds:.1f} CPU seconds, {cost.runs} runs", flush=True)
    ratio = costs[1].cpu_seconds / costs[0].cpu_seconds
    print(f"ratio: {ratio:.1f} (at most {MAX_RATIO:g})")
    return int(ratio > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())
