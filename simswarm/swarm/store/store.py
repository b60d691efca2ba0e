"""One manager's replica of the object store, with a queue that serializes writes.

    update(write) → queue → [leading, nothing in flight] → write(tx) → changes → proposer
    committed entry (anywhere) → apply(changes) → tables change → watchers notified → next write

Invariants:
    I1. Only `apply` changes tables, on leader and followers alike.
    I2. At most one proposal is in flight; a write runs on the newest committed state.
    I3. Every write ends in exactly one `Outcome`, which is passed to its owner, if it has one.
    I4. Tables at equal index are equal on all managers.
    I5. A restored state replaces the old one atomically: no reader sees a mix of both.
    I6. A write runs once, and never inside another write or `apply`: one that is queued from there
        runs later.

Source: swarmkit manager/state/store/memory.go; its update lock is a FIFO queue here.

`manager/replica.py` encodes the changes and replicates them with Raft.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from simswarm.swarm.base.errors import SimswarmError, StrategyError
from simswarm.swarm.base.time import Instant, Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.defaults import WEDGE_TIMEOUT
from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.store.changes import (
    Change,
    Created,
    Deleted,
    ObjectChange,
    Put,
    Remove,
    Updated,
)
from simswarm.swarm.store.tables import KINDS, Selector, T, Tables, Tx


class Write(Protocol):
    """A named transaction function, which `Store.update` runs on the committed state.

    It is called with a `Tx`, and may raise a `SimswarmError` to abort the transaction. Use
    `NamedWrite` to wrap a plain function.
    """

    @property
    def name(self) -> str:
        """The write's name in trace records, in the form `owner.action`."""

    def __call__(self, tx: Tx) -> None:
        """Read and modify objects in `tx`; raise a `SimswarmError` to abort the transaction."""


class NamedWrite(NamedTuple):
    """A `Write` that wraps a plain function.

    Attributes:
        name: The name of the write in the log, in the form `owner.action`.
        change: The function, which reads and modifies objects through the `Tx` it is given.
    """

    name: str
    change: Callable[[Tx], object]

    def __call__(self, tx: Tx) -> None:
        self.change(tx)


class Outcome(Value, frozen=True):
    """The result of a write.

    Attributes:
        error: The error that ended the write, or None if it was committed or changed nothing.
        index: The store's applied index when the write ended.
    """

    error: SimswarmError | None
    index: int


class WriteOutcomeListener(Protocol):
    """A component that is notified of the outcome of its writes."""

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Handle the result of a write, which was either committed and applied, or refused."""


class Proposer(Protocol):
    """The interface through which the store replicates changes: Raft, or a fake in tests.

    `propose` starts replication. It ends, perhaps much later, with `Store.apply` and
    `Store.finish`, or with `Store.refuse`. If replication can't even start, it ends within the
    call, with `Store.drop`.
    """

    def can_propose(self) -> bool:
        """Return True if this manager is the leader and has applied all earlier commits."""

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        """Start to replicate one write's changes."""

    def commit_index(self) -> int:
        """Return the newest committed index."""


class Watcher(Protocol):
    """A control loop or observer that is notified of changes."""

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Handle the changes of one log entry, after the store has applied them.

        The callback may queue writes, but must not call `Store.apply`.
        """


class Store:
    """One manager's replica of the object store: its tables, watchers and write queue."""

    def __init__(self, proposer: Proposer, clock: Callable[[], Now]) -> None:
        """Create an empty store.

        Args:
            proposer: The replication layer, with the methods `can_propose()`, `propose(name,
                changes)` and `commit_index()`. It must end each proposal by calling `apply` and
                `finish`, or `refuse`, or `drop`.
            clock: A function that returns the current monotonic and wall-clock time as a `Now`.
        """
        self._proposer = proposer
        self._clock = clock
        self._tables = Tables()
        self.watchers: tuple[Watcher, ...] = ()
        """The registered watchers, in order."""
        self._queue: deque[tuple[Write, WriteOutcomeListener | None]] = deque()
        self._in_flight: tuple[Write, WriteOutcomeListener | None] | None = None
        self._in_flight_since: Instant = 0
        self._pumping = False
        self.index = 0
        """The index of the last applied log entry."""
        self.restoring = False
        """True while watchers are notified of a restored state, which skips entries."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Return a committed object, or None if it doesn't exist.

        Args:
            kind: The object's class, such as `Task`.
            id: The object's id.
        """
        return self._tables.get(kind, id)

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the committed objects that match a selector, sorted by id.

        Args:
            kind: The objects' class, such as `Task`.
            selector: The result of a `by_*` function, or None for all objects of the class.
        """
        return self._tables.find(kind, selector)

    def watch(self, watcher: Watcher) -> None:
        """Register a watcher. Watchers are notified in the order of their registration.

        Args:
            watcher: An object whose `on_changes(changes, index)` is called after each applied entry
                that changes objects. It may queue writes, but must not call `apply`.
        """
        self.watchers += (watcher,)

    def unwatch(self, watcher: Watcher) -> None:
        """Unregister a watcher.

        Args:
            watcher: A watcher that was passed to `watch`.

        Raises:
            ValueError: The watcher is not registered.
        """
        position = self.watchers.index(watcher)
        self.watchers = self.watchers[:position] + self.watchers[position + 1 :]

    def is_wedged(self) -> bool:
        """Return True if one write has been in flight for longer than `WEDGE_TIMEOUT`."""
        if self._in_flight is None:
            return False
        return self._clock().mono - self._in_flight_since > WEDGE_TIMEOUT

    def update(self, write: Write, owner: WriteOutcomeListener | None = None) -> None:
        """Queue a write.

        The write runs on the latest committed state, after all earlier writes have ended.

        Args:
            write: The transaction function.
            owner: An object whose `on_outcome(write, outcome)` is called when the write ends, or
                None.
        """
        self._queue.append((write, owner))
        self.pump()

    def pump(self) -> None:
        """Run queued writes until one is in flight or the queue is empty.

        The caller must call this whenever the proposer becomes able to propose, for example after
        an election.
        """
        if self._pumping or not self._queue:
            return
        self._pumping = True
        while self._queue and self._in_flight is None and self._proposer.can_propose():
            write, owner = self._queue.popleft()
            now = self._clock()
            tx = Tx(self._tables, self._proposer.commit_index(), now)
            try:
                write(tx)
            except StrategyError:
                raise  # It ends the run, whereas other errors only refuse this write.
            except SimswarmError as error:
                self._notify_owner(write, owner, Outcome(error, self.index))
                continue
            if not tx.changes:
                self._notify_owner(write, owner, Outcome(None, self.index))
                continue
            self._in_flight = (write, owner)
            self._in_flight_since = now.mono
            self._proposer.propose(write.name, tx.changes)
        self._pumping = False

    def apply(self, changes: Sequence[ObjectChange], index: int) -> None:
        """Apply a committed log entry to the tables, and notify the watchers.

        Args:
            changes: The entry's changes, in order.
            index: The entry's index, which must be higher than `Store.index`.
        """
        assert index > self.index, "entries must be applied in order, and only once"
        published: list[Change] = []
        for change in changes:
            if type(change) is Put:
                item = change.object
                old = self._tables.table(type(item)).put(item)
                published.append(Created(item) if old is None else Updated(item, old))
            elif type(change) is Remove:
                removed = self._tables.table(KINDS[change.kind]).remove(change.id)
                if removed is not None:
                    published.append(Deleted(removed))
        self.index = index
        if published:
            self._notify_watchers(published, index)

    def _notify_watchers(self, changes: Sequence[Change], index: int) -> None:
        # All watchers see this entry before any write runs on it.
        pumping = self._pumping
        self._pumping = True
        for watcher in self.watchers:
            watcher.on_changes(changes, index)
        self._pumping = pumping
        self.pump()

    def finish(self) -> None:
        """Complete the in-flight write: notify its owner, and start the next queued write.

        Call this after `apply`.
        """
        self._complete_in_flight_write(None)
        self.pump()

    def drop(self, error: SimswarmError) -> None:
        """Fail the write in flight, because its replication could not start.

        Call this only from within `Proposer.propose`; the next write runs when that returns.

        Args:
            error: The error to report to the write's owner.
        """
        assert self._pumping, "drop() may only be called from Proposer.propose()"
        self._complete_in_flight_write(error)

    def _complete_in_flight_write(self, error: SimswarmError | None) -> None:
        assert self._in_flight is not None
        (write, owner) = self._in_flight
        self._in_flight = None
        self._notify_owner(write, owner, Outcome(error, self.index))

    def refuse(self, error: SimswarmError) -> None:
        """Fail the write in flight and all queued writes, because leadership is lost.

        The write in flight may still be committed later, and is then applied as on any follower.
        Writes that owners queue in response wait until this manager can propose again.

        Args:
            error: The error to report to the owners of the writes.
        """
        refused = [self._in_flight] if self._in_flight is not None else []
        refused.extend(self._queue)
        self._in_flight = None
        self._queue.clear()
        for write, owner in refused:
            self._notify_owner(write, owner, Outcome(error, self.index))

    def capture(self) -> tuple[int, tuple[Mapping[str, StoredObject], ...]]:
        """Return the applied index and a copy-on-write view of each table, in constant time."""
        captured = tuple(self._tables.table(kind).capture() for kind in KINDS.values())
        return self.index, captured

    def restore(self, objects: Sequence[StoredObject], index: int) -> None:
        """Replace all tables with the content of a snapshot. No write may be in flight.

        Watchers are notified of all differences as a single batch of changes. `restoring` is True
        during that notification.

        Args:
            objects: All objects of the snapshot.
            index: The snapshot's index, which must be higher than `Store.index`.
        """
        assert index > self.index, "the snapshot must be newer than the store"
        assert self._in_flight is None, "cannot restore while a write is in flight"
        before = self._tables
        self._tables = Tables()
        for item in objects:
            self._tables.table(type(item)).put(item)
        self.index = index
        changes = self._tables.since(before) if self.watchers else ()
        if changes:
            self.restoring = True
            self._notify_watchers(changes, index)
            self.restoring = False

    def check_invariants(self) -> None:
        """Assert the store's invariants. This scans all tables, so use it only in tests."""
        assert not self._pumping
        assert not (self._queue and self._in_flight is None and self._proposer.can_propose())
        self._tables.check_invariants()

    @staticmethod
    def _notify_owner(write: Write, owner: WriteOutcomeListener | None, outcome: Outcome) -> None:
        if owner is not None:
            owner.on_outcome(write, outcome)
