"""Checks that a task takes its next step promptly while the swarm is calm.

    new                             gets its addresses, if its networks have room
    pending                         gets a node, or the reason why there is none
    waits to replace another        is told to run after the restart delay, once that one has ended
    assigned, or ready and to run   its node goes on with it
    its container runs or has ended the managers hear of it
    told to stop                    its container is stopped

Steps that take as long as an image needs (pull, create, start, stop) have no limit here.

Source: swarmkit manager/allocator, orchestrator/restart, dispatcher; agent/task.go.
Not here: the choice of a node (`check/swarm/placement.py`), limits that hold in spite of faults
(`check/swarm/replicas.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import ip_network

from simswarm.check.swarm.committed_history import SlotKey, is_desired, slot_of
from simswarm.check.swarm.replacement import restart_delay
from simswarm.check.swarm.tasks import describe
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.work.timed import REACTION, TimedCheck
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.defaults import SCHEDULER_MAX_LATENCY
from simswarm.swarm.model.objects import STATE_NAMES, Task, TaskState
from simswarm.swarm.node import Node
from simswarm.swarm.store import Change

PER_REPORT: Duration = 10 * MILLISECOND
"""A node reports one task at a time, each after a write to its disk."""
INTERRUPTION: Duration = SECOND
"""An update of a task interrupts its step, which is repeated after this time (agent/task.go)."""
LEAVING_DNS: Duration = 2 * SECOND
"""A container on a network runs on for this time before it is stopped (moby controller.go)."""


@dataclass(slots=True)
class _Slot:
    """A slot in which something has happened."""

    key: SlotKey
    changed: Instant = 0
    starts: dict[str, tuple[Instant, Duration]] = field(default_factory=dict)
    """Task that waits for its start → its creation and its restart delay."""


class TasksAdvancePromptly(TimedCheck):
    """No task stays in a state that it should leave at once."""

    rule = "tasks advance promptly"
    record_kinds = ("engine.container", "engine.health")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._slots: dict[str, _Slot] = {}
        self._changed: dict[str, Instant] = {}
        """Node id → the last change of a task there; each delays the node's assignments."""
        self._containers: dict[str, str] = {}
        """Task id → the last thing that happened to its container."""

    def on_record(self, record: TraceRecord) -> None:
        task = self.history.tasks.get(record.get("task"))
        if task is None:
            return
        if record.kind == "engine.container":
            self._containers[task.id] = record.get("action")
        self._touch(task)

    def on_committed(self, changes: Sequence[Change]) -> None:
        history, now = self.history, self.clock()
        for task, old, is_deleted in history.task_changes:
            slot = self._touch(task)
            self._changed[task.node_id] = now
            if is_deleted:
                self._containers.pop(task.id, None)
                if task.status.state <= TaskState.RUNNING:
                    slot.starts.clear()  # Swarm waits for its end in vain, for a minute
            elif old is None and task.desired_state == TaskState.READY:
                slot.starts[task.id] = now, max(map(restart_delay, history.tasks_in(slot.key)))

    def _touch(self, task: Task) -> _Slot:
        key = slot_of(task)
        name = repr(key)
        slot = self._slots.get(name) or self._slots.setdefault(name, _Slot(key))
        slot.changed = self.clock()
        self.history.deadlines.expect(self, name, REACTION)
        return slot

    def on_deadline(self, key: str) -> None:
        """Check the tasks of a slot."""
        slot, now, is_waiting = self._slots[key], self.clock(), False
        for task in self.history.tasks_in(slot.key):
            for step, due in self._next_steps(task, slot):
                if now < due:
                    is_waiting = True
                    continue
                state, idle = STATE_NAMES[task.status.state], (now - slot.changed) / SECOND
                self.fail(f"{describe(task)} is {state} and {step} after {idle:.1f} s")
            self.checked += 1
        if is_waiting or now - slot.changed < REACTION:
            self.look_again(key, REACTION // 2)
        elif not any(
            task.desired_state == TaskState.READY for task in self.history.tasks_in(slot.key)
        ):
            del self._slots[key]

    def _next_steps(self, task: Task, slot: _Slot) -> list[tuple[str, Instant]]:
        """Return the steps that are expected of a task, each with the time at which it is late."""
        if (calm := self.calm_since()) >= slot.changed:
            return []
        steps = []
        if task.status.state == TaskState.NEW and self._has_room(task):
            steps.append(("still has no addresses", slot.changed + REACTION))
        if self._awaits_scheduler(task):
            time = SCHEDULER_MAX_LATENCY + REACTION + MILLISECOND * len(self.history.tasks)
            steps.append(("has neither a node nor a reason", slot.changed + time))
        if task.desired_state == TaskState.READY and task.id in slot.starts:
            created, delay = slot.starts[task.id]
            others = (other for other in self.history.tasks_in(slot.key) if other is not task)
            if calm < created and all(
                is_desired(other) or other.status.state > TaskState.RUNNING for other in others
            ):
                due = max(slot.changed, created + delay) + REACTION
                steps.append(("still isn't told to run", due))
        if (name := self._connected_node(task, slot)) and (step := self._step_of_node(task, name)):
            since = max(slot.changed, self._changed.get(task.node_id, 0))
            steps.append((step, since + self._time_for_node(task)))
        return steps

    def _awaits_scheduler(self, task: Task) -> bool:
        """Return True if a pending task has no node and no error. Swarm explains only tasks of the
        present spec."""
        service = self.history.services.get(task.service_id)
        if service is None or task.status.state != TaskState.PENDING or not is_desired(task):
            return False
        is_present = task.spec_version == service.spec_version
        is_open = not task.node_id and not task.status.error
        return is_open and is_present and task.meta.version > service.meta.version

    def _has_room(self, task: Task) -> bool:
        """Return True if a task's service and networks are allocated, and addresses are left."""
        history = self.history
        service = history.services.get(task.service_id)
        if service is None or task.spec != service.spec.task:
            return False
        allocated = None if service.endpoint is None else service.endpoint.spec
        if service.spec.endpoint and service.spec.endpoint.ports and not allocated:
            return False
        if allocated and allocated != service.spec.endpoint:
            return False
        owners = len(history.tasks) + len(history.nodes) + len(history.services)
        return all(
            network.state is not None
            and all(ip_network(one.subnet).num_addresses > 2 * owners for one in network.subnets)
            for network in self.view.committed.networks.values()
        )

    def _connected_node(self, task: Task, slot: _Slot) -> str:
        """Return the name of a task's node if it has been calm since the slot changed."""
        node = self.history.nodes.get(task.node_id)
        host = None if node is None else self.run.world.hosts.get(node.name)
        if host is None or not isinstance(host.node, Node) or host.node.node_id != task.node_id:
            return ""
        is_calm = self.disturbances.connected_since(host.name) < slot.changed
        return host.name if is_calm and not self.run.scenario.cluster.secret_drivers else ""

    def _step_of_node(self, task: Task, node: str) -> str:
        """Say what a task's node has yet to do; empty if it may wait for its engine."""
        state, last = task.status.state, self._containers.get(task.id)
        container = self.view.truth.containers.get((node, task.id))
        if state in (TaskState.ASSIGNED, TaskState.ACCEPTED):
            return "its node hasn't begun to prepare it"
        if state == TaskState.READY and task.desired_state > TaskState.READY:
            return "its node hasn't gone on with it"
        if state in (TaskState.STARTING, TaskState.RUNNING) and last == "die":
            return "the end of its container isn't reported"
        if container is None or last != "start":
            return ""
        if state == TaskState.STARTING and container.healthy and is_desired(task):
            return "the start of its container isn't reported"
        if state == TaskState.RUNNING and not is_desired(task):
            containers = self.run.world.hosts[node].engine.containers.values()
            if any(one.config.task == task.id and one.sigterm_at is None for one in containers):
                return "its container hasn't been told to stop"
        return ""

    def _time_for_node(self, task: Task) -> Duration:
        """Return the time for an assignment, the node's pauses and its report."""
        time = 2 * REACTION + PER_REPORT * self.history.count_on(task.node_id)
        has_started = task.status.state >= TaskState.STARTING
        if task.networks and (has_started or not is_desired(task)):
            time += LEAVING_DNS
        return time + (INTERRUPTION if has_started else 0)
