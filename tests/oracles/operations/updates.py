"""Checks that service updates and rollbacks finish, and leave only tasks with the current spec.

An update either completes, or pauses because a task terminated. It may wait indefinitely for a new
task that can't run, because Swarm's updater has no timeout for that. The order, parallelism and
failure tolerance of updates are checked in `check/swarm/`.

Source: swarmkit manager/orchestrator/update/updater.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.check.swarm.committed_history import is_desired
from simswarm.check.swarm.updates import get_update_state
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.progress.stuck_tasks import (
    are_new_ports_hidden,
    find_outdated_tasks,
    find_updatable_tasks,
    is_lost,
)
from simswarm.runner.state.committed import ServiceFacts
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.defaults import OLD_TASK_TIMEOUT, UPDATE_MONITOR
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import UpdateConfig, UpdateOrder
from simswarm.swarm.store import Change
from tests.oracles.base import RunContext
from tests.oracles.operations.goals import Goal, State, Verdict
from tests.oracles.operations.machines import Machines
from tests.oracles.operations.obstacles import TaskGoalCheck

_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)


class UpdatesFinish(TaskGoalCheck):
    """Checks that each update or rollback completes, or is paused because a task terminated."""

    rule = "updates end"

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._ended: set[str] = set()
        """The ids of all tasks that have ended."""
        self._stuck: dict[str, Quirk] = {}
        """Services whose update Docker may never finish, until they get another spec."""
        self._failing: set[str] = set()
        """Services in which a task with the current spec has terminated on its own."""
        self._global: dict[str, None] = {}
        """The global services that are being updated."""

    # ── during the run ───────────────────────────────────────────────────────────────────────

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for id in tuple(self._global):
            facts = self.view.committed.services.get(id)
            if facts is not None and not any(find_updatable_tasks(self.view, facts)):
                self._stuck.setdefault(id, Quirk.GLOBAL_UPDATE_WITHOUT_TASKS)
            if facts is None or not facts.updating:
                del self._global[id]

    def on_service(self, service: Service, old: Service) -> None:
        if service.spec != old.spec:
            self._stuck.pop(service.id, None)
            self._failing.discard(service.id)
        elif service.spec_version != old.spec_version:
            self._stuck[service.id] = Quirk.SAME_SPEC_KEEPS_THE_OLD_UPDATE
        facts = self.view.committed.services.get(service.id)
        is_global = facts is not None and facts.is_per_node and not facts.is_job
        if is_global and (service.spec, get_update_state(service)) != (
            old.spec,
            get_update_state(old),
        ):
            self._global[service.id] = None
        status = service.update_status
        if status is not None and status.state in _PAUSED and status != old.update_status:
            self.checked += 1
            # Swarm's pause message ends with the id of the task that caused it.
            if status.message.rpartition(" ")[2] not in self._ended:
                name = service.spec.name
                self.fail(f"the update of {name} paused although no task ended: {status.message}")

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        state = task.status.state
        if state > TaskState.RUNNING:
            self._ended.add(task.id)
        facts = self.view.committed.services.get(task.service_id)
        if facts is None or task.spec != facts.service.spec.task:
            return
        if state > TaskState.RUNNING and is_desired(task):
            self._failing.add(task.service_id)
        elif old is not None and old.desired_state == TaskState.READY < task.desired_state:
            times = self.view.committed.times.get(task.id)
            waited = 0 if times is None else self.run.world.t - times.created
            if self.settling_since is not None and waited > OLD_TASK_TIMEOUT * 3 // 4:
                self._stuck.setdefault(task.service_id, Quirk.UPDATE_AWAITS_SILENT_TASKS)

    # ── at the end ───────────────────────────────────────────────────────────────────────────

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, facts in self.view.committed.services.items():
            service = facts.service
            if facts.is_job:
                if facts.updating:
                    yield Goal(id, Quirk.ROLLBACK_OF_JOB_NEVER_ENDS)
            elif service.previous_spec is not None or service.update_status is not None:
                state = self._evaluate_update(facts, machines)
                time_needed = self._compute_time_limit(facts) if isinstance(state, str) else 0
                yield Goal((id, service.spec_version), state, time_needed)

    def _evaluate_update(self, facts: ServiceFacts, machines: Machines) -> State:
        service, outdated = facts.service, find_outdated_tasks(self.view, facts)
        if get_update_state(service) in _PAUSED or not (facts.updating or outdated):
            return Verdict.REACHED
        for task in facts.tasks.values():
            if task.spec == service.spec.task and (
                obstacle := self.find_task_obstacle(task, machines)
            ):
                return Quirk.UPDATE_AWAITS_LOST_TASK if is_lost(self.view, task) else obstacle
        if service.id in self._stuck:
            return self._stuck[service.id]
        if facts.deleted_before_start:
            return Quirk.UPDATE_AWAITS_LOST_TASK
        if facts.updating:
            kind = "update" if get_update_state(service) == UpdateState.UPDATING else "rollback"
            return f"the {kind} of {facts.name} hasn't finished"
        if are_new_ports_hidden(self.view, facts):
            return Quirk.NEW_PLACEMENT_HIDES_NEW_PORTS
        configs = filter(None, (service.spec.update, service.spec.rollback))
        if service.id in self._failing and any(c.order == UpdateOrder.START_FIRST for c in configs):
            return Verdict.NOT_EVALUATED  # old tasks stay while the new ones fail
        return f"task {outdated[0].name} has an outdated spec, but no update is in progress"

    def _compute_time_limit(self, facts: ServiceFacts) -> Duration:
        """Return the time that the remainder of an update may take.

        The update delay also applies to slots that a restart has brought up to date in the
        meantime.
        """
        spec = facts.service.spec
        is_rollback = get_update_state(facts.service) == UpdateState.ROLLBACK_STARTED
        config = (spec.rollback if is_rollback else spec.update) or UpdateConfig(parallelism=1)
        slots = len(self.view.committed.nodes) if facts.is_per_node else facts.desired
        at_once = config.parallelism or max(slots, 1)
        monitor = UPDATE_MONITOR if config.monitor is None else config.monitor
        durations = self.compute_service_durations(facts)
        rounds = -(-len(find_outdated_tasks(self.view, facts)) // at_once) + 1
        return (
            rounds * (durations.stop + durations.start)
            + -(-slots // at_once) * config.delay
            + max(monitor, config.delay + SECOND)
            + durations.restart_delay
        )
