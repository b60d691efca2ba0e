"""A Raft member without a swarm: membership changes, reads, leadership and its clock."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Written
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import Now
from simswarm.swarm.raft import ChangeKind, ConfChange, MemberChange, RequestVote, Transition
from simswarm.swarm.raft.membership import add_learner, add_voter, remove
from tests.swarm.raftmember.consensus_group import TICK, Band

A, B, C, D, E, F = range(1, 7)


def voters(band: Band, name: str) -> tuple[int, ...]:
    return band[name].raw.raft.membership.voters


def test_a_group_without_a_swarm_commits_on_an_unencrypted_disk():
    band = Band()
    band.write(b"one", b"two")
    band.advance(2)
    assert [player.items for player in band.players.values()] == [[b"one", b"two"]] * 3
    assert any(b"one" in record for record in band.players["a"].files["wal/0000000000000001"])
    with pytest.raises(FailedPrecondition):
        band["a"].keys.rotate()
    with pytest.raises(FailedPrecondition):
        band["a"].keys.lock(b"k" * 32, 1)


def test_a_newcomer_is_reached_by_the_address_in_its_change_and_promoted():
    band = Band()
    band.write(b"one")
    band.start("d")
    band.change(add_learner(D), "d")
    assert band.players["d"].items == [b"one"]
    assert band["d"].raw.raft.membership.learners == (D,)
    band.change(add_voter(D))
    assert all(voters(band, name) == (A, B, C, D) for name in "abcd")
    actions = [fields for kind, fields in band.players["a"].trace if kind == "raft.member"]
    assert [(action["subject"], action["action"]) for action in actions[1:]] == [
        ("d", "add"),
        ("d", "promote"),
    ]


def test_a_new_member_may_lead_and_is_reachable_by_restarted_members():
    band = Band()
    band.start("d")
    band.change(add_voter(D), "d")
    assert band["a"].raw.transfer_leadership(D)
    band.finish(band.players["a"])
    band.advance(3)
    assert band.leader == "d"
    band.stop("b")
    band.start("b")
    band.write(b"by d")
    band.advance(3)
    assert band.players["b"].items == [b"by d"]


def test_a_removed_member_is_notified_and_stops_even_if_it_was_offline():
    band = Band()
    band.stop("c")
    band.change(remove(C))
    assert voters(band, "a") == (A, B)
    band.start("c")
    band.advance(30)
    assert band.players["c"].halted == "raft: this member was removed from its group"
    assert band["a"].raw.raft.term == band["b"].raw.raft.term
    assert [member.name for member in band["a"].group.list_members()] == ["a", "b"]
    assert band["a"].propose_change(add_voter(C)) is None, "an id is used once"


def test_a_member_that_applies_its_own_removal_stops():
    band = Band()
    band.change(remove(B))
    assert band.players["b"].halted
    assert not band.players["a"].halted


def test_a_removed_leader_stops_when_it_has_handed_over_its_log():
    band = Band()
    band.change(remove(A))
    band.advance(40)
    assert band.players["a"].halted
    band.write(b"without a")
    assert voters(band, band.leader) == (B, C)


def test_a_removed_leader_stays_until_the_other_voter_can_do_without_it():
    """Of two voters, one removes itself. The other has the entry but doesn't know that it is
    committed, and has started an election meanwhile."""
    band = Band("ab")
    a = band.players["a"]
    assert band["a"].propose_change(remove(A)) is not None
    band.finish(a)
    suspended, a.consensus = a.consensus, None
    band.settle()
    acknowledged = band.sent[-1]
    assert acknowledged[0] == "b"
    band.advance(30)
    a.consensus = suspended
    band.wire.append(acknowledged)
    band.advance(60)
    assert a.halted
    assert band.leader == "b"
    assert voters(band, "b") == (B,)


def test_a_joint_change_exchanges_several_members():
    band = Band()
    for name in "def":
        band.start(name)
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
    band.change(ConfChange(changes, Transition.AUTO), "def")
    band.advance(3)
    assert voters(band, "a") == (A, D, E, F)
    assert band.players["b"].halted
    assert band.players["c"].halted
    band.write(b"anew")
    band.advance(2)
    assert all(band.players[name].items == [b"anew"] for name in "adef")


def test_a_snapshot_includes_membership_addresses_and_removed_members():
    band = Band(snapshot_interval=8, snapshot_keep=1)
    band.start("d")
    band.change(add_voter(D), "d")
    band.change(remove(C))
    band.write(*[b"%d" % number for number in range(12)])
    band.start("e")
    band.change(add_learner(E), "e")
    assert band.chunks() > 0, "what came before is compacted"
    group = band["e"].group
    assert group.members[D].address == "d:2377"
    assert list(group.removed) == [C]
    assert voters(band, "e") == (A, B, D)
    for name in "abde":
        band.stop(name)
    for name in "abde":
        band.start(name)
    band.advance(40)
    assert band.leader in "abd"
    assert voters(band, "e") == (A, B, D)
    band.write(b"after")
    band.advance(2)
    assert band.players["e"].items[-1] == b"after"


def test_a_non_member_at_a_members_address_is_ignored():
    band = Band()
    message = next(send for source, send in band.sent if source == "b")
    term = band["a"].raw.raft.term
    band["a"].receive("b:2377", RequestVote(9, C, A, 99, 9))
    band["a"].receive("z:2377", RequestVote(9, C, A, 99, 9))
    assert band["a"].raw.raft.term == term
    assert message.target == "a:2377"


def test_a_group_whose_membership_is_fixed_takes_no_change_and_no_non_member():
    band = Band(dynamic=False)
    assert band["a"].propose_change(add_voter(D)) is None
    band["a"].receive("d:2377", RequestVote(9, D, A, 99, 9))
    assert D not in band["a"].group.members


def test_a_read_is_answered_when_a_majority_has_confirmed_the_leader():
    band = Band()
    band.write(b"one")
    assert band["b"].read_index(1)
    band.finish(band.players["b"])
    band.advance(1)
    assert [(state.request, state.index) for state in band.players["b"].reads] == [
        (1, band.players["a"].index)
    ]


@pytest.mark.parametrize("written", [True, False])
def test_a_paused_member_does_not_serve_reads_from_its_lease(written):
    """Whatever comes first when it goes on."""
    band = Band(raft={"lease_reads": True})
    band.advance(45)
    leader = band[band.leader]
    player = band.players[band.leader]
    assert leader.raw.has_lease
    assert leader.read_index(1)
    band.finish(player)
    assert len(player.reads) == 1, "at once"
    now = player.tick_at + 30 * TICK
    player.out.now = Now(now, now)
    if written:
        leader.on_write_completed(Written(99))
        band.finish(player)
        assert not leader.raw.has_lease
    leader.read_index(2)
    assert not leader.raw.has_lease
    band.finish(player)
    assert len(player.reads) == 1


def test_missed_ticks_are_counted_once():
    band = Band(raft={"lease_reads": True})
    told: list[int] = []
    consensus = band["b"]
    late = consensus.raw.report_missed_ticks
    player = band.players["b"]
    now = player.tick_at + 5 * TICK + 1

    class Listening:
        def report_missed_ticks(self, ticks: int) -> None:
            told.append(ticks)
            late(ticks)

        def __getattr__(self, name: str):
            return getattr(real, name)

    real = consensus.raw
    consensus.raw = Listening()
    player.out.now = Now(now, now)
    consensus.read_index(1)
    consensus.read_index(2)
    consensus.on_timer("tick")
    consensus.read_index(3)
    consensus.raw = real
    assert told == [5]
