"""A leader sends entries as soon as it may, and none twice without a reason."""

from __future__ import annotations

import pytest

from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    ProgressState,
    RaftConfig,
    RawNode,
    RequestVoteReply,
    Role,
    TimeoutNow,
)
from simswarm.swarm.raft.membership import add_voter, remove
from simswarm.swarm.raft.progress import Progress
from tests.swarm.raft.harness import FixedEntropy, Group, deliver, drain, member, settle

PROBE, REPLICATE, SNAPSHOT = ProgressState.PROBE, ProgressState.REPLICATE, ProgressState.SNAPSHOT


def alone(size: int = 3, terms: tuple[int, ...] = (), **settings: object) -> RawNode:
    """Leader 1, whose followers are spoken for by the test; its no-op is stored and sent."""
    node = member(members=tuple(range(1, size + 1)), terms=terms, **settings)
    node.campaign()
    drain(node)
    for voter in range(2, size // 2 + 2):
        node.step(RequestVoteReply(node.raft.term, voter, 1, True))
    assert node.raft.role is Role.LEADER
    drain(node)
    return node


def have(node: RawNode, source: int, index: int) -> AppendEntriesReply:
    return AppendEntriesReply(node.raft.term, source, node.raft.id, index)


def to(messages: list, target: int, kind: type = AppendEntries) -> list:
    return [m for m in messages if m.target == target and isinstance(m, kind)]


# ── appends ──────────────────────────────────────────────────────────────────────────────────


def test_a_large_log_leaves_in_several_messages_of_one_batch():
    node = alone(max_message_bytes=1)
    drain(node)
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    for data in (b"a", b"b", b"c"):
        node.propose(data)
    (batch,) = settle(node)
    assert [m.message.entries[0].index for m in batch.messages if m.message.target == 2] == [
        2,
        3,
        4,
    ]


def test_the_window_moves_on_with_each_acknowledgement_not_with_the_next_tick():
    node = alone(max_inflight=1)
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.propose(b"a")
    drain(node)
    node.propose(b"b")
    assert to(drain(node), 2) == []
    (append,) = to(deliver(node, have(node, 2, 2)), 2)
    assert [entry.index for entry in append.entries] == [3]


def test_an_acknowledgement_that_decides_nothing_leaves_nothing_to_do():
    node = alone(5)
    deliver(node, *[have(node, peer, 1) for peer in (2, 3, 4, 5)])
    node.propose(b"a")
    drain(node)
    node.step(have(node, 2, 2))
    assert node.raft.commit == 1
    assert node.has_ready() is False


def test_a_commit_by_the_leaders_disk_is_announced_at_once():
    node = alone(5)
    deliver(node, *[have(node, peer, 1) for peer in (2, 3, 4, 5)])
    node.propose(b"a")
    batch = node.ready()
    for peer in (2, 3):
        node.step(have(node, peer, 2))
    while node.has_ready():
        assert not node.ready().committed
    last = batch.entries[-1]
    node.persisted(last.term, last.index)
    assert [m.commit for m in to(drain(node), 4)] == [2]


def test_a_probe_that_finds_a_complete_log_leads_back_to_replication():
    node = alone()
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.report_unreachable(2)
    progress = node.raft.progress[2]
    assert (progress.state, progress.paused) == (PROBE, False)
    (probe,) = to(deliver(node, LeaderHeartbeatReply(1, 2, 1)), 2)
    assert (probe.previous_index, probe.entries) == (1, ())
    deliver(node, have(node, 2, 1))
    assert progress.state is REPLICATE


def test_an_old_acknowledgement_does_not_end_a_probe():
    node = alone()
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.propose(b"a")
    drain(node)
    deliver(node, have(node, 2, 2))
    node.report_unreachable(2)
    deliver(node, have(node, 2, 1))
    assert node.raft.progress[2].state is PROBE


def test_an_old_acknowledgement_while_replicating_leaves_nothing_to_do():
    node = alone()
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.propose(b"a")
    drain(node)
    deliver(node, have(node, 2, 2), have(node, 3, 2))
    node.step(have(node, 2, 2))
    assert node.has_ready() is False
    node.step(have(node, 2, 1))
    assert node.has_ready() is False


def test_a_refusal_skips_the_leaders_own_later_terms_at_once():
    node = alone(terms=(1, 2, 2, 2))
    assert to(drain(node), 2) == []
    node.step(AppendEntriesReply(3, 2, 1, 4, rejected=True, hint_index=4, hint_term=1))
    (probe,) = to(drain(node), 2)
    assert (probe.previous_index, probe.previous_term) == (1, 1)


def test_a_response_unpauses_replication():
    node = alone()
    progress = node.raft.progress[2]
    assert progress.paused is True
    deliver(node, LeaderHeartbeatReply(1, 2, 1))
    node.step(AppendEntriesReply(1, 2, 1, 0, rejected=True))
    assert progress.paused is True, "the probe is out again"
    deliver(node, have(node, 2, 1))
    assert progress.paused is False
    node.step(LeaderHeartbeatReply(1, 2, 1))
    assert progress.paused is False


# ── one follower ─────────────────────────────────────────────────────────────────────────────


def test_a_stale_update_is_reported_as_unchanged():
    progress = Progress(5, window=3)
    assert progress.on_acknowledged(4) is True
    assert progress.on_acknowledged(4) is False
    assert progress.on_acknowledged(3) is False
    progress.become_snapshot(9, 0)
    assert progress.on_rejected(8, 4) is False


def test_a_refusal_takes_back_the_commit_index_that_was_sent():
    progress = Progress(10, window=3)
    progress.match = 1
    progress.sent_commit = 9
    assert progress.on_rejected(9, 4) is True
    assert (progress.next, progress.sent_commit, progress.paused) == (5, 4, False)
    progress.sent_commit = 2
    assert progress.on_rejected(4, 3)
    assert progress.sent_commit == 2


@pytest.mark.parametrize(
    ("sent", "following", "committed", "can"),
    [(2, 4, 9, True), (3, 4, 9, False), (4, 5, 9, False), (2, 9, 2, False), (2, 9, 3, True)],
)
def test_a_commit_index_is_sent_only_if_it_advances_over_sent_entries(
    sent, following, committed, can
):
    progress = Progress(following, window=3)
    progress.sent_commit = sent
    assert progress.can_advance_commit_index(committed) is can


def test_a_change_of_progress_state_unpauses_replication():
    progress = Progress(5, window=1)
    progress.become_replicate()
    progress.on_sent(1)
    assert progress.paused is True
    progress.become_probe()
    assert progress.paused is False


# ── snapshots ────────────────────────────────────────────────────────────────────────────────


def compacted(**settings: object) -> RawNode:
    """Leader 1 with a snapshot up to 2 on its way to follower 3."""
    node = alone(**settings)
    deliver(node, have(node, 2, 1))
    node.propose(b"a")
    drain(node)
    deliver(node, have(node, 2, 2))
    node.compact(node.make_snapshot(b"state").index)
    assert to(deliver(node, LeaderHeartbeatReply(1, 3, 1)), 3, InstallSnapshot)
    return node


def test_appends_continue_as_soon_as_the_snapshot_is_acknowledged():
    node = compacted()
    node.propose(b"b")
    assert to(drain(node), 3) == []
    (append,) = to(deliver(node, have(node, 3, 2)), 3)
    assert [entry.index for entry in append.entries] == [3]


def test_a_late_acknowledgement_below_the_snapshot_leaves_nothing_to_do():
    node = compacted()
    node.step(have(node, 3, 1))
    assert node.has_ready() is False
    assert node.raft.progress[3].state is SNAPSHOT


@pytest.mark.parametrize("arrived", [True, False])
def test_after_a_report_nothing_is_sent_before_the_next_sign_of_life(arrived):
    node = compacted()
    node.report_snapshot(3, arrived=arrived)
    assert node.raft.progress[3].paused is True
    node.propose(b"b")
    assert [m for m in drain(node) if m.target == 3] == []
    sent = deliver(node, LeaderHeartbeatReply(1, 3, 1))
    assert bool(to(sent, 3, InstallSnapshot)) is not arrived
    assert bool(to(sent, 3)) is arrived


@pytest.mark.parametrize("ticks", [5, 6])
def test_a_snapshot_is_sent_again_after_its_timeout(ticks):
    node = compacted(snapshot_ticks=6, check_quorum=False)
    for _ in range(ticks):
        node.tick()
    drain(node)
    sent = deliver(node, LeaderHeartbeatReply(1, 3, 1))
    assert bool(to(sent, 3, InstallSnapshot)) is (ticks == 6)


def test_the_time_of_a_snapshot_counts_from_when_it_was_sent():
    node = compacted(snapshot_ticks=6, check_quorum=False)
    for _ in range(10):
        node.tick()
    drain(node)
    assert to(deliver(node, LeaderHeartbeatReply(1, 3, 1)), 3, InstallSnapshot)
    for _ in range(5):
        node.tick()
    drain(node)
    assert not to(deliver(node, LeaderHeartbeatReply(1, 3, 1)), 3, InstallSnapshot)


# ── handing over ─────────────────────────────────────────────────────────────────────────────


def test_a_transfer_target_is_brought_up_to_date_at_once():
    node = alone()
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.propose(b"a")
    drain(node)
    node.report_unreachable(3)
    assert node.has_ready() is False
    node.transfer_leadership(3)
    (append,) = to(drain(node), 3)
    assert [entry.index for entry in append.entries] == [2]


def test_an_abandoned_transfer_ends():
    node = alone()
    deliver(node, have(node, 2, 1))
    node.transfer_leadership(3)
    for _ in range(9):
        node.tick()
        deliver(node, LeaderHeartbeatReply(1, 2, 1))
    assert (node.raft.transferee, node.propose(b"x")) == (3, None)
    node.tick()
    assert node.raft.transferee == 0
    assert node.propose(b"x") == 2


def dynamic_leader() -> Group:
    group = Group.of(3, dynamic=True)
    group.elect(1)
    return group


@pytest.mark.parametrize(("removed", "target"), [(3, 2), (2, 0)])
def test_a_transfer_ends_when_its_target_is_removed_and_only_then(removed, target):
    node = dynamic_leader()[1]
    node.propose_conf_change(remove(removed))
    drain(node)
    node.transfer_leadership(2)
    deliver(node, have(node, 3, 2))
    assert removed not in node.raft.membership.voters
    assert node.raft.transferee == target


# ── the group changes ────────────────────────────────────────────────────────────────────────


def test_a_new_member_gets_a_full_timeout_before_it_counts_as_inactive():
    group = dynamic_leader()
    group.nodes[4] = RawNode(RaftConfig(4, (1, 2, 3), dynamic=True), FixedEntropy())
    group.applied[4] = []
    group.isolate(4)
    group.tick(1, 9)
    group[1].propose_conf_change(add_voter(4))
    group.deliver_all()
    assert group[1].raft.progress[4].last_contact == 9
    group.isolate(2)
    group.tick(1, 1)
    assert group[1].raft.role is Role.LEADER


def test_a_member_outside_the_group_gets_the_reason():
    group = dynamic_leader()
    node = group[1]
    node.propose_conf_change(remove(3))
    drain(node)
    last = to(deliver(node, have(node, 3, 2), have(node, 2, 2)), 3)
    assert [m.commit for m in last] == [2]


def test_a_leader_that_left_knows_no_leader():
    group = dynamic_leader()
    group[1].propose_conf_change(remove(1))
    group.deliver_all()
    assert (group[1].raft.role, group[1].raft.leader) == (Role.FOLLOWER, 0)
    assert group[2].raft.commit == group[1].raft.commit == 3, "it said so before it went"


def test_membership_changes_count_toward_the_uncommitted_limit():
    group = Group.of(3, dynamic=True, max_uncommitted_bytes=50)
    group.elect(1)
    node = group[1]
    assert node.propose(b"12345") == 2
    node.propose_conf_change(remove(3))
    size = len(node.raft.log.entries(3, 3)[0].data)
    assert node.raft.unapplied_bytes == 5 + size
    group.deliver_all()
    assert node.raft.unapplied_bytes == 0


def test_a_single_byte_in_flight_counts():
    node = alone(max_uncommitted_bytes=10)
    assert node.propose(b"1") == 2
    assert node.propose(b"1234567890") is None
    assert node.propose(b"123456789") == 3


def test_entries_that_a_new_leader_has_applied_do_not_count_toward_the_limit():
    node = member(terms=(1, 1), commit=1, max_uncommitted_bytes=100)
    settle(node)
    node.campaign()
    drain(node)
    node.step(RequestVoteReply(2, 2, 1, True))
    assert node.raft.unapplied_bytes == 3


# ── a leader by its own vote alone ───────────────────────────────────────────────────────────


def test_an_old_write_does_not_prove_the_vote_of_a_leader_by_itself():
    node = RawNode(RaftConfig(1, (1,), dynamic=True), FixedEntropy())
    node.campaign()
    settle(node)
    node.propose(b"a")
    first = node.ready()
    node.step(AppendEntries(5, 2, 1, 2, 1, 0, (Entry(5, 3, b"b"),)))
    assert node.raft.term == 5
    node.campaign()
    second = node.ready()
    assert node.raft.role is Role.LEADER
    assert node.raft.term_unwritten is True
    node.persisted(first.entries[-1].term, first.entries[-1].index)
    assert node.raft.term_unwritten is True
    node.persisted(second.entries[-1].term, second.entries[-1].index)
    assert node.raft.term_unwritten is False


def test_an_isolated_leader_steps_down_exactly_at_its_timeout():
    node = alone()
    deliver(node, have(node, 2, 1))
    for _ in range(19):
        node.tick()
    assert node.raft.role is Role.LEADER
    node.tick()
    assert node.raft.role is Role.FOLLOWER


def test_timeout_now_is_sent_once_per_response():
    node = alone()
    deliver(node, have(node, 2, 1))
    node.transfer_leadership(2)
    assert len(to(drain(node), 2, TimeoutNow)) == 1
    again = deliver(node, LeaderHeartbeatReply(1, 2, 1))
    assert len(to(again, 2, TimeoutNow)) == 1
    assert to(again, 3, LeaderHeartbeat) == []


def test_the_last_entry_is_sent_at_once_even_without_other_updates():
    node = alone(max_message_bytes=1)
    deliver(node, have(node, 2, 1), have(node, 3, 1))
    node.report_unreachable(3)
    node.propose(b"c")
    node.propose(b"d")
    drain(node)
    deliver(node, have(node, 2, 3))
    assert node.raft.commit == 3
    (again,) = to(deliver(node, LeaderHeartbeatReply(1, 3, 1)), 3)
    assert ([entry.index for entry in again.entries], again.commit) == ([2], 3)
    (last,) = to(deliver(node, have(node, 3, 2)), 3)
    assert [entry.index for entry in last.entries] == [3]
