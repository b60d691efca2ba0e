"""A swarm node as a state machine: each input goes to `Node.step`, which returns effects.

    boot(config, disk, entropy, now)          step(input, now) ──▶ [effect, …]
                                                   │
                                         Deliver ──┤ decode, check the sender ──▶ manager | agent |
                                          timers ──┤ by owner                     lifecycle
                                 writes, engine ───┤ by owner
                                           calls ──┘ manager | lifecycle | events of the engine

`SwarmLifecycle` starts and stops the manager and the agent; this module passes inputs on to them.
The node performs no I/O: components record effects in the outbox, and the driver performs them
after the step. A crash drops the object and keeps the disk.

Invariants:
    I1. `step` is not re-entered, and the monotonic clock never goes back.
    I2. No input from a peer or client raises an exception: a frame that can't be decoded, or that
        its sender isn't authorized to send, is dropped and traced.
    I3. A write that fails stops the node, which relies on its writes being durable. Only new
        tasks and renewed credentials may fail to fit on a full disk.
    I4. A node that can't read its disk sends nothing to its peers until it has left the swarm.

Source: swarmkit node/node.go.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, TypeAlias, cast, get_args

from simswarm.swarm.agent import Agent
from simswarm.swarm.agent.agent import AGENT_OWNERS
from simswarm.swarm.agent.session import Phase as SessionPhase
from simswarm.swarm.base.effects import (
    NO_SPACE,
    Address,
    Call,
    CallCancelled,
    Channel,
    Deliver,
    Effect,
    EngineEvent,
    EngineResult,
    Input,
    Outbox,
    PeerLost,
    Posted,
    SendTimedOut,
    Share,
    Shutdown,
    TimerFired,
    Written,
    share_without_interning,
)
from simswarm.swarm.base.engine import LocalSubnets
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import RemoteProtocolError, StorageCorrupt
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.trace.nodes import MessageMalformed, MessageRefused
from simswarm.swarm.gossip.agent import GossipMessage
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.credentials import Credentials
from simswarm.swarm.node.enrolment import ENROLMENT_OWNER
from simswarm.swarm.node.events import EVENTS_OWNER, EngineEvents
from simswarm.swarm.node.membership_client import MEMBERSHIP_OWNER
from simswarm.swarm.node.networks import NETWORKS_OWNER
from simswarm.swarm.node.refusals import NOT_A_MANAGER_TEXT, InactiveReason
from simswarm.swarm.node.swarm_lifecycle import LIFECYCLE_CALLS, LIFECYCLE_OWNER, SwarmLifecycle
from simswarm.swarm.raftmember.consensus import CONSENSUS_OWNERS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.access import is_authorized_sender
from simswarm.swarm.wire.ca import CertificateRefused, FromCA, ToCA
from simswarm.swarm.wire.codec import Message
from simswarm.swarm.wire.control import CallFailed
from simswarm.swarm.wire.dispatcher import FromAgent, SessionMessage, SessionRefused, ToAgent
from simswarm.swarm.wire.events import FollowEvents
from simswarm.swarm.wire.raft_join import JoinRaft, JoinRaftRefused, MemberHealthCheck, RaftJoined

_FOLLOW_EVENTS = codec.tags(FollowEvents)
_ToMembership: TypeAlias = RaftJoined | JoinRaftRefused | MemberHealthCheck
# Sets of types, because every failed `isinstance` of a message costs 0.15 µs for each class.
_TO_MEMBERSHIP: frozenset[type] = frozenset(get_args(_ToMembership))
_GOSSIP: frozenset[type] = frozenset(get_args(GossipMessage))
_TO_AGENT: frozenset[type] = frozenset(get_args(ToAgent))
_TO_CA: frozenset[type] = frozenset(get_args(ToCA))
_FROM_CA: frozenset[type] = frozenset(get_args(FromCA))
_NOT_FOR_MANAGER = _TO_AGENT | _GOSSIP | _FROM_CA | _TO_MEMBERSHIP
_REFUSALS = (SessionRefused, JoinRaftRefused, CertificateRefused)


class Node:
    """A swarm node, which routes each input to its manager, agent or another component."""

    def __init__(
        self, config: NodeConfig, entropy: Entropy, now: Now, share: Share = share_without_interning
    ) -> None:
        self._out = Outbox(codec.encode, now, share)
        self._config = config
        self._entropy = entropy
        self.events = EngineEvents(self._out)
        self.lifecycle = SwarmLifecycle(config, self._out, entropy, self.events)
        self._stepping = False
        self.is_stopping = False
        """True once a `Shutdown` input has been received."""
        self._halted = False

    @classmethod
    def boot(
        cls,
        config: NodeConfig,
        disk: Mapping[str, bytes],
        entropy: Entropy,
        now: Now,
        share: Share = share_without_interning,
    ) -> tuple[Node, list[Effect]]:
        """Start a machine from its disk; return it and its first effects.

        `entropy` must differ in every boot. If the disk is damaged in a way that no
        crash explains, the node stays out of its swarm, and only responds to its clients.
        """
        node = cls(config, entropy, now, share)
        try:
            node.lifecycle.boot(disk)
        except StorageCorrupt as error:
            node._fail_on_corrupt_disk(error, disk)
        return node, node._out.drain()

    @property
    def manager(self) -> Manager | None:
        """The node's manager component, or None on a worker."""
        return self.lifecycle.manager

    @property
    def agent(self) -> Agent | None:
        """The node's agent, or None until the node has joined a swarm."""
        return self.lifecycle.agent

    @property
    def credentials(self) -> Credentials | None:
        """The machine's certificate and key; None if it isn't in a swarm."""
        return self.lifecycle.enrolment.credentials

    @property
    def node_id(self) -> str:
        """The machine's id in the swarm; empty before it has joined."""
        return "" if self.agent is None else self.agent.node_id

    @property
    def role(self) -> NodeRole:
        """The role in the node's certificate, or the configured role if it has no certificate."""
        credentials = self.credentials
        return self.lifecycle.config.role if credentials is None else credentials.role

    def step(self, input: Input, now: Now) -> list[Effect]:
        """Process one input, and return the effects that the caller must perform in order."""
        out = self._out
        assert not self._stepping, "step() must not be re-entered"
        assert now.mono >= out.now.mono, "the monotonic clock went back"
        out.now = now
        if self._halted:
            return []
        self._stepping = True
        _HANDLERS[type(input)](self, input)  # One of the methods below; the table ends the file.
        if not self.is_stopping:
            self.lifecycle.on_step_end()
        elif not self._halted and (self.agent is None or self.agent.has_left):
            self._halt_node("shutdown")
        self._stepping = False
        return out.drain()

    def check_invariants(self) -> None:
        """Assert the invariants of all components; must be called between steps."""
        assert not self._stepping, "invariants must be checked between steps"
        if self.manager is not None and not self._halted:
            self.manager.check_invariants()
        if self.agent is not None:
            self.agent.check_invariants()

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def _on_delivery(self, delivery: Deliver) -> None:
        source = delivery.source
        identity = delivery.identity
        lifecycle = self.lifecycle
        try:
            message = self._out.share(codec.decode(delivery.frame))
        except RemoteProtocolError as error:
            self._out.observe(MessageMalformed(source=source, message=error.message))
            return
        credentials = lifecycle.enrolment.credentials
        kind = type(message)
        cluster_id = "" if credentials is None else credentials.cluster_id
        if not is_authorized_sender(identity, kind, cluster_id):
            if kind in _REFUSALS and identity.node_id and identity.cluster_id == cluster_id:
                self._on_refused_by_worker(source)
            else:
                text = f"{kind.__name__} from {identity.name}"
                self._out.observe(MessageRefused(source=source, message=text))
                if kind in _FROM_CA and not identity.node_id:
                    lifecycle.enrolment.on_unverified_response(source)
        elif kind not in _NOT_FOR_MANAGER:
            if lifecycle.manager is None:
                self._refuse_manager_message(source, message)
            else:
                lifecycle.manager.deliver(source, identity, message, delivery.frame)
        elif self.is_stopping:
            return
        elif kind in _TO_AGENT:
            if lifecycle.agent is not None:
                lifecycle.agent.deliver(source, cast("ToAgent", message))
                if type(message) is SessionMessage:
                    lifecycle.on_session(message)
        elif kind in _GOSSIP:
            if lifecycle.networks is not None:
                lifecycle.networks.receive(source, cast("GossipMessage", message))
        elif kind in _FROM_CA:
            lifecycle.enrolment.receive(source, cast("FromCA", message))
        else:
            lifecycle.membership.receive(source, cast("_ToMembership", message))

    def _refuse_manager_message(self, source: Address, message: Message) -> None:
        """Refuse a message that only a manager can handle, because this node isn't a manager."""
        code = "unavailable"
        text = NOT_A_MANAGER_TEXT
        if isinstance(message, FromAgent):
            refused = SessionRefused(message.session_id, code, text)
            self._out.send(source, refused, Channel.CONTROL)
        elif isinstance(message, JoinRaft):
            self._out.send(source, JoinRaftRefused(code, text), Channel.CONTROL)
        elif type(message) in _TO_CA:
            self._out.send(source, CertificateRefused(code, text), Channel.CONTROL)

    def _on_refused_by_worker(self, source: Address) -> None:
        """Abort pending requests to a demoted manager, without waiting for them to time out.

        Docker closes its port, so the connection is refused (seen on 20.10.24). A worker may use
        any name, so the text of its refusal is ignored and an open session isn't closed.
        """
        self.lifecycle.enrolment.on_peer_lost(source)
        self.lifecycle.membership.on_peer_lost(source)
        if self.agent is not None and self.agent.session.phase is SessionPhase.OPENING:
            self.agent.on_peer_lost(source, Channel.CONTROL)

    def _on_timer(self, timer: TimerFired) -> None:
        key = timer.key
        lifecycle = self.lifecycle
        owner = key.owner
        if owner in AGENT_OWNERS:
            if lifecycle.agent is not None:
                lifecycle.agent.on_timer(key)
        elif self.is_stopping:
            return
        elif owner == ENROLMENT_OWNER:
            lifecycle.enrolment.on_timer(key.name)
        elif owner in (LIFECYCLE_OWNER, MEMBERSHIP_OWNER):
            lifecycle.on_timer(key)
        elif owner == NETWORKS_OWNER:
            if lifecycle.networks is not None:
                lifecycle.networks.on_timer()
        elif owner == EVENTS_OWNER:
            self.events.on_timer(key)
        elif lifecycle.manager is not None:
            lifecycle.manager.on_timer(key)

    def _on_write_completed(self, written: Written) -> None:
        owner = written.owner
        token = written.token
        if owner in CONSENSUS_OWNERS and (manager := self.lifecycle.manager) is not None:
            manager.on_disk_write_done(written)
            self._halted = written.error is not None  # The manager has traced the error.
        elif written.error is not None:
            if not (written.error.endswith(NO_SPACE) and self._on_disk_full(written)):
                self._halt_node(f"write or fsync failed: {written.error}")
        elif owner in AGENT_OWNERS:
            if self.agent is not None:
                self.agent.on_written(token)
        else:
            try:
                self.lifecycle.on_written(owner, token)
            except StorageCorrupt as damage:
                self._fail_on_corrupt_disk(damage, self._out.files)

    def _on_disk_full(self, written: Written) -> bool:
        """Pass on a write that found no space. Return False if the node can't do without it."""
        if written.owner == ENROLMENT_OWNER:
            return self.lifecycle.enrolment.on_disk_full(written.token, written.error or "")
        if written.owner in AGENT_OWNERS and self.agent is not None:
            self.agent.on_disk_full(written.token)
        return written.owner in AGENT_OWNERS

    def _on_engine_result(self, result: EngineResult) -> None:
        if result.owner in AGENT_OWNERS:
            if self.agent is not None:
                self.agent.on_engine_result(result)
        elif self.manager is not None:
            self.manager.on_engine_result(result)

    def _on_engine_event(self, event: EngineEvent) -> None:
        if isinstance(event.occurrence, LocalSubnets):
            self.lifecycle.on_local_subnets(event.occurrence.subnets)
        elif self.agent is not None:
            self.agent.on_engine_event(event.occurrence)

    def _on_http_response(self, response: Posted) -> None:
        if self.manager is not None:
            self.manager.on_http_response(response)

    def _on_peer_lost(self, lost: PeerLost) -> None:
        if lost.channel is Channel.GOSSIP_STREAM:
            if self.lifecycle.networks is not None:
                self.lifecycle.networks.gossip.on_unreachable(lost.target)
            return
        self.lifecycle.enrolment.on_peer_lost(lost.target)
        if lost.channel is Channel.CONTROL:
            self.lifecycle.membership.on_peer_lost(lost.target)
        if self.manager is not None:
            self.manager.on_peer_lost(lost.target, lost.channel)
        if self.agent is not None:
            self.agent.on_peer_lost(lost.target, lost.channel)

    def _on_send_timed_out(self, timeout: SendTimedOut) -> None:
        if self.manager is not None:
            self.manager.on_send_timed_out(timeout)

    def _on_api_call(self, call: Call) -> None:
        tag = codec.peek_tag(call.frame)
        if self.is_stopping:
            return  # The client's connection breaks when the node halts.
        if tag in LIFECYCLE_CALLS:
            self.lifecycle.call(call)
        elif tag in _FOLLOW_EVENTS:
            self.events.accept(call)
        elif self.lifecycle.idle is InactiveReason.LOCKED:
            files = tuple(self._out.files)
            try:
                self.lifecycle.call(call)
            except StorageCorrupt as damage:
                self._fail_on_corrupt_disk(damage, files)
                text = f"swarm component could not be started: {self.lifecycle.error}"
                self._out.reply(call.id, CallFailed("", text))
        elif self.manager is not None:
            self.manager.on_client_call(call)
        else:
            self._out.reply(call.id, CallFailed("unavailable", self.lifecycle.refusal))

    def _on_call_cancelled(self, cancelled: CallCancelled) -> None:
        if not self.events.cancel(cancelled.id) and self.manager is not None:
            self.manager.on_call_cancelled(cancelled.id)

    def _on_shutdown(self, shutdown: Shutdown) -> None:
        if not self.is_stopping:
            self.is_stopping = True
            self.lifecycle.shut_down()

    def _halt_node(self, reason: str) -> None:
        self._halted = True
        self._out.halt(reason)

    def _fail_on_corrupt_disk(self, error: StorageCorrupt, files: Iterable[str]) -> None:
        """Discard this step's effects and enter the failed state, because the disk is corrupt."""
        self._out.drain()
        self._out.files = dict.fromkeys(files)
        self.lifecycle = SwarmLifecycle(self._config, self._out, self._entropy, self.events)
        self.lifecycle.fail(error)


_Handler = Callable[[Node, Any], None]
_HANDLERS: Mapping[type, _Handler] = {
    Deliver: Node._on_delivery,
    PeerLost: Node._on_peer_lost,
    SendTimedOut: Node._on_send_timed_out,
    TimerFired: Node._on_timer,
    Written: Node._on_write_completed,
    EngineResult: Node._on_engine_result,
    EngineEvent: Node._on_engine_event,
    Posted: Node._on_http_response,
    Call: Node._on_api_call,
    CallCancelled: Node._on_call_cancelled,
    Shutdown: Node._on_shutdown,
}
"""The handler for each input type. A table lookup is fast, and every step needs it."""
assert set(_HANDLERS) == set(get_args(Input))
