"""Checks the invariants in the experiments that an audit test runs in its own process.

An audit saves that time. But its experiments are unusual scenarios, which may reveal a bug in the
simulator. The regular suites check a quarter of them, and `make soak` checks all.
"""

from dataclasses import replace
from zlib import crc32

import pytest

from simswarm.audits.experiments import observation
from simswarm.runner.runner import ScenarioRunner
from tests.searches import IS_SOAK, STRIDE


class CheckedRunner(ScenarioRunner):
    def __init__(self, scenario, options):
        super().__init__(scenario, replace(options, checks_invariants=True))

    def finish(self, *arguments, **options):
        run = super().finish(*arguments, **options)
        assert run.invariants
        if violations := {item.name: item.violations for item in run.invariants if item.violations}:
            pytest.fail(str(violations))  # The trial of a fix would swallow an AssertionError.
        return run


def pytest_itemcollected(item):
    if IS_SOAK:
        item.add_marker("soak")


def create_runner(scenario, options):
    # The choice depends on the experiment alone, so a test checks the same ones in any suite.
    is_checked = IS_SOAK or crc32(repr(scenario.events).encode()) % STRIDE == 0
    return (CheckedRunner if is_checked else ScenarioRunner)(scenario, options)


@pytest.fixture(autouse=True, scope="module")
def _check_invariants():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(observation, "ScenarioRunner", create_runner)
        yield
