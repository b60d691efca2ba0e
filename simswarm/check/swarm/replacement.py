"""Checks when tasks are replaced: for a reason, always if needed, not too often and not too early.

    a task fails        → it is shut down; a replacement (READY) starts after the restart delay
    a task is outdated  → it is shut down; a replacement starts when the old task has stopped, after
                          a minute, or when its node is lost; with start-first it starts at once

A replacement is created in the same entry that shuts its predecessor down. A new leader respects
the delay but no longer waits for the old task's end, as in swarmkit.

Invariants:
    I1. A task that is new or shut down costs a look at its slot. Only a changed node, a rejected
        task and the start of an update cost more: a look at all waiting replacements, at the node's
        tasks, and at the service's.

Source: swarmkit manager/orchestrator/restart/restart.go, update/updater.go.
Not here: the number of tasks in a slot (`tasks.py`), parallelism of updates (`updates.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import dropwhile
from typing import TypeVar

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    SlotKey,
    is_desired,
    is_up_and_undrained,
    slot_of,
    wait_of_fast_clock,
)
from simswarm.check.swarm.placement import first_unmet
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
    """A new task, and the tasks of its slot that the same entry shuts down."""

    def __init__(self, new: Task, old: Sequence[Task], history: CommittedHistory) -> None:
        self.new = new
        self.awaited = [task for task in old if not is_lost(history, task)]
        """The old tasks that must stop first. Swarm doesn't wait for tasks on a lost node."""
        self.since: Instant = history.now
        self.leadership = history.leadership
        others = (task for task in history.tasks_in(slot_of(new)) if task.id != new.id)
        crowded = any(is_desired(task) for task in others)
        # An updater starts its tasks at once, even if the update is over when they are written:
        # tasks of another spec and, in a slot with several tasks, the one that it keeps.
        updated = any(task.spec != new.spec for task in old)
        self.delay = 0 if crowded or updated else _delay(history, old[0])


def is_lost(history: CommittedHistory, task: Task) -> bool:
    """Return True if a task's node is down or gone, so that Swarm doesn't wait for its end."""
    node = history.nodes.get(task.node_id)
    return bool(task.node_id) and (node is None or node.status.state == NodeState.DOWN)


def _delay(history: CommittedHistory, old: Task) -> Duration:
    """Return the restart delay after the end of a task: 0 if its node is drained, or if the task
    was stopped on a node that is still up."""
    node = history.nodes.get(old.node_id)
    lost = bool(old.node_id) and not is_up_and_undrained(node)
    drained = node is not None and node.spec.availability == Availability.DRAIN
    if drained or not (lost or old.status.state > TaskState.RUNNING):
        return 0
    return restart_delay(old)


def restart_delay(task: Task) -> Duration:
    """Return the delay of a task's restart policy."""
    policy = task.spec.restart
    return DEFAULT_DELAY if policy is None or policy.delay is None else policy.delay


def replacements(history: CommittedHistory) -> list[tuple[Task, list[Task]]]:
    """Return the new tasks of this entry that replace others, each with the old tasks before this
    entry."""
    if not history.stopped:
        return []
    ended: dict[SlotKey, list[Task]] = {}
    for _, old in history.stopped:
        ended.setdefault(slot_of(old), []).append(old)
    return [(new, ended[slot_of(new)]) for new in history.created if slot_of(new) in ended]


class ReplacementsDoNotStartEarly(HistoryInvariant):
    """A replacement starts after the restart delay, when its predecessor has stopped."""

    rule = "replacements do not start early"
    watched_kinds = (Task, Node)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._pending: dict[str, Replacement] = {}
        self._by_slot: dict[SlotKey, list[Replacement]] = {}
        """The same replacements, by slot."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Remember waiting replacements; check those that start."""
        history = self._history
        for new, replaced in replacements(history):
            if new.desired_state == TaskState.READY:
                replacement = self._pending[new.id] = Replacement(new, replaced, history)
                self._by_slot.setdefault(slot_of(new), []).append(replacement)
        if not self._pending:
            return
        if any(type(change.object) is Node for change in history.other_changes):
            for replacement in self._pending.values():
                replacement.awaited = [
                    old for old in replacement.awaited if not is_lost(history, old)
                ]
        for task, old, is_deleted in history.task_changes:
            if old is not None and not is_desired(task) and is_desired(old):
                self._await_also(old)
            if task.id not in self._pending:
                continue
            if is_deleted or not is_desired(task):
                self._take(task.id)
            elif task.desired_state > TaskState.READY:
                self._check(task, self._take(task.id))

    def _take(self, task_id: str) -> Replacement:
        """Forget a waiting replacement and return it."""
        replacement = self._pending.pop(task_id)
        slot = slot_of(replacement.new)
        self._by_slot[slot].remove(replacement)
        if not self._by_slot[slot]:
            del self._by_slot[slot]
        return replacement

    def _await_also(self, old: Task) -> None:
        """Allow the waiting task of a slot to start after `old` too: if an update keeps the waiting
        task, the last task that the update stops takes its predecessor's place."""
        for replacement in self._by_slot.get(slot_of(old), ()):
            if replacement.awaited:
                replacement.awaited = [*replacement.awaited, old]

    def _check(self, task: Task, replacement: Replacement) -> None:
        history = self._history
        same_leader = replacement.leadership == history.leadership
        self.checked += 1
        # clocks may jump and commits take time, so all measurements must agree
        begun, delay = replacement.new.meta.created_at, replacement.delay
        if not same_leader:  # a new leader counts the waiting task's delay from its last status
            begun = min(begun, task.status.applied_at or task.status.timestamp)
            delay = min(delay, restart_delay(task))
        waited = max(history.now - replacement.since, task.meta.updated_at - begun)
        service = history.services.get(task.service_id)
        if service is not None and not is_updating(service) and waited < wait_of_fast_clock(delay):
            message = f"starts {waited / 1e9:.1f} s into its restart delay of {delay / 1e9:g} s"
            self.fail(f"{describe(task)} {message}")
        if not same_leader:
            return
        runs_on = bool(replacement.awaited) and all(
            self._still_runs(old) for old in replacement.awaited
        )
        if waited < wait_of_fast_clock(TIME_LIMIT) and runs_on:
            self.fail(f"{describe(task)} starts while its predecessor is still running")

    def _still_runs(self, old: Task) -> bool:
        task = self._history.tasks.get(old.id)
        return task is not None and task.status.state <= TaskState.RUNNING


class RestartsFollowPolicy(HistoryInvariant):
    """A slot is restarted no more often than its restart policy allows, and never with condition
    `none`."""

    rule = "restarts follow the restart policy"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._restarts: dict[SlotKey, tuple[int | None, list[Instant]]] = {}
        """Slot → spec version, and the times of its restarts."""
        self._elections = 0

    def _forget_rolled_back(self) -> None:
        """Forget the counts that a new leader doesn't recover. It looks only at a slot's highest
        version, even after a rollback (swarmkit manager/orchestrator/taskinit, CheckTasks)."""
        for task in (*self._history.tasks.values(), *self._history.deleted):
            known = self._restarts.get(slot_of(task))
            if known is not None and (task.spec_version or 0) > (known[0] or 0):
                del self._restarts[slot_of(task)]

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        if self._elections != self._history.elections():
            self._elections = self._history.elections()
            self._forget_rolled_back()
        _forget_removed(self._restarts, self._history.other_changes)
        for new, replaced in replacements(self._history):
            policy = new.spec.restart
            service = self._history.services.get(new.service_id)
            if policy is None or service is None:
                continue
            if service.job is not None and new.desired_state != TaskState.READY:
                continue  # a job reuses the slots of tasks that were shut down: no restart
            key = slot_of(new)
            if key in self._restarts and self._restarts[key][0] != new.spec_version:
                del self._restarts[key]  # a rollback may restore the version, but not the count
            if is_updating(service) or len(replaced) != 1:
                continue
            (old,) = replaced
            if old.spec_version == new.spec_version and not _should_restart(old):
                self.fail(f"{describe(new)} replaces a task that its policy doesn't restart")
            # Swarm records the restarts of global jobs under a key that it never finds again
            if policy.max_attempts and not isinstance(service.spec.mode, GlobalJob):
                self._check(new, old, policy)

    def _check(self, new: Task, old: Task, policy: RestartPolicy) -> None:
        self.checked += 1
        key, version = slot_of(new), new.spec_version
        known, times = self._restarts.get(key, (version, []))
        if known != version:
            times = []
        if old.spec_version == version:  # the first task of a version isn't a restart
            ended = old.status.applied_at or old.status.timestamp
            window = policy.window or 0
            counted = [at for at in times if not window or ended - window < at < ended]
            if len(counted) >= policy.max_attempts:
                message = f"is restart {len(counted) + 1} of its slot"
                message += f" (max_attempts {policy.max_attempts})"
                self.fail(f"{describe(new)} {message}")
            times = [*times, new.meta.created_at]
        self._restarts[key] = (version, times)


class EndedTasksAreRestarted(HistoryInvariant):
    """The entry that shuts down an ended task of a replicated service also creates its replacement,
    unless the restart policy forbids it."""

    rule = "ended tasks are restarted"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._created: dict[SlotKey, list[tuple[Instant, Instant]]] = {}
        """For policies with `max_attempts`: when each task was created, by the simulation's and the
        leader's clock."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        _forget_removed(self._created, history.other_changes)
        for task, old, is_deleted in history.task_changes:
            if old is None:
                if not is_deleted and task.spec.restart and task.spec.restart.max_attempts:
                    new = history.now, task.meta.created_at
                    self._created.setdefault(slot_of(task), []).append(new)
            elif (
                task.desired_state != old.desired_state
                and task.desired_state == TaskState.SHUTDOWN
                and is_desired(old)
                and old.status.state > TaskState.RUNNING
            ):
                self._check(task)

    def _check(self, task: Task) -> None:
        service = self._history.services.get(task.service_id)
        if service is None or not isinstance(service.spec.mode, Replicated):
            return
        self.checked += 1
        slot = self._history.tasks_in(slot_of(task))
        must_restart = _should_restart(task) and self._has_attempts(task)
        if must_restart and not any(map(is_desired, slot)):
            state = STATE_NAMES[task.status.state]
            self.fail(f"{describe(task)} is {state}, and is not replaced")

    def _has_attempts(self, ended: Task) -> bool:
        """Return True if the policy surely allows another restart: count every task of the slot
        that was created within the window by any clock. Swarm looks for the first such task and
        counts all later ones, too: the leader's clock may have been set back since."""
        policy = ended.spec.restart
        if policy is None or not policy.max_attempts:
            return True
        stamped = ended.status.applied_at or ended.status.timestamp
        window = policy.window or self._history.now + stamped
        created = self._created.get(slot_of(ended), [])
        recent = dropwhile(
            lambda new: self._history.now - new[0] > window and stamped - new[1] > window,
            created,
        )
        return len(list(recent)) < policy.max_attempts


def _forget_removed(by_slot: dict[SlotKey, T], changes: Sequence[Change]) -> None:
    """Forget the slots of services that this entry removes."""
    for change in changes:
        if isinstance(change, Deleted) and isinstance(change.object, Service):
            for slot in [slot for slot in by_slot if slot[0] == change.object.id]:
                del by_slot[slot]


def _should_restart(ended: Task) -> bool:
    """Return True if the policy asks for a restart, provided that an attempt is left."""
    policy = ended.spec.restart
    if policy is None:
        return True
    if policy.condition == RestartCondition.NONE:
        return False
    return policy.condition == RestartCondition.ANY or ended.status.state != TaskState.COMPLETE


class NoReplacementWithoutReason(HistoryInvariant):
    """A healthy task is replaced only if its spec or ports have changed, or if its node doesn't
    meet new constraints. Managers reject a task only if its node or volume has become
    unsuitable."""

    rule = "tasks are not replaced without reason"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._began: dict[str, Instant] = {}
        """Service id → start of the update that may still be in progress."""
        self._unassigned: dict[str, frozenset[str]] = {}
        """Service id → its tasks that had no node at that time."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            item = change.object
            if type(item) is Service:
                self._follow(item, gone=isinstance(change, Deleted))
            elif type(item) is Task and type(change) is Created:
                self._check(item)
        for task, old, _ in self._history.task_changes:
            if old is None or task.status.state != TaskState.REJECTED:
                continue
            # nodes reject only tasks that they haven't started
            if TaskState.STARTING <= old.status.state <= TaskState.RUNNING:
                self._check_rejected(task)

    def _check_rejected(self, task: Task) -> None:
        """Check whether a rejected task could have stayed on its node."""
        history = self._history
        node, service = history.nodes.get(task.node_id), history.services.get(task.service_id)
        if node is None or node.description is None or task.volumes:
            return
        placement = task.spec.placement if service is None else service.spec.task.placement
        if first_unmet(placement.constraints, node) is not None:
            return
        # ended tasks count as long as they were meant to run
        there = [other for other in history.all_tasks_on(node.id) if is_desired(other)]
        wanted, has = [other.spec.reservations for other in there], node.description.resources
        if any(other.generic for other in there):
            return  # Docker 20.10 rejects tasks with named resources that the node still has
        self.checked += 1
        if (
            sum(reserved.nano_cpus for reserved in wanted) <= has.nano_cpus
            and sum(reserved.memory_bytes for reserved in wanted) <= has.memory_bytes
        ):
            self.fail(f"{describe(task)} is rejected, though {node.name} is still suitable")

    def _follow(self, service: Service, *, gone: bool) -> None:
        """Note the start of an update. Writing an unchanged spec clears the status of an update in
        progress."""
        status = service.update_status
        if status is not None and is_updating(service) and not gone:
            began = status.started_at or 0
            if self._began.get(service.id) != began:
                self._began[service.id] = began
                waiting = (
                    task.id for task in self._history.tasks_of(service.id) if not task.node_id
                )
                self._unassigned[service.id] = frozenset(waiting)
        elif status is not None or gone:
            self._began.pop(service.id, None)
            self._unassigned.pop(service.id, None)

    def _check(self, new: Task) -> None:
        history = self._history
        wanted = [task for task in history.slot_siblings(new) if is_desired(task)]
        if len(wanted) != 1 or wanted[0].status.state != TaskState.RUNNING:
            return
        (old,) = wanted
        if old.job_iteration != new.job_iteration:
            return  # a changed job starts a new iteration
        node = history.nodes.get(old.node_id)
        if node is None or not history.was_up_for_a_while(old.node_id):
            return
        began = self._began.get(new.service_id)
        if began is not None and (
            old.meta.created_at >= began or old.id in self._unassigned[new.service_id]
        ):
            # An updater uses the slots as they were when it began. So it replaces again what others
            # have replaced since (start-first), and tasks that had no node when it began.
            return
        self.checked += 1
        placement = new.spec.placement
        same = replace(old.spec, placement=placement) == new.spec
        same = same and old.endpoint_spec == new.endpoint_spec
        if same and first_unmet(placement.constraints, node) is None:
            self.fail(f"{describe(new)} replaces a healthy task of the same spec")
