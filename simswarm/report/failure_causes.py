"""Words the cause of a failed request so that it doesn't call a running service down.

The trace says `db is down` when no task of db can get requests. That includes a task that the
managers have told to stop but whose container still serves, such as one beyond a partition.
"""

from __future__ import annotations

from dataclasses import dataclass

from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace import TraceRecord

CONTAINER_KINDS = ("engine.container", "engine.listen", "engine.health", "process.crash")
"""The kinds of trace records that `CauseDescriber.on_record` reads."""


@dataclass(slots=True)
class _Container:
    node: str
    service: str
    is_healthy: bool
    """True if the container is healthy or has no health check."""
    changed_at: Instant
    is_listening: bool = False


class CauseDescriber:
    """Tracks the running containers in a stream of trace records, to describe failures."""

    def __init__(self) -> None:
        self._containers: dict[str, _Container] = {}
        """The running containers, by task."""

    def on_record(self, record: TraceRecord) -> None:
        """Process one record. Kinds other than `CONTAINER_KINDS` are ignored."""
        if record.kind == "process.crash":
            if record.get("containers") is None:
                self._containers = {
                    task: container
                    for task, container in self._containers.items()
                    if container.node != record.node
                }
        elif record.kind == "engine.container":
            if record.get("action") == "start":
                is_healthy = record.get("healthy") is not False
                self._containers[record.get("task")] = _Container(
                    record.node, record.get("service"), is_healthy, record.t
                )
            elif record.get("action") == "die":
                self._containers.pop(record.get("task"), None)
        elif record.kind in CONTAINER_KINDS and record.get("task") in self._containers:
            container = self._containers[record.get("task")]
            container.changed_at = record.t
            if record.kind == "engine.listen":
                container.is_listening = record.get("listening")
            else:
                container.is_healthy = record.get("healthy")

    def describe(self, failure: TraceRecord) -> str:
        """Return the cause in a `request.failed` or `traffic.state` record, or "" without one."""
        cause, callee = failure.get("cause") or "", failure.get("callee")
        if cause != f"{callee} is down":
            return cause
        age = failure.get("age" if failure.kind == "traffic.state" else "duration")
        began = failure.t - round(age * SECOND)
        has_served_throughout = any(
            container.is_listening and container.is_healthy and container.changed_at <= began
            for container in self._containers.values()
            if container.service == callee
        )
        return f"{callee} has no reachable task" if has_served_throughout else cause
