"""The everyday operations that were recorded on Engine 28 have the same outcome in simulation."""

from __future__ import annotations

import pytest

import simswarm
from tests.paths import ROOT

DIRECTORY = ROOT / "scenarios" / "fidelity"
SCENARIOS = ("one-manager", "engine-restarts", "engines-upgraded", "stack-removed")


@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.slow
def test_the_expectations_of_the_real_runs_hold(name):
    assert simswarm.run(DIRECTORY / f"{name}.yaml").verdict == "pass"
