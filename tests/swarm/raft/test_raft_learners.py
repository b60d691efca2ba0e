"""Learners catch up in rounds before they are promoted (Raft thesis, 4.2.1)."""

from __future__ import annotations

import pytest

from simswarm.swarm.raft import RaftConfig, RawNode, Role
from simswarm.swarm.raft.membership import add_learner, add_voter
from simswarm.swarm.raft.progress import Progress
from tests.swarm.raft.harness import FixedEntropy, Group

LIMIT = 10


def with_learner() -> Group:
    """Members 1 to 3 under leader 1, and learner 4, which has not been heard yet."""
    group = Group.of(3, dynamic=True)
    group.elect(1)
    group.nodes[4] = RawNode(RaftConfig(4, (1, 2, 3), dynamic=True), FixedEntropy(3))
    group.applied[4] = []
    group.isolate(4)
    group[1].propose_conf_change(add_learner(4))
    group.deliver_all()
    return group


def caught_up(group: Group, id: int = 4) -> bool:
    raft = group[1].raft
    return id in raft.membership.learners and raft.progress[id].caught_up


def test_a_learner_that_hears_nothing_is_not_caught_up():
    group = with_learner()
    group.tick(1, 3)
    assert not caught_up(group)
    group.tick(1, 30)
    assert not caught_up(group)


def test_the_first_round_is_the_log_as_it_was_when_the_learner_came():
    group = with_learner()
    learner = group[1].raft.progress[4]
    assert (learner.round_end, learner.round_began) == (group[1].raft.last_index, 0)
    group.tick(1, 3)
    assert group[1].propose(b"later") == 3
    assert learner.round_end == 2


def test_a_learner_that_keeps_up_is_caught_up():
    group = with_learner()
    group.heal()
    group.tick(1, 3)
    assert caught_up(group)
    group.propose(1, b"more")
    group.tick(1, 30)
    assert caught_up(group), "an idle leader's rounds are short"


def test_a_learner_that_falls_silent_is_no_longer_caught_up():
    group = with_learner()
    group.heal()
    group.tick(1, 3)
    group.isolate(4)
    group.propose(1, b"unheard")
    group.tick(1, LIMIT - 1)
    assert caught_up(group)
    group.tick(1, 2)
    assert not caught_up(group)
    group.heal()
    group.tick(1, 5)
    assert caught_up(group)


def test_voters_including_promoted_learners_are_not_tracked():
    group = with_learner()
    group.heal()
    group.tick(1, 3)
    assert not caught_up(group, 2)
    group[1].propose_conf_change(add_voter(4))
    group.deliver_all()
    group.tick(1, 3)
    assert not caught_up(group)


def test_a_new_leader_tracks_existing_learners():
    group = with_learner()
    group.heal()
    group.tick(1, 3)
    group[1].transfer_leadership(2)
    group.deliver_all()
    assert group[2].raft.role is Role.LEADER
    group.tick(2, 3)
    progress = group[2].raft.progress
    assert [id for id in group[2].raft.peers if progress[id].caught_up] == [4]


@pytest.mark.parametrize(("ticks", "short"), [(LIMIT - 1, True), (LIMIT, False)])
def test_a_round_is_short_if_it_ends_within_an_election_timeout(ticks, short):
    learner = Progress(1, window=9)
    learner.begin_catch_up_round(20, ticks=100)
    learner.match = 20
    learner.update_catch_up_round(30, 100 + ticks, LIMIT)
    assert (learner.caught_up, learner.round_end, learner.round_began) == (short, 30, 100 + ticks)


@pytest.mark.parametrize(("ticks", "still"), [(LIMIT - 1, True), (LIMIT, False)])
def test_a_long_round_resets_the_caught_up_status(ticks, still):
    learner = Progress(1, window=9)
    learner.begin_catch_up_round(20, ticks=0)
    learner.match = 19
    learner.caught_up = True
    learner.update_catch_up_round(30, ticks, LIMIT)
    assert (learner.caught_up, learner.round_end, learner.round_began) == (still, 20, 0)


def test_only_a_short_round_after_a_long_one_makes_it_caught_up():
    learner = Progress(1, window=9)
    learner.begin_catch_up_round(20, ticks=0)
    learner.match = 20
    learner.update_catch_up_round(30, 50, LIMIT)
    assert not learner.caught_up
    learner.match = 30
    learner.update_catch_up_round(30, 51, LIMIT)
    assert learner.caught_up
