"""Checks the changes that managers commit to task and node objects.

    tasks never change node or spec          and start as NEW, for an existing service
    object versions only increase            from entry to entry
    running tasks are not deleted            while their slot is in use
    scale-down prefers unassigned tasks      then tasks on the most crowded nodes
    unavailable nodes lose their tasks       all when down, drained or removed, else those whose
                                             constraints the node no longer meets
    task history limit is respected          the oldest ended tasks of a slot are deleted
    down nodes missed their heartbeats       three of them, under the current leader
    certificates are renewed in batches      of at most 30 nodes

Invariants:
    I1. Work is O(changed), plus a scan of one slot for each new or deleted task.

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
    compute_min_timer_delay,
    get_slot_key,
    is_desired,
    is_up_and_undrained,
    occupies_node,
)
from simswarm.check.swarm.placement import find_unmet_constraint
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
"""Upper bound on the time that the leader needs to commit a batch of changes."""
EPSILON: Duration = 500 * MILLISECOND
"""The dispatcher varies heartbeat periods at random by up to this much, as in swarmkit."""
MISSED_HEARTBEATS = 3
"""Number of heartbeat periods without a heartbeat after which a node is down."""
MAX_RENEWALS = 30
"""Maximum number of nodes marked for certificate rotation in one batch.

Source: swarmkit ca/reconciler.go IssuanceStateRotateMaxBatchSize.
"""


class TasksKeepNodeAndSpec(HistoryInvariant):
    """A task starts as NEW for an existing service, and keeps its node and spec."""

    rule = "tasks never change node or spec"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task, old, is_deleted in self._history.task_changes:
            if not is_deleted:
                self.checked += 1
                problem = (
                    self._find_invalid_task_creation(task)
                    if old is None
                    else _find_invalid_task_change(task, old)
                )
                if problem:
                    self.fail(f"{describe(task)} {problem}")

    def _find_invalid_task_creation(self, task: Task) -> str:
        if task.status.state != TaskState.NEW:
            return f"was created in state {STATE_NAMES[task.status.state]}; expected new"
        if task.service_id and task.service_id not in self._history.services:
            return "was created for a service that doesn't exist"
        return ""


def _find_invalid_task_change(task: Task, old: Task) -> str:
    state = task.status.state
    if old.node_id and task.node_id != old.node_id:
        return "was moved to another node"
    if task.spec != old.spec:
        return "had its spec changed, although task specs are immutable"
    if state == TaskState.REMOVE:
        return "has the state REMOVE, which is valid only as a desired state"
    if not task.node_id and TaskState.ASSIGNED <= state <= TaskState.COMPLETE:
        return f"is {STATE_NAMES[state]} without a node"
    return ""


class VersionsOnlyIncrease(HistoryInvariant):
    """Invariant: every update of a store object increases the object's version."""

    rule = "object versions only increase"

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        changed_ids: dict[str, None] = {}
        for change in changes:
            item = change.object
            if isinstance(change, Updated) and item.id not in changed_ids:
                self.checked += 1
                if item.meta.version <= change.old.meta.version:
                    versions = f"from {change.old.meta.version} to {item.meta.version}"
                    self.fail(
                        f"the version of {type(item).__name__} {item.id} went {versions}; "
                        "expected it to increase"
                    )
            changed_ids[item.id] = None


class RunningTasksAreNotDeleted(HistoryInvariant):
    """A running task is deleted only after it was marked for shutdown and its slot is unused.

    Otherwise the scheduler would overestimate the free capacity of the task's node.
    """

    rule = "running tasks are not deleted"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._reused: dict[SlotKey, Instant] = {}
        """Slot → the time at which it got a new task after being abandoned; oldest first."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        for task, old, is_deleted in history.task_changes:
            if not is_deleted:
                if old is None:
                    self._track_slot_reuse(task)
                continue
            self.checked += 1
            if (
                occupies_node(task)
                and task.node_id in history.nodes
                and task.service_id in history.services
                and self._is_task_still_needed(task)
            ):
                state = STATE_NAMES[task.status.state]
                self.fail(f"{describe(task)} was deleted while it was still {state}")

    def _track_slot_reuse(self, new_task: Task) -> None:
        """Record when a new task is created in a slot whose other tasks are all shut down.

        Swarm deletes all tasks of an abandoned slot regardless of their state, even if the slot
        gets a new task at the same moment.
        """
        slot = get_slot_key(new_task)
        reused = self._reused
        others = self._history.get_slot_siblings(new_task)
        if others and not any(map(is_desired, others)):
            reused.pop(slot, None)
            reused[slot] = self._history.now
        while reused and not self._was_recently_reused(first := next(iter(reused))):
            del reused[first]

    def _was_recently_reused(self, slot: SlotKey) -> bool:
        """Return True if a slot was reused so recently that its cleanup may still be pending."""
        reused = self._reused.get(slot)
        return reused is not None and not self._history.has_deadline_passed(reused + RACE_WINDOW)

    def _is_task_still_needed(self, task: Task) -> bool:
        if is_desired(task):
            return True
        slot = get_slot_key(task)
        # a new iteration of a job abandons the slots of the last one
        is_slot_in_use = any(
            is_desired(other) and other.job_iteration == task.job_iteration
            for other in self._history.get_slot_tasks(slot)
        )
        return is_slot_in_use and not self._was_recently_reused(slot)


class ScaleDownPrefersUnassignedTasks(HistoryInvariant):
    """Scaling down removes unassigned tasks before running tasks.

    It then removes tasks from the most loaded nodes: first tasks that aren't running yet, then
    those with the highest slot numbers.
    """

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
            remaining = [
                other
                for other in history.get_service_tasks(service_id)
                if other.desired_state <= TaskState.RUNNING
            ]
            # with start-first, a slot may have a pending task beside a running one
            placed = {other.slot: None for other in remaining if other.node_id}
            if any(other.slot not in placed for other in remaining):
                self.fail(f"{describe(task)} was removed, although an unassigned task remains")
        for service_id in removed:
            new = {task.id for task in history.created}
            self._check_removal_order(history.services[service_id], new)

    def _check_removal_order(self, service: Service, new_task_ids: Container[str]) -> None:
        """Check that a scale-down removed tasks in the order that Swarm specifies."""
        history = self._history
        slots = dict[int, list[Task]]()
        for task in history.get_service_tasks(service.id):
            if (
                task.id not in new_task_ids
                and history.get_previous_version(task).desired_state <= TaskState.RUNNING
            ):
                slots.setdefault(task.slot, []).append(task)
        kept: dict[str, list[tuple[bool, int]]] = {}
        removed_ranks: dict[str, list[tuple[bool, int]]] = {}
        for number, tasks in slots.items():
            is_removed = tasks[0].desired_state == TaskState.REMOVE
            old = history.get_previous_version(tasks[0])
            if len(tasks) == 1 and old.node_id:
                rank = old.status.state != TaskState.RUNNING, number
                (removed_ranks if is_removed else kept).setdefault(old.node_id, []).append(rank)
        remaining = sum(tasks[0].desired_state != TaskState.REMOVE for tasks in slots.values())
        mode = service.spec.mode
        if not removed_ranks or not isinstance(mode, Replicated) or remaining != mode.replicas:
            return  # the next entry removes more
        name = service.spec.name
        if any(
            max(kept.get(node, [(False, 0)])) > min(ranks) for node, ranks in removed_ranks.items()
        ):
            self.fail(
                f"scaling down {name} removed the wrong task from a node; "
                "expected non-running tasks first, then the highest slots"
            )
        most = max(map(len, kept.values()), default=0)
        fewest = min(len(kept.get(node, ())) for node in removed_ranks)
        if most > fewest + 1:
            self.fail(
                f"scaling down {name} kept {most} tasks on one node, "
                f"but reduced another node to {fewest}"
            )


class UnavailableNodesLoseTheirTasks(HistoryInvariant):
    """Tasks are shut down promptly if their node is down, drained, removed or no longer eligible.

    A node is no longer eligible if it violates the service's constraints. Unfinished tasks of a
    removed node are orphaned immediately.
    """

    rule = "unavailable nodes lose their tasks"
    watched_kinds = (Node,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._tasks_at_change: dict[str, set[str]] = {}
        """Node id → the ids of its tasks at the node's last change.

        Swarm enforces constraints only when a node changes. A task that is assigned later is placed
        by the constraints in its own spec, which may be outdated.
        """
        self._delayed: dict[str, set[str]] = {}
        """Node id → the tasks that waited for their restart delay when its check was scheduled.

        Swarm replaces such a task only after the delay, so the time limit begins then.
        """

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Schedule a check for each node that has changed."""
        deadlines = self._history.deadlines
        for change in self._history.other_changes:
            if not isinstance(change, Created) and isinstance(change.object, Node):
                id = change.object.id
                self._tasks_at_change[id] = {
                    task.id for task in self._history.get_active_node_tasks(id)
                }
                deadlines.cancel(self, id)
                self._schedule_check(id)
            if isinstance(change, Deleted) and isinstance(change.object, Node):
                self.checked += 1
                for task in self._history.get_active_node_tasks(change.object.id):
                    self.fail(
                        f"{describe(task)} was not marked as orphaned "
                        f"when its node {change.object.name} was removed"
                    )

    def _schedule_check(self, node_id: str) -> None:
        tasks = self._history.get_active_node_tasks(node_id)
        self._delayed[node_id] = {
            task.id for task in tasks if task.desired_state < TaskState.RUNNING
        }
        self._history.deadlines.schedule(self, node_id, TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Check that a changed node no longer has tasks that it is not eligible to run."""
        node = self._history.nodes.get(key)
        tasks_at_change = self._tasks_at_change.pop(key, set())
        delayed = self._delayed.pop(key)
        if node is None:
            self._check_removed_node(key)
        elif node.spec.availability != Availability.PAUSE:
            self._check_unavailable_node(node, tasks_at_change, delayed)
            if delayed and not is_up_and_undrained(node):
                self._schedule_check(key)

    def _check_removed_node(self, node_id: str) -> None:
        for task in self._history.get_all_node_tasks(node_id):
            service = self._history.services.get(task.service_id)
            if service is None or service.job is not None:
                continue
            self.checked += 1
            # an update of a global service may create a task for a node after its removal
            if task.desired_state == TaskState.RUNNING and task.status.state > TaskState.PENDING:
                self.fail(f"{describe(task)} is still set to run on a removed node")

    def _check_unavailable_node(
        self, node: Node, tasks_at_change: set[str], delayed: set[str]
    ) -> None:
        node_tasks = self._history.get_all_node_tasks(node.id)
        if any(task.generic and is_desired(task) for task in node_tasks):
            return  # Docker 20.10 may stop checking at the first such task, even if it has ended
        for task in self._history.get_active_node_tasks(node.id):
            service = self._history.services.get(task.service_id)
            newer = service is not None and service.meta.version >= node.meta.version
            if service is None or newer or not is_desired(task):
                continue
            if task.desired_state < TaskState.RUNNING:
                continue  # a replacement that waits for its restart delay; replaced after it
            self.checked += 1
            unmet = find_unmet_constraint(service.spec.task.placement.constraints, node)
            reason = ""
            if unmet is not None and task.id in tasks_at_change:
                reason = f"violates the constraint {unmet}"
            if not is_up_and_undrained(node):
                # Swarm's orchestrator of jobs ignores changes of nodes
                is_due = service.job is None and task.id not in delayed
                reason = "is down or drained" if is_due else ""
            if reason:
                self.fail(f"{describe(task)} is still on {node.name}, which {reason}")


class _ExcessTaskHistory(NamedTuple):
    """A slot's terminated tasks, recorded when they exceed the task history limit."""

    service_id: str
    ended: list[str]
    limit: int
    leadership: int


class HistoryLimitIsRespected(HistoryInvariant):
    """Invariant: when a slot gets a new task, its task history is pruned to the limit.

    Only the leader that created the new task schedules this cleanup. Until the next task is
    created, a slot may keep tasks from an earlier leader or a higher limit, and tasks that ended
    later.
    """

    rule = "task history limit is respected"
    watched_kinds = (Task, Service, Cluster)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._due: dict[str, _ExcessTaskHistory] = {}
        """New task's id → the surplus that its slot had when that task was created."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        if history.other_changes:
            self._due = {
                id: due
                for id, due in self._due.items()
                if self._get_history_limit(due.service_id) == due.limit
            }
        for task in history.created:
            if (limit := self._get_history_limit(task.service_id)) < 0:
                continue
            self.checked += 1
            in_slot = history.get_slot_tasks(get_slot_key(task))
            ended = [other.id for other in in_slot if other.status.state > TaskState.RUNNING]
            if len(ended) > limit:
                self._due[task.id] = _ExcessTaskHistory(
                    task.service_id, ended, limit, history.leadership
                )
                history.deadlines.schedule(self, task.id, TIME_LIMIT)

    def on_deadline(self, key: str) -> None:
        """Report a violation if a slot's task history was not pruned to the limit in time."""
        history = self._history
        due = self._due.pop(key, None)
        if due is None or due.leadership != history.elections():
            return
        remaining = sum(id in history.tasks for id in due.ended)
        if remaining > due.limit:
            name = history.services[due.service_id].spec.name
            self.fail(
                f"a slot of {name} keeps {remaining} ended tasks; expected at most {due.limit}"
            )

    def _get_history_limit(self, service_id: str) -> int:
        """Return a service's task history limit, or a negative number if it is unlimited."""
        service = self._history.services.get(service_id)
        cluster = self._history.cluster
        if service is None or service.job is not None or cluster is None:
            return -1
        policy = service.spec.task.restart
        if policy is not None and policy.max_attempts > 0:
            return policy.max_attempts + 1
        return cluster.spec.task_history_limit


class DownNodesMissedHeartbeats(HistoryInvariant):
    """A node is marked down only after the current leader has missed three of its heartbeats."""

    rule = "down nodes missed their heartbeats"
    watched_kinds = (Node, Cluster)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._leadership = history.leadership
        self._period: Duration = 5 * SECOND
        self._shortest_period = self._period
        """The shortest heartbeat period under this leader.

        Changing the period doesn't move existing deadlines (swarmkit manager/dispatcher/nodes.go,
        updatePeriod).
        """

    def _update_heartbeat_period(self) -> None:
        history = self._history
        if self._leadership != history.leadership:
            self._leadership = history.leadership
            self._shortest_period = self._period
        if history.cluster is not None:
            self._period = history.cluster.spec.dispatcher_heartbeat
        self._shortest_period = min(self._shortest_period, self._period)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        self._update_heartbeat_period()
        history = self._history
        period = self._shortest_period
        for change in history.other_changes:
            node = change.object
            if not isinstance(change, Updated) or not isinstance(node, Node):
                continue
            old = change.old
            assert isinstance(old, Node)
            if node.status.state != NodeState.DOWN or old.status.state == NodeState.DOWN:
                continue
            self.checked += 1
            min_silence = compute_min_timer_delay(
                MISSED_HEARTBEATS * max(period - EPSILON, period // 2)
            )
            # a leader from before the beginning of the run may have missed heartbeats then
            if history.led_since and history.now - history.led_since < min_silence:
                leader_age = (history.now - history.led_since) / 1e9
                self.fail(
                    f"{node.name} was marked down {leader_age:.1f} s after the leader's election; "
                    f"expected at least {min_silence / 1e9:.1f} s of missed heartbeats"
                )


class CertificatesAreRenewedInBatches(HistoryInvariant):
    """A single Raft entry marks at most 30 nodes for certificate rotation."""

    rule = "certificates are renewed in batches"

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        if len(changes) <= MAX_RENEWALS:
            return
        self.checked += 1
        notified = sum(
            isinstance(change, Updated)
            and _is_marked_for_rotation(change.object)
            and not _is_marked_for_rotation(change.old)
            for change in self._history.other_changes
        )
        if notified > MAX_RENEWALS:
            self.fail(
                f"{notified} nodes were marked for certificate rotation in one batch; "
                f"expected at most {MAX_RENEWALS}"
            )


def _is_marked_for_rotation(item: object) -> bool:
    """Return True if the object is a node that is marked for certificate rotation."""
    certificate = item.certificate if isinstance(item, Node) else None
    return certificate is not None and certificate.state is Issuance.ROTATE
