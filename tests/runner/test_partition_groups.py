"""Partitions whose groups overlap."""

import pytest

import simswarm
from simswarm.swarm.base.errors import ScenarioError


def build_scenario(groups: str) -> str:
    return f"simswarm: 1\nuntil: 2s\nevents: [{{at: 1s, partition: {groups}}}]\n"


def test_a_name_in_two_groups_is_an_error():
    with pytest.raises(ScenarioError, match="'m2' can't be in two groups"):
        simswarm.run(build_scenario("[[m1, m2], [m2, m3]]"))
