"""Explains a request from the trace: the table entries that routed it, the calls that it caused,
and what each of them found.

The records are those of a bundle: dictionaries with `t` (seconds), `node`, `kind` and the kind's
fields. A repeated run has a record of each attempt and call (`request.call`); a live run has only
that of the failed request.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

Record = Mapping[str, Any]
WAYS = {
    "ingress": "over a port of the routing mesh",
    "host": "over a port published in host mode",
    "vip": "by the service's name",
    "dnsrr": "by the addresses of its tasks",
}
MOST_CALLS = 40
"""Of a storm of retries, only so many calls are shown."""


def explain_request(records: Sequence[Record], number: int) -> list[str] | None:
    """Return sentences about a request; None if the trace has no record of it."""
    own = [
        one for one in records if one["kind"].startswith("request.") and one["request"] == number
    ]
    if not own:
        return None
    *calls, request = own
    lines = [_summary(request)]
    if not calls and request["node"]:
        lines.append(f"it entered at {request['node']}, {WAYS[request['via']]}")
    for call in calls[:MOST_CALLS]:
        indent = "  " * call["depth"]
        if call["depth"] or call["node"]:
            lines.append(indent + _beginning(request, call))
        lines += [f"{indent}  {line}" for line in _details(records, call)]
    if len(calls) > MOST_CALLS:
        lines.append(f"and {len(calls) - MOST_CALLS} more calls")
    return lines


def _summary(request: Record) -> str:
    subject = f"request {request['request']} to {request['service']}"
    sent = f"sent at {request['t'] - request['duration']:.1f} s"
    attempts = f" and {request['attempts']} attempts" if request["attempts"] > 1 else ""
    after = f"after {_duration(request)}{attempts}"
    if not request["error"]:
        return f"{subject}, {sent}, succeeded {after}"
    cause = "" if request["cause"] in (None, request["error"]) else f", because {request['cause']}"
    return f"{subject}, {sent}, failed {after}: {request['error']}{cause}"


def _beginning(request: Record, call: Record) -> str:
    """Say who sent an attempt or a call, and how it ended."""
    opened = call["sent"] - call["age"]
    kept = f", on a connection opened at {opened:.1f} s" if call["age"] else ""
    result = f"{call['error'] or 'answered'} after {_duration(call)}"
    if call["depth"]:
        return f"{call['caller']} on {call['node']} called {call['callee']}{kept}: {result}"
    return f"it entered at {call['node']}, {WAYS[request['via']]}{kept}: {result}"


def _details(records: Sequence[Record], call: Record) -> Iterator[str]:
    """Yield the table entries that routed an attempt or a call, and why it failed."""
    entry = call["node"]
    changes = _select(records, kind="overlay.record", node=entry, address=call["address"])
    added = _last(_select(changes, action="add"), call["sent"] + call["duration"] - call["age"])
    yield from _table_entries(call, added)
    if call["answerer"]:
        yield f"{call['answerer']} on {call['target']} accepted it"
    if not call["cause"]:
        return
    yield call["cause"] + _since(records, call, added)
    later = (one for one in changes if one["t"] > call["sent"] and one["action"] != "add")
    if not call["answerer"] and (removed := next(later, None)):
        yield f"{entry} took that address out of its tables at {removed['t']:.1f} s"


def _table_entries(call: Record, added: Record | None) -> Iterator[str]:
    """Yield a line for each table of the caller's node that a request passed."""
    entry, balancer, address = call["node"], call["balancer"], call["address"]
    task = address
    if added is not None:
        task = f"{address} ({_task_name(added)}, known since {added['t']:.1f} s)"
    if call["name"]:
        yield f"DNS of {entry}: {call['name']} -> {balancer or task or 'no entry'}"
    elif call["caller"] and (balancer or task):
        yield f"{call['caller']} had the address from earlier: {balancer or task}"
    if balancer:
        yield f"load balancer of {entry}: {balancer} -> {task or 'no task'}"
    if address:
        yield f"overlay peers of {entry}: {address} -> {call['target'] or 'no entry'}"


def _since(records: Sequence[Record], call: Record, added: Record | None) -> str:
    """Say when the node went down, or when the task started or ended, if that is the cause."""
    at, cause = call["sent"] + call["duration"], call["cause"]
    found = None
    if cause.endswith(" is down"):
        found = _last(_select(records, kind="process.crash", node=cause.split()[0]), at)
    elif added is not None and cause.endswith(("has ended", "doesn't listen yet")):
        action = "die" if cause.endswith("has ended") else "start"
        container = _select(records, kind="engine.container", task=added["task"], action=action)
        found = _last(container, at)
    if found is None:
        return ""
    verb = "it started at" if found.get("action") == "start" else "since"
    return f" ({verb} {found['t']:.1f} s)"


def _duration(record: Record) -> str:
    seconds = record["duration"]
    return f"{seconds * 1e3:.1f} ms" if seconds < 1 else f"{seconds:.1f} s"


def _select(records: Sequence[Record], **fields: object) -> list[Record]:
    return [record for record in records if fields.items() <= record.items()]


def _last(records: Sequence[Record], until: float) -> Record | None:
    return next((record for record in reversed(records) if record["t"] <= until), None)


def _task_name(record: Record) -> str:
    """Return a task's name without ids: `web.2`, or `web` for a task of a global service."""
    service, slot, *_ = record["name"].split(".")
    return f"{service}.{slot}" if slot.isdecimal() else str(service)
