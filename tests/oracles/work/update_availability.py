"""Checks that updates and rollbacks shut down a running task only when it is being replaced.

A running task on an available node may be shut down only:

    together with the creation of its replacement    stop-first
    after another task in its slot has run           start-first

Related rules are checked elsewhere: the number of unavailable slots and paused updates in
`check/swarm/updates.py`, changes that need no new tasks in `check/swarm/replacement.py`, and tasks
that are reported as running too early in `causes/containers.py`.

Source: swarmkit manager/orchestrator/update/updater.go (updateTask, useExistingTask).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.check.swarm.committed_history import get_slot_key, is_desired
from simswarm.check.swarm.placement import find_unmet_constraint
from simswarm.check.swarm.tasks import describe
from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.model.objects import Node, Service, Task, TaskState, UpdateState
from simswarm.swarm.store import Change
from tests.oracles.base import OutcomeCheck, RunContext

_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)


class UpdatesKeepAvailability(OutcomeCheck):
    """Checks that an update shuts down a running task only when its update order allows it."""

    rule = "updates keep the promised availability"

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._history = run.monitor.history
        self._leadership = (0, 0)
        self._superseded: set[str] = set()
        """The ids of tasks in whose slot another task has reached the running state."""
        self._sharing_slot: set[str] = set()
        """The ids of tasks that shared their slot with another task when an update may have begun.
        """

    def on_committed(self, changes: Sequence[Change]) -> None:
        history = self._history
        if self.run.disturbances.is_forced_cluster:
            return
        if self._leadership != (leadership := (history.elections(), history.leadership)):
            self._leadership = leadership
            self._record_shared_slots(history.tasks.values())
        for task, old in history.stopped:
            if task.desired_state == TaskState.SHUTDOWN and self._should_keep_running(old):
                self._check_shutdown(task)
        for task, before, is_deleted in history.task_changes:
            self._on_task(task, before, is_deleted=is_deleted)
        for change in history.other_changes:
            match change.object:
                case Service(id=id, update_status=status):
                    if status is None or status.state not in _PAUSED:
                        self._record_shared_slots(history.get_service_tasks(id))
                case Node(id=id):
                    self._record_shared_slots(
                        task for task in history.get_active_node_tasks(id) if not task.slot
                    )

    def _on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        history = self._history
        service = history.services.get(task.service_id)
        if is_deleted:
            self._superseded.discard(task.id)
            self._sharing_slot.discard(task.id)
            if is_desired(task):
                self._record_shared_slots(history.get_service_tasks(task.service_id))
        elif service is None:
            return
        elif old is None:
            if task.spec_version != service.spec_version:  # the last write of a replaced update
                self._record_shared_slots(history.get_slot_tasks(get_slot_key(task)))
        elif task.status.state == TaskState.RUNNING != old.status.state:
            self._superseded.update(other.id for other in history.get_slot_siblings(task))

    def _record_shared_slots(self, tasks: Iterable[Task]) -> None:
        history = self._history
        for task in tasks:
            if is_desired(history.get_previous_version(task)) and any(
                map(is_desired, history.get_slot_siblings(task))
            ):
                self._sharing_slot.add(task.id)

    def _should_keep_running(self, task: Task) -> bool:
        """Return True if a task runs, and only an update has a reason to shut it down."""
        history = self._history
        service, node = history.services.get(task.service_id), history.nodes.get(task.node_id)
        if service is None or node is None or service.job is not None or task.volumes:
            return False
        if not task.slot and (
            history.has_node_changed_recently(node.id)
            or find_unmet_constraint(service.spec.task.placement.constraints, node) is not None
        ):
            return False
        is_available = history.is_stably_available(node.id) and history.has_node_stayed_available(
            task
        )
        return task.status.state == TaskState.RUNNING and is_available

    def _check_shutdown(self, task: Task) -> None:
        self.checked += 1
        slot = get_slot_key(task)
        if task.id in self._superseded or any(
            get_slot_key(new) == slot for new in self._history.created
        ):
            return
        if task.id not in self._sharing_slot:
            self.fail(f"{describe(task)} was shut down before any replacement was running")
        elif not any(
            is_desired(other) and other.status.state == TaskState.RUNNING
            for other in self._history.get_slot_tasks(slot)
        ):
            self.exempt(Quirk.SECOND_UPDATE_STOPS_OLD_TASK)
