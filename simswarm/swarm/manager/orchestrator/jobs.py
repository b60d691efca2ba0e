"""Runs the tasks of jobs: services whose tasks complete once instead of running forever.

    replicated job   slots from 0; up to `max_concurrent` tasks at a time, until
                     `total_completions` tasks are complete
    global job       one task on every node that is up, active and satisfies the constraints

Each update of a job starts a new *iteration*; tasks of older iterations are removed. Failed tasks
are restarted in their slot or on their node, according to the restart policy.

    service created or changed    → reconcile it
    task of an iteration ended    → reconcile its service

Invariants:
    I1. Completed and running tasks of an iteration never exceed `total_completions`, unless an
        earlier leader created too many. Then no task is created (Swarm's integer underflow).
    I2. Each loop creates at most one task per slot or node that has none in this iteration.

Quirks of Docker 20.10 that are reproduced:
    - Nodes are not watched. A new node gets its task of a global job only when the job is next
      reconciled; an unfinished task of a removed node is replaced by one for the same node, which
      stays pending.
    - Removing a job leaves its tasks as they are.
    - The loop is not stopped when leadership is lost. A manager that leads again starts another
      loop each time, and every job runs once per loop (moby/moby#53632).

Source: swarmkit manager/orchestrator/jobs (orchestrator.go, replicated/reconciler.go,
global/reconciler.go; bump_20.10).
Restart policies are implemented in `restart.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.reconciler import (
    RESTART_CHANGES,
    ReconcileTarget,
    ServiceOrchestrator,
)
from simswarm.swarm.manager.orchestrator.tasks import (
    can_node_keep_tasks,
    find_free_slot_numbers,
    is_job,
    new_task,
)
from simswarm.swarm.manager.scheduler.nodeinfo import is_ready_and_active
from simswarm.swarm.manager.work_queue import Batch, Leadership
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node, Service, Task, TaskState
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob
from simswarm.swarm.store import Change, Created, Deleted, by_service

_UINT64_MODULUS = 1 << 64


class JobsOrchestrator(ServiceOrchestrator):
    """Runs the tasks of jobs; a control loop of the leader."""

    owner = "jobs"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._loops = 1 + leadership.led_before
        """The number of running job loops, including those leaked in earlier terms (a Swarm quirk).
        """
        self._marked_twice: dict[str, None] = {}
        """Services that were marked again before they were reconciled."""

    def is_responsible_for(self, service: Service | None) -> bool:
        return is_job(service)

    def check_task(self, task: Task) -> None:
        """Stop a task of a global job if its node is down, drained or deleted."""
        service = self._store.get(Service, task.service_id)
        if service is None or not isinstance(service.spec.mode, GlobalJob):
            return
        if task.desired_state <= TaskState.COMPLETE and not can_node_keep_tasks(
            self._store.get(Node, task.node_id)
        ):
            self.removals.defer_desired_state(task.id, TaskState.SHUTDOWN)

    # ── called within a write ────────────────────────────────────────────────────────────────

    def restart(self, batch: Batch, task: Task, service: Service) -> None:
        """Replace a task that ended before it was started.

        A started task has the desired state COMPLETE, and is replaced when its job is reconciled.
        """
        if is_job(service) and task.desired_state <= TaskState.RUNNING:
            self.restarts.restart(batch.tx, service, task)

    def reconcile(self, batch: Batch, target: ReconcileTarget) -> bool:
        """Create, restart and remove the tasks of a job. Return False if another pass is needed."""
        done = self._reconcile_job(batch, target)
        _, service_id = target
        if done and service_id in self._marked_twice:
            del self._marked_twice[service_id]
            return False
        return done

    def _reconcile_job(self, batch: Batch, target: ReconcileTarget) -> bool:
        service = batch.tx.get(Service, target[1])
        if service is None or service.job is None:
            return True
        tasks = [
            task
            for task in batch.tx.find(Task, by_service(service.id))
            if task.job_iteration is not None
        ]
        match service.spec.mode:
            case ReplicatedJob() as mode:
                return self._reconcile_replicated(batch, service, mode, tasks)
            case GlobalJob():
                return self._reconcile_global(batch, service, tasks)
        return True

    def _reconcile_replicated(
        self, batch: Batch, service: Service, mode: ReplicatedJob, tasks: Sequence[Task]
    ) -> bool:
        current, outdated = _split_by_iteration(service, tasks)
        complete = [task for task in current if task.status.state == TaskState.COMPLETE]
        running = [
            task
            for task in current
            if task.status.state != TaskState.COMPLETE and task.desired_state <= TaskState.COMPLETE
        ]
        missing = count_tasks_to_create(mode, len(complete), len(running))
        if missing is None:
            return True
        taken = [task.slot for task in (*complete, *running)]
        for slot in find_free_slot_numbers(taken, missing, first=0):
            # there are as many slots as completions; if none is free, Swarm uses the first one
            number = slot if slot < mode.total_completions else 0
            if not self._create_tasks(batch, service, slot=number):
                return False
        if not self._restart_failed_tasks(batch, service, running):
            return False
        for task in outdated:
            if task.status.state <= TaskState.RUNNING:
                self.removals.set_desired_state(batch, task.id, TaskState.REMOVE)
        return True

    def _reconcile_global(self, batch: Batch, service: Service, tasks: Sequence[Task]) -> bool:
        current, outdated = _split_by_iteration(service, tasks)
        active = [task for task in current if task.desired_state <= TaskState.COMPLETE]
        tasks_by_node = {task.node_id: task for task in active}
        invalid_nodes: list[Node] = []
        for node in batch.tx.find(Node):
            if not satisfies(service.spec.task.placement.constraints, node):
                continue
            if not can_node_keep_tasks(node):
                invalid_nodes.append(node)
            elif not is_ready_and_active(node) or node.id in tasks_by_node:
                continue
            elif not self._create_tasks(batch, service, node_id=node.id):
                return False
        if not self._restart_failed_tasks(batch, service, active):
            return False
        for task in outdated:
            self.removals.set_desired_state(batch, task.id, TaskState.REMOVE)
        for node in invalid_nodes:
            assigned = tasks_by_node.get(node.id)
            if assigned is not None and assigned.status.state <= TaskState.RUNNING:
                self.removals.set_desired_state(batch, assigned.id, TaskState.SHUTDOWN)
        return True

    def _create_tasks(
        self, batch: Batch, service: Service, *, slot: int = 0, node_id: str = ""
    ) -> bool:
        """Create a job task for a slot or node. Return False if the batch is full.

        If several job loops are running (`_loops`), each creates its own task.
        """
        if not batch.can_fit(self._loops):
            return False
        for _ in range(self._loops):
            task = new_task(batch.tx, service, self._entropy, slot=slot, node_id=node_id)
            batch.tx.create(replace(task, desired_state=TaskState.COMPLETE))
        return True

    def _restart_failed_tasks(self, batch: Batch, service: Service, tasks: Sequence[Task]) -> bool:
        """Restart the tasks that have failed. Return False if the batch is full."""
        for task in tasks:
            if task.status.state > TaskState.COMPLETE:
                if not batch.can_fit(RESTART_CHANGES):
                    return False
                self.restarts.restart(batch.tx, service, task)
        return True

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def _on_task(self, change: Change, task: Task) -> None:
        if type(change) is Deleted:
            self.on_task_deleted(task.id)
            return
        if type(change) is Created:
            return
        self.restarts.on_task(task)
        if task.desired_state <= TaskState.COMPLETE <= task.status.state:
            service = self._store.get(Service, task.service_id)
            if service is not None and is_job(service):
                self._queue_job(service)

    def _on_service(self, service: Service, *, deleted: bool) -> None:
        if not deleted:
            self._queue_job(service)
        elif self._rules.remove_tasks_of_removed_jobs:
            self._marked_twice.pop(service.id, None)
            self.on_service_deleted(service)

    def _queue_job(self, service: Service) -> None:
        """Queue a job for reconciliation, or for a second pass if it is already queued.

        Swarm reconciles once per event. The second pass refills the slots of failed tasks that the
        first pass shut down without restarting them.
        """
        if (Service, service.id) in self.to_reconcile:
            self._marked_twice[service.id] = None
        self.to_reconcile[Service, service.id] = None


def count_tasks_to_create(mode: ReplicatedJob, complete: int, running: int) -> int | None:
    """Return the number of tasks to create for a replicated job now.

    Return None if Swarm's unsigned arithmetic would underflow; Swarm then skips the reconciliation.
    """
    possible = (mode.max_concurrent - running) % _UINT64_MODULUS
    needed = (mode.total_completions - complete - running) % _UINT64_MODULUS
    missing = min(possible, needed)
    return None if missing > mode.total_completions else missing


def _split_by_iteration(service: Service, tasks: Sequence[Task]) -> tuple[list[Task], list[Task]]:
    """Return the current iteration's tasks, and other tasks not yet marked for removal."""
    assert service.job is not None
    current = [task for task in tasks if task.job_iteration == service.job.iteration]
    others = [
        task
        for task in tasks
        if task.job_iteration != service.job.iteration and task.desired_state != TaskState.REMOVE
    ]
    return current, others
