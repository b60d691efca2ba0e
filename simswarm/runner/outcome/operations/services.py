"""Checks that services get their tasks, and that these tasks come to run.

The invariants of `check/swarm/replicas.py` count the tasks that are desired to run. This check
follows each of them until it runs or has ended, also if its service may give up a slot.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.check.swarm.committed_history import SlotKey, is_desired, slot_of
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.goals import Goal, State, Verdict
from simswarm.runner.outcome.operations.machines import Machines
from simswarm.runner.outcome.operations.obstacles import TaskCheck, may_stay_ended
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.state.committed import ServiceFacts
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Replicated


class ServicesReachTheirReplicas(TaskCheck):
    """A service has a task in each slot or on each eligible node, and each of them runs."""

    rule = "services reach their replicas"

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._given_up: set[SlotKey] = set()
        """Slots with a task whose restart policy may leave them empty."""
        self._deleted: set[SlotKey] = set()
        """Slots whose newest task was deleted while it was desired to run."""
        self._ended: set[SlotKey] = set()
        """Slots in which a task has ended by itself while the swarm was settling."""

    def on_task(self, task: Task, old: Task | None, *, is_deleted: bool) -> None:
        slot = slot_of(task)
        if not is_desired(task):
            if may_stay_ended(task):
                self._given_up.add(slot)
        elif is_deleted:
            self._deleted.add(slot)
        elif old is None:
            self._deleted.discard(slot)
        elif self.settling_since is not None and task.status.state > TaskState.RUNNING:
            self._ended.add(slot)

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        for id, facts in self.view.committed.services.items():
            if facts.is_job:
                continue
            version, takes = (
                facts.service.spec_version,
                self.durations_of_service(facts).replacement,
            )
            slots: dict[SlotKey, list[Task]] = {}
            for task in filter(is_desired, facts.tasks.values()):
                slots.setdefault(slot_of(task), []).append(task)
            for slot, tasks in slots.items():
                yield Goal((slot, version), self._state_of_slot(slot, tasks, machines), takes)
            mode = facts.service.spec.mode
            if isinstance(mode, Replicated):
                yield Goal((id, version), self._state_of_count(facts, slots, mode.replicas))
                continue
            for node_id, machine in machines.working.items():
                slot = (id, 0, node_id)
                if slot not in slots and self.view.committed.nodes[node_id].is_eligible(facts):
                    missing = f"{facts.name} has no task on {machine.name}"
                    yield Goal((slot, version), self._excuse_of_empty(slot) or missing, takes)

    def _state_of_slot(self, slot: SlotKey, tasks: Iterable[Task], machines: Machines) -> State:
        if slot in self._ended:
            return Verdict.REACHED
        for task in tasks:
            if task.status.state != TaskState.RUNNING:
                return self.obstacle_of(task, machines) or self.describe(task)
        return Verdict.REACHED

    def _state_of_count(self, facts: ServiceFacts, live: Iterable[SlotKey], replicas: int) -> State:
        slots = set(live)
        if len(slots) == replicas:
            return Verdict.REACHED
        given_up = {slot for slot in self._given_up if slot[0] == facts.service.id}
        if len(slots) < replicas <= len(slots | given_up):
            return Verdict.NOT_JUDGED
        return f"{facts.name} has tasks in {len(slots)} slots instead of {replicas}"

    def _excuse_of_empty(self, slot: SlotKey) -> Verdict | Quirk | None:
        if slot in self._given_up:
            return Verdict.NOT_JUDGED
        return Quirk.DELETED_GLOBAL_TASK_IS_NOT_REPLACED if slot in self._deleted else None
