"""The store of one manager: replicated tables behind a queue of writes.

    update(write) → queue → [leading, nothing in flight] → write(tx) → changes → proposer
    committed entry (anywhere) → apply(changes) → tables change → watchers notified → next write

Invariants:
    I1. Only `apply` changes tables, on leader and followers alike.
    I2. At most one proposal is in flight; a write runs on the newest committed state.
    I3. Every write ends in exactly one `Outcome`, which its owner, if any, is told.
    I4. Tables at equal index are equal on all managers.
    I5. A restored state replaces the old one within one call: nobody sees a part of either.
    I6. A write runs once, and never inside another write or `apply`: one that is queued from there
        runs later.

Source: swarmkit manager/state/store/memory.go; its update lock is a FIFO queue here.
Not here: the encoding of changes, and Raft (`manager/replica.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol

from simswarm.swarm.base.errors import SimswarmError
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
    """A named function of committed state: a `NamedWrite`, or an object of its own."""

    @property
    def name(self) -> str:
        """The name in the trace: `owner.action`."""

    def __call__(self, tx: Tx) -> None:
        """Read and change objects; raise a `SimswarmError` to drop the transaction."""


class NamedWrite(NamedTuple):
    """A function as a write."""

    name: str
    change: Callable[[Tx], object]

    def __call__(self, tx: Tx) -> None:
        self.change(tx)


class Outcome(Value, frozen=True):
    """The result of a write. `error` None: committed at `index`, or there was nothing to change."""

    error: SimswarmError | None
    index: int


class WriteOwner(Protocol):
    """A component that is told the outcome of its writes."""

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Handle the outcome: the write is committed and applied, or was refused."""


class Proposer(Protocol):
    """Replicates changes until they are committed: Raft, or a fake in tests.

    `propose` starts replication. It ends, perhaps much later, with `Store.apply` and
    `Store.finish`, or with `Store.refuse`. If replication can't even start, it ends within the
    call, with `Store.drop`.
    """

    def can_propose(self) -> bool:
        """True if this manager leads and its tables contain everything committed before."""

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        """Start to replicate one write's changes."""

    def commit_index(self) -> int:
        """Return the newest committed index."""


class Watcher(Protocol):
    """A control loop or observer that is notified of changes."""

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Handle one entry's changes, after they are applied. May queue writes; must not apply."""


class Store:
    """Tables, watchers and the write queue of one manager."""

    def __init__(self, proposer: Proposer, clock: Callable[[], Now]) -> None:
        """Create an empty store; `clock` returns the time of the current step (`Outbox.now`)."""
        self._proposer = proposer
        self._clock = clock
        self._tables = Tables()
        self.watchers: tuple[Watcher, ...] = ()
        """The registered watchers, in order."""
        self._queue: deque[tuple[Write, WriteOwner | None]] = deque()
        self._in_flight: tuple[Write, WriteOwner | None] | None = None
        self._in_flight_since: Instant = 0
        self._pumping = False
        self.index = 0
        self.restoring = False
        """True while watchers are notified of a restored state, which skips entries."""

    def get(self, kind: type[T], id: str) -> T | None:
        """Return the committed object with this id, or None."""
        return self._tables.get(kind, id)

    def find(self, kind: type[T], selector: Selector = None) -> list[T]:
        """Return the committed objects that match a selector, in order of id."""
        return self._tables.find(kind, selector)

    def watch(self, watcher: Watcher) -> None:
        """Notify this watcher of changes from now on, after those registered before it."""
        self.watchers += (watcher,)

    def unwatch(self, watcher: Watcher) -> None:
        """Stop notifying this watcher."""
        place = self.watchers.index(watcher)
        self.watchers = self.watchers[:place] + self.watchers[place + 1 :]

    def is_wedged(self) -> bool:
        """True if a write in flight has blocked all others for longer than `WEDGE_TIMEOUT`."""
        if self._in_flight is None:
            return False
        return self._clock().mono - self._in_flight_since > WEDGE_TIMEOUT

    def update(self, write: Write, owner: WriteOwner | None = None) -> None:
        """Queue a write. It runs after the ones before it, on the state committed by then."""
        self._queue.append((write, owner))
        self.pump()

    def pump(self) -> None:
        """Run queued writes until one is in flight. Call this whenever that may have become
        possible.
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
            except SimswarmError as error:
                self._tell(write, owner, Outcome(error, self.index))
                continue
            if not tx.changes:
                self._tell(write, owner, Outcome(None, self.index))
                continue
            self._in_flight = (write, owner)
            self._in_flight_since = now.mono
            self._proposer.propose(write.name, tx.changes)
        self._pumping = False

    def apply(self, changes: Sequence[ObjectChange], index: int) -> None:
        """Apply one committed entry's changes to the tables and notify the watchers."""
        assert index > self.index, "entries are applied in order, once"
        published: list[Change] = []
        for change in changes:
            if type(change) is Put:
                item = change.object
                old = self._tables.table(type(item)).put(item)
                published.append(Created(item) if old is None else Updated(item, old))
            elif type(change) is Remove:
                gone = self._tables.table(KINDS[change.kind]).remove(change.id)
                if gone is not None:
                    published.append(Deleted(gone))
        self.index = index
        if published:
            self._publish(published, index)

    def _publish(self, changes: Sequence[Change], index: int) -> None:
        # All watchers see this entry before any write runs on it.
        pumping, self._pumping = self._pumping, True
        for watcher in self.watchers:
            watcher.on_changes(changes, index)
        self._pumping = pumping
        self.pump()

    def finish(self) -> None:
        """End the write in flight, which is committed and applied: tell its owner, run the next."""
        self._end(None)
        self.pump()

    def drop(self, error: SimswarmError) -> None:
        """End the write in flight with an error, because its replication could not start.

        Call this only within `Proposer.propose`; the next write runs when that returns.
        """
        assert self._pumping, "later it may be committed already: see `refuse`"
        self._end(error)

    def _end(self, error: SimswarmError | None) -> None:
        assert self._in_flight is not None
        (write, owner), self._in_flight = self._in_flight, None
        self._tell(write, owner, Outcome(error, self.index))

    def refuse(self, error: SimswarmError) -> None:
        """End every queued write and the one in flight with an error, because leadership is lost.

        The one in flight may still be committed later, and is then applied as on any follower.
        Writes that owners queue in response wait until this manager can propose again.
        """
        refused = [self._in_flight] if self._in_flight is not None else []
        refused.extend(self._queue)
        self._in_flight = None
        self._queue.clear()
        for write, owner in refused:
            self._tell(write, owner, Outcome(error, self.index))

    def capture(self) -> tuple[int, tuple[Mapping[str, StoredObject], ...]]:
        """Return the index and an immutable view of all rows, in O(1)."""
        captured = tuple(self._tables.table(kind).capture() for kind in KINDS.values())
        return self.index, captured

    def restore(self, objects: Sequence[StoredObject], index: int) -> None:
        """Replace all tables by these objects, the state after the entry at `index`.

        Watchers are notified of the difference as if it were one entry's; `restoring` is true
        meanwhile.
        """
        assert index > self.index, "only what is newer replaces the tables"
        assert self._in_flight is None, "a leader's state is never replaced"
        before, self._tables = self._tables, Tables()
        for item in objects:
            self._tables.table(type(item)).put(item)
        self.index = index
        changes = self._tables.since(before) if self.watchers else ()
        if changes:
            self.restoring = True
            self._publish(changes, index)
            self.restoring = False

    def check_invariants(self) -> None:
        """Assert what must hold between steps. Walks all tables, so use it only in tests."""
        assert not self._pumping
        assert not (self._queue and self._in_flight is None and self._proposer.can_propose())
        self._tables.check_invariants()

    @staticmethod
    def _tell(write: Write, owner: WriteOwner | None, outcome: Outcome) -> None:
        if owner is not None:
            owner.on_outcome(write, outcome)
