"""The output of a Raft member: one batch of work for its owner, and read-only views.

The owner takes a `Ready` and, in this order: writes `entries` and after them `hard_state` (one
write; an entry at index i replaces everything stored from i on), sends `messages`, applies
`committed`.
It continues until `has_ready()` is false, and calls `persisted` when the write has ended.

Invariants:
    I1. A message with `durable_first` leaves only when everything that this and all earlier batches
        contained to be written is durable. The others may leave at once (THESIS 10.2.1).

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
"""`lease_from` of a leader without a lease: a time long ago."""


class PendingRead(Value, frozen=True):
    """A read that isn't confirmed yet: the member that asked, and that member's number for it."""

    source: RaftID
    request: int


class Round(Value, frozen=True):
    """A round of probes, and the reads that it confirms."""

    number: int
    index: Index
    began: int
    """The leader's clock when the probes were sent."""
    pending: tuple[PendingRead, ...]


class Reads:
    """The pending reads of one member."""

    def __init__(self) -> None:
        self.waiting: list[PendingRead] = []
        """Leader: reads for which no round has begun."""
        self.rounds: deque[Round] = deque()
        """Leader: rounds that no majority has answered yet."""
        self.number = 0
        """Leader: number of the last round."""
        self.lease_from = NO_LEASE
        """Leader: its clock at the start of the newest confirmed round."""
        self.void_up_to = 0
        """Leader: rounds up to this one grant no lease."""
        self.missed_ticks = 0
        """Leader: ticks that were due but never came."""
        self.forwarded: list[int] = []
        """Follower: requests forwarded to the leader."""
        self.confirmed: list[tuple[Index, int]] = []
        """Own requests, to be answered once the index is applied."""
        self.failed: list[int] = []

    def drop(self, own: RaftID) -> None:
        """Fail all unconfirmed reads, because the leadership or the term has ended."""
        pending = [read for begun in self.rounds for read in begun.pending] + self.waiting
        self.failed += [read.request for read in pending if read.source == own]
        self.failed += self.forwarded
        self.waiting, self.forwarded = [], []
        self.rounds.clear()
        self.number = self.void_up_to = self.missed_ticks = 0
        self.lease_from = NO_LEASE


class Role(IntEnum):
    """The current role of a member."""

    FOLLOWER = 0
    CANDIDATE = 1
    LEADER = 2
    PRECANDIDATE = 3
    """Asks in its old term whether it would win an election."""


class Outgoing(Value, frozen=True):
    """A message for `message.target`; see I1 for `durable_first`."""

    message: RaftMessage
    durable_first: bool


class SoftState(Value, frozen=True):
    """Role, leader and term as this member knows them. Never stored."""

    role: Role
    leader: RaftID
    term: Term


class ReadState(Value, frozen=True):
    """A read that can be answered now from the state machine, or that has failed (index None)."""

    request: int
    index: Index | None


class Ready(Value, frozen=True):
    """One batch of work."""

    hard_state: HardState | None
    """To be written after `entries`, because a write cut short by a crash must not leave a
    commit index without its entries. None if unchanged; a higher commit index alone causes no
    write.
    """
    entries: tuple[Entry, ...]
    """To be written; they replace all stored entries from the first one's index on."""
    messages: tuple[Outgoing, ...]
    committed: tuple[Entry, ...]
    """To be applied, in order; entries with empty data are no-ops. With `max_apply_bytes` it may
    be only a part of the committed entries: the rest follows in later batches.
    """
    soft: SoftState | None
    """Set if role, leader or term changed since the last batch."""
    snapshot: Snapshot | None = None
    """A leader's snapshot. Write it before `entries`, in place of everything stored, and load it
    into the state machine, in place of its whole state, before applying `committed`.
    """
    read_states: tuple[ReadState, ...] = ()
    """Reads to be answered after `committed` is applied."""
