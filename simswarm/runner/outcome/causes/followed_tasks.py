"""Follows each assigned task together with its real container, for the checks of tasks and nodes.

Containers are read from the simulated engines, which no bug of a node can change. Deleted tasks are
kept, because a node that was cut off acts on them much later.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.disturbances import leaving_nodes
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.defaults import STOP_GRACE
from simswarm.swarm.model.objects import Config, Secret, SecretOrConfig, Task, TaskState
from simswarm.swarm.store import Change, Deleted
from simswarm.worlds.sim.machine.containers import Container


@dataclass(slots=True, eq=False)
class FollowedTask:
    """A task from its assignment on."""

    task: Task
    """Its newest committed version."""
    node: str
    assigned_at: Instant
    container: Container | None = None
    """Its newest container, even if that was removed."""
    is_deleted: bool = False
    may_start: bool = False
    """Its desired state has allowed its container to start."""
    was_updated: bool = False
    """The managers have changed it, other than by allowing its start."""
    was_rebooted: bool = False
    """Its node has crashed or shut down since the assignment."""
    has_lost_files: bool = False
    """Its node has rebooted, and didn't get its secrets and configs again while it was alive."""
    was_cleared: bool = False
    """Its node has since had to give up its containers: it shut down, left, or lost its disk."""

    @property
    def grace(self) -> Duration:
        """The time that its container may take to stop."""
        grace = self.task.spec.container.stop_grace
        return STOP_GRACE if grace is None else max(grace, 0)

    @property
    def is_unwanted(self) -> bool:
        """True if the managers want its container to stop."""
        return self.is_deleted or self.task.desired_state >= TaskState.SHUTDOWN

    def __str__(self) -> str:
        place = f".{self.task.slot}" if self.task.slot else ""
        return f"task {self.task.service_name}{place} ({self.task.id[:12]}) on {self.node}"


class TaskCheck(OutcomeCheck):
    """A check that knows every task that was ever assigned. It ends when committed changes are
    undone by `--force-new-cluster`."""

    record_kinds: ClassVar[tuple[str, ...]] = (
        *("engine.container", "process.crash", "node.stopping", "node.left", "event"),
        FORCED_NEW_CLUSTER,
    )

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self.tasks: dict[str, FollowedTask] = {}
        self.secrets_and_configs: dict[str, SecretOrConfig] = {}
        """Those in the store, by id."""
        self._leaving: set[str] = set()

    def on_task(self, followed: FollowedTask, before: Task) -> None:
        """Follow a committed change of an assigned task."""

    def on_container(self, followed: FollowedTask, container: Container, action: str) -> None:
        """Follow an action of an engine: create, start, die, stop, kill or remove."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item = change.object
            if type(item) is Task:
                self._follow(item, is_deleted=type(change) is Deleted)
            elif type(item) is Secret or type(item) is Config:
                self.secrets_and_configs[item.id] = item
                if type(change) is Deleted:
                    del self.secrets_and_configs[item.id]

    def _follow(self, task: Task, *, is_deleted: bool) -> None:
        followed = self.tasks.get(task.id)
        if followed is None:
            node = self.view.committed.node_name(task.node_id)
            if task.status.state != TaskState.ASSIGNED or node not in self.run.world.hosts:
                return
            followed = self.tasks[task.id] = FollowedTask(task, node, self.clock())
            followed.was_cleared = node in self._leaving
        before, followed.task, followed.is_deleted = followed.task, task, is_deleted
        if TaskState.RUNNING <= task.desired_state < TaskState.SHUTDOWN:
            followed.may_start = True
        followed.was_updated = followed.was_updated or followed.is_unwanted
        if not followed.was_updated:
            same = replace(
                before, meta=task.meta, status=task.status, desired_state=task.desired_state
            )
            followed.was_updated = same != task
        if not is_deleted:
            self.on_task(followed, before)

    def on_record(self, record: TraceRecord) -> None:
        match record.kind:
            case "engine.container":
                self._on_engine(record)
            case "process.crash":
                self._leaving.discard(record.node)
                for followed in self._tasks_on((record.node,)):
                    followed.was_rebooted = followed.has_lost_files = True
                    followed.was_cleared |= record.get("lose") == "disk"
            case "node.stopping":
                self._clear((record.node,))
            case "node.left":
                self._leaving.discard(record.node)
            case "event":
                self._clear(leaving_nodes(record, self.view.nodes))
            case kind if kind == FORCED_NEW_CLUSTER:
                self.muted = True

    def _clear(self, nodes: Sequence[str]) -> None:
        self._leaving.update(nodes)
        for followed in self._tasks_on(nodes):
            followed.was_cleared = True

    def _tasks_on(self, nodes: Sequence[str]) -> list[FollowedTask]:
        return [one for one in self.tasks.values() if one.node in nodes] if nodes else []

    def _on_engine(self, record: TraceRecord) -> None:
        followed, action = self.tasks.get(record.get("task")), record.get("action")
        if followed is None:
            return
        if action == "create":
            if record.node != followed.node:
                self.fail(f"{record.node} has created a container for {followed}")
                return
            containers = self.run.world.hosts[record.node].engine.containers
            followed.container = next(reversed(containers.values()))
        if followed.container is not None:
            self.on_container(followed, followed.container, action)
