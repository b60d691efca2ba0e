"""The scheduler's view of the swarm: nodes with their tasks, and waiting tasks.

    task created or updated          no node              → waits for a node (grouped by spec)
      state PENDING .. RUNNING       node, still PENDING  → waits for confirmation (preassigned)
                                     node, later state    → tracked on its node
    ended, or deleted                                     → dropped, its resources are free

Invariants:
    I1. After each store change the tracker equals one newly loaded from the store, except for
        recorded failures and for nodes that were deleted while they had tasks.
    I2. A task waits in at most one place.

Source: swarmkit manager/scheduler/scheduler.go (setupTasksList, createTask, updateTask, deleteTask,
createOrUpdateNode).
Not here: decisions (`scheduler`).
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Iterator, ValuesView
from contextlib import suppress

from simswarm.swarm.base.errors import NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.nodeinfo import NodeInfo, Volumes, is_ready_and_active
from simswarm.swarm.model.objects import Node, Task, TaskState, Volume
from simswarm.swarm.store import Change, Created, Deleted, Store

GroupKey = tuple[bool, str, int, str]
"""(is alone, service id, spec version, task id). A task without a spec version is a group of its
own; such groups are placed last."""


def group_key(task: Task) -> GroupKey:
    """Return the group in which a task is placed."""
    if task.spec_version is None:
        return True, task.service_id, 0, task.id
    return False, task.service_id, task.spec_version, ""


def by_slot(task: Task) -> tuple[int, str]:
    """Sort key for the tasks of a group."""
    return task.slot, task.id


def newest_first(key: GroupKey) -> tuple[bool, str, int, str]:
    """Sort key for groups: newest spec version of a service first."""
    is_alone, service_id, version, task_id = key
    return is_alone, service_id, -version, task_id


class NodesByLoad:
    """Nodes that can take tasks, grouped by their number of active tasks.

        0 tasks    n7
        3 tasks    n1 n2 n4 …        if n7 is suitable, the scheduler doesn't look at the others
        4 tasks    n3 n5 …

    Swarm has no such index and ranks all nodes for every group.

    Invariant:
        I1. A node is listed under its number of active tasks if it can take tasks, else not at all.
    """

    def __init__(self) -> None:
        self._nodes: dict[int, dict[str, NodeInfo]] = {}
        self._load_of: dict[str, int] = {}

    def __iter__(self) -> Iterator[ValuesView[NodeInfo]]:
        """Yield groups of nodes, least loaded first. Within a group the order is arbitrary."""
        return (self._nodes[load].values() for load in sorted(self._nodes))

    def update(self, info: NodeInfo) -> None:
        """Add a node, or update it after a change of the node or its tasks."""
        id, load = info.node.id, info.active
        if not is_ready_and_active(info.node):
            self.remove(id)
        elif self._load_of.get(id) != load:
            self.remove(id)
            self._load_of[id] = load
            self._nodes.setdefault(load, {})[id] = info

    def remove(self, id: str) -> None:
        load = self._load_of.pop(id, None)
        if load is not None:
            nodes = self._nodes[load]
            del nodes[id]
            if not nodes:
                del self._nodes[load]

    def check_invariants(self, nodes: Iterator[NodeInfo]) -> None:
        """Compare with an index built from scratch (I1)."""
        expected: dict[int, dict[str, NodeInfo]] = {}
        for info in nodes:
            if is_ready_and_active(info.node):
                expected.setdefault(info.active, {})[info.node.id] = info
        assert self._nodes == expected


class Tracker:
    """Nodes, tracked tasks and waiting tasks."""

    def __init__(self) -> None:
        self._nodes: dict[str, NodeInfo] = {}
        self._node_ids: list[str] = []
        self._preassigned: dict[str, None] = {}
        self.nodes_by_load = NodesByLoad()
        self.volumes = Volumes()
        self.tasks: dict[str, Task] = {}
        """All known tasks, waiting or on a node."""
        self.groups: dict[GroupKey, dict[str, Task]] = {}
        """Tasks that wait for a node."""
        self.pending: dict[str, Task] = {}
        """Tasks created for a certain node that wait for confirmation that they fit."""

    def nodes(self) -> Iterator[NodeInfo]:
        """Yield all nodes in order of id."""
        nodes = self._nodes
        return (nodes[id] for id in self._node_ids)

    def node(self, id: str) -> NodeInfo | None:
        return self._nodes.get(id)

    def load(self, store: Store, now: Instant) -> None:
        """Load nodes, volumes and tasks from the store."""
        for node in store.find(Node):
            self._add_node(NodeInfo(node, now))
        for volume in store.find(Volume):
            self.volumes.put(volume)
        for task in store.find(Task):
            if not TaskState.PENDING <= task.status.state <= TaskState.RUNNING:
                continue
            waits = task.status.state == TaskState.PENDING
            if waits and task.desired_state > TaskState.COMPLETE:
                # scaled down or replaced before it was placed
                continue
            self._track(task)

    def copy_failures(self, other: Tracker) -> None:
        """Copy the recorded failures from another tracker; the store doesn't contain them."""
        for info in self.nodes():
            known = other.node(info.node.id)
            if known is not None:
                info.copy_failures(known)

    def on_change(self, change: Change, now: Instant) -> bool:
        """Apply one committed change. True: waiting tasks should be tried again."""
        item = change.object
        if isinstance(item, Task):
            if type(change) is Deleted:
                return self.forget(item)
            return self._on_task(item, created=type(change) is Created, now=now)
        if isinstance(item, Node):
            if isinstance(change, Deleted):
                self._remove_node(item.id)
                return False
            info = self._nodes.get(item.id)
            if info is None:
                self._add_node(NodeInfo(item, now))
            else:
                info.update(item)
                self.nodes_by_load.update(info)
            return True
        if isinstance(item, Volume):
            if isinstance(change, Deleted):
                self.volumes.drop(item.id)
                return False
            return self.volumes.put(item)
        return False

    def with_volumes(self, task: Task, info: NodeInfo) -> Task:
        """Return the task with cluster volumes assigned, or with none if one is missing."""
        if not task.spec.container.mounts:
            return task
        with suppress(NotFound):
            task = replace(task, volumes=self.volumes.choose(task, info.node))
        return task

    def put_on_node(self, task: Task, info: NodeInfo) -> Task:
        """Record that a task was placed on a node."""
        self.stop_waiting(task)
        return self._add_to_node(task, info)

    def forget(self, task: Task) -> bool:
        """Stop tracking a task. True: it had resources on a node."""
        known = self.tasks.pop(task.id, task)
        self._preassigned.pop(task.id, None)
        self.stop_waiting(known)
        if known.volumes:
            self.volumes.release(known)
        info = self._nodes.get(known.node_id)
        if info is None or not info.remove(known):
            return False
        self.nodes_by_load.update(info)
        return True

    def _on_task(self, task: Task, *, created: bool, now: Instant) -> bool:
        state = task.status.state
        if state < TaskState.PENDING:
            return False
        known = self.tasks.get(task.id)
        if state > TaskState.RUNNING:
            if known is None or created:
                return False
            self._record_failure(task, known, now)
            self.forget(known)
            return True
        if known is not None and (task.node_id == "" or state == TaskState.PENDING):
            self.forget(known)
        return self._track(task)

    def _track(self, task: Task) -> bool:
        """Track a live task as waiting or on its node. True: it waits for a node."""
        self.tasks[task.id] = task
        if task.node_id == "":
            self.groups.setdefault(group_key(task), {})[task.id] = task
            return True
        if task.status.state == TaskState.PENDING:
            self._preassigned[task.id] = None
            self.pending[task.id] = task
            return False
        self.stop_waiting(task)
        info = self._nodes.get(task.node_id)
        if info is not None:
            self._add_to_node(task, info)
        return False

    def _add_to_node(self, task: Task, info: NodeInfo) -> Task:
        self.tasks[task.id] = task = info.add(task)
        self.nodes_by_load.update(info)
        if task.volumes:
            self.volumes.reserve(task)
        return task

    def _record_failure(self, task: Task, known: Task, now: Instant) -> None:
        """Record a failure for the node, unless the task was created for that node."""
        failed = task.status.state in (TaskState.FAILED, TaskState.REJECTED)
        if not failed or task.status.state == known.status.state or task.id in self._preassigned:
            return
        info = self._nodes.get(task.node_id)
        if info is not None:
            info.record_failure(task, now)

    def stop_waiting(self, task: Task) -> None:
        """Stop trying to place a task, but keep tracking it."""
        self.pending.pop(task.id, None)
        key = group_key(task)
        group = self.groups.get(key)
        if group is not None and group.pop(task.id, None) is not None and not group:
            del self.groups[key]

    def _add_node(self, info: NodeInfo) -> None:
        self._nodes[info.node.id] = info
        insort(self._node_ids, info.node.id)
        self.nodes_by_load.update(info)

    def _remove_node(self, id: str) -> None:
        if self._nodes.pop(id, None) is not None:
            self._node_ids.remove(id)
            self.nodes_by_load.remove(id)
