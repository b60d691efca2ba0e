"""Passes the commits of this manager's store to the node's `docker events`.

Every manager reports from its own store. All see the same commits, but followers may lag.

Source: swarmkit manager/watchapi/watch.go, whose only client in Docker is the local engine.
The events are built and served in `node/events.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence

from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.store import Change


class EventFeed:
    """A store watcher that notifies the local Docker Engine of the commits that cause events."""

    def __init__(self) -> None:
        self._on_commit: Callable[[Sequence[Change]], None] | None = None
        self._kinds: Collection[type[StoredObject]] = ()

    def listen(
        self, kinds: Collection[type[StoredObject]], on_commit: Callable[[Sequence[Change]], None]
    ) -> None:
        """Register the callback for each commit that changes an object of one of these kinds."""
        self._on_commit = on_commit
        self._kinds = kinds

    def shutdown(self) -> None:
        """Stop notifying the engine, because this node stops being a manager."""
        self._on_commit = None

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        if self._on_commit is None:
            return
        for change in changes:
            if type(change.object) in self._kinds:
                self._on_commit(changes)
                return
