"""Fuzz simswarm's own control plane, and shrink the first failure to a scenario file.

    python -m tools.fuzz --budget 60            search for a minute
    python -m tools.fuzz --seeds 1..500 -j 4    search these seeds with four processes
    python -m tools.fuzz --mutant O44           search with a planted bug
    python -m tools.fuzz --replay FILE          run a scenario with the outcome checks

The exit code is 1 after a violation, and 3 if no run was conclusive. To list every violation of a
long search and to resume it, use `python -m tools.benchmarks.alarms control-plane`.
"""

from __future__ import annotations

import argparse
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

from simswarm.cli.exits import FAILED, OK, UNDECIDED
from simswarm.hunt.search import Search
from simswarm.hunt.swarm.target import PROFILES
from simswarm.parallel.executor import create_process_pool
from simswarm.scenario.grammar.quantities import parse_seed_range
from tests.oracles.runner import run_checked
from tools.fuzz.target import build_target


def replay(file: Path) -> int:
    """Run a scenario file with the outcome checks, print its story, and return the exit code."""
    run = run_checked(file, commands_are_valid=True)
    print(*run.story(), sep="\n")
    for invariant in run.invariants:
        for violation in invariant.violations:
            print(f"violated: {invariant.name}: {violation.message}")
    print(f"{run.verdict}  {run.digest}")
    return {"pass": OK, "fail": FAILED}.get(run.verdict, UNDECIDED)


def report(search: Search, out: Path) -> int:
    """Print a search's result, save its first failure in `out`, and return the exit code."""
    totals = search.totals
    print(
        f"{totals.runs:,} runs in {totals.cpu_seconds:.0f} CPU seconds; "
        f"not recoverable: {totals.not_recoverable}, undecided: {totals.unknown}"
    )
    if not totals.failed:
        reached = (f"{name} {count:,}" for name, count in sorted(totals.counters.items()))
        print(f"reached: {', '.join(reached)}")
        for premise, count in sorted(totals.unmet_premises.items()):
            print(f"undecided in {count:,} runs: {premise}")
        print(f"never reached: {', '.join(search.unreached_goals) or 'nothing'}")
        return OK if search.is_decided else UNDECIDED
    seed, invariant, message = min(totals.failed)
    path = out / f"control-plane-{seed}.yaml"
    out.mkdir(parents=True, exist_ok=True)
    path.write_text(search.target.reproduce_failure(seed).text)
    print(f"seed {seed} fails: {invariant}: {message}\nsaved {path}; shrinking it", flush=True)
    path.write_text(search.target.shrink(seed).text)
    print(f"python -m tools.fuzz --replay {path}")
    return FAILED


def main(arguments: list[str] | None = None) -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.fuzz",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "--seeds",
        type=partial(parse_seed_range, is_limited=False),
        default="1000",
        metavar="N|A..B",
    )
    parser.add_argument("--budget", type=float, metavar="SECONDS", help="stop searching after this")
    parser.add_argument("--profile", choices=tuple(PROFILES), default="swarm", help="the faults")
    parser.add_argument("--mutant", default="", metavar="ID", help="the bug to plant")
    parser.add_argument("--shrink-for", type=float, default=30, metavar="SECONDS")
    parser.add_argument("-j", "--jobs", type=int, default=2, help="number of worker processes")
    parser.add_argument("--out", type=Path, default=Path(".simswarm/hunts"), metavar="DIR")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="run this scenario instead")
    options = parser.parse_args(arguments)
    if options.replay:
        return replay(options.replay)
    target = build_target(options.mutant, options.profile)
    first, last = options.seeds[0], options.seeds[-1]
    search = Search(replace(target, shrink_seconds=options.shrink_for), first, last, options.budget)
    workers = create_process_pool(options.jobs)
    try:
        search.run(workers, workers.count)
    finally:
        workers.shutdown(cancel_futures=True)
    return report(search, options.out)


if __name__ == "__main__":
    sys.exit(main())
