"""Checks that Swarm jobs respect their task limits and shut down their failed tasks.

A job has at most `total_completions` tasks, and runs at most `max_concurrent` of them at a time.
Each task has its own slot, or its own node in a global job. A failed task is shut down, so that the
restart policy can replace it.

Only tasks of the current iteration count, if they are complete or desired to complete. Jobs whose
limits were changed are not checked: Swarm subtracts unsigned integers in that case, and may create
one task too many.

Before Engine 29.6, a change of a node can reject the tasks that have completed there. They all run
again at once, and the same subtraction then starts the job's remaining tasks too (moby/moby#52652).
`max_concurrent` is not checked for the rest of that iteration.

A manager that becomes leader for the second time runs the job orchestrator twice (moby/moby#53632,
#42742). Jobs are not checked from then on.

Invariants:
    I1. Work is O(changed), plus a scan of all tasks of a job that gets new tasks.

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
"""Upper bound on the time that the job orchestrator needs to reconcile a job."""


class JobsStayWithinLimits(HistoryInvariant):
    """A job respects `total_completions` and `max_concurrent`, and shuts down its failed tasks.

    Each of its tasks has its own slot or node.
    """

    rule = "jobs stay within their limits"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory, max_elections_won: Callable[[], int]) -> None:
        """Create the invariant.

        `max_elections_won` returns the highest number of elections that any manager has won.
        """
        super().__init__(history)
        self._most_wins = max_elections_won
        self._rerun_iterations: dict[str, int] = {}
        """By job id: the last iteration in which a completed task had to run again."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        grown_jobs: dict[str, None] = {}
        for task, old, is_deleted in self._history.task_changes:
            if task.job_iteration is None or is_deleted:
                continue
            if _has_failed(task):
                self._history.deadlines.schedule(self, task.id, TIME_LIMIT)
                if old is not None and old.status.state == TaskState.COMPLETE:
                    latest = self._rerun_iterations.get(task.service_id, 0)
                    self._rerun_iterations[task.service_id] = max(latest, task.job_iteration)
            if (
                old is None
                and _counts_toward_completions(task)
                and self._find_checkable_job(task) is not None
            ):
                grown_jobs[task.service_id] = None
        for id in grown_jobs:
            self._check_job_task_limits(self._history.services[id])

    def on_deadline(self, key: str) -> None:
        """Report a violation if a job's failed task has not been marked for shutdown in time."""
        task = self._history.tasks.get(key)
        if task is not None and _has_failed(task) and self._find_checkable_job(task) is not None:
            self.checked += 1
            self.fail(f"{describe(task)} has failed but is not shut down")

    def _find_checkable_job(self, task: Task) -> Service | None:
        """Return the task's job, or None if the task is outdated or the job can't be checked."""
        job = self._history.services.get(task.service_id)
        if job is None or job.job is None or job.job.iteration != task.job_iteration:
            return None
        before = job.previous_spec
        has_changed_limits = before is not None and before.mode != job.spec.mode
        return None if has_changed_limits or self._most_wins() > 1 else job

    def _check_job_task_limits(self, job: Service) -> None:
        """Check a job's task count against its limits, and that no two tasks share a slot.

        In a global job, no two tasks may share a node.
        """
        self.checked += 1
        name = job.spec.name
        mode = job.spec.mode
        tasks = [
            task
            for task in self._history.get_service_tasks(job.id)
            if job.job is not None
            and task.job_iteration == job.job.iteration
            and _counts_toward_completions(task)
        ]
        occupants: dict[str | int, Task] = {}
        for task in tasks:
            if is_desired(task):
                place = task.node_id if isinstance(mode, GlobalJob) else task.slot
                other = occupants.setdefault(place, task)
                if other is not task:
                    self.fail(f"{describe(task)} shares its slot or node with {describe(other)}")
        if not isinstance(mode, ReplicatedJob):
            return
        if len(tasks) > (limit := mode.total_completions):
            self.fail(f"job {name} has {len(tasks)} tasks but needs only {limit} completions")
        if job.job is not None and self._rerun_iterations.get(job.id) == job.job.iteration:
            return
        concurrent = sum(task.status.state != TaskState.COMPLETE for task in tasks)
        if concurrent > (limit := mode.max_concurrent):
            self.fail(f"job {name} runs {concurrent} tasks concurrently; expected at most {limit}")


def _has_failed(task: Task) -> bool:
    """Return True if a job's task has terminated unsuccessfully and is not yet shut down."""
    return task.status.state > TaskState.COMPLETE == task.desired_state


def _counts_toward_completions(task: Task) -> bool:
    return task.status.state == TaskState.COMPLETE or is_desired(task)
