"""Dates the start and the end of each outage of a traffic flow by the send times of its requests.

A `traffic.state` record dates a failure by when the request got stuck, and a recovery by the first
response after the outage was detected, which can be a whole timeout late. The trace has no records
of successful requests, but flows send at a constant rate, so their send times can be derived.
"""

from __future__ import annotations

from bisect import bisect_right
from dataclasses import dataclass
from typing import NamedTuple, TypeAlias

from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import OUTSIDE, list_flow_names
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import FaultBegan
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.base.trace.traffic import FlowStateChanged, RequestFailed
from simswarm.worlds.sim.traffic.requests import TIMED_OUT

OutageRecord: TypeAlias = FlowStateChanged | RequestFailed | EventFired | FaultBegan
"""The records that must be passed to `OutageDater.on_record`."""


class OutageChange(NamedTuple):
    """A `traffic.state` record, and the time at which to report it."""

    at: Instant
    record: FlowStateChanged


@dataclass(slots=True)
class _Outage:
    detected: Instant
    undated: FlowStateChanged | None = None
    """The `failing` record whose `request.failed` record hasn't arrived yet."""
    last_sent: Instant = 0
    """The latest send time of a failed request."""
    last_change: Instant = 0
    """The latest time at which a cause was reported."""


class OutageDater:
    """Derives the times of `traffic.state` records from a stream of trace records."""

    def __init__(self, scenario: Scenario | None) -> None:
        """Create a dater. Without a scenario, recoveries keep their recorded times."""
        flows = () if scenario is None else scenario.traffic
        self._flows = dict(zip(list_flow_names(flows), flows, strict=True))
        self._outages: dict[str, _Outage] = {}
        self._fault_times: list[Instant] = []

    def on_record(self, record: TraceRecord) -> OutageChange | None:
        """Process one record, and return the change whose time is now known, if there is one."""
        match record:
            case RequestFailed():
                return self._on_failed_request(record)
            case FlowStateChanged(state="ok"):
                return OutageChange(self._date_recovery(record), record)
            case FlowStateChanged():
                self._outages.setdefault(record.flow, _Outage(record.t_ns)).undated = record
            case EventFired() | FaultBegan():
                self._fault_times.append(record.t_ns)
        return None

    def get_request_interval(self, flow: str) -> Duration:
        """Return the time between two requests of a flow, or 0 if the flow is unknown."""
        return self._flows[flow].rate.interval if flow in self._flows else 0

    def _on_failed_request(self, record: RequestFailed) -> OutageChange | None:
        outage = self._outages.get(record.flow)
        if outage is None:
            return None
        sent = record.t_ns - round(record.duration * SECOND)
        outage.last_sent = max(outage.last_sent, sent)
        state = outage.undated
        outage.undated = None
        if state is None:
            return None
        at = _get_recorded_time(state)
        # A request that was already open when a fault hit it must not fail before that fault.
        if state.message == TIMED_OUT and not self._has_fault_between(sent, at):
            at = sent
        outage.last_change = max(outage.last_change, at)
        return OutageChange(at, state)

    def _has_fault_between(self, start: Instant, end: Instant) -> bool:
        return bisect_right(self._fault_times, start) < bisect_right(self._fault_times, end)

    def _date_recovery(self, record: FlowStateChanged) -> Instant:
        """Return the send time of the request that followed the last failed one."""
        recorded = _get_recorded_time(record)
        outage = self._outages.pop(record.flow, None)
        flow = self._flows.get(record.flow)
        if outage is None or flow is None:
            return recorded
        next_sent = outage.last_sent + flow.rate.interval
        # A client inside the swarm sends nothing while it is down, which delays the first response.
        silence = recorded - max(next_sent, outage.detected)
        if flow.source != OUTSIDE and silence > 2 * flow.rate.interval:
            return recorded
        return max(min(next_sent, recorded), outage.last_change)


def _get_recorded_time(record: FlowStateChanged) -> Instant:
    return record.t_ns - round(record.age * SECOND)
