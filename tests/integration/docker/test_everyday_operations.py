"""The everyday operations that were recorded on Engine 28 have the same outcome in simulation."""

from __future__ import annotations

import pytest

from tests.digests import read_baseline

SCENARIOS = ("one-manager", "engine-restarts", "engines-upgraded", "stack-removed", "clean-restart")


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_expectations_of_the_real_runs_hold(name):
    """`tests/determinism.py` runs the scenario, and compares its verdict with the pinned one."""
    assert read_baseline().scenarios[f"scenarios/fidelity/{name}.yaml"].verdict == "pass"
