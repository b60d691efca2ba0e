"""Linearizable reads without an entry in the log: ReadIndex, and leases.

    request ──> leader: commit index, and a round of probes ──> majority answers ──> read index
                (or, within a lease, no round)                                        │
    answer  <── state machine has applied that far  <─────────────────────────────────┘

Members that still follow the leader answer the probe. A majority of answers to a round that began
after the request proves that no other leader had committed anything by then.

A lease saves the round. A member that answers a probe won't vote for another for `election_ticks`
of its own ticks (with lease reads also after a restart, and whatever term it hears of). So a leader
has a lease for that long after a round that a majority answered, counted from the moment before it
sent the probes.

  Assumption about clocks: the ticks of any two members differ in length by at most `drift_percent`,
  and a leader's owner reports missed ticks (`RawNode.report_missed_ticks`) before it asks.

Invariants:
    I1. A read index is a commit index of a leader that has committed an entry of its own term.
    I2. A round counts answers to itself and to later rounds, by voters, in both halves if joint.
    I3. A read is answered when its index is applied here, or with None if it failed.
    I4. There is no lease once a transfer has begun, nor between a change of membership and the
        first confirmed round that began after it.

Source: THESIS 6.4; etcd-io/raft read_only.go (ReadOnlySafe, ReadOnlyLeaseBased).
Not here: the choice of the member that a client asks, and the client's timeout.
"""

from __future__ import annotations

from simswarm.swarm.raft import quorum
from simswarm.swarm.raft.follower import hear_leader
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    Index,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
)
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import NO_LEASE, PendingRead, ReadState, Role, Round


def start_read(raft: Raft, request: int) -> bool:
    """Start a read; False if this member knows no leader."""
    if raft.role is Role.LEADER:
        _take(raft, PendingRead(raft.id, request))
        return True
    if raft.leader == NO_LEADER:
        return False
    raft.reads.forwarded.append(request)
    raft.reads_busy = True
    raft.send(ReadRequest(raft.term, raft.id, raft.leader, request))
    return True


def has_lease(raft: Raft) -> bool:
    """True if this leader can answer without a round."""
    config = raft.config
    if not config.lease_reads or raft.role is not Role.LEADER or raft.sent_timeout_now:
        return False
    # One tick less for the part of the follower's tick that had passed when it heard the probe, and
    # one for the part of the leader's current tick that has passed.
    good_for = (config.election_ticks - 1) * 100 // (100 + config.drift_percent) - 1
    return _clock(raft) - raft.reads.lease_from <= good_for


def on_request(raft: Raft, message: ReadRequest) -> None:
    """Take a read that a follower forwards."""
    _take(raft, PendingRead(message.source, message.request))


def refuse_request(raft: Raft, message: ReadRequest) -> None:
    """Answer that this member isn't the leader."""
    raft.send(ReadReply(raft.term, raft.id, message.source, message.request, 0))


def on_reply(raft: Raft, message: ReadReply) -> None:
    """Take the leader's answer to a forwarded read."""
    reads = raft.reads
    if message.request not in reads.forwarded:
        return
    reads.forwarded.remove(message.request)
    if message.index > 0:
        reads.confirmed.append((message.index, message.request))
    else:
        reads.failed.append(message.request)
    raft.rare_output_due = True


def on_probe(raft: Raft, message: ReadProbe) -> None:
    """Confirm to the leader of this term that this member still follows it."""
    hear_leader(raft, message.source)
    # Like heartbeats, this needn't wait for the disk: a vote sent earlier is already durable, and a
    # later one is a separate matter.
    raft.send(ReadProbeReply(raft.term, raft.id, message.source, message.round))


def on_probe_reply(raft: Raft, message: ReadProbeReply) -> None:
    """Count a follower's answer to a round of probes."""
    progress = raft.progress[message.source]
    progress.heard = raft.ticks
    if progress.read_round < message.round <= raft.reads.number:
        progress.read_round = message.round
        _confirm(raft)


def on_heartbeat_due(raft: Raft) -> None:
    """Renew the lease, or probe again the members that haven't answered; once per heartbeat."""
    reads = raft.reads
    if raft.config.lease_reads:
        _begin_round(raft)
    elif reads.rounds:
        _send_probes(raft)


def on_members_changed(raft: Raft) -> None:
    """End the lease, because the members that granted it may no longer be a majority."""
    reads = raft.reads
    reads.lease_from = NO_LEASE
    reads.void_up_to = reads.number
    _confirm(raft)


def serve(raft: Raft) -> None:
    """Begin a round for the waiting reads, if this leader knows the commit index."""
    if raft.reads.waiting and _knows_commit(raft):
        _begin_round(raft)


def take_results(raft: Raft) -> tuple[ReadState, ...]:
    """Return the reads that can be answered now: their index is applied, or they have failed."""
    reads, applied = raft.reads, raft.log.applied
    results = [ReadState(request, None) for request in reads.failed]
    results += [ReadState(request, index) for index, request in reads.confirmed if index <= applied]
    reads.failed = []
    reads.confirmed = [held for held in reads.confirmed if held[0] > applied]
    raft.holds_reads = bool(reads.confirmed)
    return tuple(results)


def _take(raft: Raft, read: PendingRead) -> None:
    if has_lease(raft) and _knows_commit(raft):
        _answer(raft, read, raft.log.committed)
        return
    raft.reads.waiting.append(read)
    raft.reads_busy = raft.rare_output_due = True


def _knows_commit(raft: Raft) -> bool:
    """True if this leader has committed an entry of its term.

    Only then does it know what its predecessors committed.
    """
    return raft.log.term_at(raft.log.committed) == raft.term


def _begin_round(raft: Raft) -> None:
    reads = raft.reads
    pending: tuple[PendingRead, ...] = ()
    if _knows_commit(raft):
        pending, reads.waiting = tuple(reads.waiting), []
    reads.number += 1
    reads.rounds.append(Round(reads.number, raft.log.committed, _clock(raft), pending))
    raft.progress[raft.id].read_round = reads.number
    _send_probes(raft)
    _confirm(raft)


def _send_probes(raft: Raft) -> None:
    number = raft.reads.number
    for peer in raft.voter_peers:
        if raft.progress[peer].read_round < number:
            raft.send(ReadProbe(raft.term, raft.id, peer, number))


def _confirm(raft: Raft) -> None:
    """Answer the reads of all rounds that a majority has answered."""
    number = quorum.committed_index([seen.read_round for seen in raft.voting])
    if raft.outgoing_voting:
        other = quorum.committed_index([seen.read_round for seen in raft.outgoing_voting])
        number = min(number, other)
    reads = raft.reads
    while reads.rounds and reads.rounds[0].number <= number:
        done = reads.rounds.popleft()
        if done.number > reads.void_up_to:
            reads.lease_from = done.began
        for read in done.pending:
            _answer(raft, read, done.index)


def _answer(raft: Raft, read: PendingRead, index: Index) -> None:
    if read.source == raft.id:
        raft.reads.confirmed.append((index, read.request))
        raft.rare_output_due = True
    else:
        raft.send(ReadReply(raft.term, raft.id, read.source, read.request, index))


def _clock(raft: Raft) -> int:
    return raft.ticks + raft.reads.missed_ticks
