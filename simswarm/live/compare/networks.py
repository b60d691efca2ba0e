"""Reads what clients and gossip saw, from a recording or a trace.

A recording has one client on every host, which looks names up and sends requests. In a simulation
each node on a service's network stands for such a client.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from statistics import fmean, median

from simswarm.live.compare.steps import of_fault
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


def recorded_networks(records: Sequence[Record]) -> Networks:
    """Read the records of one recorded run."""
    found = Networks(requests=_recorded_requests(records))
    answers: dict[tuple[str, str], list[str]] = {}
    groups: dict[str, list[str]] = {}
    for record in records:
        t = record["t"]
        match record["kind"]:
            case "lookup" if record["name"].startswith("tasks."):
                host, service = record["client"], record["name"].removeprefix("tasks.")
                _periods(found.watched, service, host).set(t, True)
                answer = [task for task, _ in record["answer"]]
                for task in (*answers.get((host, service), ()), *answer):
                    _periods(found.listed, task, host).set(t, task in answer)
                answers[host, service] = answer
            case "gossip" if record.get("members"):
                host = record["host"]
                members = [name.partition("@")[0] for name in record["members"]]
                for node in (*groups.get(host, ()), *members):
                    found.absent.setdefault((host, node), Periods()).set(t, node not in members)
                groups[host] = members
            case "event" if record["action"] == "die" and "task" in record:
                found.died.setdefault(record["task"], t)
            case "fault" if of_fault(t, record["action"], record["host"]).verb == "crash":
                groups.pop(record["host"], None)
                for by_host in (*found.watched.values(), *found.listed.values()):
                    by_host.get(record["host"], Periods()).set(t, False)
    return found


def _recorded_requests(records: Sequence[Record]) -> dict[str, Requests]:
    sent: dict[str, dict[str, Counter[int]]] = {}
    failed: dict[str, list[float]] = {}
    for record in records:
        if record["kind"] in ("served", "request"):
            by_second = sent.setdefault(record["name"], {}).setdefault(record["client"], Counter())
            by_second[int(record["t"])] += record.get("ok", 1)
            if record["kind"] == "request" and not record["result"].startswith("answered by"):
                failed.setdefault(record["name"], []).append(record["t"])
    return {
        service: Requests(sum(map(_rate, clients.values())), tuple(failed.get(service, ())))
        for service, clients in sent.items()
    }


def _rate(by_second: Counter[int]) -> float:
    """Return a client's requests per second, without seconds in which it started or stopped."""
    usual = median(by_second.values())
    return fmean(count for count in by_second.values() if count >= usual - 1)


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


def _periods(table: dict[str, dict[str, Periods]], subject: str, host: str) -> Periods:
    return table.setdefault(subject, {}).setdefault(host, Periods())
