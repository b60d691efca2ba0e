"""Checks that the scheduler assigns tasks only to eligible nodes, and does so promptly.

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
scheduler's own code would share its bugs.

Invariants:
    I1. Pending tasks are examined only when a node has changed or gained capacity, and at most
        `MAX_EXAMINED` of them: the cost doesn't grow with tasks that fit nowhere.

Source: swarmkit manager/constraint/constraint.go, manager/scheduler/filter.go, nodeinfo.go.
The choice between eligible nodes is checked in `balance.py`.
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
"""The time allowed for scheduling: up to 1 s of batching, plus a few batches of agent reports."""
MAX_EXAMINED = 16
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


class ReservationsFitNodeCapacity(HistoryInvariant):
    """Invariant: the CPU and memory reserved by a node's tasks don't exceed its capacity."""

    rule = "node resources are not exceeded"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task in self._history.assigned:
            self.checked += 1
            node = self._history.nodes.get(task.node_id)
            requested = task.spec.reservations
            if node is None or node.description is None:
                continue
            if not (requested.nano_cpus or requested.memory_bytes):
                continue
            capacity = node.description.resources
            reservations = [
                other.spec.reservations for other in self._history.get_active_node_tasks(node.id)
            ]
            cpus = sum(reserved.nano_cpus for reserved in reservations)
            memory = sum(reserved.memory_bytes for reserved in reservations)
            prefix = f"{describe(task)} raises the reservations on {node.name} to"
            if requested.nano_cpus and cpus > capacity.nano_cpus:
                self.fail(f"{prefix} {cpus / 1e9:g} of {capacity.nano_cpus / 1e9:g} CPUs")
            if requested.memory_bytes and memory > capacity.memory_bytes:
                self.fail(f"{prefix} {memory} of {capacity.memory_bytes} bytes of memory")


class PlacementConstraintsAreMet(HistoryInvariant):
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
            unmet = find_unmet_constraint(constraints, node)
            before, changed_at = history.earlier[node.id]
            if unmet and before is not None and history.now - changed_at <= RACE_WINDOW:
                unmet = find_unmet_constraint(constraints, before)
            if unmet:
                self.fail(f"{describe(task)} on {node.name} violates the constraint {unmet}")


def find_unmet_constraint(constraints: Sequence[str], node: Node) -> str | None:
    """Return the first constraint that a node doesn't meet, or None."""
    for expression in constraints:
        must_equal = "==" in expression
        key, _, value = expression.partition("==" if must_equal else "!=")
        actual = _get_node_attribute(key.strip(), node)
        if actual is None or (actual.lower() == value.strip().lower()) != must_equal:
            return expression
    return None


def _get_node_attribute(key: str, node: Node) -> str | None:
    """Return a node's value for a constraint key: "" if it is unset, None if the key is unknown."""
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
    """Invariant: the scheduler assigns a task only to a node that is eligible to run it.

    The node must be ready and active, match the task's platform, and have the required plugins and
    free host ports.
    """

    rule = "tasks go only to eligible nodes"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Check the eligibility of the node for each task assignment in a committed entry."""
        assigned = self._history.assigned
        later = {task.id: None for task in assigned}
        for task in assigned:
            del later[task.id]
            self.checked += 1
            self._check_node_eligibility(task, later)

    def _check_node_eligibility(self, task: Task, ignored_task_ids: Container[str]) -> None:
        history = self._history
        node = history.nodes.get(task.node_id)
        reason = (
            "doesn't exist"
            if node is None
            else find_ineligibility_reason(history, task, node, ignored_task_ids)
        )
        if reason:
            before, changed_at = history.earlier.get(task.node_id, (None, 0))
            recent = history.now - changed_at <= RACE_WINDOW
            if (
                before is None
                or not recent
                or find_ineligibility_reason(history, task, before, ignored_task_ids)
            ):
                name = task.node_id if node is None else node.name
                self.fail(f"{describe(task)} is assigned to {name}, which {reason}")


class PendingTasksAreScheduled(HistoryInvariant):
    """A pending task that fits on a node is assigned within `TIME_LIMIT`."""

    rule = "pending tasks are scheduled"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._waiting: dict[str, None] = {}
        """Ids of tasks that need a node."""
        self._has_new_capacity = False
        self._last_fit = ""
        """The id of the last node that a task fitted on. Trying it first skips unavailable zones.
        """

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Track the pending tasks, and update their deadlines when capacity may have changed."""
        for task, _, is_deleted in self._history.task_changes:
            is_waiting = not is_deleted and _is_task_pending(task) and self._has_current_spec(task)
            if is_waiting:
                self._waiting[task.id] = None
            elif task.id in self._waiting:
                self._stop_tracking_task(task.id)
            self._has_new_capacity = self._has_new_capacity or is_waiting or not occupies_node(task)
        for change in self._history.other_changes:
            if type(change.object) is Node:
                self._has_new_capacity = True
            elif type(change.object) is Service and self._waiting:
                for task in self._history.get_service_tasks(change.object.id):
                    if task.id in self._waiting and not self._has_current_spec(task):
                        self._stop_tracking_task(task.id)
        if self._waiting and self._has_new_capacity:
            self._has_new_capacity = False
            self._update_deadlines()

    def _stop_tracking_task(self, task_id: str) -> None:
        del self._waiting[task_id]
        self._history.deadlines.cancel(self, task_id)

    def _has_current_spec(self, task: Task) -> bool:
        """Return True if a task has the current spec version of its service.

        Swarm's scheduler drops outdated tasks that fit nowhere, and a rollback to their version
        doesn't requeue them.
        """
        service = self._history.services.get(task.service_id)
        return service is not None and service.spec_version == task.spec_version

    def _update_deadlines(self) -> None:
        """Set a scheduling deadline for each pending task that fits on a node; cancel the rest."""
        deadlines = self._history.deadlines
        for task_id in islice(self._waiting, MAX_EXAMINED):
            node = self._find_node_for_task(task_id, self._history.nodes.get(self._last_fit))
            if node is None:
                deadlines.cancel(self, task_id)
            else:
                self._last_fit = node.id
                deadlines.schedule(self, task_id, TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Report a violation if a task is still pending although a node has capacity for it."""
        node = self._find_node_for_task(key)
        if node is not None:
            self.checked += 1
            message = f"is still pending after {TIME_LIMIT // SECOND} s, but fits on {node.name}"
            self.fail(f"{describe(self._history.tasks[key])} {message}")

    def _find_node_for_task(self, task_id: str, preferred_node: Node | None = None) -> Node | None:
        """Return a node that can run the task, or None. `preferred_node` is tried first."""
        history = self._history
        task = history.tasks[task_id]
        for node in chain([preferred_node] if preferred_node else [], history.nodes.values()):
            if not find_ineligibility_reason(history, task, node) and task_fits_on_node(
                history, task, node
            ):
                return node
        return None


def _is_task_pending(task: Task) -> bool:
    return not task.node_id and task.status.state == TaskState.PENDING and is_desired(task)


def task_fits_on_node(history: CommittedHistory, task: Task, node: Node) -> bool:
    """Return True if a node meets a task's constraints and has enough free CPU and memory."""
    requested = task.spec.reservations
    if (
        find_unmet_constraint(task.spec.placement.constraints, node) is not None
        or node.description is None
    ):
        return False
    if any(mount.kind == CLUSTER for mount in task.spec.container.mounts):
        return False  # only the scheduler knows which volumes are available on the node
    if requested.generic:
        return False  # only the scheduler tracks named and counted resources
    if not (requested.nano_cpus or requested.memory_bytes):
        return True
    others = [other for other in history.get_active_node_tasks(node.id) if other.id != task.id]
    return has_capacity_for(node.description, [task, *others])


def has_capacity_for(description: NodeDescription, tasks: Sequence[Task]) -> bool:
    """Return True if a node has enough CPU and memory for the reservations of all these tasks."""
    cpus = sum(task.spec.reservations.nano_cpus for task in tasks)
    memory = sum(task.spec.reservations.memory_bytes for task in tasks)
    return cpus <= description.resources.nano_cpus and memory <= description.resources.memory_bytes


def find_ineligibility_reason(
    history: CommittedHistory, task: Task, node: Node, ignored_task_ids: Container[str] = ()
) -> str:
    """Return the reason why a node isn't eligible for a task, or "" if it is eligible.

    `ignored_task_ids` are the tasks that the same Raft entry assigns after this task.
    """
    description = node.description
    if node.status.state != NodeState.READY or node.spec.availability != Availability.ACTIVE:
        return "is not ready or not active"
    if task.spec.placement.platforms and not _matches_platform(task, description):
        return "doesn't match the task's platform"
    if description is not None and (description.engine_version or description.plugins):
        for mount in task.spec.container.mounts:
            if mount.kind == "volume" and mount.driver not in ("", "local"):
                names = (("Volume", mount.driver), ("Volume", f"{mount.driver}:latest"))
                if not any(name in description.plugins for name in names):
                    return f"has no volume plugin {mount.driver}"
        for network in task.networks:
            if ("Network", network.driver) not in description.plugins:
                return f"has no network plugin {network.driver}"
        driver = task.spec.log_driver
        logs = [name for kind, name in description.plugins if kind == "Log"]
        if logs and driver not in ("", "none", *logs) and f"{driver}:latest" not in logs:
            return f"has no log plugin {driver}"
    return _find_task_conflict(history, task, node, ignored_task_ids)


def _find_task_conflict(
    history: CommittedHistory, task: Task, node: Node, ignored_task_ids: Container[str]
) -> str:
    """Describe a conflict between a task and the node's other tasks, or return "" if none.

    Tasks can conflict over `max_replicas`, host ports and named generic resources.
    """
    limit = task.spec.placement.max_replicas
    ports = _get_host_ports(task)
    named = [resource for resource in task.generic if resource.value]
    if not (limit or ports or named):
        return ""
    others = [
        other
        for other in history.get_active_node_tasks(node.id)
        if other.id != task.id and other.id not in ignored_task_ids
    ]
    replicas = [
        other for other in others if other.service_id == task.service_id and is_desired(other)
    ]
    if limit and len(replicas) >= limit:
        return f"already has {len(replicas)} replicas of the service (max_replicas {limit})"
    if any(port in _get_host_ports(other) for other in others for port in ports):
        return "already uses one of the task's host ports"
    in_use: list[GenericResource] = [resource for other in others for resource in other.generic]
    if any(resource in in_use for resource in named):
        return "has already assigned the task's generic resource to another task"
    return ""


def _matches_platform(task: Task, description: NodeDescription | None) -> bool:
    if description is None:
        return False
    node_architecture = _ARCHITECTURES.get(description.architecture, description.architecture)
    return any(
        system in ("", description.os)
        and _ARCHITECTURES.get(architecture, architecture) in ("", node_architecture)
        for system, architecture in task.spec.placement.platforms
    )


def _get_host_ports(task: Task) -> list[tuple[str, int]]:
    if task.endpoint is None:
        return []
    return [
        (port.protocol, port.published)
        for port in task.endpoint.ports
        if port.mode == "host" and port.published
    ]
