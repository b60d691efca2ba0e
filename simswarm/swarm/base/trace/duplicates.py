"""Drops the records of committed changes that two leaders have recorded.

The leader records committed changes of objects. A new leader can't know which of the last changes
the former one recorded before it crashed, so it records them again.
"""

from __future__ import annotations

from typing import get_args

from simswarm.swarm.base.trace.committed import CommittedRecord
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.nodes import ManagerSwitched
from simswarm.swarm.base.trace.record import TraceRecord

_RELEVANT = frozenset((*get_args(CommittedRecord), NewClusterForced, ManagerSwitched))
"""The classes that the filter looks at. One lookup is faster than trying each of them."""


class DuplicateFilter:
    """Detects records of committed changes that an earlier leader has recorded already."""

    def __init__(self) -> None:
        self._index = 0
        self._seen: set[CommittedRecord] = set()

    def is_duplicate(self, record: TraceRecord) -> bool:
        """Return True if a record was seen before. Call it for each, before it gets its origin."""
        if type(record) not in _RELEVANT:
            return False
        if isinstance(record, CommittedRecord):
            if record.index > self._index:
                self._index = record.index
                self._seen = set()
            elif record.index < self._index or record in self._seen:
                return True
            self._seen.add(record)
            return False
        match record:
            case NewClusterForced() | ManagerSwitched(members=()):
                # New entries get the indexes of lost ones, or of those of an earlier swarm.
                self._index = 0
                self._seen = set()
        return False
