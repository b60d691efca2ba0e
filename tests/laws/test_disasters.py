"""A swarm recovers from faults during an operator's rare commands."""

from __future__ import annotations

import pytest

from tests.laws.disasters import Disaster, find_failures


@pytest.mark.slow
@pytest.mark.parametrize("count", [10, pytest.param(3000, marks=pytest.mark.soak)])
def test_a_swarm_recovers_from_generated_disasters(count):
    assert find_failures(range(count)) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(1083, id="a crash before the write of a forced new cluster"),
        pytest.param(1578, id="a crash during a change of the unlock key"),
        pytest.param(2069, id="another crash during a change of the unlock key"),
    ],
)
def test_a_swarm_recovers_from_a_rare_disaster(seed):
    Disaster(seed).run()


@pytest.mark.slow
def test_removing_the_second_manager_while_it_joins_costs_the_quorum():
    disaster = Disaster(2915)
    assert not disaster.lists_removed_member("m1")
    disaster.run()
    assert disaster.lists_removed_member("m1")
    assert disaster.leader is None
