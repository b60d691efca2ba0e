"""Checks the scheduler: tasks go only to nodes that suit them, and pending tasks are scheduled.

    node resources are not exceeded   by the reservations of the tasks on the node
    placement constraints are met
    tasks go only to eligible nodes   ready and active, with their platform, plugins, free host
                                      ports, named resources and replicas per node
    pending tasks are scheduled       within `TIME_LIMIT`, if they fit on a node

The first three apply only at the moment of the assignment, as in swarmkit's scheduler. A node may
shrink or lose a label later; the constraint enforcer handles that. swarmkit doesn't check a node
again when it writes an assignment, so for constraints and eligibility the node's previous state
is accepted too, if it changed within `RACE_WINDOW`.

Constraints and filters are implemented here a second time, on purpose: a checker that calls the
scheduler's own code would share its mistakes.

Invariants:
    I1. Pending tasks are examined only when a node has changed or has more room, and at most
        `MAX_EXAMINED` of them: the cost doesn't grow with tasks that fit nowhere.

Source: swarmkit manager/constraint/constraint.go, manager/scheduler/filter.go, nodeinfo.go.
Not here: the choice between eligible nodes (`balance.py`).
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from itertools import chain, islice

from simswarm.check.swarm.committed_history import (
    RACE_WINDOW,
    CommittedHistory,
    HistoryInvariant,
    is_desired,
    occupies_node,
)
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import label
from simswarm.swarm.model.objects import Node, NodeDescription, NodeState, Service, Task, TaskState
from simswarm.swarm.model.specs import Availability, GenericResource, NodeRole
from simswarm.swarm.model.volumes import CLUSTER
from simswarm.swarm.store import Change

TIME_LIMIT: Duration = 5 * SECOND
"""The scheduler collects changes for 1 s at most; a batch or two of agents' reports may come on
top."""
MAX_EXAMINED = 16
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


class NodeResources(HistoryInvariant):
    """The reservations on a node don't exceed its resources."""

    rule = "node resources are not exceeded"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task in self._history.assigned:
            self.checked += 1
            node, wanted = self._history.nodes.get(task.node_id), task.spec.reservations
            if node is None or node.description is None:
                continue
            if not (wanted.nano_cpus or wanted.memory_bytes):
                continue
            capacity = node.description.resources
            taken = [other.spec.reservations for other in self._history.tasks_on(node.id)]
            cpus = sum(reserved.nano_cpus for reserved in taken)
            memory = sum(reserved.memory_bytes for reserved in taken)
            brings = f"{describe(task)} brings the reservations on {node.name} to"
            if wanted.nano_cpus and cpus > capacity.nano_cpus:
                self.fail(f"{brings} {cpus / 1e9:g} of {capacity.nano_cpus / 1e9:g} CPUs")
            if wanted.memory_bytes and memory > capacity.memory_bytes:
                self.fail(f"{brings} {memory} of {capacity.memory_bytes} bytes of memory")


class ConstraintsHold(HistoryInvariant):
    """A task is assigned only to a node that meets its placement constraints."""

    rule = "placement constraints are met"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        for task in history.assigned:
            constraints = task.spec.placement.constraints
            if not constraints:
                continue
            self.checked += 1
            node = history.nodes.get(task.node_id)
            if node is None:
                self.fail(f"{describe(task)} is assigned to a node that doesn't exist")
                continue
            failed = first_unmet(constraints, node)
            before, changed_at = history.earlier[node.id]
            if failed and before is not None and history.now - changed_at <= RACE_WINDOW:
                failed = first_unmet(constraints, before)
            if failed:
                self.fail(f"{describe(task)} on {node.name} violates {failed}")


def first_unmet(constraints: Sequence[str], node: Node) -> str | None:
    """Return the first constraint that a node doesn't meet, or None."""
    for expression in constraints:
        equal = "==" in expression
        key, _, value = expression.partition("==" if equal else "!=")
        actual = _attribute(key.strip(), node)
        if actual is None or (actual.lower() == value.strip().lower()) != equal:
            return expression
    return None


def _attribute(key: str, node: Node) -> str | None:
    """Return the value of a constraint's key on this node: "" if the node lacks it, None for
    unknown keys."""
    description = node.description
    match key.lower():
        case "node.id":
            return node.id
        case "node.hostname":
            return description.hostname if description else ""
        case "node.ip":
            return node.status.address
        case "node.role":
            return "manager" if node.role == NodeRole.MANAGER else "worker"
        case "node.platform.os":
            return description.os if description else ""
        case "node.platform.arch":
            return description.architecture if description else ""
    if key.lower().startswith("node.labels."):
        return label(node.spec.labels, key[len("node.labels.") :]) or ""
    if key.lower().startswith("engine.labels."):
        return (
            label(description.engine_labels if description else (), key[len("engine.labels.") :])
            or ""
        )
    return None


class TasksGoToEligibleNodes(HistoryInvariant):
    """A task is assigned only to a node that is ready and active, with its platform, plugins and
    ports."""

    rule = "tasks go only to eligible nodes"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Check every assignment against the state before it, also within the same entry."""
        assigned = self._history.assigned
        later = {task.id: None for task in assigned}
        for task in assigned:
            del later[task.id]
            self.checked += 1
            self._check_node(task, later)

    def _check_node(self, task: Task, later: Container[str]) -> None:
        history = self._history
        node = history.nodes.get(task.node_id)
        why = "is not there" if node is None else obstacle(history, task, node, later)
        if why:
            before, changed_at = history.earlier.get(task.node_id, (None, 0))
            recent = history.now - changed_at <= RACE_WINDOW
            if before is None or not recent or obstacle(history, task, before, later):
                name = task.node_id if node is None else node.name
                self.fail(f"{describe(task)} is assigned to {name}, which {why}")


class PendingTasksAreScheduled(HistoryInvariant):
    """A pending task is assigned soon if it fits on a node."""

    rule = "pending tasks are scheduled"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._waiting: dict[str, None] = {}
        """Ids of tasks that need a node."""
        self._has_new_room = False
        self._last_fit = ""
        """The node that a task last fitted on. Trying it first skips a zone that is down."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Follow the pending tasks, and look for room for them."""
        for task, _, is_deleted in self._history.task_changes:
            waits = not is_deleted and _is_pending(task) and self._is_current(task)
            if waits:
                self._waiting[task.id] = None
            elif task.id in self._waiting:
                self._forget(task.id)
            self._has_new_room = self._has_new_room or waits or not occupies_node(task)
        for change in self._history.other_changes:
            if type(change.object) is Node:
                self._has_new_room = True
            elif type(change.object) is Service and self._waiting:
                for task in self._history.tasks_of(change.object.id):
                    if task.id in self._waiting and not self._is_current(task):
                        self._forget(task.id)
        if self._waiting and self._has_new_room:
            self._has_new_room = False
            self._update_deadlines()

    def _forget(self, task_id: str) -> None:
        del self._waiting[task_id]
        self._history.deadlines.cancel(self, task_id)

    def _is_current(self, task: Task) -> bool:
        """Return True if a task has its service's spec version. Swarm's scheduler forgets others
        that fit nowhere, and a rollback to their version doesn't bring them back."""
        service = self._history.services.get(task.service_id)
        return service is not None and service.spec_version == task.spec_version

    def _update_deadlines(self) -> None:
        """Set a deadline for pending tasks that fit on a node; cancel it for those that don't."""
        deadlines = self._history.deadlines
        for task_id in islice(self._waiting, MAX_EXAMINED):
            node = self._node_for(task_id, self._history.nodes.get(self._last_fit))
            if node is None:
                deadlines.cancel(self, task_id)
            else:
                self._last_fit = node.id
                deadlines.expect(self, task_id, TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Report a task that fitted on a node and is still pending."""
        node = self._node_for(key)
        if node is not None:
            self.checked += 1
            message = f"is still pending after {TIME_LIMIT // SECOND} s, but fits on {node.name}"
            self.fail(f"{describe(self._history.tasks[key])} {message}")

    def _node_for(self, task_id: str, first: Node | None = None) -> Node | None:
        """Return a node that the task fits on."""
        history = self._history
        task = history.tasks[task_id]
        for node in chain([first] if first else [], history.nodes.values()):
            if not obstacle(history, task, node) and task_fits(history, task, node):
                return node
        return None


def _is_pending(task: Task) -> bool:
    return not task.node_id and task.status.state == TaskState.PENDING and is_desired(task)


def task_fits(history: CommittedHistory, task: Task, node: Node) -> bool:
    """Return True if the node meets the constraints and has the reserved resources free."""
    wanted = task.spec.reservations
    if first_unmet(task.spec.placement.constraints, node) is not None or node.description is None:
        return False
    if any(mount.kind == CLUSTER for mount in task.spec.container.mounts):
        return False  # only the scheduler knows which volumes are available on the node
    if not (wanted.nano_cpus or wanted.memory_bytes or wanted.generic):
        return True
    capacity, others = node.description.resources, list(history.tasks_on(node.id))
    taken = [other.spec.reservations for other in others if other.id != task.id]
    return (
        not wanted.generic  # only the scheduler tracks named and counted resources
        and wanted.nano_cpus + sum(reserved.nano_cpus for reserved in taken) <= capacity.nano_cpus
        and wanted.memory_bytes + sum(reserved.memory_bytes for reserved in taken)
        <= capacity.memory_bytes
    )


def obstacle(history: CommittedHistory, task: Task, node: Node, later: Container[str] = ()) -> str:
    """Return why a node isn't eligible for a task; empty if it is. Tasks in `later` are ignored:
    the same Raft entry assigns them after this one."""
    description = node.description
    if node.status.state != NodeState.READY or node.spec.availability != Availability.ACTIVE:
        return "is not ready or not active"
    if task.spec.placement.platforms and not _matches_platform(task, description):
        return "has another platform"
    if description is not None and (description.engine_version or description.plugins):
        for mount in task.spec.container.mounts:
            if mount.kind == "volume" and mount.driver not in ("", "local"):
                names = (("Volume", mount.driver), ("Volume", f"{mount.driver}:latest"))
                if not any(name in description.plugins for name in names):
                    return f"has no volume plugin {mount.driver}"
        for network in task.networks:
            if ("Network", network.driver) not in description.plugins:
                return f"has no network plugin {network.driver}"
    return _conflict_with_tasks(history, task, node, later)


def _conflict_with_tasks(
    history: CommittedHistory, task: Task, node: Node, later: Container[str]
) -> str:
    """Return why the node's other tasks exclude this one; empty if they don't."""
    limit = task.spec.placement.max_replicas
    ports = _host_ports(task)
    named = [resource for resource in task.generic if resource.value]
    if not (limit or ports or named):
        return ""
    others = [
        other
        for other in history.tasks_on(node.id)
        if other.id != task.id and other.id not in later
    ]
    same = [other for other in others if other.service_id == task.service_id and is_desired(other)]
    if limit and len(same) >= limit:
        return f"already has {len(same)} of its tasks (limit {limit})"
    if any(port in _host_ports(other) for other in others for port in ports):
        return "has its host port in use"
    held: list[GenericResource] = [resource for other in others for resource in other.generic]
    if any(resource in held for resource in named):
        return "has given its resource to another"
    return ""


def _matches_platform(task: Task, description: NodeDescription | None) -> bool:
    if description is None:
        return False
    here = _ARCHITECTURES.get(description.architecture, description.architecture)
    return any(
        system in ("", description.os)
        and _ARCHITECTURES.get(architecture, architecture) in ("", here)
        for system, architecture in task.spec.placement.platforms
    )


def _host_ports(task: Task) -> list[tuple[str, int]]:
    if task.endpoint is None:
        return []
    return [
        (port.protocol, port.published)
        for port in task.endpoint.ports
        if port.mode == "host" and port.published
    ]
