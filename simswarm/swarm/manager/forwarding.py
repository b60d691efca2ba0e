"""Proxies client calls and agent messages to the leader, and the leader's responses back.

How a manager handles a client's call:

                  ┌──────────> LOCAL: this manager leads; its control API serves the call
    accepted ─────┼──────────> SENT: passed to the leader ──┐
                  └──────────> WAITING: there is no leader  │ the connection was closed
                                  ^  checks every 500 ms    │
                                  └─────────────────────────┘

A call is refused for lack of a leader only when it starts to wait, if there has been no leader for
more than 10 ticks by then. A waiting call waits for a leader or its 20 s deadline.
swarmkit does the same (`LeaderConn` checks before its loop, not inside). In a real swarm, a
call made when the leader crashed hung for 20 s and ended in `DeadlineExceeded`. Later calls were
refused at once until there was a leader.

If the leader fails after a call was forwarded:

    its process dies              the connection is closed, the call is sent to the next leader
    it stops responding           this is not detected; the call times out even if there is a new
                                  leader, unless the old leader resumes and responds in time
    its machine reboots           the connection is reset when TCP sends the call again. The call
                                  goes to the next leader, or if there is none yet, to the new
                                  process, which refuses it as soon as another manager leads
    it steps down meanwhile       it refuses what it has not committed
    it stepped down before        it treats the call like one of its own clients, but doesn't pass
                                  it on again: if another manager leads, it refuses

A response can be streamed in parts, as logs are. Such a call has no deadline after its first part.
When its client disconnects, the serving manager is notified.

Invariants:
    I1. Every call gets one response unless its client has cancelled it. Nothing follows the last
        part of a response.
    I2. No call waits longer than `CALL_TIMEOUT` for the start of its response. The request may
        still be executed later.
    I3. A forwarded call is not forwarded again by the manager that receives it.
    I4. At most `OPEN_CALLS_LIMIT` calls are open.

A call that is sent again may have been executed by the first leader. Creating a service twice is
prevented by its name, updating it twice by its version.

Source: swarmkit manager/state/raft/raft.go (LeaderConn), protobuf/plugin/raftproxy; moby
daemon/cluster/cluster.go (swarmRequestTimeout). swarmkit checks every 1 s before the first attempt
and every 500 ms after a failed one; here it is 500 ms in both cases. It sends a call at most twice;
here a call is sent again whenever its connection is closed.
Requests are executed in `controlapi/`, and the leader handles messages in `manager.py`.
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
from simswarm.swarm.wire.dispatcher import FromAgent, OpenSession, SessionRefused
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
"""The maximum number of open calls per manager. Further calls are refused immediately."""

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
    """A client call that has not received its final response."""

    caller: CallerRef
    identity: Identity
    frame: bytes
    deadline: Instant
    state: _CallState = _CallState.LOCAL
    leader: Address = ""
    """The manager to which the call was forwarded, if its state is SENT."""
    is_streaming: bool = False
    """True once the first part of a streamed response has arrived."""


class ApiProxy:
    """Routes control API calls to the leader, and tracks them until they complete or time out."""

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self.api: ControlApi | None = None
        """The control API that serves calls while this manager is the leader."""
        self._open: dict[CallerRef, _OpenCall] = {}
        """The open calls in order of arrival, which is also the order of their deadlines."""
        self._waiting: dict[CallerRef, bool] = {}
        """Calls waiting for a leader → True if the connection to the last leader just closed."""
        self._deadline_set = False
        self._poll_set = False

    # ── this manager's clients ───────────────────────────────────────────────────────────────

    def accept(self, call: Call) -> None:
        self._open_call(CallerRef(call.id), call.identity, call.frame)

    def cancel(self, id: int) -> None:
        """Drop a call whose client has disconnected.

        A request that is already in progress still executes. A streamed response is stopped.
        """
        open_call = self._remove_call(CallerRef(id))
        if open_call is None or not open_call.is_streaming:
            return
        if open_call.state is _CallState.SENT:
            self._out.send(open_call.leader, ForgetCall(id), Channel.CALLS)
        elif self.api is not None:
            self.api.forget(open_call.caller)

    def on_result(self, source: Address, message: ForwardedResult) -> None:
        """Relay the leader's final response to the client."""
        open_call = self._find_forwarded_call(source, message.id)
        if open_call is not None:
            self._remove_call(open_call.caller)
            self._out.reply_frame(message.id, message.frame)

    def on_response_part(self, source: Address, message: ForwardedPart) -> None:
        """Relay one part of the leader's streamed response to the client."""
        open_call = self._find_forwarded_call(source, message.id)
        if open_call is not None:
            open_call.is_streaming = True
            self._out.reply_frame(message.id, message.frame, last=False)

    def on_peer_lost(self, target: Address, channel: Channel) -> None:
        """Handle a broken stream to or from another manager.

        On `CALLS`, the connection was closed: pending calls are resent, and calls from that manager
        are dropped. On `CONTROL`, which carries streamed responses, and on `RELAY`, whose timeout
        shows that the leader is silent, the streaming calls fail.
        """
        for open_call in tuple(self._open.values()):
            if open_call.state is _CallState.SENT and open_call.leader == target:
                if open_call.is_streaming and channel in (Channel.CONTROL, Channel.RELAY):
                    self._finish_call(open_call, _build_error_response(Unavailable(CUT_OFF_TEXT)))
                elif not open_call.is_streaming and channel is Channel.CALLS:
                    self._wait_for_leader(open_call, may_refuse=True)
            elif open_call.caller.via == target and channel is Channel.CALLS:
                self._remove_call(open_call.caller)

    def on_timer(self, name: str) -> None:
        """Check for a leader again, or end calls whose deadline has passed."""
        if name == _DEADLINE.name:
            self._expire_overdue_calls()
        else:
            self._poll_for_leader()

    def shutdown(self) -> None:
        """Fail all open calls, because the node is shutting down."""
        for open_call in tuple(self._open.values()):
            self._finish_call(open_call, _build_error_response(Unavailable(SHUTDOWN_TEXT)))

    # ── calls passed on by other managers ────────────────────────────────────────────────────

    def serve(self, source: Address, message: ForwardCall) -> None:
        """Serve a call forwarded by another manager that considers this manager the leader."""
        caller = CallerRef(message.id, source)
        if self._replica.is_leading:
            self._serve_locally(caller, message.identity, message.frame)
        else:
            self._open_call(caller, message.identity, message.frame)

    def forget(self, source: Address, message: ForgetCall) -> None:
        """Drop a forwarded call whose client has disconnected or whose deadline has passed."""
        caller = CallerRef(message.id, source)
        if self._remove_call(caller) is None and self.api is not None:
            self.api.forget(caller)

    def send_part(self, caller: CallerRef, part: Result) -> None:
        """Send one part of a streamed response."""
        if caller.via:
            forwarded = ForwardedPart(caller.id, codec.encode(part))
            self._out.send(caller.via, forwarded, Channel.CONTROL)
        elif caller in self._open:
            self._open[caller].is_streaming = True
            self._out.reply(caller.id, part, last=False)

    def respond(self, caller: CallerRef, result: Result) -> None:
        """Send the final response to a call."""
        if caller.via or self._open.pop(caller, None) is not None:
            self._send_response(caller, result)

    # ── internals ────────────────────────────────────────────────────────────────────────────

    def _open_call(self, caller: CallerRef, identity: Identity, frame: bytes) -> None:
        if len(self._open) >= OPEN_CALLS_LIMIT:
            error = Unavailable(f"{OPEN_CALLS_LIMIT} calls are waiting at this manager already")
            self._send_response(caller, _build_error_response(error))
            return
        open_call = _OpenCall(caller, identity, frame, self._out.now.mono + CALL_TIMEOUT)
        self._open[caller] = open_call
        if not self._deadline_set:
            self._deadline_set = True
            self._out.set_timer(_DEADLINE, CALL_TIMEOUT)
        self._dispatch_call(open_call, may_refuse=True)

    def _dispatch_call(self, open_call: _OpenCall, *, may_refuse: bool) -> None:
        """Serve a call locally, forward it to the leader, or let it wait for a leader.

        `may_refuse` is True on the first attempt and after a lost connection. Only then may the
        call be refused because there is no leader.
        """
        caller = open_call.caller
        leader = self._replica.consensus.remote_leader
        if self._replica.is_leading:
            open_call.state = _CallState.LOCAL
            if caller.via:
                del self._open[caller]  # the forwarding manager enforces the deadline
            self._serve_locally(caller, open_call.identity, open_call.frame)
        elif leader is not None and caller.via:
            text = REDIRECTED_TEXT.format(caller.via)
            self._finish_call(open_call, CallFailed("resource exhausted", text))
        elif leader is not None:
            open_call.state = _CallState.SENT
            open_call.leader = leader
            forward = ForwardCall(caller.id, open_call.identity, open_call.frame)
            self._out.send(leader, forward, Channel.CALLS)
        elif may_refuse and self._replica.consensus.ticks_without_leader > LOST_QUORUM_TICKS:
            self._finish_call(open_call, _build_error_response(NoQuorum(NO_LEADER_TEXT)))
        else:
            self._wait_for_leader(open_call, may_refuse=False)

    def _wait_for_leader(self, open_call: _OpenCall, *, may_refuse: bool) -> None:
        open_call.state = _CallState.WAITING
        self._waiting[open_call.caller] = may_refuse
        if not self._poll_set:
            self._poll_set = True
            self._out.set_timer(_POLL, POLL_INTERVAL)

    def _poll_for_leader(self) -> None:
        self._poll_set = False
        waiting = self._waiting
        self._waiting = {}
        for caller, may_refuse in waiting.items():
            self._dispatch_call(self._open[caller], may_refuse=may_refuse)

    def _expire_overdue_calls(self) -> None:
        now = self._out.now.mono
        self._deadline_set = False
        for open_call in tuple(self._open.values()):
            if open_call.is_streaming:
                continue
            if open_call.deadline > now:
                self._deadline_set = True
                self._out.set_timer(_DEADLINE, open_call.deadline - now)
                return
            if open_call.state is _CallState.SENT:
                self._out.send(open_call.leader, ForgetCall(open_call.caller.id), Channel.CALLS)
            self._finish_call(
                open_call, _build_error_response(DeadlineExceeded("context deadline exceeded"))
            )

    def _serve_locally(self, caller: CallerRef, identity: Identity, frame: bytes) -> None:
        assert self.api is not None, "expected the leader to have a control API"
        try:
            request = codec.decode(frame)
        except RemoteProtocolError as error:
            self.respond(caller, _build_error_response(error))
            return
        if isinstance(request, Request):
            self.api.handle(caller, identity, request)
        else:
            self.respond(
                caller,
                _build_error_response(RemoteProtocolError("not a request of the control API")),
            )

    def _find_forwarded_call(self, leader: Address, id: int) -> _OpenCall | None:
        open_call = self._open.get(CallerRef(id))
        if (
            open_call is None
            or open_call.state is not _CallState.SENT
            or open_call.leader != leader
        ):
            return None
        return open_call

    def _remove_call(self, caller: CallerRef) -> _OpenCall | None:
        self._waiting.pop(caller, None)
        return self._open.pop(caller, None)

    def _finish_call(self, open_call: _OpenCall, result: Result) -> None:
        self._remove_call(open_call.caller)
        self._send_response(open_call.caller, result)

    def _send_response(self, caller: CallerRef, result: Result) -> None:
        """Send a response to the client, or to the manager that forwarded the call."""
        if caller.via:
            reply = ForwardedResult(caller.id, codec.encode(result))
            self._out.send(caller.via, reply, Channel.CONTROL)
        else:
            self._out.reply(caller.id, result)


def _build_error_response(error: SimswarmError) -> CallFailed:
    return CallFailed(error.code, error.message)


LEADER_LOST_TEXT = "the connection to the leader was lost"
AGENT_LOST_TEXT = "the connection to the agent was lost"
_CA_RESPONSE_TAGS = codec.tags(*get_args(FromCA))
"""The message type tags of the CA's responses to certificate requests."""


class RelayState(Value, frozen=True):
    """The state of a relayed agent: the session id and leader used for its latest message."""

    session_id: str
    leader: Address
    broken: bool = False
    """True if the stream to the agent broke and the agent has not opened a session since."""


class Forwarder:
    """Relays messages between agents and the leader while this manager is a follower.

        agent ──frame──> this manager ──ToLeader(agent, frame)────> leader
        agent <──frame── this manager <──FromLeader(agent, frame)── leader

    Frames are not decoded. If there is no leader or the stream to it breaks, the agent's session
    is refused, and the agent reconnects to a manager. If the stream to the agent breaks, forwarded
    messages may be lost; the agent's next message is then refused.

    Invariants:
        I1. A message that was forwarded is not forwarded again.
        I2. If the stream to the leader breaks, the agent is notified once, and only by its own
            manager. If the agent's stream breaks, it is refused until it opens a session.

    Source: swarmkit protobuf/plugin/raftproxy (a proxied stream ends when either half does).
    There an agent's message waits for a leader for up to 5 s. Here it is refused at once, and the
    agent retries with its back-off.
    """

    def __init__(self, out: Outbox, replica: Replica) -> None:
        self._out = out
        self._replica = replica
        self._relayed: dict[Address, RelayState] = {}
        """The relayed sessions, by agent address."""
        self._certificate_requests: dict[Address, Address] = {}
        """Address of a node that awaits a CA response → the leader that its request was sent to."""

    def forward_to_leader(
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
        self._relayed[origin] = RelayState(message.session_id, leader)
        self._out.send(leader, ToLeader(origin, identity, frame), Channel.RELAY)

    def forward_from_leader(self, message: FromLeader) -> None:
        """Forward the leader's message to an agent, or to a machine that requests a certificate."""
        if (
            message.target in self._certificate_requests
            and codec.peek_tag(message.frame) in _CA_RESPONSE_TAGS
        ):
            del self._certificate_requests[message.target]
        self._out.send_frame(message.target, message.frame, message.channel)

    def forward_to_ca(self, origin: Address, identity: Identity, frame: bytes) -> None:
        """Forward a certificate request, or refuse it if there is no leader."""
        leader = self._replica.consensus.remote_leader
        if leader is None:
            self.refuse_certificate_request(origin, NO_LEADER_TEXT)
            return
        self._certificate_requests[origin] = leader
        self._out.send(leader, ToLeader(origin, identity, frame), Channel.RELAY)

    def refuse_certificate_request(self, origin: Address, text: str) -> None:
        self._out.send(origin, CertificateRefused("unavailable", text), Channel.CONTROL)

    def on_not_leading(self, source: Address, origin: Address) -> None:
        """Refuse an agent's message that was forwarded to a manager that is not the leader."""
        self._drop_relay_state(origin, source, NO_LEADER_TEXT)

    def on_leading(self) -> None:
        """Drop all relay state: this manager is now the leader and serves agents directly."""
        self._relayed.clear()
        self._certificate_requests.clear()

    def shutdown(self) -> None:
        """End the sessions that pass through this manager, because its server stops."""
        for origin, relayed in self._relayed.items():
            self.refuse(origin, relayed.session_id, SHUTDOWN_TEXT)
        self._relayed.clear()

    def on_peer_lost(self, target: Address) -> None:
        """Update relayed sessions and requests after losing the stream to a manager or agent."""
        agent = self._relayed.get(target)
        if agent is not None:
            self._relayed[target] = replace(agent, broken=True)
        for origin, relayed in tuple(self._relayed.items()):
            if relayed.leader == target:
                self._drop_relay_state(origin, target, LEADER_LOST_TEXT)
        for origin, leader in tuple(self._certificate_requests.items()):
            if leader == target:
                self._drop_relay_state(origin, target, LEADER_LOST_TEXT)

    def _drop_relay_state(self, origin: Address, leader: Address, text: str) -> None:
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
