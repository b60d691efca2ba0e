"""Checks task states, which only move forward, and the number of live tasks per slot.

A task is live if its desired state is at most `running`. A slot has one live task, and a
replacement takes over in the same entry. A slot gets a second live task only from an update with
the order `start-first`: one per spec version, and one more if a new leader restarts the update. An
interrupted update leaves its tasks, and the restart supervisor, which ignores updates, replaces
each of them that fails.

A global service can also get a second task on a node whose only task has ended permanently. If the
node changes during an update, before the updater reaches it, both the orchestrator and the updater
create a task.

Invariants:
    I1. Work is O(changed): each change contains the old object.

Source: swarmkit design/task_model.md; manager/orchestrator/update/updater.go (updateTask puts
the creation and the shutdowns of a stop-first update into one transaction),
manager/orchestrator/restart/restart.go (Restart), manager/orchestrator/global/global.go
(reconcileOneNode).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    SlotKey,
    get_slot_key,
)
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import STATE_NAMES, Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import UpdateOrder
from simswarm.swarm.store import Change


def is_live(task: Task) -> bool:
    """Return True if a task's desired state is at most RUNNING and it is not a job's task."""
    return task.desired_state <= TaskState.RUNNING and task.job_iteration is None


def describe(task: Task) -> str:
    """Return a task's service name, slot and short id for use in violation messages."""
    place = f".{task.slot}" if task.slot else ""
    return f"task {task.service_name}{place} ({task.id[:12]})"


class StatesOnlyMoveForward(HistoryInvariant):
    """A task's observed state and desired state never move backwards."""

    rule = "task states only move forward"
    watched_kinds = (Task,)

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        for task, old, _ in self._history.task_changes:
            if old is None:
                continue
            self.checked += 1
            if old.status.state <= task.status.state and old.desired_state <= task.desired_state:
                continue
            for field_name, previous, current in (
                ("state", old.status.state, task.status.state),
                ("desired state", old.desired_state, task.desired_state),
            ):
                if current < previous:
                    path = f"from {STATE_NAMES[previous]} to {STATE_NAMES[current]}"
                    self.fail(f"{field_name} of {describe(task)} moved backwards {path}")


class OneLiveTaskPerSlot(HistoryInvariant):
    """Invariant: a slot has at most one task that should run, except during some updates.

    A start-first update adds one task per spec version. The updater of a global service may also
    add a task beside one that the orchestrator has just created in response to a node change.
    """

    rule = "one live task per slot"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._filled: dict[SlotKey, int | None] = {}
        """Slot → spec version of the task that refilled it after a node change during an update."""
        self._grown: dict[tuple[SlotKey, int | None], tuple[int, Instant | None]] = {}
        """(Slot, spec version) → (election count, update start time) when the slot last grew."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        history = self._history
        new = {task.id: task for task in history.created}
        grown = {get_slot_key(task): task for task in new.values() if is_live(task)}
        for slot, task in grown.items():
            self.checked += 1
            slot_tasks = (
                *history.get_slot_tasks(slot),
                *(other for other in history.deleted if get_slot_key(other) == slot),
            )
            before = (
                history.get_previous_version(other) for other in slot_tasks if other.id not in new
            )
            versions = [other.spec_version for other in before if is_live(other)]
            if task.spec_version not in versions:
                # The additional task has failed, or a rollback has restored the version. An updater
                # that has seen the slot like this adds a task, even after a restart of the old one.
                self._grown.pop((slot, task.spec_version), None)
            self._check_slot(slot, task, len(versions))

    def _check_slot(self, key: SlotKey, task: Task, previous_count: int) -> None:
        count = sum(map(is_live, self._history.get_slot_tasks(key)))
        service = self._history.services.get(task.service_id)
        if previous_count == 0:
            self._filled.pop(key, None)
            if service is not None and _is_global_task_created_during_update(service, task):
                self._filled[key] = task.spec_version
        if count <= max(previous_count, 1):
            return
        status = None if service is None else service.update_status
        update = self._history.elections(), None if status is None else status.started_at
        last = self._grown.get((key, task.spec_version))
        if service is None or not _may_start_first(service):
            # The only exception is the race between the updater and a node change.
            if (
                not previous_count + 1 == count == 2
                or self._filled.pop(key, -1) != task.spec_version
            ):
                self.fail(f"{describe(task)} is one of {count} live tasks in its slot; expected 1")
        elif count > previous_count + 1 or last == update:
            self.fail(
                f"{describe(task)} exceeds the start-first allowance: "
                f"its slot has {count} live tasks"
            )
        self._grown[key, task.spec_version] = update


def _is_global_task_created_during_update(service: Service, task: Task) -> bool:
    """Return True if the orchestrator has created this task of a global service during an update.

    The updater and the restart supervisor create tasks with the desired state `ready`.
    """
    status = service.update_status
    updating = status is not None and status.state == UpdateState.UPDATING
    return updating and not task.slot and task.desired_state == TaskState.RUNNING


def _may_start_first(service: Service) -> bool:
    """Return True if the service's current or previous spec uses the `start-first` order.

    A rollback, or an updater that has just been replaced, uses the previous spec.
    """
    return any(
        config is not None and config.order == UpdateOrder.START_FIRST
        for spec in filter(None, (service.spec, service.previous_spec))
        for config in (spec.update, spec.rollback)
    )
