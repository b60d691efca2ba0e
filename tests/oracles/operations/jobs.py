"""Checks that replicated and global jobs run to completion.

If a job's containers exit with code 0 soon enough, the check waits for the job to complete. Any
other job only has to run at its full concurrency. The nodes on which a global job needs a task are
checked in `check/swarm/replicas.py`.

Source: swarmkit manager/orchestrator/jobs.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.check.swarm.committed_history import is_desired
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.state.committed import ServiceFacts
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import ManagerSwitched
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import ReplicatedJob
from tests.oracles.base import RunContext
from tests.oracles.operations.goals import Goal, State, Verdict, evaluate_goal
from tests.oracles.operations.machines import Machines
from tests.oracles.operations.obstacles import (
    LONGEST_WAIT,
    TaskGoalCheck,
    may_not_be_restarted,
)


class JobsComplete(TaskGoalCheck):
    """Checks that a job completes exactly the requested number of tasks, if they can succeed."""

    rule = "jobs complete"
    record_kinds = (RaftRoleChanged, ProcessCrashed, ManagerSwitched)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._have_led: set[str] = set()
        """The managers that have won an election since their process started."""
        self._leads_again = False
        self._duplicated: set[tuple[str, int | None]] = set()
        """The job iterations that may have duplicate tasks, because a manager became leader twice.
        """
        self._failing: set[tuple[str, int | None]] = set()
        """The job iterations with a failed task that the restart policy may have abandoned, or that
        failed during the settling phase.
        """

    def on_record(self, record: TraceRecord) -> None:
        if not isinstance(record, RaftRoleChanged):
            self._have_led.discard(record.node)
        elif record.role == "leader":
            self._leads_again = record.node in self._have_led
            self._have_led.add(record.node)

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        if task.job_iteration is None:
            return
        key = (task.service_id, task.job_iteration)
        if old is None and not is_deleted and (self._leads_again or self._has_duplicate(task)):
            self._duplicated.add(key)
        is_settling = self.settling_since is not None
        if task.status.state > TaskState.COMPLETE and (is_settling or may_not_be_restarted(task)):
            self._failing.add(key)

    def _has_duplicate(self, task: Task) -> bool:
        """Return True if a task may be a duplicate that an earlier leader proposed."""
        return self.run.monitor.raft.max_elections_won() > 1 and any(
            other.id != task.id
            and (other.slot, other.meta.created_at) == (task.slot, task.meta.created_at)
            for other in self.history.get_service_tasks(task.service_id)
        )

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, facts in self.view.committed.services.items():
            if facts.service.job is None:
                continue
            iteration, mode = facts.service.job.iteration, facts.service.spec.mode
            unfinished = [
                task
                for task in filter(is_desired, facts.tasks.values())
                if task.job_iteration == iteration and task.status.state != TaskState.COMPLETE
            ]
            rounds, at_once, left = 1, len(unfinished), len(unfinished)
            if isinstance(mode, ReplicatedJob):
                left = mode.total_completions - facts.completed
                at_once = min(left, mode.max_concurrent)
                rounds = max(1, -(-left // max(1, mode.max_concurrent)))
            durations = self.compute_service_durations(facts)
            total_time = durations.replacement + rounds * (durations.start + durations.run)
            all_run = all(task.status.state == TaskState.RUNNING for task in unfinished)
            if total_time > LONGEST_WAIT and all_run and len(unfinished) == at_once:
                yield Goal((id, iteration), Verdict.REACHED)
            else:
                state = self._evaluate_job(facts, unfinished, left, machines)
                time_needed = total_time if total_time <= LONGEST_WAIT else durations.replacement
                yield Goal((id, iteration), state, time_needed)

    def _evaluate_job(
        self, facts: ServiceFacts, unfinished: list[Task], left: int, machines: Machines
    ) -> State:
        assert facts.service.job is not None
        key = (facts.service.id, facts.service.job.iteration)
        if not unfinished and not left:
            return Verdict.REACHED
        if key in self._duplicated and not facts.is_per_node:
            return Quirk.SECOND_LEADERSHIP_DOUBLES_JOBS
        if key in self._failing:
            return Verdict.NOT_EVALUATED
        for task in unfinished:
            if task.node_id and task.node_id not in machines.working:
                return Quirk.JOBS_IGNORE_NODES
            if obstacle := self.find_task_obstacle(task, machines):
                return obstacle
        if unfinished:
            return f"job {facts.name} isn't complete: {self.describe(unfinished[0])}"
        total = facts.completed + left
        return evaluate_goal(
            not left, f"job {facts.name} has {facts.completed} of {total} completions"
        )
