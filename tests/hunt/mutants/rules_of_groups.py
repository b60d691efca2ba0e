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
)
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.config import RaftConfig
from simswarm.swarm.raft.membership import LEAVE, add_voter, encode_change
from simswarm.swarm.raft.messages import (
    InstallSnapshot,
    LeaderHeartbeat,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raftmember.snapshots import SnapshotReceiver, split_snapshot
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import FixedEntropy, Group, deliver, drain, member, settle

US = Membership((1, 2, 3))


def install(node, index, term, *, leader_term=9):
    snapshot = Snapshot(index, term, US, b"state")
    return deliver(node, InstallSnapshot(leader_term, 2, 1, snapshot))


def create_applied_member(*terms, **settings):
    node = member(terms=terms, commit=len(terms), **settings)
    settle(node)
    return node


def create_group_with_leader(size=3, **settings):
    group = Group.of(size, **settings)
    group.elect(1)
    return group


def create_unacknowledged_leader(terms=(), **settings):
    """A leader whose followers answer nothing but their votes."""
    node = member(1, (1, 2, 3), terms=terms, **settings)
    node.campaign()
    drain(node)
    deliver(node, RequestVoteReply(node.raft.term, 2, 1, True))
    return node


# ── snapshots ────────────────────────────────────────────────────────────────────────────────


@rule("N17")
def is_partial_snapshot_replaced_by_newer():
    receiver = SnapshotReceiver()
    older, newer = (InstallSnapshot(1, 2, 1, Snapshot(index, 1, US, b"state")) for index in (4, 8))
    receiver.add_chunk(split_snapshot(older, 2)[0])
    return receiver.add_chunk(split_snapshot(newer)[0]) is not None


def catch_up_by_snapshot(data=b"x", more=0):
    """A leader that has compacted what follower 3 needs, and what it says to it then."""
    group = create_group_with_leader()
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


@rule("N09")
def is_stale_snapshot_ignored():
    node = create_applied_member(1, 1, 1)
    install(node, 2, 1)
    return node.raft.commit == 3 and node.raft.pending_snapshot is None


@rule("N11")
def is_large_snapshot_sent():
    return bool(catch_up_by_snapshot(b"x" * 1000)[1])


@rule("N14")
def is_log_replaced_by_conflicting_snapshot():
    node = member(terms=(1, 1, 1))
    install(node, 2, 2)
    return (node.raft.log.compacted_index, node.raft.log.compacted_term) == (2, 2)


@rule("N15")
def is_compaction_limited_to_snapshot():
    group = create_group_with_leader()
    group[1].make_snapshot(b"x")
    group.propose(1, b"x")
    group[1].compact(2)
    return group[1].raft.log.compacted_index == 1


# ── membership ───────────────────────────────────────────────────────────────────────────────


@rule("M01")
def is_change_refused_before_first_commit():
    return (
        create_unacknowledged_leader((1,), dynamic=True).propose_conf_change(add_voter(4)) is None
    )


def create_member_with_changes(*changes):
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
def is_campaign_blocked_by_unapplied_change():
    node = create_member_with_changes(add_voter(4))
    node.campaign()
    return node.raft.role is Role.FOLLOWER


@rule("M09")
def is_vote_request_of_non_member_ignored():
    node = member(dynamic=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 0), RequestVote(5, 9, 1, 9, 4))
    return node.raft.term == 1


@rule("M13")
def is_new_member_required_to_catch_up():
    seen = Progress(1, 10)
    seen.begin_catch_up_round(10, 0)
    seen.update_catch_up_round(10, 1, 10)
    return not seen.caught_up


@rule("M18")
def is_demoted_voter_a_learner():
    joint = Membership((1, 2), (1, 2, 3), (), (3,))
    return members.change(joint, LEAVE).learners == (3,)


@rule("M19")
def is_inherited_log_treated_as_pending_change():
    return create_unacknowledged_leader((1, 1), dynamic=True).raft.pending_change == 2
