"""Builds trace records by hand, for tests of the readers of a trace."""

from __future__ import annotations

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord, create_trace_record


def record(t: float, node: str, kind: str, **fields) -> TraceRecord:
    """Return a record at `t` seconds."""
    return create_trace_record(round(t * SECOND), node, kind, tuple(fields.items()))
