"""Find out how each container of a simulated or real run ended."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Literal, NamedTuple

from simswarm.live.validate.spans import Milestones, collect_milestones
from simswarm.scenario.model.images import shorten_image_name
from simswarm.swarm.base.trace import committed, containers, faults
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.machine.containers import KILLED, LOST

Failure = Literal[
    "not started",  # The engine created the container, but couldn't start it.
    "never healthy",  # Its health check gave up before it had ever passed.
    "turned unhealthy",
    "exited",  # by itself, with an error
    "completed",  # by itself, with the exit code 0
    "killed",  # It outlived its stop signal.
]


class Ending(NamedTuple):
    """The end of one container, or its state at the end of the run."""

    service: str
    image: str
    task: str
    failure: Failure | None
    """None if the container still ran, stopped when it was told to, or ended with its node."""
    t: float
    lifetime: float
    """The seconds since the container started."""
    exit_code: int = 0
    has_listened: bool = False
    awaits_health: bool = False
    """True if the container has a health check that never passed."""
    error: str = ""
    """The engine's error if the container wasn't started."""


def find_endings(records: Sequence[TraceRecord], end: float) -> tuple[Ending, ...]:
    """Return the ending of each container in a trace that lasts until `end`."""
    outages = list(_list_node_outages(records))
    errors = {
        record.task: record
        for record in records
        if isinstance(record, committed.TaskStateChanged) and record.to == "failed"
    }
    endings = []
    for task, first in collect_milestones(records).items():
        began = first.get("start") or first.get("create")
        if began is None or not ("start" in first or task in errors):
            continue
        ending = _read_ending(first, end) if "start" in first else _read_error(errors[task])
        # An engine that goes down ends its containers in ways that say nothing about a program.
        if any(node == began.node and began.t <= t <= ending.t for t, node in outages):
            ending = ending._replace(failure=None, awaits_health=False)
        endings.append(ending)
    return tuple(endings)


def _list_node_outages(records: Sequence[TraceRecord]) -> Iterator[tuple[float, str]]:
    for record in records:
        if isinstance(record, faults.ProcessCrashed):
            yield from ((record.t, node) for node in record.targets)


def _read_error(record: committed.TaskStateChanged) -> Ending:
    image = shorten_image_name(record.image)
    return Ending(
        record.service, image, record.task, "not started", record.t, 0.0, error=record.error
    )


def _read_ending(first: Milestones, end: float) -> Ending:
    start = first["start"]
    death = first.get("die")
    code = death.exit_code or 0 if isinstance(death, containers.ContainerChanged) else 0
    t = min((first[moment].t for moment in ("unhealthy", "die") if moment in first), default=end)
    passed = {moment for moment, record in first.items() if record.t <= t}
    has_check = isinstance(start, containers.ContainerChanged) and start.healthy is False
    return Ending(
        start.service,
        shorten_image_name(start.image),
        start.task,
        _classify(passed, code),
        t,
        t - start.t,
        exit_code=code,
        has_listened="listen" in passed,
        awaits_health=has_check and "healthy" not in passed,
    )


def _classify(milestones: set[str], exit_code: int) -> Failure | None:
    """Return the failure of a container, given the milestones that it reached before its end."""
    if "unhealthy" in milestones:
        return "turned unhealthy" if "healthy" in milestones else "never healthy"
    if "die" not in milestones or exit_code == LOST:
        return None
    if not milestones.isdisjoint(("told to stop", "stop", "kill")):
        return "killed" if exit_code == KILLED else None
    return "exited" if exit_code else "completed"
