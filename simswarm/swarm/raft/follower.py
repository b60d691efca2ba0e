"""The rules of followers: take entries from the leader of the term, and vote.

Invariants:
    I1. An acknowledgement names the last index that this message proved, never the end of the
        member's own log: the entries beyond it may differ from the leader's.
    I2. The commit index rises at most to that index.
    I3. A snapshot replaces the log only if the two disagree, and never committed entries.
    I4. One vote per term; a candidate that asks again gets the same answer.

Source: PAPER figure 2 (AppendEntries, RequestVote); etcd-io/raft raft.go (handleAppendEntries,
handleHeartbeat, handleSnapshot, Step: MsgVote). Unlike there, a member accepts a snapshot whose
membership doesn't include it: the entry that adds it follows in the log.
Not here: the election timer (`candidate.tick`), terms (`step`).
"""

from __future__ import annotations

from simswarm.swarm.raft.messages import (
    NO_LEADER,
    AppendEntries,
    AppendEntriesReply,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    RaftID,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.raft.raft import NO_VOTE, Raft


def on_append(raft: Raft, message: AppendEntries) -> None:
    """Take entries from the leader of this term."""
    hear_leader(raft, message.source)
    log = raft.log
    previous = message.previous_index
    if previous < log.committed:
        # An old message. Everything committed here is in the leader's log too.
        _acknowledge(raft, message.source, log.committed)
        return
    if log.term_at(previous) != message.previous_term:
        _refuse(raft, message)
        return
    proved = previous
    if message.entries:
        if not _is_well_formed(message):
            raft.ignored += 1
            return
        log.merge(message.entries)
        proved += len(message.entries)
    if message.commit > log.committed:
        log.commit_to(message.commit if message.commit < proved else proved)
    _acknowledge(raft, message.source, proved)


def on_snapshot(raft: Raft, message: InstallSnapshot) -> None:
    """Take the group's state at an index, in place of entries that the leader has compacted."""
    hear_leader(raft, message.source)
    log, snapshot = raft.log, message.snapshot
    if snapshot.index <= log.committed:
        # An old snapshot: this member has all of it, and perhaps more.
        _acknowledge(raft, message.source, log.committed)
        return
    if not 0 < snapshot.term <= message.term or not snapshot.membership.voters:
        raft.ignored += 1
        return
    if log.term_at(snapshot.index) == snapshot.term:
        # Up to there the log equals the leader's, so what follows stays.
        log.commit_to(snapshot.index)
    else:
        log.restore(snapshot)
        raft.adopt(snapshot.membership)
        raft.snapshot = raft.pending_snapshot = snapshot
        raft.rare_output_due = True
    _acknowledge(raft, message.source, snapshot.index)


def on_heartbeat(raft: Raft, message: LeaderHeartbeat) -> None:
    """Note that the leader is alive, and take its commit index."""
    hear_leader(raft, message.source)
    if message.commit > raft.log.last_index:
        # The leader got our acknowledgement of this entry, so this disk has lost durable entries.
        raft.fatal_error = (
            f"the leader knows entry {message.commit} to be here, "
            f"but the log ends at {raft.log.last_index}"
        )
        return
    raft.log.commit_to(message.commit)
    # Sent before anything is durable: the reply promises only that this member is alive. A slow
    # disk must not silence it, and forgetting this term in a crash breaks no promise.
    raft.send(LeaderHeartbeatReply(raft.term, raft.id, message.source))


def on_vote_request(raft: Raft, message: RequestVote) -> None:
    """Answer a candidate of this term. Members of every role do."""
    if raft.uses_leases and raft.in_lease and not message.transfer:
        # Somebody else told us of this term; the previous leader's lease may still last.
        return
    free = raft.vote == NO_VOTE and raft.leader == NO_LEADER
    may_vote = free or raft.vote == message.source
    granted = may_vote and raft.log.is_up_to_date(message.last_index, message.last_term)
    if granted:
        raft.vote = message.source
        raft.election_elapsed = 0
    raft.send_durable(RequestVoteReply(raft.term, raft.id, message.source, granted))


def hear_leader(raft: Raft, leader: RaftID) -> None:
    """Follow this leader and restart the election timer."""
    raft.election_elapsed = raft.leader_elapsed = 0
    raft.leader = leader


def _acknowledge(raft: Raft, leader: RaftID, index: Index) -> None:
    raft.send_durable(AppendEntriesReply(raft.term, raft.id, leader, index))


def _refuse(raft: Raft, message: AppendEntries) -> None:
    """Reject an append: the logs differ at `previous_index`.

    The reply hints at the largest index where they may agree.
    """
    log = raft.log
    if message.previous_index == log.committed:
        if log.committed == 0:
            raft.ignored += 1
            return
        raft.fatal_error = (
            f"the leader has term {message.previous_term} at index {log.committed}, "
            f"which is committed here with term {log.term_at(log.committed)}"
        )
        return
    hint = log.last_up_to_term(message.previous_index, message.previous_term)
    raft.send_durable(
        AppendEntriesReply(
            raft.term,
            raft.id,
            message.source,
            message.previous_index,
            rejected=True,
            hint_index=hint,
            hint_term=log.term_at(hint) or 0,
        )
    )


def _is_well_formed(message: AppendEntries) -> bool:
    """True if the entries are consecutive, with terms that never fall or exceed the message's."""
    index, term = message.previous_index, message.previous_term
    for entry in message.entries:
        index += 1
        if entry.index != index or entry.term < term or entry.term > message.term:
            return False
        term = entry.term
    return True
