"""Checks that updates and rollbacks end, and leave only tasks of the present spec.

An update ends as completed, or as paused because of a task that has ended. It may wait for ever
for a new task that can't run: Swarm's updater has no time limit for that.

Source: swarmkit manager/orchestrator/update/updater.go.
Not here: the order and pace of an update, and the failures that it tolerates (`check/swarm/`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.check.swarm.committed_history import is_desired
from simswarm.check.swarm.updates import update_state
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.goals import Goal, State, Verdict
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.operations.obstacles import TaskCheck
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.committed import NodeFacts, ServiceFacts
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.defaults import OLD_TASK_TIMEOUT, UPDATE_MONITOR
from simswarm.swarm.model.objects import Service, Task, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, UpdateConfig, UpdateOrder
from simswarm.swarm.store import Change

_PAUSED = (UpdateState.PAUSED, UpdateState.ROLLBACK_PAUSED)


class UpdatesEnd(TaskCheck):
    """An update or rollback completes, or is paused by a task that has ended."""

    rule = "updates end"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._ended: set[str] = set()
        """The ids of all tasks that have ended."""
        self._stuck: dict[str, Quirk] = {}
        """Services whose update Docker may never finish, until they get another spec."""
        self._failing: set[str] = set()
        """Services of which a task of the present spec has ended by itself."""
        self._global: dict[str, None] = {}
        """The global services that are being updated."""

    # ── during the run ───────────────────────────────────────────────────────────────────────

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for id in tuple(self._global):
            facts = self.view.committed.services.get(id)
            if facts is not None and not any(self._updatable(facts)):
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
        is_global = facts is not None and facts.has_node_tasks and not facts.is_job
        if is_global and (service.spec, update_state(service)) != (old.spec, update_state(old)):
            self._global[service.id] = None
        status = service.update_status
        if status is not None and status.state in _PAUSED and status != old.update_status:
            self.checked += 1
            if status.message.rpartition(" ")[2] not in self._ended:
                name = service.spec.name
                self.fail(f"the update of {name} is paused by no task's end: {status.message}")

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        state = task.status.state
        if state > TaskState.RUNNING:
            self._ended.add(task.id)
        facts = self.view.committed.services.get(task.service_id)
        if facts is None or task.spec != facts.service.spec.task:
            return
        if is_deleted and state < TaskState.RUNNING:
            self._stuck.setdefault(task.service_id, Quirk.UPDATE_AWAITS_LOST_TASK)
        elif state > TaskState.RUNNING and is_desired(task):
            self._failing.add(task.service_id)
        elif old is not None and old.desired_state == TaskState.READY < task.desired_state:
            times = self.view.committed.times.get(task.id)
            waited = 0 if times is None else self.run.world.t - times.created
            if self.settling_since is not None and waited > OLD_TASK_TIMEOUT * 3 // 4:
                self._stuck.setdefault(task.service_id, Quirk.UPDATE_AWAITS_SILENT_TASKS)

    # ── at the end ───────────────────────────────────────────────────────────────────────────

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, facts in self.view.committed.services.items():
            service = facts.service
            if facts.is_job:
                if facts.updating:
                    yield Goal(id, Quirk.ROLLBACK_OF_JOB_NEVER_ENDS)
            elif service.previous_spec is not None or service.update_status is not None:
                state = self._state_of(facts, machines)
                takes = self._time_allowed(facts) if isinstance(state, str) else 0
                yield Goal((id, service.spec_version), state, takes)

    def _state_of(self, facts: ServiceFacts, machines: Machines) -> State:
        service, outdated = facts.service, self._outdated(facts)
        if update_state(service) in _PAUSED or not (facts.updating or outdated):
            return Verdict.REACHED
        for task in facts.tasks.values():
            if task.spec == service.spec.task and (found := self.obstacle_of(task, machines)):
                is_lost = found is Verdict.NOT_JUDGED and not is_desired(task)
                return Quirk.UPDATE_AWAITS_LOST_TASK if is_lost else found
        if service.id in self._stuck:
            return self._stuck[service.id]
        if facts.updating:
            kind = "update" if update_state(service) == UpdateState.UPDATING else "rollback"
            return f"the {kind} of {facts.name} hasn't ended"
        if all(_has_only_old_placement_and_ports(task, service) for task in outdated):
            return Quirk.NEW_PLACEMENT_HIDES_NEW_PORTS
        configs = filter(None, (service.spec.update, service.spec.rollback))
        if service.id in self._failing and any(c.order == UpdateOrder.START_FIRST for c in configs):
            return Verdict.NOT_JUDGED  # old tasks stay while the new ones fail
        return f"task {outdated[0].name} has an earlier spec, but no update is under way"

    def _updatable(self, facts: ServiceFacts) -> Iterator[Task]:
        """Yield the live tasks that an update has to look at."""
        nodes = self.view.committed.nodes
        for task in filter(is_desired, facts.tasks.values()):
            node = nodes.get(task.node_id)
            if not facts.has_node_tasks or (_is_active(node) and _meets_constraints(node, facts)):
                yield task

    def _outdated(self, facts: ServiceFacts) -> list[Task]:
        return [
            task
            for task in self._updatable(facts)
            if not facts.is_current(task) or self._is_misplaced(task, facts)
        ]

    def _is_misplaced(self, task: Task, facts: ServiceFacts) -> bool:
        """True if a task's node doesn't meet constraints that the service has got since. On a node
        with generic resources, the enforcer of old engines may overlook that."""
        node = self.view.committed.nodes.get(task.node_id)
        if node is None or task.spec.placement == facts.service.spec.task.placement:
            return False
        description = node.node.description
        is_plain = description is not None and not description.resources.generic
        return is_plain and _is_active(node) and not _meets_constraints(node, facts)

    def _time_allowed(self, facts: ServiceFacts) -> Duration:
        """Return the time that the rest of an update may take. It waits for its delay also after
        slots that a restart has updated meanwhile."""
        spec = facts.service.spec
        is_rollback = update_state(facts.service) == UpdateState.ROLLBACK_STARTED
        config = (spec.rollback if is_rollback else spec.update) or UpdateConfig(parallelism=1)
        slots = len(self.view.committed.nodes) if facts.has_node_tasks else facts.desired
        at_once = config.parallelism or max(slots, 1)
        monitor = UPDATE_MONITOR if config.monitor is None else config.monitor
        durations = self.durations_of_service(facts)
        rounds = -(-len(self._outdated(facts)) // at_once) + 1
        return (
            rounds * (durations.stop + durations.start)
            + -(-slots // at_once) * config.delay
            + max(monitor, config.delay + SECOND)
            + durations.restart_delay
        )


def _has_only_old_placement_and_ports(task: Task, service: Service) -> bool:
    wanted = service.spec.task
    return (
        task.spec != wanted
        and task.spec == replace(wanted, placement=task.spec.placement)
        and task.endpoint_spec != service.spec.endpoint
    )


def _is_active(node: NodeFacts | None) -> bool:
    if node is None or node.is_down:
        return False
    return node.node.spec.availability == Availability.ACTIVE


def _meets_constraints(node: NodeFacts | None, facts: ServiceFacts) -> bool:
    constraints = facts.service.spec.task.placement.constraints
    return node is not None and satisfies(constraints, node.node)
