"""`simswarm compare`: does a simulated swarm do what a real one did?"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle
from simswarm.cli.exits import FAILED, OK, guarded
from simswarm.cli.state import put, put_result, say, state
from simswarm.cli.sweep import JOBS, read_seeds
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.experiments.compare.history import History
    from simswarm.experiments.compare.judging import Comparison
    from simswarm.experiments.compare.sides import ComparedRun


@guarded
def compare(
    reference: Annotated[
        Path, typer.Argument(help="A recording of a real swarm, or the bundle of a live run.")
    ],
    bundle: Annotated[
        str, typer.Argument(help="A run bundle, a sweep's folder, or a scenario file.")
    ],
    seeds: Annotated[
        str | None, typer.Option(help="A..B: the seeds to simulate; default: 1..100.")
    ] = None,
    workers: JOBS = None,
) -> None:
    """Compare a simulated run with a recorded one: states, counts, orders and times.

    Random results are compared with those of the run's scenario over many seeds.
    """
    from simswarm.experiments.compare import judging, sides
    from simswarm.experiments.compare.phases import shared_steps

    recorded = sides.open_reference(reference)
    path = Path(bundle)
    side = sides.open_compared(path if path.exists() else open_bundle(bundle).path)
    if side.given is not None:
        shared_steps(recorded, [side.given])  # fail early if the runs had different steps
    simulated = _simulate_seeds(side, read_seeds(seeds), workers)
    comparison = judging.compare(recorded, simulated, side.given)
    answer = {"reference": str(reference), "compared": bundle, **comparison.to_json()}
    put_result(answer, lambda: _show(reference.name, side, comparison))
    raise typer.Exit(OK if comparison.same else FAILED)


def _simulate_seeds(
    side: ComparedRun, seeds: list[int] | None, workers: int | None
) -> list[History]:
    """Simulate the run's scenario once per seed; return nothing for a live run."""
    from simswarm.experiments.compare.sides import sample
    from simswarm.experiments.executor import process_pool

    if side.lock is None:
        return []
    chosen = seeds if seeds is not None else side.seeds
    say(f"playing {side.name} with {plural(len(chosen), 'seed')}")
    with process_pool(workers) as pool:
        return sample(side.lock, chosen, pool)


def _show(reference: str, side: ComparedRun, comparison: Comparison) -> None:
    from simswarm.experiments.compare.showing import lines, summary

    runs, played = plural(comparison.runs, "recorded run"), plural(comparison.seeds, "seed")
    put(f"{reference}, {runs}; {side.name}, {played}")
    for line in lines(comparison, everything=state.verbose):
        put(line)
    put(f"{'SAME' if comparison.same else 'DIFFERENT'}  {summary(comparison)}")
