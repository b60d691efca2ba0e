"""Verify that the fault of an experiment took effect. Otherwise "no finding" means nothing."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from simswarm.runner.state.ground_truth import runs_image
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import TaskState


@dataclass(frozen=True)
class ImageRuns:
    """A container of a service runs a new image."""

    service: str
    image: str
    listens_after: Duration | None
    """The shortest time until it accepts connections; None if it never does."""


@dataclass(frozen=True)
class NodesFail:
    """Nodes go down."""

    nodes: tuple[str, ...]
    gathered: tuple[str, ...]
    """The services that have all their tasks on these nodes then."""


Fault: TypeAlias = ImageRuns | NodesFail


def find_pending_reason(view: ClusterView, service: str) -> str:
    """Return the scheduler's reason for a task that has no node; empty if all have one."""
    reasons = (
        task.status.error
        for task in view.committed.services_by_name[service].tasks.values()
        if task.status.state is TaskState.PENDING and task.desired_state <= TaskState.RUNNING
    )
    return next(filter(None, reasons), "")


class Evidence:
    """The signs of a fault in the containers and nodes of a run."""

    def __init__(self, fault: Fault | None, view: ClusterView) -> None:
        self._fault, self._view = fault, view
        self._started_at: Instant | None = None
        self._listened_after: Duration | None = None
        self._elsewhere: set[str] = set()
        self._without_capacity: set[str] = set()

    def collect(self, now: Instant, *, has_fired: bool) -> None:
        """Look at the containers. Call this once in each simulated second."""
        containers = self._view.truth.containers.values()
        match self._fault:
            case ImageRuns(service, image) if self._listened_after is None:
                for container in containers:
                    if container.service == service and runs_image(container.image, image):
                        self._started_at = self._started_at or now
                        if container.listening:
                            self._listened_after = now - self._started_at
            case NodesFail(nodes, gathered) if gathered and not has_fired:
                self._elsewhere = {
                    container.service for container in containers if container.node not in nodes
                }
                self._without_capacity.update(
                    name for name in gathered if find_pending_reason(self._view, name)
                )

    def find_gap(self) -> str | None:
        """Return what the run lacks of its fault; None if the fault took effect."""
        match self._fault:
            case ImageRuns(service, _, listens_after) if self._started_at is None:
                pending = find_pending_reason(self._view, service)
                if pending and listens_after == 0:
                    return None  # For a good release this is a result: the update is stuck.
                return "no task of the new image started" + (f": {pending}" if pending else "")
            case ImageRuns(_, _, listens_after) if self._listened_after is not None:
                if listens_after is None or self._listened_after + SECOND < listens_after:
                    return "the new image behaved like a good one"
            case NodesFail(nodes, gathered):
                if running := [node for node in nodes if not self._view.truth.is_away(node)]:
                    return f"{', '.join(running)} kept running"
                # A placement for which the nodes lack capacity can't occur in a real swarm either.
                missed = self._elsewhere - self._without_capacity
                if unmoved := [name for name in gathered if name in missed]:
                    return f"{', '.join(unmoved)} could not be moved there first"
        return None
