"""The trace of a simulation: records of observations and faults, with times relative to t = 0.

Records from before the origin (t = 0, when the scenario starts) are buffered until `mark_origin` is
called, and then get negative times; later records are stamped and passed on at once. `move_origin`
shifts their times, for a scenario that starts only when its stacks have converged.

Invariants:
    I1. Records that are `is_full_only` are kept only at level `full`. They aren't part of the
        trace digest, which is therefore the same at every level.
    I2. Sinks see records in the order of the trace.
    I3. Each committed change is in the trace once, even if several leaders recorded it.

The execution digest is computed in `digest.py`; `runner/results/bundle.py` writes trace files.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Literal, Protocol

from msgspec.structs import replace

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.duplicates import DuplicateFilter
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.trace_store import TraceStore

Level = Literal["normal", "full"]


class RecordSink(Protocol):
    """A listener that is notified of every new trace record."""

    def on_record(self, record: TraceRecord) -> None:
        """Called when a record was added to the trace."""
        ...


class Recorder:
    """Collects the trace records of one simulation."""

    def __init__(self, env: SimEnvironment, level: Level, sinks: Sequence[RecordSink]) -> None:
        self._env = env
        self._keeps_all = level == "full"
        self._buffer: list[TraceRecord] = []
        """The records before t = 0 is marked, with the kernel's times."""
        self._duplicates = DuplicateFilter()
        self.origin: Instant | None = None
        """The kernel's time at t = 0; None until it is marked."""
        self.records = TraceStore()
        self.sinks = sinks

    def record(self, node: str, record: TraceRecord) -> None:
        """Add a record, with the given node and the current time."""
        if (record.is_full_only and not self._keeps_all) or self._duplicates.is_duplicate(record):
            return
        if self.origin is None:
            self._buffer.append(replace(record, t_ns=self._env.now, node=node))
        else:
            self._store_and_publish(replace(record, t_ns=self._env.now - self.origin, node=node))

    def get_buffered_records(self, kind: type[TraceRecord]) -> list[TraceRecord]:
        """Return the records of one kind that are buffered until t = 0, with kernel timestamps."""
        return [record for record in self._buffer if isinstance(record, kind)]

    def mark_origin(self) -> None:
        """Set the current time as t = 0."""
        assert self.origin is None, "the time origin (t = 0) has already been set"
        self.origin = self._env.now
        buffered = self._buffer
        self._buffer = []
        for record in buffered:
            self._store_and_publish(replace(record, t_ns=record.t_ns - self.origin))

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
        if not record.is_full_only:
            digest.update(record.line())
            digest.update(b"\n")
    return "sha256:" + digest.hexdigest()
