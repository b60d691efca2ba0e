"""Explains a request from the trace: the table entries that routed it, and what it found.

The records are those of a bundle: dictionaries with `t` (seconds), `node`, `kind` and the kind's
fields.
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


def explain_request(records: Sequence[Record], number: int) -> list[str] | None:
    """Return sentences about a request; None if the trace has no record of it."""
    requests = (record for record in records if record["kind"].startswith("request."))
    request = next((record for record in requests if record["request"] == number), None)
    return None if request is None else list(_sentences(records, request))


def _sentences(records: Sequence[Record], request: Record) -> Iterator[str]:
    at, entry, error = request["t"], request["node"], request["error"]
    subject = f"request {request['request']} to {request['service']}"
    if error:
        yield f"{subject} failed at {at:.1f} s: {error}"
    else:
        yield f"{subject} succeeded at {at:.1f} s, in {request['duration'] * 1e3:.1f} ms"
    if not entry:
        return
    opened = at - request["age"]
    kept = f", on a connection opened at {opened:.1f} s" if request["age"] else ""
    yield f"it entered at {entry}, {WAYS[request['via']]}{kept}"
    if request["via"] == "host":
        yield f"{'no' if error else 'a'} task of {request['service']} listened on {entry} itself"
        return
    changes = _select(records, kind="overlay.record", node=entry, address=request["address"])
    added = _last(_select(changes, action="add"), opened)
    yield from _table_entries(request, added)
    if not error or added is None or not request["target"]:
        return
    yield request["cause"] or _fate(records, request, added)
    removed = next((one for one in changes if one["t"] > at and one["action"] != "add"), None)
    if removed is not None:
        yield f"{entry} stopped sending requests there at {removed['t']:.1f} s"


def _table_entries(request: Record, added: Record | None) -> Iterator[str]:
    """Yield a line for each table of the entry node that the request passed."""
    entry, balancer, address = request["node"], request["balancer"], request["address"]
    task = address
    if added is not None:
        task = f"{address} ({_task_name(added)}, known since {added['t']:.1f} s)"
    if request["name"]:
        yield f"DNS of {entry}: {request['name']} -> {balancer or task or 'no entry'}"
    if balancer:
        yield f"load balancer of {entry}: {balancer} -> {task or 'no task'}"
    if address:
        yield f"overlay peers of {entry}: {address} -> {request['target'] or 'no entry'}"


def _fate(records: Sequence[Record], request: Record, added: Record) -> str:
    """Say why the task didn't answer."""
    at, target, name = request["t"], request["target"], _task_name(added)
    there = _select(records, node=target)
    down = _last([one for one in there if one["kind"] in ("process.crash", "process.restart")], at)
    if down is not None and down["kind"] == "process.crash":
        return f"{target} has been down since {down['t']:.1f} s"
    container = _select(there, kind="engine.container", task=added["task"])
    if died := _last(_select(container, action="die"), at):
        return f"{name} had ended at {died['t']:.1f} s"
    if started := _last(_select(container, action="start"), at):
        return f"{name} started at {started['t']:.1f} s and didn't listen yet"
    return f"{name} didn't run on {target}"


def _select(records: Sequence[Record], **fields: object) -> list[Record]:
    return [record for record in records if fields.items() <= record.items()]


def _last(records: Sequence[Record], until: float) -> Record | None:
    return next((record for record in reversed(records) if record["t"] <= until), None)


def _task_name(record: Record) -> str:
    """Return a task's name without its id."""
    return ".".join(record["name"].split(".")[:2])
