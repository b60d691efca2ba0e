"""Repeats a passing run with further seeds, because one seed may have been lucky.

Invariant: the seeds that are tried depend only on the scenario, never on the clock or the machine.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from simswarm.cli.running import RunStoppedEarly, run_with_progress
from simswarm.cli.show import SeedVerdicts, print_header

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

SEEDS = range(1, 6)
"""The seeds that a pass needs. The first is the default of a scenario's `seed`."""
STEP_LIMIT = 20_000
"""No further seed begins once the runs together have this many steps, which take a few seconds."""


class SeedTrial(NamedTuple):
    """The outcome of running a scenario with several seeds."""

    reported: Run
    """The first run that has failed, or else that of the first seed."""
    verdicts: SeedVerdicts
    was_interrupted: bool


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
    return SeedTrial(reported, {run.seed: run.verdict for run in runs}, was_interrupted)


def _is_settled(runs: list[Run]) -> bool:
    """Return True if no further seed should be tried."""
    steps = sum(run.result["events"] for run in runs)
    return runs[0].verdict != "pass" or runs[-1].verdict == "fail" or steps >= STEP_LIMIT
