"""Checks that services have the desired tasks, that delayed tasks start, and that others end.

    services have the desired tasks   replicated: a live task in each slot; global: one on each node
                                      that is up, active and meets the constraints; jobs: tasks of
                                      the present iteration only
    delayed tasks are started         after the delay, when the predecessor has stopped
    ended tasks are reaped            tasks that should stop do stop; those marked for removal are
                                      deleted, and so are the tasks of a removed service

A task is live if it is desired to run, whatever its state is.

Invariants:
    I1. Work is O(changed). A whole service or node is checked `TIME_LIMIT` after it has changed or
        lost a task.

Source: swarmkit manager/orchestrator (replicated, global, restart, taskreaper, service.go).
Not here: tasks that start too early (`replacement.py`), pending tasks (`placement.py`), the history
limit (`orchestration.py`), tasks that nodes remember (`nodes.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    SlotKey,
    is_desired,
    is_up_and_undrained,
    occupies_node,
    slot_of,
    wait_of_slow_clock,
)
from simswarm.check.swarm.placement import first_unmet
from simswarm.check.swarm.replacement import is_lost, is_updating, restart_delay
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.model.objects import STATE_NAMES, Node, NodeState, Service, Task, TaskState
from simswarm.swarm.model.specs import (
    Availability,
    Global,
    Replicated,
    ReplicatedJob,
    RestartCondition,
    TaskSpec,
)
from simswarm.swarm.store import Change, Deleted

OLD_TASK_TIMEOUT: Duration = MINUTE
"""The longest time that a start waits for the end of the previous task."""
TIME_LIMIT: Duration = 5 * SECOND
"""Longer than orchestrators and the reaper need for the tasks of a large service."""
STOP = "stop "
"""Prefix of the key of a deadline for the end of a task; other keys are for its deletion."""
TIME_TO_STOP: Duration = MINUTE
"""Longer than a node needs to stop a container and report it, even if it loses its session. The
container's stop grace period comes on top."""


class ServicesHaveDesiredTasks(HistoryInvariant):
    """A service has a live task in each slot, or on each eligible node. After a new iteration of a
    job, only new tasks run."""

    rule = "services have the desired tasks"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._leadership = 0
        self._inherited: dict[str, None] = {}
        """Nodes that were unavailable when the leader was elected, and still are."""
        self._deleted: dict[SlotKey, None] = {}
        """Slots of global services that lost a live task. Swarm creates a new one only when the
        service or the node changes."""
        self._abandoned: dict[SlotKey, None] = {}
        """Slots without live task whose last one wasn't to be restarted. Swarm fills them when an
        update reaches them, which may be paused before."""
        self._global: dict[str, Service] = {}
        """The global services."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Schedule checks for the services and nodes that have changed."""
        deadlines = self._history.deadlines
        if self._leadership != self._history.leadership:
            self._on_new_leader()
        for task, old, is_deleted in self._history.task_changes:
            if old is None and not is_deleted:
                self._abandoned.pop(slot_of(task), None)
            elif not always_restarts(task.spec):
                self._note_if_abandoned(slot_of(task))
        for change in changes:
            item = change.object
            if type(item) is Task:
                if item.slot and not is_desired(item):
                    deadlines.expect(self, item.service_id, TIME_LIMIT)
                elif type(change) is Deleted:
                    if item.slot:  # a check that is due now would come before the new task
                        deadlines.cancel(self, item.service_id)
                        deadlines.expect(self, item.service_id, TIME_LIMIT)
                    else:
                        self._deleted[slot_of(item)] = None
            elif type(item) is Service or type(item) is Node:
                if type(item) is Node and is_up_and_undrained(item):
                    self._inherited.pop(item.id, None)
                elif type(item) is Service:
                    self._follow(item, gone=type(change) is Deleted)
                deadlines.cancel(self, item.id)
                deadlines.expect(self, item.id, TIME_LIMIT)
                for slot in [slot for slot in self._deleted if item.id in slot]:
                    del self._deleted[slot]
                if isinstance(change, Deleted):
                    for slot in [slot for slot in self._abandoned if item.id in slot]:
                        del self._abandoned[slot]

    def _follow(self, service: Service, *, gone: bool) -> None:
        if gone or type(service.spec.mode) is not Global:
            self._global.pop(service.id, None)
        else:
            self._global[service.id] = service

    def _note_if_abandoned(self, slot: SlotKey) -> None:
        """Note if a slot has lost its last live task."""
        if not any(map(is_desired, self._history.tasks_in(slot))):
            self._abandoned[slot] = None

    def _on_new_leader(self) -> None:
        """Schedule checks for all jobs: a new leader reconciles them, too."""
        history = self._history
        self._leadership = history.leadership
        for service in history.services.values():
            if service.job is not None:
                history.deadlines.expect(self, service.id, TIME_LIMIT)
        # the leader may have updated the status of its nodes by now
        self._inherited = {
            id: None
            for id, node in history.nodes.items()
            if not is_up_and_undrained(node) and not is_up_and_undrained(history.earlier[id][0])
        }

    def on_deadline(self, key: str) -> None:
        """Check a service, or all global services on a node."""
        history = self._history
        service, node = history.services.get(key), history.nodes.get(key)
        if service is not None:
            if isinstance(service.spec.mode, Replicated):
                self._check_replicas(service, service.spec.mode.replicas)
            elif service.job is not None:
                self._check_job(service, service.job.iteration)
            elif key in self._global:
                for each in history.nodes.values():
                    self._check_global(service, each)
        elif node is not None:
            for service in self._global.values():
                self._check_global(service, node)

    def _check_replicas(self, service: Service, replicas: int) -> None:
        """Check the number of live tasks of a replicated service."""
        self.checked += 1
        live = {task.slot for task in self._history.tasks_of(service.id) if is_desired(task)}
        abandoned = {slot for id, slot, _ in self._abandoned if id == service.id}
        too_few = len(live | abandoned) < replicas
        too_few = too_few and always_restarts(service.spec.task) and not is_updating(service)
        if too_few or len(live) > replicas:
            self.fail(f"{service.spec.name} has {len(live)} live tasks instead of {replicas}")

    def _check_job(self, job: Service, iteration: int) -> None:
        """Check the tasks of a job, of the present iteration and of earlier ones. Swarm compares a
        global job with the nodes only when the job or the leader changes."""
        self.checked += 1
        history, mode, current = self._history, job.spec.mode, list[Task]()
        for task in history.tasks_of(job.id):
            if not is_desired(task):
                continue
            if task.job_iteration == iteration:
                current.append(task)
            elif task.status.state <= TaskState.RUNNING:
                self.fail(f"{describe(task)} still runs, but its job has a new iteration")
        if isinstance(mode, ReplicatedJob):
            if not always_restarts(job.spec.task):
                return
            least = min(mode.max_concurrent, mode.total_completions)
            if len(current) < least:
                message = f"job {job.spec.name} has {len(current)} tasks instead of {least} at once"
                self.fail(message)
            return
        there = {task.node_id: task for task in current}
        for node in history.nodes.values():
            is_old = node.meta.version < job.meta.version
            if first_unmet(job.spec.task.placement.constraints, node) is not None:
                continue
            present = there.get(node.id)
            if present is None:
                is_fit = (
                    node.status.state == NodeState.READY
                    and node.spec.availability == Availability.ACTIVE
                )
                if is_old and is_fit and always_restarts(job.spec.task):
                    self.fail(f"job {job.spec.name} has no task on {node.name}")
            elif (
                occupies_node(present)
                and (is_old or node.id in self._inherited)
                and not is_up_and_undrained(node)
            ):
                self.fail(f"{describe(present)} stays on {node.name}, which is down or drained")

    def _check_global(self, service: Service, node: Node) -> None:
        """Check a global service on one node."""
        history = self._history
        if (
            not always_restarts(service.spec.task)
            or not is_up_and_undrained(node)
            or node.spec.availability != Availability.ACTIVE
            or first_unmet(service.spec.task.placement.constraints, node) is not None
            or any(history.deadlines.expects(self, other.id) for other in (service, node))
            or (service.id, 0, node.id) in self._deleted
            or (service.id, 0, node.id) in self._abandoned
        ):
            return
        self.checked += 1
        there = history.tasks_in((service.id, 0, node.id))
        if not any(map(is_desired, there)):
            self.fail(f"{service.spec.name} has no live task on {node.name}")


def always_restarts(spec: TaskSpec) -> bool:
    """Return True if every ended task of this spec is replaced."""
    policy = spec.restart
    return policy is None or (policy.condition == RestartCondition.ANY and policy.max_attempts == 0)


@dataclass(slots=True)
class _Wait:
    """A task that waits for its start."""

    awaited: list[str]
    """Tasks in its slot that must stop first."""
    since: Instant
    leadership: int
    """The number of the election whose winner began the wait."""
    lost: list[str]
    """Those of `awaited` that had no node when an update began, or one that was down already when
    it came to them. Swarm only watches for changes of the node that it knew, so it waits until
    `OLD_TASK_TIMEOUT` (swarmkit updater.go, removeOldTasks; restart.go, DelayStart)."""
    was_free: bool = False
    """True if nothing prevented its start at the last check."""


class DelayedTasksAreStarted(HistoryInvariant):
    """A delayed task starts when nothing prevents it any more."""

    rule = "delayed tasks are started"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._waits: dict[str, _Wait] = {}
        self._placed_late: set[str] = set()
        """The tasks that got their node when an update may have read their slot already."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        waits, history = self._waits, self._history
        for task, old, is_deleted in history.task_changes:
            if is_deleted:
                self._placed_late.discard(task.id)
            elif old is not None and task.node_id != old.node_id and self._needs_update(task):
                self._placed_late.add(task.id)
            if task.desired_state == TaskState.READY and not is_deleted:
                if task.id not in waits:
                    waits[task.id] = self._new_wait(task)
                    self._expect(task)
                continue
            if waits and waits.pop(task.id, None) is not None:
                history.deadlines.cancel(self, task.id)
            if waits and old is not None and not is_desired(task) and is_desired(old):
                self._await(task)

    def _needs_update(self, task: Task) -> bool:
        """Return True if a task has an earlier spec, or shares its slot with a live one."""
        service = self._history.services.get(task.service_id)
        is_outdated = service is not None and service.spec_version != task.spec_version
        return is_outdated or any(map(is_desired, self._history.slot_siblings(task)))

    def _has_unwatched_node(self, task: Task) -> bool:
        """Return True if an update that stops a task now won't notice the loss of its node."""
        return not task.node_id or task.id in self._placed_late or is_lost(self._history, task)

    def _new_wait(self, task: Task) -> _Wait:
        history = self._history
        running = [
            other
            for other in history.tasks_in(slot_of(task))
            if other.id != task.id and other.status.state <= TaskState.RUNNING
        ]
        lost = [
            other.id
            for other in running
            if other.spec_version != task.spec_version and self._has_unwatched_node(other)
        ]
        return _Wait([other.id for other in running], history.now, history.leadership, lost)

    def _await(self, stopped: Task) -> None:
        """Let a waiting task of the same slot wait for the end of this one, too. An update that
        keeps the waiting task shuts the others down first. If one of them had no node, its end is
        never seen, and the waiting task starts after `OLD_TASK_TIMEOUT`."""
        for task in self._history.tasks_in(slot_of(stopped)):
            wait = self._waits.get(task.id)
            if wait is not None and stopped.status.state <= TaskState.RUNNING:
                wait.awaited.append(stopped.id)
                wait.since = self._history.now
                if self._has_unwatched_node(stopped):
                    wait.lost.append(stopped.id)

    def _expect(self, task: Task) -> None:
        """Schedule a check for the end of the task's delay, or of its predecessor's if that is
        longer."""
        delay = max(restart_delay(other) for other in self._history.tasks_in(slot_of(task)))
        self._history.deadlines.expect(self, task.id, wait_of_slow_clock(delay) + TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Report a task that still waits. Its predecessor may have stopped a moment ago, so the
        task is late only if its start was already possible at the last check."""
        history, wait = self._history, self._waits[key]
        task = history.tasks[key]
        has_failed = task.status.state > TaskState.COMPLETE
        if has_failed and task.job_iteration is not None and history.elections() != wait.leadership:
            return  # a new leader doesn't resume its start; other services replace such a task
        is_over = history.now - wait.since > wait_of_slow_clock(OLD_TASK_TIMEOUT)
        is_free = is_over or all(self._ended(other, wait) for other in wait.awaited)
        if is_free and wait.was_free:
            self.checked += 1
            self.fail(f"{describe(task)} has still not started")
        else:
            wait.was_free = is_free
            self._expect(task)

    def _ended(self, task_id: str, wait: _Wait) -> bool:
        """Return True if a task has stopped or its node is lost. Swarm doesn't notice the deletion
        of a task here."""
        task = self._history.tasks.get(task_id)
        return task is not None and (
            task.status.state > TaskState.RUNNING
            or (is_lost(self._history, task) and task_id not in wait.lost)
        )


class EndedTasksAreReaped(HistoryInvariant):
    """Tasks marked for removal are deleted, and so are the tasks of a removed service."""

    rule = "ended tasks are reaped"

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Schedule checks for tasks that should stop or be deleted, and for removed services."""
        deadlines = self._history.deadlines
        for task, _, is_deleted in self._history.task_changes:
            if is_desired(task):
                continue
            if is_deleted:
                deadlines.cancel(self, task.id)
                deadlines.cancel(self, STOP + task.id)
            elif _is_deletable(task):
                deadlines.expect(self, task.id, TIME_LIMIT)
            elif occupies_node(task):
                self._expect_end(task)
            else:
                deadlines.cancel(self, STOP + task.id)
        for change in self._history.other_changes:
            item = change.object
            if type(item) is Service and isinstance(change, Deleted) and item.job is None:
                # Docker 20.10 keeps the tasks of removed jobs
                deadlines.expect(self, item.id, TIME_LIMIT)

    def _expect_end(self, task: Task) -> None:
        grace = task.spec.container.stop_grace or 0
        self._history.deadlines.expect(self, STOP + task.id, TIME_TO_STOP + grace)

    def _check_stopped(self, task: Task | None) -> None:
        """Report a task that was told to stop and still runs, if its node and the leader were able
        to work."""
        history = self._history
        if task is None or not occupies_node(task):
            return
        node = history.nodes.get(task.node_id)
        if node is None:
            return
        since = max(history.earlier[node.id][1], history.stalled_until)
        if node.status.state != NodeState.READY or history.now - since < TIME_TO_STOP:
            self._expect_end(task)
            return
        self.checked += 1
        self.fail(f"{describe(task)} was told to stop but still runs")

    def on_deadline(self, key: str) -> None:
        """Report a task that should be deleted by now, or tasks of a removed service."""
        if key.startswith(STOP):
            self._check_stopped(self._history.tasks.get(key.removeprefix(STOP)))
            return
        self.checked += 1
        task = self._history.tasks.get(key)
        if task is not None:
            state = STATE_NAMES[task.status.state]
            self.fail(f"{describe(task)} is {state} and marked for removal, but is not deleted")
        for task in self._history.tasks_of(key):
            if task.desired_state < TaskState.REMOVE:
                self.fail(f"{describe(task)} is not removed, but its service was")


def _is_deletable(task: Task) -> bool:
    """Return True if a task is marked for removal and no node uses it."""
    state = task.status.state
    return task.desired_state == TaskState.REMOVE and (
        state < TaskState.ASSIGNED or state >= TaskState.COMPLETE
    )
