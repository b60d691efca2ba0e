"""Maintains a shared view of the committed store objects, with timestamps and previous versions.

    CommittedStream ──> CommittedHistory.on_committed ──> tables ──> invariants that share them

It receives each entry before the invariants do, so the tables include the entry that they check.

Invariants:
    I1. Work is O(changed), except in queries for a whole node or slot.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import ClassVar, TypeVar

from simswarm.check.invariant import Invariant
from simswarm.check.swarm.deadlines import CATCH_UP, Deadlines, LeaderStallDetector
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import Cluster, Node, NodeState, Service, Task, TaskState, Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.store import Change, Deleted, Updated

K = TypeVar("K")
T = TypeVar("T")
RACE_WINDOW = 2 * SECOND
"""The period during which a manager's decision may still be based on a node's previous state.

swarmkit doesn't recheck the node when it writes the assignment of a pending task
(scheduler.go:applySchedulingDecisions).
"""
SlotKey = tuple[str, int, str]
"""Service id, slot, and the node id for tasks of global services."""


def compute_min_timer_delay(duration: Duration) -> Duration:
    """Return the shortest time that a timer of this duration can take under clock drift.

    Hunts inject clock drift, so the leader's clock may run up to 30 % fast.
    """
    return duration * 3 // 4


def compute_max_timer_delay(duration: Duration) -> Duration:
    """Return the longest time that a timer of this duration can take under clock drift.

    Injected drift makes a clock run up to 30 % slow.
    """
    return duration * 3 // 2


def get_slot_key(task: Task) -> SlotKey:
    """Return the key of a task's slot: its service id and its slot number or node id."""
    return task.service_id, task.slot, "" if task.slot else task.node_id


def is_desired(task: Task) -> bool:
    """Return True if a task has not been marked for shutdown or removal.

    Only the desired state counts; the task may already have ended.
    """
    return task.desired_state <= TaskState.COMPLETE


def occupies_node(task: Task) -> bool:
    """Return True if a task is assigned to a node and has not terminated yet."""
    return task.node_id != "" and TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING


def is_up_and_undrained(node: Node | None) -> bool:
    """Return True if the node exists and is neither down nor drained, so it can keep its tasks."""
    return (
        node is not None
        and node.status.state != NodeState.DOWN
        and node.spec.availability != Availability.DRAIN
    )


TaskChange = tuple[Task, Task | None, bool]
"""A change of a task: (task, its previous version if it was updated, whether it was deleted)."""


class CommittedHistory:
    """The committed store objects, indexed for the invariants and updated after each entry."""

    def __init__(
        self,
        clock: Callable[[], Instant],
        elections: Callable[[], int],
        stalls: LeaderStallDetector,
    ) -> None:
        """Create an empty history. `elections` returns the number of elections won so far."""
        self.clock = clock
        self._stalls = stalls
        self.deadlines = Deadlines(clock, stalls)
        """The scheduler for checks that must run after a time limit."""
        self.elections = elections
        self._last_election: tuple[int, Instant] = (0, 0)
        """The number of elections won, and when a commit first showed that number."""
        self.leadership = 0
        """The election count at which the current leader took over. It identifies the leadership.
        """
        self.led_since: Instant = 0
        """The time at which the current leader was first seen to commit an entry."""
        self.cluster: Cluster | None = None
        self.nodes: dict[str, Node] = {}
        self.unstored_tasks: set[str] = set()
        """The ids of the tasks that a node with a full disk has ever failed to store."""
        self.earlier: dict[str, tuple[Node | None, Instant]] = {}
        """Node id → the node before its last change, and the time of that change."""
        self._available_since: dict[str, Instant] = {}
        """Node id → the time at which the node last became available (neither down nor drained)."""
        self._available_since_wall: dict[str, Instant] = {}
        """Like `_available_since`, but by the leader's wall clock, which also timestamps tasks."""
        self.services: dict[str, Service] = {}
        self.tasks: dict[str, Task] = {}
        self.task_changes: list[TaskChange] = []
        """The changes of tasks in this entry."""
        self.other_changes: list[Change] = []
        """The changes of all other objects in this entry."""
        self.created: list[Task] = []
        """The tasks that this entry creates."""
        self.assigned: list[Task] = []
        """The tasks that this entry assigns to a node."""
        self.stopped: list[tuple[Task, Task]] = []
        """The tasks that this entry marks for shutdown or removal, each with its previous version.
        """
        self.deleted: list[Task] = []
        """The tasks that this entry deletes."""
        self.volumes: dict[str, Volume] = {}
        self._previous: dict[str, Task] = {}
        """The previous versions of the tasks that this entry has changed."""
        self._by_node: dict[str, dict[str, None]] = {}
        self._by_service: dict[str, dict[str, None]] = {}
        self._by_slot: dict[SlotKey, dict[str, None]] = {}

    @property
    def now(self) -> Instant:
        """The current time, in nanoseconds since the swarm became ready."""
        return self.clock()

    @property
    def stalled_until(self) -> Instant:
        """The last time at which a stall of the leader was detected."""
        return self._stalls.until

    def has_deadline_passed(self, deadline: Instant) -> bool:
        """Return True if `deadline` has passed and the leader has recovered from any stall."""
        return self.clock() >= max(deadline, self._last_election[1], self._stalls.until + CATCH_UP)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        now = self.clock()
        self._stalls.on_committed(index)
        if self.elections() != self._last_election[0]:
            self._last_election = self.elections(), now
        if now > self._last_election[1]:
            # entries that are committed with a new leader's first one come from its predecessor
            self.leadership, self.led_since = self._last_election
        self._previous.clear()
        self.task_changes = []
        self.other_changes = []
        self.created = []
        self.assigned = []
        self.stopped = []
        self.deleted = []
        for change in changes:
            item = change.object
            if type(item) is not Task:
                self._on_non_task_change(change, now)
            elif type(change) is Updated:
                assert isinstance(change.old, Task)
                self._on_task_updated(item, change.old)
            else:
                self._on_task_created_or_deleted(item, is_deleted=type(change) is Deleted)

    def _on_non_task_change(self, change: Change, now: Instant) -> None:
        self.other_changes.append(change)
        item = change.object
        is_deleted = type(change) is Deleted
        match item:
            case Service():
                _put_or_delete_object(self.services, item.id, item, is_deleted=is_deleted)
            case Node():
                before = self.nodes.get(item.id)
                self.earlier[item.id] = before, now
                if is_up_and_undrained(item) and not is_up_and_undrained(before):
                    self._available_since[item.id] = now
                    self._available_since_wall[item.id] = item.meta.updated_at
                _put_or_delete_object(self.nodes, item.id, item, is_deleted=is_deleted)
            case Volume():
                _put_or_delete_object(self.volumes, item.id, item, is_deleted=is_deleted)
            case Cluster():
                self.cluster = item

    def _on_task_created_or_deleted(self, task: Task, *, is_deleted: bool) -> None:
        """Update the tables and indexes for a task that was created or deleted."""
        self.task_changes.append((task, None, is_deleted))
        (self.deleted if is_deleted else self.created).append(task)
        if not is_deleted and occupies_node(task):
            self.assigned.append(task)
        _put_or_delete_object(self.tasks, task.id, task, is_deleted=is_deleted)
        _update_lookup_index(self._by_slot, get_slot_key(task), task.id, is_deleted=is_deleted)
        _update_lookup_index(self._by_service, task.service_id, task.id, is_deleted=is_deleted)
        _update_lookup_index(self._by_node, task.node_id, task.id, is_deleted=is_deleted)

    def _on_task_updated(self, task: Task, old: Task) -> None:
        self.task_changes.append((task, old, False))
        if not occupies_node(old) and occupies_node(task):
            self.assigned.append(task)
        if old.desired_state <= TaskState.COMPLETE < task.desired_state:
            self.stopped.append((task, old))
        self.tasks[task.id] = task
        self._previous.setdefault(task.id, old)
        # a job's task in slot 0 gets its slot key from its node, once it has one
        if get_slot_key(old) != get_slot_key(task):
            _update_lookup_index(self._by_slot, get_slot_key(old), task.id, is_deleted=True)
            _update_lookup_index(self._by_slot, get_slot_key(task), task.id, is_deleted=False)
        if old.node_id != task.node_id:
            _update_lookup_index(self._by_node, old.node_id, task.id, is_deleted=True)
            _update_lookup_index(self._by_node, task.node_id, task.id, is_deleted=False)

    def is_stably_available(self, node_id: str) -> bool:
        """Return True if a node is available, and became available more than `RACE_WINDOW` ago."""
        available_since = self._available_since.get(node_id, 0)
        return is_up_and_undrained(self.nodes.get(node_id)) and not self.is_recent(available_since)

    def has_node_stayed_available(self, task: Task) -> bool:
        """Return True if the task's node has not recovered from an outage since task creation.

        An outage is a period in which the node is down or drained. After one, the task will be
        replaced, possibly much later: Swarm doesn't replace a task during its restart delay.
        """
        return self._available_since_wall.get(task.node_id, 0) <= task.meta.created_at

    def has_node_changed_recently(self, node_id: str) -> bool:
        """Return True if a node changed so recently that managers may not have reacted yet."""
        return self.is_recent(self.earlier.get(node_id, (None, 0))[1])

    def is_recent(self, event_time: Instant) -> bool:
        """Return True if an event at `event_time` is so recent that managers may not have seen it.

        A stall of the leader extends this period, because it delays the leader's decisions.
        """
        return event_time > 0 and self.clock() - max(event_time, self._stalls.until) <= RACE_WINDOW

    def get_slot_siblings(self, new_task: Task) -> list[Task]:
        """Return the other tasks in a task's slot, as they were before the latest Raft entry."""
        return [
            self.get_previous_version(task)
            for task in self.get_slot_tasks(get_slot_key(new_task))
            if task.id != new_task.id
        ]

    def get_previous_version(self, task: Task) -> Task:
        """Return a task as it was before the latest committed Raft entry."""
        return self._previous.get(task.id, task)

    def get_active_node_tasks(self, node_id: str) -> Iterator[Task]:
        """Return the tasks that are assigned to a node and have not terminated."""
        return filter(occupies_node, self.get_all_node_tasks(node_id))

    def get_all_node_tasks(self, node_id: str) -> Iterator[Task]:
        """Return all tasks that are assigned to a node, including terminated tasks."""
        return map(self.tasks.__getitem__, self._by_node.get(node_id, ()))

    def count_tasks_on_node(self, node_id: str) -> int:
        """Return the number of tasks assigned to a node, including terminated tasks."""
        return len(self._by_node.get(node_id, ()))

    def get_service_tasks(self, service_id: str) -> Iterator[Task]:
        """Return all tasks of a service."""
        return map(self.tasks.__getitem__, self._by_service.get(service_id, ()))

    def get_slot_tasks(self, slot: SlotKey) -> Iterator[Task]:
        """Return all tasks in a slot."""
        return map(self.tasks.__getitem__, self._by_slot.get(slot, ()))


def _put_or_delete_object(table: dict[str, T], id: str, item: T, *, is_deleted: bool) -> None:
    if is_deleted:
        table.pop(id, None)
    else:
        table[id] = item


def _update_lookup_index(
    table: dict[K, dict[str, None]], key: K, id: str, *, is_deleted: bool
) -> None:
    if not is_deleted:
        table.setdefault(key, {})[id] = None
        return
    entry = table.get(key)
    if entry is not None:
        entry.pop(id, None)
        if not entry:
            del table[key]


class HistoryInvariant(Invariant):
    """Base class of the invariants that check committed store objects."""

    rule: ClassVar[str]
    """The invariant's name."""
    watched_kinds: ClassVar[tuple[type, ...] | None] = None
    """The object types whose changes are passed to `on_committed`, or None for all types."""

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(self.rule, history.clock)
        self._history = history

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Check a committed entry. The history has already been updated with its changes."""
