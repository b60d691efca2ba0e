"""The exact text of Raft's error messages."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.raft import (
    ConfChange,
    Entry,
    Log,
    Membership,
    RaftConfig,
    Role,
    Snapshot,
    TimeoutNow,
)
from simswarm.swarm.raft import leader as leader_rules
from simswarm.swarm.raft.membership import (
    LEAVE,
    ChangeKind,
    MemberChange,
    add_learner,
    add_voter,
    change,
    decode_change,
    remove,
)
from tests.swarm.raft.harness import Group, build_log, deliver, drain, member

TRIO = Membership((1, 2, 3))


# ── settings ─────────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("settings", "why"),
    [
        ({"id": 0}, "raft: 0 is not a valid member id"),
        ({"members": (0, 1)}, "raft: 0 is not a valid member id"),
        ({"id": 4}, "raft: members must include this member's id 4"),
        ({"members": (1, 2, 2)}, "raft: a member is listed twice"),
        ({"heartbeat_ticks": 0}, "raft: heartbeat_ticks must be at least 1"),
        (
            {"heartbeat_ticks": 3, "election_ticks": 3},
            "raft: election_ticks must be greater than heartbeat_ticks",
        ),
        ({"lease_reads": True, "check_quorum": False}, "raft: lease_reads needs check_quorum"),
        ({"drift_percent": -1}, "raft: drift_percent must not be negative"),
        ({"snapshot_ticks": 0}, "raft: snapshot_ticks must be at least 1"),
        (
            {"max_uncommitted_bytes": -1},
            "raft: max_uncommitted_bytes and max_apply_bytes must not be negative",
        ),
        (
            {"max_apply_bytes": -1},
            "raft: max_uncommitted_bytes and max_apply_bytes must not be negative",
        ),
        (
            {"max_message_bytes": 0},
            "raft: max_message_bytes and max_inflight must be at least 1",
        ),
        ({"max_inflight": 0}, "raft: max_message_bytes and max_inflight must be at least 1"),
    ],
)
def test_settings_that_cannot_work_are_refused_with_the_reason(settings, why):
    wanted = {"id": 1, "members": (1, 2, 3), **settings}
    with pytest.raises(InvalidSpec) as refused:
        RaftConfig(**wanted).validate()
    assert refused.value.message == why


@pytest.mark.parametrize(
    "settings",
    [
        {"heartbeat_ticks": 1, "election_ticks": 2},
        {"drift_percent": 0},
        {"snapshot_ticks": 1},
        {"max_uncommitted_bytes": 0},
        {"max_uncommitted_bytes": 1},
        {"max_apply_bytes": 0},
        {"max_apply_bytes": 1},
        {"max_message_bytes": 1},
        {"max_inflight": 1},
        {"lease_reads": True},
        {"id": 4, "dynamic": True},
    ],
)
def test_the_smallest_settings_that_can_work_are_taken(settings):
    RaftConfig(**{"id": 1, "members": (1, 2, 3), **settings}).validate()


# ── membership ───────────────────────────────────────────────────────────────────────────────


def several(*ids: int) -> ConfChange:
    return ConfChange(tuple(MemberChange(ChangeKind.REMOVE, id) for id in ids))


@pytest.mark.parametrize(
    ("before", "wanted", "why"),
    [
        (
            Membership((1, 2), (1, 3)),
            add_voter(4),
            "raft: a joint configuration must be left before the next change",
        ),
        (TRIO, several(3, 3), "raft: a member is changed twice at once"),
        (TRIO, add_voter(0), "raft: 0 is not a valid member id"),
        (TRIO, several(1, 2, 3), "raft: the last voter can't be removed"),
        (TRIO, LEAVE, "raft: there is no joint configuration to leave"),
    ],
)
def test_a_change_that_cannot_be_made_is_refused_with_the_reason(before, wanted, why):
    with pytest.raises(InvalidSpec) as refused:
        change(before, wanted)
    assert refused.value.message == why


def test_an_unknown_change_is_named():
    with pytest.raises(StorageCorrupt, match=r"^config entry of an unknown kind: .+"):
        decode_change(b"\xc1")


@pytest.mark.parametrize("make", [add_voter, add_learner, remove])
def test_a_change_carries_its_owners_context(make):
    assert make(4).context == b""
    assert make(4, b"address").context == b"address"


def led() -> Group:
    group = Group.of(3, dynamic=True)
    group.elect(1)
    return group


def test_the_leader_explains_why_it_refuses_a_change():
    group = Group.of(3)
    group.elect(1)
    assert group[1].conf_change_refusal(remove(3)) == "raft: the membership of this group is fixed"
    group = led()
    why = group[2].conf_change_refusal(remove(3))
    assert why == "raft: only the leader changes the membership"
    assert group[1].propose_conf_change(remove(3)) == 2
    why = group[1].conf_change_refusal(remove(2))
    assert why == "raft: another change may be under way"


def test_a_new_leader_says_that_it_has_nothing_committed_yet():
    group = led()
    group.isolate(1)
    group[1].transfer_leadership(2)
    node = group[2]
    node.step(TimeoutNow(1, 1, 2))
    drain(node)
    node.raft.become_leader()
    why = node.conf_change_refusal(remove(3))
    assert why == "raft: this leader has not committed an entry of its own term yet"


def test_a_departing_leader_gives_that_as_the_reason():
    group = led()
    group[1].transfer_leadership(2)
    assert group[1].conf_change_refusal(remove(3)) == "raft: the leader is transferring leadership"
    group = led()
    group[1].propose_conf_change(remove(1))
    group.isolate(2)
    group.deliver_all()
    group.isolate(3)
    assert group[1].raft.role is not Role.LEADER or not group[1].raft.is_voter
    group = led()
    group.cut = {(2, 1), (3, 1)}
    group[1].propose_conf_change(remove(1))
    group.deliver_all()
    deliver(group[1], *[m for m in group.seen if m.target == 1 and getattr(m, "index", 0) == 2][:1])
    assert not group[1].raft.is_voter
    assert group[1].conf_change_refusal(remove(3)) == "raft: the leader has lost its vote"


# ── what the disk gives back ─────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    ("entries", "snapshot", "why"),
    [
        (
            (Entry(1, 3, b""), Entry(1, 4, b"")),
            Snapshot(4, 2, TRIO, b""),
            "the log does not agree with the snapshot at 4",
        ),
        (
            (Entry(1, 5, b""),),
            Snapshot(4, 2, TRIO, b""),
            "log entry 5 has term 1 after term 2",
        ),
        ((Entry(1, 6, b""),), Snapshot(4, 1, TRIO, b""), "log entry 6 stands at index 5"),
        ((Entry(2, 1, b""), Entry(1, 2, b"")), None, "log entry 2 has term 1 after term 2"),
    ],
)
def test_a_damaged_log_is_refused_with_the_location(entries, snapshot, why):
    with pytest.raises(StorageCorrupt) as refused:
        Log(entries, snapshot=snapshot)
    assert refused.value.message == why


def test_a_log_that_lost_its_end_is_refused_with_the_location():
    with pytest.raises(StorageCorrupt) as refused:
        Log(build_log([1, 1]), committed=3)
    assert refused.value.message == "the log ends at 2, but 3 was committed in it"


# ── what the owner must not do ───────────────────────────────────────────────────────────────


def compacted_beyond(node):
    node.make_snapshot(b"state")
    node.raft.log.compact(node.raft.commit + 1)


def compacted_without_snapshot(node):
    node.raft.log.compact(node.raft.commit)
    leader_rules._send_snapshot(node.raft, 2, node.raft.progress[2])


MISTAKES = [
    (
        lambda node: node.propose(b""),
        "data must not be empty: empty entries are reserved for no-ops",
    ),
    (
        lambda node: node.persisted(9, 9),
        "an entry was reported as persisted without a matching pending write",
    ),
    (compacted_beyond, "cannot compact beyond the applied index"),
    (compacted_without_snapshot, "the log is compacted, but there is no snapshot"),
    (lambda node: node.raft.log.commit_to(9), "cannot commit beyond the last index"),
    (lambda node: node.raft.log._truncate(1), "cannot remove a committed entry"),
    (lambda node: node.raft.become_candidate(), "a leader cannot start an election"),
    (lambda node: node.raft.become_precandidate(), "a leader cannot start an election"),
    (lambda node: node.raft.become_leader(), "only a candidate can become leader"),
]


@pytest.mark.parametrize(("mistake", "why"), MISTAKES, ids=[why for _, why in MISTAKES])
def test_a_programmers_mistake_is_named(mistake, why):
    group = Group.of(3)
    group.elect(1)
    with pytest.raises(AssertionError) as caught:
        mistake(group[1])
    assert str(caught.value).splitlines()[0] == why


def test_a_snapshot_that_is_empty_or_precedes_the_leaders_is_an_error():
    with pytest.raises(AssertionError, match=r"^cannot snapshot before an entry is applied"):
        member().make_snapshot(b"")
    node = member(terms=(1, 1), commit=1)
    drain(node)
    assert node.make_snapshot(b"one entry").index == 1
    node.raft.pending_snapshot = node.raft.snapshot
    with pytest.raises(
        AssertionError, match=r"^the leader's pending snapshot must be loaded first"
    ):
        node.make_snapshot(b"")
