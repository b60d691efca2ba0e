"""Runs the requested number of tasks of each replicated service, one per slot.

    service created or changed        → reconcile: create tasks in the lowest free slots or remove
                                        slots; start a rolling update for outdated slots
    task ended, node down or drained  → restart: shut the task down, replace it in the same slot
    service removed                   → desired state REMOVE for all its tasks

Invariants:
    I1. A slot has at most one task that should run, except while an update replaces it.
    I2. Slot numbers start at 1; the lowest one without a live slot is used first.
    I3. Only tasks with a desired state up to RUNNING are restarted.

Source: swarmkit manager/orchestrator/replicated (replicated.go, services.go, tasks.go, slot.go).
Restart policies are implemented in `restart.py`, and rolling updates in `updates.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.manager.orchestrator.reconciler import ReconcileTarget, ServiceOrchestrator
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    can_node_keep_tasks,
    find_free_slot_numbers,
    group_tasks_by,
    is_ended_or_lost,
    is_replicated,
    new_task,
    sort_slots_by_priority,
)
from simswarm.swarm.manager.work_queue import Batch
from simswarm.swarm.model.objects import Node, Service, Task, TaskState
from simswarm.swarm.model.specs import Replicated
from simswarm.swarm.store import Change, Created, Deleted, by_node, by_service


class ReplicatedOrchestrator(ServiceOrchestrator):
    """Runs the tasks of replicated services; a control loop of the leader."""

    owner = "replicated"

    def is_responsible_for(self, service: Service | None) -> bool:
        return is_replicated(service)

    def check_task(self, task: Task) -> None:
        if task.desired_state > TaskState.RUNNING:
            return
        node = self._store.get(Node, task.node_id) if task.node_id else None
        if is_ended_or_lost(task, node) and self.is_responsible_for(
            self._store.get(Service, task.service_id)
        ):
            self.to_restart[task.id] = None

    # ── called within a write ────────────────────────────────────────────────────────────────

    def reconcile(self, batch: Batch, target: ReconcileTarget) -> bool:
        """Scale a service and update its outdated slots. Return False if the batch filled up."""
        _, service_id = target
        service = batch.tx.get(Service, service_id)
        if service is None or not isinstance(service.spec.mode, Replicated):
            return True
        live: dict[int, Slot] = {}
        dead: dict[int, list[Task]] = {}
        tasks = batch.tx.find(Task, by_service(service_id))
        for number, in_slot in group_tasks_by(lambda task: task.slot, tasks).items():
            updatable = self.restarts.list_updatable_tasks(in_slot, service)
            if updatable:
                live[number] = updatable
            else:
                dead[number] = in_slot
        slots = list(live.values())
        missing = service.spec.mode.replicas - len(live)
        surplus: Sequence[Slot] = ()
        if missing < 0:
            ordered = sort_slots_by_priority(slots)
            slots = ordered[:missing]
            surplus = ordered[missing:]
        self.updates.update(batch.tx, service, slots)
        if missing > 0 and not self._create_tasks(
            batch, service, find_free_slot_numbers(live, missing), dead
        ):
            return False
        self._remove_slots(batch, surplus, dead)
        return True

    def _create_tasks(
        self, batch: Batch, service: Service, numbers: Sequence[int], dead: dict[int, list[Task]]
    ) -> bool:
        """Create a task in each of the given slots. The slots' old tasks are kept as history."""
        for number in numbers:
            if not batch.remaining_capacity():
                return False
            batch.tx.create(new_task(batch.tx, service, self._entropy, slot=number))
            dead.pop(number, None)
        return True

    def _remove_slots(
        self, batch: Batch, surplus: Sequence[Slot], dead: dict[int, list[Task]]
    ) -> None:
        """Delete the tasks of dead slots, and stop the tasks of surplus slots."""
        removals = self.removals
        for tasks in dead.values():
            for task in tasks:
                removals.delete(batch, task.id)
        for slot in surplus:
            for task in slot:
                removals.set_desired_state(batch, task.id, TaskState.REMOVE)

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def _on_task(self, change: Change, task: Task) -> None:
        if type(change) is Deleted:
            self.on_task_deleted(task.id)
            if task.desired_state <= TaskState.RUNNING and self.is_responsible_for(
                self._store.get(Service, task.service_id)
            ):
                self.to_reconcile[Service, task.service_id] = None
            return
        if type(change) is not Created:
            self.restarts.on_task(task)
            self.updates.on_task(task)
        self.check_task(task)

    def _on_node(self, node: Node, *, deleted: bool) -> None:
        super()._on_node(node, deleted=deleted)
        if deleted or not can_node_keep_tasks(node):
            for task in self._store.find(Task, by_node(node.id)):
                if task.desired_state <= TaskState.RUNNING and self.is_responsible_for(
                    self._store.get(Service, task.service_id)
                ):
                    self.to_restart[task.id] = None
