"""The work that the three service orchestrators have in common: replicated, global and jobs.

Changes and timers mark what there is to do. Each stage handles its marks in a write of its own:

    wind-down   shut down or delete tasks (scaled down, service removed)   `PendingRemovals`
    restart     replace tasks that have ended or lost their node           `restart`
    reconcile   compare the tasks of a service or node with its spec       the orchestrator
    start       start replacements whose restart delay is over             `restart`
    update      replace tasks of rolling updates, write update status      `updates`

Restarts run before reconciling.

A new leader first repairs what the previous one may have left half done: tasks without a service
are deleted, delayed starts continue for the rest of their delay, and the restart history is rebuilt
from the tasks of the newest spec version. The oldest of these was no restart and doesn't count.
Tasks whose delay is over are started before anything is reconciled.

Source: swarmkit manager/orchestrator/replicated/replicated.go (tick), global/global.go (Run),
taskinit/init.go (CheckTasks), service.go (SetServiceTasksRemove).
Not here: what exactly to reconcile (`replicated`, `global_services`, `jobs`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.restart import DELAY, OLD_TASK, RestartSupervisor, slot_key
from simswarm.swarm.manager.orchestrator.tasks import SlotKey, restart_delay, status_time
from simswarm.swarm.manager.orchestrator.updates import UpdateSupervisor
from simswarm.swarm.manager.work_queue import Batch, Leadership, StagedLoop
from simswarm.swarm.model.objects import Node, Service, Task, TaskState
from simswarm.swarm.store import Change, Deleted, by_service

WIND_DOWN = "wind-down"
RESTART = "restart"
RECONCILE = "reconcile"
START = "start"
UPDATE = "update"

Subject = tuple[type[Service] | type[Node], str]
"""Kind and id of an object to reconcile."""

RESTART_CHANGES = 2
"""Changes in the store per restart: one task is shut down, another one created."""


class PendingRemovals:
    """Tasks whose shutdown or deletion did not fit into a batch.

    An orchestrator decides for many tasks at once, but a batch takes 200 changes. The rest is kept
    here, because the decision can't be repeated: after half of a scale-down the store no longer
    shows which slots were chosen.

    Invariants:
        I1. A desired state is only ever raised.
        I2. All tasks given here are written, even if their service is gone meanwhile.
    """

    def __init__(self) -> None:
        self._desired: dict[str, TaskState] = {}
        self._delete: dict[str, None] = {}

    @property
    def waiting(self) -> bool:
        return bool(self._desired or self._delete)

    def set_desired(self, batch: Batch, task_id: str, state: TaskState) -> None:
        """Raise a task's desired state now, or as soon as there is room."""
        if self.waiting or not batch.room():
            self.set_desired_later(task_id, state)
        else:
            _set_desired(batch, task_id, state)

    def delete(self, batch: Batch, task_id: str) -> None:
        """Delete a task from the store now, or as soon as there is room."""
        if self.waiting or not batch.room():
            self.delete_later(task_id)
        else:
            delete_task(batch, task_id)

    def set_desired_later(self, task_id: str, state: TaskState) -> None:
        self._desired[task_id] = max(state, self._desired.get(task_id, state))

    def delete_later(self, task_id: str) -> None:
        self._desired.pop(task_id, None)
        self._delete[task_id] = None

    def work(self, batch: Batch) -> None:
        """Write what is pending, as far as the batch has room."""
        for task_id in batch.take(self._delete):
            delete_task(batch, task_id)
        while self._desired and batch.room():
            task_id, state = next(iter(self._desired.items()))
            del self._desired[task_id]
            _set_desired(batch, task_id, state)


def _set_desired(batch: Batch, task_id: str, state: TaskState) -> None:
    task = batch.tx.get(Task, task_id)
    if task is not None and task.desired_state < state:
        batch.tx.update(replace(task, desired_state=state))


def delete_task(batch: Batch, task_id: str) -> None:
    """Delete a task from the store, if it exists."""
    if batch.tx.get(Task, task_id) is not None:
        batch.tx.delete(Task, task_id)


class ServiceOrchestrator(StagedLoop):
    """Creates, updates and removes the tasks of one kind of services; a control loop of the leader.

    Subclasses decide which services these are, and how many tasks they need.
    """

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self.restarts = RestartSupervisor(self._out, self._entropy, self._key)
        self.updates = UpdateSupervisor(self._out, self._entropy, self.restarts, self._key)
        self.removals = PendingRemovals()
        self.to_reconcile: dict[Subject, None] = {}
        self.to_restart: dict[str, None] = {}
        """Task ids."""
        self._deleted_services: dict[str, None] = {}
        """Services whose tasks still have to be removed."""
        self._started: list[str] = []
        """Tasks started by the write in flight."""
        self._starts_overdue_tasks = False
        """True until this leader has started the tasks that were overdue when it took over."""

    def owns(self, service: Service | None) -> bool:
        """True if the service exists and is of this orchestrator's kind."""
        raise NotImplementedError

    def check_task(self, task: Task) -> None:
        """Mark a task if it needs work; at the start of a leader it is called for every task."""

    def reconcile(self, batch: Batch, subject: Subject) -> bool:
        """Create, update and remove tasks of a service or on a node until they match the spec.

        False: the batch is full, call again in the next one.
        """
        raise NotImplementedError

    def restart(self, batch: Batch, task: Task, service: Service) -> None:
        """Handle a task that should run but does not."""
        if self.owns(service):
            self.restarts.restart(batch.tx, service, task)

    # ── changes ──────────────────────────────────────────────────────────────────────────────

    def start(self) -> None:
        """Repair tasks that previous leaders left, then reconcile all services."""
        self._check_tasks()
        self._starts_overdue_tasks = bool(self.restarts.due)
        for service in self._store.find(Service):
            if self.owns(service):
                self.to_reconcile[Service, service.id] = None
        self.queue_work()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            item = change.object
            if type(item) is Task:
                self._on_task(change, item)
            elif type(item) is Node:
                self._on_node(item, gone=type(change) is Deleted)
            elif type(item) is Service and self.owns(item):
                self._on_service(item, gone=type(change) is Deleted)
        self.queue_work()

    def _on_task(self, change: Change, task: Task) -> None:
        raise NotImplementedError

    def _on_node(self, node: Node, *, gone: bool) -> None:
        self.restarts.on_node(node, gone=gone)

    def _on_service(self, service: Service, *, gone: bool) -> None:
        if gone:
            self.on_service_deleted(service)
        else:
            self.to_reconcile[Service, service.id] = None

    def on_service_deleted(self, service: Service) -> None:
        """Stop updates of a deleted service, and remove its tasks."""
        self.to_reconcile.pop((Service, service.id), None)
        self.updates.cancel(service.id)
        self.restarts.history.clear(service.id)
        self._deleted_services[service.id] = None

    def on_task_deleted(self, task_id: str) -> None:
        """Cancel the delayed start of a deleted task."""
        if self.restarts.is_pending(task_id):
            self.restarts.cancel(task_id)
            self.updates.on_started(task_id)

    def on_timer(self, name: str) -> None:
        """Pass a timer on to the supervisor that has set it."""
        kind, _, rest = name.partition(":")
        if kind in (DELAY, OLD_TASK):
            self.restarts.on_timer(kind, rest)
        else:
            self.updates.on_timer(kind, rest)
        self.queue_work()

    def queue_work(self) -> None:
        """Queue every stage that has something to do."""
        if self._has_removals():
            self.add(WIND_DOWN)
        if self.to_restart:
            self.add(RESTART)
        if self.to_reconcile and not self._starts_overdue_tasks:
            self.add(RECONCILE)
        if self.restarts.due:
            self.add(START)
        if self.updates.waiting:
            self.add(UPDATE)

    def stop(self) -> None:
        super().stop()
        self.updates.stop()
        self.restarts.stop()

    def perform(self, stage: str, batch: Batch) -> None:
        """Run one stage, as far as the batch has room."""
        match stage:
            case "wind-down":
                self._remove_tasks(batch)
            case "restart" if not self._has_removals():
                self._restart(batch)
            case "reconcile" if not self._has_removals():
                self._reconcile(batch)
            case "restart" | "reconcile":
                pass
            case "start":
                self._started = self.restarts.start_due(batch)
            case _:
                self.updates.work(batch)

    def finished(self, stage: str) -> None:
        """Tell the supervisors which tasks were started, and queue the remaining work."""
        started, self._started = self._started, []
        for task_id in started:
            if self.restarts.finish_start(task_id):
                self.to_restart[task_id] = None
            self.updates.on_started(task_id)
        if not self.restarts.due:
            self._starts_overdue_tasks = False
        self.queue_work()

    def _has_removals(self) -> bool:
        """True while removals are decided but not written.

        The store doesn't show them yet, so new decisions would start from a wrong state.
        """
        return self.removals.waiting or bool(self._deleted_services)

    def _remove_tasks(self, batch: Batch) -> None:
        for service_id in self._deleted_services:
            for task in batch.tx.find(Task, by_service(service_id)):
                self.removals.set_desired(batch, task.id, TaskState.REMOVE)
        self._deleted_services.clear()
        self.removals.work(batch)

    def _restart(self, batch: Batch) -> None:
        while self.to_restart and batch.takes(RESTART_CHANGES):
            task_id = next(iter(self.to_restart))
            del self.to_restart[task_id]
            task = batch.tx.get(Task, task_id)
            if task is None or task.desired_state > TaskState.COMPLETE:
                continue
            service = batch.tx.get(Service, task.service_id)
            if service is not None:
                self.restart(batch, task, service)

    def _reconcile(self, batch: Batch) -> None:
        while self.to_reconcile and batch.room() and not self.removals.waiting:
            subject = next(iter(self.to_reconcile))
            if self.reconcile(batch, subject):
                del self.to_reconcile[subject]

    def _check_tasks(self) -> None:
        """Repair the tasks that a previous leader left."""
        store, now = self._store, self._out.now.wall
        slots: dict[SlotKey, list[Task]] = {}
        services: dict[str, Service | None] = {}
        for task in store.find(Task):
            if not task.service_id:
                continue
            if task.service_id not in services:
                services[task.service_id] = store.get(Service, task.service_id)
            service = services[task.service_id]
            if service is None:
                self.removals.delete_later(task.id)
            elif self.owns(service):
                slots.setdefault(slot_key(service, task), []).append(task)
                self.check_task(task)
                _resume_start(task, self.restarts, now)
        for key, tasks in slots.items():
            _rebuild_history(key, tasks, self.restarts)


def _resume_start(task: Task, restarts: RestartSupervisor, now: Instant) -> None:
    if task.desired_state != TaskState.READY or task.status.state > TaskState.COMPLETE:
        return
    delay = restart_delay(task)
    left = min(delay, status_time(task) + delay - now)
    if left > 0:
        restarts.begin(None, task.id, left)
    else:
        restarts.due[task.id] = None


def _rebuild_history(key: SlotKey, tasks: list[Task], restarts: RestartSupervisor) -> None:
    versions = [task.spec_version for task in tasks if task.spec_version is not None]
    if not versions:
        return
    newest = max(versions)
    current = sorted((task for task in tasks if task.spec_version == newest), key=_by_creation)
    for task in current[1:]:
        restarts.history.record(key, task)


def _by_creation(task: Task) -> tuple[Instant, str]:
    return task.meta.created_at, task.id
