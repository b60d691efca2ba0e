"""Measure container lifecycle durations and node boot times from a simulated or real trace.

    create    the task was assigned          ──> its container was created
    start     created, and allowed to start  ──> started
    listen    started                        ──> it accepts connections
    healthy   started                        ──> a health check has passed
    stop      the task was told to stop      ──> its container has ended
    exit      started                        ──> it has ended by itself
    boot      a machine was switched on      ──> its node runs

A span that begins with a manager's decision includes its delivery to the node. The span is omitted
if a fault, or a change of the leader or of the node's state, may have delayed that delivery.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

from simswarm.live.compare.history import STOPPING
from simswarm.scenario.model.images import shorten_image_name
from simswarm.swarm.base.trace import committed, consensus, containers, faults, scenario
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.machine.containers import KILLED

Quantity = Literal["create", "start", "listen", "healthy", "stop", "exit", "boot"]
Overlap = Literal["alone", "first", "queued"]
"""A start had its engine to itself, was the first of a burst, or found the engine busy."""
Milestone: TypeAlias = committed.TaskStateChanged | containers.ContainerRecord
Milestones: TypeAlias = dict[str, Milestone]
"""The first record of each milestone of a task, such as `assigned` or `start`."""


@dataclass(frozen=True)
class Span:
    """One measured duration, such as the start time of a container."""

    quantity: Quantity
    seconds: float
    image: str = ""
    """The image name without its digest or a `latest` tag; empty for a boot."""
    service: str = ""
    task: str = ""
    was_killed: bool = False
    """True if the container had to be stopped with SIGKILL."""
    node: str = ""
    """The node that booted; empty for other quantities."""
    is_setup: bool = False
    """True if a container's span began before t = 0."""
    overlap: Overlap | None = None
    """None for all quantities but `start`."""


def prefer_timeline_spans(spans: Iterable[Span]) -> list[Span]:
    """Return the spans that began at or after t = 0, or all spans if there are none.

    Before t = 0, all containers start at once and slow each other down, and no expectation
    measures that time.
    """
    found = list(spans)
    return [span for span in found if not span.is_setup] or found


def measure_spans(records: Iterable[TraceRecord]) -> tuple[Span, ...]:
    """Return all durations measured in a trace, given its records in chronological order."""
    seen = list(records)
    by_task = collect_milestones(seen)
    disruptions = list(_find_delivery_disruptions(seen))
    events = [record.t for record in seen if isinstance(record, scenario.EventFired)]
    overlaps = _classify_starts(seen, by_task)
    of_tasks = (
        replace(span, overlap=overlaps[task]) if span.quantity == "start" else span
        for task, first in by_task.items()
        for span in _measure_task_durations(first, disruptions, events)
    )
    return (*of_tasks, *_measure_node_boot_times(seen))


def collect_milestones(records: Iterable[TraceRecord]) -> dict[str, Milestones]:
    """Return the milestones of each task, by its ID."""
    by_task: dict[str, Milestones] = {}
    for moment, record in _find_task_milestones(records):
        by_task.setdefault(record.task, {}).setdefault(moment, record)
    return by_task


def _find_delivery_disruptions(records: Iterable[TraceRecord]) -> Iterator[tuple[float, str]]:
    """Yield (time, node) for each event that may delay delivery to a node; "" means all nodes."""
    for record in records:
        match record:
            case (
                faults.NetworkPartitioned()
                | faults.NetworkHealed()
                | faults.LinkChanged()
                | consensus.RaftRoleChanged()
            ):
                yield record.t, ""
            case (
                faults.ProcessCrashed()
                | faults.ProcessRestarted()
                | faults.ProcessPaused()
                | faults.ProcessResumed()
            ):
                yield from ((record.t, node) for node in record.targets)
            case committed.NodeStateChanged():
                yield record.t, record.subject


def _find_task_milestones(records: Iterable[TraceRecord]) -> Iterator[tuple[str, Milestone]]:
    """Yield (milestone, record) for each task record that starts or ends a measured duration."""
    for record in records:
        match record:
            case committed.TaskStateChanged():
                if record.assigned and record.to not in ("new", "pending"):
                    yield "assigned", record
                yield "told to stop" if record.desired in STOPPING else record.desired, record
            case containers.ContainerChanged():
                yield record.action, record
            case containers.HealthChanged():
                yield "healthy" if record.healthy else "unhealthy", record
            case containers.ListeningChanged() if record.listening:
                yield "listen", record


def _get_milestone_before_start(first: Milestones) -> str:
    """Return the later of a container's creation and the managers' permission to start it."""
    allowed = first.get("running", first["create"])
    return "running" if allowed.t > first["create"].t else "create"


def _classify_starts(
    records: Iterable[TraceRecord], by_task: Mapping[str, Milestones]
) -> dict[str, Overlap]:
    """Return the overlap of each started task's start with the other starts on its node.

    Of the starts that begin at the same time, the first in the trace finds the engine idle.
    """
    overlaps: dict[str, Overlap] = {}
    first_of_burst: dict[str, str] = {}
    busy_until: dict[str, float] = {}
    for record in records:
        if not isinstance(record, Milestone):
            continue
        task = record.task
        first = by_task.get(task, {})
        has_started = "create" in first and "start" in first
        if not has_started or record is not first[_get_milestone_before_start(first)]:
            continue
        node = first["start"].node
        idle_from = busy_until.get(node, record.t)
        if record.t < idle_from:
            overlaps[first_of_burst[node]] = "first"
            overlaps[task] = "queued"
        else:
            first_of_burst[node] = task
            overlaps[task] = "alone"
        busy_until[node] = max(idle_from, first["start"].t)
    return overlaps


def _was_killed(record: Milestone) -> bool:
    return isinstance(record, containers.ContainerChanged) and record.exit_code == KILLED


def _has_exited_by_itself(first: Milestones, events: list[float]) -> bool:
    """Return True if a container has ended, and neither Swarm nor an event may have ended it."""
    if "start" not in first or "die" not in first or _was_killed(first["die"]):
        return False
    stops = [first[moment].t for moment in ("told to stop", "unhealthy") if moment in first]
    since = first["start"].t
    until = first["die"].t
    return all(t > until for t in stops) and not any(since <= t <= until for t in events)


def _measure_task_durations(
    first: Milestones, disruptions: list[tuple[float, str]], events: list[float]
) -> Iterator[Span]:
    if "create" not in first or "assigned" not in first:
        return
    task = first["assigned"]
    node = first["create"].node
    limits: tuple[tuple[Quantity, str, str], ...] = (
        ("create", "assigned", "create"),
        ("start", _get_milestone_before_start(first), "start"),
        ("listen", "start", "listen"),
        ("healthy", "start", "healthy"),
        ("stop", "told to stop", "die"),
    )
    if _has_exited_by_itself(first, events):
        limits += (("exit", "start", "die"),)
    for quantity, begins, ends in limits:
        if begins not in first or ends not in first:
            continue
        since = first[begins].t
        until = first[ends].t
        starts_at_manager = isinstance(first[begins], committed.TaskStateChanged)
        is_delayed = any(since <= t <= until and where in ("", node) for t, where in disruptions)
        if until >= since and not (starts_at_manager and is_delayed):
            yield Span(
                quantity,
                until - since,
                image=shorten_image_name(task.image),
                service=task.service,
                task=task.task,
                was_killed=_was_killed(first[ends]),
                is_setup=since < 0,
            )


def _measure_node_boot_times(records: Iterable[TraceRecord]) -> Iterator[Span]:
    switched_on: dict[str, float] = {}
    for record in records:
        if not isinstance(record, faults.PowerSwitched | faults.ProcessRestarted):
            continue
        for node in record.targets:
            since = switched_on.pop(node, None)
            if isinstance(record, faults.ProcessRestarted) and since is not None:
                yield Span("boot", record.t - since, node=node)
            elif isinstance(record, faults.PowerSwitched) and record.on:
                switched_on[node] = record.t
