"""Check that the cost of a deployment's first run grows linearly with its number of services.

    python -m tools.benchmarks.deployment [--rounds 3] [--against DIRECTORY] [SMALL LARGE]

Generates deployments of 30 and 60 services on six nodes, and prints the CPU time of `init` and one
seed of its scenario. The exit code is 1 if the cost for each service grows by more than a quarter.
The sizes, and the checkout in `DIRECTORY`, take turns in new processes.

`python -m tools.benchmarks deployments` times each command separately, also a pass and an audit.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from time import perf_counter
from typing import NamedTuple

from tools.benchmarks.audit import get_child_cpu_seconds
from tools.benchmarks.deployment_stack import build_stack

ROOT = Path(__file__).parents[2]
MAX_GROWTH = 1.25
"""The limit on the cost for each service of the large deployment, relative to the small one."""
SIZES = (3, 10, 30)
"""The numbers of services in `results/benchmarks.md`."""


class Command(NamedTuple):
    """A command line, and the exit codes with which it has done all the work to be measured."""

    title: str
    line: str
    exit_codes: tuple[int, ...]


class Cost(NamedTuple):
    """The seconds of a command's process, including the start of Python."""

    elapsed: float
    cpu: float


INIT = Command("init", "init stack.yml", (0,))
ONE_SEED = Command("one seed", "run scenario.yaml --seed 1", (0, 1))
# A failure would skip the remaining seeds.
PASS = Command("a pass", "run scenario.yaml", (0,))
AUDIT = Command("audit", "audit stack.yml", (0, 1))
COMMANDS = (INIT, ONE_SEED, PASS, AUDIT)


def time_commands(
    size: int, commands: Sequence[Command] = COMMANDS, checkout: Path = ROOT
) -> list[Cost]:
    """Run commands in turn on a new deployment, with the package of a checkout."""
    with TemporaryDirectory() as directory:
        Path(directory, "stack.yml").write_text(json.dumps(build_stack(size)), encoding="utf-8")
        return [_time_command(command, directory, checkout) for command in commands]


def _time_command(command: Command, directory: str, checkout: Path) -> Cost:
    before = Cost(perf_counter(), get_child_cpu_seconds())
    done = subprocess.run(
        [sys.executable, "-m", "simswarm", *command.line.split()],
        cwd=directory,
        env=os.environ | {"PYTHONPATH": str(checkout.resolve())},
        capture_output=True,
        text=True,
    )
    if done.returncode not in command.exit_codes:
        output = done.stdout + done.stderr
        raise SystemExit(f"'{command.line}' ended with code {done.returncode}:\n{output}")
    return Cost(perf_counter() - before.elapsed, get_child_cpu_seconds() - before.cpu)


def measure(size: int, checkout: Path) -> float:
    """Return the CPU seconds of a deployment's first run with the package of a checkout."""
    return sum(cost.cpu for cost in time_commands(size, (INIT, ONE_SEED), checkout))


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark, and return its exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.deployment", description=__doc__
    )
    parser.add_argument("small", nargs="?", type=int, default=30)
    parser.add_argument("large", nargs="?", type=int, default=60)
    parser.add_argument("--rounds", type=int, default=3, help="runs of each size")
    parser.add_argument("--against", type=Path, help="a checkout that also runs the small size")
    options = parser.parse_args(arguments)
    cases = [(options.small, ROOT), (options.large, ROOT)]
    if options.against is not None:
        if not (options.against / "simswarm").is_dir():
            parser.error(f"expected a checkout of simswarm in {options.against}")
        cases.append((options.small, options.against))
    rounds = [[measure(*case) for case in cases] for _ in range(options.rounds)]
    small, large, *others = map(median, zip(*rounds, strict=True))
    print(f"{options.small} services: {small:.1f} CPU seconds")
    for other in others:
        print(f"  {small / other:.0%} of the {other:.1f} CPU seconds with {options.against}")
    print(f"{options.large} services: {large:.1f} CPU seconds")
    limit = MAX_GROWTH * options.large / options.small
    print(f"ratio: {large / small:.2f} (at most {limit:.3g})")
    return int(large / small > limit)


if __name__ == "__main__":
    sys.exit(main())
