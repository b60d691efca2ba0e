"""Checks that the task reaper keeps as many tasks as the history limit allows, and the newest ones.

Source: swarmkit manager/orchestrator/taskreaper.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.swarm.committed_history import is_desired, slot_of
from simswarm.check.swarm.tasks import describe
from simswarm.runner.outcome.base import OutcomeCheck
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.store import Change


class TaskHistoryIsKept(OutcomeCheck):
    """A slot in use loses only tasks beyond the history limit, the oldest first."""

    rule = "task history is kept"

    def on_committed(self, changes: Sequence[Change]) -> None:
        history = self.run.monitor.history
        if history.cluster is None or self.run.disturbances.is_forced_cluster:
            return
        for task in history.deleted:
            service = history.services.get(task.service_id)
            if service is None or service.job is not None or task.desired_state == TaskState.REMOVE:
                continue
            left = list(history.tasks_in(slot_of(task)))
            is_in_use = any(is_desired(other) and other not in history.created for other in left)
            if not is_in_use or not (task.slot or task.node_id in history.nodes):
                continue
            policy = service.spec.task.restart
            limit = history.cluster.spec.task_history_limit
            self._check(
                task, left, policy.max_attempts + 1 if policy and policy.max_attempts else limit
            )

    def _check(self, task: Task, left: Sequence[Task], limit: int) -> None:
        self.checked += 1
        # tasks of a slot that was scaled away count until they are deleted, in the same entry
        kept = len(left) + sum(
            other.desired_state == TaskState.REMOVE and slot_of(other) == slot_of(task)
            for other in self.run.monitor.history.deleted
        )
        if limit < 0 or kept < limit:
            self.fail(f"{describe(task)} is deleted, which leaves {kept} tasks (limit {limit})")
        for other in left:
            if other.status.state > TaskState.RUNNING and _reported(other) < _reported(task):
                self.fail(f"{describe(task)} is deleted before the older {describe(other)}")


def _reported(task: Task) -> Instant:
    return task.status.applied_at or task.status.timestamp
