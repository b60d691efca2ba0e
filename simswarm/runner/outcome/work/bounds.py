"""Checks that the swarm does no more work than its commands, faults and failures explain.

Each kind of work needs a cause:

    a write that changes nothing   a command, an election, or the registration of that node
    any other write                an object changes a few times at most until a task advances,
                                   or something happens from outside
    a new task                     a slot gets a few at most until its service or a node changes,
                                   one of the service's tasks ends, or a leader is elected
    a certificate                  half of the old one's life is over, the node's role has changed,
                                   it was told to renew, or the managers' keys were locked
    an election                    a fault, or a change of the managers
    the end of a session           the same, an election, a new certificate, or the node's removal
    a heartbeat                    its period is over
    a status report, assignment    it says something new in this session
    an engine command              each kind twice for a task: to run it, and to remove it
    a timer's message or write     a commit, a command or news from an engine, a moment ago; and
                                   without these no timer fires in a tight loop

Not here: gossip's work; the messages of Raft (`hunt/raft/`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from simswarm.check.invariant import notify
from simswarm.check.swarm.addresses import display_name
from simswarm.check.swarm.committed_history import SlotKey, is_desired, slot_of
from simswarm.check.swarm.orchestration import EPSILON
from simswarm.check.swarm.tasks import describe
from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.quirks import Quirk
from simswarm.runner.outcome.work.timed import REACTION, TimedCheck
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
)
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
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
    tasks_equal_stable,
)
from simswarm.swarm.node import Node as RunningNode
from simswarm.swarm.pki.verify import validity_of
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

WRITES_PER_CAUSE = 8
"""Few loops write to the same object, and each does so once or twice for a change."""
VOLUME_STEPS = 3
"""A cluster volume leaves each node in three steps."""
TASKS_PER_CAUSE = 3
"""The orchestrator, the restart supervisor and an updater may each fill the same slot."""
COMMANDS_PER_TASK = 2
EQUAL_SESSION_MESSAGES = 3
"""One entry may change the node, the cluster and the managers; each is announced."""
ANSWER_LIMIT: Duration = 5 * SECOND
"""An agent waits this long for an answer, and only then notices that its manager is gone."""
_FROM_LEADER = codec.tags(FromLeader)[0]
_UPDATES = codec.tags(
    *(control.UpdateService, control.UpdateNode, control.UpdateCluster, control.UpdateVolume),
    *(control.UpdateSecretOrConfig, control.UpdateResource),
)
ACTIVE_SECONDS = 3
"""In so many different seconds a node may work for one cause: at once, after the pause of an
interrupted task, and after leaving the DNS records. Then the next result follows."""
SHORTEST_HEARTBEAT: Duration = 100 * MILLISECOND
"""A shorter period in the swarm's settings isn't used."""
SHORTEST_TIMER: Duration = 10 * MILLISECOND
"""Only Raft's tick can be set to a shorter period."""
_AT_REST = codec.tags(
    *(Heartbeat, HeartbeatReply, LeaderHeartbeat, LeaderHeartbeatReply, ToLeader, FromLeader),
    *(Packet, StateExchange, BulkSync),
)
_CAUSES = (Call, EngineResult, EngineEvent, Posted)
_COUNTED = codec.tags(
    *(Heartbeat, OpenSession, OpenAssignments, UpdateTaskStatus),
    *(Assignments, SessionMessage, FromLeader),
)


@dataclass(slots=True)
class _Process:
    """The work of a node since its boot."""

    commands: Counter[tuple[type, str]] = field(default_factory=Counter)
    retries: int = 0
    """The number of engine commands that have failed temporarily."""
    chain: bytes = b""
    renewal: Instant = 0
    """The earliest time for a regular renewal of that certificate, by the node's clock."""
    # as an agent, in its present session
    heartbeat: Instant | None = None
    reported: dict[str, TaskStatus] = field(default_factory=dict)
    streams: int = 0
    # as the leader, by the address of a node
    assigned: dict[str, dict[str, Task]] = field(default_factory=dict)
    announced: dict[str, tuple[SessionMessage, int]] = field(default_factory=dict)


class WorkStaysWithinBounds(TimedCheck):
    """Nothing is written, sent or asked of an engine again without a reason."""

    rule = "work stays within bounds"
    record_kinds = ("raft.role", "agent.session", "node.removed", "node.left")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._processes: dict[str, _Process] = {}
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
        """Node id → its early renewals, less those that it had a reason for."""
        self._common_renewals = 0
        """Early renewals that every node had a reason for."""
        self._changed: dict[str, Instant] = {}
        """Node → the time at which it last got new credentials, or was removed."""
        self._active: dict[str, set[int]] = {}
        """Node → the seconds in which it has worked since the last cause."""
        self._fired: Counter[tuple[str, TimerKey]] = Counter()
        """(Node, timer) → the times that it has fired in this second since the last cause."""
        self._second = 0
        run.world.observers.append(_StepObserver(self))

    # ── writes ───────────────────────────────────────────────────────────────────────────────

    def on_committed(self, changes: Sequence[Change]) -> None:
        if self.disturbances.is_forced_cluster:
            return
        self._on_cause()
        for change in changes:
            item = change.object
            old = change.old if isinstance(change, Updated) else None
            if old is not None and _is_unchanged(item, old):
                self._check_rewrite(item)
            elif old is None or _has_advanced(item, old):
                self._writes.clear()
            else:
                self._check_write(item)
            self._note_causes(item, old)
        for task in self.history.created:
            if task.job_iteration is None:
                self._check_created(task)

    def _note_causes(self, item: StoredObject, old: StoredObject | None) -> None:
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
                self._allow_rejections(item)
                if isinstance(old, Node) and _is_reason_to_renew(item, old):
                    # news of the reason may reach a node again after it has renewed
                    self._renewals[item.id] -= 2
            case Cluster(), _:
                least, most = _heartbeat_range(item)
                shortest, longest = self._heartbeats
                self._heartbeats = min(shortest or least, least), max(longest, most)
                if isinstance(old, Cluster) and item.unlock_version != old.unlock_version:
                    self._common_renewals += 1

    def _allow_rejections(self, node: Node) -> None:
        """Allow the constraint enforcer to reject a node's tasks once more."""
        for task in self.history.all_tasks_on(node.id):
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
            self.fail(f"{display_name(item)} is written again though it hasn't changed")
        elif is_rejected:
            self.excuse(Quirk.TASK_IS_REJECTED_AGAIN)

    def _check_write(self, item: StoredObject) -> None:
        self.checked += 1
        self._writes[item.id] += 1
        steps = VOLUME_STEPS * len(self.history.nodes) if isinstance(item, Volume) else 0
        if self._writes[item.id] > WRITES_PER_CAUSE + steps:
            count = self._writes.pop(item.id)
            self.fail(f"{display_name(item)} is written {count} times while nothing else happens")

    def _check_created(self, task: Task) -> None:
        self.checked += 1
        created, slot = self._created.setdefault(task.service_id, Counter()), slot_of(task)
        created[slot] += 1
        if created[slot] > TASKS_PER_CAUSE:
            self.fail(f"{describe(task)} is task {created[slot]} of its slot without a reason")

    # ── elections and sessions ───────────────────────────────────────────────────────────────

    def on_record(self, record: TraceRecord) -> None:
        match record.kind:
            case "raft.role":
                self._writes.clear()
                self._created.clear()
                self._on_role(record.node, record.get("role"))
            case "agent.session" if record.get("to") == "closed":
                self._check_session_end(record.node, record.get("message"))
            case "node.left":
                self._processes[record.node] = _Process()
            case "node.removed":
                self._changed[record.get("subject")] = self.clock()

    def _on_role(self, name: str, role: str) -> None:
        if role == "leader":
            self._leader = name
        if role == "leader" or name != self._leader:
            return
        self._leader, raft = "", self.run.scenario.cluster.raft
        timeout = raft.tick * raft.election_tick
        if timeout - 2 * raft.tick * raft.heartbeat_tick < REACTION // 5:
            return  # a heartbeat that is a little late may cause an election
        if any(node.spec.role != node.role for node in self.history.nodes.values()):
            return  # a leader that is to be demoted hands over
        # the fault's effect takes a timeout to be noticed, and each timeout may be twice as long
        if self.clock() - self.disturbances.faultless_since() > 4 * timeout + ANSWER_LIMIT:
            self.fail(f"{name} is no longer the leader, though nothing is wrong")

    def _check_session_end(self, name: str, reason: str) -> None:
        self.checked += 1
        host = self.run.world.hosts[name]
        if not isinstance(host.node, RunningNode) or host.node.node_id not in self.history.nodes:
            return
        since = max(self.calm_since(name), self._changed.get(name, 0))
        if self.clock() - since > self._heartbeats[1] + ANSWER_LIMIT + REACTION and (
            reason != "the node leaves"
        ):
            self.fail(f"{name} loses its session, though nothing is wrong: {reason}")

    # ── steps ────────────────────────────────────────────────────────────────────────────────

    def booted(self, host: Host, effects: list[Effect]) -> None:
        """Begin to count the work of a node."""
        self._processes[host.name] = _Process()
        self.stepped(host, None, effects)

    def stepped(self, host: Host, given: Input | None, effects: list[Effect]) -> None:
        """Count the work of a step."""
        process = self._processes[host.name]
        if type(given) in _CAUSES:
            self._on_cause()
        elif type(given) is TimerFired:
            self._check_timer(host.name, given.key)
        if type(given) is Call:
            self._calls += codec.tag_of(given.frame) in _UPDATES
            self._writes.clear()
        elif type(given) is EngineResult:
            process.retries += type(given.outcome) is engine.Failed and given.outcome.temporary
        elif type(given) is Deliver and codec.tag_of(given.frame) == _FROM_LEADER:
            return  # it only passes the leader's message on
        for effect in effects:
            if type(effect) is Send:
                if (tag := codec.tag_of(effect.frame)) in _COUNTED:
                    self._on_sent(host, effect.target, codec.decode(effect.frame))
                if tag not in _AT_REST and type(given) is TimerFired:
                    self._check_activity(host.name, given.key)
            elif type(effect) is Write and type(given) is TimerFired:
                self._check_activity(host.name, given.key)
            elif type(effect) is Observe:
                if effect.kind == "agent.session":
                    process.heartbeat, process.reported, process.streams = None, {}, 0
            elif type(effect) is RunEngine:
                self._check_command(host.name, effect.command)
            elif type(effect) is UseCredentials:
                self._on_credentials(host, effect.certificate)

    def _on_cause(self) -> None:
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
            self.fail(f"the timer '{key.name}' of {name}'s {key.owner} fires in a loop")

    def _check_activity(self, name: str, key: TimerKey) -> None:
        """Check a node that sends or writes something because of a timer."""
        truth = self.view.truth
        if truth.down or truth.failed or truth.lost_disks:
            return  # requests are repeated because a node is away
        if self.disturbances.connected_since(name) > self.clock():
            return
        active = self._active.setdefault(name, set())
        active.add(self._second)
        if len(active) > ACTIVE_SECONDS:
            active.clear()
            self.fail(f"{name} keeps working at rest, on the timer '{key.name}' of its {key.owner}")

    def _on_sent(self, host: Host, target: str, message: object) -> None:
        process = self._processes[host.name]
        self.checked += 1
        if type(message) is Heartbeat:
            last, now = process.heartbeat, host.clock.now(self.run.world.now).mono
            process.heartbeat = now
            if last is not None and now - last < self._heartbeats[0]:
                self.fail(f"{host.name} sends a heartbeat after only {(now - last) / SECOND:.2f} s")
        elif type(message) is FromLeader:
            self._on_sent(host, message.target, codec.decode(message.frame))
        elif type(message) is UpdateTaskStatus:
            for task_id, status in message.updates:
                if process.reported.get(task_id) == status:
                    self.fail(f"{host.name} reports the same status of task {task_id[:12]} again")
                process.reported[task_id] = status
        elif type(message) is Assignments:
            self._check_assignments(process, target, message)
        elif type(message) is SessionMessage:
            previous, count = process.announced.get(target, (message, 0))
            process.announced[target] = message, (count := count + 1 if previous == message else 1)
            if count > EQUAL_SESSION_MESSAGES:
                self.fail(f"{host.name} sends {target} the same news of its session {count} times")
        elif type(message) is OpenSession:
            self._registrations[message.node_id] += 1
            self._writes.pop(message.node_id, None)
        elif type(message) is OpenAssignments:
            process.streams += 1
            if process.streams > 1 and self.disturbances.connected_since(host.name) < self.clock():
                self.fail(f"{host.name} asks for all its tasks again, though nothing is wrong")

    def _check_assignments(self, leader: _Process, target: str, message: Assignments) -> None:
        if message.kind is AssignmentsKind.COMPLETE:
            leader.assigned[target] = {}
        elif not message.changes:
            self.fail(f"{target} is sent assignments without any change")
        sent = leader.assigned.setdefault(target, {})
        for change in message.changes:
            if type(change) is AssignTask:
                task, known = change.task, sent.get(change.task.id)
                sent[task.id] = task
                is_accepted = known is not None and known.status.state > TaskState.ASSIGNED
                if known is not None and is_accepted and tasks_equal_stable(known, task):
                    self.fail(f"{target} is sent {describe(task)} again though it hasn't changed")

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
            self.fail(f"{name} gives its engine {type(command).__name__} {count} times{task}")

    def _on_credentials(self, host: Host, chain: bytes) -> None:
        process = self._processes[host.name]
        old, process.chain = process.chain, chain
        self._changed[host.name] = self.clock()
        if not chain or old == chain or not isinstance(host.node, RunningNode):
            return
        now = host.clock.now(self.run.world.now)
        is_early = bool(old) and now.mono < process.renewal
        begin, end = validity_of(chain)
        wait = begin + (end - begin) // 2 - MINUTE - now.wall  # Swarm counts in whole minutes
        process.renewal = now.mono + wait // host.config.long_timer_speedup
        self.checked += 1
        self._renewals[node_id := host.node.node_id] += is_early
        is_unexplained = self._renewals[node_id] > self._common_renewals
        if is_unexplained and not self.disturbances.is_forced_cluster:
            self.fail(f"{host.name} renews its certificate early, without a reason")


class _StepObserver:
    """Passes the steps of a world's nodes to the check."""

    def __init__(self, check: WorkStaysWithinBounds) -> None:
        self._check = check

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        notify(self._check, self._check.booted, host, effects)

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        if effects:
            notify(self._check, self._check.stepped, host, given, effects)

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing: the check gets records like all others."""

    def on_crash(self, host: Host) -> None:
        """Do nothing: counting begins again at the next boot."""


def _is_unchanged(item: StoredObject, old: StoredObject) -> bool:
    if isinstance(item, Task) and isinstance(old, Task):
        was = old.status
        times = {"timestamp": was.timestamp, "applied_at": was.applied_at}
        return replace(item.status, **times) == was and tasks_equal_stable(item, old)
    return replace(item, meta=old.meta) == old


def _has_advanced(item: StoredObject, old: StoredObject) -> bool:
    """Return True for a change that can't be repeated for ever, or that has a bound of its own."""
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
    is_told = node.certificate is not None and node.certificate.state is Issuance.ROTATE
    return node.role != old.role or (is_told and node.certificate != old.certificate)


def _heartbeat_range(cluster: Cluster) -> tuple[Duration, Duration]:
    """Return the shortest and the longest period that the dispatcher may ask of a node."""
    period = max(cluster.spec.dispatcher_heartbeat or 5 * SECOND, SHORTEST_HEARTBEAT)
    epsilon = min(EPSILON, period // 2)
    return period - epsilon, period + epsilon
