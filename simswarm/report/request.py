"""Explains a single request from the trace: its routing, the calls that it caused, and any errors.

A repeated run has a `request.call` record for each attempt and call. A live run has only the record
of the failed request.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import takewhile

from simswarm.report.facts.dropped_nodes import describe_dropped_nodes, reword_error
from simswarm.report.facts.failure_causes import describe_cause
from simswarm.report.facts.history import RunHistory
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord

ROUTE_DESCRIPTIONS = {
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
        if record.kind.startswith("request.") and record.get("request") == number
    ]
    if not own:
        return None
    *calls, request = own
    history = RunHistory(takewhile(lambda record: record.t_ns <= request.t_ns, records))
    lines = [_format_request_summary(request, history, scenario)]
    if not calls and request.node:
        lines.append(f"request entered at {request.node}, {ROUTE_DESCRIPTIONS[request.get('via')]}")
    for call in calls[:MAX_CALLS]:
        indent = "  " * call.get("depth")
        if call.get("depth") or call.node:
            lines.append(indent + _format_call(request, call))
        lines += [f"{indent}  {line}" for line in _describe_call(records, history, call)]
    if len(calls) > MAX_CALLS:
        lines.append(f"and {len(calls) - MAX_CALLS} more calls")
    return lines


def _format_request_summary(
    request: TraceRecord, history: RunHistory, scenario: Scenario | None
) -> str:
    subject = f"request {request.get('request')} to {request.get('service')}"
    sent = f"sent at {request.t - request.get('duration'):.1f} s"
    attempts = f" and {request.get('attempts')} attempts" if request.get("attempts") > 1 else ""
    after = f"after {_format_duration(request)}{attempts}"
    if not request.get("error"):
        return f"{subject}, {sent}, succeeded {after}"
    if request.get("culprit") == "balancer":
        reason = describe_dropped_nodes(scenario, request.get("flow"), request.get("service"))
        return f"{subject}, {sent}, failed {after}: {reason}"
    error = request.get("error")
    cause = describe_cause(request, history)
    if cause in ("", error):
        return f"{subject}, {sent}, failed {after}: {error}"
    return f"{subject}, {sent}, failed {after}: {reword_error(error)}, because {cause}"


def _format_call(request: TraceRecord, call: TraceRecord) -> str:
    """Return a line with the origin, result and duration of a request attempt or nested call."""
    opened = call.get("sent") - call.get("age")
    reuse_note = f", on a connection opened at {opened:.1f} s" if call.get("age") else ""
    result = f"{call.get('error') or 'answered'} after {_format_duration(call)}"
    if call.get("depth"):
        return (
            f"{call.get('caller')} on {call.node} called {call.get('callee')}{reuse_note}: {result}"
        )
    route = ROUTE_DESCRIPTIONS[request.get("via")]
    return f"request entered at {call.node}, {route}{reuse_note}: {result}"


def _describe_call(
    records: Sequence[TraceRecord], history: RunHistory, call: TraceRecord
) -> Iterator[str]:
    """Yield lines that explain how a call was routed and, if it failed, the cause."""
    entry = call.node
    changes = [
        record
        for record in records
        if record.kind == "overlay.record"
        and record.node == entry
        and record.get("address") == call.get("address")
    ]
    connected = call.get("sent") + call.get("duration") - call.get("age")
    additions = (change for change in reversed(changes) if change.get("action") == "add")
    added = next((change for change in additions if change.t <= connected), None)
    yield from _describe_dns_lookups(call, added)
    if call.get("answerer"):
        yield f"{call.get('answerer')} on {call.get('target')} accepted the request"
    if not call.get("cause") or call.get("culprit") == "balancer":
        return
    yield call.get("cause") + _format_cause_time(history, call, added)
    later = (
        change
        for change in changes
        if change.t > call.get("sent") and change.get("action") != "add"
    )
    if not call.get("answerer") and (removed := next(later, None)):
        yield f"{entry} removed that address from its tables at {removed.t:.1f} s"


def _describe_dns_lookups(call: TraceRecord, added: TraceRecord | None) -> Iterator[str]:
    """Yield a line for each lookup (DNS, load balancer, overlay) on the caller's node."""
    entry = call.node
    balancer = call.get("balancer")
    address = call.get("address")
    task = address
    if added is not None:
        task = f"{address} ({_format_task_name(added)}, known since {added.t:.1f} s)"
    if call.get("name"):
        yield f"DNS of {entry}: {call.get('name')} -> {balancer or task or 'no entry'}"
    elif call.get("caller") and (balancer or task):
        yield f"{call.get('caller')} used a cached address: {balancer or task}"
    if balancer:
        yield f"load balancer of {entry}: {balancer} -> {task or 'no task'}"
    if address:
        yield f"overlay peers of {entry}: {address} -> {call.get('target') or 'no entry'}"


def _format_cause_time(history: RunHistory, call: TraceRecord, added: TraceRecord | None) -> str:
    """Return a suffix such as ` (since 12.0 s)` with the time at which a failure's cause arose."""
    container = None if added is None else history.containers.get(added.get("task"))
    match call.get("culprit"):
        case "entry_down" | "target_down" as culprit:
            node = call.node if culprit == "entry_down" else call.get("target")
            ended = round((call.get("sent") + call.get("duration")) * SECOND)
            for fault in reversed(history.faults):
                is_crash = fault.record.kind == "process.crash"
                if is_crash and fault.record.node == node and fault.start <= ended:
                    return f" (since {fault.start / SECOND:.1f} s)"
        case "ended" if container is not None and container.end is not None:
            return f" (since {container.end / SECOND:.1f} s)"
        case "starting" if container is not None:
            return f" (it started at {container.start / SECOND:.1f} s)"
    return ""


def _format_duration(record: TraceRecord) -> str:
    seconds = record.get("duration")
    return f"{seconds * 1e3:.1f} ms" if seconds < 1 else f"{seconds:.1f} s"


def _format_task_name(record: TraceRecord) -> str:
    """Return a task's name without ids: `web.2`, or `web` for a task of a global service."""
    service, slot, *_ = record.get("name").split(".")
    return f"{service}.{slot}" if slot.isdecimal() else str(service)
