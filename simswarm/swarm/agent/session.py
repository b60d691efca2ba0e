"""An agent's session with the managers' dispatcher, and the reporting of task statuses.

         ┌───────────────── backoff expires ──────────────┐
         ▼                                                │
    OPENING ──SessionMessage──▶ OPEN (heartbeats) ──▶ WAITING
     └────────refused, timeout (5 s), stream broken───────▲

Any error ends the whole session, and the next one may use another manager. The backoff limit
starts at 0 and grows with every failure to 100 ms + 2 × itself (at most 8 s); the delay is drawn
uniformly below it. A successful registration resets it. A node that is a manager itself uses its
own manager, which forwards everything to the leader, except for its first session after a restart.

Invariants:
    I1. There is one timer. Depending on the phase it ends the backoff, times out the registration,
        triggers the next heartbeat or times out the heartbeat's response.
    I2. The owner gets assignments without a gap. After a gap the stream is opened again, and
        nothing is passed on until the complete set has arrived.
    I3. Messages from another manager or of another session are ignored.

Source: swarmkit agent/session.go, agent/agent.go (run), connectionbroker/broker.go. After a gap,
swarmkit keeps a stale `AppliesTo` (a known quirk); here it is cleared.
Assignments are applied to tasks in `worker.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Protocol

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey, Token
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.trace.nodes import SessionChanged
from simswarm.swarm.model.defaults import (
    DISPATCHER_RPC_TIMEOUT,
    SESSION_BACKOFF_INITIAL,
    SESSION_BACKOFF_MAX,
)
from simswarm.swarm.model.objects import NodeDescription, TaskStatus
from simswarm.swarm.wire import codec, dispatcher
from simswarm.swarm.wire.dispatcher import UpdateTaskStatus, VolumesReleased
from simswarm.swarm.wire.logs import Subscription, Unsubscribe

OBSERVATION_WEIGHT = 10
"""The weight sample recorded for a new manager; a failed session records the negated value."""
WEIGHT_LIMIT = 256
_THOUSANDTHS = 1000


class Remotes:
    """The managers that an agent can connect to, weighted by past successes and failures.

    Every known manager has a weight in [-256, 256]; an observation of weight w moves it halfway
    towards w, rounded up. Managers are chosen in proportion to their weights; weights of zero or
    less count as 0.001, so that every manager can still be chosen.

    Source: swarmkit remotes/remotes.go. Shares are integers in thousandths here, because no
    decision may depend on floating point.
    """

    def __init__(self, entropy: Entropy, managers: Sequence[Address]) -> None:
        self._entropy = entropy
        self.weights: dict[Address, int] = {}
        """The known managers with their weights, in the order in which they became known."""
        for manager in managers:
            self.observe(manager, OBSERVATION_WEIGHT)

    def observe(self, manager: Address, weight: int) -> None:
        """Add a manager or update its weight after a success or failure."""
        weight = max(-WEIGHT_LIMIT, min(WEIGHT_LIMIT, weight))
        total = weight + self.weights.get(manager, 0)
        self.weights[manager] = (total + 1) // 2  # the mean, rounded up

    def observe_if_known(self, manager: Address, weight: int) -> None:
        """Update a manager's weight, unless the manager has been removed from the list."""
        if manager in self.weights:
            self.observe(manager, weight)

    def keep_only(self, managers: Sequence[Address]) -> None:
        """Remove all managers that aren't in `managers`."""
        for manager in tuple(self.weights):
            if manager not in managers:
                del self.weights[manager]

    def select(self) -> Address | None:
        """Choose a random manager by weight, or return None if no manager is known."""
        shares = [max(0, weight) * _THOUSANDTHS + 1 for weight in self.weights.values()]
        if not shares:
            return None
        draw = self._entropy.integer(0, sum(shares) - 1)
        for manager, share in zip(self.weights, shares, strict=True):
            if draw < share:
                return manager
            draw -= share
        raise AssertionError("the weighted random choice must select a manager")


SESSION_TIMER = TimerKey("agent", 0, "session")
_SESSION_CHANNELS = (Channel.HEARTBEAT, Channel.CONTROL)
"""The streams that make up a dispatcher session; the session ends if any of them breaks."""


class Phase(Enum):
    """The connection state of an agent's session with a manager."""

    WAITING = 1
    OPENING = 2
    OPEN = 3


class SessionListener(Protocol):
    """The callback interface through which a dispatcher session notifies its agent."""

    def on_registered(self) -> None:
        """Called when a session has opened; `on_session_message` follows with the first message."""

    def on_session_message(self, message: dispatcher.SessionMessage) -> None:
        """Called with the node object and manager list when a session opens and on each change."""

    def on_assignments(self, message: dispatcher.Assignments) -> None:
        """Called when the node's assignments arrive, either as a complete set or incrementally."""

    def on_status_accepted(self, request: int) -> None:
        """Called when a status report was accepted, or its task is unknown to the managers."""

    def on_subscription(self, message: Subscription | Unsubscribe) -> None:
        """Called when a manager opens or closes a subscription to this node's container logs."""

    def on_session_lost(self) -> None:
        """Called when the session has ended."""


@dataclass(slots=True, eq=False, repr=False)
class Session:
    """The agent's connection to the dispatcher."""

    _owner: SessionListener
    _out: Outbox
    _entropy: Entropy
    _remotes: Remotes
    _node_id: str
    _description: NodeDescription
    _local: Address | None = None
    """The address of this node's own manager, if it has one."""
    _next_times_out: bool = False
    """True if the next session request goes to a stopped local manager, and will time out."""
    _backoff: Duration = 0
    _awaits_heartbeat_reply: bool = False
    """True while the last heartbeat is unacknowledged."""
    _heartbeat_frame: bytes = b""
    """The encoded heartbeat, which is the same throughout a session."""
    _results_in: str = ""
    """The version of the last assignment message; the next incremental update must build on it."""
    _awaits_complete_set: bool = False
    """True until the complete assignment set arrives; incremental updates are ignored until then.
    """
    phase: Phase = Phase.WAITING
    target: Address = ""
    """The manager of the current or last session."""
    id: str = ""
    """The id of the current or last session; the agent offers it when it reconnects."""

    def start(self) -> None:
        """Open the first session with a manager, without a backoff delay."""
        self._open_session()

    def restart(self, description: NodeDescription) -> None:
        """Reopen the session with a new node description, without counting a connection failure."""
        self._description = description
        if self.phase is not Phase.WAITING:
            self._end_session()
            self._schedule_reconnect()

    def use_manager(self, local: Address | None) -> None:
        """Set the local manager to use for future sessions; None means that it has stopped.

        If the local manager stops, its session ends and the next attempt times out: a real agent
        asks the stopping manager for one more session (recorded on Docker 20.10.24).
        Source: swarmkit connectionbroker/broker.go (SetLocalConn), node/node.go (runManager).
        """
        previous = self._local
        self._local = local
        target_has_stopped = local is None and previous is not None and self.target == previous
        self._next_times_out = target_has_stopped and self.phase is not Phase.OPENING
        if self._next_times_out:
            self.close("connection lost")

    def stop(self) -> None:
        """End the session without reconnecting."""
        self._end_session("the node leaves")
        self._out.cancel_timer(SESSION_TIMER)

    def close(self, reason: str) -> None:
        """End the session after a failure, and open another one after the backoff."""
        if self.phase is Phase.WAITING:
            return
        if self.target != self._local:
            self._remotes.observe_if_known(self.target, -OBSERVATION_WEIGHT)
        self._end_session(reason)
        self._backoff = min(SESSION_BACKOFF_INITIAL + 2 * self._backoff, SESSION_BACKOFF_MAX)
        self._schedule_reconnect()

    def on_timer(self) -> None:
        """Handle the session's timer; its meaning depends on the phase (I1)."""
        if self.phase is Phase.WAITING:
            self._open_session()
        elif self.phase is Phase.OPENING:
            self.close("session initiation timed out")
        elif self._awaits_heartbeat_reply:
            self.close("heartbeat timed out")
        else:
            self._send_heartbeat()

    def on_peer_lost(self, peer: Address, channel: Channel) -> None:
        """End the session if a broken stream belongs to it."""
        if peer == self.target and channel in _SESSION_CHANNELS:
            self.close("connection lost")

    def receive(self, source: Address, message: dispatcher.ToAgent) -> None:
        if source != self.target or self.phase is Phase.WAITING:
            return
        # The most frequent messages first, and without `match`, which is slow for these classes.
        if type(message) is dispatcher.HeartbeatReply:
            if self._is_current_session(message.session_id) and self._awaits_heartbeat_reply:
                self._awaits_heartbeat_reply = False
                self._out.set_timer(SESSION_TIMER, max(0, message.period))
        elif type(message) is dispatcher.TaskStatusAccepted:
            if self._is_current_session(message.session_id):
                self._owner.on_status_accepted(message.request)
        else:
            self._dispatch_infrequent_message(message)

    def _dispatch_infrequent_message(self, message: dispatcher.ToAgent) -> None:
        match message:
            case dispatcher.Assignments():
                if self._is_current_session(message.session_id):
                    self._on_assignments(message)
            case dispatcher.SessionMessage():
                self._on_session_message(message)
            case dispatcher.SessionRefused():
                self._on_refused(message)
            case Subscription() | Unsubscribe():
                if self._is_current_session(message.session_id):
                    self._owner.on_subscription(message)

    # ── helpers ──────────────────────────────────────────────────────────────────────────────

    def _is_current_session(self, session_id: str) -> bool:
        return self.phase is Phase.OPEN and session_id == self.id

    def _open_session(self) -> None:
        if self._next_times_out:
            self._next_times_out = False
            self.phase = Phase.OPENING
            self._out.set_timer(SESSION_TIMER, DISPATCHER_RPC_TIMEOUT)
            return
        target = self._local or self._remotes.select()
        if target is None:
            self._out.set_timer(SESSION_TIMER, SESSION_BACKOFF_MAX)
            return
        self.target = target
        self.phase = Phase.OPENING
        message = dispatcher.OpenSession(self._node_id, self.id, self._description)
        self._out.send(target, message, Channel.CONTROL)
        self._out.set_timer(SESSION_TIMER, DISPATCHER_RPC_TIMEOUT)

    def _schedule_reconnect(self) -> None:
        self.phase = Phase.WAITING
        delay = self._entropy.integer(0, self._backoff - 1) if self._backoff else 0
        self._out.set_timer(SESSION_TIMER, delay)

    def _end_session(self, reason: str = "") -> None:
        was_open = self.phase is Phase.OPEN
        self.phase = Phase.WAITING
        if was_open:
            self._out.observe(SessionChanged(manager=self.target, to="closed", message=reason))
            self._owner.on_session_lost()

    def _on_session_message(self, message: dispatcher.SessionMessage) -> None:
        if self.phase is Phase.OPENING:
            self.phase = Phase.OPEN
            self.id = message.session_id
            self._backoff = 0
            self._heartbeat_frame = codec.encode(dispatcher.Heartbeat(self._node_id, self.id))
            self._out.observe(SessionChanged(manager=self.target, to="open", message=""))
            self._send_heartbeat()
            self._open_assignment_stream()
            self._owner.on_registered()
        elif message.session_id != self.id:
            return
        self._owner.on_session_message(message)

    def _on_refused(self, message: dispatcher.SessionRefused) -> None:
        # A refusal without a session id comes from a manager that isn't the leader.
        if message.session_id not in ("", self.id):
            return
        if message.request and message.code == "not found":
            self._owner.on_status_accepted(message.request)
        else:
            self.close(message.message)

    def _on_assignments(self, message: dispatcher.Assignments) -> None:
        if message.kind is dispatcher.AssignmentsKind.INCREMENTAL:
            if self._awaits_complete_set:
                return
            if message.applies_to != self._results_in:
                self._open_assignment_stream()
                return
        self._awaits_complete_set = False
        self._results_in = message.results_in
        self._owner.on_assignments(message)

    def _send_heartbeat(self) -> None:
        self._awaits_heartbeat_reply = True
        self._out.send_frame(self.target, self._heartbeat_frame, Channel.HEARTBEAT)
        self._out.set_timer(SESSION_TIMER, DISPATCHER_RPC_TIMEOUT)

    def _open_assignment_stream(self) -> None:
        self._awaits_complete_set = True
        self._results_in = ""
        message = dispatcher.OpenAssignments(self._node_id, self.id)
        self._out.send(self.target, message, Channel.CONTROL)


REPORT_TIMER = TimerKey("agent", 0, "report")


@dataclass(slots=True, eq=False, repr=False)
class Reporter:
    """Reports the latest status of each task to the managers, until it is acknowledged.

    Statuses wait in a map, one per task; one report is in flight at a time. If the session ends,
    the report is sent again, unless a newer status is waiting. Released cluster volumes are
    reported once; the managers ask for them again in the next session.

    Invariants:
        I1. The reported states of a task never decrease.
        I2. A task's last status is reported eventually, if a session lasts long enough.
        I3. A report is sent only when the status is durable on this node.

    Source: swarmkit agent/reporter.go, agent/session.go (one status per call).
    """

    _out: Outbox
    _node_id: str
    _waiting: dict[str, TaskStatus] = field(default_factory=dict)
    _sent: tuple[str, TaskStatus] | None = None
    _sent_after: Token = 0
    """The write for which the in-flight report waits."""
    _request: int = 0
    _released: dict[str, None] = field(default_factory=dict)
    """The ids of unmounted cluster volumes to report to the managers."""

    def put(self, task_id: str, status: TaskStatus) -> None:
        """Queue a task's status for reporting, unless a more advanced state is already queued."""
        waiting = self._waiting.get(task_id)
        if waiting is None or waiting.state <= status.state:
            self._waiting[task_id] = status

    def forget(self, task_id: str) -> None:
        """Stop reporting a task, because it is no longer assigned to the node."""
        self._waiting.pop(task_id, None)
        if self._sent is not None and self._sent[0] == task_id:
            self._sent = None
            self._out.cancel_timer(REPORT_TIMER)

    def queue_volume_release(self, volume_id: str) -> None:
        """Queue the report that a cluster volume was released."""
        self._released[volume_id] = None

    def send_next_report(self, session: Session, after: Token) -> None:
        """Send the next report unless one is in flight, once the write `after` is durable."""
        if session.phase is not Phase.OPEN:
            return
        if self._released:
            released = VolumesReleased(self._node_id, session.id, tuple(self._released))
            self._released.clear()
            self._out.send(session.target, released, Channel.CONTROL)
        if self._sent is not None or not self._waiting:
            return
        task_id = next(iter(self._waiting))
        status = self._waiting.pop(task_id)
        self._sent = (task_id, status)
        self._sent_after = after
        self._request += 1
        report = UpdateTaskStatus(self._node_id, session.id, self._request, ((task_id, status),))
        self._out.send(session.target, report, Channel.CONTROL, after)
        self._out.set_timer(REPORT_TIMER, DISPATCHER_RPC_TIMEOUT)

    def on_accepted(self, request: int) -> None:
        """Handle the acknowledgement of the in-flight report."""
        if self._sent is not None and request == self._request:
            self._sent = None
            self._out.cancel_timer(REPORT_TIMER)

    def on_write_failed(self, token: Token) -> None:
        """Requeue the in-flight report if it was dropped, because it waited for this write."""
        if token == self._sent_after:
            self.on_session_lost()

    def on_session_lost(self) -> None:
        """Requeue the in-flight report, unless a newer status is waiting."""
        if self._sent is not None:
            task_id, status = self._sent
            self._sent = None
            self._waiting.setdefault(task_id, status)
            self._out.cancel_timer(REPORT_TIMER)

    def check_invariants(self) -> None:
        """Assert that the in-flight report is not newer than the queued status of its task."""
        if self._sent is not None:
            task_id, status = self._sent
            waiting = self._waiting.get(task_id)
            assert waiting is None or waiting.state >= status.state, (
                "the queued task status is older than the status in flight"
            )
