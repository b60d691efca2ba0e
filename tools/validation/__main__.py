"""Scores the current model against saved runs of Docker's own swarm. Needs no Docker.

    python -m tools.validation [--measurements FILE] [--out results]

Writes `validation.{md,png,json}`. `tools.validation.record` makes the measurements.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from functools import partial
from itertools import product
from pathlib import Path

import msgspec

from simswarm.parallel.executor import create_process_pool
from tools.origin import ROOT, written_by
from tools.validation.measurements import (
    PUBLISHED,
    Measurement,
    read_measurements,
    write_measurements,
)
from tools.validation.page import draw_times, format_page
from tools.validation.plan import FAULT_TIMES, SCENARIOS, SEEDS, compute_scenario_digest
from tools.validation.scoring import Comparison, compare, simulate


def find_deviation_from_plan(runs: Sequence[Measurement]) -> str | None:
    """Describe why these aren't exactly the planned runs, or return None if they are."""
    planned = sorted(product(SCENARIOS, FAULT_TIMES))
    if sorted((run.scenario, run.fault_time) for run in runs) != planned:
        return f"expected each of the {len(planned)} planned runs once, but found {len(runs)} runs"
    for run in runs:
        if run.scenario_digest != compute_scenario_digest(run.scenario):
            return f"the scenario {run.scenario} has changed since it was measured"
    return None


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.validation", description=__doc__)
    parser.add_argument("--measurements", type=Path, default=PUBLISHED, metavar="FILE")
    parser.add_argument("--out", type=Path, default=ROOT / "results", metavar="DIR")
    chosen = parser.parse_args()
    try:
        runs = read_measurements(chosen.measurements)
        problem = find_deviation_from_plan(runs)
    except (OSError, msgspec.DecodeError) as error:
        problem = str(error)
    if problem:
        parser.error(f"{chosen.measurements}: {problem}; measure with {parser.prog}.record")
    copy = chosen.out / PUBLISHED.name
    if copy.exists() and read_measurements(copy) != runs:
        parser.error(f"{copy} has other measurements; name another directory with --out")
    origin = written_by(parser.prog)
    comparisons: list[Comparison] = []
    with create_process_pool() as pool:
        simulated = pool.map(partial(simulate, seeds=SEEDS), SCENARIOS)
        for name, samples in zip(SCENARIOS, simulated, strict=True):
            comparisons += compare(name, samples, runs)
            print(f"simulated {name} with {SEEDS} seeds", flush=True)
    chosen.out.mkdir(parents=True, exist_ok=True)
    write_measurements(copy, runs)
    draw_times(comparisons).savefig(chosen.out / "validation.png", dpi=110)
    (chosen.out / "validation.md").write_text(format_page(comparisons, runs, origin))
    print(f"wrote {chosen.out / 'validation.md'}")


if __name__ == "__main__":
    main()
