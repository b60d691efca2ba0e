"""`Ready`, the batch of work that a Raft member returns to the application, and related types.

The application must process each `Ready` in this order:

1. Write `entries` and then `hard_state`, as one write. An entry at index i replaces everything
   stored from i on.
2. Send `messages`.
3. Apply `committed`.

It continues until `has_ready()` is false, and calls `persisted` when the write has completed.

Invariants:
    I1. A message with `durable_first` is sent only after the writes of this batch and all earlier
        batches are durable. Other messages may be sent immediately (THESIS 10.2.1).

Source: etcd-io/raft Ready (node.go, doc.go).
"""

from __future__ import annotations

from collections import deque
from enum import IntEnum

from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import (
    Entry,
    HardState,
    Index,
    RaftID,
    RaftMessage,
    Snapshot,
    Term,
)

NO_LEASE = -(1 << 60)
"""The value of `lease_from` for a leader without a lease: a tick count far in the past."""


class PendingRead(Value, frozen=True):
    """A linearizable read that awaits confirmation, identified by its member and request id."""

    source: RaftID
    request: int


class Round(Value, frozen=True):
    """One round of leadership confirmation (ReadIndex), with the reads that wait for it."""

    number: int
    index: Index
    began: int
    """The leader's tick count when the probes were sent."""
    pending: tuple[PendingRead, ...]


class Reads:
    """The pending reads of one member."""

    def __init__(self) -> None:
        self.waiting: list[PendingRead] = []
        """Leader: reads for which no round has begun."""
        self.rounds: deque[Round] = deque()
        """Leader: rounds that no quorum has acknowledged yet."""
        self.number = 0
        """Leader: number of the last round."""
        self.lease_from = NO_LEASE
        """Leader: its clock at the start of the newest confirmed round."""
        self.last_revoked_round = 0
        """Leader: rounds up to this one grant no lease."""
        self.missed_ticks = 0
        """Leader: ticks that were skipped while the process was suspended."""
        self.forwarded: list[int] = []
        """Follower: requests forwarded to the leader."""
        self.confirmed: list[tuple[Index, int]] = []
        """The read index and id of each local read that waits for its index to be applied."""
        self.failed: list[int] = []

    def drop(self, own_id: RaftID) -> None:
        """Fail all unconfirmed reads, because the leadership or the term has ended."""
        pending = [
            read for probe_round in self.rounds for read in probe_round.pending
        ] + self.waiting
        self.failed += [read.request for read in pending if read.source == own_id]
        self.failed += self.forwarded
        self.waiting = []
        self.forwarded = []
        self.rounds.clear()
        self.number = self.last_revoked_round = self.missed_ticks = 0
        self.lease_from = NO_LEASE


class Role(IntEnum):
    """The current role of a member."""

    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2
    PRECANDIDATE = 3
    """A member that checks whether it could win an election before incrementing its term."""


class Outgoing(Value, frozen=True):
    """A message that the application must send.

    Attributes:
        message: The message; its `target` is the receiver.
        durable_first: If True, send the message only after the writes of this batch and of all
            earlier batches are durable, because it depends on them.
    """

    message: RaftMessage
    durable_first: bool


class SoftState(Value, frozen=True):
    """A member's volatile state, which doesn't need to be persisted.

    Attributes:
        role: The member's current role.
        leader: The id of the leader, or 0 if it is unknown.
        term: The current term.
    """

    role: Role
    leader: RaftID
    term: Term


class ReadState(Value, frozen=True):
    """The result of a linearizable read that was started with `RawNode.read_index`.

    Attributes:
        request: The id that was passed to `read_index`.
        index: The read index, or None if the read failed. The read can be served once this batch is
            applied.
    """

    request: int
    index: Index | None


class Ready(Value, frozen=True):
    """A batch of state to persist, messages to send and committed entries to apply."""

    hard_state: HardState | None
    """The state to persist, or None if it is unchanged or only the commit index has advanced. Write
    it after `entries`, so that a torn write can't leave a commit index without its entries.
    """
    entries: tuple[Entry, ...]
    """The entries to persist. They replace all stored entries from the first one's index on."""
    messages: tuple[Outgoing, ...]
    """The messages to send; see `Outgoing.durable_first`."""
    committed: tuple[Entry, ...]
    """The entries to apply, in order; those with empty data are no-ops. Committed entries beyond
    `max_apply_bytes` follow in later batches.
    """
    soft: SoftState | None
    """The new role, leader and term, or None if they are unchanged since the last batch."""
    snapshot: Snapshot | None = None
    """A leader's snapshot. Write it before `entries`, in place of everything stored, and load it
    into the state machine, in place of its whole state, before applying `committed`.
    """
    read_states: tuple[ReadState, ...] = ()
    """The reads to serve after `committed` is applied."""
