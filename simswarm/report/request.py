"""Explains a single request from the trace: its routing, the calls that it caused, and any errors.

The input is the trace records of a bundle: dictionaries with `t` (seconds), `node`, `kind` and the
fields of that kind. A repeated run has a `request.call` record for each attempt and call. A live
run has only the record of the failed request.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from simswarm.report.dropped_nodes import describe_dropped_nodes, reword_error
from simswarm.report.failure_causes import CONTAINER_KINDS, CauseDescriber
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.traffic.requests import ALL_DROPPED

Record = Mapping[str, Any]
ROUTE_DESCRIPTIONS = {
    "ingress": "over a port of the routing mesh",
    "host": "over a port published in host mode",
    "vip": "by the service's name",
    "dnsrr": "by DNS round-robin over the service's tasks",
}
MAX_CALLS = 40
"""The maximum number of calls to show, which keeps a retry storm readable."""


def explain_request(
    records: Sequence[Record], number: int, scenario: Scenario | None = None
) -> list[str] | None:
    """Return lines that explain a request, or None if the trace has no record of it."""
    own = [
        record
        for record in records
        if record["kind"].startswith("request.") and record["request"] == number
    ]
    if not own:
        return None
    *calls, request = own
    if request["error"] and request["cause"]:
        request = {**request, "cause": _describe_cause(records, request)}
    lines = [_format_request_summary(request, scenario)]
    if not calls and request["node"]:
        lines.append(f"request entered at {request['node']}, {ROUTE_DESCRIPTIONS[request['via']]}")
    for call in calls[:MAX_CALLS]:
        indent = "  " * call["depth"]
        if call["depth"] or call["node"]:
            lines.append(indent + _format_call(request, call))
        lines += [f"{indent}  {line}" for line in _describe_call(records, call)]
    if len(calls) > MAX_CALLS:
        lines.append(f"and {len(calls) - MAX_CALLS} more calls")
    return lines


def _describe_cause(records: Sequence[Record], request: Record) -> str:
    causes = CauseDescriber()
    for record in records:
        if record["kind"] in CONTAINER_KINDS and record["t"] <= request["t"]:
            causes.on_record(_to_trace_record(record))
    return causes.describe(_to_trace_record(request))


def _to_trace_record(record: Record) -> TraceRecord:
    t = round(record["t"] * SECOND)
    return TraceRecord(t, record["node"], record["kind"], tuple(record), tuple(record.values()))


def _format_request_summary(request: Record, scenario: Scenario | None) -> str:
    subject = f"request {request['request']} to {request['service']}"
    sent = f"sent at {request['t'] - request['duration']:.1f} s"
    attempts = f" and {request['attempts']} attempts" if request["attempts"] > 1 else ""
    after = f"after {_format_duration(request)}{attempts}"
    if not request["error"]:
        return f"{subject}, {sent}, succeeded {after}"
    if request["cause"] == ALL_DROPPED:
        reason = describe_dropped_nodes(scenario, request["flow"], request["service"])
        return f"{subject}, {sent}, failed {after}: {reason}"
    error = request["error"]
    if request["cause"] in (None, error):
        return f"{subject}, {sent}, failed {after}: {error}"
    return f"{subject}, {sent}, failed {after}: {reword_error(error)}, because {request['cause']}"


def _format_call(request: Record, call: Record) -> str:
    """Return a line with the origin, result and duration of a request attempt or nested call."""
    opened = call["sent"] - call["age"]
    reuse_note = f", on a connection opened at {opened:.1f} s" if call["age"] else ""
    result = f"{call['error'] or 'answered'} after {_format_duration(call)}"
    if call["depth"]:
        return f"{call['caller']} on {call['node']} called {call['callee']}{reuse_note}: {result}"
    route = ROUTE_DESCRIPTIONS[request["via"]]
    return f"request entered at {call['node']}, {route}{reuse_note}: {result}"


def _describe_call(records: Sequence[Record], call: Record) -> Iterator[str]:
    """Yield lines that explain how a call was routed and, if it failed, the cause."""
    entry = call["node"]
    changes = _select_records(records, kind="overlay.record", node=entry, address=call["address"])
    added = _find_last_record(
        _select_records(changes, action="add"), call["sent"] + call["duration"] - call["age"]
    )
    yield from _describe_dns_lookups(call, added)
    if call["answerer"]:
        yield f"{call['answerer']} on {call['target']} accepted the request"
    if not call["cause"] or call["cause"] == ALL_DROPPED:
        return
    yield call["cause"] + _format_cause_time(records, call, added)
    later = (
        change for change in changes if change["t"] > call["sent"] and change["action"] != "add"
    )
    if not call["answerer"] and (removed := next(later, None)):
        yield f"{entry} removed that address from its tables at {removed['t']:.1f} s"


def _describe_dns_lookups(call: Record, added: Record | None) -> Iterator[str]:
    """Yield a line for each lookup (DNS, load balancer, overlay) on the caller's node."""
    entry, balancer, address = call["node"], call["balancer"], call["address"]
    task = address
    if added is not None:
        task = f"{address} ({_format_task_name(added)}, known since {added['t']:.1f} s)"
    if call["name"]:
        yield f"DNS of {entry}: {call['name']} -> {balancer or task or 'no entry'}"
    elif call["caller"] and (balancer or task):
        yield f"{call['caller']} used a cached address: {balancer or task}"
    if balancer:
        yield f"load balancer of {entry}: {balancer} -> {task or 'no task'}"
    if address:
        yield f"overlay peers of {entry}: {address} -> {call['target'] or 'no entry'}"


def _format_cause_time(records: Sequence[Record], call: Record, added: Record | None) -> str:
    """Return a suffix such as ` (since 12.0 s)` with the time at which a failure's cause arose."""
    at, cause = call["sent"] + call["duration"], call["cause"]
    cause_record = None
    if cause.endswith(" is down"):
        cause_record = _find_last_record(
            _select_records(records, kind="process.crash", node=cause.split()[0]), at
        )
    elif added is not None and cause.endswith(("has ended", "doesn't listen yet")):
        action = "die" if cause.endswith("has ended") else "start"
        container = _select_records(
            records, kind="engine.container", task=added["task"], action=action
        )
        cause_record = _find_last_record(container, at)
    if cause_record is None:
        return ""
    verb = "it started at" if cause_record.get("action") == "start" else "since"
    return f" ({verb} {cause_record['t']:.1f} s)"


def _format_duration(record: Record) -> str:
    seconds = record["duration"]
    return f"{seconds * 1e3:.1f} ms" if seconds < 1 else f"{seconds:.1f} s"


def _select_records(records: Sequence[Record], **fields: object) -> list[Record]:
    return [record for record in records if fields.items() <= record.items()]


def _find_last_record(records: Sequence[Record], until: float) -> Record | None:
    return next((record for record in reversed(records) if record["t"] <= until), None)


def _format_task_name(record: Record) -> str:
    """Return a task's name without ids: `web.2`, or `web` for a task of a global service."""
    service, slot, *_ = record["name"].split(".")
    return f"{service}.{slot}" if slot.isdecimal() else str(service)
