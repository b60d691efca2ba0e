"""Rejects tasks that their nodes can no longer run, so that they are replaced on other nodes."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.work_queue import Batch, Leadership, StagedLoop
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node, Service, Task, TaskState, Volume
from simswarm.swarm.model.resources import consume, contains_assigned_resource, reserves_nothing
from simswarm.swarm.model.specs import Availability, Resources
from simswarm.swarm.model.versions import Rules
from simswarm.swarm.store import Change, Tx, Updated, by_node

ENFORCE = "enforce"
MESSAGE = "task rejected by constraint enforcer"
ERROR = "assigned node no longer meets constraints"


class ConstraintEnforcer(StagedLoop):
    """Rejects tasks whose node no longer satisfies their constraints or reservations.

    Runs for all nodes at start, and for each node that changes. A rejected task gets the observed
    state REJECTED, so that its orchestrator replaces it on another node.

    Quirks of Docker 20.10 that are reproduced (`model/versions.py` lists the affected versions):
    finished tasks are checked, too; the check of assigned generic resources is inverted (it
    rejects a task whose resources the node *still* has) and ends the pass over the node.

    Invariants:
        I1. Only nodes with availability ACTIVE are checked.
        I2. A rejected task doesn't count against the resources left for the others.

    Source: swarmkit manager/orchestrator/constraintenforcer/constraint_enforcer.go.
    Rejected tasks are replaced in `restart.py`.
    """

    owner = "enforcer"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._nodes: dict[str, None] = {}
        """Ids of nodes to check."""
        self._tasks: dict[str, None] = {}
        """Tasks to reject in the next batch."""

    def start(self) -> None:
        for node in self._store.find(Node):
            self._nodes[node.id] = None
        self._queue_enforcement()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if type(change.object) is Node and type(change) is Updated:
                self._nodes[change.object.id] = None
        self._queue_enforcement()

    def perform(self, stage: str, batch: Batch) -> None:
        self._reject_tasks(batch)
        for node_id in batch.take(self._nodes):
            node = batch.tx.get(Node, node_id)
            if node is not None and node.spec.availability == Availability.ACTIVE:
                self._tasks.update(dict.fromkeys(find_tasks_to_reject(batch.tx, node, self._rules)))
                self._reject_tasks(batch)

    def on_stage_finished(self, stage: str) -> None:
        self._queue_enforcement()

    def _queue_enforcement(self) -> None:
        if self._nodes or self._tasks:
            self.add(ENFORCE)

    def _reject_tasks(self, batch: Batch) -> None:
        for task_id in batch.take(self._tasks):
            task = batch.tx.get(Task, task_id)
            if task is None or task.desired_state > TaskState.COMPLETE:
                continue
            status = replace(
                task.status,
                state=max(task.status.state, TaskState.REJECTED),
                message=MESSAGE,
                error=ERROR,
                timestamp=batch.tx.now.wall,
            )
            batch.tx.update(replace(task, status=status))


def find_tasks_to_reject(tx: Tx, node: Node, rules: Rules) -> list[str]:
    """Return the ids of tasks that the node may no longer run."""
    rejected: list[str] = []
    available = Resources() if node.description is None else node.description.resources
    for task in tx.find(Task, by_node(node.id)):
        if not TaskState.ASSIGNED <= task.desired_state <= TaskState.COMPLETE:
            continue
        if rules.enforcer_skips_finished and task.status.state >= TaskState.COMPLETE:
            continue
        service = tx.get(Service, task.service_id)
        placement = task.spec.placement if service is None else service.spec.task.placement
        if not satisfies(placement.constraints, node):
            rejected.append(task.id)
            continue
        reserves = not reserves_nothing(task.spec)
        reserved = task.spec.reservations if reserves else Resources()
        if (
            reserved.memory_bytes > available.memory_bytes
            or reserved.nano_cpus > available.nano_cpus
        ):
            rejected.append(task.id)
            continue
        # newer versions check all tasks with generic resources, also those without other
        # reservations
        if (reserves or rules.enforcer_accepts_assigned_resources) and _has_lost_generic_resources(
            task, available, rules
        ):
            rejected.append(task.id)
            break
        available = Resources(
            available.nano_cpus - reserved.nano_cpus,
            available.memory_bytes - reserved.memory_bytes,
            consume(available.generic, task.generic),
        )
    return rejected


def _has_lost_generic_resources(task: Task, available: Resources, rules: Rules) -> bool:
    """Return True if the node is considered to have lost the task's generic resources."""
    checks = (
        contains_assigned_resource(resource, available.generic, enough=rules.accept_larger_counts)
        for resource in task.generic
    )
    if rules.enforcer_accepts_assigned_resources:
        return not all(checks)
    return any(checks)  # Docker 20.10 inverts the check; see `ConstraintEnforcer`.


VOLUME_MESSAGE = "task rejected by volume enforcer"
VOLUME_ERROR = "attached to volume which is being drained"


class VolumeEnforcer(StagedLoop):
    """Rejects the tasks that use a drained cluster volume.

    They get the observed state REJECTED. The orchestrator then replaces them, and the scheduler
    assigns another volume.

    Source: swarmkit manager/orchestrator/volumeenforcer/volume_enforcer.go.
    The scheduler unpublishes the volume from its nodes.
    """

    owner = "volumeenforcer"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._tasks: dict[str, None] = {}
        """Ids of tasks to reject."""

    def start(self) -> None:
        for volume in self._store.find(Volume):
            self._check_volume(volume)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if isinstance(change.object, Volume) and isinstance(change, Updated):
                self._check_volume(change.object)

    def perform(self, stage: str, batch: Batch) -> None:
        for id in batch.take(self._tasks):
            task = batch.tx.get(Task, id)
            if task is not None and _is_task_live(task):
                status = replace(
                    task.status,
                    state=TaskState.REJECTED,
                    message=VOLUME_MESSAGE,
                    error=VOLUME_ERROR,
                )
                batch.tx.update(replace(task, status=status))

    def on_stage_finished(self, stage: str) -> None:
        if self._tasks:
            self.add(ENFORCE)

    def _check_volume(self, volume: Volume) -> None:
        if volume.spec.availability is not Availability.DRAIN:
            return
        # a task may also wait for the volume on a node from which it was unpublished
        for task in self._store.find(Task):
            if _is_task_live(task) and any(attached.id == volume.id for attached in task.volumes):
                self._tasks[task.id] = None
        if self._tasks:
            self.add(ENFORCE)


def _is_task_live(task: Task) -> bool:
    return task.desired_state <= TaskState.COMPLETE and task.status.state < TaskState.COMPLETE
