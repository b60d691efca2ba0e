"""Raft's rules for leaders: replicate entries, advance the commit index, and send heartbeats.

    propose ─> log ─┬─> own disk ──────────────── persisted ─┐
                    └─> appends to followers ─ acknowledged ─┴─> majority ─> commit ─> followers

Appends are built when the application takes the next batch (`replicate`), not for each proposal.
Concurrent proposals are therefore batched into one message, and a new commit index is piggybacked
on the next entries if there are any.

Invariants:
    I1. A leader only appends to its log; it never changes or removes existing entries.
    I2. It counts its own entries only when they are durable on its own disk.
    I3. It counts replicas only for entries of its own term; earlier entries are committed with them
        (PAPER 5.4.2).

Source: PAPER figure 2 (leaders), 5.3, 5.4; THESIS 10.2.1; etcd-io/raft raft.go (stepLeader,
maybeSendAppend, tickHeartbeat).

Linearizable reads are implemented in `reads.py`, and membership changes in `reconfigure.py`.
"""

from __future__ import annotations

from simswarm.swarm.raft import quorum, reads
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    AppendEntries,
    AppendEntriesReply,
    Entry,
    EntryKind,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    RaftID,
    TimeoutNow,
)
from simswarm.swarm.raft.progress import Progress, ProgressState
from simswarm.swarm.raft.raft import Raft

NO_OP = b""


def start_leadership(raft: Raft) -> None:
    """Become leader and append an empty entry of the new term.

    Committing it commits the entries of earlier terms, even without proposals (PAPER section 8).
    """
    raft.become_leader()
    index = append(raft, NO_OP)
    if not raft.is_voter:
        raft.steps_down_at = index


def reserve_bytes(raft: Raft, size: int) -> bool:
    """Count a proposal against `max_uncommitted_bytes`; return False if it exceeds the limit."""
    waiting = raft.unapplied_bytes
    if waiting > 0 and waiting + size > raft.config.max_uncommitted_bytes:
        return False
    raft.unapplied_bytes = waiting + size
    return True


def append(raft: Raft, data: bytes, kind: EntryKind = EntryKind.NORMAL) -> Index:
    """Append an entry to the leader's log and return the entry's index.

    The entry is replicated with the next batch.
    """
    index = raft.log.last_index + 1
    raft.log.append(Entry(raft.term, index, data, kind))
    raft.append_due = True
    return index


def tick(raft: Raft) -> None:
    """Advance a leader's clock by one tick."""
    raft.ticks += 1
    raft.election_elapsed += 1
    raft.heartbeat_elapsed += 1
    config = raft.config
    if raft.election_elapsed >= config.election_ticks:
        raft.election_elapsed = 0
        if config.check_quorum and not _check_quorum_active(raft):
            raft.become_follower(raft.term, NO_LEADER)
            return
    if raft.heartbeat_elapsed >= config.heartbeat_ticks:
        raft.heartbeat_elapsed = 0
        if raft.transferee and raft.ticks >= raft.transfer_ends:
            raft.transferee = NO_LEADER
            # Changes of membership had to wait for the end of the transfer.
            raft.needs_slow_path = True
        _send_heartbeats(raft)
        for learner in raft.membership.learners:
            progress = raft.progress[learner]
            progress.update_catch_up_round(raft.log.last_index, raft.ticks, config.election_ticks)
        if raft.reads_active:
            reads.on_heartbeat_due(raft)


def replicate(raft: Raft, *, send_commit: bool) -> None:
    """Send each follower its unsent entries, as far as its in-flight window allows.

    With `send_commit`, a follower that has no unsent entries gets an empty append with the commit
    index. Otherwise `append_due` stays set, because the commit index may be piggybacked on new
    entries in the next batch.
    """
    log = raft.log
    raft.append_due = not send_commit
    for peer in raft.peers:
        progress = raft.progress[peer]
        if progress.next <= log.last_index:
            while _send_append(raft, peer, progress) and progress.next <= log.last_index:
                pass
        elif send_commit and progress.can_advance_commit_index(log.committed):
            _send_append(raft, peer, progress)


def on_append_reply(raft: Raft, message: AppendEntriesReply) -> None:
    """Handle a follower's acknowledgement or rejection of an append of this term."""
    progress = raft.progress[message.source]
    log = raft.log
    if message.index > log.last_index:
        raft.ignored += 1
        return
    progress.last_contact = raft.ticks
    if message.rejected:
        _on_append_rejected(raft, message, progress)
        return
    probing = progress.state is ProgressState.PROBE
    if progress.on_acknowledged(message.index):
        if message.index > log.committed:
            maybe_commit(raft)
    elif not (probing and message.index == progress.match):
        return
    if progress.state is ProgressState.SNAPSHOT and not _finish_snapshot(raft, progress):
        return
    if probing:
        progress.become_replicate()
    if raft.transferee == message.source:
        _maybe_send_timeout_now(raft)
    if progress.next <= log.last_index or progress.can_advance_commit_index(log.committed):
        raft.append_due = True


def on_heartbeat_reply(raft: Raft, message: LeaderHeartbeatReply) -> None:
    """Mark a follower as active, and send it an append request if its log is behind.

    Earlier append requests may have been lost.
    """
    progress = raft.progress[message.source]
    progress.last_contact = raft.ticks
    if progress.state is ProgressState.SNAPSHOT and not _maybe_expire_snapshot(raft, progress):
        return
    progress.paused = False
    # With a full window this sends no entries; the response reveals whether they were all lost.
    if progress.match < raft.log.last_index or progress.state is ProgressState.PROBE:
        _send_append(raft, message.source, progress)
    elif raft.transferee == message.source:
        _maybe_send_timeout_now(raft)


def on_persisted(raft: Raft) -> None:
    """Update the leader's own replication progress after entries have become durable."""
    own = raft.progress[raft.id]
    persisted = raft.log.persisted
    if raft.term_unwritten and raft.log.term_at(persisted) == raft.term:
        raft.term_unwritten = False
    if persisted > own.match:
        own.match = persisted
        maybe_commit(raft)


def maybe_commit(raft: Raft) -> None:
    """Commit up to the highest index stored on a quorum, if that entry has the current term."""
    index = quorum.committed_index([voter.match for voter in raft.voting])
    if raft.outgoing_voting:
        outgoing = quorum.committed_index([voter.match for voter in raft.outgoing_voting])
        index = min(index, outgoing)
    log = raft.log
    if index > log.committed and log.term_at(index) == raft.term:
        log.commit_to(index)
        raft.append_due = True
        if raft.reads_active:
            # Reads may have waited for the first entry of this term.
            raft.needs_slow_path = True


def report_unreachable(raft: Raft, peer: RaftID) -> None:
    """Go back to probing a follower, because appends to it were probably lost."""
    progress = raft.progress[peer]
    if progress.state is ProgressState.REPLICATE:
        progress.become_probe()


def report_snapshot(raft: Raft, peer: RaftID, arrived: bool) -> None:
    """Resume probing a follower after a snapshot transfer has succeeded or failed.

    The follower acknowledges a snapshot that it received. If that acknowledgement is lost, the next
    probe reveals the state of the follower's log.
    """
    progress = raft.progress[peer]
    if progress.state is ProgressState.SNAPSHOT:
        after = progress.snapshot
        progress.become_probe()
        if arrived:
            progress.next = after + 1
        # Don't probe before its next reply: the follower needs time to install the snapshot.
        progress.paused = True


def transfer(raft: Raft, target: RaftID) -> None:
    """Start a leadership transfer to the member `target`.

    The leader refuses new proposals, brings the target's log up to date, and then tells the target
    to start an election.

    After an election timeout the leader aborts and accepts proposals again (THESIS 3.10).
    """
    if raft.transferee == target:
        return
    raft.transferee = target
    raft.transfer_ends = raft.ticks + raft.config.election_ticks
    _maybe_send_timeout_now(raft)
    raft.append_due = True


def _maybe_send_timeout_now(raft: Raft) -> None:
    """Send TimeoutNow to the transferee if its log is up to date."""
    if raft.progress[raft.transferee].match == raft.log.last_index:
        raft.sent_timeout_now = True
        raft.send(TimeoutNow(raft.term, raft.id, raft.transferee))


def _on_append_rejected(raft: Raft, message: AppendEntriesReply, progress: Progress) -> None:
    hint = message.hint_index
    if message.hint_term > 0:
        # Above the hint, the leader's log has entries of a larger term than the follower's: skip
        # them.
        hint = raft.log.find_last_index_up_to_term(hint, message.hint_term)
    if progress.on_rejected(message.index, hint):
        _send_append(raft, message.source, progress)


def _send_append(raft: Raft, peer: RaftID, progress: Progress) -> bool:
    """Send the next entries (none if the window is full); return False if nothing was sent."""
    if progress.paused:
        return False
    log = raft.log
    previous = progress.next - 1
    previous_term = log.term_at(previous)
    if previous_term is None:
        return _send_snapshot(raft, peer, progress)
    entries: tuple[Entry, ...] = ()
    if previous < log.last_index and (
        progress.state is ProgressState.PROBE or not progress.is_full()
    ):
        entries = log.batch(progress.next, raft.config.max_message_bytes)
    raft.send(
        AppendEntries(raft.term, raft.id, peer, previous, previous_term, log.committed, entries)
    )
    progress.on_sent(len(entries))
    progress.sent_commit = log.committed
    return True


def _send_snapshot(raft: Raft, peer: RaftID, progress: Progress) -> bool:
    """Send a snapshot in place of compacted entries; return False if the follower is inactive."""
    snapshot = raft.snapshot
    assert snapshot is not None, "the log is compacted, but there is no snapshot"
    active_since = raft.ticks - raft.config.election_ticks
    if progress.last_contact < max(0, active_since):
        return False
    progress.become_snapshot(snapshot.index, raft.ticks)
    raft.send(InstallSnapshot(raft.term, raft.id, peer, snapshot))
    return True


def _finish_snapshot(raft: Raft, progress: Progress) -> bool:
    """Resume replication to a follower after a snapshot transfer.

    Return False if the next entry that the follower needs is no longer in the log.
    """
    if progress.match >= raft.log.compacted_index:
        progress.become_replicate()
        return True
    if progress.match >= progress.snapshot:
        # The log has been compacted beyond it in the meantime: send a newer snapshot.
        progress.become_probe()
        raft.append_due = True
    return False


def _maybe_expire_snapshot(raft: Raft, progress: Progress) -> bool:
    """Time out a snapshot transfer that is unacknowledged after `snapshot_ticks`.

    On a timeout, resume probing the follower and return True.
    """
    if raft.ticks - progress.snapshot_sent < raft.config.snapshot_ticks:
        return False
    progress.become_probe()
    return True


def _send_heartbeats(raft: Raft) -> None:
    term = raft.term
    own = raft.id
    committed = raft.log.committed
    for peer in raft.peers:
        progress = raft.progress[peer]
        # Cap the commit index at `match`: the rest of the follower's log may differ.
        commit = min(progress.match, committed)
        progress.sent_commit = commit
        raft.send(LeaderHeartbeat(term, own, peer, commit))


def _check_quorum_active(raft: Raft) -> bool:
    """Return True if a quorum was active since the last check (PAPER section 6; THESIS 6.2)."""
    since = raft.quorum_checked
    raft.quorum_checked = raft.ticks
    raft.progress[raft.id].last_contact = raft.ticks
    return _is_majority_active(raft.voting, since) and (
        not raft.outgoing_voting or _is_majority_active(raft.outgoing_voting, since)
    )


def _is_majority_active(voters: tuple[Progress, ...], since: int) -> bool:
    active = sum(1 for voter in voters if voter.last_contact >= since)
    return active >= quorum.majority(len(voters))
