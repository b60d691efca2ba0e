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
Not here: global jobs (`jobs`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.manager.orchestrator.reconciler import ServiceOrchestrator, Subject
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    group_by,
    is_dirty,
    is_global,
    is_valid_node,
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

    def owns(self, service: Service | None) -> bool:
        return is_global(service)

    def check_task(self, task: Task) -> None:
        if task.desired_state > TaskState.RUNNING:
            return
        if not is_valid_node(self._store.get(Node, task.node_id)):
            self.removals.set_desired_later(task.id, TaskState.SHUTDOWN)
        elif task.status.state > TaskState.RUNNING:
            self.to_restart[task.id] = None

    # ── called within a write ────────────────────────────────────────────────────────────────

    def restart(self, batch: Batch, task: Task, service: Service) -> None:
        """Replace a task on its node, or only shut it down if the node takes no new tasks."""
        node = batch.tx.get(Node, task.node_id)
        if node is None or not is_valid_node(node) or not is_global(service):
            return
        if node.spec.availability == Availability.PAUSE or not _satisfies(service, node):
            self.removals.set_desired(batch, task.id, TaskState.SHUTDOWN)
        else:
            self.restarts.restart(batch.tx, service, task)

    def reconcile(self, batch: Batch, subject: Subject) -> bool:
        """Create, stop and update tasks of a service or on a node. False: the batch is full, call
        again."""
        kind, id = subject
        if kind is Service:
            service = batch.tx.get(Service, id)
            return service is None or self._reconcile_service(batch, service)
        node = batch.tx.get(Node, id)
        return node is None or self._reconcile_node(batch, node)

    def _reconcile_service(self, batch: Batch, service: Service) -> bool:
        on_nodes: dict[str, Slot] = {}
        tasks = batch.tx.find(Task, by_service(service.id))
        for node_id, on_node in group_by(lambda task: task.node_id, tasks).items():
            updatable = self.restarts.updatable(on_node, service)
            if updatable:
                on_nodes[node_id] = updatable
        slots: list[Slot] = []
        for node in batch.tx.find(Node):
            if not is_valid_node(node):
                continue
            slot = on_nodes.pop(node.id, ())
            if not _satisfies(service, node):
                self._shut_down(batch, slot)
            elif node.spec.availability == Availability.PAUSE:
                continue
            elif slot:
                slots.append(slot)
            elif not self._add(batch, service, node):
                return False
        for slot in on_nodes.values():
            self._shut_down(batch, slot)
        if slots:
            self.updates.update(batch.tx, service, slots)
        return True

    def _reconcile_node(self, batch: Batch, node: Node) -> bool:
        tasks = batch.tx.find(Task, by_node(node.id))
        if not is_valid_node(node):
            for task in tasks:
                if is_global(batch.tx.get(Service, task.service_id)):
                    self._shut_down(batch, (task,))
            return True
        if node.spec.availability == Availability.PAUSE:
            return True
        for service in batch.tx.find(Service, by_mode(Global)):
            if not _satisfies(service, node):
                continue
            own = [task for task in tasks if task.service_id == service.id]
            slot = self.restarts.updatable(own, service) if own else ()
            if not self._replace_outdated(batch, service, node, slot):
                return False
        return True

    def _replace_outdated(self, batch: Batch, service: Service, node: Node, slot: Slot) -> bool:
        """Keep one up-to-date task of a service on a node, or create one.

        Not a rolling update: the node has changed, and an update of the service must continue.
        """
        dirty = [task for task in slot if is_dirty(service, task, node)]
        clean = [task for task in slot if task not in dirty]
        if not clean and not self._add(batch, service, node):
            return False
        self._shut_down(batch, (*dirty, *clean[1:]))
        return True

    def _add(self, batch: Batch, service: Service, node: Node) -> bool:
        """Create a task on a node. False: the batch is full."""
        if not batch.room():
            return False
        batch.tx.create(new_task(batch.tx, service, self._entropy, node_id=node.id))
        return True

    def _shut_down(self, batch: Batch, slot: Sequence[Task]) -> None:
        for task in slot:
            self.removals.set_desired(batch, task.id, TaskState.SHUTDOWN)

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def _on_task(self, change: Change, task: Task) -> None:
        if type(change) is not Updated:
            return
        self.restarts.on_task(task)
        self.updates.on_task(task)
        ended = task.status.state > TaskState.RUNNING >= task.desired_state
        if ended and is_global(self._store.get(Service, task.service_id)):
            self.to_restart[task.id] = None

    def _on_node(self, node: Node, *, gone: bool) -> None:
        super()._on_node(node, gone=gone)
        if not gone:
            self.to_reconcile[Node, node.id] = None
            return
        self.to_reconcile.pop((Node, node.id), None)
        for task in self._store.find(Task, by_node(node.id)):
            if is_global(self._store.get(Service, task.service_id)):
                self.removals.delete_later(task.id)


def _satisfies(service: Service, node: Node) -> bool:
    return satisfies(service.spec.task.placement.constraints, node)
