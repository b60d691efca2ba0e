"""Extract DNS, gossip membership and request metrics from one phase of a run.

Each change in a host's view is timed from its cause: the task started, was told to stop or ended,
or a fault hit one of the two hosts. Changes with the same cause give a median and a 90th
percentile. Not a maximum: now and then gossip misses a single host until the next sync.

Requests count from the time at which their client first had an address for the service, as in
recordings. Recorded clients start and stop at times of their own. So in the phase that creates the
service, requests count only once its first tasks and all clients have started, and they don't count
in the phase that removes it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from math import inf, nextafter
from statistics import median
from typing import NamedTuple

from simswarm.live.compare.facts import Facts, Kind, Name
from simswarm.live.compare.history import History, TaskHistory
from simswarm.live.compare.networks import Networks
from simswarm.live.compare.phases import Phase
from simswarm.live.compare.steps import FAULT_VERBS, ScenarioStep
from simswarm.live.compare.tolerances import TIME_PRECISION
from simswarm.report.facts.knowledge import Periods

FAILED_REQUESTS = "failed requests"
PROPAGATION_SECONDS = 2.0
"""Seconds that a task's start or end may take to propagate to all hosts."""


class _DnsChangeCause(NamedTuple):
    t: float
    text: str
    kind: Kind = "timer"


def restrict_to_observed(history: History, reference: History) -> History:
    """Filter a run's network observations to those that the reference run also has.

    Request counts are scaled to the request rate of the reference run.

    Services that stand for the reference's clients are left out.
    """
    own = history.networks
    theirs = reference.networks
    if not (theirs.watched or theirs.requests or theirs.absent):
        return replace(history, networks=Networks())
    clients = history.clients - {task.service for task in reference.tasks}
    networks = replace(
        own,
        watched={name: hosts for name, hosts in own.watched.items() if name in theirs.watched},
        absent=own.absent if theirs.absent else {},
        requests={
            name: replace(requests, weight=theirs.requests[name].rate / requests.rate)
            for name, requests in own.requests.items()
            if name in theirs.requests
        },
    )
    steps = tuple(step for step in history.steps if step.on_node or step.subject not in clients)
    tasks = tuple(task for task in history.tasks if task.service not in clients)
    return replace(history, steps=steps, tasks=tasks, networks=networks)


def describe_missing_observations(history: History, reference: History) -> Iterator[str]:
    """Describe the observations that the reference has and this run is missing."""
    own = history.networks
    theirs = reference.networks
    for name in sorted(theirs.watched.keys() - own.watched.keys()):
        yield f"names of {name} were recorded, not simulated (it needs a network, and gossip)"
    for name in sorted(theirs.requests.keys() - own.requests.keys()):
        yield f"requests to {name} were recorded, not simulated (add `traffic`)"


def extract_network_facts(history: History, phase: Phase, end: float) -> Facts:
    """Return the DNS, gossip and request metrics of a phase, measured up to time `end`."""
    delays: dict[Name, list[float]] = {}
    for name, t, since in (*_list_dns_changes(history, phase), *_list_membership_changes(history)):
        # A prompt change belongs to the phase of its cause, even if the next one has begun.
        if phase.start <= (since if t - since < PROPAGATION_SECONDS else t) < end:
            delays.setdefault(name, []).append(t - since)
    found: Facts = {}
    for name, values in delays.items():
        slow = sorted(values)[9 * (len(values) - 1) // 10]
        for statistic, value in (("median", median(values)), ("90th percentile", slow)):
            found[replace(name, what=f"{name.what}, {statistic}", is_gossip=True)] = value
    found.update(count_wrong_dns_records(history, end))
    found.update(_extract_stop_orderings(history, phase.start, end))
    found.update(_count_failed_requests(history, phase.start, end))
    return found


def is_network_settled(history: History, end: float) -> bool:
    """Return True if all DNS records are correct and no request has failed recently."""
    failures = (t for requests in history.networks.requests.values() for t in requests.failed)
    return not count_wrong_dns_records(history, end) and not any(
        end - PROPAGATION_SECONDS <= t < end for t in failures
    )


def count_wrong_dns_records(history: History, end: float) -> Counter[Name]:
    """Count the (host, task) pairs with a stale or missing DNS record after propagation."""
    wrong: Counter[Name] = Counter()
    t = nextafter(end, 0)  # The next phase's step happens at `end`.
    networks = history.networks
    earlier = t - PROPAGATION_SECONDS
    for task in history.tasks:
        listed = networks.listed.get(task.id, {})
        crashes = [
            step.t
            for step in history.steps
            if (step.verb, step.subject) == ("crash", task.node) and step.t > task.created
        ]
        ended = min([networks.died.get(task.id, inf), *crashes])
        runs = (task.running or inf) < earlier and t <= min(ended, task.stop_requested or inf)
        for host, watched in networks.watched.get(task.service, {}).items():
            if watched.covers(earlier) and watched.covers(t):
                is_listed = listed.get(host, Periods()).covers(t)
                if (is_listed and ended < earlier) or (runs and not is_listed):
                    what = f"{'stale' if is_listed else 'missing'} names at the end"
                    wrong[Name(task.service, what, "count", is_gossip=True)] += 1
    return wrong


def _list_dns_changes(history: History, phase: Phase) -> Iterator[tuple[Name, float, float]]:
    """Yield (metric name, time of the change, time of its cause) for each DNS change."""
    networks = history.networks
    for task in history.tasks:
        for host, watched in networks.watched.get(task.service, {}).items():
            listed = networks.listed.get(task.id, {}).get(host, Periods())
            where = "its own host" if host == task.node else "other hosts"
            for t in listed.starts:
                causes = [
                    _DnsChangeCause(start, "a client's start", "work") for start in watched.starts
                ]
                causes = [cause for cause in causes if cause.t <= t]
                if task.running is not None:
                    causes.append(_DnsChangeCause(task.running, "the task ran"))
                # A node that was cut off also accuses others, whose names then vanish and return.
                cause = max([*causes, *_list_faults(history, None, t)])
                what = f"name appears on {where} after {cause.text}"
                yield Name(task.service, what, cause.kind), t, cause.t
            for t in filter(watched.covers, listed.ends):
                cause = _find_removal_cause(history, phase, task, host, t)
                what = f"name vanishes on {where} after {cause.text}"
                yield Name(task.service, what, cause.kind), t, cause.t


def _extract_stop_orderings(history: History, start: float, end: float) -> Facts:
    """Return the services whose tasks were removed from DNS well before their containers exited."""
    found: Facts = {}
    for task in history.tasks:
        died = history.networks.died.get(task.id, inf)
        ends = history.networks.listed.get(task.id, {}).get(task.node, Periods()).ends
        is_watched = task.service in history.networks.watched
        if is_watched and ends and start <= ends[-1] < died - TIME_PRECISION and died < end:
            what = "the name vanished / the container ended"
            name = Name(task.service, what, "order", is_gossip=True)
            found[name] = "the name vanished before the container ended"
    return found


def _find_removal_cause(
    history: History, phase: Phase, task: TaskHistory, host: str, t: float
) -> _DnsChangeCause:
    """Return the cause of a DNS record's removal: a fault in this phase, or the task's end."""
    faults = [
        fault for fault in _list_faults(history, (host, task.node), t) if fault.t >= phase.start
    ]
    if faults:
        return max(faults)
    died = history.networks.died.get(task.id, inf)
    cause = min(
        _DnsChangeCause(died, "the container's end"),
        _DnsChangeCause(task.stop_requested or inf, "the order to stop"),
    )
    return cause if cause.t <= t + history.precision else _find_last_step(history, t)


def _find_last_step(history: History, t: float) -> _DnsChangeCause:
    """Return the last command or fault before `t`, which is the default cause of a change."""
    times = [step.effect for step in history.steps if step.effect <= t]
    return _DnsChangeCause(max(times, default=0.0), "the last step")


def _list_faults(
    history: History, nodes: tuple[str, str] | None, t: float
) -> Iterator[_DnsChangeCause]:
    """Yield the faults up to time `t` on the given two nodes, or on any node if None."""
    for step in history.steps:
        if step.verb in FAULT_VERBS and step.t <= t and (not nodes or step.subject in nodes):
            yield _build_fault_cause(step)


def _build_fault_cause(step: ScenarioStep) -> _DnsChangeCause:
    # The boot time of an engine depends on its machine.
    return _DnsChangeCause(step.t, f"'{step.verb}'", "work" if step.verb == "boot" else "timer")


def _list_membership_changes(history: History) -> Iterator[tuple[Name, float, float]]:
    """Yield (metric name, time of the change, time of its cause) for gossip membership changes."""
    for (host, member), absent in history.networks.absent.items():
        for verb, times in (("drops a node", absent.starts), ("has a node back", absent.ends)):
            for t in times:
                cause = max(
                    _list_faults(history, (host, member), t), default=_find_last_step(history, t)
                )
                yield Name("swarm", f"gossip {verb} after {cause.text}", cause.kind), t, cause.t


def _count_failed_requests(history: History, start: float, end: float) -> Facts:
    found: Facts = {}
    for service, requests in history.networks.requests.items():
        steps = [step for step in history.steps if step.subject == service and step.effect < end]
        if not steps or steps[-1].verb == "remove":
            continue
        since = start
        if created := [step for step in steps if step.verb == "create" and step.effect >= start]:
            since = _compute_ready_time(history, service, created[-1].t, end)
        if since < end:
            count = sum(since <= t < end for t in requests.failed)
            found[Name(service, FAILED_REQUESTS, "count")] = round(count * requests.weight)
    return found


def _compute_ready_time(history: History, service: str, created: float, end: float) -> float:
    """Return the time by which all clients can resolve the first tasks of a new service.

    Tasks and clients that haven't started by `end` are ignored. Return `inf` if no task has
    started.
    """
    by_slot: dict[str, float] = {}
    for task in history.tasks:
        if task.service == service and task.running is not None and created <= task.running < end:
            by_slot[task.slot] = min(task.running, by_slot.get(task.slot, inf))
    if not by_slot:
        return inf
    clients = history.networks.watched.get(service, {}).values()
    starts = [client.starts[0] for client in clients if client.starts and client.starts[0] < end]
    return max([*by_slot.values(), *starts]) + PROPAGATION_SECONDS
