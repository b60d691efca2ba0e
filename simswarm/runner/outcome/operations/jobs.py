"""Checks that jobs complete.

A job whose containers exit with code 0 soon is awaited until it is complete. Any other one must
only run as many tasks as it may.

Source: swarmkit manager/orchestrator/jobs.
Not here: the nodes on which a global job must have a task (`check/swarm/replicas.py`).
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.check.swarm.committed_history import is_desired
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.goals import Goal, State, Verdict, unless
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.operations.obstacles import LONGEST_WAIT, TaskCheck, may_stay_ended
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.committed import ServiceFacts
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import ReplicatedJob


class JobsComplete(TaskCheck):
    """A job gets exactly its completions, unless its tasks can't succeed."""

    rule = "jobs complete"
    record_kinds = ("raft.role", "process.crash", "node.manager")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._have_led: set[str] = set()
        """The managers whose present process has won an election."""
        self._leads_again = False
        self._doubled: set[tuple[str, int | None]] = set()
        """The iterations of jobs that got a task from a manager that led for the second time."""
        self._failing: set[tuple[str, int | None]] = set()
        """The iterations whose policy may have given up a task, or of which a task has failed
        while the swarm was settling."""

    def on_record(self, record: TraceRecord) -> None:
        if record.kind != "raft.role":
            self._have_led.discard(record.node)
        elif record.get("role") == "leader":
            self._leads_again = record.node in self._have_led
            self._have_led.add(record.node)

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        if task.job_iteration is None:
            return
        key = (task.service_id, task.job_iteration)
        if old is None and not is_deleted and (self._leads_again or self._has_twin(task)):
            self._doubled.add(key)
        is_settling = self.settling_since is not None
        if task.status.state > TaskState.COMPLETE and (is_settling or may_stay_ended(task)):
            self._failing.add(key)

    def _has_twin(self, task: Task) -> bool:
        """True if a task may be one of two that an earlier leader has proposed together."""
        return self.run.monitor.raft.most_wins() > 1 and any(
            other.id != task.id
            and (other.slot, other.meta.created_at) == (task.slot, task.meta.created_at)
            for other in self.history.tasks_of(task.service_id)
        )

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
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
            durations = self.durations_of_service(facts)
            whole = durations.replacement + rounds * (durations.start + durations.run)
            all_run = all(task.status.state == TaskState.RUNNING for task in unfinished)
            if whole > LONGEST_WAIT and all_run and len(unfinished) == at_once:
                yield Goal((id, iteration), Verdict.REACHED)
            else:
                state = self._state_of(facts, unfinished, left, machines)
                takes = whole if whole <= LONGEST_WAIT else durations.replacement
                yield Goal((id, iteration), state, takes)

    def _state_of(
        self, facts: ServiceFacts, unfinished: list[Task], left: int, machines: Machines
    ) -> State:
        assert facts.service.job is not None
        key = (facts.service.id, facts.service.job.iteration)
        if not unfinished and not left:
            return Verdict.REACHED
        if key in self._doubled and not facts.has_node_tasks:
            return Quirk.SECOND_LEADERSHIP_DOUBLES_JOBS
        if key in self._failing:
            return Verdict.NOT_JUDGED
        for task in unfinished:
            if task.node_id and task.node_id not in machines.working:
                return Quirk.JOBS_IGNORE_NODES
            if found := self.obstacle_of(task, machines):
                return found
        if unfinished:
            return f"job {facts.name} isn't complete: {self.describe(unfinished[0])}"
        total = facts.completed + left
        return unless(not left, f"job {facts.name} has {facts.completed} of {total} completions")
