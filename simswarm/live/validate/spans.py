"""Measures in a trace how long containers and machines took, in simulated and real runs alike.

    create    the task was assigned          ──> its container was created
    start     created, and allowed to start  ──> started
    listen    started                        ──> it accepts connections
    healthy   started                        ──> a health check has passed
    stop      the task was told to stop      ──> its container has ended
    boot      a machine was switched on      ──> its node runs

A span that begins with a manager's order includes the way of that order to the node. It is left
out if a fault, or a change of the leader or of the node's state, may have held the order up.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Literal

from simswarm.live.compare.history import STOPPING
from simswarm.scenario.model.images import plain_name

Record = Mapping[str, Any]
Quantity = Literal["create", "start", "listen", "healthy", "stop", "boot"]
KILLED = 137
_OF_ALL_NODES = frozenset({"network.partition", "network.heal", "network.link", "raft.role"})
_OF_ONE_NODE = frozenset({"process.crash", "process.restart", "process.pause", "process.resume"})
KINDS = frozenset(
    {
        *_OF_ALL_NODES,
        *_OF_ONE_NODE,
        *("task.state", "node.state", "process.power"),
        *("engine.container", "engine.health", "engine.listen"),
    }
)
"""The kinds of records that are used."""


@dataclass(frozen=True)
class Span:
    """One measured time."""

    quantity: Quantity
    seconds: float
    image: str = ""
    """Without a digest and the tag `latest`; empty for a boot."""
    service: str = ""
    task: str = ""
    was_killed: bool = False
    """True for a stop that ended with SIGKILL."""
    node: str = ""
    """Of a boot."""


def measure_spans(records: Iterable[Record]) -> tuple[Span, ...]:
    """Return all spans of a trace, whose records are JSON objects in order of time."""
    seen = [record for record in records if record["kind"] in KINDS]
    by_task: dict[str, list[Record]] = {}
    for record in seen:
        if record.get("task"):
            by_task.setdefault(record["task"], []).append(record)
    hindrances = list(_hindrances(seen))
    of_tasks = (span for own in by_task.values() for span in _of_task(own, hindrances))
    return (*of_tasks, *_boots(seen))


def _hindrances(records: Iterable[Record]) -> Iterator[tuple[float, str]]:
    """Yield the time and node of everything that may hold up an order; no node means all."""
    for record in records:
        if record["kind"] in _OF_ALL_NODES:
            yield record["t"], ""
        elif record["kind"] in _OF_ONE_NODE:
            yield from ((record["t"], node) for node in record["targets"])
        elif record["kind"] == "node.state":
            yield record["t"], record["subject"]


def _moments(records: Iterable[Record]) -> Iterator[tuple[str, Record]]:
    """Name the records of one task at which a span begins or ends."""
    for record in records:
        match record["kind"]:
            case "task.state":
                if record["assigned"] and record["to"] not in ("new", "pending"):
                    yield "assigned", record
                yield "told to stop" if record["desired"] in STOPPING else record["desired"], record
            case "engine.container":
                yield record["action"], record
            case "engine.health" if record["healthy"]:
                yield "healthy", record
            case "engine.listen" if record["listening"]:
                yield "listen", record


def _of_task(records: list[Record], hindrances: list[tuple[float, str]]) -> Iterator[Span]:
    first: dict[str, Record] = {}
    for moment, record in _moments(records):
        first.setdefault(moment, record)
    if "create" not in first or "assigned" not in first:
        return
    task, node = first["assigned"], first["create"]["node"]
    allowed = first.get("running", first["create"])
    start_begins = "running" if allowed["t"] > first["create"]["t"] else "create"
    limits: tuple[tuple[Quantity, str, str], ...] = (
        ("create", "assigned", "create"),
        ("start", start_begins, "start"),
        ("listen", "start", "listen"),
        ("healthy", "start", "healthy"),
        ("stop", "told to stop", "die"),
    )
    for quantity, begins, ends in limits:
        if begins not in first or ends not in first:
            continue
        since, until = first[begins]["t"], first[ends]["t"]
        is_order = first[begins]["kind"] == "task.state"
        is_held_up = any(since <= t <= until and where in ("", node) for t, where in hindrances)
        if until >= since and not (is_order and is_held_up):
            was_killed = first[ends].get("exit_code") == KILLED
            image = plain_name(task["image"])
            yield Span(quantity, until - since, image, task["service"], task["task"], was_killed)


def _boots(records: Iterable[Record]) -> Iterator[Span]:
    switched_on: dict[str, float] = {}
    for record in records:
        if record["kind"] not in ("process.power", "process.restart"):
            continue
        for node in record["targets"]:
            since = switched_on.pop(node, None)
            if record["kind"] == "process.restart" and since is not None:
                yield Span("boot", record["t"] - since, node=node)
            elif record.get("on"):
                switched_on[node] = record["t"]
