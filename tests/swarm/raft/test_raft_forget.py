"""A member that is notified of its leader's loss helps to elect the next one at once."""

from __future__ import annotations

import pytest

from simswarm.swarm.raft import LeaderHeartbeat, PreVote, RequestVote, RequestVoteReply, Role
from tests.swarm.raft.harness import Group, deliver, drain, member


def test_a_member_that_forgot_its_leader_votes_at_once():
    node = member()
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    assert deliver(node, RequestVote(2, 3, 1, 0, 0)) == []
    assert node.forget_leader()
    assert deliver(node, RequestVote(2, 3, 1, 0, 0)) == [RequestVoteReply(2, 1, 3, True)]


def test_forgetting_the_leader_works_with_pre_vote():
    node = member(pre_vote=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    assert [answer.granted for answer in deliver(node, PreVote(2, 3, 1, 0, 0))] == [False]
    node.forget_leader()
    assert [answer.granted for answer in deliver(node, PreVote(2, 3, 1, 0, 0))] == [True]


def test_a_majority_that_forgets_elects_without_waiting_for_a_timeout():
    group = Group.of(3, pre_vote=True)
    group.elect(1)
    group.isolate(1)
    group[3].campaign()
    group.deliver_all()
    assert group[3].raft.role is not Role.LEADER
    group[2].forget_leader()
    group[3].campaign()
    group.deliver_all()
    assert (group[3].raft.role, group[3].raft.term) == (Role.LEADER, 2)


def test_a_forgotten_leader_that_is_alive_is_followed_again():
    node = member()
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    node.forget_leader()
    assert node.ready().soft is not None, "the owner is told"
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    assert (node.raft.leader, node.raft.term) == (2, 1)


def test_a_vote_given_in_this_term_still_binds():
    node = member()
    deliver(node, RequestVote(2, 2, 1, 0, 0), LeaderHeartbeat(2, 2, 1, 0))
    node.forget_leader()
    assert deliver(node, RequestVote(2, 3, 1, 0, 0)) == [RequestVoteReply(2, 1, 3, False)]


def test_forgetting_without_a_leader_does_nothing():
    node = member()
    assert not node.forget_leader()
    node.campaign()
    drain(node)
    assert not node.forget_leader()
    deliver(node, RequestVoteReply(1, 2, 1, True))
    assert node.raft.role is Role.LEADER
    assert not node.forget_leader()
    assert node.raft.leader == 1


@pytest.mark.parametrize("lease_reads", [True, False])
def test_with_lease_reads_a_leader_is_not_forgotten(lease_reads):
    node = member(lease_reads=lease_reads)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    assert node.forget_leader() == (not lease_reads)
    assert (node.raft.leader == 2) == lease_reads
