"""Checks what managers write about tasks and nodes.

    tasks never change node or spec          and start as NEW, for an existing service
    object versions only increase            from entry to entry
    running tasks are not deleted            while their slot is in use
    scale-down prefers unassigned tasks      then tasks on the most crowded nodes
    unavailable nodes lose their tasks       all when down, drained or removed, else those whose
                                             constraints the node no longer meets
    task history limit is respected          the oldest ended tasks of a slot are deleted
    down nodes missed their heartbeats       three of them, under the present leader
    certificates are renewed in batches      of at most 30 nodes

Invariants:
    I1. Work is O(changed), with a look at one slot for each new or deleted task.

Source: swarmkit design/task_model.md, manager/orchestrator/taskreaper, manager/dispatcher.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import NamedTuple

from simswarm.check.swarm.committed_history import (
    RACE_WINDOW,
    CommittedHistory,
    HistoryInvariant,
    SlotKey,
    is_desired,
    is_up_and_undrained,
    occupies_node,
    slot_of,
    wait_of_fast_clock,
)
from simswarm.check.swarm.placement import first_unmet
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Cluster,
    Issuance,
    Node,
    NodeState,
    Service,
    Task,
    TaskState,
)
from simswarm.swarm.model.specs import Availability, Replicated
from simswarm.swarm.store import Change, Created, Deleted, Updated

TIME_LIMIT: Duration = 5 * SECOND
"""Longer than any batch of changes takes."""
EPSILON: Duration = 500 * MILLISECOND
"""The dispatcher varies heartbeat periods at random by up to this much, as in swarmkit."""
MISSED_HEARTBEATS = 3
"""Number of heartbeat periods without a heartbeat after which a node is down."""
MAX_RENEWALS = 30
"""Source: swarmkit ca/reconciler.go IssuanceStateRotateMaxBatchSize."""


class TasksKeepNodeAndSpec(HistoryInvariant):
    """A task starts as NEW for an existing service, and keeps its node and spec."""

    rule = "tasks never change node or spec"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task, old, is_deleted in self._history.task_changes:
            if not is_deleted:
                self.checked += 1
                wrong = self._invalid_creation(task) if old is None else _invalid_change(task, old)
                if wrong:
                    self.fail(f"{describe(task)} {wrong}")

    def _invalid_creation(self, task: Task) -> str:
        if task.status.state != TaskState.NEW:
            return f"is created as {STATE_NAMES[task.status.state]}"
        if task.service_id and task.service_id not in self._history.services:
            return "is created for a service that doesn't exist"
        return ""


def _invalid_change(task: Task, old: Task) -> str:
    state = task.status.state
    if old.node_id and task.node_id != old.node_id:
        return "moved to another node"
    if task.spec != old.spec:
        return "got another spec"
    if state == TaskState.REMOVE:
        return "reports REMOVE, which is only a desired state"
    if not task.node_id and TaskState.ASSIGNED <= state <= TaskState.COMPLETE:
        return f"is {STATE_NAMES[state]} without a node"
    return ""


class VersionsOnlyIncrease(HistoryInvariant):
    """Every change gives an object a higher version."""

    rule = "object versions only increase"

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        seen: dict[str, None] = {}
        for change in changes:
            item = change.object
            if isinstance(change, Updated) and item.id not in seen:
                self.checked += 1
                if item.meta.version <= change.old.meta.version:
                    versions = f"{item.meta.version} after {change.old.meta.version}"
                    self.fail(f"{type(item).__name__} {item.id}: {versions}")
            seen[item.id] = None


class RunningTasksAreNotDeleted(HistoryInvariant):
    """A running task isn't deleted unless it was told to stop, nor while its slot has another task:
    its node would seem to have room."""

    rule = "running tasks are not deleted"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._reused: dict[SlotKey, Instant] = {}
        """Slot → the time at which it got a new task after it had been given up, oldest first."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        for task, old, is_deleted in history.task_changes:
            if not is_deleted:
                if old is None:
                    self._follow(task)
                continue
            self.checked += 1
            if (
                occupies_node(task)
                and task.node_id in history.nodes
                and task.service_id in history.services
                and self._is_needed(task)
            ):
                state = STATE_NAMES[task.status.state]
                self.fail(f"{describe(task)} is deleted while it is {state}")

    def _follow(self, new: Task) -> None:
        """Remember slots that are used again. Swarm deletes an abandoned slot with all its tasks,
        whatever their state, even if the slot gets a new task at that moment."""
        slot, reused = slot_of(new), self._reused
        others = self._history.slot_siblings(new)
        if others and not any(map(is_desired, others)):
            reused.pop(slot, None)
            reused[slot] = self._history.now
        while reused and not self._is_fresh(first := next(iter(reused))):
            del reused[first]

    def _is_fresh(self, slot: SlotKey) -> bool:
        """Return True if a slot got its new task so recently that a manager may not have considered
        it yet when it decided to delete the slot's old tasks."""
        reused = self._reused.get(slot)
        return reused is not None and not self._history.is_past(reused + RACE_WINDOW)

    def _is_needed(self, task: Task) -> bool:
        if is_desired(task):
            return True
        slot = slot_of(task)
        # a new iteration of a job abandons the slots of the last one
        lives_on = any(
            is_desired(other) and other.job_iteration == task.job_iteration
            for other in self._history.tasks_in(slot)
        )
        return lives_on and not self._is_fresh(slot)


class ScaleDownPrefersUnassignedTasks(HistoryInvariant):
    """Scaling down removes no running task while another one has no node. Then it takes tasks from
    the most crowded nodes: first those that don't run yet, then those with the highest slots."""

    rule = "scale-down prefers unassigned tasks"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        removed: dict[str, Task] = {}
        for task, old in history.stopped:
            if (
                task.desired_state == TaskState.REMOVE
                and old.desired_state <= TaskState.RUNNING
                and task.status.state == TaskState.RUNNING
                and task.service_id in history.services
            ):
                removed[task.service_id] = task
        for service_id, task in removed.items():
            self.checked += 1
            left = [
                other
                for other in history.tasks_of(service_id)
                if other.desired_state <= TaskState.RUNNING
            ]
            # with start-first, a slot may have a pending task beside a running one
            placed = {other.slot: None for other in left if other.node_id}
            if any(other.slot not in placed for other in left):
                self.fail(f"{describe(task)} is removed, but one without a node stays")
        for service_id in removed:
            new = {task.id for task in history.created}
            self._check_order(history.services[service_id], new)

    def _check_order(self, service: Service, new: Container[str]) -> None:
        """Check the order in which slots were removed, by their tasks before this entry."""
        history, slots = self._history, dict[int, list[Task]]()
        for task in history.tasks_of(service.id):
            if task.id not in new and history.before(task).desired_state <= TaskState.RUNNING:
                slots.setdefault(task.slot, []).append(task)
        stay: dict[str, list[tuple[bool, int]]] = {}
        go: dict[str, list[tuple[bool, int]]] = {}
        for number, tasks in slots.items():
            gone = tasks[0].desired_state == TaskState.REMOVE
            old = history.before(tasks[0])
            if len(tasks) == 1 and old.node_id:
                rank = old.status.state != TaskState.RUNNING, number
                (go if gone else stay).setdefault(old.node_id, []).append(rank)
        left = sum(tasks[0].desired_state != TaskState.REMOVE for tasks in slots.values())
        mode = service.spec.mode
        if not go or not isinstance(mode, Replicated) or left != mode.replicas:
            return  # the next entry removes more
        name = service.spec.name
        if any(max(stay.get(node, [(False, 0)])) > min(ranks) for node, ranks in go.items()):
            self.fail(f"{name} loses a task that should outlive another one on its node")
        most = max(map(len, stay.values()), default=0)
        fewest = min(len(stay.get(node, ())) for node in go)
        if most > fewest + 1:
            self.fail(
                f"{name} keeps {most} tasks on one node and loses some on another with {fewest}"
            )


class UnavailableNodesLoseTheirTasks(HistoryInvariant):
    """A node that is down, drained or removed, or no longer meets a service's constraints, soon
    loses its tasks. Unfinished tasks of a removed node are orphaned at once."""

    rule = "unavailable nodes lose their tasks"
    watched_kinds = (Node,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._present: dict[str, set[str]] = {}
        """Node id → its tasks at its last change. Only a change enforces constraints, and a task
        that comes later is placed by those of its own spec, which may be outdated."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Schedule a check for each node that has changed."""
        deadlines = self._history.deadlines
        for change in self._history.other_changes:
            if not isinstance(change, Created) and isinstance(change.object, Node):
                id = change.object.id
                self._present[id] = {task.id for task in self._history.tasks_on(id)}
                deadlines.cancel(self, id)
                deadlines.expect(self, id, TIME_LIMIT)
            if isinstance(change, Deleted) and isinstance(change.object, Node):
                self.checked += 1
                for task in self._history.tasks_on(change.object.id):
                    message = f"{describe(task)} is not orphaned with its node {change.object.name}"
                    self.fail(message)

    def on_deadline(self, key: str) -> None:
        """Check the tasks on a node that has changed."""
        node, present = self._history.nodes.get(key), self._present.pop(key, set())
        if node is None:
            self._check_removed(key)
        elif node.spec.availability != Availability.PAUSE:
            self._check(node, present)

    def _check_removed(self, node_id: str) -> None:
        for task in self._history.all_tasks_on(node_id):
            service = self._history.services.get(task.service_id)
            if service is None or service.job is not None:
                continue
            self.checked += 1
            # an update of a global service may create a task for a node after its removal
            if task.desired_state == TaskState.RUNNING and task.status.state > TaskState.PENDING:
                self.fail(f"{describe(task)} should still run on a removed node")

    def _check(self, node: Node, present: set[str]) -> None:
        there = self._history.all_tasks_on(node.id)
        if any(task.generic and is_desired(task) for task in there):
            return  # Docker 20.10 may stop looking at the first of these, even if it has finished
        for task in self._history.tasks_on(node.id):
            service = self._history.services.get(task.service_id)
            newer = service is not None and service.meta.version >= node.meta.version
            if service is None or newer or not is_desired(task):
                continue
            if task.desired_state < TaskState.RUNNING:
                continue  # a replacement that waits for its restart delay; replaced after it
            self.checked += 1
            unmet = first_unmet(service.spec.task.placement.constraints, node)
            why = f"doesn't meet {unmet}" if unmet is not None and task.id in present else ""
            if not is_up_and_undrained(node):
                # Swarm's orchestrator of jobs ignores changes of nodes
                why = "is down or drained" if service.job is None else ""
            if why:
                self.fail(f"{describe(task)} stays on {node.name}, which {why}")


class _Surplus(NamedTuple):
    """The ended tasks that a slot had when it got a new one, if they exceeded the limit."""

    service_id: str
    ended: list[str]
    limit: int
    leadership: int


class HistoryLimitIsRespected(HistoryInvariant):
    """A slot's ended tasks beyond the history limit are deleted when it gets a new task.

    Only the leader that has created the task knows that the slot is due. Until the next task is
    created, a slot keeps what an earlier leader or a higher limit has left, and what ends later.
    """

    rule = "task history limit is respected"
    watched_kinds = (Task, Service, Cluster)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._due: dict[str, _Surplus] = {}
        """By the id of the new task."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        if history.other_changes:
            self._due = {
                id: due for id, due in self._due.items() if self._limit(due.service_id) == due.limit
            }
        for task in history.created:
            if (limit := self._limit(task.service_id)) < 0:
                continue
            self.checked += 1
            in_slot = history.tasks_in(slot_of(task))
            ended = [other.id for other in in_slot if other.status.state > TaskState.RUNNING]
            if len(ended) > limit:
                self._due[task.id] = _Surplus(task.service_id, ended, limit, history.leadership)
                history.deadlines.expect(self, task.id, TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Report a slot that still has too many of the tasks that had ended before this one."""
        history, due = self._history, self._due.pop(key, None)
        if due is None or due.leadership != history.elections():
            return
        left = sum(id in history.tasks for id in due.ended)
        if left > due.limit:
            name = history.services[due.service_id].spec.name
            self.fail(f"a slot of {name} has {left} ended tasks (limit {due.limit})")

    def _limit(self, service_id: str) -> int:
        """Return the history limit of a service; negative if it has none."""
        service, cluster = self._history.services.get(service_id), self._history.cluster
        if service is None or service.job is not None or cluster is None:
            return -1
        policy = service.spec.task.restart
        if policy is not None and policy.max_attempts > 0:
            return policy.max_attempts + 1
        return cluster.spec.task_history_limit


class DownNodesMissedHeartbeats(HistoryInvariant):
    """A node is marked down only after the present leader has missed its heartbeats for long
    enough."""

    rule = "down nodes missed their heartbeats"
    watched_kinds = (Node, Cluster)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._leadership = history.leadership
        self._period: Duration = 5 * SECOND
        self._shortest = self._period
        """The shortest period under this leader: a new one moves no deadline that is set (swarmkit
        manager/dispatcher/nodes.go, updatePeriod)."""

    def _follow_period(self) -> None:
        history = self._history
        if self._leadership != history.leadership:
            self._leadership, self._shortest = history.leadership, self._period
        if history.cluster is not None:
            self._period = history.cluster.spec.dispatcher_heartbeat
        self._shortest = min(self._shortest, self._period)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        self._follow_period()
        history, period = self._history, self._shortest
        for change in history.other_changes:
            node = change.object
            if not isinstance(change, Updated) or not isinstance(node, Node):
                continue
            old = change.old
            assert isinstance(old, Node)
            if node.status.state != NodeState.DOWN or old.status.state == NodeState.DOWN:
                continue
            self.checked += 1
            missed = wait_of_fast_clock(MISSED_HEARTBEATS * max(period - EPSILON, period // 2))
            # a leader from before the beginning of the run may have missed heartbeats then
            if history.led_since and history.now - history.led_since < missed:
                led = (history.now - history.led_since) / 1e9
                self.fail(f"{node.name} is marked down by a leader elected {led:.1f} s ago")


class CertificatesAreRenewedInBatches(HistoryInvariant):
    """No entry tells more than 30 nodes to renew their certificates."""

    rule = "certificates are renewed in batches"

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        if len(changes) <= MAX_RENEWALS:
            return
        self.checked += 1
        notified = sum(
            isinstance(change, Updated)
            and _must_renew(change.object)
            and not _must_renew(change.old)
            for change in self._history.other_changes
        )
        if notified > MAX_RENEWALS:
            self.fail(f"{notified} nodes are told at once to renew their certificates")


def _must_renew(item: object) -> bool:
    """Return True for a node that is told to renew its certificate."""
    certificate = item.certificate if isinstance(item, Node) else None
    return certificate is not None and certificate.state is Issuance.ROTATE
