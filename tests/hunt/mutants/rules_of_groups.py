"""Rules that planted bugs of snapshots and of membership break (groups N and M)."""

from __future__ import annotations

from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    HardState,
    Membership,
    RawNode,
    Role,
    Snapshot,
    candidate,
    leader,
    quorum,
    reconfigure,
)
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.config import RaftConfig
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.membership import LEAVE, add_voter, encode_change, remove
from simswarm.swarm.raft.messages import (
    AppendEntries,
    InstallSnapshot,
    LeaderHeartbeat,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.raft.progress import Progress, ProgressState
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raftmember.snapshots import SnapshotReceiver, split_snapshot
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import FixedEntropy, Group, build_log, deliver, drain, member, settle

US = Membership((1, 2, 3))


def install(node, index, term, *, leader_term=9):
    snapshot = Snapshot(index, term, US, b"state")
    return deliver(node, InstallSnapshot(leader_term, 2, 1, snapshot))


def applied(*terms, **settings):
    node = member(terms=terms, commit=len(terms), **settings)
    settle(node)
    return node


def leading(size=3, **settings):
    group = Group.of(size, **settings)
    group.elect(1)
    return group


def alone(terms=(), **settings):
    """A leader whose followers answer nothing but their votes."""
    node = member(1, (1, 2, 3), terms=terms, **settings)
    node.campaign()
    drain(node)
    deliver(node, RequestVoteReply(node.raft.term, 2, 1, True))
    return node


# ── snapshots ────────────────────────────────────────────────────────────────────────────────


@rule("N01")
def what_follows_a_snapshot_stays():
    node = member(terms=(1, 1, 1))
    install(node, 2, 1)
    return node.raft.last_index == 3


@rule("N17")
def a_newer_snapshot_replaces_a_partial_one():
    receiver = SnapshotReceiver()
    older, newer = (InstallSnapshot(1, 2, 1, Snapshot(index, 1, US, b"state")) for index in (4, 8))
    receiver.add_chunk(split_snapshot(older, 2)[0])
    return receiver.add_chunk(split_snapshot(newer)[0]) is not None


@rule("N02")
def another_history_goes():
    node = member(terms=(1, 1, 1, 1))
    install(node, 2, 2)
    return node.raft.last_index == 2


@rule("N03")
def a_snapshot_has_the_members_of_its_moment():
    node = applied(1, dynamic=True)
    node.raft.adopt(Membership((1, 2, 3, 4)))
    return node.make_snapshot(b"x").membership.voters == (1, 2, 3, 4)


@rule("N05")
def the_beginning_is_compacted():
    node = applied(1, 1, 1)
    node.make_snapshot(b"x")
    node.compact(2)
    deliver(node, AppendEntries(1, 2, 1, 0, 0, 0, build_log((1,))))
    return node.raft.last_index == 3


@rule("N06")
def the_last_compacted_term_is_known():
    log = Log(build_log((1, 2, 2)), committed=2, applied=2)
    log.compact(2)
    return log.term_at(2) == 2


def behind_a_snapshot(data=b"x", more=0):
    """A leader that has compacted what follower 3 needs, and what it says to it then."""
    group = leading()
    group.isolate(3)
    for _ in range(3):
        group.propose(1, b"x")
    group[1].make_snapshot(data)
    for _ in range(more):
        group.propose(1, b"y")
    group[1].compact(4)
    group.heal()
    group.seen.clear()
    group.tick(1)
    return group, [m for m in group.seen if isinstance(m, InstallSnapshot)]


@rule("N07")
def a_lost_snapshot_ends_in_probing():
    node = leading()[1]
    seen = node.raft.progress[3]
    seen.become_snapshot(1, node.raft.ticks)
    node.report_snapshot(3, arrived=False)
    return seen.state is ProgressState.PROBE


@rule("N09")
def an_old_snapshot_is_no_news():
    node = applied(1, 1, 1)
    install(node, 2, 1)
    return node.raft.commit == 3 and node.raft.pending_snapshot is None


@rule("N11")
def a_large_snapshot_is_sent():
    return bool(behind_a_snapshot(b"x" * 1000)[1])


@rule("N12")
def a_snapshot_is_acknowledged_when_it_is_durable():
    node = member()
    node.step(InstallSnapshot(1, 2, 1, Snapshot(2, 1, US, b"state")))
    return all(out.durable_first for out in node.ready().messages)


@rule("N13")
def a_snapshot_names_its_last_entry():
    group, sent = behind_a_snapshot(more=1)
    return sent[0].snapshot.index == group[1].raft.snapshot.index


@rule("N14")
def a_snapshot_of_another_term_replaces_the_log():
    node = member(terms=(1, 1, 1))
    install(node, 2, 2)
    return (node.raft.log.compacted_index, node.raft.log.compacted_term) == (2, 2)


@rule("N15")
def no_more_is_forgotten_than_a_snapshot_holds():
    group = leading()
    group[1].make_snapshot(b"x")
    group.propose(1, b"x")
    group[1].compact(2)
    return group[1].raft.log.compacted_index == 1


@rule("N16")
def a_snapshot_is_durable_when_it_is_written():
    log = Log()
    log.restore(Snapshot(5, 1, US, b""))
    return log.persisted == 0


# ── membership ───────────────────────────────────────────────────────────────────────────────


@rule("M01")
def a_change_waits_for_the_first_own_commit():
    return alone((1,), dynamic=True).propose_conf_change(add_voter(4)) is None


@rule("M02", "M14")
def one_change_at_a_time():
    node = leading(dynamic=True)[1]
    assert node.propose_conf_change(add_voter(4)) is not None
    return node.propose_conf_change(add_voter(5)) is None


def with_change(*changes):
    entries = tuple(
        Entry(1, index, encode_change(change), EntryKind.CONFIG)
        for index, change in enumerate(changes, 1)
    )
    return RawNode(
        RaftConfig(1, (1, 2, 3), dynamic=True),
        FixedEntropy(),
        hard_state=HardState(1, 0, 1),
        entries=entries,
    )


@rule("M03")
def a_member_with_a_change_to_apply_does_not_campaign():
    node = with_change(add_voter(4))
    node.campaign()
    return node.raft.role is Role.FOLLOWER


@rule("M05")
def both_halves_decide():
    joint = Membership((4, 5, 6), (1, 2, 3))
    return quorum.tally(dict.fromkeys((4, 5, 6), True), joint) is VoteResult.PENDING


@rule("M06")
def leaving_is_tried_again():
    raft = leading(dynamic=True)[1].raft
    raft.adopt(Membership((1, 2), (1, 2, 3), auto_leave=True))
    raft.track_members()
    reconfigure.leave_joint(raft)
    return raft.log.entry(raft.last_index).kind is EntryKind.CONFIG


@rule("M07")
def a_removed_leader_steps_down():
    group = leading(dynamic=True)
    group[1].propose_conf_change(remove(1))
    group.deliver_all()
    return group[1].raft.role is Role.FOLLOWER


@rule("M09")
def a_stranger_disturbs_nobody():
    node = member(dynamic=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0), RequestVote(5, 9, 1, 9, 4))
    return node.raft.term == 1


@rule("M11")
def a_change_is_in_force_when_it_is_applied():
    node = leading(dynamic=True)[1]
    node.propose_conf_change(add_voter(4))
    return node.raft.membership == US


@rule("M13")
def a_newcomer_has_to_catch_up():
    seen = Progress(1, 10)
    seen.begin_catch_up_round(10, 0)
    seen.update_catch_up_round(10, 1, 10)
    return not seen.caught_up


@rule("M15")
def a_second_change_proves_the_first():
    return with_change(add_voter(4), add_voter(5), add_voter(6)).raft.commit == 2


@rule("M16")
def learners_acknowledgements_do_not_count():
    raft = leading(dynamic=True)[1].raft
    raft.adopt(Membership((1, 2, 3), (), (4,)))
    raft.track_members()
    return len(raft.voting) == 3


@rule("M17")
def a_majority_is_of_those_who_vote_now():
    node = leading(dynamic=True)[1]
    raft = node.raft
    raft.adopt(Membership((1, 2, 3, 4, 5)))
    raft.track_members()
    node.propose(b"x")
    for id in (1, 2):
        raft.progress[id].match = raft.last_index
    leader.maybe_commit(raft)
    return raft.commit < raft.last_index


@rule("M18")
def a_demoted_voter_is_a_learner():
    joint = Membership((1, 2), (1, 2, 3), (), (3,))
    return members.change(joint, LEAVE).learners == (3,)


@rule("M19")
def a_new_leader_waits_for_what_it_inherits():
    return alone((1, 1), dynamic=True).raft.pending_change == 2


@rule("M20")
def a_member_without_a_vote_does_not_campaign():
    return not candidate.may_campaign(member(4, (1, 2, 3), dynamic=True).raft)
