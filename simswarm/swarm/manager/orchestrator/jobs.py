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
    - The loop is not stopped when leadership is lost. A manager that leads again runs one more each
      time, and every job is done once per loop (moby/moby#53632).

Source: swarmkit manager/orchestrator/jobs (orchestrator.go, replicated/reconciler.go,
global/reconciler.go; bump_20.10).
Not here: restart policies (`restart`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.reconciler import (
    RESTART_CHANGES,
    ServiceOrchestrator,
    Subject,
)
from simswarm.swarm.manager.orchestrator.tasks import free_numbers, is_job, is_valid_node, new_task
from simswarm.swarm.manager.scheduler.nodeinfo import is_ready_and_active
from simswarm.swarm.manager.work_queue import Batch, Leadership
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node, Service, Task, TaskState
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob
from simswarm.swarm.store import Change, Created, Deleted, by_service

_UNSIGNED = 1 << 64


class JobsOrchestrator(ServiceOrchestrator):
    """Runs the tasks of jobs; a control loop of the leader."""

    owner = "jobs"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._loops = 1 + leadership.led_before
        """This one, and those of earlier terms that still run (see the quirks above)."""
        self._marked_twice: dict[str, None] = {}
        """Services that were marked again before they were reconciled."""

    def owns(self, service: Service | None) -> bool:
        return is_job(service)

    def check_task(self, task: Task) -> None:
        """Stop a task of a global job if its node is down, drained or deleted."""
        service = self._store.get(Service, task.service_id)
        if service is None or not isinstance(service.spec.mode, GlobalJob):
            return
        if task.desired_state <= TaskState.COMPLETE and not is_valid_node(
            self._store.get(Node, task.node_id)
        ):
            self.removals.set_desired_later(task.id, TaskState.SHUTDOWN)

    # ── called within a write ────────────────────────────────────────────────────────────────

    def restart(self, batch: Batch, task: Task, service: Service) -> None:
        """Replace a task that ended before it was started.

        A started task has the desired state COMPLETE, and is replaced when its job is reconciled.
        """
        if is_job(service) and task.desired_state <= TaskState.RUNNING:
            self.restarts.restart(batch.tx, service, task)

    def reconcile(self, batch: Batch, subject: Subject) -> bool:
        """Create, restart and remove tasks of a job. False: call again."""
        done = self._reconcile_job(batch, subject)
        if done and subject[1] in self._marked_twice:
            del self._marked_twice[subject[1]]
            return False
        return done

    def _reconcile_job(self, batch: Batch, subject: Subject) -> bool:
        service = batch.tx.get(Service, subject[1])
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
        current, others = _split_by_iteration(service, tasks)
        complete = [task for task in current if task.status.state == TaskState.COMPLETE]
        running = [
            task
            for task in current
            if task.status.state != TaskState.COMPLETE and task.desired_state <= TaskState.COMPLETE
        ]
        missing = to_create(mode, len(complete), len(running))
        if missing is None:
            return True
        taken = [task.slot for task in (*complete, *running)]
        for slot in free_numbers(taken, missing, first=0):
            # there are as many slots as completions; if none is free, Swarm uses the first one
            number = slot if slot < mode.total_completions else 0
            if not self._create(batch, service, slot=number):
                return False
        if not self._restart_ended(batch, service, running):
            return False
        for task in others:
            if task.status.state <= TaskState.RUNNING:
                self.removals.set_desired(batch, task.id, TaskState.REMOVE)
        return True

    def _reconcile_global(self, batch: Batch, service: Service, tasks: Sequence[Task]) -> bool:
        current, others = _split_by_iteration(service, tasks)
        wanted = [task for task in current if task.desired_state <= TaskState.COMPLETE]
        on_nodes = {task.node_id: task for task in wanted}
        invalid_nodes: list[Node] = []
        for node in batch.tx.find(Node):
            if not satisfies(service.spec.task.placement.constraints, node):
                continue
            if not is_valid_node(node):
                invalid_nodes.append(node)
            elif not is_ready_and_active(node) or node.id in on_nodes:
                continue
            elif not self._create(batch, service, node_id=node.id):
                return False
        if not self._restart_ended(batch, service, wanted):
            return False
        for task in others:
            self.removals.set_desired(batch, task.id, TaskState.REMOVE)
        for node in invalid_nodes:
            assigned = on_nodes.get(node.id)
            if assigned is not None and assigned.status.state <= TaskState.RUNNING:
                self.removals.set_desired(batch, assigned.id, TaskState.SHUTDOWN)
        return True

    def _create(self, batch: Batch, service: Service, *, slot: int = 0, node_id: str = "") -> bool:
        """Create one task for each loop. False: the batch is full."""
        if not batch.takes(self._loops):
            return False
        for _ in range(self._loops):
            made = new_task(batch.tx, service, self._entropy, slot=slot, node_id=node_id)
            batch.tx.create(replace(made, desired_state=TaskState.COMPLETE))
        return True

    def _restart_ended(self, batch: Batch, service: Service, tasks: Sequence[Task]) -> bool:
        """Restart tasks that have failed. False: the batch is full."""
        for task in tasks:
            if task.status.state > TaskState.COMPLETE:
                if not batch.takes(RESTART_CHANGES):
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
                self._mark(service)

    def _on_service(self, service: Service, *, gone: bool) -> None:
        if not gone:
            self._mark(service)
        elif self._rules.remove_tasks_of_removed_jobs:
            self._marked_twice.pop(service.id, None)
            self.on_service_deleted(service)

    def _mark(self, service: Service) -> None:
        """Mark a job for reconciling, twice if it is marked already.

        Swarm reconciles once per event. The second pass finds failed tasks shut down that the first
        one did not restart, and fills their slots again.
        """
        if (Service, service.id) in self.to_reconcile:
            self._marked_twice[service.id] = None
        self.to_reconcile[Service, service.id] = None


def to_create(mode: ReplicatedJob, complete: int, running: int) -> int | None:
    """Return how many tasks to create for a replicated job now.

    None where Swarm's unsigned arithmetic would underflow: it then does nothing at all.
    """
    possible = (mode.max_concurrent - running) % _UNSIGNED
    needed = (mode.total_completions - complete - running) % _UNSIGNED
    missing = min(possible, needed)
    return None if missing > mode.total_completions else missing


def _split_by_iteration(service: Service, tasks: Sequence[Task]) -> tuple[list[Task], list[Task]]:
    """Return the tasks of the current iteration, and those of others that are not being removed
    yet."""
    assert service.job is not None
    current = [task for task in tasks if task.job_iteration == service.job.iteration]
    others = [
        task
        for task in tasks
        if task.job_iteration != service.job.iteration and task.desired_state != TaskState.REMOVE
    ]
    return current, others
