"""Merges the entries that managers apply into one sequence of committed entries.

    manager 1's store ──tap──┐                    ┌─> on_applied (every manager, every entry)
    manager 2's store ──tap──┼──> CommittedStream ┤
    manager 3's store ──tap──┘                    └─> on_committed (each entry once, in order)

The first manager that applies an entry reports its changes. The other managers apply the same ones
(`raft/safety.py` checks that), so they are passed to `on_applied` only.

`--force-new-cluster` makes one manager continue alone, with the entries that it knows to be
committed. Entries that only other managers had applied are undone: listeners get the reverse of
their changes, the newest first.

A manager that installs a snapshot skips entries. Another manager has applied them, because a
snapshot contains only applied entries.

Invariants:
    I1. `on_committed` sees increasing indexes in spite of crashes, except after
        `force_new_cluster`.
    I2. Taps read stores and never write.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import TypeAlias

from simswarm.swarm.store import Change, Created, Deleted, Store, Updated

KEPT = 10_000
"""Maximum number of entries kept to be undone. Only entries that some manager hasn't applied are
kept."""
SPARE_ENTRIES = 64
"""Number of entries that may be kept without need, so that deleting them is rarely attempted."""


AppliedListener: TypeAlias = Callable[[str, Sequence[Change], int], None]
"""Receives a manager's name, and the changes and the index of an entry that it has applied."""
CommittedListener: TypeAlias = Callable[[Sequence[Change], int], None]
"""Receives the changes and the index of an entry that a manager was the first to apply."""


class StoreTap:
    """Watches one manager's store."""

    def __init__(self, manager: str, store: Store, stream: CommittedStream) -> None:
        self._manager = manager
        self._store = store
        self._stream = stream

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Pass on the changes of one entry, or of a snapshot."""
        if self._store.restoring:
            self._stream.knows(self._manager, index)
        else:
            self._stream.applied(self._manager, changes, index)


class CommittedStream:
    """Turns the entries that all managers apply into the sequence of committed entries."""

    def __init__(self) -> None:
        self.index = 0
        self._each: list[AppliedListener] = []
        self._committed: list[CommittedListener] = []
        self._known: dict[str, int] = {}
        """Last index that each manager has applied, also of managers that are down."""
        self._recent: deque[tuple[int, Sequence[Change]]] = deque()
        """Entries that some manager hasn't applied yet, and a few more."""
        self._prune_at = SPARE_ENTRIES
        self._followed: dict[str, None] | None = None
        """After `--force-new-cluster`: the members of the new group. None: all managers."""

    def attach(self, manager: str, store: Store) -> None:
        """Follow a manager that has just booted."""
        self.knows(manager, store.index)
        store.watch(StoreTap(manager, store, self))

    def on_each(self, listener: AppliedListener) -> None:
        """Pass every entry that any manager applies to this listener."""
        self._each.append(listener)

    def on_first(self, listener: CommittedListener) -> None:
        """Pass every committed entry to this listener once."""
        self._committed.append(listener)

    def follows(self, manager: str) -> bool:
        """Return True if the manager belongs to the group that is followed."""
        return self._followed is None or manager in self._followed

    def follow(self, manager: str, members: Sequence[str]) -> None:
        """Follow a manager that has joined these members, unless they belong to the abandoned
        group."""
        if self._followed is None:
            return
        if all(member in self._followed for member in members):
            self._followed[manager] = None
        else:
            self._followed.pop(manager, None)

    def knows(self, manager: str, index: int) -> None:
        """Record the last entry that a manager has applied."""
        self._known[manager] = index

    def forget(self, manager: str) -> None:
        """Forget a manager that was demoted."""
        self._known.pop(manager, None)

    def applied(self, manager: str, changes: Sequence[Change], index: int) -> None:
        if not self.follows(manager):
            return
        self._known[manager] = index
        for each in self._each:
            each(manager, changes, index)
        if index > self.index:
            self.index = index
            self._recent.append((index, changes))
            if len(self._recent) > self._prune_at:
                self._prune()
            for first in self._committed:
                first(changes, index)

    def force_new_cluster(self, manager: str, index: int) -> None:
        """Let one manager continue alone from this entry on, and undo what only the others have
        applied."""
        while self._recent and self._recent[-1][0] > index:
            _, changes = self._recent.pop()
            inverse = [_inverse(change) for change in reversed(changes)]
            for first in self._committed:
                first(inverse, index)
        self.index = index
        self._followed = {manager: None}
        self._known = {manager: index}

    def start_over(self) -> bool:
        """Expect the first entry of a new swarm. False: the old one still has managers."""
        if self._known:
            return False
        self.index, self._followed = 0, None
        self._recent.clear()
        return True

    def _prune(self) -> None:
        everywhere = min(self._known.values())
        while self._recent and (self._recent[0][0] <= everywhere or len(self._recent) > KEPT):
            self._recent.popleft()
        self._prune_at = 2 * len(self._recent) + SPARE_ENTRIES


def _inverse(change: Change) -> Change:
    match change:
        case Created(new):
            return Deleted(new)
        case Updated(new, old):
            return Updated(old, new)
        case Deleted(old):
            return Created(old)
