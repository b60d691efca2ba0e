"""Repeats a passing run with further seeds, because one seed may have been lucky.

Invariant: the seeds that are tried depend only on the scenario, never on the clock or the machine.
"""

from __future__ import annotations

from operator import attrgetter
from typing import TYPE_CHECKING

from simswarm.cli.running import RunStoppedEarly, run_with_progress
from simswarm.cli.seed_trial import SeedResult, SeedTrial
from simswarm.cli.show import print_header

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

SEEDS = range(1, 6)
"""The seeds that a pass needs. The first is the default of a scenario's `seed`."""
STEP_LIMIT = 20_000
"""No further seed begins once the runs together have this many steps, which take a few seconds."""


def may_try_several_seeds(scenario: Scenario) -> bool:
    """Return True if a scenario has expectations, and leaves the choice of the seed open."""
    # A recorded digest belongs to one seed, even if that is the default.
    has_seed = "seed" in scenario.model_fields_set or scenario.x_digest is not None
    return bool(scenario.expect) and scenario.hunt is None and not has_seed


def try_seeds(scenario: Scenario) -> SeedTrial:
    """Run a scenario with each of `SEEDS` until one fails, and print the header of the report.

    The first seed must pass for the others to be tried. Ctrl-C keeps the runs that have finished.
    An error is raised as by `run_with_progress`, below a header that names its seed.
    """
    from simswarm.runner.results.coverage import find_spared, measure_coverage

    runs: list[Run] = []
    was_interrupted = False
    seed = SEEDS[0]
    try:
        for seed in SEEDS:
            runs.append(run_with_progress(scenario, seed, None, is_repetition=bool(runs)))
            if _is_settled(runs):
                break
    except RunStoppedEarly as stopped:
        runs.append(stopped.run)
        was_interrupted = True
    except KeyboardInterrupt:
        if not runs:
            raise
        was_interrupted = True
    except Exception:
        print_header(scenario, seed)
        raise
    reported = runs[-1] if runs[-1].verdict == "fail" else runs[0]
    print_header(scenario, reported.seed)
    verdicts = {run.seed: run.verdict for run in runs}
    if reported.verdict != "pass":
        return SeedTrial(reported, verdicts, was_interrupted, worst={}, spared=None)
    worst = _find_worst_results([run for run in runs if run.verdict == "pass"])
    spared = find_spared([measure_coverage(run) for run in runs])
    return SeedTrial(reported, verdicts, was_interrupted, worst, spared)


def _find_worst_results(runs: list[Run]) -> dict[int, SeedResult]:
    """Return the result with the smallest margin for each expectation, by its index."""
    worst = {}
    for index in range(len(runs[0].expectations)):
        results = [SeedResult(run.seed, run.expectations[index]) for run in runs]
        with_margin = [result for result in results if result.outcome.margin is not None]
        if with_margin and len(runs) > 1:
            worst[index] = min(with_margin, key=attrgetter("outcome.margin"))
    return worst


def _is_settled(runs: list[Run]) -> bool:
    """Return True if no further seed should be tried."""
    steps = sum(run.result["events"] for run in runs)
    return runs[0].verdict != "pass" or runs[-1].verdict == "fail" or steps >= STEP_LIMIT
