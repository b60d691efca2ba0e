"""Verifies that the fault injected by an audit experiment actually took effect.

Without this check, an experiment that shows no weakness would prove nothing.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from simswarm.runner.state.ground_truth import runs_image
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import TaskState
from simswarm.swarm.model.specs import Availability


@dataclass(frozen=True)
class ExpectedRunningImage:
    """The expected effect of a release: a container of the service runs the new image."""

    service: str
    image: str
    listens_after: Duration | None
    """The minimum time until the container accepts connections, or None if it never does."""


@dataclass(frozen=True)
class ExpectedNodeFailure:
    """The expected effect of a crash: the nodes are down."""

    nodes: tuple[str, ...]
    colocated: tuple[str, ...]
    """The services whose tasks must all be on these nodes at the time of the crash."""


@dataclass(frozen=True)
class ExpectedIsolation:
    """The expected effect of a partition: it cuts off a node that runs a task of the service."""

    node: str
    service: str


@dataclass(frozen=True)
class ExpectedDrains:
    """The expected effect of maintenance: each service has a task on a node when it is drained.

    A task can move before that: when the leader reboots, a worker may lose its session for so long
    that it is declared down.
    """

    services: tuple[str, ...]
    nodes: tuple[str, ...]
    """The nodes to maintain. A service that stays on another, paused node is exempt."""


Fault: TypeAlias = ExpectedRunningImage | ExpectedNodeFailure | ExpectedIsolation | ExpectedDrains


def find_pending_reason(view: ClusterView, service: str) -> str:
    """Return the scheduler's error message for a service's pending task, or an empty string."""
    reasons = (
        task.status.error
        for task in view.committed.services_by_name[service].tasks.values()
        if task.status.state is TaskState.PENDING and task.desired_state <= TaskState.RUNNING
    )
    return next(filter(None, reasons), "")


class Evidence:
    """Collects evidence from a run's containers and nodes that the injected fault took effect."""

    def __init__(self, fault: Fault | None, view: ClusterView) -> None:
        self._fault = fault
        self._view = view
        self._started_at: Instant | None = None
        self._listened_after: Duration | None = None
        self._elsewhere: set[str] = set()
        self._without_capacity: set[str] = set()
        self._is_on_node = False
        self._placement: set[tuple[str, str]] = set()
        """The node and service of each container at the previous sample."""
        self._drained: set[str] = set()

    def collect(self, now: Instant, *, has_fired: bool) -> None:
        """Sample the state of the containers. Call this once per simulated second."""
        containers = self._view.truth.containers.values()
        match self._fault:
            case ExpectedRunningImage(service, image) if self._listened_after is None:
                for container in containers:
                    if container.service == service and runs_image(container.image, image):
                        self._started_at = self._started_at or now
                        if container.listening:
                            self._listened_after = now - self._started_at
            case ExpectedIsolation(node, service) if not has_fired:
                self._is_on_node = any(
                    (container.node, container.service) == (node, service)
                    for container in containers
                )
            case ExpectedNodeFailure(nodes, colocated) if colocated and not has_fired:
                self._elsewhere = {
                    container.service for container in containers if container.node not in nodes
                }
                self._without_capacity.update(
                    name for name in colocated if find_pending_reason(self._view, name)
                )
            case ExpectedDrains():
                # A drain can stop a container between two samples.
                if has_fired:
                    self._drained.update(
                        service for node, service in self._placement if self._is_drained(node)
                    )
                self._placement = {(container.node, container.service) for container in containers}

    def has_failed_to_place(self, service: str) -> bool:
        """Return True if a service was down before the crash, as the target nodes had no room."""
        return service in self._without_capacity

    def _is_drained(self, node: str) -> bool:
        facts = self._view.committed.find_node(node)
        return facts is not None and facts.node.spec.availability is Availability.DRAIN

    def find_missing_effect(self) -> str | None:
        """Return the reason why the fault did not take effect, or None if it did."""
        match self._fault:
            case ExpectedRunningImage(service, _, listens_after) if self._started_at is None:
                pending = find_pending_reason(self._view, service)
                if pending and listens_after == 0:
                    return None  # For a good release this is a result: the update is stuck.
                return "no task of the new image started" + (f": {pending}" if pending else "")
            case ExpectedRunningImage(_, _, listens_after) if self._listened_after is not None:
                if listens_after is None or self._listened_after + SECOND < listens_after:
                    return "the new image behaved like a good one"
            case ExpectedIsolation(node, service) if not self._is_on_node:
                return f"{service} could not be moved to {node} before the partition"
            case ExpectedDrains(services, nodes):
                exposed = {service for node, service in self._placement if node in nodes}
                if spared := [name for name in services if name in exposed - self._drained]:
                    return f"no node was drained while it ran a task of {', '.join(spared)}"
            case ExpectedNodeFailure(nodes, colocated):
                if running := [node for node in nodes if not self._view.truth.is_unavailable(node)]:
                    return f"{', '.join(running)} kept running"
                # A placement for which the nodes lack capacity can't occur in a real swarm either.
                missed = self._elsewhere - self._without_capacity
                if unmoved := [name for name in colocated if name in missed]:
                    return (
                        f"{', '.join(unmoved)} could not be moved to the target nodes "
                        "before the crash"
                    )
        return None
