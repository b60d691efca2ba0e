"""The everyday operations that were recorded on Engine 28 have the same outcome in simulation."""

from __future__ import annotations

import pytest

import simswarm
from tools.everyday import SCENARIOS
from tools.validation import scenario_file


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_expectations_of_the_real_runs_hold(name):
    assert simswarm.run(scenario_file(f"fidelity/{name}")).verdict == "pass"
