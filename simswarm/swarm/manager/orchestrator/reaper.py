"""The task reaper, which deletes removed tasks and prunes each slot's task history.

    desired state REMOVE, and ended or never assigned   → deleted (scaled down, service removed)
    ORPHANED and without a service                      → deleted
    slot with more tasks than the history limit         → the oldest ended ones are deleted
                                                          (not for jobs)

Creating a task marks its slot. Marked slots are checked 250 ms later, or at once if more than 1000
marks are waiting. The history limit is the cluster's; a service with `max_attempts` keeps one task
more than that number, so that a new leader can count its restarts.

Invariants:
    I1. A task is deleted only if it has terminated or will never run on a node.
    I2. A slot stays marked only while more than one of its tasks can't be deleted yet.

Source: swarmkit manager/orchestrator/taskreaper/task_reaper.go. Without a cluster object Docker
20.10 keeps no history at all.
Tasks whose service is missing when a leader starts are deleted in `reconciler.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.manager.orchestrator.reconciler import delete_task
from simswarm.swarm.manager.orchestrator.tasks import SlotKey, sort_by_age
from simswarm.swarm.manager.work_queue import Batch, Leadership, StagedLoop
from simswarm.swarm.model.defaults import REAPER_BATCH_INTERVAL, REAPER_MAX_DIRTY
from simswarm.swarm.model.objects import Cluster, Service, Task, TaskState, is_terminal
from simswarm.swarm.model.specs import Global
from simswarm.swarm.store import (
    Change,
    Created,
    Deleted,
    Tx,
    Updated,
    by_desired_state,
    by_node,
    by_slot,
    by_state,
)

REAP = "reap"
TICK = "tick"


class TaskReaper(StagedLoop):
    """Deletes old tasks; a control loop of the leader."""

    owner = "reaper"

    def __init__(self, leadership: Leadership) -> None:
        super().__init__(leadership)
        self._limit = 0
        self._dirty: dict[SlotKey, None] = {}
        """Slots that may exceed the history limit."""
        self._cleanup: dict[str, None] = {}
        """Ids of tasks to delete."""
        self._to_check: dict[SlotKey, None] = {}
        """Marked slots that the current pass still has to check."""
        self._ticking = False

    def start(self) -> None:
        """Load the history limit, and queue the deletions that the previous leader left undone."""
        for cluster in self._store.find(Cluster):
            self._limit = cluster.spec.task_history_limit
        for task in self._store.find(Task, by_state(TaskState.ORPHANED)):
            self._mark_for_cleanup(task)
        for task in self._store.find(Task, by_desired_state(TaskState.REMOVE)):
            self._mark_for_cleanup(task)
        if self._cleanup:
            self.add(REAP)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        marked = False
        for change in changes:
            item = change.object
            if type(item) is Cluster and type(change) is not Deleted:
                self._limit = item.spec.task_history_limit
                marked = marked or isinstance(change, Updated)
            elif type(item) is Task and type(change) is not Deleted:
                if type(change) is Created:
                    self._dirty[item.service_id, item.slot, item.node_id] = None
                else:
                    self._mark_for_cleanup(item)
                marked = True
        if marked:
            self._schedule_cleanup()

    def on_timer(self, name: str) -> None:
        assert name == TICK
        self._ticking = False
        self._queue_cleanup()

    def stop(self) -> None:
        super().stop()
        self._out.cancel_timer(self._make_timer_key(TICK))

    def perform(self, stage: str, batch: Batch) -> None:
        """Prune the queued slots' history and delete queued tasks, until the batch is full.

        The order matters, because tasks to be deleted still count as history of their slot.
        """
        while self._to_check and batch.remaining_capacity():
            key = next(iter(self._to_check))
            if self._prune_slot_history(batch, key):
                del self._to_check[key]
        for task_id in batch.take(self._cleanup):
            delete_task(batch, task_id)

    def on_stage_finished(self, stage: str) -> None:
        if self._cleanup or self._to_check:
            self.add(REAP)

    def _mark_for_cleanup(self, task: Task) -> None:
        state = task.status.state
        orphaned = not task.service_id and state >= TaskState.ORPHANED
        removed = task.desired_state == TaskState.REMOVE and (
            state < TaskState.ASSIGNED or state >= TaskState.COMPLETE
        )
        if orphaned or removed:
            self._cleanup[task.id] = None

    def _schedule_cleanup(self) -> None:
        if len(self._dirty) + len(self._cleanup) > REAPER_MAX_DIRTY:
            self._out.cancel_timer(self._make_timer_key(TICK))
            self._ticking = False
            self._queue_cleanup()
        elif not self._ticking:
            self._ticking = True
            self._out.set_timer(self._make_timer_key(TICK), REAPER_BATCH_INTERVAL)

    def _queue_cleanup(self) -> None:
        self._to_check.update(self._dirty)
        if self._cleanup or self._to_check:
            self.add(REAP)

    def _prune_slot_history(self, batch: Batch, key: SlotKey) -> bool:
        """Delete a slot's tasks beyond the history limit. Return False if the batch filled up."""
        service = batch.tx.get(Service, key[0])
        # A negative limit means that the history is unlimited.
        limit = -1 if service is None else self._get_history_limit(service)
        tasks = [] if service is None or limit < 0 else _list_slot_tasks(batch.tx, service, key)
        if len(tasks) <= limit or limit < 0:
            self._dirty.pop(key, None)
            return True
        surplus = len(tasks) - limit
        alive = 0
        for task in sort_by_age(tasks):
            if not _is_deletable(task):
                alive += 1
                continue
            if not batch.remaining_capacity():
                return False
            batch.tx.delete(Task, task.id)
            surplus -= 1
            if surplus == 0:
                break
        if alive <= 1:
            self._dirty.pop(key, None)
        return True

    def _get_history_limit(self, service: Service) -> int:
        policy = service.spec.task.restart
        if policy is not None and policy.max_attempts > 0:
            return policy.max_attempts + 1
        return self._limit


def _list_slot_tasks(tx: Tx, service: Service, key: SlotKey) -> list[Task]:
    """Return the tasks of a slot; for global services those on the node.

    Jobs have no history, because their completed tasks count towards the job's completions.
    """
    service_id, number, node_id = key
    if service.job is not None:
        return []
    if isinstance(service.spec.mode, Global):
        return [task for task in tx.find(Task, by_node(node_id)) if task.service_id == service_id]
    return tx.find(Task, by_slot(service_id, number))


def _is_deletable(task: Task) -> bool:
    ended = is_terminal(task.status.state)
    never_ran = task.status.state < TaskState.ASSIGNED and task.desired_state > TaskState.RUNNING
    return ended or never_ran
