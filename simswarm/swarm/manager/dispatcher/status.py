"""Batches the dispatcher's writes: reported task statuses, node statuses and released volumes.

The latest report per task, node or volume is kept until the next flush. A flush happens every 100
ms, counted from the end of the previous one, or immediately once 10,000 reports are pending. The
timer runs only while reports are pending, but stays in phase, so a report waits 0 to 100 ms.

Invariants:
    I1. A task's observed state never decreases: lower reports are dropped.
    I2. At most one flush is in progress. It is divided into writes of at most 200 changes.

Source: swarmkit manager/dispatcher/dispatcher.go (processUpdates, markNodesUnknown,
moveTasksToOrphaned).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar

from simswarm.swarm.base.effects import Outbox, TimerKey
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.work_queue import split_into_chunks
from simswarm.swarm.model.defaults import (
    STATUS_BATCH_INTERVAL,
    STATUS_BATCH_ITEMS,
)
from simswarm.swarm.model.objects import (
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Task,
    TaskState,
    TaskStatus,
    Volume,
)
from simswarm.swarm.model.volumes import PublishState
from simswarm.swarm.store import NamedWrite, Outcome, Store, Tx, Write, by_name

UNKNOWN_MESSAGE = 'Node moved to "unknown" state due to leadership change in cluster'


class NodeUpdate(Value, frozen=True):
    """A change of a node's status. An empty address or description keeps the stored value."""

    node_id: str
    status: NodeStatus
    description: NodeDescription | None = None


class StatusUpdatesWrite(Value, frozen=True):
    """A store write that applies the task statuses and node updates reported by agents.

    Reports about deleted objects are dropped, as are statuses that are unchanged or lower than the
    stored ones.
    """

    name: ClassVar[str] = "dispatcher.update"
    statuses: tuple[tuple[str, TaskStatus], ...]
    nodes: tuple[NodeUpdate, ...]
    applied_by: str

    def __call__(self, tx: Tx) -> None:
        for task_id, status in self.statuses:
            self._write_task_status(tx, task_id, status)
        for update in self.nodes:
            self._write_node_update(tx, update)

    def _write_node_update(self, tx: Tx, update: NodeUpdate) -> None:
        node = tx.get(Node, update.node_id)
        if node is None:
            return
        status = update.status
        if not status.address:
            status = replace(status, address=node.status.address)
        description = update.description or node.description
        tx.update(replace(node, status=status, description=description))

    def _write_task_status(self, tx: Tx, task_id: str, status: TaskStatus) -> None:
        task = tx.get(Task, task_id)
        if task is None or task.status.state > status.state:
            return
        stored = task.status
        same = replace(status, applied_by=stored.applied_by, applied_at=stored.applied_at)
        if same == stored:
            return
        applied = replace(status, applied_by=self.applied_by, applied_at=tx.now.wall)
        tx.update(replace(task, status=applied))


def mark_nodes_unknown(node_ids: Sequence[str], tx: Tx) -> None:
    """Set nodes that aren't DOWN to UNKNOWN, because a new leader has no heartbeats from them."""
    for node_id in node_ids:
        node = tx.get(Node, node_id)
        if node is None or node.status.state == NodeState.DOWN:
            continue
        status = replace(node.status, state=NodeState.UNKNOWN, message=UNKNOWN_MESSAGE)
        tx.update(replace(node, status=status))


def mark_tasks_orphaned(task_ids: Sequence[str], tx: Tx) -> None:
    """Mark the given tasks as ORPHANED, after their node has been down for 24 hours."""
    # a task may have ended meanwhile
    for task_id in task_ids:
        task = tx.get(Task, task_id)
        if task is not None and TaskState.ASSIGNED <= task.status.state <= TaskState.RUNNING:
            status = replace(task.status, state=TaskState.ORPHANED)
            tx.update(replace(task, status=status))


def apply_volume_releases(releases: Sequence[tuple[str, str]], tx: Tx) -> None:
    """Set volume publications to PENDING_UNPUBLISH after their nodes have released the volumes.

    `releases` contains (volume id, node id) pairs. Repeated reports have no effect. In Swarm they
    may undo decisions made meanwhile.
    """
    for volume_id, node_id in releases:
        volume = tx.get(Volume, volume_id)
        if volume is not None:
            publications = tuple(
                replace(publication, state=PublishState.PENDING_UNPUBLISH)
                if (publication.node_id, publication.state)
                == (node_id, PublishState.PENDING_NODE_UNPUBLISH)
                else publication
                for publication in volume.publications
            )
            tx.update(replace(volume, publications=publications))


@dataclass(slots=True, eq=False, repr=False)
class UpdateBatcher:
    """Buffers task, node and volume status reports, and writes them to the store in batches."""

    _store: Store
    _out: Outbox
    _key: TimerKey
    _node_name: str
    """This manager's own name."""
    _on_nodes_written: Callable[[tuple[NodeUpdate, ...]], None]
    _interval_start: Instant
    _statuses: dict[str, TaskStatus] = field(default_factory=dict)
    _nodes: dict[str, NodeUpdate] = field(default_factory=dict)
    _released: dict[tuple[str, str], None] = field(default_factory=dict)
    _timer_is_set: bool = False
    _outstanding: int = 0
    """Writes of the last flush that are not committed yet."""

    def add_task_statuses(self, statuses: Sequence[tuple[str, TaskStatus]]) -> None:
        self._statuses.update(statuses)
        self._schedule_flush()

    def add_node_update(self, update: NodeUpdate) -> None:
        """Buffer a node update. If it has no description, the buffered description is kept."""
        waiting = self._nodes.get(update.node_id)
        if update.description is None and waiting is not None:
            update = replace(update, description=waiting.description)
        self._nodes[update.node_id] = update
        self._schedule_flush()

    def add_released_volumes(self, node_id: str, volumes: Sequence[str]) -> None:
        """Add cluster volumes that a node has released."""
        self._released.update({(volume, node_id): None for volume in volumes})
        self._schedule_flush()

    def flush(self) -> None:
        """Write all pending reports, unless the previous flush is still in progress."""
        self._timer_is_set = False
        if self._outstanding or not self._has_pending_updates:
            return
        applied_by = self._get_own_node_id()
        writes: list[Write] = [
            *(
                StatusUpdatesWrite(chunk, (), applied_by)
                for chunk in split_into_chunks([*self._statuses.items()])
            ),
            *(
                StatusUpdatesWrite((), chunk, applied_by)
                for chunk in split_into_chunks([*self._nodes.values()])
            ),
            *(
                NamedWrite("dispatcher.volumes", partial(apply_volume_releases, chunk))
                for chunk in split_into_chunks([*self._released])
            ),
        ]
        self._clear_pending_updates()
        self._outstanding = len(writes)
        for write in writes:
            self._store.update(write, self)

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Handle a completed write. After the last write of a flush, schedule the next flush."""
        self._outstanding -= 1
        if outcome.error is None and isinstance(write, StatusUpdatesWrite) and write.nodes:
            self._on_nodes_written(write.nodes)
        if not self._outstanding:
            self._interval_start = self._out.now.mono
            if self._has_pending_updates:
                self._schedule_flush()

    def stop(self) -> None:
        self._clear_pending_updates()
        if self._timer_is_set:
            self._timer_is_set = False
            self._out.cancel_timer(self._key)

    @property
    def _has_pending_updates(self) -> bool:
        return bool(self._statuses or self._nodes or self._released)

    def _clear_pending_updates(self) -> None:
        self._statuses.clear()
        self._nodes.clear()
        self._released.clear()

    def _schedule_flush(self) -> None:
        if self._outstanding:
            return
        if len(self._statuses) >= STATUS_BATCH_ITEMS or len(self._nodes) >= STATUS_BATCH_ITEMS:
            self.flush()
        elif not self._timer_is_set:
            self._timer_is_set = True
            since = (self._out.now.mono - self._interval_start) % STATUS_BATCH_INTERVAL
            self._out.set_timer(self._key, STATUS_BATCH_INTERVAL - since)

    def _get_own_node_id(self) -> str:
        nodes = self._store.find(Node, by_name(self._node_name))
        return nodes[0].id if nodes else ""
