"""Trace records: observations with their time and node.

One record is (t, node, kind, fields). `t` is in nanoseconds since the swarm was up, and is printed
in seconds with nine digits. Plots, viewer, notebooks and most checkers only read the trace.

The leader records committed changes of objects. A new leader can't know which of the last changes
the former one recorded before it crashed, so it records them again. `DuplicateFilter` drops these
duplicates when the records of all nodes are merged.

Not here: trace files (`runner/results/bundle.py`), the digest (`sim/digest.py`).
"""

from __future__ import annotations

from typing import Any

import msgspec

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import Instant


class TraceRecord(msgspec.Struct, frozen=True, gc=False):
    """One observation."""

    t: Instant
    node: str
    kind: str
    names: tuple[str, ...]
    """Names of the fields. Records with the same names share one tuple, to save memory."""
    values: tuple[Field, ...]

    @property
    def fields(self) -> tuple[tuple[str, Field], ...]:
        """Names and values, in the order in which they were recorded."""
        return tuple(zip(self.names, self.values, strict=True))

    def get(self, name: str, default: Any = None) -> Any:
        """Return the value of a field, or the default if the record has no such field."""
        names = self.names
        return self.values[names.index(name)] if name in names else default

    def line(self) -> bytes:
        """Return the record as a JSON object without a newline; `t` in seconds, nine digits."""
        seconds, rest = divmod(abs(self.t), 1_000_000_000)
        sign = "-" if self.t < 0 else ""
        head = f'{{"t":{sign}{seconds}.{rest:09d},"node":'.encode()
        body = msgspec.json.encode({"kind": self.kind} | dict(self.fields))
        return head + msgspec.json.encode(self.node) + b"," + body[1:]


_names: dict[tuple[str, ...], tuple[str, ...]] = {}


def record_of(
    t: Instant, node: str, kind: str, fields: tuple[tuple[str, Field], ...]
) -> TraceRecord:
    """Create a record that shares the tuple of its field names with others."""
    by_name = dict(fields)
    names = tuple(by_name)
    return TraceRecord(t, node, kind, _names.setdefault(names, names), tuple(by_name.values()))


COMMITTED_KINDS = frozenset(
    {
        "task.state",
        "task.message",
        "task.removed",
        "node.state",
        "node.availability",
        "node.role",
        "node.removed",
        "service.spec",
        "service.update",
    }
)
"""Kinds recorded when a log entry is applied; their last field is the entry's `index`."""

FORCED_NEW_CLUSTER = "raft.alone"
"""A manager was restarted with `--force-new-cluster`: the log continues at a lower index."""


class DuplicateFilter:
    """Detects records of committed changes that an earlier leader has recorded already."""

    def __init__(self) -> None:
        self._index = 0
        self._seen: dict[tuple[str, tuple[tuple[str, Field], ...]], None] = {}

    def is_duplicate(self, kind: str, fields: tuple[tuple[str, Field], ...]) -> bool:
        """True if this record was seen before. Call it for each record, in order."""
        if kind == FORCED_NEW_CLUSTER or (kind == "node.manager" and ("members", ()) in fields):
            # New entries get the indexes of lost ones, or of those of an earlier swarm.
            self._index, self._seen = 0, {}
        if kind not in COMMITTED_KINDS or not fields:
            return False
        name, index = fields[-1]
        if name != "index" or not isinstance(index, int):
            return False
        record = (kind, fields)
        if index > self._index:
            self._index = index
            self._seen = {record: None}
            return False
        if index < self._index:
            return True
        known = len(self._seen)
        self._seen[record] = None
        return len(self._seen) == known
