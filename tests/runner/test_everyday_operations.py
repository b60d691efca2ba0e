"""The everyday operations that were recorded on Engine 28 have the same outcome in simulation."""

from __future__ import annotations

from pathlib import Path

import pytest

import simswarm

DIRECTORY = Path(__file__).parents[2] / "scenarios" / "fidelity"
SCENARIOS = ("one-manager", "engine-restarts", "engines-upgraded", "stack-removed")


@pytest.mark.parametrize("name", SCENARIOS)
@pytest.mark.slow
def test_the_expectations_of_the_real_runs_hold(name):
    assert simswarm.run(DIRECTORY / f"{name}.yaml").verdict == "pass"
