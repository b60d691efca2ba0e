"""Checks that tasks make each state transition promptly while the swarm is quiescent.

    new                          is allocated addresses, if its networks have capacity
    pending                      is assigned a node, or an error that explains why not
    waiting to replace a task    is desired to run after the restart delay, once that task has ended
    assigned, or ready to start  is advanced by its node
    container started or exited  is reported to the managers
    desired to stop              has its container stopped

Steps whose duration depends on the image (pull, create, start, stop) have no limit here. The choice
of node is checked in `check/swarm/placement.py`, and limits that also hold under faults in
`check/swarm/replicas.py`.

Source: swarmkit manager/allocator, orchestrator/restart, dispatcher; agent/task.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from ipaddress import ip_network

from simswarm.check.swarm.committed_history import SlotKey, get_slot_key, is_desired
from simswarm.check.swarm.replacement import get_restart_delay
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.containers import (
    ContainerAction,
    ContainerChanged,
    ContainerRecord,
    HealthChanged,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.defaults import SCHEDULER_MAX_LATENCY
from simswarm.swarm.model.objects import STATE_NAMES, Task, TaskState
from simswarm.swarm.node import Node
from simswarm.swarm.store import Change
from tests.oracles.base import RunContext
from tests.oracles.work.timed import REACTION_TIME, TimedCheck

TIME_PER_REPORT: Duration = 10 * MILLISECOND
"""The time allowed for each task status report, which a node sends after a disk write."""
STEP_RETRY_DELAY: Duration = SECOND
"""The delay before an agent retries a step that a task update interrupted (agent/task.go)."""
DNS_REMOVAL_DELAY: Duration = 2 * SECOND
"""The time that a networked container keeps running after its DNS removal (moby controller.go)."""


@dataclass(slots=True)
class _TrackedSlot:
    """A slot with recent task activity, whose deadlines are being tracked."""

    key: SlotKey
    changed: Instant = 0
    starts: dict[str, tuple[Instant, Duration]] = field(default_factory=dict)
    """Task id → (creation time, restart delay), for tasks that are waiting to be started."""


class TasksAdvancePromptly(TimedCheck):
    """Checks that no task lingers in a state that it should leave immediately."""

    rule = "tasks advance promptly"
    record_kinds = (ContainerChanged, HealthChanged)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._slots: dict[str, _TrackedSlot] = {}
        self._changed: dict[str, Instant] = {}
        """Node id → the last change of a task there; each delays the node's assignments."""
        self._containers: dict[str, ContainerAction] = {}
        """Task id → the most recent engine action on its container."""

    def on_record(self, record: TraceRecord) -> None:
        task = self.history.tasks.get(record.task) if isinstance(record, ContainerRecord) else None
        if task is None:
            return
        if isinstance(record, ContainerChanged):
            self._containers[task.id] = record.action
        self._record_slot_activity(task)

    def on_committed(self, changes: Sequence[Change]) -> None:
        history, now = self.history, self.clock()
        for task, old, is_deleted in history.task_changes:
            slot = self._record_slot_activity(task)
            self._changed[task.node_id] = now
            if is_deleted:
                self._containers.pop(task.id, None)
                if task.status.state <= TaskState.RUNNING:
                    slot.starts.clear()  # Swarm waits for the deleted task until a 1 min timeout
            elif old is None and task.desired_state == TaskState.READY:
                slot.starts[task.id] = (
                    now,
                    max(map(get_restart_delay, history.get_slot_tasks(slot.key))),
                )

    def _record_slot_activity(self, task: Task) -> _TrackedSlot:
        key = get_slot_key(task)
        name = repr(key)
        slot = self._slots.get(name) or self._slots.setdefault(name, _TrackedSlot(key))
        slot.changed = self.clock()
        self.history.deadlines.schedule(self, name, REACTION_TIME)
        return slot

    def on_deadline(self, key: str) -> None:
        """Fail if a task in the slot `key` has missed the deadline for its next step."""
        slot, now, is_waiting = self._slots[key], self.clock(), False
        for task in self.history.get_slot_tasks(slot.key):
            for step, due in self._find_expected_steps(task, slot):
                if now < due:
                    is_waiting = True
                    continue
                state, idle = STATE_NAMES[task.status.state], (now - slot.changed) / SECOND
                self.fail(f"{describe(task)} is {state} and {step} after {idle:.1f} s")
            self.checked += 1
        if is_waiting or now - slot.changed < REACTION_TIME:
            self.reset_deadline(key, REACTION_TIME // 2)
        elif not any(
            task.desired_state == TaskState.READY for task in self.history.get_slot_tasks(slot.key)
        ):
            del self._slots[key]

    def _find_expected_steps(self, task: Task, slot: _TrackedSlot) -> list[tuple[str, Instant]]:
        """Return (failure description, deadline) for each step that a task is expected to take."""
        if (quiescent_at := self.quiescent_since()) >= slot.changed:
            return []
        steps = []
        if task.status.state == TaskState.NEW and self._has_free_addresses(task):
            steps.append(("still has no addresses", slot.changed + REACTION_TIME))
        if self._awaits_scheduler(task):
            time = SCHEDULER_MAX_LATENCY + REACTION_TIME + MILLISECOND * len(self.history.tasks)
            steps.append(("has neither a node nor a scheduling error", slot.changed + time))
        if task.desired_state == TaskState.READY and task.id in slot.starts:
            created, delay = slot.starts[task.id]
            others = (other for other in self.history.get_slot_tasks(slot.key) if other is not task)
            if quiescent_at < created and all(
                is_desired(other) or other.status.state > TaskState.RUNNING for other in others
            ):
                due = max(slot.changed, created + delay) + REACTION_TIME
                steps.append(("its desired state still isn't running", due))
        if (name := self._get_quiescent_node(task, slot)) and (
            step := self._describe_node_step(task, name)
        ):
            since = max(slot.changed, self._changed.get(task.node_id, 0))
            steps.append((step, since + self._compute_node_time_limit(task)))
        return steps

    def _awaits_scheduler(self, task: Task) -> bool:
        """Return True if a pending task has neither a node nor a scheduling error.

        Swarm sets scheduling errors only on tasks with the service's current spec.
        """
        service = self.history.services.get(task.service_id)
        if service is None or task.status.state != TaskState.PENDING or not is_desired(task):
            return False
        is_present = task.spec_version == service.spec_version
        is_open = not task.node_id and not task.status.error
        return is_open and is_present and task.meta.version > service.meta.version

    def _has_free_addresses(self, task: Task) -> bool:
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
            and all(
                ip_network(subnet.subnet).num_addresses > 2 * owners for subnet in network.subnets
            )
            for network in self.view.committed.networks.values()
        )

    def _get_quiescent_node(self, task: Task, slot: _TrackedSlot) -> str:
        """Return the task's node if it has been quiescent since the slot changed, or else ""."""
        node = self.history.nodes.get(task.node_id)
        host = None if node is None else self.run.world.hosts.get(node.name)
        if host is None or not isinstance(host.node, Node) or host.node.node_id != task.node_id:
            return ""
        is_quiescent = self.disturbances.connected_since(host.name) < slot.changed
        return host.name if is_quiescent and not self.run.scenario.cluster.secret_drivers else ""

    def _describe_node_step(self, task: Task, node: str) -> str:
        """Describe the next action that a task's node must take, or return "" if none is due."""
        state, last = task.status.state, self._containers.get(task.id)
        container = self.view.truth.containers.get((node, task.id))
        if state in (TaskState.ASSIGNED, TaskState.ACCEPTED):
            return "the node hasn't started preparing the task"
        if state == TaskState.READY and task.desired_state > TaskState.READY:
            return "the node hasn't moved the task to its next state"
        if state in (TaskState.STARTING, TaskState.RUNNING) and last == "die":
            return "the container's exit hasn't been reported"
        if container is None or last != "start":
            return ""
        if state == TaskState.STARTING and container.healthy and is_desired(task):
            return "the container's start hasn't been reported"
        if state == TaskState.RUNNING and not is_desired(task):
            containers = self.run.world.hosts[node].engine.containers.values()
            if any(
                candidate.config.task == task.id and candidate.sigterm_at is None
                for candidate in containers
            ):
                return "its container hasn't received SIGTERM"
        return ""

    def _compute_node_time_limit(self, task: Task) -> Duration:
        """Return the time allowed for a node to receive, apply and report a task change."""
        time = 2 * REACTION_TIME + TIME_PER_REPORT * self.history.count_tasks_on_node(task.node_id)
        has_started = task.status.state >= TaskState.STARTING
        if task.networks and (has_started or not is_desired(task)):
            time += DNS_REMOVAL_DELAY
        return time + (STEP_RETRY_DELAY if has_started else 0)
