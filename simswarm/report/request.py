"""Explains a single request from the trace: its routing, the calls that it caused, and any errors.

A repeated run has a `request.call` record for each attempt and call. A live run has only the record
of the failed request.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import TypeAlias

from simswarm.report.facts.dropped_nodes import describe_dropped_nodes, reword_error
from simswarm.report.facts.failure_causes import describe_cause
from simswarm.report.facts.history import RunHistory
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import ServiceRecordChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import CallTraced, RequestFailed, RequestServed, Via

_Outcome: TypeAlias = RequestFailed | RequestServed

ROUTE_DESCRIPTIONS: dict[Via, str] = {
    "ingress": "over a port of the routing mesh",
    "host": "over a port published in host mode",
    "vip": "by the service's name",
    "dnsrr": "by DNS round-robin over the service's tasks",
}
MAX_CALLS = 40
"""The maximum number of calls to show, which keeps a retry storm readable."""


def explain_request(
    records: Sequence[TraceRecord], number: int, scenario: Scenario | None = None
) -> list[str] | None:
    """Return lines that explain a request, or None if the trace has no record of it."""
    own = [
        record
        for record in records
        if isinstance(record, _Outcome | CallTraced) and record.request == number
    ]
    request = next((record for record in reversed(own) if isinstance(record, _Outcome)), None)
    if request is None:
        return None
    calls = [record for record in own if isinstance(record, CallTraced)]
    history = RunHistory(takewhile(lambda record: record.t_ns <= request.t_ns, records))
    lines = [_format_request_summary(request, history, scenario)]
    if not calls and request.node:
        lines.append(f"request entered at {request.node}, {ROUTE_DESCRIPTIONS[request.via]}")
    for call in calls[:MAX_CALLS]:
        indent = "  " * call.depth
        if call.depth or call.node:
            lines.append(indent + _format_call(request, call))
        lines += [f"{indent}  {line}" for line in _describe_call(records, history, call)]
    if len(calls) > MAX_CALLS:
        lines.append(f"and {len(calls) - MAX_CALLS} more calls")
    return lines


def _format_request_summary(
    request: _Outcome, history: RunHistory, scenario: Scenario | None
) -> str:
    subject = f"request {request.request} to {request.service}"
    sent = f"sent at {request.t - request.duration:.1f} s"
    attempts = f" and {request.attempts} attempts" if request.attempts > 1 else ""
    after = f"after {_format_duration(request.duration)}{attempts}"
    if isinstance(request, RequestServed) or not (error := request.error):
        return f"{subject}, {sent}, succeeded {after}"
    if request.culprit == "balancer":
        reason = describe_dropped_nodes(scenario, request.flow, request.service)
        return f"{subject}, {sent}, failed {after}: {reason}"
    cause = describe_cause(request, history)
    if cause in ("", error):
        return f"{subject}, {sent}, failed {after}: {error}"
    return f"{subject}, {sent}, failed {after}: {reword_error(error)}, because {cause}"


def _format_call(request: _Outcome, call: CallTraced) -> str:
    """Return a line with the origin, result and duration of a request attempt or nested call."""
    opened = call.sent - call.age
    reuse_note = f", on a connection opened at {opened:.1f} s" if call.age else ""
    result = f"{call.error or 'answered'} after {_format_duration(call.duration)}"
    if call.depth:
        return f"{call.caller} on {call.node} called {call.callee}{reuse_note}: {result}"
    route = ROUTE_DESCRIPTIONS[request.via]
    return f"request entered at {call.node}, {route}{reuse_note}: {result}"


def _describe_call(
    records: Sequence[TraceRecord], history: RunHistory, call: CallTraced
) -> Iterator[str]:
    """Yield lines that explain how a call was routed and, if it failed, the cause."""
    entry = call.node
    changes = [
        record
        for record in records
        if isinstance(record, ServiceRecordChanged)
        and record.node == entry
        and record.address == call.address
    ]
    connected = call.sent + call.duration - call.age
    additions = (change for change in reversed(changes) if change.action == "add")
    added = next((change for change in additions if change.t <= connected), None)
    yield from _describe_dns_lookups(call, added)
    if call.answerer:
        yield f"{call.answerer} on {call.target} accepted the request"
    if not call.cause or call.culprit == "balancer":
        return
    yield call.cause + _format_cause_time(history, call, added)
    later = (change for change in changes if change.t > call.sent and change.action != "add")
    if not call.answerer and (removed := next(later, None)):
        yield f"{entry} removed that address from its tables at {removed.t:.1f} s"


def _describe_dns_lookups(call: CallTraced, added: ServiceRecordChanged | None) -> Iterator[str]:
    """Yield a line for each lookup (DNS, load balancer, overlay) on the caller's node."""
    entry = call.node
    balancer = call.balancer
    address = call.address
    task = address
    if added is not None:
        task = f"{address} ({_format_task_name(added)}, known since {added.t:.1f} s)"
    if call.name:
        yield f"DNS of {entry}: {call.name} -> {balancer or task or 'no entry'}"
    elif call.caller and (balancer or task):
        yield f"{call.caller} used a cached address: {balancer or task}"
    if balancer:
        yield f"load balancer of {entry}: {balancer} -> {task or 'no task'}"
    if address:
        yield f"overlay peers of {entry}: {address} -> {call.target or 'no entry'}"


def _format_cause_time(
    history: RunHistory, call: CallTraced, added: ServiceRecordChanged | None
) -> str:
    """Return a suffix such as ` (since 12.0 s)` with the time at which a failure's cause arose."""
    container = None if added is None else history.containers.get(added.task)
    match call.culprit:
        case "entry_down" | "target_down" as culprit:
            node = call.node if culprit == "entry_down" else call.target
            ended = round((call.sent + call.duration) * SECOND)
            for fault in reversed(history.faults):
                is_crash = isinstance(fault.record, ProcessCrashed)
                if is_crash and fault.record.node == node and fault.start <= ended:
                    return f" (since {fault.start / SECOND:.1f} s)"
        case "ended" if container is not None and container.end is not None:
            return f" (since {container.end / SECOND:.1f} s)"
        case "starting" if container is not None:
            return f" (it started at {container.start / SECOND:.1f} s)"
    return ""


def _format_duration(seconds: float) -> str:
    return f"{seconds * 1e3:.1f} ms" if seconds < 1 else f"{seconds:.1f} s"


def _format_task_name(record: ServiceRecordChanged) -> str:
    """Return a task's name without ids: `web.2`, or `web` for a task of a global service."""
    service, slot, *_ = record.name.split(".")
    return f"{service}.{slot}" if slot.isdecimal() else service
