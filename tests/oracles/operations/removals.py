"""Checks that tasks stop when requested, removed tasks are deleted, and node drains finish."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.check.swarm.committed_history import is_desired, occupies_node
from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base.time import Duration
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.versions import get_version_rules
from tests.oracles.base import RunContext
from tests.oracles.operations.goals import Goal, State, Verdict, evaluate_goal
from tests.oracles.operations.machines import Machine, Machines
from tests.oracles.operations.obstacles import TaskGoalCheck


class RemovalsFinish(TaskGoalCheck):
    """Checks that tasks stop when requested, and that removed tasks and containers are deleted."""

    rule = "removals end"

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._stopping: dict[str, Task] = {}
        """The tasks that are desired to stop or whose service was removed, by id."""
        self._deleted: dict[str, dict[str, Task]] = {}
        """The deleted tasks that may have a container, by node id and id."""
        self._kept: set[str] = set()
        """Job tasks created while a manager ran an engine version that keeps removed jobs' tasks.
        """
        self._is_listed = False
        """True once the goals have been listed. After that, new deletions are tracked only for
        removed services, because other services may delete tasks indefinitely.
        """

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        is_awaited = not self._is_listed or task.service_id not in self.history.services
        if is_deleted and task.node_id and (is_awaited or task.id in self._stopping):
            self._deleted.setdefault(task.node_id, {})[task.id] = task
        if (
            old is None
            and task.job_iteration is not None
            and self._has_engine_that_leaks_job_tasks()
        ):
            self._kept.add(task.id)

    def _has_engine_that_leaks_job_tasks(self) -> bool:
        hosts = self.run.world.hosts
        configs = (hosts[name].config for name in self.view.members if name in hosts)
        engines = (config.description.engine_version for config in configs)
        return not all(get_version_rules(engine).remove_tasks_of_removed_jobs for engine in engines)

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        self._is_listed = True
        tasks = self.history.tasks
        for task in tasks.values():
            is_stopping = not is_desired(task) and occupies_node(task)
            if is_stopping or self._is_removed(task):
                self._stopping[task.id] = task
        for id, task in self._stopping.items():
            yield Goal(
                id,
                self._evaluate_removal(tasks.get(id), machines),
                self._compute_task_stop_time_limit(task),
            )
        for node_id, machine in machines.working.items():
            present = {
                container.config.task for container in machine.host.engine.containers.values()
            }
            for id, task in self._deleted.get(node_id, {}).items():
                missing = f"{machine.name} still has the container of deleted task {task.name}"
                time_needed = self._compute_task_stop_time_limit(task) if id in present else 0
                yield Goal((node_id, id), evaluate_goal(id not in present, missing), time_needed)

    def _compute_task_stop_time_limit(self, task: Task) -> Duration:
        durations = self.compute_task_durations(task.service_id, (task,))
        return durations.stop + (durations.start if task.status.state < TaskState.RUNNING else 0)

    def _is_removed(self, task: Task) -> bool:
        is_orphan = task.service_id not in self.history.services
        return is_orphan or task.desired_state == TaskState.REMOVE

    def _evaluate_removal(self, task: Task | None, machines: Machines) -> State:
        if task is None or not (occupies_node(task) or self._is_removed(task)):
            return Verdict.REACHED
        if occupies_node(task) and task.node_id not in machines.working:
            return Verdict.NOT_EVALUATED
        if occupies_node(task) and machines.working[task.node_id].is_task_unstored(task.id):
            return Quirk.UNSTORED_TASK_STAYS_ACCEPTED
        if task.service_id in self.history.services:
            return self.describe(task)
        if task.job_iteration is not None and (
            task.id in self._kept or self._has_engine_that_leaks_job_tasks()
        ):
            return Quirk.REMOVED_JOB_KEEPS_ITS_TASKS
        return f"{self.describe(task)}, though its service was removed"


class DrainsFinish(TaskGoalCheck):
    """Checks that a drained node ends up with no active task and no running container."""

    rule = "drains end"

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, node in self.history.nodes.items():
            if node.spec.availability != Availability.DRAIN:
                continue
            tasks = list(self.history.get_all_node_tasks(id))
            services = self.view.committed.services
            time_needed = max(
                (self.compute_service_durations(facts).replacement for facts in services.values()),
                default=0,
            )
            staying = [task for task in tasks if is_desired(task) and occupies_node(task)]
            if any(task.job_iteration is not None for task in staying):
                yield Goal((id, "jobs"), Quirk.JOBS_IGNORE_NODES)
            left = next((task for task in staying if task.job_iteration is None), None)
            if left is not None:
                yield Goal(id, f"{self.describe(left)}, though the node is drained", time_needed)
            elif id in machines.working:
                yield Goal(id, self._evaluate_drained_engine(machines.working[id]), time_needed)

    def _evaluate_drained_engine(self, machine: Machine) -> State:
        for container in machine.host.engine.containers.values():
            task = self.history.tasks.get(container.config.task)
            if not container.running or task is None or self._is_exempt_from_drain(task):
                continue
            return f"the drained node {machine.name} still runs {container.config.name}"
        return Verdict.REACHED

    def _is_exempt_from_drain(self, task: Task) -> bool:
        """Return True for job tasks, and for tasks of removed services (see `RemovalsFinish`)."""
        return is_desired(task) or task.service_id not in self.history.services
