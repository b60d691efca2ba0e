"""The base of all control loops, and the queue of their writes: one at a time, in bounded batches.

A loop marks what needs work and queues the stage that handles it. When the write runs, on the
latest committed state, the loop performs the stage as far as the batch has room. After the commit
the loop queues the stages that still have work.

    mark ─> add(stage) ─> Store.update ─> perform(stage, batch) ─> committed
                ^                                                                        │
                └───────────────── more work ── finished(stage) <────────────────────────┘

Invariants:
    I1. A loop has at most one write queued or in flight.
    I2. Stages are served first come, first served; one that is added again goes to the end.
    I3. After `stop` nothing is performed, not even writes that are queued already.

Source: swarmkit manager/state/store/memory.go (Batch, MaxChangesPerTransaction,
MaxTransactionBytes).
Not here: the store's own queue (`store/store.py`).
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
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.swarm.store import Change, NamedWrite, Outcome, Store, Tx, Write

MAX_BATCH_BYTES = MAX_PROPOSAL_BYTES * 3 // 4

Item = TypeVar("Item")

_encode = msgspec.msgpack.Encoder().encode


def chunks(
    items: Sequence[Item], size: int = MAX_CHANGES_PER_TRANSACTION
) -> Iterator[tuple[Item, ...]]:
    """Divide items into runs that fit into one transaction each."""
    for start in range(0, len(items), size):
        yield tuple(items[start : start + size])


class Batch:
    """A transaction of limited size."""

    def __init__(self, tx: Tx) -> None:
        self.tx = tx
        self._measured = 0
        self._bytes = 0

    def room(self) -> int:
        """Return the number of changes that still fit; 0 when the batch is full by number or
        bytes."""
        changes = self.tx.changes
        for change in changes[self._measured :]:
            self._bytes += len(_encode(change))
        self._measured = len(changes)
        if self._bytes >= MAX_BATCH_BYTES:
            return 0
        return max(0, MAX_CHANGES_PER_TRANSACTION - len(changes))

    def room_for(self, item: Value) -> int:
        """Return the number of changes that still fit if each carries something as large as `item`.

        Where there is room at all, at least 1.
        """
        room = self.room()
        if room:
            each = len(_encode(item))
            room = max(1, min(room, (MAX_BATCH_BYTES - self._bytes) // each))
        return room

    def take(self, ids: dict[str, None]) -> Iterator[str]:
        """Remove and yield ids in order, as long as there is room."""
        while ids:
            # in chunks, because finding a dict's first key skips all deleted ones before it
            for id in list(islice(ids, MAX_CHANGES_PER_TRANSACTION)):
                if not self.room():
                    return
                del ids[id]
                yield id

    def takes(self, changes: int) -> bool:
        """True if an item that makes this number of changes fits. An empty batch takes any item."""
        return changes <= self.room() or not self.tx.changes


class Leadership(NamedTuple):
    """One leadership of a manager, with the objects that its control loops share."""

    store: Store
    out: Outbox
    entropy: Entropy
    epoch: int = 1
    """Distinguishes the timers of this leadership from earlier ones."""
    rules: Rules = DEFAULT_RULES
    led_before: int = 0
    """Number of earlier terms in which this process was the leader."""
    long_timer_speedup: int = 1
    """As in `NodeConfig`."""


class ControlLoop:
    """A control loop of the leader: queues work when objects change, and writes to the store."""

    owner = ""
    """Prefix of the names of its writes and timers, and name of its random numbers."""

    def __init__(self, leadership: Leadership) -> None:
        self._store, self._out = leadership.store, leadership.out
        self._epoch, self._rules = leadership.epoch, leadership.rules
        self._entropy = leadership.entropy.fork(self.owner)
        self._long_timer_speedup = leadership.long_timer_speedup

    def start(self) -> None:
        """Check the whole store, and queue the work that it requires."""

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """React to the changes of one committed entry."""

    def on_timer(self, name: str) -> None:
        """React to a timer that this loop has set."""
        raise AssertionError(f"unknown timer {name}")

    def stop(self) -> None:
        """Cancel all timers, because leadership is lost."""

    def _key(self, name: str) -> TimerKey:
        return TimerKey(self.owner, self._epoch, name)


class StagedLoop(ControlLoop):
    """A control loop whose work is divided into stages, which wait for one write after another."""

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._waiting: dict[str, None] = {}
        self._current: Write | None = None
        self._stage = ""
        """The stage that the current write performs."""
        self.closed = False

    def perform(self, stage: str, batch: Batch) -> None:
        """Do the work of a stage, as far as the batch has room."""
        raise NotImplementedError

    def finished(self, stage: str) -> None:
        """React to the commit of the stage's changes: `add` the stages that still have work."""

    @property
    def is_idle(self) -> bool:
        """True if no write is queued or in flight."""
        return self._current is None and not self._waiting

    def add(self, stage: str) -> None:
        """Queue a stage. Adding it again before it has run changes nothing."""
        if not self.closed:
            self._waiting[stage] = None
            self._next()

    def stop(self) -> None:
        """Drop all queued stages, because leadership is lost."""
        self.closed = True
        self._waiting.clear()

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Continue with the next stage, after the current write is committed or refused."""
        assert self._current is write, "one write at a time"
        self._current = None
        if isinstance(outcome.error, Unavailable):
            self.closed = True
            self._waiting.clear()
        if not self.closed:
            self.finished(self._stage)
            self._next()

    def _next(self) -> None:
        if self._current is None and self._waiting:
            self._stage = next(iter(self._waiting))
            del self._waiting[self._stage]
            self._current = NamedWrite(f"{self.owner}.{self._stage}", self._perform)
            self._store.update(self._current, self)

    def _perform(self, tx: Tx) -> None:
        if not self.closed:
            self.perform(self._stage, Batch(tx))
