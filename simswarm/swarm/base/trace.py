"""Trace records: the events of a run, each with its time and node.

One record is (t, node, kind, fields). `t` is in seconds since the swarm was up, and `t_ns` is the
exact time. Plots, viewer, notebooks and most checkers only read the trace.

The leader records committed changes of objects. A new leader can't know which of the last changes
the former one recorded before it crashed, so it records them again. `DuplicateFilter` drops these
duplicates when the records of all nodes are merged.

Kinds and fields are declared in `trace_schema.py`. Trace files are written by
`runner/results/bundle.py`, and the digest is computed in `sim/digest.py`.
"""

from __future__ import annotations

from typing import Any

import msgspec

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace_schema import (
    ALL_FIELDS,
    COMMITTED_KINDS,
    FIELDS,
    TraceSchemaError,
    check_fields,
    explain_invalid_read,
)


class TraceRecord(msgspec.Struct, frozen=True, gc=False):
    """One event in the trace of a run."""

    t_ns: Instant
    """The same time as `t`, in whole nanoseconds."""
    node: str
    kind: str
    names: tuple[str, ...]
    """Names of the fields. Records with the same names share one tuple, to save memory."""
    values: tuple[Field, ...]

    @property
    def t(self) -> float:
        """The time of the event, in seconds since time 0."""
        return self.t_ns / 1e9

    @property
    def fields(self) -> tuple[tuple[str, Field], ...]:
        """Names and values, in the order in which they were recorded."""
        return tuple(zip(self.names, self.values, strict=True))

    def get(self, name: str, default: Any = ...) -> Any:
        """Return the value of a field, in the unit that it has in a trace file.

        Args:
            name: A field that `docs/trace-format.md` lists.
            default: The result if the record has no such field. Pass it to read records of several
                kinds. Without it, an absent field of the record's own kind gives None.

        Raises:
            LookupError: The record's kind doesn't declare the field or, with a default, no kind
                declares it.
        """
        names = self.names
        if name in names:
            return self.values[names.index(name)]
        has_default = default is not ...
        if name not in (ALL_FIELDS if has_default else FIELDS[self.kind]):
            raise TraceSchemaError(explain_invalid_read(self.kind, name, has_default=has_default))
        return default if has_default else None

    def line(self) -> bytes:
        """Serialize the record as one line of JSON, without a trailing newline.

        The timestamp `t` is written in seconds, with nine decimal places.
        """
        seconds, rest = divmod(abs(self.t_ns), 1_000_000_000)
        sign = "-" if self.t_ns < 0 else ""
        head = f'{{"t":{sign}{seconds}.{rest:09d},"node":'.encode()
        body = msgspec.json.encode({"kind": self.kind} | dict(self.fields))
        return head + msgspec.json.encode(self.node) + b"," + body[1:]


def create_trace_record(
    t: Instant, node: str, kind: str, fields: tuple[tuple[str, Field], ...]
) -> TraceRecord:
    """Create a trace record, after validating its kind and field names against the schema.

    Records with the same field names share one tuple of names, to save memory.

    Raises:
        TraceSchemaError: The kind or a field is not declared.
    """
    by_name = dict(fields)
    names = check_fields(kind, tuple(by_name))
    return TraceRecord(t, node, kind, names, tuple(by_name.values()))


FORCED_NEW_CLUSTER = "raft.alone"
"""A manager was restarted with `--force-new-cluster`: the log continues at a lower index."""
BACKED_UP = "disk.backup"
"""A manager's swarm directory was copied."""
RESTORED = "disk.restore"
"""A manager's swarm directory was replaced by an earlier copy."""


class DuplicateFilter:
    """Detects records of committed changes that an earlier leader has recorded already."""

    def __init__(self) -> None:
        self._index = 0
        self._seen: dict[tuple[str, tuple[tuple[str, Field], ...]], None] = {}

    def is_duplicate(self, kind: str, fields: tuple[tuple[str, Field], ...]) -> bool:
        """Return True if this record was seen before. Call it for each record, in order."""
        if kind == FORCED_NEW_CLUSTER or (kind == "node.manager" and ("members", ()) in fields):
            # New entries get the indexes of lost ones, or of those of an earlier swarm.
            self._index = 0
            self._seen = {}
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
