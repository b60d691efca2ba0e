"""Checks that services get all their tasks, and that these tasks reach the running state.

The invariants in `check/swarm/replicas.py` only count the tasks that are desired to run. This check
tracks each task until it runs or terminates, even if the restart policy may abandon its slot.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.check.swarm.committed_history import SlotKey, get_slot_key, is_desired
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.state.committed import ServiceFacts
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Replicated
from tests.oracles.base import RunContext
from tests.oracles.operations.goals import Goal, State, Verdict
from tests.oracles.operations.machines import Machines
from tests.oracles.operations.obstacles import TaskGoalCheck, may_not_be_restarted


class ServicesReachTheirReplicas(TaskGoalCheck):
    """Checks that a service has a running task in each slot, or on each eligible node."""

    rule = "services reach their replicas"

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._abandoned: set[SlotKey] = set()
        """Slots with a task whose restart policy may leave them empty."""
        self._deleted: set[SlotKey] = set()
        """Slots whose newest task was deleted while it was desired to run."""
        self._ended: set[SlotKey] = set()
        """Slots in which a task terminated on its own during the settling phase."""

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        slot = get_slot_key(task)
        if not is_desired(task):
            if may_not_be_restarted(task):
                self._abandoned.add(slot)
        elif is_deleted:
            self._deleted.add(slot)
        elif old is None:
            self._deleted.discard(slot)
        elif self.settling_since is not None and task.status.state > TaskState.RUNNING:
            self._ended.add(slot)

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, facts in self.view.committed.services.items():
            if facts.is_job:
                continue
            version, time_needed = (
                facts.service.spec_version,
                self.compute_service_durations(facts).replacement,
            )
            slots: dict[SlotKey, list[Task]] = {}
            for task in filter(is_desired, facts.tasks.values()):
                slots.setdefault(get_slot_key(task), []).append(task)
            for slot, tasks in slots.items():
                yield Goal((slot, version), self._evaluate_slot(slot, tasks, machines), time_needed)
            mode = facts.service.spec.mode
            if isinstance(mode, Replicated):
                yield Goal((id, version), self._evaluate_replica_count(facts, slots, mode.replicas))
                continue
            for node_id, machine in machines.working.items():
                slot = (id, 0, node_id)
                if slot not in slots and self.view.committed.nodes[node_id].accepts_new_task(facts):
                    missing = f"{facts.name} has no task on {machine.name}"
                    yield Goal(
                        (slot, version), self._explain_empty_slot(slot) or missing, time_needed
                    )

    def _evaluate_slot(self, slot: SlotKey, tasks: Iterable[Task], machines: Machines) -> State:
        if slot in self._ended:
            return Verdict.REACHED
        for task in tasks:
            if task.status.state != TaskState.RUNNING:
                return self.find_task_obstacle(task, machines) or self.describe(task)
        return Verdict.REACHED

    def _evaluate_replica_count(
        self, facts: ServiceFacts, live: Iterable[SlotKey], replicas: int
    ) -> State:
        slots = set(live)
        if len(slots) == replicas:
            return Verdict.REACHED
        abandoned = {slot for slot in self._abandoned if slot[0] == facts.service.id}
        if len(slots) < replicas <= len(slots | abandoned):
            return Verdict.NOT_EVALUATED
        return f"{facts.name} has tasks in {len(slots)} slots instead of {replicas}"

    def _explain_empty_slot(self, slot: SlotKey) -> Verdict | Quirk | None:
        if slot in self._abandoned:
            return Verdict.NOT_EVALUATED
        return Quirk.DELETED_GLOBAL_TASK_IS_NOT_REPLACED if slot in self._deleted else None
