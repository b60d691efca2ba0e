"""The trace of a simulation: records of observations and faults, with times relative to t = 0.

Records from before the origin (t = 0, when the scenario starts) are buffered until `mark_origin` is
called, and then get negative times; later records are stamped and passed on at once. `move_origin`
dates them anew, for a scenario that starts only when its stacks have converged.

Invariants:
    I1. Records of the kinds in `FULL_ONLY` are kept only at level `full`. They aren't part of the
        trace digest, which is therefore the same at every level.
    I2. Sinks see records in the order of the trace.
    I3. Each committed change is in the trace once, even if several leaders recorded it.

Not here: the digest of the execution (`digest.py`), trace files (`runner/results/bundle.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Literal, NamedTuple, Protocol

from msgspec.structs import replace

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import DuplicateFilter, TraceRecord, record_of
from simswarm.swarm.base.trace_schema import FULL_ONLY, check_fields
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.trace_store import TraceStore

Level = Literal["normal", "full"]
Fields = tuple[tuple[str, Field], ...]


class RecordSink(Protocol):
    """Receives every record."""

    def on_record(self, record: TraceRecord) -> None:
        """Called when a record was added to the trace."""
        ...


class _Buffered(NamedTuple):
    at: Instant
    node: str
    kind: str
    fields: Fields


class Recorder:
    """The trace of one simulation."""

    def __init__(self, env: SimEnvironment, level: Level, sinks: Sequence[RecordSink]) -> None:
        self._env = env
        self._keeps_all = level == "full"
        self._buffer: list[_Buffered] = []
        self._duplicates = DuplicateFilter()
        self.origin: Instant | None = None
        """The kernel's time at t = 0; None until it is marked."""
        self.records = TraceStore()
        self.sinks = sinks

    def record(self, node: str, kind: str, fields: Fields) -> None:
        """Add a record with the current time.

        Raises:
            TraceSchemaError: the kind or a field is not declared, even if the record isn't kept.
        """
        is_omitted = not self._keeps_all and kind in FULL_ONLY
        if is_omitted or self._duplicates.is_duplicate(kind, fields):
            check_fields(kind, tuple(dict(fields)))
        elif self.origin is None:
            check_fields(kind, tuple(dict(fields)))
            self._buffer.append(_Buffered(self._env.now, node, kind, fields))
        else:
            self._keep(record_of(self._env.now - self.origin, node, kind, fields))

    def buffered(self, kind: str) -> list[TraceRecord]:
        """Return the records of a kind that wait for t = 0, with the kernel's times."""
        return [record_of(*one) for one in self._buffer if one.kind == kind]

    def mark_origin(self) -> None:
        """Set the current time as t = 0."""
        assert self.origin is None, "t = 0 is marked once"
        self.origin = self._env.now
        buffered, self._buffer = self._buffer, []
        for at, node, kind, fields in buffered:
            self._keep(record_of(at - self.origin, node, kind, fields))

    def move_origin(self, delay: Duration) -> None:
        """Move t = 0 to a later time, and date the records so far anew. Sinks aren't told."""
        assert self.origin is not None, "t = 0 has not been marked yet"
        self.origin += delay
        earlier, self.records = self.records, TraceStore()
        for record in earlier:
            self.records.append(replace(record, t=record.t - delay))

    def _keep(self, record: TraceRecord) -> None:
        self.records.append(record)
        for sink in self.sinks:
            sink.on_record(record)


def trace_digest(records: Iterable[TraceRecord]) -> str:
    """Return the digest of a trace's lines, without the kinds that only a full trace contains."""
    digest = sha256()
    for record in records:
        if record.kind not in FULL_ONLY:
            digest.update(record.line())
            digest.update(b"\n")
    return "sha256:" + digest.hexdigest()
