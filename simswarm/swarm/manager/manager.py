"""The manager half of a node: a Raft replica, services for clients and agents, and control loops.

                     ┌── Replica (Raft, log, store) ── elected / leading / leadership lost
    messages, calls  ├── ApiProxy ──────── ControlApi
    timers, writes ──┤── Forwarder ─────── other managers
                     ├── RaftMembership ── adds and removes members of the Raft group
                     ├── WatchApi ──────── clients that follow changes of the store
                     └── control loops: dispatcher, allocator, scheduler, orchestrators …

    FOLLOWING ──won──> ELECTED ──caught up──> LEADING ──cluster and own node stored──> loops run
        ^                 │                      │                                        │
        └─────────────────┴──────── lost ────────┴────────────────────────────────────────┘

Every input ends with `Consensus.process_ready`, which carries out what Raft has decided.

Invariants:
    I1. Control loops exist only while this manager leads. Timers never reach a loop of a later
        leadership, because they contain the epoch (the Raft term).
    I2. An agent's message that another manager has forwarded is handled here or answered with
        `NotLeading`.
    I3. Messages that only managers send are accepted from members only. Removed nodes are refused,
        except when they request a certificate to join again.

Source: swarmkit manager/manager.go (Run, becomeLeader, becomeFollower).
Not here: the control loops, Raft, the agent half of the node.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Protocol, cast, get_args

from simswarm.swarm.base.effects import (
    Address,
    Call,
    Channel,
    EngineResult,
    Identity,
    Outbox,
    Posted,
    SendTimedOut,
    TimerKey,
    Written,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import RemoteProtocolError, Unavailable
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.bootstrap import NewSwarm, create_default_networks, initialize_swarm
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient
from simswarm.swarm.manager.ca.server import CertificateAuthority, RevokedNodes, removed_text
from simswarm.swarm.manager.control_loops import LeaderLoops, leader_loops
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.dispatcher.dispatcher import Dispatcher
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.forwarding import CALLS_TIMER, NO_LEADER_TEXT, ApiProxy, Forwarder
from simswarm.swarm.manager.raft_membership import MEMBERSHIP_TIMER, RaftMembership
from simswarm.swarm.manager.replica import RAFT_TIMER, Replica
from simswarm.swarm.manager.routing import Route, send_to_agent
from simswarm.swarm.manager.scheduler.explain import Decision
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.manager.trace_events import TraceObserver
from simswarm.swarm.manager.volume_plugins import VolumePlugins
from simswarm.swarm.manager.watch_api import WatchApi
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership
from simswarm.swarm.model.config import Member, NodeConfig, RaftMemberConfig
from simswarm.swarm.model.objects import Cluster, Node, Task
from simswarm.swarm.model.versions import rules_of
from simswarm.swarm.raft import RaftMessage
from simswarm.swarm.store import Change, NamedWrite, Outcome, Store, Write
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.access import may_send
from simswarm.swarm.wire.ca import ToCA
from simswarm.swarm.wire.codec import Message
from simswarm.swarm.wire.consensus import TransportMessage
from simswarm.swarm.wire.control import ManagerStatus
from simswarm.swarm.wire.dispatcher import FromAgent, SessionRefused
from simswarm.swarm.wire.forward import (
    ForgetCall,
    ForwardCall,
    ForwardedPart,
    ForwardedResult,
    ForwardMessage,
    FromLeader,
    NotLeading,
    ToLeader,
)
from simswarm.swarm.wire.raft_join import JoinRaft, MemberHealthy
from simswarm.swarm.wire.watch import Watch

MANAGER_WEIGHT = 10
"""The weight of each manager in the list that agents choose from. Source: swarmkit
remotes/remotes.go."""
NO_VOTE_TEXT = "This manager has only just joined: it has no vote yet, and can't go on alone."

_RAFT = frozenset(get_args(RaftMessage))
_FROM_AGENT = frozenset(get_args(FromAgent))
_TO_CA = frozenset(get_args(ToCA))
_WATCH = codec.tags(Watch)


class ManagerOwner(Protocol):
    """The node that a manager is a part of."""

    def on_cluster(self, cluster: Cluster) -> None:
        """Called with the current cluster object after each change."""

    def on_removed(self) -> None:
        """Called when this manager is no longer a member of the Raft group."""

    def on_loops_started(self) -> None:
        """Called when this manager leads and its control loops run."""


class Manager:
    """The manager half of a node."""

    def __init__(
        self,
        config: NodeConfig,
        disk: Mapping[str, bytes],
        out: Outbox,
        entropy: Entropy,
        *,
        node_id: str,
        new_swarm: NewSwarm | None = None,
        owner: ManagerOwner | None = None,
        raft_member: RaftMemberConfig | None = None,
    ) -> None:
        """Recover from the node's files.

        `new_swarm`: the initial state of a new swarm. `raft_member`: this manager's Raft id and
        peers; by default those of the bootstrap configuration.

        Raises:
            StorageCorrupt: the Raft log is damaged in a way that no crash explains.
            InvalidSpec, Unsupported: invalid configuration.
        """
        self._config = config
        self._out = out
        self._entropy = entropy
        self._node_id = node_id
        self._new_swarm = new_swarm
        self._owner = owner
        raft_member = raft_member or config.bootstrap_member
        self.replica = Replica(config, disk, out, entropy.fork("raft"), self, raft_member)
        self.store: Store = self.replica.store
        self.external_cas = ExternalCAClient(out)
        self._calls = ApiProxy(out, self.replica)
        self._rules = rules_of(config.description.engine_version)
        api_entropy = entropy.fork("controlapi")
        plugins = config.description.plugins
        self._calls.api = ControlApi(
            self.store, api_entropy, self._calls, self, self._rules, plugins
        )
        self._forwarder = Forwarder(out, self.replica)
        self._revoked = RevokedNodes(self.store)
        self.store.watch(self)
        self._membership = RaftMembership(out, self.replica, raft_member.founders)
        self.watches = WatchApi(out, self.replica)
        self.store.watch(self.watches)
        self._observer = TraceObserver(self.store, out)
        self._epoch = 0
        """The Raft term in which this manager leads; 0 if it doesn't."""
        self._leadership_count = 0
        """Number of times that this process has started the control loops."""
        self._loops: LeaderLoops | None = None
        self._loops_by_owner: dict[str, ControlLoop] = {}
        self._ignores_peers = False
        """True while this manager ignores the other members, before it continues without them."""

    @property
    def is_leader(self) -> bool:
        """True if this manager leads and has applied all entries of earlier terms."""
        return self.replica.is_leading

    def explain(self, task: Task) -> Decision | None:
        """Return the scheduler's decision about a waiting task. None: not the leader."""
        scheduler = self._loops_by_owner.get(Scheduler.owner)
        return scheduler.explain(task) if isinstance(scheduler, Scheduler) else None

    def loop(self, owner: str) -> ControlLoop | None:
        """Return a control loop by its owner name. None: it doesn't run here."""
        return self._loops_by_owner.get(owner)

    def member_of(self, node: Node) -> Member | None:
        """Return a node's member of the Raft group; None for workers."""
        return self._membership.member_of(node)

    def can_remove(self, member: Member) -> bool:
        """True if a majority remains without this member."""
        return self._membership.can_remove(member)

    @property
    def log_broker(self) -> LogBroker:
        """Return the log broker.

        Raises:
            Unavailable: this manager doesn't lead.
        """
        if self._loops is None:
            raise Unavailable(NO_LEADER_TEXT)
        return self._loops.dispatcher.logs

    @property
    def control_api(self) -> ControlApi | None:
        """The control API, while this manager leads."""
        return self._calls.api if self.replica.is_leading else None

    def manager_statuses(self) -> tuple[ManagerStatus, ...]:
        """Return every member of the Raft group as this leader sees it, in order of Raft id."""
        leader = self.replica.consensus.leader
        return tuple(
            ManagerStatus(
                member.name,
                member.raft_id,
                member.address,
                member == leader,
                self.replica.consensus.reachable(member.raft_id),
                member.node_id,
            )
            for member in self.replica.consensus.group.in_order()
        )

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def boot(self) -> None:
        """Apply the stored settings, and start Raft."""
        for cluster in self.store.find(Cluster):
            self._on_cluster(cluster)
        self.replica.consensus.boot(self._config.campaign)
        self.replica.consensus.process_ready()

    def deliver(self, source: Address, identity: Identity, message: Message, frame: bytes) -> bool:
        """Handle a message. False: it is not for the manager half of the node."""
        kind, consensus = type(message), self.replica.consensus
        if kind not in _RAFT and kind not in _HANDLERS:
            return False
        if identity.node_id in self._revoked.ids and kind not in _TO_CA:
            self._refuse_removed(Route(source), identity, message)
            return True
        if kind not in _RAFT:
            _HANDLERS[kind](self, source, identity, message, frame)
        elif not self._ignores_peers:
            consensus.receive(source, cast("RaftMessage", message))
        consensus.process_ready()
        return True

    def call(self, call: Call) -> None:
        if codec.tag_of(call.frame) in _WATCH:
            self.watches.accept(call)
            return
        self._calls.accept(call)
        self.replica.consensus.process_ready()

    def call_cancelled(self, id: int) -> None:
        """Stop answering a call that its client has cancelled."""
        if not self.watches.end(id):
            self._calls.cancel(id)

    def timer(self, key: TimerKey) -> None:
        """Pass a timer on to its owner. Timers of earlier leaderships are ignored."""
        if key.owner == RAFT_TIMER:
            self.replica.on_timer(key.name)
        elif key.owner == CALLS_TIMER:
            self._calls.on_timer(key.name)
        elif key.owner == MEMBERSHIP_TIMER:
            self._membership.on_timer(key.name)
        elif key.epoch == self._epoch and key.owner in self._loops_by_owner:
            self._loops_by_owner[key.owner].on_timer(key.name)
        self.replica.consensus.process_ready()

    def written(self, written: Written) -> None:
        self.replica.consensus.written(written)
        self.replica.consensus.process_ready()

    def posted(self, posted: Posted) -> None:
        """Pass on the answer of an external CA."""
        self.external_cas.on_response(posted)
        self.replica.consensus.process_ready()

    def engine_result(self, result: EngineResult) -> None:
        """Pass an engine command's result to the loop that ran it, unless leadership was lost
        meanwhile."""
        loop = self._loops_by_owner.get(result.owner)
        if isinstance(loop, Dispatcher | VolumePlugins):
            loop.on_result(result.id, result.outcome)
            self.replica.consensus.process_ready()

    def peer_lost(self, target: Address, channel: Channel) -> None:
        """Tell all parts that a stream to or from another node broke."""
        if channel in (Channel.CONSENSUS, Channel.HEARTBEAT, Channel.BULK):
            self.replica.consensus.peer_lost(target, channel)
        if channel in (Channel.CONTROL, Channel.HEARTBEAT):
            self._forwarder.peer_lost(target)
        if channel in (Channel.CONTROL, Channel.CALLS):
            self._calls.peer_lost(target, channel)
        if channel is Channel.CONTROL and self._loops is not None:
            self._loops.dispatcher.peer_lost(target)
        self.replica.consensus.process_ready()

    def send_timed_out(self, timeout: SendTimedOut) -> None:
        """Tell Raft that a message or snapshot has failed, so that it tries again."""
        consensus, peer, is_snapshot = self.replica.consensus, timeout.target, timeout.is_snapshot
        consensus.peer_lost(peer, Channel.BULK if is_snapshot else Channel.CONSENSUS)
        if timeout.is_persistent:
            consensus.group.mark_too_slow(consensus.raw.raft, peer)
        self._out.observe("raft.timeout", subject=peer, snapshot=is_snapshot)
        consensus.process_ready()

    def prepare_new_cluster(self) -> None:
        """Ignore the other members from now on, to continue without them.

        Raises:
            Unavailable: this manager has no vote, and can't continue without the others.
        """
        if not self.replica.consensus.raw.raft.is_voter:
            raise Unavailable(NO_VOTE_TEXT)
        self._ignores_peers = True
        self.replica.consensus.prepare_new_cluster()

    def force_new_cluster(self) -> None:
        """Become the only member of the Raft group, with all entries known to be committed."""
        self.replica.consensus.force_new_cluster()
        self._ignores_peers = False
        self.replica.consensus.process_ready()

    def shutdown(self) -> None:
        """Answer open calls with errors, and stop."""
        self._calls.shutdown()
        self._forwarder.shutdown()
        self.watches.shutdown()
        self._stop_loops()
        self.replica.shutdown()

    def check_invariants(self) -> None:
        """Check what must hold between steps. Cheap enough to be called after each one."""
        assert (self._loops is None) <= (not self._loops_by_owner)
        assert self.replica.is_leading or self._loops is None
        self.replica.check_invariants()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Apply changes of the cluster's settings."""
        for change in changes:
            if type(change.object) is Cluster:
                self._on_cluster(change.object)

    def _on_cluster(self, cluster: Cluster) -> None:
        spec = cluster.spec
        self.replica.consensus.snapshots.tune(
            spec.snapshot_interval, spec.snapshot_keep, spec.old_snapshots
        )
        if cluster.unlock_version:
            self.replica.consensus.keys.lock(cluster.unlock_key, cluster.unlock_version)
        if self._owner is not None:
            self._owner.on_cluster(cluster)

    # ── leadership ───────────────────────────────────────────────────────────────────────────

    def on_elected(self) -> None:
        """Called after a won election. Entries of earlier terms may not be applied yet."""
        self.store.watch(self._observer)

    def on_leading(self) -> None:
        """Called once these entries are applied: create missing objects, then start the loops."""
        self._epoch = self.replica.consensus.raw.raft.term
        self._forwarder.on_leading()
        config = self._config
        spec = replace(
            config.cluster,
            snapshot_interval=config.raft.snapshot_interval,
            snapshot_keep=config.raft.snapshot_keep,
        )
        initialize = partial(
            initialize_swarm, spec, self._new_swarm, self._node_id, config.name, config.description
        )
        self.store.update(create_default_networks(self._entropy.fork(f"networks/{self._epoch}")))
        self.store.update(NamedWrite("manager.become_leader", initialize), self)

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        """Start the control loops, even if the objects could not be written (as in swarmkit)."""
        if self._epoch and self._loops is None:
            self._start_loops()

    def on_leadership_lost(self) -> None:
        self._epoch = 0
        self.store.unwatch(self._observer)
        self._membership.stop()
        self._stop_loops()

    def on_members_changed(self) -> None:
        """Tell agents that the list of managers has changed."""
        self._membership.on_members_changed()
        if self._loops is not None:
            self._loops.dispatcher.managers_changed()

    def on_removed(self) -> None:
        """Tell the node that this manager is no longer a member of the Raft group."""
        if self._owner is not None:
            self._owner.on_removed()

    def create_loops(self, leadership: Leadership) -> LeaderLoops:
        """Create the control loops of this new leader."""
        return leader_loops(
            leadership,
            Dispatcher(leadership, self._config.name, self._weighted_managers),
            CertificateAuthority(leadership, self._revoked, self.external_cas),
            self._membership,
        )

    def _start_loops(self) -> None:
        entropy = self._entropy.fork(f"leader/{self._epoch}")
        leadership = Leadership(
            self.store,
            self._out,
            entropy,
            self._epoch,
            self._rules,
            led_before=self._leadership_count,
            long_timer_speedup=self._config.long_timer_speedup,
        )
        self._leadership_count += 1
        self._loops = loops = self.create_loops(leadership)
        self._loops_by_owner = {loop.owner: loop for loop in loops.in_order}
        for loop in loops.in_order:
            self.store.watch(loop)
        for loop in loops.in_order:
            loop.start()
        if self._owner is not None:
            self._owner.on_loops_started()

    def _stop_loops(self) -> None:
        self.external_cas.stop()
        if self._loops is None:
            return
        for loop in self._loops.in_order:
            self.store.unwatch(loop)
            loop.stop()
        self._loops = None
        self._loops_by_owner = {}

    def _weighted_managers(self) -> tuple[tuple[Address, int], ...]:
        return tuple(
            (member.address, MANAGER_WEIGHT) for member in self.replica.consensus.group.in_order()
        )

    # ── messages ─────────────────────────────────────────────────────────────────────────────

    def _on_transport(
        self, source: Address, identity: Identity, message: TransportMessage, frame: bytes
    ) -> None:
        if not self._ignores_peers:
            self.replica.consensus.receive_transport(source, message)

    def _on_agent(
        self, source: Address, identity: Identity, message: FromAgent, frame: bytes
    ) -> None:
        if self._loops is not None:
            self._dispatch_as_leader(Route(source), identity, message)
        elif self.replica.is_leading:
            self._forwarder.refuse(source, message.session_id)  # for the moment until the loops run
        else:
            self._forwarder.to_leader(source, identity, message, frame)

    def _on_joiner(self, source: Address, identity: Identity, message: ToCA, frame: bytes) -> None:
        if self._loops is not None:
            self._dispatch_as_leader(Route(source), identity, message)
        elif self.replica.is_leading:
            self._forwarder.refuse_certificate_request(source, NO_LEADER_TEXT)
        else:
            self._forwarder.forward_to_ca(source, identity, frame)

    def _on_to_leader(
        self, source: Address, identity: Identity, message: ToLeader, frame: bytes
    ) -> None:
        if not self.replica.consensus.group.is_member(source):
            return
        if self._loops is None:
            self._out.send(source, NotLeading(origin=message.origin), Channel.CONTROL)
            return
        try:
            inner = codec.decode(message.frame)
        except RemoteProtocolError as error:
            self._out.observe("net.malformed", source=source, message=error.message)
            return
        kind, route = type(inner), Route(message.origin, source)
        if kind not in _FROM_AGENT and kind not in _TO_CA:
            return
        if identity.cluster_id and not may_send(message.identity, kind, identity.cluster_id):
            return  # the forwarding manager should have refused it
        if message.identity.node_id in self._revoked.ids and kind in _FROM_AGENT:
            self._refuse_removed(route, message.identity, inner)
        else:
            self._dispatch_as_leader(route, message.identity, inner)

    def _dispatch_as_leader(self, route: Route, identity: Identity, message: Message) -> None:
        loops = self._loops
        assert loops is not None
        if type(message) in _TO_CA:
            if loops.authority is not None:
                loops.authority.receive(route, identity, cast("ToCA", message))
        else:
            loops.dispatcher.receive(route, identity, cast("FromAgent", message))

    def _refuse_removed(self, route: Route, identity: Identity, message: Message) -> None:
        """Tell a removed node that it was removed, if the message is from an agent."""
        text = removed_text(identity.node_id)
        self._out.observe("net.refused", source=route.origin, message=text)
        if type(message) in _FROM_AGENT:
            session_id = cast("FromAgent", message).session_id
            refused = SessionRefused(session_id, "permission denied", text)
            send_to_agent(self._out, route, refused, Channel.CONTROL)

    def _on_manager(
        self, source: Address, identity: Identity, message: Message, frame: bytes
    ) -> None:
        """Handle the other messages between managers, and those of future managers."""
        is_member = self.replica.consensus.group.is_member(source)
        match message:
            case FromLeader() if is_member:
                self._forwarder.from_leader(message)
            case ForwardCall() if is_member:
                self._calls.serve(source, message)
            case ForwardedPart():
                self._calls.on_part(source, message)
            case ForwardedResult():
                self._calls.on_result(source, message)
            case ForgetCall():
                self._calls.forget(source, message)
            case NotLeading(origin):
                self._forwarder.on_not_leading(source, origin)
            case JoinRaft():
                self._membership.on_request(source, message)
            case MemberHealthy():
                self._membership.on_probed(source)


_Handler = Callable[[Manager, Address, Identity, Any, bytes], None]
_HANDLERS: Mapping[type, _Handler] = {
    **dict.fromkeys(get_args(TransportMessage), Manager._on_transport),
    **dict.fromkeys(get_args(FromAgent), Manager._on_agent),
    **dict.fromkeys(get_args(ToCA), Manager._on_joiner),
    **dict.fromkeys(get_args(ForwardMessage | JoinRaft | MemberHealthy), Manager._on_manager),
    ToLeader: Manager._on_to_leader,
}
"""The handlers of all messages but Raft's."""
