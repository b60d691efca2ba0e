"""Fuzz bare Raft members. Exit with 0, or print a shrunk failure and exit with 1."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Sequence

from tests.swarm.raft.search.runs import COMMAND, draw_plan, generate_seeds, run, shrink

RUNS_PER_PROGRESS_LINE = 1000


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command, and return its exit code."""
    parser = argparse.ArgumentParser(prog=COMMAND, description=__doc__)
    parser.add_argument("--seed", type=int, default=1, help="the first run's seed (default: 1)")
    parser.add_argument(
        "--seconds", type=float, default=60, help="CPU seconds, or 0 for one run (default: 60)"
    )
    options = parser.parse_args(arguments)
    start = time.process_time()
    for count, seed in enumerate(generate_seeds(options.seed), 1):
        failure = run(draw_plan(seed))
        seconds = time.process_time() - start
        if failure:
            print(f"Run {count} failed after {seconds:.1f} CPU seconds; shrinking it.", flush=True)
            print(shrink(failure))
            return 1
        if seconds >= options.seconds:
            break
        if count % RUNS_PER_PROGRESS_LINE == 0:
            print(f"{count} runs in {seconds:.0f} CPU seconds", file=sys.stderr)
    print(f"No failure up to run {count}, in {seconds:.1f} CPU seconds.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
