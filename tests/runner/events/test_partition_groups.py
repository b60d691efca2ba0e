"""Partitions whose groups overlap."""

import pytest

import simswarm
from simswarm.runner.results.run import lock_scenario
from simswarm.scenario.loading.load import load_interactive_scenario
from simswarm.swarm.base.errors import ScenarioError


def build_scenario(groups: str) -> str:
    return f"simswarm: 1\nuntil: 2s\nevents: [{{at: 1s, partition: {groups}}}]\n"


def test_a_name_in_two_groups_is_an_error():
    with pytest.raises(ScenarioError, match="'m2' can't be in two groups"):
        simswarm.run(build_scenario("[[m1, m2], [m2, m3]]"))


def test_a_locked_scenario_stays_valid_if_a_drawn_node_is_in_another_group():
    scenario = load_interactive_scenario(build_scenario("[[m1], ['random(1, managers)']]"), {})
    locked = lock_scenario(scenario, 1, None, {0: {"group1": ("m1",)}})
    assert load_interactive_scenario(locked, {}).events[0].partition == scenario.events[0].partition
