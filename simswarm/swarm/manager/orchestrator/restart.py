"""Replaces ended tasks according to the restart policy, and delays the start of replacements.

A replacement is created at once with desired state READY, so that its agent can pull the image. Its
desired state becomes RUNNING when the restart delay has expired *and* the old task has stopped:

    begin ──> restart delay ──> old task stops ──> due ──> stage `start` ──> RUNNING
                 (timer)        (or its node is down or deleted,
                                 or 1 minute has passed since begin)

If a task ends before it was started, it is restarted only after that start. Otherwise a missing
image would cause a tight loop.

Invariants:
    I1. A task is replaced at most once. Replacing it sets its desired state to SHUTDOWN; callers
        check that state within the same write.
    I2. A task has at most one pending start; a new one replaces it.
    I3. Starting a task never lowers its desired state.

Source: swarmkit manager/orchestrator/restart/restart.go (Restart, DelayStart, StartNow,
UpdatableTasksInSlot, shouldRestart, RecordRestartHistory, ClearServiceHistory). Event order and
delays were recorded on Docker 20.10.24.
The callers are `replicated`, `global_services`, `jobs` and `updates`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.tasks import (
    Slot,
    SlotKey,
    build_replacement_task,
    get_status_time,
    has_node_bound_tasks,
    is_job,
    restart_delay,
    sort_by_age,
)
from simswarm.swarm.manager.work_queue import Batch
from simswarm.swarm.model.defaults import OLD_TASK_TIMEOUT
from simswarm.swarm.model.objects import Node, NodeState, Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, GlobalJob, RestartCondition, RestartPolicy
from simswarm.swarm.store import Tx

DELAY = "delay"
OLD_TASK = "old-task"


class SlotHistory:
    """The restart count and restart times of one slot, for one spec version."""

    def __init__(self, version: int) -> None:
        self.version = version
        self.restarts = 0
        self.times: list[Instant] = []
        """Creation times of the replacements; only recorded if the policy has a window."""


class RestartHistory:
    """Counts restarts per service and slot, for policies with `max_attempts`.

    A new spec version resets the count. If the policy has a window, only restarts within the window
    before the task's end count:

        ──┬────────(─────r─────r───────t       w = window, r = restarts, t = the task's end
          r        t-w                         the first r is too old; 2 restarts count

    Invariants:
        I1. After a change of leader the count is at least what the stored tasks prove
            (`reconciler.py`).
    """

    def __init__(self) -> None:
        self._services: dict[str, dict[SlotKey, SlotHistory]] = {}

    def record(self, key: SlotKey, replacement: Task) -> None:
        """Record a restart in a slot's history. `replacement` is the newly created task."""
        policy = replacement.spec.restart
        if policy is None or policy.max_attempts == 0:
            return
        slots = self._services.setdefault(replacement.service_id, {})
        history = slots.get(key)
        version = replacement.spec_version
        if history is None or (version is not None and version != history.version):
            history = slots[key] = SlotHistory(version or 0)
        history.restarts += 1
        if policy.window:
            history.times.append(replacement.meta.created_at)

    def clear(self, service_id: str) -> None:
        self._services.pop(service_id, None)

    def should_restart(self, key: SlotKey, task: Task, is_job: bool = False) -> bool:
        """Return True if the restart policy requires a replacement for a terminated task.

        A job's completed tasks are never replaced.
        """
        policy = task.spec.restart
        if is_job and task.status.state == TaskState.COMPLETE:
            return False
        if policy is None:
            return True
        if policy.condition == RestartCondition.NONE:
            return False
        if (
            policy.condition == RestartCondition.ON_FAILURE
            and task.status.state == TaskState.COMPLETE
        ):
            return False
        return policy.max_attempts == 0 or self._has_attempt_left(key, task, policy)

    def _has_attempt_left(self, key: SlotKey, task: Task, policy: RestartPolicy) -> bool:
        history = self._services.get(task.service_id, {}).get(key)
        version = task.spec_version
        if history is None or (version is not None and version != history.version):
            return True
        if not policy.window:
            return history.restarts < policy.max_attempts
        if not history.times:
            return True
        ended = get_status_time(task)
        if not ended:
            return history.restarts < policy.max_attempts
        while history.times and history.times[0] <= ended - policy.window:
            del history.times[0]
        counted = len(history.times)
        while counted and history.times[counted - 1] >= ended:
            counted -= 1
        return counted < policy.max_attempts


class PendingStart:
    """The delayed start of one task."""

    def __init__(self, old: Task | None) -> None:
        self.delayed = True
        self.old_id = "" if old is None else old.id
        """The task that must stop first; empty if there is none or it has stopped."""
        self.node_id = "" if old is None else old.node_id
        self.restart_after = False
        """True if the task has already terminated and must be restarted once its start is written.
        """


class RestartSupervisor:
    """Replaces terminated tasks for one orchestrator, and delays the start of the replacements."""

    def __init__(self, out: Outbox, entropy: Entropy, key: Callable[[str], TimerKey]) -> None:
        self._out = out
        self._entropy = entropy
        self._timer_key = key
        self._pending: dict[str, PendingStart] = {}
        self._by_old: dict[str, dict[str, None]] = {}
        self._by_node: dict[str, dict[str, None]] = {}
        self.history = RestartHistory()
        self.due: dict[str, None] = {}
        """Tasks to start with the next write. Starts that were overdue when this leader took over
        have no `PendingStart`: such a task is restarted without delay if it has ended."""

    # ── called within a write ────────────────────────────────────────────────────────────────

    def restart(self, tx: Tx, service: Service, task: Task) -> None:
        """Shut a task down, and create a replacement if the restart policy asks for one."""
        pending = self._pending.get(task.id)
        if pending is not None:
            pending.restart_after = True
            return
        assert task.desired_state <= TaskState.COMPLETE, (
            "cannot restart a task that is already marked for shutdown or removal"
        )
        task = tx.update(replace(task, desired_state=TaskState.SHUTDOWN))
        if not self.history.should_restart(
            get_restart_lookup_key(service, task), task, is_job(service)
        ):
            return
        node = tx.get(Node, task.node_id)
        replacement = build_replacement_task(tx, service, self._entropy, task)
        self.history.record(get_slot_key(service, replacement), replacement)
        drained = node is not None and node.spec.availability == Availability.DRAIN
        node_is_down = node is not None and node.status.state == NodeState.DOWN
        must_wait_for_stop = not node_is_down and task.status.state <= TaskState.RUNNING
        self.schedule_start(
            task if must_wait_for_stop else None,
            replacement.id,
            0 if drained else restart_delay(task),
        )

    def list_updatable_tasks(self, tasks: Sequence[Task], service: Service) -> Slot:
        """Return the tasks of a slot that an update has to consider; none if the slot is dead.

        These are the tasks that should run. If there is none, it is the newest one, provided that
        it won't be restarted (a completed task keeps its slot) and no rollback is under way.
        """
        updatable = tuple(task for task in tasks if task.desired_state <= TaskState.RUNNING)
        if updatable:
            return updatable
        status = service.update_status
        if status is not None and status.state == UpdateState.ROLLBACK_STARTED:
            return ()
        newest = sort_by_age(tasks)[-1]
        if self.history.should_restart(get_slot_key(service, newest), newest):
            return ()
        return (newest,)

    def start_due_tasks(self, batch: Batch) -> list[str]:
        """Start tasks that are due until the batch is full, and return their ids."""
        started: list[str] = []
        for task_id in batch.take(self.due):
            start_task_now(batch.tx, task_id)
            started.append(task_id)
        return started

    # ── delayed starts ───────────────────────────────────────────────────────────────────────

    def schedule_start(self, old: Task | None, new_id: str, delay: Duration) -> None:
        """Start a task after `delay`, and after `old` has stopped (if given and still running)."""
        if old is not None and old.status.state > TaskState.RUNNING:
            old = None
        earlier = self._remove_pending_start(new_id)
        pending = self._pending[new_id] = PendingStart(old)
        if earlier is not None:
            pending.restart_after = earlier.restart_after
        if old is not None:
            self._by_old.setdefault(old.id, {})[new_id] = None
            self._by_node.setdefault(old.node_id, {})[new_id] = None
            self._out.set_timer(self._make_timer_key(OLD_TASK, new_id), OLD_TASK_TIMEOUT)
        if delay > 0:
            self._out.set_timer(self._make_timer_key(DELAY, new_id), delay)
        else:
            pending.delayed = False
        self._start_if_ready(new_id)

    def on_start_committed(self, task_id: str) -> bool:
        """Clear the pending start of a task once the start is committed.

        Return True if the task has ended in the meantime and must be restarted now.
        """
        pending = self._remove_pending_start(task_id)
        return pending is not None and pending.restart_after

    def cancel(self, task_id: str) -> None:
        self._remove_pending_start(task_id)

    def is_pending(self, task_id: str) -> bool:
        return task_id in self._pending

    def has_delay_expired(self, task_id: str) -> bool:
        """Return True if a task's pending start has no restart delay left."""
        return task_id in self._pending and not self._pending[task_id].delayed

    def is_awaiting_old_task(self, task_id: str) -> bool:
        """Return True if a task's start is delayed until its predecessor has stopped."""
        return task_id in self._pending and bool(self._pending[task_id].old_id)

    def on_task(self, task: Task) -> None:
        """Resume the pending starts that were waiting for this task to stop."""
        if task.id in self._by_old and task.status.state > TaskState.RUNNING:
            for new_id in list(self._by_old[task.id]):
                self._stop_waiting(new_id)

    def on_node(self, node: Node, *, deleted: bool = False) -> None:
        """Unblock task starts that wait for an old task on a node that is down or deleted."""
        if (deleted or node.status.state == NodeState.DOWN) and node.id in self._by_node:
            for new_id in list(self._by_node[node.id]):
                self._stop_waiting(new_id)

    def on_timer(self, kind: str, task_id: str) -> None:
        """Unblock a task's start when its restart delay or its wait for the old task ends."""
        pending = self._pending.get(task_id)
        if pending is None:
            return
        if kind == OLD_TASK:
            self._stop_waiting(task_id)
        else:
            pending.delayed = False
            self._start_if_ready(task_id)

    def stop(self) -> None:
        for task_id in list(self._pending):
            self._remove_pending_start(task_id)

    def _make_timer_key(self, kind: str, task_id: str) -> TimerKey:
        return self._timer_key(f"{kind}:{task_id}")

    def _start_if_ready(self, task_id: str) -> None:
        pending = self._pending[task_id]
        if not pending.delayed and not pending.old_id:
            self.due[task_id] = None

    def _stop_waiting(self, task_id: str) -> None:
        pending = self._pending[task_id]
        if pending.old_id:
            self._unlink_from_old_task(task_id, pending)
            self._start_if_ready(task_id)

    def _unlink_from_old_task(self, task_id: str, pending: PendingStart) -> None:
        for index, key in ((self._by_old, pending.old_id), (self._by_node, pending.node_id)):
            del index[key][task_id]
            if not index[key]:
                del index[key]
        pending.old_id = ""
        self._out.cancel_timer(self._make_timer_key(OLD_TASK, task_id))

    def _remove_pending_start(self, task_id: str) -> PendingStart | None:
        pending = self._pending.pop(task_id, None)
        if pending is not None:
            self.due.pop(task_id, None)
            if pending.old_id:
                self._unlink_from_old_task(task_id, pending)
            if pending.delayed:
                self._out.cancel_timer(self._make_timer_key(DELAY, task_id))
        return pending


def get_slot_key(service: Service, task: Task) -> SlotKey:
    """Return the key for counting restarts: the slot number, or the node for global services."""
    if has_node_bound_tasks(service):
        return service.id, 0, task.node_id
    return service.id, task.slot, ""


def get_restart_lookup_key(service: Service, task: Task) -> SlotKey:
    """Return the key under which restarts are looked up.

    Same as `get_slot_key`, except for global jobs: Swarm omits the node there, and never finds
    their history.
    """
    if isinstance(service.spec.mode, GlobalJob):
        return service.id, 0, ""
    return get_slot_key(service, task)


def start_task_now(tx: Tx, task_id: str) -> None:
    """Advance a task's desired state to RUNNING (COMPLETE for jobs), if it is not started yet."""
    task = tx.get(Task, task_id)
    if task is not None and task.desired_state < TaskState.RUNNING:
        job = is_job(tx.get(Service, task.service_id))
        desired_state = TaskState.COMPLETE if job else TaskState.RUNNING
        tx.update(replace(task, desired_state=desired_state))
