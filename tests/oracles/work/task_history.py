"""Checks that the task reaper retains the newest tasks, up to the task history limit.

Source: swarmkit manager/orchestrator/taskreaper.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.swarm.committed_history import get_slot_key, is_desired
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.store import Change
from tests.oracles.base import OutcomeCheck


class TaskHistoryIsKept(OutcomeCheck):
    """Checks that an active slot loses only tasks beyond the history limit, oldest first."""

    rule = "task history is kept"

    def on_committed(self, changes: Sequence[Change]) -> None:
        history = self.run.monitor.history
        if history.cluster is None or self.run.disturbances.is_forced_cluster:
            return
        for task in history.deleted:
            service = history.services.get(task.service_id)
            if service is None or service.job is not None or task.desired_state == TaskState.REMOVE:
                continue
            remaining = list(history.get_slot_tasks(get_slot_key(task)))
            is_in_use = any(
                is_desired(other) and other not in history.created for other in remaining
            )
            if not is_in_use or not (task.slot or task.node_id in history.nodes):
                continue
            policy = service.spec.task.restart
            limit = history.cluster.spec.task_history_limit
            self._check_deletion(
                task,
                remaining,
                policy.max_attempts + 1 if policy and policy.max_attempts else limit,
            )

    def _check_deletion(self, task: Task, remaining: Sequence[Task], limit: int) -> None:
        self.checked += 1
        # tasks of a slot that was scaled away count until they are deleted, in the same entry
        kept = len(remaining) + sum(
            other.desired_state == TaskState.REMOVE and get_slot_key(other) == get_slot_key(task)
            for other in self.run.monitor.history.deleted
        )
        if limit < 0 or kept < limit:
            self.fail(f"{describe(task)} is deleted, which leaves {kept} tasks (limit {limit})")
        for other in remaining:
            if other.status.state > TaskState.RUNNING and _get_status_time(
                other
            ) < _get_status_time(task):
                self.fail(f"{describe(task)} is deleted before the older {describe(other)}")


def _get_status_time(task: Task) -> Instant:
    return task.status.applied_at or task.status.timestamp
