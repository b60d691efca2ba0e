"""Runs one task of each global service on every node that is up and satisfies the constraints.

    service created or changed  → reconcile it on all nodes; update outdated tasks
    node created or changed     → down or drained: shut its tasks down without replacement;
                                  else create missing tasks and replace outdated ones at once
    node deleted                → delete its tasks
    task ended                  → restart it on the same node, unless the node is paused or no
                                  longer satisfies the constraints
    service removed             → desired state REMOVE for all its tasks

Invariants:
    I1. A task is created for one node and never moves.
    I2. A paused node keeps its tasks and gets no new ones.

Quirks of Docker 20.10 that are reproduced: a deleted task is only created again after the next
change of its service or node; a node that stops satisfying the constraints keeps its task until the
service is reconciled (the constraint enforcer rejects it meanwhile); a finished task gets two
successors if its node changes while the service is updated, before the update reaches that node.

Source: swarmkit manager/orchestrator/global/global.go (bump_20.10).
Global jobs are implemented in `jobs.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.manager.orchestrator.reconciler import ReconcileTarget, ServiceOrchestrator
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    can_node_keep_tasks,
    group_tasks_by,
    is_dirty,
    is_global,
    new_task,
)
from simswarm.swarm.manager.work_queue import Batch
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node, Service, Task, TaskState
from simswarm.swarm.model.specs import Availability, Global
from simswarm.swarm.store import Change, Updated, by_mode, by_node, by_service


class GlobalOrchestrator(ServiceOrchestrator):
    """Runs the tasks of global services; a control loop of the leader."""

    owner = "global"

    def is_responsible_for(self, service: Service | None) -> bool:
        return is_global(service)

    def check_task(self, task: Task) -> None:
        if task.desired_state > TaskState.RUNNING:
            return
        if not can_node_keep_tasks(self._store.get(Node, task.node_id)):
            self.removals.defer_desired_state(task.id, TaskState.SHUTDOWN)
        elif task.status.state > TaskState.RUNNING:
            self.to_restart[task.id] = None

    # ── called within a write ────────────────────────────────────────────────────────────────

    def restart(self, batch: Batch, task: Task, service: Service) -> None:
        """Replace a task on its node, or only shut it down if the node takes no new tasks."""
        node = batch.tx.get(Node, task.node_id)
        if node is None or not can_node_keep_tasks(node) or not is_global(service):
            return
        if node.spec.availability == Availability.PAUSE or not _satisfies_constraints(
            service, node
        ):
            self.removals.set_desired_state(batch, task.id, TaskState.SHUTDOWN)
        else:
            self.restarts.restart(batch.tx, service, task)

    def reconcile(self, batch: Batch, target: ReconcileTarget) -> bool:
        """Reconcile the tasks of a service or node. Return False if the batch filled up first."""
        kind, id = target
        if kind is Service:
            service = batch.tx.get(Service, id)
            return service is None or self._reconcile_service(batch, service)
        node = batch.tx.get(Node, id)
        return node is None or self._reconcile_node(batch, node)

    def _reconcile_service(self, batch: Batch, service: Service) -> bool:
        slots_by_node: dict[str, Slot] = {}
        tasks = batch.tx.find(Task, by_service(service.id))
        for node_id, node_tasks in group_tasks_by(lambda task: task.node_id, tasks).items():
            updatable = self.restarts.list_updatable_tasks(node_tasks, service)
            if updatable:
                slots_by_node[node_id] = updatable
        slots: list[Slot] = []
        for node in batch.tx.find(Node):
            if not can_node_keep_tasks(node):
                continue
            slot = slots_by_node.pop(node.id, ())
            if not _satisfies_constraints(service, node):
                self._shut_down_slot(batch, slot)
            elif node.spec.availability == Availability.PAUSE:
                continue
            elif slot:
                slots.append(slot)
            elif not self._create_task(batch, service, node):
                return False
        for slot in slots_by_node.values():
            self._shut_down_slot(batch, slot)
        if slots:
            self.updates.update(batch.tx, service, slots)
        return True

    def _reconcile_node(self, batch: Batch, node: Node) -> bool:
        tasks = batch.tx.find(Task, by_node(node.id))
        if not can_node_keep_tasks(node):
            for task in tasks:
                if is_global(batch.tx.get(Service, task.service_id)):
                    self._shut_down_slot(batch, (task,))
            return True
        if node.spec.availability == Availability.PAUSE:
            return True
        for service in batch.tx.find(Service, by_mode(Global)):
            if not _satisfies_constraints(service, node):
                continue
            service_tasks = [task for task in tasks if task.service_id == service.id]
            slot = (
                self.restarts.list_updatable_tasks(service_tasks, service) if service_tasks else ()
            )
            if not self._replace_outdated_tasks(batch, service, node, slot):
                return False
        return True

    def _replace_outdated_tasks(
        self, batch: Batch, service: Service, node: Node, slot: Slot
    ) -> bool:
        """Keep one up-to-date task of a service on a node, or create one.

        Not a rolling update: the node has changed, and an update of the service must continue.
        """
        dirty = [task for task in slot if is_dirty(service, task, node)]
        clean = [task for task in slot if task not in dirty]
        if not clean and not self._create_task(batch, service, node):
            return False
        self._shut_down_slot(batch, (*dirty, *clean[1:]))
        return True

    def _create_task(self, batch: Batch, service: Service, node: Node) -> bool:
        """Create a task on a node. Return False if the batch is full."""
        if not batch.remaining_capacity():
            return False
        batch.tx.create(new_task(batch.tx, service, self._entropy, node_id=node.id))
        return True

    def _shut_down_slot(self, batch: Batch, slot: Sequence[Task]) -> None:
        for task in slot:
            self.removals.set_desired_state(batch, task.id, TaskState.SHUTDOWN)

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def _on_task(self, change: Change, task: Task) -> None:
        if type(change) is not Updated:
            return
        self.restarts.on_task(task)
        self.updates.on_task(task)
        ended = task.status.state > TaskState.RUNNING >= task.desired_state
        if ended and is_global(self._store.get(Service, task.service_id)):
            self.to_restart[task.id] = None

    def _on_node(self, node: Node, *, deleted: bool) -> None:
        super()._on_node(node, deleted=deleted)
        if not deleted:
            self.to_reconcile[Node, node.id] = None
            return
        self.to_reconcile.pop((Node, node.id), None)
        for task in self._store.find(Task, by_node(node.id)):
            if is_global(self._store.get(Service, task.service_id)):
                self.removals.defer_deletion(task.id)


def _satisfies_constraints(service: Service, node: Node) -> bool:
    return satisfies(service.spec.task.placement.constraints, node)
