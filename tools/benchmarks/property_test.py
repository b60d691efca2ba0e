"""Measure the CPU time of the README's property test.

    python -m tools.benchmarks.property_test [--seeds 3]

To compare two commits, run it in a checkout of each, alternately.
"""

from __future__ import annotations

import argparse
import sys
import time

from hypothesis import given, seed, settings

from simswarm.testing import SETTINGS, raft_runs, simulate
from simswarm.testing.raft_examples import RaftExample

EXAMPLES = 250


def measure(hypothesis_seed: int) -> float:
    """Run the test once, and return its CPU time in seconds."""

    @seed(hypothesis_seed)
    @given(raft_runs(managers=[1, 3, 5]))
    @settings(SETTINGS, max_examples=EXAMPLES, database=None)
    def test(example: RaftExample) -> None:
        simulate(example)

    began = time.process_time()
    test()
    return time.process_time() - began


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=3, help="number of hypothesis seeds")
    for number in range(parser.parse_args().seeds):
        sys.stdout.write(f"seed {number}: {measure(number):.1f} CPU s for {EXAMPLES} examples\n")


if __name__ == "__main__":
    main()
