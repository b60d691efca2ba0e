"""The hunt detects a violated election rule in the step that violates it."""

from __future__ import annotations

import pytest

from simswarm.hunt.mutants import planted
from simswarm.hunt.raft.plan import ANY, Campaign, Crash, Isolate, Link, Plan, Transfer
from simswarm.hunt.raft.run import PASSED, play
from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import RequestVote
from simswarm.swarm.raft.messages import LeaderHeartbeat
from simswarm.swarm.wire import codec

pytestmark = pytest.mark.usefixtures("raft_mutants")

DISTURBED = Plan(faults=(Campaign(1, "m1"), Campaign(700, "m2")))
"""A member starts an election although there is a leader."""
RIVALS = (Campaign(1, "m1"), Campaign(1, "m2"))
UNTOLD = Plan(members=5, faults=(*RIVALS, Link(0, 400, ANY, "m2", drop=("RequestVoteReply",))))
"""Only the leader's messages tell the losing candidate that it lost."""
SPLIT = Plan(
    members=5,
    faults=(
        *RIVALS,
        Link(0, 600, ANY, ANY, drop=("RequestVoteReply",)),
        Link(0, 600, "m2", ANY, latency=120),
    ),
)
"""Members that voted for one candidate hear of the other one later, and of no leader."""
IN_VAIN = Plan(
    members=5,
    pre_vote=True,
    faults=(
        Campaign(1, "m1"),
        Crash(600, "leader", "nothing", 3000),
        Link(600, 2000, ANY, ANY, drop=("PreVoteReply",)),
    ),
)
"""The candidate with a majority of pre-votes never receives them."""
TWICE = (Transfer(600, "m2"), Transfer(900, "m1"))
LEFT_BEHIND = Plan(
    pre_vote=True,
    faults=(Campaign(1, "m1"), Isolate(300, 1500, "m3", "in"), *TWICE),
)
"""It hears nobody, and asks in a term that is over."""


@pytest.mark.parametrize(
    ("id", "plan", "invariant"),
    [
        ("E30", UNTOLD, "members follow the leader they hear"),
        ("E14", DISTURBED, "live leaders keep their followers"),
        ("E31", replace(DISTURBED, pre_vote=True), "live leaders keep their followers"),
        ("E12", LEFT_BEHIND, "pre-votes are answered"),
        ("E10", IN_VAIN, "election timers restart for a reason"),
        ("E32", SPLIT, "election timers restart for a reason"),
    ],
)
@pytest.mark.slow
def test_a_broken_election_rule_is_detected(id, plan, invariant):
    assert play(plan).verdict == PASSED
    with planted(id):
        outcome = play(plan)
    assert outcome.invariant == invariant, outcome


@pytest.mark.parametrize("term", [0, 1, 127, 128, 255, 256, 70_000, 1 << 40])
def test_a_wrong_term_in_a_message_is_detected(term):
    assert codec.decode_term(codec.encode(LeaderHeartbeat(term, 1, 2, 300))) == term
    assert codec.decode_term(codec.encode(RequestVote(term, 1, 2, 300, 4))) == term
