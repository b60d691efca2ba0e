"""A member's initial state, its first batches, and the detection of invalid states."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.raft import (
    Entry,
    EntryKind,
    HardState,
    LeaderHeartbeat,
    Log,
    Membership,
    PreVoteReply,
    ProgressState,
    RaftConfig,
    RawNode,
    RequestVote,
    Role,
    Snapshot,
)
from simswarm.swarm.raft.membership import ConfChange, add_voter, encode_change, remove
from simswarm.swarm.raft.progress import NEVER, Progress
from simswarm.swarm.raft.raft import NO_VOTE
from simswarm.swarm.raft.ready import NO_LEASE, Reads
from tests.swarm.raft.harness import FixedEntropy, Group, build_log, deliver, drain, member, settle


def slots(thing: object) -> dict[str, object]:
    """Everything an object holds; True and 1 told apart."""
    names = getattr(thing, "__slots__", None) or vars(thing)
    return {name: (type(value), value) for name in names for value in [getattr(thing, name)]}


def expected(values: dict[str, object]) -> dict[str, object]:
    return {name: (type(value), value) for name, value in values.items()}


def test_a_new_member_has_an_empty_state_and_no_work():
    node = RawNode(RaftConfig(1, (3, 1, 2)), FixedEntropy(4))
    assert node.has_ready() is False
    held = slots(node.raft)
    for name in ("config", "_entropy", "log", "reads"):
        del held[name]
    assert held == expected(
        {
            "append_due": False,
            "fatal_error": "",
            "election_elapsed": 0,
            "election_timeout": 14,
            "voter_peers": (2, 3),
            "needs_slow_path": False,
            "sent_timeout_now": False,
            "heartbeat_elapsed": 0,
            "has_confirmed_reads": False,
            "id": 1,
            "ignored": 0,
            "is_voter": True,
            "leader": 0,
            "steps_down_at": 0,
            "uses_leases": False,
            "leader_elapsed": 0,
            "membership": Membership((1, 2, 3)),
            "messages": [],
            "peers": (2, 3),
            "pending_change": 0,
            "pending_snapshot": None,
            "progress": {},
            "quorum_checked": 0,
            "reads_active": False,
            "role": Role.FOLLOWER,
            "snapshot": None,
            "term": 0,
            "ticks": 0,
            "transfer_ends": 0,
            "transferee": 0,
            "unapplied_bytes": 0,
            "term_unwritten": False,
            "vote": NO_VOTE,
            "votes": {},
            "voting": (),
            "outgoing_voting": (),
            "inspects_entries": False,
        }
    )


def test_a_new_member_has_no_reads():
    held = slots(Reads())
    del held["rounds"]
    assert held == expected(
        {
            "forwarded": [],
            "confirmed": [],
            "failed": [],
            "missed_ticks": 0,
            "lease_from": NO_LEASE,
            "number": 0,
            "last_revoked_round": 0,
            "waiting": [],
        }
    )


def test_a_new_leader_assumes_no_progress_of_its_followers():
    held = slots(Progress(5, window=9))
    del held["inflight"]
    assert held == expected(
        {
            "caught_up": False,
            "last_contact": NEVER,
            "match": 0,
            "next": 5,
            "paused": False,
            "read_round": 0,
            "round_began": 0,
            "round_end": 0,
            "sent_commit": 0,
            "snapshot": 0,
            "snapshot_sent": 0,
            "state": ProgressState.PROBE,
            "window": 9,
        }
    )


@pytest.mark.parametrize(
    ("settings", "watches"),
    [({}, False), ({"max_uncommitted_bytes": 1}, True), ({"dynamic": True}, True)],
)
def test_entries_to_apply_are_inspected_only_when_necessary(settings, watches):
    assert member(**settings).raft.inspects_entries is watches


def test_ticks_are_counted_from_each_change_of_role():
    node = member(offset=4)
    for _ in range(6):
        node.tick()
    assert node.raft.ticks == 6
    node.campaign()
    assert node.raft.ticks == 0


def test_the_first_batch_of_a_new_member_has_only_changes():
    node = RawNode(RaftConfig(1, (1, 2, 3)), FixedEntropy(), hard_state=HardState(2, 0, 0))
    node.step(RequestVote(2, 3, 1, 0, 0))
    (batch,) = settle(node)
    assert batch.soft is None, "neither role nor leader nor term is another"
    assert batch.hard_state == HardState(2, 3, 0)


def test_each_kind_of_work_alone_makes_a_batch_ready():
    node = member(terms=(1,))
    drain(node)
    assert node.has_ready() is False
    node.raft.vote = 2
    assert node.has_ready() is True
    node.raft.vote = NO_VOTE
    assert node.has_ready() is False
    node.raft.log.append(Entry(1, 2, b""))
    assert node.has_ready() is True


def test_has_ready_returns_a_bool():
    node = member(members=(1,))
    node.campaign()
    assert node.has_ready() is True
    settle(node)
    node.read_index(1)
    assert node.has_ready() is True
    settle(node)
    assert node.has_ready() is False


# ── after a restart ──────────────────────────────────────────────────────────────────────────


def config(term: int, index: int, change: ConfChange) -> Entry:
    return Entry(term, index, encode_change(change), EntryKind.CONFIG)


def restarted(entries, commit: int, applied: int = 0, snapshot: Snapshot | None = None) -> RawNode:
    return RawNode(
        RaftConfig(1, (1, 2, 3), dynamic=True),
        Entropy(1),
        hard_state=HardState(1, 0, commit),
        entries=entries,
        applied=applied,
        snapshot=snapshot,
    )


def test_changes_that_the_snapshot_has_are_not_made_again():
    leave = config(1, 3, ConfChange())
    snapshot = Snapshot(3, 1, Membership((1, 2, 4)), b"")
    entries = (Entry(1, 2, b"x"), leave, Entry(1, 4, b"y"))
    node = restarted(entries, 4, 4, snapshot)
    assert node.raft.membership == Membership((1, 2, 4))
    assert node.raft.ignored == 0
    assert (node.raft.log.compacted_index, node.raft.applied) == (2, 4)


def test_changes_after_the_snapshot_that_were_applied_are_in_effect():
    snapshot = Snapshot(2, 1, Membership((1, 2, 3)), b"")
    entries = (Entry(1, 2, b"x"), config(1, 3, add_voter(4)), Entry(1, 4, b"y"))
    assert restarted(entries, 4, 4, snapshot).raft.membership == Membership((1, 2, 3, 4))


def test_changes_that_cannot_be_made_are_counted_and_skipped():
    entries = (config(1, 1, ConfChange()), config(1, 2, ConfChange()), config(1, 3, remove(3)))
    node = restarted(entries, 3, 3)
    assert (node.raft.ignored, node.raft.membership) == (2, Membership((1, 2)))


def test_two_changes_in_a_log_prove_the_first():
    node = restarted((config(1, 1, remove(3)), Entry(1, 2, b"x"), config(1, 3, add_voter(3))), 0)
    assert node.raft.commit == 1
    assert restarted((Entry(1, 1, b"x"), config(1, 2, remove(3))), 0).raft.commit == 0


def test_a_log_may_begin_with_the_last_entry_of_the_snapshot():
    log = Log(
        (Entry(2, 4, b"last"), Entry(3, 5, b"next")),
        snapshot=Snapshot(4, 2, Membership((1,)), b""),
    )
    assert (log.compacted_index, log.compacted_term, log.last_index) == (4, 2, 5)
    kept = Log(
        (Entry(1, 3, b""), Entry(2, 4, b""), Entry(3, 5, b"")),
        snapshot=Snapshot(4, 2, Membership((1,)), b""),
    )
    assert (kept.compacted_index, kept.compacted_term, kept.entries(4, 4)) == (
        3,
        1,
        (Entry(2, 4, b""),),
    )


# ── what must never be ───────────────────────────────────────────────────────────────────────


def leading() -> RawNode:
    group = Group.of(3)
    group.elect(1)
    return group[1]


def spoil(node: RawNode, **values: object) -> RawNode:
    for name, value in values.items():
        setattr(node.raft, name, value)
    return node


def asker() -> RawNode:
    node = member(pre_vote=True)
    node.campaign()
    return node


def candidate() -> RawNode:
    node = member()
    node.campaign()
    return node


BROKEN = [
    ("a leader without office", lambda: spoil(leading(), is_voter=False)),
    ("a leader that knows another", lambda: spoil(leading(), leader=2)),
    ("a leader that voted for another", lambda: spoil(leading(), vote=2)),
    ("a follower that leads", lambda: spoil(member(), leader=1)),
    ("a follower that hands over", lambda: spoil(member(), transferee=2)),
    ("a follower with appends to send", lambda: spoil(member(), append_due=True)),
    ("a follower that follows up", lambda: spoil(member(), progress={1: Progress(1, 1)})),
    ("a candidate with a leader", lambda: spoil(candidate(), leader=2)),
    ("a candidate that voted for another", lambda: spoil(candidate(), vote=2)),
    ("an asker with a leader", lambda: spoil(asker(), leader=2)),
    ("a term below its log's", lambda: spoil(member(terms=(2,)), term=1)),
    ("a term below what was stored", lambda: spoil(member(term=3), term=2)),
]


@pytest.mark.parametrize("make", [make for _, make in BROKEN], ids=[name for name, _ in BROKEN])
def test_an_invalid_state_is_detected(make):
    with pytest.raises(AssertionError):
        make().check_invariants()


def test_a_compacted_log_without_its_snapshot_is_detected():
    node = member(terms=(1, 1), commit=2)
    settle(node)
    node.check_invariants()
    node.raft.log.compact(1)
    with pytest.raises(AssertionError):
        node.check_invariants()


def test_a_leader_may_lack_a_vote_while_it_leaves():
    spoil(leading(), is_voter=False, steps_down_at=1).check_invariants()


def test_invalid_progress_is_detected():
    for values in (
        {"match": 5},
        {"next": 0},
        {"match": -1},
        {"state": ProgressState.SNAPSHOT},
    ):
        progress = Progress(5, window=2)
        for name, value in values.items():
            setattr(progress, name, value)
        with pytest.raises(AssertionError):
            progress.check_invariants()
    for inflight in ([4, 5, 6], [2], [3, 9]):
        progress = Progress(9, window=2)
        progress.match = 2
        progress.inflight.extend(inflight)
        with pytest.raises(AssertionError):
            progress.check_invariants()


def test_an_invalid_log_is_detected():
    for name, value in (
        ("last_index", 4),
        ("compacted_index", 1),
        ("applied", 3),
        ("committed", 4),
        ("persisted", 4),
        ("submitted_index", 4),
    ):
        log = Log(build_log([1, 1, 2]), committed=2, applied=1)
        log.check_invariants()
        setattr(log, name, value)
        with pytest.raises(AssertionError):
            log.check_invariants()


def test_a_grant_during_a_leaders_lease_is_ignored():
    node = member()
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    assert deliver(node, PreVoteReply(2, 3, 1, True)) == []
    assert node.raft.term == 1
    assert drain(node) == []
