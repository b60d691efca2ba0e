"""Extract DNS responses, gossip membership and failed requests from a trace.

A recording has one client on every host, which looks names up and sends requests. In a simulation
each node on a service's network stands for such a client.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from simswarm.report.facts.knowledge import Periods, TaskListings
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import MemberStateChanged, ServiceRecordChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.traffic import RequestFailed

BY_LABEL = "*"
"""The dictionary key for requests that are addressed to a label selector.

A selector is assumed to match only one service at a time.
"""


@dataclass(frozen=True)
class Requests:
    """The requests to one service."""

    rate: float
    """Requests per second, summed over all clients."""
    failed: tuple[float, ...]
    """The send times of the failed requests."""
    weight: float = 1.0
    """The factor that scales these requests to the request rate of the reference run."""


@dataclass(frozen=True)
class Networks:
    """The network observations of one run: DNS records, gossip membership and requests.

    A field is empty if the run didn't observe that kind of data.
    """

    watched: dict[str, dict[str, Periods]] = field(default_factory=dict)
    """The periods in which DNS responses were observed, by service and host."""
    listed: dict[str, dict[str, Periods]] = field(default_factory=dict)
    """The periods in which a task's address was in the DNS response, by task and host."""
    absent: dict[tuple[str, str], Periods] = field(default_factory=dict)
    """The periods in which a host's gossip group excluded a node, by (host, node)."""
    died: dict[str, float] = field(default_factory=dict)
    """The time at which each task's container exited, by task id."""
    requests: dict[str, Requests] = field(default_factory=dict)
    """The requests to each service, by service name."""


def extract_network_observations(
    records: Sequence[TraceRecord], rates: Mapping[str, float]
) -> Networks:
    """Extract the network observations from a trace; `rates` has requests/s by service."""
    knowledge = TaskListings(records)
    found = Networks(died=knowledge.ended)
    had_address: set[tuple[str, str]] = set()
    for task in knowledge.tasks.values():
        if not task.is_ingress and task.id not in found.listed:  # ingress has no names
            found.listed[task.id] = task.listed
            found.watched.setdefault(task.service, {}).update(knowledge.attached[task.network])
    failed: dict[str, list[float]] = {}
    for record in records:
        t = record.t
        host = record.node
        match record:
            case ServiceRecordChanged():
                had_address.add((host, record.service))
            case RequestFailed() if (host, record.service) in had_address:
                failed.setdefault(record.service, []).append(t - record.duration)
            case ProcessCrashed():
                had_address = {pair for pair in sorted(had_address) if pair[0] != host}
            case MemberStateChanged():
                absent = found.absent.setdefault((host, record.subject), Periods())
                absent.set(t, record.to in ("dead", "left"))
    for service in dict.fromkeys(task.service for task in knowledge.tasks.values()):
        if rate := rates.get(service, rates.get(BY_LABEL)):
            found.requests[service] = Requests(rate, tuple(failed.get(service, ())))
    return found
