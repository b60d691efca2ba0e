"""Checks that the swarm does no more work than its commands, faults and failures can explain.

Each kind of work needs a cause, or has a limit:

    a no-op write            a command, an election, or the registration of that node
    any other write          a few per object, until a task advances or an external event occurs
    a new task               a few per slot, until its service or a node changes, one of the
                             service's tasks ends, or a leader is elected
    a certificate renewal    half of the lifetime has passed, the node's role or desired role has
                             changed, a rotation was requested, or the unlock key has changed
    an election              a fault, or a change of the managers
    a closed session         the same, an election, a new certificate, or the node's removal
    a heartbeat              the heartbeat period has elapsed
    a status or assignment   it differs from what was already sent in this session
    an engine command        twice per type and task: once to run it, and once to remove it
    a timer's send or write  a recent commit, command or engine event; without those, a timer
                             also must not fire in a tight loop

Gossip traffic is not checked here. Raft's messages are checked in `hunt/raft/`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from simswarm.check.invariant import call_handler
from simswarm.check.swarm.addresses import format_object_name
from simswarm.check.swarm.committed_history import SlotKey, get_slot_key, is_desired
from simswarm.check.swarm.orchestration import EPSILON
from simswarm.check.swarm.tasks import describe
from simswarm.runner.progress.quirks import Quirk
from simswarm.swarm.base import engine
from simswarm.swarm.base.effects import (
    Call,
    Deliver,
    Effect,
    EngineEvent,
    EngineResult,
    Input,
    Observe,
    Posted,
    RunEngine,
    Send,
    TimerFired,
    TimerKey,
    UseCredentials,
    Write,
    Written,
)
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace.committed import NodeRemoved
from simswarm.swarm.base.trace.consensus import RaftRoleChanged, RaftRoleName
from simswarm.swarm.base.trace.nodes import NodeLeft, SessionChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.agent import Packet, StateExchange
from simswarm.swarm.gossip.networkdb import BulkSync
from simswarm.swarm.model.objects import (
    Cluster,
    Issuance,
    Node,
    Service,
    StoredObject,
    Task,
    TaskState,
    TaskStatus,
    Volume,
    are_tasks_equivalent,
)
from simswarm.swarm.node import Node as RunningNode
from simswarm.swarm.pki.verify import get_validity_period
from simswarm.swarm.raft.messages import LeaderHeartbeat, LeaderHeartbeatReply
from simswarm.swarm.store import Change, Updated
from simswarm.swarm.wire import codec, control
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignTask,
    Heartbeat,
    HeartbeatReply,
    OpenAssignments,
    OpenSession,
    SessionMessage,
    UpdateTaskStatus,
)
from simswarm.swarm.wire.forward import FromLeader, ToLeader
from simswarm.worlds.sim.driver import Host
from tests.oracles.base import RunContext
from tests.oracles.work.timed import REACTION_TIME, TimedCheck

WRITES_PER_CAUSE = 8
"""The maximum number of times that one triggering event may cause an object to be written.

Few control loops share an object, and each writes it once or twice per change.
"""
VOLUME_STEPS = 3
"""The number of writes needed to unpublish a cluster volume from one node."""
TASKS_PER_CAUSE = 3
"""The maximum number of tasks that one triggering event may cause to be created in a slot.

The orchestrator, the restart supervisor and an updater may each fill the same slot.
"""
COMMANDS_PER_TASK = 2
EQUAL_SESSION_MESSAGES = 3
"""The maximum number of identical session messages that the leader may send a node in a row.

One log entry may change the node, the cluster and the managers, and each change sends a message.
"""
AGENT_RESPONSE_TIMEOUT: Duration = 5 * SECOND
"""The agent's response timeout, after which it detects that its manager has failed."""
_FROM_LEADER = codec.tags(FromLeader)[0]
_UPDATES = codec.tags(
    *(control.UpdateService, control.UpdateNode, control.UpdateCluster, control.UpdateVolume),
    control.UpdateSecretOrConfig,
)
ACTIVE_SECONDS = 3
"""The maximum number of seconds in which a node's timers may do work after a triggering event.

A node may act immediately, after the retry delay of an interrupted task, and after removing DNS
records.
"""
SHORTEST_HEARTBEAT: Duration = 100 * MILLISECOND
"""The lower bound on the heartbeat period; shorter configured periods are raised to it."""
SHORTEST_TIMER: Duration = 10 * MILLISECOND
"""The shortest expected timer period. Only Raft's tick can be set to a shorter one."""
_IDLE_MESSAGES = codec.tags(
    *(Heartbeat, HeartbeatReply, LeaderHeartbeat, LeaderHeartbeatReply, ToLeader, FromLeader),
    *(Packet, StateExchange, BulkSync),
)
_CAUSES = (Call, EngineResult, EngineEvent, Posted)
_COUNTED_MESSAGES = codec.tags(
    *(Heartbeat, OpenSession, OpenAssignments, UpdateTaskStatus),
    *(Assignments, SessionMessage, FromLeader),
)


@dataclass(slots=True)
class _WorkCounters:
    """Counters for the work that a node has done since it booted."""

    commands: Counter[tuple[type, str]] = field(default_factory=Counter)
    retries: int = 0
    """The number of engine commands that have failed temporarily."""
    chain: bytes = b""
    renewal: Instant = 0
    """The earliest time for a regular renewal of `chain`, on the node's monotonic clock."""
    # as an agent, in its present session
    heartbeat: Instant | None = None
    reported: dict[str, TaskStatus] = field(default_factory=dict)
    streams: int = 0
    # as the leader, by the address of a node
    assigned: dict[str, dict[str, Task]] = field(default_factory=dict)
    announced: dict[str, tuple[SessionMessage, int]] = field(default_factory=dict)


class WorkStaysWithinBounds(TimedCheck):
    """Checks that no write, message or engine command is repeated without a cause."""

    rule = "work stays within bounds"
    record_kinds = (RaftRoleChanged, SessionChanged, NodeRemoved, NodeLeft)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._processes: dict[str, _WorkCounters] = {}
        self._heartbeats = (0, 0)
        """The shortest and the longest heartbeat period so far."""
        self._leader = ""
        self._calls = 0
        """The number of commands that update an object."""
        self._registrations: Counter[str] = Counter()
        self._rewrites: Counter[str] = Counter()
        self._writes: Counter[str] = Counter()
        """Object id → its changes since the last cause."""
        self._created: dict[str, Counter[SlotKey]] = {}
        """Service id → slot → its new tasks since the last cause."""
        self._renewals: Counter[str] = Counter()
        """Node id → the number of its early certificate renewals, minus the justified ones."""
        self._common_renewals = 0
        """The number of early renewals that are justified for every node by unlock key changes."""
        self._changed: dict[str, Instant] = {}
        """Node → the time at which it last got new credentials, or was removed."""
        self._active: dict[str, set[int]] = {}
        """Node → the seconds in which it has worked since the last cause."""
        self._fired: Counter[tuple[str, TimerKey]] = Counter()
        """(Node, timer) → the times that it has fired in this second since the last cause."""
        self._second = 0
        run.world.add_observer(_StepObserver(self))

    # ── writes ───────────────────────────────────────────────────────────────────────────────

    def on_committed(self, changes: Sequence[Change]) -> None:
        if self.disturbances.is_forced_cluster:
            return
        self._reset_activity_counters()
        for change in changes:
            item = change.object
            old = change.old if isinstance(change, Updated) else None
            if old is not None and _is_unchanged(item, old):
                self._check_rewrite(item)
            elif old is None or _has_state_progressed(item, old):
                self._writes.clear()
            else:
                self._check_write(item)
            self._record_task_creation_causes(item, old)
        for task in self.history.created:
            if task.job_iteration is None:
                self._check_task_creation(task)

    def _record_task_creation_causes(self, item: StoredObject, old: StoredObject | None) -> None:
        match item, old:
            case Task(), Task() as before:
                if item.status.state > TaskState.RUNNING >= before.status.state and (
                    item.desired_state <= TaskState.RUNNING
                ):
                    self._created.pop(item.service_id, None)
            case Service(), _:
                if not isinstance(old, Service) or old.spec_version != item.spec_version:
                    self._created.pop(item.id, None)
            case Node(), _:
                self._created.clear()
                self._allow_task_rejections_on_node(item)
                if isinstance(old, Node) and _is_reason_to_renew(item, old):
                    # Allow two renewals: the node may be notified again after the first.
                    self._renewals[item.id] -= 2
                if isinstance(old, Node) and item.spec.role != old.spec.role:
                    # The node asks once when its desired role changes, even if its role hasn't yet.
                    self._renewals[item.id] -= 1
            case Cluster(), _:
                least, most = _compute_heartbeat_range(item)
                shortest, longest = self._heartbeats
                self._heartbeats = min(shortest or least, least), max(longest, most)
                if isinstance(old, Cluster) and item.unlock_version != old.unlock_version:
                    self._common_renewals += 1

    def _allow_task_rejections_on_node(self, node: Node) -> None:
        """Allow the constraint enforcer to reject a node's tasks once more."""
        for task in self.history.get_all_node_tasks(node.id):
            if task.status.state == TaskState.REJECTED and is_desired(task):
                self._rewrites[task.id] -= 1
                self._writes.pop(task.id, None)

    def _check_rewrite(self, item: StoredObject) -> None:
        self.checked += 1
        self._rewrites[item.id] += 1
        causes = self.history.elections() + self._registrations[item.id]
        if isinstance(item, Volume):  # each session may report its release again
            causes += self._registrations.total()
        is_rejected = isinstance(item, Task) and item.status.state == TaskState.REJECTED
        if isinstance(item, Task) and is_rejected:
            # in each session its node reports the time of the first rejection again
            causes += self._registrations[item.node_id]
        if self._rewrites[item.id] > causes + (0 if isinstance(item, Task) else self._calls):
            self.fail(f"{format_object_name(item)} was written again although it hasn't changed")
        elif is_rejected:
            self.exempt(Quirk.TASK_IS_REJECTED_AGAIN)

    def _check_write(self, item: StoredObject) -> None:
        self.checked += 1
        self._writes[item.id] += 1
        steps = VOLUME_STEPS * len(self.history.nodes) if isinstance(item, Volume) else 0
        if self._writes[item.id] > WRITES_PER_CAUSE + steps:
            count = self._writes.pop(item.id)
            self.fail(
                f"{format_object_name(item)} was written {count} times without any other activity"
            )

    def _check_task_creation(self, task: Task) -> None:
        self.checked += 1
        created, slot = self._created.setdefault(task.service_id, Counter()), get_slot_key(task)
        created[slot] += 1
        if created[slot] > TASKS_PER_CAUSE:
            self.fail(
                f"{describe(task)} is one of {created[slot]} "
                "new tasks without a cause in the same slot"
            )

    # ── elections and sessions ───────────────────────────────────────────────────────────────

    def on_record(self, record: TraceRecord) -> None:
        match record:
            case RaftRoleChanged():
                self._writes.clear()
                self._created.clear()
                self._on_role(record.node, record.role)
            case SessionChanged(to="closed"):
                self._check_session_end(record.node, record.message)
            case NodeLeft():
                self._processes[record.node] = _WorkCounters()
            case NodeRemoved():
                self._changed[record.subject] = self.clock()

    def _on_role(self, name: str, role: RaftRoleName) -> None:
        if role == "leader":
            self._leader = name
        if role == "leader" or name != self._leader:
            return
        self._leader, raft = "", self.run.scenario.cluster.raft
        timeout = raft.tick * raft.election_tick
        if timeout - 2 * raft.tick * raft.heartbeat_tick < REACTION_TIME // 5:
            return  # a heartbeat that is a little late may cause an election
        if any(node.spec.role != node.role for node in self.history.nodes.values()):
            return  # a leader that is being demoted transfers leadership
        reconnected_at = self.disturbances.reconnected_at
        if reconnected_at is not None and self.clock() - reconnected_at < timeout:
            self.exempt(Quirk.RETURNING_MANAGER_DEPOSES_LEADER)
            return
        # Detecting a fault can take two election timeouts, each randomized up to twice its length.
        if (
            self.clock() - self.disturbances.fault_free_since()
            > 4 * timeout + AGENT_RESPONSE_TIMEOUT
        ):
            self.fail(f"{name} lost leadership without any fault")

    def _check_session_end(self, name: str, reason: str) -> None:
        self.checked += 1
        host = self.run.world.hosts[name]
        if not isinstance(host.node, RunningNode) or host.node.node_id not in self.history.nodes:
            return
        since = max(self.quiescent_since(name), self._changed.get(name, 0))
        if self.clock() - since > self._heartbeats[1] + AGENT_RESPONSE_TIMEOUT + REACTION_TIME and (
            reason != "the node leaves"
        ):
            self.fail(f"{name} lost its session without any fault: {reason}")

    # ── steps ────────────────────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, effects: list[Effect]) -> None:
        """Reset a node's counters when it boots, and count the work done during startup."""
        self._processes[host.name] = _WorkCounters()
        self.on_step(host, None, effects)

    def on_step(self, host: Host, step_input: Input | None, effects: list[Effect]) -> None:
        """Count and check the messages, writes and engine commands of one step of a node."""
        process = self._processes[host.name]
        if type(step_input) in _CAUSES:
            self._reset_activity_counters()
        elif type(step_input) is TimerFired:
            self._check_timer(host.name, step_input.key)
        if type(step_input) is Call:
            self._calls += codec.peek_tag(step_input.frame) in _UPDATES
            self._writes.clear()
        elif type(step_input) is Written and step_input.error is not None:
            process.reported.clear()  # A report that waited for this write was never sent.
        elif type(step_input) is EngineResult:
            process.retries += (
                type(step_input.outcome) is engine.Failed and step_input.outcome.temporary
            )
        elif type(step_input) is Deliver and codec.peek_tag(step_input.frame) == _FROM_LEADER:
            return  # the node only forwards the leader's message
        for effect in effects:
            if type(effect) is Send:
                if (tag := codec.peek_tag(effect.frame)) in _COUNTED_MESSAGES:
                    self._on_message_sent(host, effect.target, codec.decode(effect.frame))
                if tag not in _IDLE_MESSAGES and type(step_input) is TimerFired:
                    self._check_node_stays_idle(host.name, step_input.key)
            elif type(effect) is Write and type(step_input) is TimerFired:
                self._check_node_stays_idle(host.name, step_input.key)
            elif type(effect) is Observe:
                if isinstance(effect.record, SessionChanged):
                    process.heartbeat, process.reported, process.streams = None, {}, 0
            elif type(effect) is RunEngine:
                self._check_command(host.name, effect.command)
            elif type(effect) is UseCredentials:
                self._on_credentials(host, effect.certificate)

    def _reset_activity_counters(self) -> None:
        self._active.clear()
        self._fired.clear()

    def _check_timer(self, name: str, key: TimerKey) -> None:
        if self._second != (second := self.run.world.now // SECOND):
            self._second = second
            self._fired.clear()
        self._fired[name, key] += 1
        if self._fired[name, key] == SECOND // SHORTEST_TIMER and (
            self.run.scenario.cluster.raft.tick >= 2 * SHORTEST_TIMER
        ):
            self.fail(f"the timer '{key.name}' of {name}'s {key.owner} fires in a tight loop")

    def _check_node_stays_idle(self, name: str, key: TimerKey) -> None:
        """Fail if an idle node keeps sending or writing in response to timers."""
        truth = self.view.truth
        if truth.down or truth.failed or truth.lost_disks:
            return  # requests are retried while a node is unavailable
        if self.disturbances.connected_since(name) > self.clock():
            return
        active = self._active.setdefault(name, set())
        active.add(self._second)
        if len(active) > ACTIVE_SECONDS:
            active.clear()
            self.fail(
                f"{name} should be idle, but is kept busy by its {key.owner} timer '{key.name}'"
            )

    def _on_message_sent(self, host: Host, target: str, message: object) -> None:
        process = self._processes[host.name]
        self.checked += 1
        if type(message) is Heartbeat:
            last, now = process.heartbeat, host.clock.now(self.run.world.now).mono
            process.heartbeat = now
            if last is not None and now - last < self._heartbeats[0]:
                self.fail(f"{host.name} sent a heartbeat after only {(now - last) / SECOND:.2f} s")
        elif type(message) is FromLeader:
            self._on_message_sent(host, message.target, codec.decode(message.frame))
        elif type(message) is UpdateTaskStatus:
            for task_id, status in message.updates:
                if process.reported.get(task_id) == status:
                    self.fail(f"{host.name} reports the same status of task {task_id[:12]} again")
                process.reported[task_id] = status
        elif type(message) is Assignments:
            self._check_assignments(process, target, message)
        elif type(message) is SessionMessage:
            previous, count = process.announced.get(target, (message, 0))
            count = count + 1 if previous == message else 1
            process.announced[target] = message, count
            if count > EQUAL_SESSION_MESSAGES:
                self.fail(f"{host.name} sends {target} the same session message {count} times")
        elif type(message) is OpenSession:
            self._registrations[message.node_id] += 1
            self._writes.pop(message.node_id, None)
        elif type(message) is OpenAssignments:
            process.streams += 1
            if process.streams > 1 and self.disturbances.connected_since(host.name) < self.clock():
                self.fail(f"{host.name} reopened its assignment stream without any fault")

    def _check_assignments(self, leader: _WorkCounters, target: str, message: Assignments) -> None:
        if message.kind is AssignmentsKind.COMPLETE:
            leader.assigned[target] = {}
        elif not message.changes:
            self.fail(f"{target} was sent an assignment update that contains no changes")
        sent = leader.assigned.setdefault(target, {})
        for change in message.changes:
            if type(change) is AssignTask:
                task, known = change.task, sent.get(change.task.id)
                sent[task.id] = task
                is_accepted = known is not None and known.status.state > TaskState.ASSIGNED
                if known is not None and is_accepted and are_tasks_equivalent(known, task):
                    self.fail(f"{target} was sent the unchanged {describe(task)} again")

    def _check_command(self, name: str, command: engine.EngineCommand) -> None:
        match command:
            case engine.CreateContainer(config):
                task_id = config.task
            case engine.ListContainers():
                task_id = ""
            case engine.ReadLog() | engine.CallVolumePlugin() | engine.CallSecretDriver():
                return
            case _:
                task_id = command.task
        self.checked += 1
        process, key = self._processes[name], (type(command), task_id)
        process.commands[key] += 1
        count = process.commands[key]
        if count > COMMANDS_PER_TASK + process.retries and not self.disturbances.is_forced_cluster:
            task = f" for task {task_id[:12]}" if task_id else ""
            kind = type(command).__name__
            self.fail(f"{name} sent the command {kind} to its engine {count} times{task}")

    def _on_credentials(self, host: Host, chain: bytes) -> None:
        process = self._processes[host.name]
        old, process.chain = process.chain, chain
        self._changed[host.name] = self.clock()
        if not chain or old == chain or not isinstance(host.node, RunningNode):
            return
        now = host.clock.now(self.run.world.now)
        is_early = bool(old) and now.mono < process.renewal
        begin, end = get_validity_period(chain)
        wait = begin + (end - begin) // 2 - MINUTE - now.wall  # Swarm counts in whole minutes
        process.renewal = now.mono + wait // host.config.long_timer_speedup
        self.checked += 1
        node_id = host.node.node_id
        if is_early:
            self._renewals[node_id] += 1
        is_unexplained = self._renewals[node_id] > self._common_renewals
        if is_unexplained and not self.disturbances.is_forced_cluster:
            self.fail(f"{host.name} renewed its certificate early without a cause")


class _StepObserver:
    """A simulation observer that forwards node boots and steps to `WorkStaysWithinBounds`."""

    def __init__(self, check: WorkStaysWithinBounds) -> None:
        self._check = check

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        call_handler(self._check, self._check.on_boot, host, effects)

    def on_step(self, host: Host, step_input: Input, effects: list[Effect]) -> None:
        if effects:
            call_handler(self._check, self._check.on_step, host, step_input, effects)

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing: the check receives trace records through `OutcomeChecks`."""

    def on_crash(self, host: Host) -> None:
        """Do nothing: counting begins again at the next boot."""


def _is_unchanged(item: StoredObject, old: StoredObject) -> bool:
    if isinstance(item, Task) and isinstance(old, Task):
        old_status = old.status
        times = {"timestamp": old_status.timestamp, "applied_at": old_status.applied_at}
        return replace(item.status, **times) == old_status and are_tasks_equivalent(item, old)
    return replace(item, meta=old.meta) == old


def _has_state_progressed(item: StoredObject, old: StoredObject) -> bool:
    """Return True if an update changes a task or node state, a certificate or network keys."""
    match item, old:
        case Task(), Task() as task:
            return (item.status.state, item.desired_state) != (
                task.status.state,
                task.desired_state,
            )
        case Node(), Node() as node:
            return item.certificate != node.certificate or item.status.state != node.status.state
        case Cluster(), Cluster() as cluster:
            return item.network_keys != cluster.network_keys
    return False


def _is_reason_to_renew(node: Node, old: Node) -> bool:
    is_requested = node.certificate is not None and node.certificate.state is Issuance.ROTATE
    return node.role != old.role or (is_requested and node.certificate != old.certificate)


def _compute_heartbeat_range(cluster: Cluster) -> tuple[Duration, Duration]:
    """Return the shortest and the longest heartbeat period that the dispatcher may request."""
    period = max(cluster.spec.dispatcher_heartbeat or 5 * SECOND, SHORTEST_HEARTBEAT)
    epsilon = min(EPSILON, period // 2)
    return period - epsilon, period + epsilon
