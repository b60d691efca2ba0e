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
Placement decisions are made in `scheduler.py`.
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
"""The key of tasks that are scheduled together: (is singleton, service id, spec version, task id).
Each task without a spec version forms a singleton group; these are scheduled last.
"""


def get_group_key(task: Task) -> GroupKey:
    """Return the key of the group of tasks with which this task is scheduled."""
    if task.spec_version is None:
        return True, task.service_id, 0, task.id
    return False, task.service_id, task.spec_version, ""


def slot_sort_key(task: Task) -> tuple[int, str]:
    """Return the sort key that orders tasks by slot number, then by id."""
    return task.slot, task.id


def group_sort_key(key: GroupKey) -> tuple[bool, str, int, str]:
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
        id = info.node.id
        load = info.active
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


class Tracker:
    """The scheduler's in-memory view of nodes, their assigned tasks, and the pending tasks."""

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

    @property
    def node_count(self) -> int:
        """The number of nodes in the swarm."""
        return len(self._node_ids)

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
            is_pending = task.status.state == TaskState.PENDING
            if is_pending and task.desired_state > TaskState.COMPLETE:
                # scaled down or replaced before it was placed
                continue
            self._track_task(task)

    def copy_failures(self, other: Tracker) -> None:
        """Copy the recorded failures from another tracker; the store doesn't contain them."""
        for info in self.nodes():
            other_info = other.node(info.node.id)
            if other_info is not None:
                info.copy_failures(other_info)

    def on_change(self, change: Change, now: Instant) -> bool:
        """Apply one committed change. Return True if pending tasks should be retried."""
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

    def assign_volumes(self, task: Task, info: NodeInfo) -> Task:
        """Return a copy of the task with a cluster volume chosen for each cluster mount.

        If any mount can't be satisfied on the node, return the task unchanged.
        """
        if not task.spec.container.mounts:
            return task
        with suppress(NotFound):
            task = replace(task, volumes=self.volumes.choose(task, info.node))
        return task

    def record_placement(self, task: Task, info: NodeInfo) -> Task:
        """Record that a task was placed on a node."""
        self.stop_scheduling_task(task)
        return self._add_to_node(task, info)

    def forget(self, task: Task) -> bool:
        """Stop tracking a task. Return True if that freed resources on a node."""
        tracked = self.tasks.pop(task.id, task)
        self._preassigned.pop(task.id, None)
        self.stop_scheduling_task(tracked)
        if tracked.volumes:
            self.volumes.release(tracked)
        info = self._nodes.get(tracked.node_id)
        if info is None or not info.remove(tracked):
            return False
        self.nodes_by_load.update(info)
        return True

    def _on_task(self, task: Task, *, created: bool, now: Instant) -> bool:
        state = task.status.state
        if state < TaskState.PENDING:
            return False
        previous = self.tasks.get(task.id)
        if state > TaskState.RUNNING:
            if previous is None or created:
                return False
            self._record_failure(task, previous, now)
            self.forget(previous)
            return True
        if previous is not None and (task.node_id == "" or state == TaskState.PENDING):
            self.forget(previous)
        return self._track_task(task)

    def _track_task(self, task: Task) -> bool:
        """Track a live task as pending or on its node. Return True if it still needs a node."""
        self.tasks[task.id] = task
        if task.node_id == "":
            self.groups.setdefault(get_group_key(task), {})[task.id] = task
            return True
        if task.status.state == TaskState.PENDING:
            self._preassigned[task.id] = None
            self.pending[task.id] = task
            return False
        self.stop_scheduling_task(task)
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

    def _record_failure(self, task: Task, previous: Task, now: Instant) -> None:
        """Count a task's failure against its node, unless the task was preassigned."""
        failed = task.status.state in (TaskState.FAILED, TaskState.REJECTED)
        if not failed or task.status.state == previous.status.state or task.id in self._preassigned:
            return
        info = self._nodes.get(task.node_id)
        if info is not None:
            info.record_failure(task, now)

    def stop_scheduling_task(self, task: Task) -> None:
        """Stop trying to place a task, but keep tracking it."""
        self.pending.pop(task.id, None)
        key = get_group_key(task)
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
