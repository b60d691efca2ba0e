"""Boundary cases of Raft's rules: the last tick, the first index, and repetitions."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    EntryKind,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    Log,
    Membership,
    PreVote,
    PreVoteReply,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
    ReadState,
    RequestVote,
    RequestVoteReply,
    Role,
    Snapshot,
    TimeoutNow,
)
from simswarm.swarm.raft.membership import add_voter, remove
from simswarm.swarm.raft.sessions import SessionTable, Verdict
from simswarm.swarm.raft.step import TERM_LIMIT
from tests.swarm.raft.harness import Group, build_log, deliver, drain, member, settle

# ── elections ────────────────────────────────────────────────────────────────────────────────


def test_granting_a_vote_resets_the_election_timeout():
    node = member()
    for _ in range(9):
        node.tick()
    deliver(node, RequestVote(1, 2, 1, 0, 0))
    for _ in range(9):
        node.tick()
    assert node.raft.role is Role.FOLLOWER
    node.tick()
    assert node.raft.role is Role.CANDIDATE


@pytest.mark.parametrize(("ticks", "votes"), [(9, False), (10, True)])
def test_a_promise_lasts_an_election_timeout_also_after_a_start(ticks, votes):
    node = member(lease_reads=True, offset=9)
    for _ in range(ticks):
        node.tick()
    assert bool(deliver(node, RequestVote(1, 2, 1, 0, 0))) is votes
    node = member(lease_reads=True, offset=9)
    for _ in range(15):
        node.tick()
    deliver(node, LeaderHeartbeat(1, 2, 1, 0))
    for _ in range(ticks):
        node.tick()
    assert bool(deliver(node, RequestVote(2, 3, 1, 0, 0))) is votes


def outsider(**settings: object):
    """Member 1, removed, with a log longer than that of whoever counts on it."""
    node = member(terms=(1, 1, 1), commit=3, dynamic=True, **settings)
    settle(node)
    node.raft.adopt(Membership((2, 3)))
    return node


def test_a_removed_voter_that_hears_a_leader_does_not_campaign():
    node = outsider(pre_vote=True)
    deliver(node, LeaderHeartbeat(1, 2, 1, 3))
    deliver(node, PreVote(2, 3, 1, 1, 1))
    assert (node.raft.role, node.raft.leader) == (Role.FOLLOWER, 2)
    node = outsider(pre_vote=True)
    deliver(node, PreVote(2, 3, 1, 1, 1))
    assert node.raft.role is Role.PRECANDIDATE


def test_a_removed_voter_that_grants_its_vote_does_not_campaign():
    node = outsider(pre_vote=True)
    (answer,) = deliver(node, PreVote(2, 3, 1, 3, 1))
    assert answer.granted
    assert node.raft.role is Role.FOLLOWER


def test_the_maximum_term_is_accepted():
    node = member()
    deliver(node, RequestVote(TERM_LIMIT, 2, 1, 0, 0))
    assert node.raft.term == TERM_LIMIT
    deliver(node, RequestVote(TERM_LIMIT + 1, 2, 1, 0, 0))
    assert (node.raft.term, node.raft.ignored) == (TERM_LIMIT, 1)


@pytest.mark.parametrize(
    "message",
    [
        AppendEntries(1, 2, 1, 0, 0, 0),
        LeaderHeartbeat(1, 2, 1, 0),
        InstallSnapshot(1, 2, 1, Snapshot(0, 0, Membership((1,)), b"")),
        ReadProbe(1, 2, 1, 1),
    ],
)
def test_a_leader_of_the_current_or_a_newer_term_is_followed(message):
    node = member()
    deliver(node, message)
    assert (node.raft.role, node.raft.term, node.raft.leader) == (Role.FOLLOWER, 1, 2)
    node = member()
    node.campaign()
    drain(node)
    deliver(node, message)
    assert (node.raft.role, node.raft.term, node.raft.leader) == (Role.FOLLOWER, 1, 2)


def in_role(role: Role):
    """Member 1 of term 1, in a role; a candidate and a leader have voted for themselves."""
    node = member(terms=(1,), commit=1, pre_vote=role is Role.PRECANDIDATE, check_quorum=False)
    settle(node)
    if role is not Role.FOLLOWER:
        node.campaign()
        drain(node)
    if role is Role.LEADER:
        deliver(node, RequestVoteReply(2, 2, 1, True))
    assert node.raft.role is role
    return node


@pytest.mark.parametrize("role", [Role.FOLLOWER, Role.PRECANDIDATE, Role.CANDIDATE])
def test_a_non_leader_refuses_a_read(role):
    node = in_role(role)
    term = node.raft.term
    assert deliver(node, ReadRequest(term, 2, 1, 7)) == [ReadReply(term, 1, 2, 7, 0)]


@pytest.mark.parametrize(
    ("role", "granted"),
    [
        (Role.FOLLOWER, True),
        (Role.PRECANDIDATE, True),
        (Role.CANDIDATE, False),
        (Role.LEADER, False),
    ],
)
def test_every_role_responds_to_pre_votes_and_requests_of_its_own_term(role, granted):
    node = in_role(role)
    term = node.raft.term
    asked = deliver(node, PreVote(term, 2, 1, 5, term))
    assert asked == [PreVoteReply(term, 1, 2, granted)]
    asked = deliver(node, RequestVote(term, 2, 1, 5, term))
    assert asked == [RequestVoteReply(term, 1, 2, granted)]
    assert node.raft.role is role


def test_a_pre_candidate_follows_a_probing_leader_and_campaigns_on_timeout_now():
    node = in_role(Role.PRECANDIDATE)
    assert deliver(node, ReadProbe(1, 2, 1, 3)) == [ReadProbeReply(1, 1, 2, 3)]
    assert (node.raft.role, node.raft.leader) == (Role.FOLLOWER, 2)
    node = in_role(Role.PRECANDIDATE)
    deliver(node, TimeoutNow(1, 2, 1))
    assert (node.raft.role, node.raft.term) == (Role.CANDIDATE, 2)


# ── what is dropped is counted ───────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    "message",
    [
        LeaderHeartbeat(1, 9, 1, 0),
        LeaderHeartbeat(1, 2, 3, 0),
        LeaderHeartbeat(TERM_LIMIT + 1, 2, 1, 0),
        AppendEntries(1, 2, 1, 0, 0, 0, (Entry(1, 5, b""),)),
        AppendEntries(1, 2, 1, 0, 7, 0),
        InstallSnapshot(1, 2, 1, Snapshot(5, 0, Membership((1,)), b"")),
        InstallSnapshot(1, 2, 1, Snapshot(5, 2, Membership((1,)), b"")),
        InstallSnapshot(1, 2, 1, Snapshot(5, 1, Membership(), b"")),
    ],
)
def test_impossible_messages_are_counted_each_time(message):
    node = member()
    deliver(node, message, message, message)
    assert node.raft.ignored == 3
    assert node.raft.fatal_error == ""


def test_an_acknowledgement_of_the_future_is_counted_each_time():
    node = member()
    node.campaign()
    drain(node)
    deliver(node, RequestVoteReply(1, 2, 1, True))
    deliver(node, *[AppendEntriesReply(1, 2, 1, 9)] * 3)
    assert node.raft.ignored == 3


def test_the_first_committed_entry_may_be_contradicted_too():
    node = member(terms=(1,), commit=1)
    settle(node)
    deliver(node, AppendEntries(2, 2, 1, 1, 2, 0))
    assert node.raft.fatal_error.startswith("the leader has term 2 at index 1")


# ── the log after compaction ─────────────────────────────────────────────────────────────────


def shortened() -> Log:
    """Entries 4 to 7 of terms 2 2 3 3; before them a snapshot up to 3. Committed up to 5."""
    log = Log(build_log([1, 1, 2, 2, 2, 3, 3]), committed=5, applied=5)
    log.compact(2)
    log.compact(3)
    assert (log.compacted_index, log.compacted_term, log.last_index) == (3, 2, 7)
    log.check_invariants()
    log.check_order()
    return log


def test_a_compacted_log_returns_the_requested_entries():
    log = shortened()
    assert [entry.index for entry in log.entries()] == [4, 5, 6, 7]
    assert [entry.index for entry in log.entries(5, 6)] == [5, 6]
    assert [entry.index for entry in log.entries(last=5)] == [4, 5]
    assert [log.entry(index).index for index in (4, 7)] == [4, 7]
    for index in (3, 8):
        with pytest.raises(AssertionError):
            log.entry(index)


def test_a_compacted_log_replaces_conflicting_entries():
    log = shortened()
    log.merge((Entry(2, 5, b"2.5"), Entry(4, 6, b"new")))
    assert [(entry.index, entry.term) for entry in log.entries()] == [(4, 2), (5, 2), (6, 4)]
    log.check_invariants()


def test_terms_must_not_fall_at_the_floor_either():
    with pytest.raises(StorageCorrupt):
        Log((Entry(1, 4, b""),), snapshot=Snapshot(3, 2, Membership((1,)), b""))
    log = shortened()
    log.compacted_term = 9
    with pytest.raises(StorageCorrupt):
        log.check_order()


def test_a_membership_change_is_searched_only_in_the_given_range():
    entries = [*build_log([1, 1, 1, 1, 1, 1])]
    entries[4] = Entry(1, 5, b"change", EntryKind.CONFIG)
    log = Log(entries, committed=6, applied=4)
    log.compact(2)
    asked = [(2, 4), (3, 4), (2, 5), (4, 5), (5, 6), (4, 6)]
    assert [log.has_config(*between) for between in asked] == [
        False,
        False,
        True,
        True,
        False,
        True,
    ]


@pytest.mark.parametrize(("limit", "count"), [(1, 1), (5, 1), (6, 2), (8, 2), (9, 3), (99, 3)])
def test_a_batch_takes_as_many_entries_as_fit(limit, count):
    log = Log(tuple(Entry(1, index, b"abc") for index in (1, 2, 3)))
    assert len(log.batch(1, limit)) == count
    assert len(log.batch(2, limit)) == min(count, 2)
    assert len(log.batch(3, limit)) == 1
    assert log.batch(4, limit) == ()


def test_raising_the_commit_index_says_whether_it_rose():
    log = Log(build_log([1, 1]))
    assert [log.commit_to(1), log.commit_to(1), log.commit_to(0), log.commit_to(2)] == [
        True,
        False,
        False,
        True,
    ]


def test_a_snapshot_must_be_ahead_to_replace_the_log():
    log = Log(build_log([1, 1]), committed=2)
    with pytest.raises(AssertionError):
        log.restore(Snapshot(2, 1, Membership((1,)), b""))


# ── reads ────────────────────────────────────────────────────────────────────────────────────


def reader() -> Group:
    group = Group.of(3)
    group.elect(1)
    return group


def test_a_follower_may_read_at_the_first_index():
    group = reader()
    follower = group[2]
    follower.read_index(70)
    drain(follower)
    follower.step(ReadReply(1, 1, 2, 70, 1))
    assert settle(follower)[0].read_states == (ReadState(70, 1),)


def test_a_read_waits_for_its_index_whatever_its_number():
    follower = reader()[2]
    follower.read_index(1)
    drain(follower)
    follower.step(ReadReply(1, 1, 2, 1, 2))
    assert [batch.read_states for batch in settle(follower)] == [()]
    follower.step(AppendEntries(1, 1, 2, 1, 1, 2, (Entry(1, 2, b"x"),)))
    states = [state for batch in settle(follower) for state in batch.read_states]
    assert states == [ReadState(1, 2)]


def test_reads_that_failed_before_are_not_forgotten_when_more_fail():
    follower = reader()[2]
    follower.read_index(5)
    follower.read_index(6)
    drain(follower)
    follower.step(ReadReply(1, 1, 2, 5, 0))
    follower.step(LeaderHeartbeat(2, 3, 2, 0))
    (batch,) = settle(follower)
    assert [state.request for state in batch.read_states] == [5, 6]
    assert batch.hard_state is not None, "what is to be stored comes in the same batch"
    assert batch.hard_state.term == 2
    assert batch.soft is not None


def test_only_members_that_have_not_answered_are_asked_again():
    group = Group.of(5)
    group.elect(1)
    node = group[1]
    node.read_index(1)
    drain(node)
    deliver(node, ReadProbeReply(1, 2, 1, 1))
    node.tick()
    asked = [m.target for m in drain(node) if isinstance(m, ReadProbe)]
    assert asked == [3, 4, 5]


def leased(**settings: object):
    """Leader 1 of three whose followers are spoken for; its no-op is committed."""
    node = member(lease_reads=True, **settings)
    for _ in range(node.raft.config.election_ticks):
        node.tick()
    drain(node)
    deliver(node, RequestVoteReply(1, 2, 1, True), AppendEntriesReply(1, 2, 1, 1))
    assert node.raft.commit == 1
    return node


def test_a_lease_without_drift_lasts_two_ticks_less_than_an_election_timeout():
    node = leased(election_ticks=200, drift_percent=0)
    node.tick()
    drain(node)
    deliver(node, ReadProbeReply(1, 2, 1, 1), LeaderHeartbeatReply(1, 2, 1))
    for _ in range(198):
        assert node.has_lease
        node.tick()
    assert node.has_lease
    node.tick()
    assert not node.has_lease


def test_without_leases_a_fresh_round_gives_none():
    group = reader()
    group.tick(1, 1)
    group[1].read_index(1)
    group.deliver_all()
    assert group[1].has_lease is False
    assert leased().has_lease is False


def test_a_leader_elected_again_begins_without_a_lease():
    node = leased()
    node.tick()
    drain(node)
    deliver(node, ReadProbeReply(1, 2, 1, 1))
    assert node.has_lease
    deliver(node, AppendEntriesReply(2, 3, 1, 0, rejected=True))
    assert not node.has_lease
    for _ in range(20):
        node.tick()
    drain(node)
    deliver(node, RequestVoteReply(node.raft.term, 2, 1, True))
    assert node.raft.role is Role.LEADER
    assert node.has_lease is False


def test_a_response_to_the_last_round_before_a_change_gives_no_lease():
    node = leased(dynamic=True)
    node.tick()
    drain(node)
    assert node.propose_conf_change(remove(3)) == 2
    drain(node)
    deliver(node, AppendEntriesReply(1, 2, 1, 2))
    assert node.raft.membership.voters == (1, 2)
    deliver(node, ReadProbeReply(1, 2, 1, 1))
    assert not node.has_lease
    node.tick()
    drain(node)
    deliver(node, ReadProbeReply(1, 2, 1, 2))
    assert node.has_lease


# ── membership ───────────────────────────────────────────────────────────────────────────────


def test_a_joint_configuration_is_left_once_though_it_is_checked_often():
    group = Group.of(1, dynamic=True)
    group.elect(1)
    group[1].propose_conf_change(add_voter(1))
    group.deliver_all()
    assert [entry.kind for entry in group.applied[1]] == [EntryKind.NORMAL, EntryKind.CONFIG]


# ── sessions ─────────────────────────────────────────────────────────────────────────────────


def test_a_reply_is_kept_for_as_often_as_it_is_asked_for():
    table = SessionTable(lifetime=10, limit=1)
    table.open(4, 0)
    assert table.check(4, 1, 1) == (Verdict.FRESH, b"")
    table.record(4, 1, b"done")
    for stamp in (2, 3, 4):
        assert table.check(4, 1, stamp) == (Verdict.REPEATED, b"done")
    assert table.snapshot().sessions[0].id == 4
    with pytest.raises(AssertionError):
        table.record(4, 1, b"again")


@pytest.mark.parametrize(("lifetime", "limit"), [(0, 1), (1, 0)])
def test_a_session_table_without_capacity_is_an_error(lifetime, limit):
    SessionTable(lifetime=1, limit=1)
    with pytest.raises(AssertionError):
        SessionTable(lifetime, limit)


# ── an owner's own snapshots ─────────────────────────────────────────────────────────────────


def test_a_snapshot_made_elsewhere_is_kept_if_it_is_newer():
    node = member(terms=(1, 1, 1), commit=3)
    settle(node)
    first, second, third = (Snapshot(index, 1, Membership((1,)), b"") for index in (1, 2, 3))
    node.keep_snapshot(second)
    assert node.raft.snapshot is second
    node.keep_snapshot(first)
    assert node.raft.snapshot is second
    node.keep_snapshot(Snapshot(2, 1, Membership((1,)), b"the same"))
    assert node.raft.snapshot is second
    node.keep_snapshot(third)
    assert node.raft.snapshot is third
    with pytest.raises(AssertionError) as caught:
        node.keep_snapshot(Snapshot(4, 1, Membership((1,)), b""))
    assert str(caught.value).splitlines()[0] == "a snapshot cannot exceed the applied index"
