"""Linearizable reads without an entry in the log: ReadIndex, and leases.

    request ──> leader: commit index, and a round of probes ──> majority replies ──> read index
                (or, within a lease, no round)                                        │
    result  <── state machine has applied that far  <─────────────────────────────────┘

Members that still follow the leader respond to the probe. A quorum of responses to a round that
began after the request proves that no other leader had committed anything by then.

A lease avoids the round trip. A member that acknowledges a probe won't vote for another member
for `election_ticks` of its own ticks (with lease reads also after a restart, and in any term). So a
leader has a lease for that long after a round that a quorum acknowledged, counted from the moment
before it sent the probes.

  Assumption about clocks: the ticks of any two members differ in length by at most `drift_percent`,
  and a leader's application reports missed ticks (`RawNode.report_missed_ticks`) before a read.

Invariants:
    I1. A read index is a commit index of a leader that has committed an entry of its own term.
    I2. A round counts responses to itself and to later rounds, by voters, in both halves if joint.
    I3. A read completes when its index is applied locally, or with None if it failed.
    I4. There is no lease for the rest of a term in which the leader has sent TimeoutNow, nor
        between a change of membership and the first confirmed round that began after it.

Source: THESIS 6.4; etcd-io/raft read_only.go (ReadOnlySafe, ReadOnlyLeaseBased).

Clients choose which member to ask, and implement their own timeouts.
"""

from __future__ import annotations

from simswarm.swarm.raft import quorum
from simswarm.swarm.raft.follower import record_leader_contact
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
    """Start a linearizable read; return False if no leader is known."""
    if raft.role is Role.LEADER:
        _accept_read(raft, PendingRead(raft.id, request))
        return True
    if raft.leader == NO_LEADER:
        return False
    raft.reads.forwarded.append(request)
    raft.reads_active = True
    raft.send(ReadRequest(raft.term, raft.id, raft.leader, request))
    return True


def has_lease(raft: Raft) -> bool:
    """Return True if this member is a leader that can serve reads without a round of probes."""
    config = raft.config
    if not config.lease_reads or raft.role is not Role.LEADER or raft.sent_timeout_now:
        return False
    # One tick less for the part of the follower's tick that had passed when the probe arrived, and
    # one for the part of the leader's current tick that has passed.
    lease_ticks = (config.election_ticks - 1) * 100 // (100 + config.drift_percent) - 1
    return _get_elapsed_ticks(raft) - raft.reads.lease_from <= lease_ticks


def on_request(raft: Raft, message: ReadRequest) -> None:
    """Handle a read request that a follower forwarded to this leader."""
    _accept_read(raft, PendingRead(message.source, message.request))


def refuse_request(raft: Raft, message: ReadRequest) -> None:
    """Reject a read request because this member isn't the leader."""
    raft.send(ReadReply(raft.term, raft.id, message.source, message.request, 0))


def on_reply(raft: Raft, message: ReadReply) -> None:
    """Handle the leader's response to a forwarded read."""
    reads = raft.reads
    if message.request not in reads.forwarded:
        return
    reads.forwarded.remove(message.request)
    if message.index > 0:
        reads.confirmed.append((message.index, message.request))
    else:
        reads.failed.append(message.request)
    raft.needs_slow_path = True


def on_probe(raft: Raft, message: ReadProbe) -> None:
    """Respond to a read probe, confirming that this member still follows the leader."""
    record_leader_contact(raft, message.source)
    # Like heartbeats, this needn't wait for the disk: a vote sent earlier is already durable, and a
    # later vote doesn't invalidate this response.
    raft.send(ReadProbeReply(raft.term, raft.id, message.source, message.round))


def on_probe_reply(raft: Raft, message: ReadProbeReply) -> None:
    """Count a follower's response to a round of probes."""
    progress = raft.progress[message.source]
    progress.last_contact = raft.ticks
    if progress.read_round < message.round <= raft.reads.number:
        progress.read_round = message.round
        _complete_confirmed_reads(raft)


def on_heartbeat_due(raft: Raft) -> None:
    """Renew the leader's read lease, or resend unacknowledged read probes.

    Called once per heartbeat interval.
    """
    reads = raft.reads
    if raft.config.lease_reads:
        _begin_probe_round(raft)
    elif reads.rounds:
        _send_probes(raft)


def on_members_changed(raft: Raft) -> None:
    """End the lease, because the members that granted it may no longer be a majority."""
    reads = raft.reads
    reads.lease_from = NO_LEASE
    reads.last_revoked_round = reads.number
    _complete_confirmed_reads(raft)


def confirm_waiting_reads(raft: Raft) -> None:
    """Start a round of leadership confirmation for the pending linearizable reads.

    The reads keep waiting until this leader has committed an entry in its current term.
    """
    if raft.reads.waiting and _has_committed_in_term(raft):
        _begin_probe_round(raft)


def take_finished_reads(raft: Raft) -> tuple[ReadState, ...]:
    """Remove and return the reads that have failed or whose read index has been applied."""
    reads = raft.reads
    applied = raft.log.applied
    results = [ReadState(request, None) for request in reads.failed]
    results += [ReadState(request, index) for index, request in reads.confirmed if index <= applied]
    reads.failed = []
    reads.confirmed = [read for read in reads.confirmed if read[0] > applied]
    raft.has_confirmed_reads = bool(reads.confirmed)
    return tuple(results)


def _accept_read(raft: Raft, read: PendingRead) -> None:
    if has_lease(raft) and _has_committed_in_term(raft):
        _send_read_index(raft, read, raft.log.committed)
        return
    raft.reads.waiting.append(read)
    raft.reads_active = raft.needs_slow_path = True


def _has_committed_in_term(raft: Raft) -> bool:
    """Return True if this leader has committed an entry in its current term.

    Until then, its commit index may be lower than that of a previous leader.
    """
    return raft.log.term_at(raft.log.committed) == raft.term


def _begin_probe_round(raft: Raft) -> None:
    reads = raft.reads
    pending: tuple[PendingRead, ...] = ()
    if _has_committed_in_term(raft):
        pending = tuple(reads.waiting)
        reads.waiting = []
    reads.number += 1
    reads.rounds.append(Round(reads.number, raft.log.committed, _get_elapsed_ticks(raft), pending))
    raft.progress[raft.id].read_round = reads.number
    _send_probes(raft)
    _complete_confirmed_reads(raft)


def _send_probes(raft: Raft) -> None:
    number = raft.reads.number
    for peer in raft.voter_peers:
        if raft.progress[peer].read_round < number:
            raft.send(ReadProbe(raft.term, raft.id, peer, number))


def _complete_confirmed_reads(raft: Raft) -> None:
    """Complete the reads of all rounds that a quorum has acknowledged."""
    number = quorum.committed_index([voter.read_round for voter in raft.voting])
    if raft.outgoing_voting:
        other = quorum.committed_index([voter.read_round for voter in raft.outgoing_voting])
        number = min(number, other)
    reads = raft.reads
    while reads.rounds and reads.rounds[0].number <= number:
        confirmed_round = reads.rounds.popleft()
        if confirmed_round.number > reads.last_revoked_round:
            reads.lease_from = confirmed_round.began
        for read in confirmed_round.pending:
            _send_read_index(raft, read, confirmed_round.index)


def _send_read_index(raft: Raft, read: PendingRead, index: Index) -> None:
    if read.source == raft.id:
        raft.reads.confirmed.append((index, read.request))
        raft.needs_slow_path = True
    else:
        raft.send(ReadReply(raft.term, raft.id, read.source, read.request, index))


def _get_elapsed_ticks(raft: Raft) -> int:
    return raft.ticks + raft.reads.missed_ticks
