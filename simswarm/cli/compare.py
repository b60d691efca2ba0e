"""`simswarm compare`: does a simulated swarm do what a real one did?"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle, reporting_damage
from simswarm.cli.exits import FAILED, OK, UNDECIDED, InvalidUsage, guarded
from simswarm.cli.state import put, put_result, put_text, say, state
from simswarm.cli.sweep import JOBS, read_seeds
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.live.compare.history import History
    from simswarm.live.compare.judging import Comparison
    from simswarm.live.compare.sides import ComparedRun
    from simswarm.runner.results.result import Json


@guarded
def compare(
    reference: Annotated[
        Path, typer.Argument(help="A recording of a real swarm, or a run bundle of any kind.")
    ],
    bundle: Annotated[
        str, typer.Argument(help="A run bundle, a sweep's folder, or a scenario file.")
    ],
    seeds: Annotated[
        str | None, typer.Option(help="A..B: the seeds to simulate; default: 1..100.")
    ] = None,
    workers: JOBS = None,
) -> None:
    """Compare a simulated run with a real one, or two real ones: states, counts, orders and times.

    Random results are compared with those of the run's scenario over many seeds.
    """
    from simswarm.live.compare import judging, sides
    from simswarm.live.compare.phases import shared_steps
    from simswarm.runner.results.changes import list_changes

    recorded, result = sides.open_reference(reference)
    path = Path(bundle)
    side = sides.open_compared(path if path.exists() else open_bundle(bundle).path)
    if side.given is not None:
        shared_steps(recorded, [side.given])  # fail early if the runs had different steps
    real = [one for one in (side.result, result) if one is not None and "live" in one]
    settings = _find_other_settings(reference, side) if real and result is not None else []
    if real:
        side = _as_it_ran(side, real[0], recorded)
    simulated = _simulate_seeds(side, read_seeds(seeds), workers)
    comparison = judging.compare(recorded, simulated, side.given)
    lost = "; ".join(str(one["live"]["undecided"]) for one in real if "undecided" in one["live"])
    answer = {"reference": str(reference), "compared": bundle, **comparison.to_json()}
    doubt = f"a real run wasn't observed to its end: {lost}" if lost else None
    if settings:
        put_text("settings that differ", *list_changes(settings).splitlines())
        answer["other_settings"] = settings
        if comparison.same:
            doubt = doubt or "the facts agree, but the scenarios differ"
    if doubt:
        answer |= {"same": None, "undecided": lost or doubt}
    put_result(answer, lambda: _show(reference.name, side, comparison, doubt))
    raise typer.Exit(UNDECIDED if doubt else OK if comparison.same else FAILED)


def _find_other_settings(reference: Path, side: ComparedRun) -> list[str]:
    """Describe how the scenarios of the two sides differ, apart from their expectations."""
    from simswarm.live.compare.scenarios import compare_scenarios
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.loading.load import load_locked

    bundle = Bundle(reference)
    with reporting_damage(bundle):
        changes = compare_scenarios(bundle, load_locked(side.lock))
    return [
        change.describe(reference.name, side.name)
        for change in changes.settings
        if change.path[0] != "expect"
    ]


def _as_it_ran(side: ComparedRun, result: Json, recorded: list[History]) -> ComparedRun:
    """Give a side's scenario the conditions of a real run."""
    from simswarm.live.compare.sides import as_it_ran
    from simswarm.scenario.loading.load import load_locked
    from simswarm.scenario.loading.write import lock

    try:
        return replace(side, lock=lock(as_it_ran(load_locked(side.lock), result, recorded)))
    except (LookupError, TypeError, ValueError) as error:
        raise InvalidUsage(f"the result of the real run is damaged ({error!r})") from error


def _simulate_seeds(
    side: ComparedRun, seeds: list[int] | None, workers: int | None
) -> list[History]:
    """Simulate the run's scenario once per seed."""
    from simswarm.live.compare.sides import sample
    from simswarm.runner.executor import process_pool

    chosen = seeds if seeds is not None else side.seeds
    say(f"simulating {side.name} with {plural(len(chosen), 'seed')}")
    with process_pool(workers) as pool:
        return sample(side.lock, chosen, pool)


def _show(reference: str, side: ComparedRun, comparison: Comparison, doubt: str | None) -> None:
    from simswarm.live.compare.showing import headline, lines, summary

    first, second = comparison.sources
    runs, played = plural(comparison.runs, f"{first} run"), plural(comparison.seeds, "seed")
    if second != "simulated":
        played = f"1 {second} run; the range of chance from {played}"
    put_text(f"{reference}, {runs}; {side.name}, {played}")
    for line in lines(comparison, everything=state.verbose):
        put(line)
    if doubt:
        put_text(f"UNDECIDED  {doubt}")
    else:
        put_text(f"{headline(comparison)}  {summary(comparison)}")
