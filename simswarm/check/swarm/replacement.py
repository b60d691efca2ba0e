"""Checks that task replacements are justified, and follow the restart policy and its delay.

    a task fails        → it is shut down; a replacement (READY) starts after the restart delay
    a task is outdated  → it is shut down; a replacement starts when the old task has stopped, after
                          a minute, or when its node is lost; with start-first it starts at once

A replacement is created in the same entry that shuts its predecessor down. A new leader respects
the delay but no longer waits for the old task's end, as in swarmkit.

Invariants:
    I1. A task that is new or shut down costs a scan of its slot. Only three events cost more: a
        node change scans all waiting replacements, a rejection scans the node's tasks, and the
        start of an update scans the service's tasks.

Source: swarmkit manager/orchestrator/restart/restart.go, update/updater.go.
The number of tasks per slot is checked in `tasks.py`, and update parallelism in `updates.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import dropwhile
from typing import TypeVar

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    SlotKey,
    compute_min_timer_delay,
    get_slot_key,
    is_desired,
    is_up_and_undrained,
)
from simswarm.check.swarm.placement import find_unmet_constraint, has_capacity_for
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Node,
    NodeState,
    Service,
    Task,
    TaskState,
    UpdateState,
)
from simswarm.swarm.model.specs import (
    Availability,
    GlobalJob,
    Replicated,
    RestartCondition,
    RestartPolicy,
)
from simswarm.swarm.store import Change, Created, Deleted

T = TypeVar("T")
DEFAULT_DELAY: Duration = 5 * SECOND
TIME_LIMIT: Duration = MINUTE
"""The longest time that a replacement waits for its predecessor's end."""


def is_updating(service: Service) -> bool:
    """Return True if an update or a rollback is in progress."""
    status = service.update_status
    return status is not None and status.state in (
        UpdateState.UPDATING,
        UpdateState.ROLLBACK_STARTED,
    )


class Replacement:
    """A replacement task, with the old tasks and the restart delay that it must wait for."""

    def __init__(self, new: Task, old: Sequence[Task], history: CommittedHistory) -> None:
        self.new = new
        self.awaited = [task for task in old if not is_lost(history, task)]
        """The old tasks that must stop first. Swarm doesn't wait for tasks on a lost node."""
        self.since: Instant = history.now
        self.leadership = history.leadership
        others = (task for task in history.get_slot_tasks(get_slot_key(new)) if task.id != new.id)
        has_live_sibling = any(is_desired(task) for task in others)
        # An updater starts its tasks at once, even if the update has ended when they are written:
        # tasks of another spec and, in a slot with several tasks, the one that it keeps.
        is_update = any(task.spec != new.spec for task in old)
        self.delay = 0 if has_live_sibling or is_update else _compute_restart_delay(history, old[0])


def is_lost(history: CommittedHistory, task: Task) -> bool:
    """Return True if the node that a task is assigned to is down or has been removed."""
    node = history.nodes.get(task.node_id)
    return bool(task.node_id) and (node is None or node.status.state == NodeState.DOWN)


def _compute_restart_delay(history: CommittedHistory, old_task: Task) -> Duration:
    """Return the restart delay that applies to the replacement of a task.

    The delay is 0 if the task's node is drained, or if the task was stopped on a node that is still
    up.
    """
    node = history.nodes.get(old_task.node_id)
    lost = bool(old_task.node_id) and not is_up_and_undrained(node)
    drained = node is not None and node.spec.availability == Availability.DRAIN
    if drained or not (lost or old_task.status.state > TaskState.RUNNING):
        return 0
    return get_restart_delay(old_task)


def get_restart_delay(task: Task) -> Duration:
    """Return the delay of a task's restart policy."""
    policy = task.spec.restart
    return DEFAULT_DELAY if policy is None or policy.delay is None else policy.delay


def find_replacements(history: CommittedHistory) -> list[tuple[Task, list[Task]]]:
    """Return (new task, replaced tasks) pairs for the latest committed Raft entry.

    The replaced tasks are in their versions from before the entry.
    """
    if not history.stopped:
        return []
    ended: dict[SlotKey, list[Task]] = {}
    for _, old in history.stopped:
        ended.setdefault(get_slot_key(old), []).append(old)
    return [
        (new, ended[get_slot_key(new)]) for new in history.created if get_slot_key(new) in ended
    ]


class ReplacementsDoNotStartEarly(HistoryInvariant):
    """A replacement task starts only after the restart delay and after its predecessor stops."""

    rule = "replacements do not start early"
    watched_kinds = (Task, Node)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._pending: dict[str, Replacement] = {}
        self._by_slot: dict[SlotKey, list[Replacement]] = {}
        """The pending replacements, indexed by slot."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Track pending replacements, and check each when it starts."""
        history = self._history
        for new, replaced in find_replacements(history):
            if new.desired_state == TaskState.READY:
                replacement = self._pending[new.id] = Replacement(new, replaced, history)
                self._by_slot.setdefault(get_slot_key(new), []).append(replacement)
        if not self._pending:
            return
        if any(type(change.object) is Node for change in history.other_changes):
            for replacement in self._pending.values():
                replacement.awaited = [
                    old for old in replacement.awaited if not is_lost(history, old)
                ]
        for task, old, is_deleted in history.task_changes:
            if old is not None and not is_desired(task) and is_desired(old):
                self._add_possible_predecessor(old)
            if task.id not in self._pending:
                continue
            if is_deleted or not is_desired(task):
                self._pop_pending_replacement(task.id)
            elif task.desired_state > TaskState.READY:
                self._check_start_time(task, self._pop_pending_replacement(task.id))

    def _pop_pending_replacement(self, task_id: str) -> Replacement:
        """Remove and return a pending replacement."""
        replacement = self._pending.pop(task_id)
        slot = get_slot_key(replacement.new)
        self._by_slot[slot].remove(replacement)
        if not self._by_slot[slot]:
            del self._by_slot[slot]
        return replacement

    def _add_possible_predecessor(self, stopped_task: Task) -> None:
        """Record that the pending replacements in a stopped task's slot may wait for that task.

        If an update keeps a waiting task, that task waits for the last task that the update stops
        instead of its original predecessor.
        """
        for replacement in self._by_slot.get(get_slot_key(stopped_task), ()):
            if replacement.awaited:
                replacement.awaited = [*replacement.awaited, stopped_task]

    def _check_start_time(self, task: Task, replacement: Replacement) -> None:
        history = self._history
        same_leader = replacement.leadership == history.leadership
        self.checked += 1
        # clocks may jump and commits take time, so all measurements must agree
        started_at = replacement.new.meta.created_at
        delay = replacement.delay
        if not same_leader:  # a new leader counts the waiting task's delay from its last status
            started_at = min(started_at, task.status.applied_at or task.status.timestamp)
            delay = min(delay, get_restart_delay(task))
        waited = max(history.now - replacement.since, task.meta.updated_at - started_at)
        service = history.services.get(task.service_id)
        if (
            service is not None
            and not is_updating(service)
            and waited < compute_min_timer_delay(delay)
        ):
            message = f"started after {waited / 1e9:.1f} s; its restart delay is {delay / 1e9:g} s"
            self.fail(f"{describe(task)} {message}")
        if not same_leader:
            return
        is_predecessor_running = bool(replacement.awaited) and all(
            self._is_still_running(old) for old in replacement.awaited
        )
        if waited < compute_min_timer_delay(TIME_LIMIT) and is_predecessor_running:
            self.fail(f"{describe(task)} started while its predecessor was still running")

    def _is_still_running(self, old_task: Task) -> bool:
        task = self._history.tasks.get(old_task.id)
        return task is not None and task.status.state <= TaskState.RUNNING


class RestartsFollowPolicy(HistoryInvariant):
    """A slot is restarted only as often as the restart policy's condition and limit allow."""

    rule = "restarts follow the restart policy"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._restarts: dict[SlotKey, tuple[int | None, list[Instant]]] = {}
        """Slot → spec version, and the times of its restarts."""
        self._elections = 0

    def _discard_unrecoverable_restart_counts(self) -> None:
        """Discard the restart counts that a new leader doesn't recover.

        A new leader considers only a slot's highest spec version, even after a rollback (swarmkit
        manager/orchestrator/taskinit, CheckTasks). It counts the stored tasks of that version, of
        which the reaper may have deleted one in favor of an older task that ended later.
        """
        stored = Counter[tuple[SlotKey, int | None]]()
        for task in (*self._history.tasks.values(), *self._history.deleted):
            recorded = self._restarts.get(get_slot_key(task))
            if recorded is not None and (task.spec_version or 0) > (recorded[0] or 0):
                del self._restarts[get_slot_key(task)]
            stored[get_slot_key(task), task.spec_version] += task not in self._history.created
        for slot, (version, times) in self._restarts.items():
            recovered = max(0, stored[slot, version] - 1)  # The first task isn't a restart.
            del times[: max(0, len(times) - recovered)]

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        if self._elections != self._history.elections():
            self._elections = self._history.elections()
            self._discard_unrecoverable_restart_counts()
        _discard_slots_of_removed_services(self._restarts, self._history.other_changes)
        for new, replaced in find_replacements(self._history):
            policy = new.spec.restart
            service = self._history.services.get(new.service_id)
            if policy is None or service is None:
                continue
            if service.job is not None and new.desired_state != TaskState.READY:
                continue  # a job reuses the slots of tasks that were shut down: no restart
            key = get_slot_key(new)
            if key in self._restarts and self._restarts[key][0] != new.spec_version:
                del self._restarts[key]  # a rollback may restore the version, but not the count
            if is_updating(service) or len(replaced) != 1:
                continue
            (old,) = replaced
            if old.spec_version == new.spec_version and not _should_restart(old):
                self.fail(f"{describe(new)} was created although the restart policy forbids it")
            # Swarm records the restarts of global jobs under a key that it never finds again
            if policy.max_attempts and not isinstance(service.spec.mode, GlobalJob):
                self._check_restart_limit(new, old, policy)

    def _check_restart_limit(self, new_task: Task, old_task: Task, policy: RestartPolicy) -> None:
        self.checked += 1
        key = get_slot_key(new_task)
        version = new_task.spec_version
        _, times = self._restarts.get(key, (version, []))
        if old_task.spec_version == version:  # the first task of a version isn't a restart
            ended = old_task.status.applied_at or old_task.status.timestamp
            window = policy.window or 0
            counted = [at for at in times if not window or ended - window < at < ended]
            if len(counted) >= policy.max_attempts:
                message = f"is restart number {len(counted) + 1} of its slot"
                message += f", but max_attempts is {policy.max_attempts}"
                self.fail(f"{describe(new_task)} {message}")
            times = [*times, new_task.meta.created_at]
        self._restarts[key] = (version, times)


class EndedTasksAreRestarted(HistoryInvariant):
    """An ended task of a replicated service is replaced if the restart policy requires it.

    The entry that shuts the task down must also create its replacement.
    """

    rule = "ended tasks are restarted"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._created: dict[SlotKey, list[tuple[Instant, Instant]]] = {}
        """Slot → creation times of its tasks, as (simulation time, leader's wall time) pairs.

        Only tasks whose policy has `max_attempts` are recorded.
        """

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        _discard_slots_of_removed_services(self._created, history.other_changes)
        for task, old, is_deleted in history.task_changes:
            if old is None:
                if not is_deleted and task.spec.restart and task.spec.restart.max_attempts:
                    new = history.now, task.meta.created_at
                    self._created.setdefault(get_slot_key(task), []).append(new)
            elif (
                task.desired_state != old.desired_state
                and task.desired_state == TaskState.SHUTDOWN
                and is_desired(old)
                and old.status.state > TaskState.RUNNING
            ):
                self._check_task_replaced(task)

    def _check_task_replaced(self, task: Task) -> None:
        service = self._history.services.get(task.service_id)
        if service is None or not isinstance(service.spec.mode, Replicated):
            return
        self.checked += 1
        slot = self._history.get_slot_tasks(get_slot_key(task))
        must_restart = _should_restart(task) and self._has_restart_attempts_left(task)
        if must_restart and not any(map(is_desired, slot)):
            state = STATE_NAMES[task.status.state]
            self.fail(f"{describe(task)} ended as {state}, but no replacement was created")

    def _has_restart_attempts_left(self, ended_task: Task) -> bool:
        """Return True if the restart policy is certain to allow another restart.

        This counts every task of the slot that was created within the window by either clock. Like
        Swarm, it also counts all tasks after the first such task, because the leader's clock may
        have been set back since.
        """
        policy = ended_task.spec.restart
        if policy is None or not policy.max_attempts:
            return True
        ended_at = ended_task.status.applied_at or ended_task.status.timestamp
        window = policy.window or self._history.now + ended_at
        created = self._created.get(get_slot_key(ended_task), [])
        recent = dropwhile(
            lambda new: self._history.now - new[0] > window and ended_at - new[1] > window,
            created,
        )
        return len(list(recent)) < policy.max_attempts


def _discard_slots_of_removed_services(
    by_slot: dict[SlotKey, T], changes: Sequence[Change]
) -> None:
    """Delete from `by_slot` the slots of the services that these changes remove."""
    for change in changes:
        if isinstance(change, Deleted) and isinstance(change.object, Service):
            for slot in [slot for slot in by_slot if slot[0] == change.object.id]:
                del by_slot[slot]


def _should_restart(ended_task: Task) -> bool:
    """Return True if a terminated task's restart condition requires a restart.

    The policy's `max_attempts` is not considered.
    """
    policy = ended_task.spec.restart
    if policy is None:
        return True
    if policy.condition == RestartCondition.NONE:
        return False
    return policy.condition == RestartCondition.ANY or ended_task.status.state != TaskState.COMPLETE


class NoReplacementWithoutReason(HistoryInvariant):
    """A healthy task is replaced only if its spec, ports or placement constraints require it.

    Managers reject a running task only if its node or volume has become unsuitable.
    """

    rule = "tasks are not replaced without reason"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._update_starts: dict[str, Instant] = {}
        """Service id → start of the update that may still be in progress."""
        self._unassigned: dict[str, frozenset[str]] = {}
        """Service id → its tasks that had no node when the update started."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            item = change.object
            if type(item) is Service:
                self._track_update(item, is_deleted=isinstance(change, Deleted))
            elif type(item) is Task and type(change) is Created:
                self._check_replacement_justified(item)
        for task, old, _ in self._history.task_changes:
            if old is None or task.status.state != TaskState.REJECTED:
                continue
            # nodes reject only tasks that they haven't started
            if TaskState.STARTING <= old.status.state <= TaskState.RUNNING:
                self._check_rejected_task(task)

    def _check_rejected_task(self, task: Task) -> None:
        """Report a violation if a running task was rejected although its node is still eligible."""
        history = self._history
        node = history.nodes.get(task.node_id)
        service = history.services.get(task.service_id)
        if node is None or node.description is None or task.volumes:
            return
        placement = task.spec.placement if service is None else service.spec.task.placement
        if find_unmet_constraint(placement.constraints, node) is not None:
            return
        # ended tasks count as long as they were meant to run
        node_tasks = [other for other in history.get_all_node_tasks(node.id) if is_desired(other)]
        if any(other.generic for other in node_tasks):
            return  # Docker 20.10 rejects tasks with named resources that the node still has
        self.checked += 1
        if has_capacity_for(node.description, node_tasks):
            self.fail(f"{describe(task)} was rejected, although {node.name} is still eligible")

    def _track_update(self, service: Service, *, is_deleted: bool) -> None:
        """Record the start or the end of a service's update.

        A missing status doesn't end the update, because writing an unchanged spec clears the status
        of an update in progress.
        """
        status = service.update_status
        if status is not None and is_updating(service) and not is_deleted:
            began = status.started_at or 0
            if self._update_starts.get(service.id) != began:
                self._update_starts[service.id] = began
                waiting = (
                    task.id
                    for task in self._history.get_service_tasks(service.id)
                    if not task.node_id
                )
                self._unassigned[service.id] = frozenset(waiting)
        elif status is not None or is_deleted:
            self._update_starts.pop(service.id, None)
            self._unassigned.pop(service.id, None)

    def _check_replacement_justified(self, new_task: Task) -> None:
        history = self._history
        live_tasks = [task for task in history.get_slot_siblings(new_task) if is_desired(task)]
        if len(live_tasks) != 1 or live_tasks[0].status.state != TaskState.RUNNING:
            return
        (old,) = live_tasks
        if new_task.slot and new_task.node_id not in ("", old.node_id):
            return  # Only `copy` moves a replica to a chosen node, before time 0.
        if old.job_iteration != new_task.job_iteration:
            return  # a changed job starts a new iteration
        node = history.nodes.get(old.node_id)
        if node is None or not history.is_stably_available(old.node_id):
            return
        began = self._update_starts.get(new_task.service_id)
        if began is not None and (
            old.meta.created_at >= began or old.id in self._unassigned[new_task.service_id]
        ):
            # An updater works on a snapshot of the slots from its start. It thus also replaces
            # tasks that were created since (start-first), and tasks that had no node at that time.
            return
        self.checked += 1
        placement = new_task.spec.placement
        is_same_spec = replace(old.spec, placement=placement) == new_task.spec
        is_same_spec = is_same_spec and old.endpoint_spec == new_task.endpoint_spec
        if is_same_spec and find_unmet_constraint(placement.constraints, node) is None:
            self.fail(f"{describe(new_task)} replaced a healthy task with an identical spec")
