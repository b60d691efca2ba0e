"""Checks that tasks stop when they should, that removed ones disappear, and that drains end."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.check.swarm.committed_history import is_desired, occupies_node
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.goals import Goal, State, Verdict, unless
from simswarm.runner.outcome.operations.machines import Machine, Machines
from simswarm.runner.outcome.operations.obstacles import TaskCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.time import Duration
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.model.versions import rules_of


class RemovalsEnd(TaskCheck):
    """Tasks that should stop do stop. Removed tasks are deleted, and so are their containers."""

    rule = "removals end"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._open: dict[str, Task] = {}
        """The tasks that have been told to stop, or whose service is gone, by id."""
        self._deleted: dict[str, dict[str, Task]] = {}
        """The deleted tasks that may have a container, by node id and id."""
        self._kept: set[str] = set()
        """The tasks of jobs that were created while a manager ran an engine that keeps them."""
        self._is_listed = False
        """From the first look on, only removed services add containers: others may do so for
        ever."""

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        is_awaited = not self._is_listed or task.service_id not in self.history.services
        if is_deleted and task.node_id and (is_awaited or task.id in self._open):
            self._deleted.setdefault(task.node_id, {})[task.id] = task
        if old is None and task.job_iteration is not None and self._has_old_manager():
            self._kept.add(task.id)

    def _has_old_manager(self) -> bool:
        hosts = self.run.world.hosts
        configs = (hosts[name].config for name in self.view.members if name in hosts)
        engines = (config.description.engine_version for config in configs)
        return not all(rules_of(engine).remove_tasks_of_removed_jobs for engine in engines)

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        self._is_listed = True
        tasks = self.history.tasks
        for task in tasks.values():
            is_stopping = not is_desired(task) and occupies_node(task)
            if is_stopping or self._is_removed(task):
                self._open[task.id] = task
        for id, task in self._open.items():
            yield Goal(id, self._state_of(tasks.get(id), machines), self._time_to_stop(task))
        for node_id, machine in machines.working.items():
            present = {one.config.task for one in machine.host.engine.containers.values()}
            for id, task in self._deleted.get(node_id, {}).items():
                missing = f"{machine.name} still has the container of deleted task {task.name}"
                takes = self._time_to_stop(task) if id in present else 0
                yield Goal((node_id, id), unless(id not in present, missing), takes)

    def _time_to_stop(self, task: Task) -> Duration:
        durations = self.durations(task.service_id, (task,))
        return durations.stop + (durations.start if task.status.state < TaskState.RUNNING else 0)

    def _is_removed(self, task: Task) -> bool:
        is_orphan = task.service_id not in self.history.services
        return is_orphan or task.desired_state == TaskState.REMOVE

    def _state_of(self, task: Task | None, machines: Machines) -> State:
        if task is None or not (occupies_node(task) or self._is_removed(task)):
            return Verdict.REACHED
        if occupies_node(task) and task.node_id not in machines.working:
            return Verdict.NOT_JUDGED
        if task.service_id in self.history.services:
            return self.describe(task)
        if task.job_iteration is not None and (task.id in self._kept or self._has_old_manager()):
            return Quirk.REMOVED_JOB_KEEPS_ITS_TASKS
        return f"{self.describe(task)}, though its service was removed"


class DrainsEnd(TaskCheck):
    """A drained node has no task that should run, and no running container."""

    rule = "drains end"

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, node in self.history.nodes.items():
            if node.spec.availability != Availability.DRAIN:
                continue
            tasks = list(self.history.all_tasks_on(id))
            services = self.view.committed.services
            takes = max(
                (self.durations_of_service(facts).replacement for facts in services.values()),
                default=0,
            )
            staying = [task for task in tasks if is_desired(task) and occupies_node(task)]
            if any(task.job_iteration is not None for task in staying):
                yield Goal((id, "jobs"), Quirk.JOBS_IGNORE_NODES)
            left = next((task for task in staying if task.job_iteration is None), None)
            if left is not None:
                yield Goal(id, f"{self.describe(left)}, though the node is drained", takes)
            elif id in machines.working:
                yield Goal(id, self._state_of_engine(machines.working[id]), takes)

    def _state_of_engine(self, machine: Machine) -> State:
        for container in machine.host.engine.containers.values():
            task = self.history.tasks.get(container.config.task)
            if not container.running or task is None or self._may_stay(task):
                continue
            return f"the drained node {machine.name} still runs {container.config.name}"
        return Verdict.REACHED

    def _may_stay(self, task: Task) -> bool:
        """True for tasks of jobs, and for removed ones, which `RemovalsEnd` follows."""
        return is_desired(task) or task.service_id not in self.history.services
