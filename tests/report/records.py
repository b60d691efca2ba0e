"""Builds explicit trace records, for tests of the readers of a trace."""

from __future__ import annotations

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.record import TraceRecord
from tests.records import make_record

FLOW = {"flow": "web", "service": "web"}
"""The fields that identify the traffic flow in a record about requests."""


def record(t: float, node: str, kind: str, **fields) -> TraceRecord:
    """Return a record at `t` seconds."""
    return make_record(round(t * SECOND), node, kind, tuple(fields.items()))


def manager_record(t: float, kind: str, **fields) -> TraceRecord:
    """Return a record of the manager m1 at `t` seconds."""
    return record(t, "m1", kind, **fields)
