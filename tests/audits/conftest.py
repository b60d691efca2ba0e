"""Checks the invariants in every experiment that an audit test runs in its own process.

An audit saves that time. But its experiments are unusual scenarios, which may reveal a bug in the
simulator.
"""

from dataclasses import replace

import pytest

from simswarm.audits.experiments import observation
from simswarm.runner.runner import ScenarioRunner


class CheckedRunner(ScenarioRunner):
    def __init__(self, scenario, options):
        super().__init__(scenario, replace(options, checks_invariants=True))

    def finish(self, *arguments, **options):
        run = super().finish(*arguments, **options)
        assert run.invariants
        if violations := {item.name: item.violations for item in run.invariants if item.violations}:
            pytest.fail(str(violations))  # The trial of a fix would swallow an AssertionError.
        return run


@pytest.fixture(autouse=True, scope="module")
def _check_invariants():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(observation, "ScenarioRunner", CheckedRunner)
        yield
