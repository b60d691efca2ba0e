"""Extracts the facts of one phase about names, gossip members and requests.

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
from simswarm.live.compare.steps import FAULTS, Step
from simswarm.live.compare.tolerances import BLUR
from simswarm.report.knowledge import Periods

FAILED_REQUESTS = "failed requests"
SPREAD = 2.0
"""Seconds after a task's start or end in which a host may not have heard of it yet."""


class _Cause(NamedTuple):
    t: float
    text: str
    kind: Kind = "timer"


def as_observed(history: History, reference: History) -> History:
    """Reduce a run to what was observed of the reference, with requests at the reference's rate.

    Services that stand for the reference's clients are left out.
    """
    own, theirs = history.networks, reference.networks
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


def unobserved(history: History, reference: History) -> Iterator[str]:
    """Describe what was observed of the reference, but not of this run."""
    own, theirs = history.networks, reference.networks
    for name in sorted(theirs.watched.keys() - own.watched.keys()):
        yield f"names of {name} were recorded, not simulated (it needs a network, and gossip)"
    for name in sorted(theirs.requests.keys() - own.requests.keys()):
        yield f"requests to {name} were recorded, not simulated (add `traffic`)"


def network_facts(history: History, phase: Phase, end: float) -> Facts:
    """Return the facts of a phase until `end`."""
    delays: dict[Name, list[float]] = {}
    for name, t, since in (*_name_changes(history, phase), *_member_changes(history)):
        # A prompt change belongs to the phase of its cause, even if the next one has begun.
        if phase.start <= (since if t - since < SPREAD else t) < end:
            delays.setdefault(name, []).append(t - since)
    found: Facts = {}
    for name, values in delays.items():
        found[Name(name.subject, f"{name.what}, median", name.kind)] = median(values)
        found[Name(name.subject, f"{name.what}, 90th percentile", name.kind)] = sorted(values)[
            9 * (len(values) - 1) // 10
        ]
    found.update(wrong_names(history, end))
    found.update(_stops(history, phase.start, end))
    found.update(_failed_requests(history, phase.start, end))
    return found


def is_network_settled(history: History, end: float) -> bool:
    """Return True if all names are right and requests succeed, so that waiting changes no fact."""
    failures = (t for requests in history.networks.requests.values() for t in requests.failed)
    return not wrong_names(history, end) and not any(end - SPREAD <= t < end for t in failures)


def wrong_names(history: History, end: float) -> Counter[Name]:
    """Count the pairs of host and task for which the host's answer has been wrong for a while."""
    wrong: Counter[Name] = Counter()
    t = nextafter(end, 0)  # The next phase's step happens at `end`.
    networks, earlier = history.networks, t - SPREAD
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
                if is_listed and ended < earlier:
                    wrong[Name(task.service, "stale names at the end", "count")] += 1
                elif runs and not is_listed:
                    wrong[Name(task.service, "missing names at the end", "count")] += 1
    return wrong


def _name_changes(history: History, phase: Phase) -> Iterator[tuple[Name, float, float]]:
    """Yield for each change of an answer its fact, its time, and the time of its cause."""
    networks = history.networks
    for task in history.tasks:
        for host, watched in networks.watched.get(task.service, {}).items():
            listed = networks.listed.get(task.id, {}).get(host, Periods())
            where = "its own host" if host == task.node else "other hosts"
            for t in listed.starts:
                causes = [_Cause(start, "a client's start", "work") for start in watched.starts]
                causes = [cause for cause in causes if cause.t <= t]
                if task.running is not None:
                    causes.append(_Cause(task.running, "the task ran"))
                # A node that was cut off also accuses others, whose names then vanish and return.
                cause = max([*causes, *_faults(history, None, t)])
                what = f"name appears on {where} after {cause.text}"
                yield Name(task.service, what, cause.kind), t, cause.t
            for t in filter(watched.covers, listed.ends):
                cause = _why_gone(history, phase, task, host, t)
                what = f"name vanishes on {where} after {cause.text}"
                yield Name(task.service, what, cause.kind), t, cause.t


def _stops(history: History, start: float, end: float) -> Facts:
    """Return the services whose tasks lost their names clearly before their containers ended."""
    found: Facts = {}
    for task in history.tasks:
        died = history.networks.died.get(task.id, inf)
        ends = history.networks.listed.get(task.id, {}).get(task.node, Periods()).ends
        is_watched = task.service in history.networks.watched
        if is_watched and ends and start <= ends[-1] < died - BLUR and died < end:
            name = Name(task.service, "the name vanished / the container ended", "order")
            found[name] = "the name vanished before the container ended"
    return found


def _why_gone(history: History, phase: Phase, task: TaskHistory, host: str, t: float) -> _Cause:
    """Return a fault of this phase, else the first reason that the task gives."""
    faults = [one for one in _faults(history, (host, task.node), t) if one.t >= phase.start]
    if faults:
        return max(faults)
    died = history.networks.died.get(task.id, inf)
    cause = min(
        _Cause(died, "the container's end"), _Cause(task.stop_requested or inf, "the order to stop")
    )
    return cause if cause.t <= t + history.precision else _last_step(history, t)


def _last_step(history: History, t: float) -> _Cause:
    """Return the reference for a change without a direct cause."""
    times = [step.effect for step in history.steps if step.effect <= t]
    return _Cause(max(times, default=0.0), "the last step")


def _faults(history: History, nodes: tuple[str, str] | None, t: float) -> Iterator[_Cause]:
    """Yield the faults until `t` on a host and the node that it sees; None: on all nodes."""
    for step in history.steps:
        if step.verb in FAULTS.values() and step.t <= t and (not nodes or step.subject in nodes):
            yield _fault(step)


def _fault(step: Step) -> _Cause:
    # The boot time of an engine depends on its machine.
    return _Cause(step.t, f"'{step.verb}'", "work" if step.verb == "boot" else "timer")


def _member_changes(history: History) -> Iterator[tuple[Name, float, float]]:
    """Yield the same for each member that a host drops from its gossip group, or has back."""
    for (host, member), absent in history.networks.absent.items():
        for verb, times in (("drops a node", absent.starts), ("has a node back", absent.ends)):
            for t in times:
                cause = max(_faults(history, (host, member), t), default=_last_step(history, t))
                yield Name("swarm", f"gossip {verb} after {cause.text}", cause.kind), t, cause.t


def _failed_requests(history: History, start: float, end: float) -> Facts:
    found: Facts = {}
    for service, requests in history.networks.requests.items():
        steps = [step for step in history.steps if step.subject == service and step.effect < end]
        if not steps or steps[-1].verb == "remove":
            continue
        since = start
        if created := [step for step in steps if step.verb == "create" and step.effect >= start]:
            since = _started(history, service, created[-1].t, end)
        if since < end:
            count = sum(since <= t < end for t in requests.failed)
            found[Name(service, FAILED_REQUESTS, "count")] = round(count * requests.weight)
    return found


def _started(history: History, service: str, created: float, end: float) -> float:
    """Return when every client may know the first task of each slot of a new service.

    Tasks and clients that haven't started by `end` are left out. Without any task it is `inf`.
    """
    by_slot: dict[str, float] = {}
    for task in history.tasks:
        if task.service == service and task.running is not None and created <= task.running < end:
            by_slot[task.slot] = min(task.running, by_slot.get(task.slot, inf))
    if not by_slot:
        return inf
    clients = history.networks.watched.get(service, {}).values()
    starts = [client.starts[0] for client in clients if client.starts and client.starts[0] < end]
    return max([*by_slot.values(), *starts]) + SPREAD
