"""Applies the mutant (deliberate bug) that a scenario selects, importing the mutants lazily."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext

from simswarm.scenario.model import Scenario


def plant_scenario_bug(scenario: Scenario) -> AbstractContextManager[None]:
    """Return a context manager that applies the scenario's `x-mutant`, if it has one.

    Raises:
        Unsupported: The bug is unknown.
    """
    if scenario.x_mutant is None:
        return nullcontext()
    from simswarm.hunt.mutants import planted

    return planted(scenario.x_mutant)
