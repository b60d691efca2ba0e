"""Checks jobs: the number of their tasks, one task per slot or node, and the end of failed tasks.

A job has at most as many tasks as completions are wanted, and runs at most `max_concurrent` of
them. Each has a slot of its own, or a node of its own in a global job. A failed task is shut down,
so that the restart policy can replace it.

Only tasks of the present iteration count, if they are complete or should become so. Jobs whose
numbers were changed are not checked: Swarm subtracts unsigned numbers there, and may create one
task too many.

When a manager leads for the second time, it runs the orchestrator of jobs twice (moby/moby#53632,
#42742). Jobs are not checked from then on.

Invariants:
    I1. Work is O(changed), with a look at all tasks of a job that gets new ones.

Source: swarmkit manager/orchestrator/jobs.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant, is_desired
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.objects import Service, Task, TaskState
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob
from simswarm.swarm.store import Change

TIME_LIMIT: Duration = 5 * SECOND
"""The orchestrator needs less time to look at a job again."""


class JobsStayWithinLimits(HistoryInvariant):
    """A job has no more tasks than completions are wanted, each with its own slot or node, and runs
    no more of them at once than allowed. Failed tasks are shut down."""

    rule = "jobs stay within their limits"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory, most_wins: Callable[[], int]) -> None:
        """`most_wins` returns the highest number of elections that a single manager has won."""
        super().__init__(history)
        self._most_wins = most_wins

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        grown: dict[str, None] = {}
        for task, old, is_deleted in self._history.task_changes:
            if task.job_iteration is None or is_deleted:
                continue
            if _has_failed(task):
                self._history.deadlines.expect(self, task.id, TIME_LIMIT)
            if old is None and _is_counted(task) and self._job_of(task) is not None:
                grown[task.service_id] = None
        for id in grown:
            self._check_limits(self._history.services[id])

    def on_deadline(self, key: str) -> None:
        """Report a failed task that isn't shut down."""
        task = self._history.tasks.get(key)
        if task is not None and _has_failed(task) and self._job_of(task) is not None:
            self.checked += 1
            self.fail(f"{describe(task)} has failed but is not shut down")

    def _job_of(self, task: Task) -> Service | None:
        """Return the task's job if it can be checked, and if this is its present iteration."""
        job = self._history.services.get(task.service_id)
        if job is None or job.job is None or job.job.iteration != task.job_iteration:
            return None
        before = job.previous_spec
        has_other_numbers = before is not None and before.mode != job.spec.mode
        return None if has_other_numbers or self._most_wins() > 1 else job

    def _check_limits(self, job: Service) -> None:
        """Check the number of tasks, and that no two share a slot, or a node in a global job."""
        self.checked += 1
        name, mode = job.spec.name, job.spec.mode
        tasks = [
            task
            for task in self._history.tasks_of(job.id)
            if job.job is not None and task.job_iteration == job.job.iteration and _is_counted(task)
        ]
        taken: dict[str | int, Task] = {}
        for task in tasks:
            if is_desired(task):
                place = task.node_id if isinstance(mode, GlobalJob) else task.slot
                other = taken.setdefault(place, task)
                if other is not task:
                    self.fail(f"{describe(task)} shares its slot or node with {describe(other)}")
        if not isinstance(mode, ReplicatedJob):
            return
        if len(tasks) > (limit := mode.total_completions):
            self.fail(f"job {name} has {len(tasks)} tasks but needs only {limit} completions")
        at_once = sum(task.status.state != TaskState.COMPLETE for task in tasks)
        if at_once > (limit := mode.max_concurrent):
            self.fail(f"job {name} runs {at_once} tasks at once (limit {limit})")


def _has_failed(task: Task) -> bool:
    """Return True if a task should complete but can't any more."""
    return task.status.state > TaskState.COMPLETE == task.desired_state


def _is_counted(task: Task) -> bool:
    return task.status.state == TaskState.COMPLETE or is_desired(task)
