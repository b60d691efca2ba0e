"""Interns equal objects across the nodes of a large simulated swarm, to save memory.

Every manager decodes its own copy of each log entry and task, and every decoded task has its own
copy of the service's spec. In one process that is the greater part of a large swarm's memory.

Invariants:
    I1. A node gets an object from the pool only in exchange for an equal one that it has decoded
        or built itself. So no decoding is skipped, and a run is the same with and without the pool.
    I2. A pool belongs to one world, and holds a bounded number of objects.

`runner/stepper.py` decides whether a world uses the pool.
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
    """An LRU cache of interned objects."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._objects: OrderedDict[Hashable, Any] = OrderedDict()

    def intern(self, key: Hashable, value: T) -> T:
        """Return the object cached under `key` if it equals `value`; otherwise return `value`."""
        cached: T = self._objects.setdefault(key, value)
        self._objects.move_to_end(key)
        if len(self._objects) > self._limit:
            self._objects.popitem(last=False)
        return cached if cached == value else value


class ObjectPool:
    """Deduplicates equal objects across simulated nodes. It is disabled until `is_on` is set."""

    def __init__(self) -> None:
        self.is_on = False
        self._proposals = _RecentObjects(RECENT_WRITES)
        self._encoded = _RecentObjects(RECENT_WRITES)
        self._task_parts = _RecentObjects(TASK_PARTS)

    def share(self, value: T) -> T:
        """Return an equal value whose large parts are shared with other nodes."""
        return cast("T", self._intern_nested_values(value)) if self.is_on else value

    def _intern_nested_values(self, value: object) -> object:
        match value:
            case bytes():  # a log entry's data, or a snapshot
                return self._encoded.intern(value, value)
            case Proposal():
                return self._proposals.intern(value.request, value)
            case AppendEntries():
                entries = (replace(entry, data=self.share(entry.data)) for entry in value.entries)
                return replace(value, entries=tuple(entries))
            case Assignments():
                return replace(
                    value, changes=tuple(map(self._intern_assignment_parts, value.changes))
                )
        return value

    def _intern_assignment_parts(self, change: AssignmentChange) -> AssignmentChange:
        if not isinstance(change, AssignTask):
            return change
        parts = {}
        for field in ("spec", "service_id", "service_name", "node_id"):
            part = getattr(change.task, field)
            parts[field] = self._task_parts.intern(part, part)
        return AssignTask(replace(change.task, **parts))
