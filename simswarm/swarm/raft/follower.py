"""Raft's rules for followers: accept entries from the current leader, and grant votes.

Invariants:
    I1. An acknowledgement carries the last index known to match the leader's log, never the end of
        the member's own log: the entries beyond that index may differ from the leader's.
    I2. The commit index advances at most to that index.
    I3. A snapshot replaces the log only if the two disagree, and never committed entries.
    I4. One vote per term; a candidate that asks again gets the same response.

Source: PAPER figure 2 (AppendEntries, RequestVote); etcd-io/raft raft.go (handleAppendEntries,
handleHeartbeat, handleSnapshot, Step: MsgVote). Unlike there, a member accepts a snapshot whose
membership doesn't include it: the entry that adds it follows in the log.

The election timer is implemented in `candidate.tick`, and term handling in `step.py`.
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
    """Append entries from the current leader if the logs match; otherwise reject them."""
    record_leader_contact(raft, message.source)
    log = raft.log
    previous = message.previous_index
    if previous < log.committed:
        # A stale message. Every locally committed entry is in the leader's log too.
        _acknowledge_append(raft, message.source, log.committed)
        return
    if log.term_at(previous) != message.previous_term:
        _reject_append(raft, message)
        return
    last_match = previous
    if message.entries:
        if not _has_valid_entries(message):
            raft.ignored += 1
            return
        log.merge(message.entries)
        last_match += len(message.entries)
    if message.commit > log.committed:
        log.commit_to(message.commit if message.commit < last_match else last_match)
    _acknowledge_append(raft, message.source, last_match)


def on_snapshot(raft: Raft, message: InstallSnapshot) -> None:
    """Install the leader's snapshot, which replaces entries that the leader has compacted."""
    record_leader_contact(raft, message.source)
    log = raft.log
    snapshot = message.snapshot
    if snapshot.index <= log.committed:
        # A stale snapshot: this member has already committed every entry that it covers.
        _acknowledge_append(raft, message.source, log.committed)
        return
    if not 0 < snapshot.term <= message.term or not snapshot.membership.voters:
        raft.ignored += 1
        return
    if log.term_at(snapshot.index) == snapshot.term:
        # The log matches the leader's up to the snapshot's index, so later entries are kept.
        log.commit_to(snapshot.index)
    else:
        log.restore(snapshot)
        raft.adopt(snapshot.membership)
        raft.snapshot = raft.pending_snapshot = snapshot
        raft.needs_slow_path = True
    _acknowledge_append(raft, message.source, snapshot.index)


def on_heartbeat(raft: Raft, message: LeaderHeartbeat) -> None:
    """Reset the election timer, advance the commit index, and respond to the leader."""
    record_leader_contact(raft, message.source)
    if message.commit > raft.log.last_index:
        # The leader got our acknowledgement of this entry, so this disk has lost durable entries.
        raft.fatal_error = (
            f"the leader knows entry {message.commit} to be here, "
            f"but the log ends at {raft.log.last_index}"
        )
        return
    raft.log.commit_to(message.commit)
    # The response only states that this member is alive, so it doesn't wait for the disk. A slow
    # disk must not make the member look dead, and losing this term in a crash is safe.
    raft.send(LeaderHeartbeatReply(raft.term, raft.id, message.source))


def on_vote_request(raft: Raft, message: RequestVote) -> None:
    """Grant or reject a vote request of the current term. Used in every role."""
    if raft.uses_leases and raft.in_lease and not message.transfer:
        # The term was learned from another message, and the previous leader's lease may be valid.
        return
    is_undecided = raft.vote == NO_VOTE and raft.leader == NO_LEADER
    may_vote = is_undecided or raft.vote == message.source
    granted = may_vote and raft.log.is_up_to_date(message.last_index, message.last_term)
    if granted:
        raft.vote = message.source
        raft.election_elapsed = 0
    raft.send_durable(RequestVoteReply(raft.term, raft.id, message.source, granted))


def record_leader_contact(raft: Raft, leader: RaftID) -> None:
    """Record the sender as the current leader, and reset the election timer."""
    raft.election_elapsed = raft.leader_elapsed = 0
    raft.leader = leader


def _acknowledge_append(raft: Raft, leader: RaftID, index: Index) -> None:
    raft.send_durable(AppendEntriesReply(raft.term, raft.id, leader, index))


def _reject_append(raft: Raft, message: AppendEntries) -> None:
    """Reject an append because the logs differ at `previous_index`.

    The response includes a hint: the highest index at which the logs may match.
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
    hint = log.find_last_index_up_to_term(message.previous_index, message.previous_term)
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


def _has_valid_entries(message: AppendEntries) -> bool:
    """Return True if the entries of an append request have valid indexes and terms.

    Indexes must be consecutive. Terms must not decrease, or exceed the term of the request.
    """
    index = message.previous_index
    term = message.previous_term
    for entry in message.entries:
        index += 1
        if entry.index != index or entry.term < term or entry.term > message.term:
            return False
        term = entry.term
    return True
