"""A user's placement function in generated scenarios, and in the saved run of a failed test."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest
from hypothesis import given, settings

import simswarm
from simswarm.cli.app import run as run_cli
from simswarm.testing import SETTINGS, scenarios, simulate
from simswarm.testing.failures import save_run
from simswarm.testing.strategies import GeneratedScenario


def last(
    task: simswarm.PendingTask, nodes: Sequence[simswarm.EligibleNode]
) -> simswarm.EligibleNode:
    return nodes[-1]


@pytest.mark.slow
@given(scenarios(cluster={"strategy": last}))
@settings(SETTINGS, max_examples=2)
def test_generated_scenarios_keep_the_function(example: GeneratedScenario) -> None:
    assert "{function: last}" in example.text
    assert simulate(example).scenario.cluster.strategy.function is last


def test_the_saved_run_of_a_failed_test_can_be_viewed_without_the_function(tmp_path: Path) -> None:
    swarm = simswarm.Cluster(1, 1, strategy=last)
    saved = save_run(swarm, tmp_path, "test_web", "pytest test_web.py", by_check=False)
    assert saved.again == "pytest test_web.py"
    _, _, *arguments = saved.lines()[2].split()
    assert run_cli([*arguments, "--out", str(tmp_path / "page.html")]) == 0
