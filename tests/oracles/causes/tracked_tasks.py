"""Tracks each assigned task together with its actual container, for the task and node checks.

Containers are read directly from the simulated engines, so a bug in a node cannot distort them.
Deleted tasks are retained, because a partitioned node may act on them much later.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.containers import ContainerAction, ContainerChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import NodeLeft, NodeStopping
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.trace.scenario import EventFired
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.defaults import STOP_GRACE
from simswarm.swarm.model.objects import Config, Secret, SecretOrConfig, Task, TaskState
from simswarm.swarm.store import Change, Deleted
from simswarm.worlds.sim.machine.containers import Container
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.disturbances import find_leaving_nodes


@dataclass(slots=True, eq=False)
class TrackedTask:
    """A task and its container, tracked from the moment the task is assigned to a node."""

    task: Task
    """The latest committed version of the task."""
    node: str
    assigned_at: Instant
    container: Container | None = None
    """The task's most recent container, even if it has been removed."""
    is_deleted: bool = False
    may_start: bool = False
    """True if the task's desired state has ever allowed its container to start."""
    was_updated: bool = False
    """True if the managers changed the task after assigning it, apart from telling it to start."""
    was_rebooted: bool = False
    """True if the task's node has crashed or shut down since the assignment."""
    has_lost_files: bool = False
    """True if the node rebooted and the task's secrets and configs were not delivered again."""
    was_cleared: bool = False
    """True if the node had to discard its containers: it shut down, left, or lost its disk."""

    @property
    def grace(self) -> Duration:
        """The stop grace period of the task's container."""
        grace = self.task.spec.container.stop_grace
        return STOP_GRACE if grace is None else max(grace, 0)

    @property
    def is_unwanted(self) -> bool:
        """True if the task is deleted, or its desired state requires its container to stop."""
        return self.is_deleted or self.task.desired_state >= TaskState.SHUTDOWN

    def __str__(self) -> str:
        place = f".{self.task.slot}" if self.task.slot else ""
        return f"task {self.task.service_name}{place} ({self.task.id[:12]}) on {self.node}"


class TaskTrackingCheck(OutcomeCheck):
    """Base class for checks that track every task that was ever assigned to a node.

    Checking stops after `--force-new-cluster`, which can undo committed changes.
    """

    record_kinds: ClassVar[tuple[type[TraceRecord], ...]] = (
        *(ContainerChanged, ProcessCrashed, NodeStopping, NodeLeft, EventFired),
        NewClusterForced,
    )

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self.tasks: dict[str, TrackedTask] = {}
        self.secrets_and_configs: dict[str, SecretOrConfig] = {}
        """The secrets and configs in the store, by id."""
        self._leaving: set[str] = set()

    def on_task(self, tracked: TrackedTask, before: Task) -> None:
        """Handle a committed change to an assigned task; `before` is its previous version."""

    def on_container(
        self, tracked: TrackedTask, container: Container, action: ContainerAction
    ) -> None:
        """Handle a container event: create, start, die, stop, kill or remove."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item = change.object
            if type(item) is Task:
                self._track_task(item, is_deleted=type(change) is Deleted)
            elif type(item) is Secret or type(item) is Config:
                self.secrets_and_configs[item.id] = item
                if type(change) is Deleted:
                    del self.secrets_and_configs[item.id]

    def _track_task(self, task: Task, *, is_deleted: bool) -> None:
        tracked = self.tasks.get(task.id)
        if tracked is None:
            node = self.view.committed.node_name(task.node_id)
            if task.status.state != TaskState.ASSIGNED or node not in self.run.world.hosts:
                return
            tracked = self.tasks[task.id] = TrackedTask(task, node, self.clock())
            tracked.was_cleared = node in self._leaving
        before, tracked.task, tracked.is_deleted = tracked.task, task, is_deleted
        if TaskState.RUNNING <= task.desired_state < TaskState.SHUTDOWN:
            tracked.may_start = True
        tracked.was_updated = tracked.was_updated or tracked.is_unwanted
        if not tracked.was_updated:
            same = replace(
                before, meta=task.meta, status=task.status, desired_state=task.desired_state
            )
            tracked.was_updated = same != task
        if not is_deleted:
            self.on_task(tracked, before)

    def on_record(self, record: TraceRecord) -> None:
        match record:
            case ContainerChanged():
                self._on_engine_record(record)
            case ProcessCrashed():
                self._leaving.discard(record.node)
                for tracked in self._find_tasks_on((record.node,)):
                    tracked.was_rebooted = tracked.has_lost_files = True
                    tracked.was_cleared |= record.lose == "disk"
            case NodeStopping():
                self._mark_nodes_as_leaving((record.node,))
            case NodeLeft():
                self._leaving.discard(record.node)
            case EventFired():
                self._mark_nodes_as_leaving(find_leaving_nodes(record, self.view.nodes))
            case NewClusterForced():
                self.muted = True

    def _mark_nodes_as_leaving(self, nodes: Sequence[str]) -> None:
        self._leaving.update(nodes)
        for tracked in self._find_tasks_on(nodes):
            tracked.was_cleared = True

    def _find_tasks_on(self, nodes: Sequence[str]) -> list[TrackedTask]:
        return [task for task in self.tasks.values() if task.node in nodes] if nodes else []

    def _on_engine_record(self, record: ContainerChanged) -> None:
        tracked, action = self.tasks.get(record.task), record.action
        if tracked is None:
            return
        if action == "create":
            if record.node != tracked.node:
                self.fail(f"{record.node} has created a container for {tracked}")
                return
            containers = self.run.world.hosts[record.node].engine.containers
            tracked.container = next(reversed(containers.values()))
        if tracked.container is not None:
            self.on_container(tracked, tracked.container, action)
