"""Runs rolling updates on test cases recorded from swarmkit, so that results can be compared.

The orchestrator runs alone on a `Bench` (a store, a clock and timers), with a simulated agent.

The agent reports state changes in order of time. Changes that are due at the same time are separate
transactions, and the control loops run after each. So when two tasks fail together, the first may
already have rolled the service back.

The recorded cases ran in real time: `tests/data/vectors/README.md` lists those where that mattered.
"""

from __future__ import annotations

import re
from collections import Counter, deque
from collections.abc import Sequence
from functools import partial
from typing import Any

from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.model.objects import STATE_NAMES, Service, Task, TaskState
from simswarm.swarm.store import Change, Created, Deleted, Outcome, Tx, Updated
from tools.components import objects
from tools.components.bench import Bench, Case, Step, cluster

FINAL = ("completed", "paused", "rollback_paused", "rollback_completed")
SETTLE_TIME = round(0.45 * SECOND)
"""Time without a change after which the run of a finished update ends."""
STALL_TIME = round(2.5 * SECOND)
"""Time without a change after which an unfinished update is taken to be stuck."""

PlannedReport = tuple[int, int, str, TaskState, bool]
"""Time, sequence number, task id, state to report, and whether the task fails afterwards."""


class Recorder:
    """Records the changes of the service's update status and of its tasks."""

    def __init__(self) -> None:
        self.states: list[str] = []
        self.messages: list[str] = []
        self.slots: dict[int, list[str]] = {}
        self.created = 0
        self.most_at_once = 0
        self._labels: dict[str, str] = {}
        self._counts: Counter[int] = Counter()
        self._first_new_task: dict[int, str] = {}
        """Slot → id of its first new task."""
        self._updating_slots: dict[int, None] = {}
        """Slots whose first new task is still starting."""
        self._last = ("", "")

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if isinstance(change.object, Service) and isinstance(change, Updated):
                self._on_service(change.object)
            elif isinstance(change.object, Task):
                self._on_task(change, change.object)

    def _on_service(self, service: Service) -> None:
        status = service.update_status
        name = status.state.name.lower() if status is not None else ""
        message = re.sub(r"task \S+$", "task <id>", status.message) if status is not None else ""
        if name and name != self._last[0]:
            self.states.append(name)
        if message and message != self._last[1]:
            self.messages.append(message)
        self._last = (name, message)

    def _on_task(self, change: Change, task: Task) -> None:
        sequence = self.slots.setdefault(task.slot, [])
        desired, observed = STATE_NAMES[task.desired_state], STATE_NAMES[task.status.state]
        if isinstance(change, Created):
            self.created += 1
            self._counts[task.slot] += 1
            label = self._labels[task.id] = f"new{self._counts[task.slot]}"
            sequence.append(f"create {label} version {task.spec_version} desired {desired}")
            if task.slot not in self._first_new_task:
                self._first_new_task[task.slot] = task.id
                self._updating_slots[task.slot] = None
                self.most_at_once = max(self.most_at_once, len(self._updating_slots))
        elif isinstance(change, Updated):
            label, old = self._labels.get(task.id, "old"), change.old
            assert isinstance(old, Task)
            if task.desired_state != old.desired_state:
                sequence.append(f"{label} desired {desired}")
            if task.status.state != old.status.state:
                sequence.append(f"{label} state {observed}")
            if (
                self._first_new_task.get(task.slot) == task.id
                and task.status.state >= TaskState.RUNNING
            ):
                self._updating_slots.pop(task.slot, None)

    def outcome(self) -> JsonMapping:
        """Return the record in the form of a recorded answer."""
        return {
            "messages": self.messages,
            "most_slots_at_once": self.most_at_once,
            "slot_sequences": sorted(sequence for sequence in self.slots.values() if sequence),
            "update_states": self.states,
        }


class Agent:
    """Reports the state that each task should reach, after a delay; some tasks fail."""

    def __init__(self, bench: Bench, behaviour: JsonMapping, version: int) -> None:
        self.version = version
        self._bench = bench
        self._behaviour = behaviour
        self._commands: dict[str, str] = {}
        self._failures = 0
        self._planned = 0
        self._due: deque[PlannedReport] = deque()
        self.plans: list[PlannedReport] = []

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if isinstance(change.object, Task) and not isinstance(change, Deleted):
                self._on_task(change.object)

    def _on_task(self, task: Task) -> None:
        if task.status.state > TaskState.RUNNING:
            return
        if task.desired_state > TaskState.RUNNING and self._commands.get(task.id) != "stop":
            self._commands[task.id] = "stop"
            self._plan(self._behaviour["stop_seconds"], task.id, TaskState.SHUTDOWN)
        if (
            task.desired_state == TaskState.RUNNING
            and task.status.state < TaskState.RUNNING
            and task.id not in self._commands
        ):
            self._commands[task.id] = "run"
            may_fail = task.spec_version == self.version or self._behaviour["fail_any_version"]
            fails = bool(may_fail) and self._failures < self._behaviour["fail_first"]
            self._failures += fails
            early = fails and self._behaviour["fail_when"] == "before_running"
            reached = objects.state(self._behaviour["fail_state"]) if early else TaskState.RUNNING
            self._plan(self._behaviour["start_seconds"], task.id, reached, fails and not early)

    def _plan(self, seconds: float, id: str, state: TaskState, then_fail: bool = False) -> None:
        at = self._bench.out.now.mono + round(seconds * SECOND)
        self._planned += 1
        self.plans.append((at, self._planned, id, state, then_fail))

    def act(self) -> None:
        """Report all state changes that are due next, each in its own transaction."""
        now = min(self.plans)[0]
        self._due = deque(sorted(plan for plan in self.plans if plan[0] <= now))
        self.plans = [plan for plan in self.plans if plan[0] > now]
        self._report_next()
        self._bench.take_timers()

    def on_outcome(self, write: object, outcome: Outcome) -> None:
        """Send the next report, after the writes that are already queued."""
        assert outcome.error is None
        self._report_next()

    def _report_next(self) -> None:
        if self._due:
            _, _, id, state, then_fail = self._due.popleft()
            self._bench.store.update(Step(partial(self._report, id, state, then_fail)), self)

    def _report(self, id: str, state: TaskState, then_fail: bool, tx: Tx) -> None:
        task = tx.get(Task, id)
        if task is None or task.status.state >= min(state, TaskState.COMPLETE):
            return
        if state == TaskState.RUNNING and task.desired_state != TaskState.RUNNING:
            return
        if then_fail:
            failed = objects.state(self._behaviour["fail_state"])
            self._plan(self._behaviour["fail_after_seconds"], id, failed)
        tx.update(replace(task, status=replace(task.status, state=state, timestamp=tx.now.wall)))


def updater(data: JsonMapping) -> JsonMapping:
    """Run the replicated orchestrator through one update, until nothing changes any more."""
    bench = Bench()
    case = Case(bench)
    bench.load(cluster())
    case.load(data)
    service = objects.service(data["updated_service"])
    assert service.spec_version is not None
    recorder, agent = Recorder(), Agent(bench, data["agent"], service.spec_version)
    bench.store.watch(recorder)
    bench.store.watch(agent)
    bench.start(ReplicatedOrchestrator(bench.lead()))
    _update_service(bench, service)
    second: Any = data.get("second_update")
    second_at: int | None = None
    changed_at, commits = bench.out.now.mono, len(bench.proposer.committed)
    while True:
        now = bench.out.now.mono
        if len(bench.proposer.committed) > commits:
            changed_at, commits = now, len(bench.proposer.committed)
        if second and recorder.created >= second["after_new_tasks"] and second_at is None:
            second_at = now + round(0.005 * SECOND)
        final = bool(recorder.states) and recorder.states[-1] in FINAL
        end = changed_at + (SETTLE_TIME if final else STALL_TIME)
        moments = [*bench.timers.values(), *(plan[0] for plan in agent.plans)]
        if second and second_at is not None:
            moments.append(second_at)
        if not moments or min(moments) > end:
            return recorder.outcome()
        bench.run((min(moments) - now) / SECOND)
        if second and second_at is not None and second_at <= bench.out.now.mono:
            replacement = objects.service(second["service"])
            assert replacement.spec_version is not None
            agent.version, second = replacement.spec_version, None
            _update_service(bench, replacement)
        elif agent.plans and min(agent.plans)[0] <= bench.out.now.mono:
            agent.act()


def _update_service(bench: Bench, new: Service) -> None:
    """Write the service as the control API writes an update."""

    def write(tx: Tx) -> None:
        old = tx.get(Service, new.id)
        assert old is not None
        tx.update(
            replace(
                old,
                spec=new.spec,
                spec_version=new.spec_version,
                previous_spec=old.spec,
                previous_spec_version=old.spec_version,
                update_status=None,
            )
        )

    bench.change(write)
