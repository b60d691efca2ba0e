"""A Raft member without a swarm: membership changes, reads, leadership and its clock."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Written
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import Now
from simswarm.swarm.raft import ChangeKind, ConfChange, MemberChange, RequestVote, Transition
from simswarm.swarm.raft.membership import add_learner, add_voter, remove
from tests.swarm.raftmember.consensus_group import TICK, ConsensusGroup

A, B, C, D, E, F = range(1, 7)


def voters(cluster: ConsensusGroup, name: str) -> tuple[int, ...]:
    return cluster[name].raw.raft.membership.voters


def test_a_group_without_a_swarm_commits_on_an_unencrypted_disk():
    cluster = ConsensusGroup()
    cluster.write(b"one", b"two")
    cluster.advance(2)
    assert [machine.items for machine in cluster.machines.values()] == [[b"one", b"two"]] * 3
    assert any(b"one" in record for record in cluster.machines["a"].files["wal/0000000000000001"])
    with pytest.raises(FailedPrecondition):
        cluster["a"].keys.rotate()


def test_a_newcomer_is_reached_by_the_address_in_its_change_and_promoted():
    cluster = ConsensusGroup()
    cluster.write(b"one")
    cluster.start("d")
    cluster.change(add_learner(D), "d")
    assert cluster.machines["d"].items == [b"one"]
    assert cluster["d"].raw.raft.membership.learners == (D,)
    cluster.change(add_voter(D))
    assert all(voters(cluster, name) == (A, B, C, D) for name in "abcd")
    actions = [fields for kind, fields in cluster.machines["a"].trace if kind == "raft.member"]
    assert [(action["subject"], action["action"]) for action in actions[1:]] == [
        ("d", "add"),
        ("d", "promote"),
    ]


def test_a_new_member_may_lead_and_is_reachable_by_restarted_members():
    cluster = ConsensusGroup()
    cluster.start("d")
    cluster.change(add_voter(D), "d")
    assert cluster["a"].raw.transfer_leadership(D)
    cluster.finish_step(cluster.machines["a"])
    cluster.advance(3)
    assert cluster.leader == "d"
    cluster.stop("b")
    cluster.start("b")
    cluster.write(b"by d")
    cluster.advance(3)
    assert cluster.machines["b"].items == [b"by d"]


def test_a_removed_member_is_notified_and_stops_even_if_it_was_offline():
    cluster = ConsensusGroup()
    cluster.stop("c")
    cluster.change(remove(C))
    assert voters(cluster, "a") == (A, B)
    cluster.start("c")
    cluster.advance(30)
    assert cluster.machines["c"].halted == "raft: this member was removed from its group"
    assert cluster["a"].raw.raft.term == cluster["b"].raw.raft.term
    assert [member.name for member in cluster["a"].group.list_members()] == ["a", "b"]
    assert cluster["a"].propose_change(add_voter(C)) is None, "an id is used once"


def test_a_member_that_applies_its_own_removal_stops():
    cluster = ConsensusGroup()
    cluster.change(remove(B))
    assert cluster.machines["b"].halted
    assert not cluster.machines["a"].halted


def test_a_removed_leader_stops_when_it_has_handed_over_its_log():
    cluster = ConsensusGroup()
    cluster.change(remove(A))
    cluster.advance(40)
    assert cluster.machines["a"].halted
    cluster.write(b"without a")
    assert voters(cluster, cluster.leader) == (B, C)


def test_a_removed_leader_stays_until_the_other_voter_can_do_without_it():
    """Of two voters, one removes itself. The other has the entry but doesn't know that it is
    committed, and has started an election meanwhile."""
    cluster = ConsensusGroup("ab")
    a = cluster.machines["a"]
    assert cluster["a"].propose_change(remove(A)) is not None
    cluster.finish_step(a)
    suspended, a.consensus = a.consensus, None
    cluster.settle()
    acknowledged = cluster.sent[-1]
    assert acknowledged[0] == "b"
    cluster.advance(30)
    a.consensus = suspended
    cluster.wire.append(acknowledged)
    cluster.advance(60)
    assert a.halted
    assert cluster.leader == "b"
    assert voters(cluster, "b") == (B,)


def test_a_joint_change_exchanges_several_members():
    cluster = ConsensusGroup()
    for name in "def":
        cluster.start(name)
    changes = tuple(
        MemberChange(kind, raft_id)
        for kind, raft_id in (
            (ChangeKind.ADD_VOTER, D),
            (ChangeKind.ADD_VOTER, E),
            (ChangeKind.ADD_VOTER, F),
            (ChangeKind.REMOVE, B),
            (ChangeKind.REMOVE, C),
        )
    )
    cluster.change(ConfChange(changes, Transition.AUTO), "def")
    cluster.advance(3)
    assert voters(cluster, "a") == (A, D, E, F)
    assert cluster.machines["b"].halted
    assert cluster.machines["c"].halted
    cluster.write(b"anew")
    cluster.advance(2)
    assert all(cluster.machines[name].items == [b"anew"] for name in "adef")


def test_a_snapshot_includes_membership_addresses_and_removed_members():
    cluster = ConsensusGroup(snapshot_interval=8, snapshot_keep=1)
    cluster.start("d")
    cluster.change(add_voter(D), "d")
    cluster.change(remove(C))
    cluster.write(*[b"%d" % number for number in range(12)])
    cluster.start("e")
    cluster.change(add_learner(E), "e")
    assert cluster.count_chunks() > 0, "what came before is compacted"
    group = cluster["e"].group
    assert group.members[D].address == "d:2377"
    assert list(group.removed) == [C]
    assert voters(cluster, "e") == (A, B, D)
    for name in "abde":
        cluster.stop(name)
    for name in "abde":
        cluster.start(name)
    cluster.advance(40)
    assert cluster.leader in "abd"
    assert voters(cluster, "e") == (A, B, D)
    cluster.write(b"after")
    cluster.advance(2)
    assert cluster.machines["e"].items[-1] == b"after"


def test_a_non_member_at_a_members_address_is_ignored():
    cluster = ConsensusGroup()
    message = next(send for source, send in cluster.sent if source == "b")
    term = cluster["a"].raw.raft.term
    cluster["a"].receive("b:2377", RequestVote(9, C, A, 99, 9))
    cluster["a"].receive("z:2377", RequestVote(9, C, A, 99, 9))
    assert cluster["a"].raw.raft.term == term
    assert message.target == "a:2377"


def test_a_group_whose_membership_is_fixed_takes_no_change_and_no_non_member():
    cluster = ConsensusGroup(dynamic=False)
    assert cluster["a"].propose_change(add_voter(D)) is None
    cluster["a"].receive("d:2377", RequestVote(9, D, A, 99, 9))
    assert D not in cluster["a"].group.members


def test_a_read_is_answered_when_a_majority_has_confirmed_the_leader():
    cluster = ConsensusGroup()
    cluster.write(b"one")
    assert cluster["b"].read_index(1)
    cluster.finish_step(cluster.machines["b"])
    cluster.advance(1)
    assert [(state.request, state.index) for state in cluster.machines["b"].reads] == [
        (1, cluster.machines["a"].index)
    ]


@pytest.mark.parametrize("written", [True, False])
def test_a_paused_member_does_not_serve_reads_from_its_lease(written):
    """Whatever comes first when it goes on."""
    cluster = ConsensusGroup(raft={"lease_reads": True})
    cluster.advance(45)
    leader = cluster[cluster.leader]
    machine = cluster.machines[cluster.leader]
    assert leader.raw.has_lease
    assert leader.read_index(1)
    cluster.finish_step(machine)
    assert len(machine.reads) == 1, "at once"
    now = machine.tick_at + 30 * TICK
    machine.out.now = Now(now, now)
    if written:
        leader.on_write_completed(Written(99))
        cluster.finish_step(machine)
        assert not leader.raw.has_lease
    leader.read_index(2)
    assert not leader.raw.has_lease
    cluster.finish_step(machine)
    assert len(machine.reads) == 1


def test_missed_ticks_are_counted_once():
    cluster = ConsensusGroup(raft={"lease_reads": True})
    told: list[int] = []
    consensus = cluster["b"]
    late = consensus.raw.report_missed_ticks
    machine = cluster.machines["b"]
    now = machine.tick_at + 5 * TICK + 1

    class Listening:
        def report_missed_ticks(self, ticks: int) -> None:
            told.append(ticks)
            late(ticks)

        def __getattr__(self, name: str):
            return getattr(real, name)

    real = consensus.raw
    consensus.raw = Listening()
    machine.out.now = Now(now, now)
    consensus.read_index(1)
    consensus.read_index(2)
    consensus.on_timer("tick")
    consensus.read_index(3)
    consensus.raw = real
    assert told == [5]
