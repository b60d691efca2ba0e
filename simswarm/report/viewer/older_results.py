"""Estimates when a run went wrong, for a result from before 0.5.0, which doesn't say so."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from simswarm.swarm.base.trace.committed import UpdateStateChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import FlowStateChanged


def estimate_failure_time(
    outcome: Mapping[str, Any], records: Sequence[TraceRecord]
) -> float | None:
    """Return the time of a verdict, or for a failed `availability`, the last outage's start."""
    at: float | None = outcome["at"]
    if at is None or (outcome["kind"], outcome["verdict"]) != ("availability", "fail"):
        return at
    start = None
    failing: set[str] = set()
    for record in records:
        if isinstance(record, FlowStateChanged) and record.t <= at:
            if record.state == "ok":
                failing.discard(record.flow)
            elif record.flow not in failing:
                failing.add(record.flow)
                start = record.t
    return at if start is None else start


def estimate_premise_time(
    premise: Mapping[str, Any], records: Sequence[TraceRecord]
) -> float | None:
    """Return the time at which Swarm first stopped a release, if the premise is about one."""
    stops = (
        record.t
        for record in records
        if isinstance(record, UpdateStateChanged) and record.to in ("paused", "rollback_started")
    )
    return next(stops, None) if premise["cause"] == "release" else None
