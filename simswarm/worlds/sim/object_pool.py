"""Let the nodes of a large simulated swarm share equal objects, to save memory.

Every manager decodes its own copy of each log entry and task, and every decoded task has its own
copy of the service's spec. In one process that is the greater part of a large swarm's memory.

Invariants:
    I1. A node gets an object from the pool only in exchange for an equal one that it has decoded
        or built itself. So no decoding is skipped, and a run is the same with and without the pool.
    I2. A pool belongs to one world, and holds a bounded number of objects.

Not here: the choice of the worlds that use it (`runner/runner.py`).
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Hashable
from typing import Any, TypeVar, cast

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import AppendEntries
from simswarm.swarm.wire.codec import Proposal
from simswarm.swarm.wire.dispatcher import AssignmentChange, Assignments, AssignTask

T = TypeVar("T")

RECENT_WRITES = 256
"""Number of proposals, and of their encoded forms, that are kept for managers that lag behind."""
TASK_PARTS = 16_384
"""Number of specs, names and ids that are kept for the tasks that workers receive."""


class _RecentObjects:
    """The objects that were used last, by key."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._objects: OrderedDict[Hashable, Any] = OrderedDict()

    def exchange(self, key: Hashable, value: T) -> T:
        """Return the object that is kept under `key` if it equals `value`, else `value`."""
        kept: T = self._objects.setdefault(key, value)
        self._objects.move_to_end(key)
        if len(self._objects) > self._limit:
            self._objects.popitem(last=False)
        return kept if kept == value else value


class ObjectPool:
    """The objects that the nodes of one world share. It does nothing until `is_on` is set."""

    def __init__(self) -> None:
        self.is_on = False
        self._proposals = _RecentObjects(RECENT_WRITES)
        self._encoded = _RecentObjects(RECENT_WRITES)
        self._task_parts = _RecentObjects(TASK_PARTS)

    def share(self, value: T) -> T:
        """Return an equal value whose large parts are those that other nodes hold already."""
        return cast("T", self._shared(value)) if self.is_on else value

    def _shared(self, value: object) -> object:
        match value:
            case bytes():  # a log entry's data, or a snapshot
                return self._encoded.exchange(value, value)
            case Proposal():
                return self._proposals.exchange(value.request, value)
            case AppendEntries():
                entries = (replace(entry, data=self.share(entry.data)) for entry in value.entries)
                return replace(value, entries=tuple(entries))
            case Assignments():
                return replace(value, changes=tuple(map(self._shared_assignment, value.changes)))
        return value

    def _shared_assignment(self, change: AssignmentChange) -> AssignmentChange:
        if not isinstance(change, AssignTask):
            return change
        parts = {}
        for field in ("spec", "service_id", "service_name", "node_id"):
            part = getattr(change.task, field)
            parts[field] = self._task_parts.exchange(part, part)
        return AssignTask(replace(change.task, **parts))
