"""Applies the mutant (deliberate bug) that a scenario selects, importing the mutants lazily."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext

from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unsupported


def plant_scenario_bug(scenario: Scenario) -> AbstractContextManager[None]:
    """Return a context manager that applies the scenario's `x-mutant`, if it has one.

    Raises:
        Unsupported: The bug is unknown, or can't affect a full swarm.
    """
    if scenario.x_mutant is None:
        return nullcontext()
    from simswarm.hunt.mutants import mutant, planted

    bug = mutant(scenario.x_mutant)
    if bug.is_managers_only:
        raise Unsupported(
            f"the planted bug {bug.id} is in code that a full swarm never executes; "
            f"use `simswarm hunt --mutant {bug.id}`, which runs only managers"
        )
    return planted(scenario.x_mutant)
