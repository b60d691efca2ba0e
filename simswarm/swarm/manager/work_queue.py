"""Base classes for the leader's control loops, which write to the store in bounded batches.

A loop marks what needs work and queues the stage that handles it. When the write runs, on the
latest committed state, the loop performs the stage until the batch is full. After the commit
the loop queues the stages that still have work.

    mark ─> add(stage) ─> Store.update ─> perform(stage, batch) ─> committed
                ^                                                                        │
                └──────────── more work ── on_stage_finished(stage) <────────────────────┘

Invariants:
    I1. A loop has at most one write queued or in flight.
    I2. Stages are served first come, first served; one that is added again goes to the end.
    I3. After `stop` nothing is performed, not even writes that are queued already.

Source: swarmkit manager/state/store/memory.go (Batch, MaxChangesPerTransaction,
MaxTransactionBytes).
The store's own write queue is implemented in `store/store.py`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import NamedTuple, TypeVar

import msgspec

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.defaults import MAX_CHANGES_PER_TRANSACTION, MAX_PROPOSAL_BYTES
from simswarm.swarm.model.strategies import SPREAD, Strategy
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.swarm.store import Change, NamedWrite, Outcome, Store, Tx, Write

MAX_BATCH_BYTES = MAX_PROPOSAL_BYTES * 3 // 4

Item = TypeVar("Item")

_encode = msgspec.msgpack.Encoder().encode


def split_into_chunks(items: Sequence[Item]) -> Iterator[tuple[Item, ...]]:
    """Split items into chunks that each fit into one transaction."""
    for start in range(0, len(items), MAX_CHANGES_PER_TRANSACTION):
        yield tuple(items[start : start + MAX_CHANGES_PER_TRANSACTION])


class Batch:
    """A store transaction that is limited in its number of changes and its size in bytes."""

    def __init__(self, tx: Tx) -> None:
        self.tx = tx
        self._measured = 0
        self._bytes = 0

    def remaining_capacity(self) -> int:
        """Return the number of changes that still fit; 0 at the count or byte limit."""
        changes = self.tx.changes
        for change in changes[self._measured :]:
            self._bytes += len(_encode(change))
        self._measured = len(changes)
        if self._bytes >= MAX_BATCH_BYTES:
            return 0
        return max(0, MAX_CHANGES_PER_TRANSACTION - len(changes))

    def capacity_for(self, item: Value) -> int:
        """Return how many more changes fit into the batch, assuming each has the size of `item`.

        The result is at least 1 unless the batch is already full.
        """
        capacity = self.remaining_capacity()
        if capacity:
            item_bytes = len(_encode(item))
            capacity = max(1, min(capacity, (MAX_BATCH_BYTES - self._bytes) // item_bytes))
        return capacity

    def take(self, ids: dict[str, None]) -> Iterator[str]:
        """Remove and yield ids in order, until the batch is full."""
        while ids:
            # in chunks, because finding a dict's first key skips all deleted ones before it
            for id in list(islice(ids, MAX_CHANGES_PER_TRANSACTION)):
                if not self.remaining_capacity():
                    return
                del ids[id]
                yield id

    def can_fit(self, changes: int) -> bool:
        """Return True if this number of changes fits. An empty batch accepts any number."""
        return changes <= self.remaining_capacity() or not self.tx.changes


class Leadership(NamedTuple):
    """The resources and settings that all control loops share during one term as leader."""

    store: Store
    out: Outbox
    entropy: Entropy
    epoch: int = 1
    """A counter that distinguishes timers of this leadership term from those of earlier terms."""
    rules: Rules = DEFAULT_RULES
    led_before: int = 0
    """Number of earlier terms in which this process was the leader."""
    long_timer_speedup: int = 1
    """The factor by which long timers, such as key rotation, are shortened. See `NodeConfig`."""
    strategy: Strategy = SPREAD


class ControlLoop:
    """A control loop of the leader: queues work when objects change, and writes to the store."""

    owner = ""
    """The loop's name: the prefix of its writes and timers, and the name of its RNG stream."""

    def __init__(self, leadership: Leadership) -> None:
        self._store = leadership.store
        self._out = leadership.out
        self._epoch = leadership.epoch
        self._rules = leadership.rules
        self._entropy = leadership.entropy.fork(self.owner)
        self._long_timer_speedup = leadership.long_timer_speedup

    def start(self) -> None:
        """Scan all stored objects when the loop starts, and queue any work that they require."""

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """React to the changes of one committed entry."""

    def on_timer(self, name: str) -> None:
        """React to a timer that this loop has set."""
        raise AssertionError(f"unknown timer {name}")

    def stop(self) -> None:
        """Cancel all timers, because leadership is lost."""

    def _make_timer_key(self, name: str) -> TimerKey:
        return TimerKey(self.owner, self._epoch, name)


class StagedLoop(ControlLoop):
    """A control loop whose work is divided into stages that run one store write at a time."""

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._waiting: dict[str, None] = {}
        self._current: Write | None = None
        self._stage = ""
        """The stage that the current write performs."""
        self.closed = False

    def perform(self, stage: str, batch: Batch) -> None:
        """Do the work of a stage until it is done or the batch is full."""
        raise NotImplementedError

    def on_stage_finished(self, stage: str) -> None:
        """Handle the completion of a stage's write. Subclasses queue the remaining work."""

    @property
    def is_idle(self) -> bool:
        """True if no write is queued or in flight."""
        return self._current is None and not self._waiting

    def add(self, stage: str) -> None:
        """Queue a stage. Adding it again before it has run changes nothing."""
        if not self.closed:
            self._waiting[stage] = None
            self._start_next_stage()

    def add_first(self, stage: str) -> None:
        """Queue a stage ahead of all that are waiting."""
        if not self.closed:
            self._waiting = {stage: None} | self._waiting
            self._start_next_stage()

    def stop(self) -> None:
        """Drop all queued stages, because leadership is lost."""
        self.closed = True
        self._waiting.clear()

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Continue with the next stage, after the current write is committed or refused."""
        assert self._current is write, "received an outcome for a write that is not in progress"
        self._current = None
        if isinstance(outcome.error, Unavailable):
            self.closed = True
            self._waiting.clear()
        if not self.closed:
            self.on_stage_finished(self._stage)
            self._start_next_stage()

    def _start_next_stage(self) -> None:
        if self._current is None and self._waiting:
            self._stage = next(iter(self._waiting))
            del self._waiting[self._stage]
            self._current = NamedWrite(f"{self.owner}.{self._stage}", self._perform_stage)
            self._store.update(self._current, self)

    def _perform_stage(self, tx: Tx) -> None:
        if not self.closed:
            self.perform(self._stage, Batch(tx))
