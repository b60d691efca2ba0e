"""The last removed member leads once more if the remaining members still need its vote."""

from __future__ import annotations

import pytest

from simswarm.hunt.raft.plan import Change, Plan, Transfer
from simswarm.hunt.raft.run import PASSED, play


@pytest.mark.parametrize("pre_vote", [False, True])
def test_a_sole_member_that_is_replaced_while_it_hands_over_leaves_a_group_that_works(pre_vote):
    faults = (Change(700, "replace", "leader", "m2"), Transfer(750, "m2"))
    plan = Plan(
        seed=537647681,
        members=1,
        tick=20,
        election_ticks=10,
        pre_vote=pre_vote,
        network="slow",
        fault_phase=800,
        clients=1,
        keys=3,
        spares=3,
        reads="lease",
        share_of_reads=90,
        faults=faults,
    )
    assert play(plan).verdict == PASSED
