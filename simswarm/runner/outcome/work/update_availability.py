"""Checks that updates and rollbacks take no task away whose replacement doesn't run.

A running task on an available node is shut down only

    together with the creation of its replacement    stop-first
    after another task of its slot has run           start-first

Source: swarmkit manager/orchestrator/update/updater.go (updateTask, useExistingTask).
Not here: the number of slots that are down at once, paused updates (`check/swarm/updates.py`),
changes that need no new tasks (`check/swarm/replacement.py`), tasks that are reported as running
too early (`causes/containers.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.check.swarm.committed_history import is_desired, slot_of
from simswarm.check.swarm.placement import first_unmet
from simswarm.check.swarm.tasks import describe
from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.model.objects import Node, Service, Task, TaskState, UpdateState
from simswarm.swarm.store import Change

_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)


class UpdatesKeepAvailability(OutcomeCheck):
    """An update shuts a running task down only as its order allows."""

    rule = "updates keep the promised availability"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._history = run.monitor.history
        self._leadership = (0, 0)
        self._relieved: set[str] = set()
        """Tasks beside which another task of the slot has run."""
        self._found_in_pair: set[str] = set()
        """Tasks that shared their slot with another one when an update may have begun."""

    def on_committed(self, changes: Sequence[Change]) -> None:
        history = self._history
        if self.run.disturbances.is_forced_cluster:
            return
        if self._leadership != (leadership := (history.elections(), history.leadership)):
            self._leadership = leadership
            self._note_pairs(history.tasks.values())
        for task, old in history.stopped:
            if task.desired_state == TaskState.SHUTDOWN and self._may_stay(old):
                self._check_shutdown(task)
        for task, before, is_deleted in history.task_changes:
            self._on_task(task, before, is_deleted=is_deleted)
        for change in history.other_changes:
            match change.object:
                case Service(id=id, update_status=status):
                    if status is None or status.state not in _PAUSED:
                        self._note_pairs(history.tasks_of(id))
                case Node(id=id):
                    self._note_pairs(task for task in history.tasks_on(id) if not task.slot)

    def _on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        history = self._history
        service = history.services.get(task.service_id)
        if is_deleted:
            self._relieved.discard(task.id)
            self._found_in_pair.discard(task.id)
            if is_desired(task):
                self._note_pairs(history.tasks_of(task.service_id))
        elif service is None:
            return
        elif old is None:
            if task.spec_version != service.spec_version:  # the last write of a replaced update
                self._note_pairs(history.tasks_in(slot_of(task)))
        elif task.status.state == TaskState.RUNNING != old.status.state:
            self._relieved.update(other.id for other in history.slot_siblings(task))

    def _note_pairs(self, tasks: Iterable[Task]) -> None:
        history = self._history
        for task in tasks:
            if is_desired(history.before(task)) and any(
                map(is_desired, history.slot_siblings(task))
            ):
                self._found_in_pair.add(task.id)

    def _may_stay(self, task: Task) -> bool:
        """Return True if a task runs, and only an update has a reason to shut it down."""
        history = self._history
        service, node = history.services.get(task.service_id), history.nodes.get(task.node_id)
        if service is None or node is None or service.job is not None or task.volumes:
            return False
        if not task.slot and (
            history.has_just_changed(node.id)
            or first_unmet(service.spec.task.placement.constraints, node) is not None
        ):
            return False
        is_available = history.was_up_for_a_while(node.id) and history.has_stayed(task)
        return task.status.state == TaskState.RUNNING and is_available

    def _check_shutdown(self, task: Task) -> None:
        self.checked += 1
        slot = slot_of(task)
        if task.id in self._relieved or any(slot_of(new) == slot for new in self._history.created):
            return
        if task.id not in self._found_in_pair:
            self.fail(f"{describe(task)} is shut down, though no replacement of it has run")
        elif not any(
            is_desired(other) and other.status.state == TaskState.RUNNING
            for other in self._history.tasks_in(slot)
        ):
            self.excuse(Quirk.SECOND_UPDATE_STOPS_OLD_TASK)
