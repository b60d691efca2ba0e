"""The rules of leaders: replicate, count acknowledgements, commit, send heartbeats.

    propose ─> log ─┬─> own disk ──────────────── persisted ─┐
                    └─> appends to followers ─ acknowledged ─┴─> majority ─> commit ─> followers

Appends are built when the owner takes the next batch (`replicate`), not when an entry is proposed.
So proposals made together travel together, and a commit index travels with the next entries if
there are any.

Invariants:
    I1. A leader only appends to its log; it never changes or removes what is there.
    I2. It counts its own entries only when they are durable on its own disk.
    I3. It counts replicas only for entries of its own term; earlier entries are committed with them
        (PAPER 5.4.2).

Source: PAPER figure 2 (leaders), 5.3, 5.4; THESIS 10.2.1; etcd-io/raft raft.go (stepLeader,
maybeSendAppend, tickHeartbeat).
Not here: linearizable reads (`reads`), the effects of a membership change (`reconfigure`).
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

    Committing it commits the entries of earlier terms, even if nobody writes (PAPER section 8).
    """
    raft.become_leader()
    index = append(raft, NO_OP)
    if not raft.is_voter:
        raft.steps_down_at = index


def reserve_bytes(raft: Raft, size: int) -> bool:
    """Count a proposal's data against the limit; False if it doesn't fit."""
    waiting = raft.unapplied_bytes
    if waiting > 0 and waiting + size > raft.config.max_uncommitted_bytes:
        return False
    raft.unapplied_bytes = waiting + size
    return True


def append(raft: Raft, data: bytes, kind: EntryKind = EntryKind.NORMAL) -> Index:
    """Add an entry to this leader's log and return its index. It is sent with the next batch."""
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
        if config.check_quorum and not _hears_quorum(raft):
            raft.become_follower(raft.term, NO_LEADER)
            return
    if raft.heartbeat_elapsed >= config.heartbeat_ticks:
        raft.heartbeat_elapsed = 0
        if raft.transferee and raft.ticks >= raft.transfer_ends:
            raft.transferee = NO_LEADER
            # Changes of membership had to wait for the end of the transfer.
            raft.rare_output_due = True
        _send_heartbeats(raft)
        for learner in raft.membership.learners:
            seen = raft.progress[learner]
            seen.update_round(raft.log.last_index, raft.ticks, config.election_ticks)
        if raft.reads_busy:
            reads.on_heartbeat_due(raft)


def replicate(raft: Raft, *, tell_commit: bool) -> None:
    """Send each follower the entries that it hasn't been sent, as far as its window allows.

    With `tell_commit`, followers for which there are no entries get the commit index alone. Without
    it the appends stay due, because entries may be about to follow.
    """
    log = raft.log
    raft.append_due = not tell_commit
    for peer in raft.peers:
        progress = raft.progress[peer]
        if progress.next <= log.last_index:
            while _send_append(raft, peer, progress) and progress.next <= log.last_index:
                pass
        elif tell_commit and progress.can_learn_commit(log.committed):
            _send_append(raft, peer, progress)


def on_append_reply(raft: Raft, message: AppendEntriesReply) -> None:
    """Handle a follower's acknowledgement or rejection of an append of this term."""
    progress, log = raft.progress[message.source], raft.log
    if message.index > log.last_index:
        raft.ignored += 1
        return
    progress.heard = raft.ticks
    if message.rejected:
        _on_rejection(raft, message, progress)
        return
    probing = progress.state is ProgressState.PROBE
    if progress.on_acknowledged(message.index):
        if message.index > log.committed:
            maybe_commit(raft)
    elif not (probing and message.index == progress.match):
        return
    if progress.state is ProgressState.SNAPSHOT and not _snapshot_arrived(raft, progress):
        return
    if probing:
        progress.become_replicate()
    if raft.transferee == message.source:
        _offer_leadership(raft)
    if progress.next <= log.last_index or progress.can_learn_commit(log.committed):
        raft.append_due = True


def on_heartbeat_reply(raft: Raft, message: LeaderHeartbeatReply) -> None:
    """Note that a follower is alive; if it lacks entries, send again, since appends may be lost."""
    progress = raft.progress[message.source]
    progress.heard = raft.ticks
    if progress.state is ProgressState.SNAPSHOT and not _snapshot_overdue(raft, progress):
        return
    progress.paused = False
    # With a full window this sends no entries; the answer still shows whether all were lost.
    if progress.match < raft.log.last_index or progress.state is ProgressState.PROBE:
        _send_append(raft, message.source, progress)
    elif raft.transferee == message.source:
        _offer_leadership(raft)


def on_persisted(raft: Raft) -> None:
    """Count the entries that are now durable on this leader's own disk."""
    own, persisted = raft.progress[raft.id], raft.log.persisted
    if raft.term_unwritten and raft.log.term_at(persisted) == raft.term:
        raft.term_unwritten = False
    if persisted > own.match:
        own.match = persisted
        maybe_commit(raft)


def maybe_commit(raft: Raft) -> None:
    """Raise the commit index to the highest index that a majority holds, if it is of this term."""
    index = quorum.committed_index([voter.match for voter in raft.voting])
    if raft.outgoing_voting:
        outgoing = quorum.committed_index([voter.match for voter in raft.outgoing_voting])
        index = min(index, outgoing)
    log = raft.log
    if index > log.committed and log.term_at(index) == raft.term:
        log.commit_to(index)
        raft.append_due = True
        if raft.reads_busy:
            # Reads may have waited for the first entry of this term.
            raft.rare_output_due = True


def report_unreachable(raft: Raft, peer: RaftID) -> None:
    """Go back to probing a follower, because appends to it were probably lost."""
    progress = raft.progress[peer]
    if progress.state is ProgressState.REPLICATE:
        progress.become_probe()


def report_snapshot(raft: Raft, peer: RaftID, arrived: bool) -> None:
    """Continue after the owner has delivered a snapshot, or has failed to.

    The follower acknowledges a snapshot that arrived; if the acknowledgement is lost, a probe finds
    out.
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
    """Transfer leadership: refuse proposals, bring the target up to date, let it start an election.

    After an election timeout the leader gives up and accepts proposals again (THESIS 3.10).
    """
    if raft.transferee == target:
        return
    raft.transferee = target
    raft.transfer_ends = raft.ticks + raft.config.election_ticks
    _offer_leadership(raft)
    raft.append_due = True


def _offer_leadership(raft: Raft) -> None:
    """Send TimeoutNow if the target has the whole log; otherwise appends are on their way to it."""
    if raft.progress[raft.transferee].match == raft.log.last_index:
        raft.sent_timeout_now = True
        raft.send(TimeoutNow(raft.term, raft.id, raft.transferee))


def _on_rejection(raft: Raft, message: AppendEntriesReply, progress: Progress) -> None:
    hint = message.hint_index
    if message.hint_term > 0:
        # Above the hint, the leader's log has entries of a larger term than the follower's: skip
        # them.
        hint = raft.log.last_up_to_term(hint, message.hint_term)
    if progress.on_rejected(message.index, hint):
        _send_append(raft, message.source, progress)


def _send_append(raft: Raft, peer: RaftID, progress: Progress) -> bool:
    """Send the next entries, or an empty append if the window is full; False if paused."""
    if progress.paused:
        return False
    log, previous = raft.log, progress.next - 1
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
    """Send a snapshot, because the next entry is compacted; False if the follower is silent."""
    snapshot = raft.snapshot
    assert snapshot is not None, "only what a snapshot covers is compacted"
    recently = raft.ticks - raft.config.election_ticks
    if progress.heard < max(0, recently):
        return False
    progress.become_snapshot(snapshot.index, raft.ticks)
    raft.send(InstallSnapshot(raft.term, raft.id, peer, snapshot))
    return True


def _snapshot_arrived(raft: Raft, progress: Progress) -> bool:
    """Resume appends if the acknowledged index is in this leader's log; False if it isn't."""
    if progress.match >= raft.log.compacted_index:
        progress.become_replicate()
        return True
    if progress.match >= progress.snapshot:
        # The log has been compacted beyond it in the meantime: send a newer snapshot.
        progress.become_probe()
        raft.append_due = True
    return False


def _snapshot_overdue(raft: Raft, progress: Progress) -> bool:
    """Consider a snapshot lost after `snapshot_ticks`, and probe the follower again."""
    if raft.ticks - progress.snapshot_sent < raft.config.snapshot_ticks:
        return False
    progress.become_probe()
    return True


def _send_heartbeats(raft: Raft) -> None:
    term, own, committed = raft.term, raft.id, raft.log.committed
    for peer in raft.peers:
        progress = raft.progress[peer]
        # Never more than the follower is known to hold: the rest of its log may differ.
        commit = min(progress.match, committed)
        progress.sent_commit = commit
        raft.send(LeaderHeartbeat(term, own, peer, commit))


def _hears_quorum(raft: Raft) -> bool:
    """True if a majority was heard since the last check (PAPER section 6; THESIS 6.2)."""
    since = raft.quorum_checked
    raft.quorum_checked = raft.ticks
    raft.progress[raft.id].heard = raft.ticks
    return _heard_by_majority(raft.voting, since) and (
        not raft.outgoing_voting or _heard_by_majority(raft.outgoing_voting, since)
    )


def _heard_by_majority(half: tuple[Progress, ...], since: int) -> bool:
    heard = sum(1 for seen in half if seen.heard >= since)
    return heard >= quorum.majority(len(half))
