"""Reads what clients and gossip saw from a trace.

A recording has one client on every host, which looks names up and sends requests. In a simulation
each node on a service's network stands for such a client.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from simswarm.report.knowledge import Knowledge, Periods, Record
from simswarm.swarm.node.networks import INGRESS

BY_LABEL = "*"
"""Stands for the service of requests to a label. They are taken to go to one at a time."""


@dataclass(frozen=True)
class Requests:
    """The requests to one service."""

    rate: float
    """Per second, of all clients together."""
    failed: tuple[float, ...]
    """The times at which failed ones were sent."""
    weight: float = 1.0
    """The number of the other side's requests that each one stands for."""


@dataclass(frozen=True)
class Networks:
    """Names, gossip members and requests of one run; empty if they weren't observed."""

    watched: dict[str, dict[str, Periods]] = field(default_factory=dict)
    """By service and host: the host's answers are known."""
    listed: dict[str, dict[str, Periods]] = field(default_factory=dict)
    """By task and host: the task's address is in the answer."""
    absent: dict[tuple[str, str], Periods] = field(default_factory=dict)
    """By host and node: the host has dropped the node from its gossip group."""
    died: dict[str, float] = field(default_factory=dict)
    """By task: the end of its container."""
    requests: dict[str, Requests] = field(default_factory=dict)
    """By service."""


def traced_networks(records: Sequence[Record], rates: Mapping[str, float]) -> Networks:
    """Read the records of a trace. `rates`: requests per second by service."""
    knowledge = Knowledge(records)
    found = Networks(died=knowledge.ended)
    had_address: set[tuple[str, str]] = set()
    for task in knowledge.tasks.values():
        if task.network != INGRESS and task.id not in found.listed:  # ingress has no names
            found.listed[task.id] = task.listed
            found.watched.setdefault(task.service, {}).update(knowledge.attached[task.network])
    failed: dict[str, list[float]] = {}
    for record in records:
        t, host = record["t"], record["node"]
        match record["kind"]:
            case "overlay.record":
                had_address.add((host, record["service"]))
            case "request.failed" if (host, record["service"]) in had_address:
                failed.setdefault(record["service"], []).append(t - record["duration"])
            case "process.crash":
                had_address = {pair for pair in sorted(had_address) if pair[0] != host}
            case "gossip.member":
                absent = found.absent.setdefault((host, record["subject"]), Periods())
                absent.set(t, record["to"] in ("dead", "left"))
    for service in dict.fromkeys(task.service for task in knowledge.tasks.values()):
        if rate := rates.get(service, rates.get(BY_LABEL)):
            found.requests[service] = Requests(rate, tuple(failed.get(service, ())))
    return found
