"""Passes clients' calls and agents' messages to the leader, and its answers back.

How a manager handles a client's call:

                  ┌──────────> LOCAL: this manager leads; its control API serves the call
    accepted ─────┼──────────> SENT: passed to the leader ──┐
                  └──────────> WAITING: there is no leader  │ the connection was closed
                                  ^  checks every 500 ms    │
                                  └─────────────────────────┘

A call is refused for lack of a leader only when it starts to wait, if there has been no leader for
more than 10 ticks by then. A waiting call waits until there is a leader or its 20 s are over.
swarmkit does the same (`LeaderConn` checks before its loop, not inside). In a real swarm, a
call made when the leader crashed hung for 20 s and ended in `DeadlineExceeded`. Later calls were
refused at once until there was a leader.

If the leader fails after a call was passed on:

    its process dies              the connection is closed, the call is sent to the next leader
    it stops responding           nobody notices; the call ends at its deadline even if there is a
                                  new leader. If the old one responds in time, it answers
    its machine reboots           the connection is reset when TCP sends the call again. The call
                                  goes to the next leader, or if there is none yet, to the new
                                  process, which refuses it as soon as another manager leads
    it steps down meanwhile       it refuses what it has not committed
    it stepped down before        it treats the call like one of its own clients, but doesn't pass
                                  it on again: if another manager leads, it refuses

Answers can come in parts, as logs do. Such a call has no deadline after its first part. When its
client is gone, the answering manager is told.

Invariants:
    I1. Every call gets one answer unless its client has cancelled it. Nothing follows the last part
        of an answer.
    I2. No call waits longer than `CALL_TIMEOUT` for the start of its answer. The request may still
        be executed later.
    I3. A call that was passed on is not passed on again by the manager that receives it.
    I4. At most `OPEN_CALLS_LIMIT` calls are open.

A call that is sent again may have been executed by the first leader. Creating a service twice is
prevented by its name, updating it twice by its version.

Source: swarmkit manager/state/raft/raft.go (LeaderConn), protobuf/plugin/raftproxy; moby
daemon/cluster/cluster.go (swarmRequestTimeout). swarmkit checks every 1 s before the first attempt
and every 500 ms after a failed one; here it is 500 ms in both cases. It sends a call at most twice;
here a call is sent again whenever its connection is closed.
Not here: what requests do (`controlapi/`), what the leader does with messages
(`manager.py`).
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import get_args

from simswarm.swarm.base.effects import Address, Call, Channel, Identity, Outbox, TimerKey
from simswarm.swarm.base.errors import (
    DeadlineExceeded,
    NoQuorum,
    RemoteProtocolError,
    SimswarmError,
    Unavailable,
)
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.replica import Replica
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.defaults import CALL_TIMEOUT, LOST_QUORUM_TICKS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import CertificateRefused, FromCA
from simswarm.swarm.wire.control import CallFailed, Request, Result
from simswarm.swarm.wire.dispatcher import FromAgent, Heartbeat, OpenSession, SessionRefused
from simswarm.swarm.wire.forward import (
    ForgetCall,
    ForwardCall,
    ForwardedPart,
    ForwardedResult,
    FromLeader,
    ToLeader,
)

CALLS_TIMER = "calls"
_POLL = TimerKey(CALLS_TIMER, 0, "poll")
_DEADLINE = TimerKey(CALLS_TIMER, 0, "deadline")

POLL_INTERVAL: Duration = 500 * MILLISECOND
"""Interval at which a waiting call checks for a leader. Source: raftproxy pollNewLeaderConn."""
OPEN_CALLS_LIMIT = 8192
"""Further calls are refused at once."""

NO_LEADER_TEXT = (
    "The swarm does not have a leader. It's possible that too few managers are online. "
    "Make sure more than half of the managers are online."
)
"""Source: swarmkit manager/state/raft/raft.go errLostQuorum."""
REDIRECTED_TEXT = "more than one redirect to leader from: [{}]"
"""Source: swarmkit protobuf/plugin/raftproxy (redirectChecker)."""
SHUTDOWN_TEXT = "the manager is shutting down"
CUT_OFF_TEXT = "the connection to the leader was lost before the answer was complete"


class _CallState(Enum):
    LOCAL = 1
    SENT = 2
    WAITING = 3


@dataclass(slots=True, eq=False, repr=False)
class _OpenCall:
    """A call that has not been answered."""

    caller: CallerRef
    identity: Identity
    frame: bytes
    deadline: Instant
    state: _CallState = _CallState.LOCAL
    leader: Address = ""
    """The manager that the call was passed to, if SENT."""
    has_begun: bool = False
    """A part of the answer has arrived."""


class ApiProxy:
    """The open calls of this manager's clients, and calls that other managers have passed to it."""

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self.api: ControlApi | None = None
        """Serves calls while this manager leads."""
        self._open: dict[CallerRef, _OpenCall] = {}
        """In order of arrival, which is also the order of deadlines."""
        self._waiting: dict[CallerRef, bool] = {}
        """Calls waiting for a leader → True if the connection to the last leader just closed."""
        self._deadline_set = False
        self._poll_set = False

    # ── this manager's clients ───────────────────────────────────────────────────────────────

    def accept(self, call: Call) -> None:
        self._open_call(CallerRef(call.id), call.identity, call.frame)

    def cancel(self, id: int) -> None:
        """Forget a call whose client is gone.

        A request that has begun is executed nevertheless. An answer in parts is stopped.
        """
        opened = self._forget(CallerRef(id))
        if opened is None or not opened.has_begun:
            return
        if opened.state is _CallState.SENT:
            self._out.send(opened.leader, ForgetCall(id), Channel.CALLS)
        elif self.api is not None:
            self.api.forget(opened.caller)

    def on_result(self, source: Address, message: ForwardedResult) -> None:
        """Pass the leader's answer to the client."""
        opened = self._find_sent(source, message.id)
        if opened is not None:
            self._forget(opened.caller)
            self._out.reply_frame(message.id, message.frame)

    def on_part(self, source: Address, message: ForwardedPart) -> None:
        """Pass a part of the leader's answer to the client."""
        opened = self._find_sent(source, message.id)
        if opened is not None:
            opened.has_begun = True
            self._out.reply_frame(message.id, message.frame, last=False)

    def peer_lost(self, target: Address, channel: Channel) -> None:
        """React to a broken stream to or from another manager.

        On `CALLS` it means that the connection was closed: unanswered calls are sent again, and
        calls from that manager need no answer. Parts of answers come on `CONTROL`.
        """
        for opened in tuple(self._open.values()):
            if opened.state is _CallState.SENT and opened.leader == target:
                if opened.has_begun and channel is Channel.CONTROL:
                    self._finish(opened, _failed(Unavailable(CUT_OFF_TEXT)))
                elif not opened.has_begun and channel is Channel.CALLS:
                    self._wait(opened, may_refuse=True)
            elif opened.caller.via == target and channel is Channel.CALLS:
                self._forget(opened.caller)

    def on_timer(self, name: str) -> None:
        """Check for a leader again, or end calls whose deadline has passed."""
        if name == _DEADLINE.name:
            self._expire()
        else:
            self._poll()

    def shutdown(self) -> None:
        """Answer all calls with an error, because the node stops."""
        for opened in tuple(self._open.values()):
            self._finish(opened, _failed(Unavailable(SHUTDOWN_TEXT)))

    # ── calls passed on by other managers ────────────────────────────────────────────────────

    def serve(self, source: Address, message: ForwardCall) -> None:
        """Serve a call that another manager has passed on, because it considers this one the
        leader."""
        caller = CallerRef(message.id, source)
        if self._replica.is_leading:
            self._handle(caller, message.identity, message.frame)
        else:
            self._open_call(caller, message.identity, message.frame)

    def forget(self, source: Address, message: ForgetCall) -> None:
        """Forget another manager's call: its client is gone, or its deadline has passed."""
        caller = CallerRef(message.id, source)
        if self._forget(caller) is None and self.api is not None:
            self.api.forget(caller)

    def send_part(self, caller: CallerRef, part: Result) -> None:
        """Send a part of an answer."""
        if caller.via:
            forwarded = ForwardedPart(caller.id, codec.encode(part))
            self._out.send(caller.via, forwarded, Channel.CONTROL)
        elif caller in self._open:
            self._open[caller].has_begun = True
            self._out.reply(caller.id, part, last=False)

    def answer(self, caller: CallerRef, result: Result) -> None:
        """Send the last part of an answer."""
        if caller.via or self._open.pop(caller, None) is not None:
            self._send_answer(caller, result)

    # ── internals ────────────────────────────────────────────────────────────────────────────

    def _open_call(self, caller: CallerRef, identity: Identity, frame: bytes) -> None:
        if len(self._open) >= OPEN_CALLS_LIMIT:
            error = Unavailable(f"{OPEN_CALLS_LIMIT} calls are waiting at this manager already")
            self._send_answer(caller, _failed(error))
            return
        opened = _OpenCall(caller, identity, frame, self._out.now.mono + CALL_TIMEOUT)
        self._open[caller] = opened
        if not self._deadline_set:
            self._deadline_set = True
            self._out.set_timer(_DEADLINE, CALL_TIMEOUT)
        self._dispatch(opened, may_refuse=True)

    def _dispatch(self, opened: _OpenCall, *, may_refuse: bool) -> None:
        """Serve a call, pass it to the leader, or let it wait. `may_refuse` is True on the first
        try and after a lost connection; only then may the call be refused for lack of a leader."""
        caller, leader = opened.caller, self._replica.consensus.remote_leader
        if self._replica.is_leading:
            opened.state = _CallState.LOCAL
            if caller.via:
                del self._open[caller]  # the manager that passed it on checks the deadline
            self._handle(caller, opened.identity, opened.frame)
        elif leader is not None and caller.via:
            text = REDIRECTED_TEXT.format(caller.via)
            self._finish(opened, CallFailed("resource exhausted", text))
        elif leader is not None:
            opened.state, opened.leader = _CallState.SENT, leader
            forward = ForwardCall(caller.id, opened.identity, opened.frame)
            self._out.send(leader, forward, Channel.CALLS)
        elif may_refuse and self._replica.consensus.ticks_without_leader > LOST_QUORUM_TICKS:
            self._finish(opened, _failed(NoQuorum(NO_LEADER_TEXT)))
        else:
            self._wait(opened, may_refuse=False)

    def _wait(self, opened: _OpenCall, *, may_refuse: bool) -> None:
        opened.state = _CallState.WAITING
        self._waiting[opened.caller] = may_refuse
        if not self._poll_set:
            self._poll_set = True
            self._out.set_timer(_POLL, POLL_INTERVAL)

    def _poll(self) -> None:
        self._poll_set = False
        waiting, self._waiting = self._waiting, {}
        for caller, may_refuse in waiting.items():
            self._dispatch(self._open[caller], may_refuse=may_refuse)

    def _expire(self) -> None:
        now = self._out.now.mono
        self._deadline_set = False
        for opened in tuple(self._open.values()):
            if opened.has_begun:
                continue
            if opened.deadline > now:
                self._deadline_set = True
                self._out.set_timer(_DEADLINE, opened.deadline - now)
                return
            if opened.state is _CallState.SENT:
                self._out.send(opened.leader, ForgetCall(opened.caller.id), Channel.CALLS)
            self._finish(opened, _failed(DeadlineExceeded("context deadline exceeded")))

    def _handle(self, caller: CallerRef, identity: Identity, frame: bytes) -> None:
        assert self.api is not None, "a leading manager has a control API"
        try:
            request = codec.decode(frame)
        except RemoteProtocolError as error:
            self.answer(caller, _failed(error))
            return
        if isinstance(request, Request):
            self.api.handle(caller, identity, request)
        else:
            self.answer(caller, _failed(RemoteProtocolError("not a request of the control API")))

    def _find_sent(self, leader: Address, id: int) -> _OpenCall | None:
        opened = self._open.get(CallerRef(id))
        if opened is None or opened.state is not _CallState.SENT or opened.leader != leader:
            return None
        return opened

    def _forget(self, caller: CallerRef) -> _OpenCall | None:
        self._waiting.pop(caller, None)
        return self._open.pop(caller, None)

    def _finish(self, opened: _OpenCall, result: Result) -> None:
        self._forget(opened.caller)
        self._send_answer(opened.caller, result)

    def _send_answer(self, caller: CallerRef, result: Result) -> None:
        """Send an answer to the client, or to the manager that passed its call on."""
        if caller.via:
            reply = ForwardedResult(caller.id, codec.encode(result))
            self._out.send(caller.via, reply, Channel.CONTROL)
        else:
            self._out.reply(caller.id, result)


def _failed(error: SimswarmError) -> CallFailed:
    return CallFailed(error.code, error.message)


LEADER_LOST_TEXT = "the connection to the leader was lost"
AGENT_LOST_TEXT = "the connection to the agent was lost"
_ANSWERS = codec.tags(*get_args(FromCA))
"""Messages that answer a certificate request."""


class Relayed(Value, frozen=True):
    """The session and the leader of the last message that an agent sent through this manager."""

    session_id: str
    leader: Address
    broken: bool = False
    """The stream to the agent broke, and the agent has not opened a session since."""


class Forwarder:
    """Forwards agents' messages to the leader, and its answers back, on managers that don't lead.

        agent ──frame──> this manager ──ToLeader(agent, frame)────> leader
        agent <──frame── this manager <──FromLeader(agent, frame)── leader

    Frames are not decoded. If there is no leader or the stream to it breaks, the agent is told
    that its session is over, and looks for a manager again. If the stream to the agent breaks,
    forwarded messages may be lost; the agent is told when it next sends something.

    Invariants:
        I1. A message that was forwarded is not forwarded again.
        I2. If the stream to the leader breaks, the agent is told once, and only by the manager that
            it is connected to. If its own stream breaks, it is refused until it opens a session.

    Source: swarmkit protobuf/plugin/raftproxy (a proxied stream ends when either half does).
    There an agent's message waits for a leader for up to 5 s. Here it is refused at once, and the
    agent retries with its back-off.
    """

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self._relayed: dict[Address, Relayed] = {}
        """Keyed by the agent's address."""
        self._certificate_requests: dict[Address, Address] = {}
        """Machines that wait for an answer about certificates, with the leader that was asked."""

    def to_leader(
        self, origin: Address, identity: Identity, message: FromAgent, frame: bytes
    ) -> None:
        """Forward an agent's message, or refuse it if there is no leader."""
        leader = self._replica.consensus.remote_leader
        before = self._relayed.get(origin)
        if before is not None and before.broken and not isinstance(message, OpenSession):
            self.refuse(origin, message.session_id, AGENT_LOST_TEXT)
            return
        if leader is None:
            self.refuse(origin, message.session_id)
            return
        self._relayed[origin] = Relayed(message.session_id, leader)
        is_heartbeat = isinstance(message, Heartbeat)
        channel = Channel.HEARTBEAT if is_heartbeat else Channel.CONTROL
        self._out.send(leader, ToLeader(origin, identity, frame), channel)

    def from_leader(self, message: FromLeader) -> None:
        """Forward the leader's message to an agent, or to a machine that requests a certificate."""
        if message.target in self._certificate_requests and codec.tag_of(message.frame) in _ANSWERS:
            del self._certificate_requests[message.target]
        self._out.send_frame(message.target, message.frame, message.channel)

    def forward_to_ca(self, origin: Address, identity: Identity, frame: bytes) -> None:
        """Forward a certificate request, or refuse it if there is no leader."""
        leader = self._replica.consensus.remote_leader
        if leader is None:
            self.refuse_certificate_request(origin, NO_LEADER_TEXT)
            return
        self._certificate_requests[origin] = leader
        self._out.send(leader, ToLeader(origin, identity, frame), Channel.CONTROL)

    def refuse_certificate_request(self, origin: Address, text: str) -> None:
        self._out.send(origin, CertificateRefused("unavailable", text), Channel.CONTROL)

    def on_not_leading(self, source: Address, origin: Address) -> None:
        """Refuse an agent whose message was sent to a manager that doesn't lead."""
        self._drop(origin, source, NO_LEADER_TEXT)

    def on_leading(self) -> None:
        """Forget all agents: this manager leads now, and they hear from its dispatcher."""
        self._relayed.clear()
        self._certificate_requests.clear()

    def shutdown(self) -> None:
        """End the sessions that pass through this manager, because its server stops."""
        for origin, relayed in self._relayed.items():
            self.refuse(origin, relayed.session_id, SHUTDOWN_TEXT)
        self._relayed.clear()

    def peer_lost(self, target: Address) -> None:
        """React to a broken stream to a manager or an agent."""
        agent = self._relayed.get(target)
        if agent is not None:
            self._relayed[target] = replace(agent, broken=True)
        for origin, relayed in tuple(self._relayed.items()):
            if relayed.leader == target:
                self._drop(origin, target, LEADER_LOST_TEXT)
        for origin, leader in tuple(self._certificate_requests.items()):
            if leader == target:
                self._drop(origin, target, LEADER_LOST_TEXT)

    def _drop(self, origin: Address, leader: Address, text: str) -> None:
        relayed = self._relayed.get(origin)
        if relayed is not None and relayed.leader == leader:
            del self._relayed[origin]
            self.refuse(origin, relayed.session_id, text)
        if self._certificate_requests.get(origin) == leader:
            del self._certificate_requests[origin]
            self.refuse_certificate_request(origin, text)

    def refuse(self, origin: Address, session_id: str, text: str = NO_LEADER_TEXT) -> None:
        """Refuse an agent's message, because it can't be served or forwarded."""
        refusal = SessionRefused(session_id, "unavailable", text)
        self._out.send(origin, refusal, Channel.CONTROL)
