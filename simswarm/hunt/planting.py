"""Plants the bug that a scenario names, and imports the planted bugs only if it names one."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext

from simswarm.scenario.model import Scenario


def bug_of(scenario: Scenario) -> AbstractContextManager[None]:
    """Return a context in which the scenario's `x-mutant` is planted, if it has one."""
    if scenario.x_mutant is None:
        return nullcontext()
    from simswarm.hunt.mutants import planted

    return planted(scenario.x_mutant)
