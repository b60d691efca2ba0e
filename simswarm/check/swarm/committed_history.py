"""Holds the committed objects with timestamps and previous versions, shared by all invariants.

    CommittedStream ──> CommittedHistory.on_committed ──> tables ──> invariants that share them

It receives each entry before the invariants do, so the tables include the entry that they check.

Invariants:
    I1. Work is O(changed), except in queries for a whole node or slot.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import ClassVar, TypeVar

from simswarm.check.invariant import Invariant
from simswarm.check.swarm.deadlines import CATCH_UP, Deadlines, LeaderStalls
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.objects import Cluster, Node, NodeState, Service, Task, TaskState, Volume
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.store import Change, Deleted, Updated

K = TypeVar("K")
T = TypeVar("T")
RACE_WINDOW = 2 * SECOND
"""A decision may rest on the state of a node a moment ago: swarmkit doesn't check the node again
when it writes the assignment of a pending task (scheduler.go:applySchedulingDecisions)."""
SlotKey = tuple[str, int, str]
"""Service id, slot, and the node id for tasks of global services."""


def wait_of_fast_clock(duration: Duration) -> Duration:
    """Return the shortest time after which a leader's timer of this duration can fire: in hunts,
    clocks run up to 30 % too fast."""
    return duration * 3 // 4


def wait_of_slow_clock(duration: Duration) -> Duration:
    """Return the longest time after which such a timer fires, by a clock that is 30 % too slow."""
    return duration * 3 // 2


def slot_of(task: Task) -> SlotKey:
    """Return the slot of a task."""
    return task.service_id, task.slot, "" if task.slot else task.node_id


def is_desired(task: Task) -> bool:
    """Return True if a task is desired to run or to complete, whatever its state is."""
    return task.desired_state <= TaskState.COMPLETE


def occupies_node(task: Task) -> bool:
    """Return True if a task uses resources of a node, and may run there."""
    return task.node_id != "" and TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING


def is_up_and_undrained(node: Node | None) -> bool:
    """Return True if the node exists and is neither down nor drained, so that its tasks stay."""
    return (
        node is not None
        and node.status.state != NodeState.DOWN
        and node.spec.availability != Availability.DRAIN
    )


TaskChange = tuple[Task, Task | None, bool]
"""A task that an entry creates, updates or deletes; the task before an update; True if it is
deleted."""


class CommittedHistory:
    """The committed objects after each entry."""

    def __init__(
        self, clock: Callable[[], Instant], elections: Callable[[], int], stalls: LeaderStalls
    ) -> None:
        """`elections` returns the number of elections won so far."""
        self.clock = clock
        self._stalls = stalls
        self.deadlines = Deadlines(clock, stalls)
        """Checks that are due at a certain time."""
        self.elections = elections
        self._last_election: tuple[int, Instant] = (0, 0)
        """The number of elections won, and when a commit first showed that number."""
        self.leadership = 0
        """Number of changes of the leader."""
        self.led_since: Instant = 0
        """The time at which the present leader was first seen to commit an entry."""
        self.cluster: Cluster | None = None
        self.nodes: dict[str, Node] = {}
        self.earlier: dict[str, tuple[Node | None, Instant]] = {}
        """Node id → the node before its last change, and the time of that change."""
        self._available_since: dict[str, Instant] = {}
        """Node id → when the node last became able to keep tasks."""
        self._available_since_wall: dict[str, Instant] = {}
        """The same by the leader's clock, which also sets the timestamps of tasks."""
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
        """The tasks that this entry tells to stop, each with its previous version."""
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
        """Nanoseconds since the swarm was up."""
        return self.clock()

    @property
    def stalled_until(self) -> Instant:
        """The last time at which the leader was found unable to work."""
        return self._stalls.until

    def is_past(self, due: Instant) -> bool:
        """Return True if this time has passed for the present leader, and it has been able to work
        since."""
        return self.clock() >= max(due, self._last_election[1], self._stalls.until + CATCH_UP)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        now = self.clock()
        self._stalls.committed(index)
        if self.elections() != self._last_election[0]:
            self._last_election = self.elections(), now
        if now > self._last_election[1]:
            # entries that are committed with a new leader's first one come from its predecessor
            self.leadership, self.led_since = self._last_election
        self._previous.clear()
        self.task_changes, self.other_changes = [], []
        self.created, self.assigned, self.stopped, self.deleted = [], [], [], []
        for change in changes:
            item = change.object
            if type(item) is not Task:
                self._on_other(change, now)
            elif type(change) is Updated:
                assert isinstance(change.old, Task)
                self._on_task_updated(item, change.old)
            else:
                self._on_task(item, gone=type(change) is Deleted)

    def _on_other(self, change: Change, now: Instant) -> None:
        self.other_changes.append(change)
        item, gone = change.object, type(change) is Deleted
        match item:
            case Service():
                _put_or_delete(self.services, item.id, item, gone=gone)
            case Node():
                before = self.nodes.get(item.id)
                self.earlier[item.id] = before, now
                if is_up_and_undrained(item) and not is_up_and_undrained(before):
                    self._available_since[item.id] = now
                    self._available_since_wall[item.id] = item.meta.updated_at
                _put_or_delete(self.nodes, item.id, item, gone=gone)
            case Volume():
                _put_or_delete(self.volumes, item.id, item, gone=gone)
            case Cluster():
                self.cluster = item

    def _on_task(self, task: Task, *, gone: bool) -> None:
        """Take up a task that is created or deleted."""
        self.task_changes.append((task, None, gone))
        (self.deleted if gone else self.created).append(task)
        if not gone and occupies_node(task):
            self.assigned.append(task)
        _put_or_delete(self.tasks, task.id, task, gone=gone)
        _index(self._by_slot, slot_of(task), task.id, gone=gone)
        _index(self._by_service, task.service_id, task.id, gone=gone)
        _index(self._by_node, task.node_id, task.id, gone=gone)

    def _on_task_updated(self, task: Task, old: Task) -> None:
        self.task_changes.append((task, old, False))
        if not occupies_node(old) and occupies_node(task):
            self.assigned.append(task)
        if old.desired_state <= TaskState.COMPLETE < task.desired_state:
            self.stopped.append((task, old))
        self.tasks[task.id] = task
        self._previous.setdefault(task.id, old)
        # a job's task in slot 0 gets its slot key from its node, once it has one
        if slot_of(old) != slot_of(task):
            _index(self._by_slot, slot_of(old), task.id, gone=True)
            _index(self._by_slot, slot_of(task), task.id, gone=False)
        if old.node_id != task.node_id:
            _index(self._by_node, old.node_id, task.id, gone=True)
            _index(self._by_node, task.node_id, task.id, gone=False)

    def was_up_for_a_while(self, node_id: str) -> bool:
        """Return True if a node has kept its tasks for some time, so that no decision can rest on
        another state."""
        back = self._available_since.get(node_id, 0)
        return is_up_and_undrained(self.nodes.get(node_id)) and not self.is_recent(back)

    def has_stayed(self, task: Task) -> bool:
        """Return True if the task's node has kept its tasks since the task was created. Otherwise
        the task is replaced, maybe much later: nobody replaces it while its restart is delayed."""
        return self._available_since_wall.get(task.node_id, 0) <= task.meta.created_at

    def has_just_changed(self, node_id: str) -> bool:
        """Return True if effects of a node's last change may still be under way."""
        return self.is_recent(self.earlier.get(node_id, (None, 0))[1])

    def is_recent(self, at: Instant) -> bool:
        """Return True if a decision may still rest on the state before this time. A leader's
        decisions wait while it is stalled."""
        return at > 0 and self.clock() - max(at, self._stalls.until) <= RACE_WINDOW

    def slot_siblings(self, new: Task) -> list[Task]:
        """Return the other tasks of a slot as they were before this entry."""
        return [self.before(task) for task in self.tasks_in(slot_of(new)) if task.id != new.id]

    def before(self, task: Task) -> Task:
        """Return a task as it was before this entry, or as it is if it is new."""
        return self._previous.get(task.id, task)

    def tasks_on(self, node_id: str) -> Iterator[Task]:
        """Return the tasks that use resources of a node."""
        return filter(occupies_node, self.all_tasks_on(node_id))

    def all_tasks_on(self, node_id: str) -> Iterator[Task]:
        """Return all tasks that were assigned to a node, ended ones included."""
        return map(self.tasks.__getitem__, self._by_node.get(node_id, ()))

    def count_on(self, node_id: str) -> int:
        """Return the number of tasks that were assigned to a node, ended ones included."""
        return len(self._by_node.get(node_id, ()))

    def tasks_of(self, service_id: str) -> Iterator[Task]:
        """Return all tasks of a service."""
        return map(self.tasks.__getitem__, self._by_service.get(service_id, ()))

    def tasks_in(self, slot: SlotKey) -> Iterator[Task]:
        """Return all tasks in a slot."""
        return map(self.tasks.__getitem__, self._by_slot.get(slot, ()))


def _put_or_delete(table: dict[str, T], id: str, item: T, *, gone: bool) -> None:
    if gone:
        table.pop(id, None)
    else:
        table[id] = item


def _index(table: dict[K, dict[str, None]], key: K, id: str, *, gone: bool) -> None:
    if not gone:
        table.setdefault(key, {})[id] = None
        return
    entry = table.get(key)
    if entry is not None:
        entry.pop(id, None)
        if not entry:
            del table[key]


class HistoryInvariant(Invariant):
    """Base of the invariants about committed objects."""

    rule: ClassVar[str]
    """The invariant's name."""
    watched_kinds: ClassVar[tuple[type, ...] | None] = None
    """`on_committed` gets only entries that change an object of these kinds; None: all entries."""

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(self.rule, history.clock)
        self._history = history

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Check an entry that `history` has already taken up."""
