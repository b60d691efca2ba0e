"""Runs the rolling updates and rollbacks of one orchestrator.

A service has at most one update at a time (`UpdateRun`). It starts when the orchestrator reconciles
a service with outdated slots, continues in writes of the stage `update`, and ends by itself or when
the service gets another spec.

What a worker does with a slot depends on the tasks in it when the update began:

    an up-to-date task should run      shut the others down
    an up-to-date task is not started  shut the others down, start it when one of them has stopped
    none, order stop-first             create a task (READY), shut the others down, start it when
                                       one of them has stopped
    none, order start-first            create and start a task; shut the others down once it runs

Invariants:
    I1. With stop-first a task and the shutdown of its predecessor are in the same write.
    I2. A cancelled update writes nothing more. Tasks that it has created stay.

Source: swarmkit manager/orchestrator/update/updater.go (Supervisor.Update, worker, updateTask,
useExistingTask, removeOldTasks). Orders were recorded on Docker 20.10.24.
Not here: delayed starts (`restart`), manual rollbacks (`manager/controlapi`).
"""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import IntEnum

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.restart import RestartSupervisor
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    has_version_of,
    is_dirty,
    new_replacement,
)
from simswarm.swarm.manager.work_queue import Batch
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.objects import Node, Service, Task, TaskState, UpdateState, UpdateStatus
from simswarm.swarm.model.specs import FailureAction, UpdateConfig, UpdateOrder
from simswarm.swarm.store import Tx


def is_paused(service: Service) -> bool:
    """True if an update or rollback is paused, until the user updates the service again."""
    return _state(service) in (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)


def is_under_way(service: Service) -> bool:
    """True if an update or rollback has started and not ended."""
    return _state(service) in (UpdateState.UPDATING, UpdateState.ROLLBACK_STARTED)


def is_rolling_back(service: Service) -> bool:
    """True if the service is returning to its previous spec."""
    return _state(service) == UpdateState.ROLLBACK_STARTED


def begin(tx: Tx, service_id: str) -> None:
    """Set the status to UPDATING."""
    service = tx.get(Service, service_id)
    if service is not None and service.update_status is None:
        status = UpdateStatus(UpdateState.UPDATING, "update in progress", tx.now.wall)
        tx.update(replace(service, update_status=status))


def pause(tx: Tx, service_id: str, message: str) -> None:
    """Pause the update or rollback, because too many tasks failed."""
    service = tx.get(Service, service_id)
    if service is None or service.update_status is None:
        return
    state = UpdateState.ROLLBACK_PAUSED if is_rolling_back(service) else UpdateState.PAUSED
    status = replace(service.update_status, state=state, message=message)
    tx.update(replace(service, update_status=status))


def roll_back(tx: Tx, service_id: str, message: str) -> None:
    """Restore the previous spec, because too many tasks failed. Without a previous one do
    nothing."""
    service = tx.get(Service, service_id)
    if service is None or service.update_status is None or service.previous_spec is None:
        return
    status = replace(service.update_status, state=UpdateState.ROLLBACK_STARTED, message=message)
    tx.update(
        replace(
            service,
            spec=service.previous_spec,
            spec_version=service.previous_spec_version,
            previous_spec=None,
            previous_spec_version=None,
            update_status=status,
        )
    )


def complete(tx: Tx, service_id: str) -> None:
    """Set the status to completed."""
    service = tx.get(Service, service_id)
    if service is None or service.update_status is None:
        return
    state, message = UpdateState.COMPLETED, "update completed"
    if is_rolling_back(service):
        state, message = UpdateState.ROLLBACK_COMPLETED, "rollback completed"
    status = replace(service.update_status, state=state, message=message, completed_at=tx.now.wall)
    tx.update(replace(service, update_status=status))


def _state(service: Service) -> UpdateState:
    status = service.update_status
    return UpdateState.UNKNOWN if status is None else status.state


DEFAULT_CONFIG = UpdateConfig(parallelism=1, monitor=UPDATE_MONITOR)
"""For services without an update configuration. In a given one, parallelism 0 means no limit.
Source: swarmkit api/defaults/service.go."""

_FLOAT = struct.Struct("<f")


class Phase(IntEnum):
    """The progress of an update."""

    FEEDING = 0
    DRAINING = 1
    MONITORING = 2
    ENDING = 3
    """A failure while monitoring: the status is written, then the update is over."""
    OVER = 4


class Step(IntEnum):
    """The event that a worker waits for."""

    IDLE = 0
    """For a slot."""
    WRITING = 1
    """For the write that handles its slot."""
    STARTING = 2
    """For the start of its task, which the old task may delay by stopping late."""
    WATCHING = 3
    """For its task to run."""
    RETIRING = 4
    """For the write that shuts the old tasks down (start-first)."""
    DELAYING = 5
    """For the delay between slots."""


class Verdict(IntEnum):
    """The consequence of a failed task."""

    CONTINUE = 0
    PAUSE = 1
    ROLL_BACK = 2
    PAUSE_ROLLBACK = 3
    """In Swarm this doesn't stop the rollback: monitoring continues and the rollback completes."""


class Worker:
    """Updates one slot after another."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.step = Step.IDLE
        self.slot: Slot = ()
        self.task_id = ""
        """The task whose start or run it waits for."""
        self.seen: TaskState | None = None
        """First state from RUNNING on that the task had before the worker waited for it."""


class UpdateRun:
    """The state of one rolling update or rollback: its slots, workers and failures.

        FEEDING ──> DRAINING ──> MONITORING ──> OVER      a worker:
        slots wait   workers      all slots done;         IDLE ──> WRITING ──> STARTING ──> WATCHING
        for workers  finish the   failures still            └── DELAYING <── (RETIRING) <──────┘
                     last slots   count

    A worker takes a slot, waits without a limit until the new task is RUNNING or has ended, and
    then waits for the update delay. Failures are judged in the phases FEEDING and MONITORING.
    Those seen while DRAINING are kept until MONITORING begins, and judged by that time.

    Invariants:
        I1. Each slot is handled once, and at most `parallelism` slots at a time.
        I2. A task counts as at most one failure, and only if this update created it.

    Source: swarmkit manager/orchestrator/update/updater.go (Run, worker).
    """

    def __init__(self, number: int, service: Service, slots: Sequence[Slot]) -> None:
        """`number` distinguishes updates of one service; `slots`: the outdated ones, at least
        one."""
        assert slots
        self.number = number
        configured = service.spec.rollback if is_rolling_back(service) else service.spec.update
        self.service = service
        self.config = configured or DEFAULT_CONFIG
        self.monitor: Duration = (
            UPDATE_MONITOR if self.config.monitor is None else self.config.monitor
        )
        self.slots = tuple(slots)
        self.phase = Phase.FEEDING
        self.stopped = False
        """A failure has stopped the update: slots in progress are finished, no new ones begun."""
        self.settling = False
        """A status must be written before the next decision."""
        self.failures: list[str] = []
        """Failed tasks of this update that have not been judged yet."""
        size = min(self.config.parallelism or len(slots), len(slots))
        self.workers = [Worker(number) for number in range(size)]
        self._handed_out = 0
        self._created: dict[str, Instant | None] = {}
        self._failed: dict[str, None] = {}

    def hand_out(self) -> list[Worker]:
        """Give slots to idle workers and return these workers. The last slot ends FEEDING."""
        busy: list[Worker] = []
        for worker in self.workers:
            if self.phase == Phase.FEEDING and worker.step == Step.IDLE:
                worker.slot = self.slots[self._handed_out]
                worker.step = Step.WRITING
                worker.task_id, worker.seen = "", None
                busy.append(worker)
                self._handed_out += 1
                if self._handed_out == len(self.slots):
                    self.phase = Phase.DRAINING
        return busy

    def is_idle(self) -> bool:
        return all(worker.step == Step.IDLE for worker in self.workers)

    def has_made(self, task_id: str) -> bool:
        return task_id in self._created

    def made(self, task_id: str) -> None:
        """Record a task that this update created. Its failure counts at any time until it has
        run."""
        self._created[task_id] = None

    def reached(self, task_id: str, now: Instant) -> None:
        """Record when a task of this update was first seen RUNNING or past it."""
        if task_id in self._created:
            self._created[task_id] = now

    def begin_monitoring(self) -> Duration:
        """Enter MONITORING, and return how long it lasts.

        This is also the maximum time after its start at which a task's failure counts. It is longer
        than the update delay, so that failures of the last slot are seen.
        """
        self.phase = Phase.MONITORING
        if self.config.delay >= self.monitor:
            self.monitor = self.config.delay + 1 * SECOND
        return self.monitor

    def judge(self, task_id: str, now: Instant) -> Verdict:
        """Count a failed task, and return the consequence."""
        if task_id in self._failed or task_id not in self._created:
            return Verdict.CONTINUE
        since = self._created[task_id]
        if since is not None and now - since > self.monitor:
            return Verdict.CONTINUE
        self._failed[task_id] = None
        ratio = _float32(len(self._failed) / len(self.slots))
        if ratio <= _float32(self.config.max_failure_ratio):
            return Verdict.CONTINUE
        if self.config.failure_action == FailureAction.PAUSE:
            return Verdict.PAUSE
        if is_rolling_back(self.service):
            return Verdict.PAUSE_ROLLBACK
        return Verdict.ROLL_BACK


def _float32(number: float) -> float:
    """Round to single precision, in which Swarm compares failure ratios."""
    rounded: float = _FLOAT.unpack(_FLOAT.pack(number))[0]
    return rounded


UPDATE = "update"
MONITOR = "monitor"

_FAILURE = "due to failure or early termination of task"
_MESSAGES = {
    Verdict.PAUSE: f"update paused {_FAILURE}",
    Verdict.ROLL_BACK: f"update rolled back {_FAILURE}",
    Verdict.PAUSE_ROLLBACK: f"rollback paused {_FAILURE}",
}


@dataclass(frozen=True, slots=True)
class Action:
    """A write that an update needs: the slot of a worker, or without worker the service's
    status."""

    run: UpdateRun
    worker: Worker | None = None
    verdict: Verdict = Verdict.CONTINUE
    message: str = ""

    def size(self) -> int:
        """Return the maximum number of changes."""
        return 1 if self.worker is None else 1 + len(self.worker.slot)


@dataclass(slots=True, eq=False, repr=False)
class UpdateSupervisor:
    """All updates of one orchestrator."""

    _out: Outbox
    _entropy: Entropy
    _restarts: RestartSupervisor
    _timer_key: Callable[[str], TimerKey]
    _runs: dict[str, UpdateRun] = field(default_factory=dict)
    _by_task: dict[str, tuple[UpdateRun, Worker]] = field(default_factory=dict)
    _actions: deque[Action] = field(default_factory=deque)
    _count: int = 0

    @property
    def waiting(self) -> bool:
        """True if an update has something to write."""
        return bool(self._actions)

    # ── called within a write ────────────────────────────────────────────────────────────────

    def update(self, tx: Tx, service: Service, slots: Sequence[Slot]) -> None:
        """Start, restart or complete the update of a service that was just reconciled."""
        run = self._runs.get(service.id)
        if run is not None:
            if run.service.spec == service.spec:
                return
            self.cancel(service.id)
        if is_paused(service):
            return
        dirty = [slot for slot in slots if len(slot) > 1 or _is_dirty(tx, service, slot[0])]
        if not dirty:
            if is_under_way(service):
                complete(tx, service.id)
            return
        dirty.sort(key=lambda slot: slot[0].id)  # Swarm's order is random
        begin(tx, service.id)
        self._count += 1
        run = self._runs[service.id] = UpdateRun(self._count, service, dirty)
        self._advance(run)

    def work(self, batch: Batch) -> None:
        """Do the pending writes, as far as the batch has room."""
        while self._actions and batch.takes(self._actions[0].size()):
            action = self._actions.popleft()
            if action.run.phase == Phase.OVER:
                continue
            if action.worker is None:
                self._write_status(batch.tx, action)
            elif action.worker.step == Step.RETIRING:
                _shut_down(batch.tx, action.worker.slot)
                self._delay(action.run, action.worker)
            else:
                self._write_slot(batch.tx, action.run, action.worker)

    def _write_status(self, tx: Tx, action: Action) -> None:
        run, service_id = action.run, action.run.service.id
        if action.verdict == Verdict.CONTINUE:
            complete(tx, service_id)
            self._end(run)
            return
        if action.verdict == Verdict.ROLL_BACK:
            roll_back(tx, service_id, action.message)
        else:
            pause(tx, service_id, action.message)
        run.settling = False
        if run.phase != Phase.ENDING:
            self._advance(run)
        elif run.stopped:
            self._end(run)
        else:
            self._actions.append(Action(run))

    def _write_slot(self, tx: Tx, run: UpdateRun, worker: Worker) -> None:
        """Handle a slot as the table in the module's docstring says."""
        existing = _usable(tx, run.service, worker.slot)
        if existing is None:
            self._replace_slot(tx, run, worker)
            return
        others = tuple(task for task in worker.slot if task.id != existing.id)
        stopped, failed = _shut_down(tx, others)
        if existing.desired_state != TaskState.RUNNING and not failed:
            self._wait_for(run, worker, existing.id)
            self._restarts.begin(stopped, existing.id, 0)
        else:
            self._delay(run, worker)

    def _replace_slot(self, tx: Tx, run: UpdateRun, worker: Worker) -> None:
        stop_first = run.config.order == UpdateOrder.STOP_FIRST
        gone = tx.get(Service, run.service.id) is None
        # Nothing is left to shut down: something else has handled the slot meanwhile.
        overtaken = stop_first and _is_overtaken(tx, worker.slot)
        if gone or overtaken:
            self._delay(run, worker)
            return
        made = new_replacement(tx, run.service, self._entropy, worker.slot[0])
        run.made(made.id)
        self._wait_for(run, worker, made.id)
        stopped = _shut_down(tx, worker.slot)[0] if stop_first else None
        self._restarts.begin(stopped, made.id, 0)

    def _wait_for(self, run: UpdateRun, worker: Worker, task_id: str) -> None:
        worker.step = Step.STARTING
        worker.task_id = task_id
        self._by_task[task_id] = run, worker

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def on_task(self, task: Task) -> None:
        """Record a failure of an update's task, or continue the worker that waits for this task."""
        run = self._runs.get(task.service_id)
        if run is None or task.status.state < TaskState.RUNNING:
            return
        watches = run.config.failure_action != FailureAction.CONTINUE
        if watches and task.status.state > TaskState.RUNNING and run.has_made(task.id):
            run.failures.append(task.id)
            self._check_failures(run)
        _, worker = self._by_task.get(task.id, (run, None))
        if worker is None:
            return
        if worker.step == Step.WATCHING:
            self._reached(run, worker, task.status.state)
        elif worker.seen is None:
            worker.seen = task.status.state

    def on_started(self, task_id: str) -> None:
        """Continue the worker that waits for the start of this task. The task may have been
        deleted."""
        run, worker = self._by_task.get(task_id, (None, None))
        if run is None or worker is None or worker.step != Step.STARTING:
            return
        if any(task.id == task_id for task in worker.slot):
            self._delay(run, worker)
            return
        worker.step = Step.WATCHING
        if worker.seen is not None:
            self._reached(run, worker, worker.seen)

    def on_timer(self, kind: str, rest: str) -> None:
        """Continue after the update delay or the monitoring period."""
        service_id, run_number, worker_number = rest.split(":")
        run = self._runs.get(service_id)
        if run is None or run.number != int(run_number):
            return
        if kind == MONITOR:
            if run.phase == Phase.MONITORING:
                self._actions.append(Action(run))
        else:
            worker = run.workers[int(worker_number)]
            assert worker.step == Step.DELAYING
            worker.step = Step.IDLE
            self._advance(run)

    def cancel(self, service_id: str) -> None:
        """End the update of a service that has another spec or is deleted."""
        run = self._runs.get(service_id)
        if run is not None:
            for worker in run.workers:
                if worker.step == Step.DELAYING:
                    self._out.cancel_timer(self._key(UPDATE, run, worker.number))
            if run.phase == Phase.MONITORING:
                self._out.cancel_timer(self._key(MONITOR, run))
            self._end(run)

    def stop(self) -> None:
        for service_id in list(self._runs):
            self.cancel(service_id)

    def _reached(self, run: UpdateRun, worker: Worker, state: TaskState) -> None:
        run.reached(worker.task_id, self._out.now.mono)
        if run.config.order == UpdateOrder.START_FIRST and state == TaskState.RUNNING:
            worker.step = Step.RETIRING
            self._actions.append(Action(run, worker))
        else:
            self._delay(run, worker)

    def _delay(self, run: UpdateRun, worker: Worker) -> None:
        self._by_task.pop(worker.task_id, None)
        if run.config.delay:
            worker.step = Step.DELAYING
            self._out.set_timer(self._key(UPDATE, run, worker.number), run.config.delay)
        else:
            worker.step = Step.IDLE
            self._advance(run)

    def _advance(self, run: UpdateRun) -> None:
        """Give slots to free workers. After the last slot, begin monitoring."""
        for worker in run.hand_out():
            self._actions.append(Action(run, worker))
        if run.phase != Phase.DRAINING or run.settling or not run.is_idle():
            return
        if run.stopped:
            self._end(run)
            return
        self._out.set_timer(self._key(MONITOR, run), run.begin_monitoring())
        self._check_failures(run)

    def _check_failures(self, run: UpdateRun) -> None:
        """Judge failures, if the phase is one in which they count."""
        while run.failures and run.phase in (Phase.FEEDING, Phase.MONITORING):
            task_id = run.failures.pop(0)
            verdict = run.judge(task_id, self._out.now.mono)
            if verdict == Verdict.CONTINUE:
                continue
            self._actions.append(Action(run, None, verdict, f"{_MESSAGES[verdict]} {task_id}"))
            run.stopped = verdict != Verdict.PAUSE_ROLLBACK
            run.settling = True
            if run.phase == Phase.FEEDING:
                run.phase = Phase.DRAINING
            else:
                self._out.cancel_timer(self._key(MONITOR, run))
                run.phase = Phase.ENDING

    def _end(self, run: UpdateRun) -> None:
        run.phase = Phase.OVER
        for worker in run.workers:
            self._by_task.pop(worker.task_id, None)
        del self._runs[run.service.id]

    def _key(self, kind: str, run: UpdateRun, worker: int = 0) -> TimerKey:
        return self._timer_key(f"{kind}:{run.service.id}:{run.number}:{worker}")


def _is_dirty(tx: Tx, service: Service, task: Task) -> bool:
    return not has_version_of(service, task) and is_dirty(service, task, tx.get(Node, task.node_id))


def _usable(tx: Tx, service: Service, slot: Slot) -> Task | None:
    """Return an up-to-date task of the slot that runs or will be started, if there is one."""
    waiting: Task | None = None
    for task in slot:
        if task.desired_state <= TaskState.RUNNING and not _is_dirty(tx, service, task):
            if task.desired_state == TaskState.RUNNING:
                return task
            waiting = task
    return waiting


def _is_overtaken(tx: Tx, slot: Slot) -> bool:
    """True if all tasks that this update would shut down are deleted or shut down already."""
    wanted = [task for task in slot if task.desired_state <= TaskState.RUNNING]
    stored = [tx.get(Task, task.id) for task in wanted]
    return bool(wanted) and all(
        task is None or task.desired_state > TaskState.RUNNING for task in stored
    )


def _shut_down(tx: Tx, slot: Slot) -> tuple[Task | None, bool]:
    """Shut down the tasks that should still run.

    Returns the last one of them, and True if there were such tasks, but all had been shut down
    already.
    """
    stopped: Task | None = None
    failed = False
    for task in slot:
        if task.desired_state > TaskState.RUNNING:
            continue
        stored = tx.get(Task, task.id)
        if stored is None or stored.desired_state > TaskState.RUNNING:
            failed = True
            continue
        tx.update(replace(stored, desired_state=TaskState.SHUTDOWN))
        stopped = task
    return stopped, failed and stopped is None
