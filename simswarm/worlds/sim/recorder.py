"""The trace of a simulation: records of observations and faults, with times relative to t = 0.

Records from before the origin (t = 0, when the scenario starts) are buffered until `mark_origin` is
called, and then get negative times; later records are stamped and passed on at once. `move_origin`
shifts their times, for a scenario that starts only when its stacks have converged.

Invariants:
    I1. Records of the kinds in `FULL_ONLY` are kept only at level `full`. They aren't part of the
        trace digest, which is therefore the same at every level.
    I2. Sinks see records in the order of the trace.
    I3. Each committed change is in the trace once, even if several leaders recorded it.

The execution digest is computed in `digest.py`; `runner/results/bundle.py` writes trace files.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Literal, NamedTuple, Protocol

from msgspec.structs import replace

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import DuplicateFilter, TraceRecord, create_trace_record
from simswarm.swarm.base.trace_schema import FULL_ONLY, check_fields
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.trace_store import TraceStore

Level = Literal["normal", "full"]
Fields = tuple[tuple[str, Field], ...]


class RecordSink(Protocol):
    """A listener that is notified of every new trace record."""

    def on_record(self, record: TraceRecord) -> None:
        """Called when a record was added to the trace."""
        ...


class _BufferedRecord(NamedTuple):
    at: Instant
    node: str
    kind: str
    fields: Fields


class Recorder:
    """Collects the trace records of one simulation."""

    def __init__(self, env: SimEnvironment, level: Level, sinks: Sequence[RecordSink]) -> None:
        self._env = env
        self._keeps_all = level == "full"
        self._buffer: list[_BufferedRecord] = []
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
            self._buffer.append(_BufferedRecord(self._env.now, node, kind, fields))
        else:
            self._store_and_publish(
                create_trace_record(self._env.now - self.origin, node, kind, fields)
            )

    def get_buffered_records(self, kind: str) -> list[TraceRecord]:
        """Return the records of one kind that are buffered until t = 0, with kernel timestamps."""
        return [create_trace_record(*entry) for entry in self._buffer if entry.kind == kind]

    def mark_origin(self) -> None:
        """Set the current time as t = 0."""
        assert self.origin is None, "the time origin (t = 0) has already been set"
        self.origin = self._env.now
        buffered = self._buffer
        self._buffer = []
        for at, node, kind, fields in buffered:
            self._store_and_publish(create_trace_record(at - self.origin, node, kind, fields))

    def move_origin(self, delay: Duration) -> None:
        """Move t = 0 later by `delay` and shift the existing records. Sinks aren't notified."""
        assert self.origin is not None, "the time origin (t = 0) has not been set yet"
        self.origin += delay
        earlier = self.records
        self.records = TraceStore()
        for record in earlier:
            self.records.append(replace(record, t_ns=record.t_ns - delay))

    def _store_and_publish(self, record: TraceRecord) -> None:
        self.records.append(record)
        for sink in self.sinks:
            sink.on_record(record)


def trace_digest(records: Iterable[TraceRecord]) -> str:
    """Return a hash of the trace, ignoring the record kinds that require full tracing."""
    digest = sha256()
    for record in records:
        if record.kind not in FULL_ONLY:
            digest.update(record.line())
            digest.update(b"\n")
    return "sha256:" + digest.hexdigest()
