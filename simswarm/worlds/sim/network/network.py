"""The simulated network: ports, links and streams, and how peers detect a node's crash.

Streams and links are created when first used. A broken stream is gone; the next `Send` opens a new
one. Peers detect a crash as follows:

    process killed    its kernel closes the connections: PeerLost after one latency
    host powered off  nothing: frames wait until their stream times out or the host returns
    host is back      it responds to frames of old streams with a reset: PeerLost

Invariants:
    I1. A peer learns of a killed process only after everything that this process had sent to it.
    I2. Nothing arrives over a link that is cut at that moment.

Frame delivery is implemented in `streams.py`, and link faults in `faults.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import DATAGRAMS, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import sampler
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.connection_pool import ConnectionPool, Record
from simswarm.worlds.sim.network.faults import HEALTHY, LINK_KINDS, NetworkFaults
from simswarm.worlds.sim.network.gossip_connections import GossipConnections
from simswarm.worlds.sim.network.links import LOOPBACK, Link
from simswarm.worlds.sim.network.manager_connection import MANAGER_CHANNELS, ManagerStream
from simswarm.worlds.sim.network.profiles import Profile
from simswarm.worlds.sim.network.streams import (
    Datagrams,
    Flow,
    Port,
    Receiver,
    Stream,
    Tap,
    TcpFlow,
)


class _ConnectionLost(Value, frozen=True):
    """A notification to the node `peer` that its connection with the node `name` has broken."""

    peer: str
    incarnation: int
    name: str
    channel: Channel
    since: int = 0
    """The incarnation of `name` that followed the break; 0 if there is no such node."""


def _get_link_kind(channel: Channel) -> LinkKind:
    return "gossip" if channel in (Channel.GOSSIP, Channel.GOSSIP_STREAM) else "raft"


def _list_incoming_streams(port: Port) -> list[Stream]:
    return [flow for flow in port.incoming.values() if isinstance(flow, Stream)]


class Network:
    """The simulated network between all nodes, with its ports, links and streams."""

    def __init__(
        self,
        env: SimEnvironment,
        entropy: Entropy,
        profile: Profile,
        record: Record,
        *,
        needs_acks: bool = True,
        static_arp: bool = False,
    ) -> None:
        """Create a network without nodes.

        With `needs_acks`, a one-way cut stalls the streams in both directions, as it does in TCP.
        With `static_arp`, the nodes' ARP entries never expire.
        """
        self._static_arp = static_arp
        self._needs_acks = needs_acks
        self._env = env
        self._entropy = entropy
        self._profile = profile
        self.faults = NetworkFaults(self._refresh_all_links)
        self._ports: dict[str, Port] = {}
        self._links: dict[tuple[str, str, str], Link] = {}
        """By source, target and kind."""
        self.manager_connections = ConnectionPool(env, entropy, self._ports, self.link, record)
        self._has_been_slow = False
        """True once any link was slow."""
        self.tap: Tap | None = None
        """Callback that traces every message on streams that are opened after it is set."""

    def attach(self, name: str, zone: str, receiver: Receiver) -> Port:
        """Create the network port of a new node. The port is down until the node boots."""
        assert name not in self._ports, "a node can be attached only once"
        port = Port(name, len(self._ports), zone, receiver)
        self._ports[name] = port
        return port

    def send(self, source: Port, target: str, channel: Channel, frame: bytes) -> None:
        """Send a frame from a running node."""
        if channel is Channel.CONSENSUS and source.list_raft_members:
            self.manager_connections.follow_membership(source)
        flow = source.outgoing[channel].get(target)
        if flow is None:
            flow = self._open_flow(source, target, channel)
            if flow is None:
                return
        queue = source.queue_for_peer if self._has_been_slow else None
        if queue is None or not isinstance(flow, Stream) or not queue(flow, frame):
            flow.send(frame)

    def stream(self, source: Port, target: str, channel: Channel) -> Stream:
        """Return the stream to an existing node, and open it if necessary."""
        flow = source.outgoing[channel].get(target) or self._open_flow(source, target, channel)
        assert isinstance(flow, Stream), "expected the channel of an ordered stream"
        return flow

    def _open_flow(self, source: Port, name: str, channel: Channel) -> Flow | None:
        target = self._ports.get(name)
        if target is None:
            if channel not in DATAGRAMS:
                # As for a name without an address: the resolver reports it after a round trip.
                delay = 2 * sampler(self._profile.link.latency).minimum
                lost = _ConnectionLost(source.name, source.incarnation, name, channel)
                self._env.call_in(delay, self._on_connection_lost, lost)
            return None
        flow: Flow
        if channel in DATAGRAMS:
            flow = Datagrams(self._env, source, target, channel, self.tap)
            flow.generation = self.link(source, target, _get_link_kind(channel)).generation
        else:
            if channel is Channel.GOSSIP_STREAM:
                flow = GossipConnections(self._env, source, target, self.tap)
            elif channel in MANAGER_CHANNELS and source.list_raft_members:
                connection = self.manager_connections.connect(source, target)
                flow = ManagerStream(self._env, connection, channel, self.tap)
            else:
                incarnation = source.get_peer_incarnation(target, channel)
                flow = Stream(self._env, source, target, channel, self.tap, incarnation)
            flow.back = self.link(target, source, _get_link_kind(channel))
            target.incoming[source.name, channel] = flow
        flow.link = self.link(source, target, _get_link_kind(channel))
        source.outgoing[channel][name] = flow
        return flow

    def link(self, source: Port, target: Port, kind: LinkKind = "raft") -> Link:
        """Return the link from one node to another.

        Each kind has its own random stream, so that one never changes what happens to the
        messages of another.
        """
        key = (source.name, target.name, kind)
        link = self._links.get(key)
        if link is None:
            link = self._links[key] = Link(source.name, target.name, self._entropy, kind)
            self._refresh_link(link)
        return link

    def _refresh_link(self, link: Link) -> None:
        """Apply the current profile and the active faults to a link."""
        if link.source == link.target:
            link.configure(LOOPBACK, HEALTHY)
            return
        profile = self._profile
        link_profile = profile.link
        is_routed = profile.link.routed
        if profile.between_zones is not None:
            zones = (self._ports[link.source].zone, self._ports[link.target].zone)
            if all(zones) and zones[0] != zones[1]:
                link_profile = profile.between_zones
                is_routed = True
        condition = self.faults.condition(link.source, link.target, link.kind)
        link.configure(link_profile, condition)
        link.stalls_streams = link.cut or (
            self._needs_acks and self.faults.condition(link.target, link.source, link.kind).cut
        )
        self._has_been_slow |= link.is_slow
        link.uses_arp = not (is_routed or self._static_arp)
        is_silent = link.cut and link.uses_arp and self._is_all_traffic_blocked(link)
        link.set_silent(self._env.now, is_silent=is_silent)

    def _is_all_traffic_blocked(self, link: Link) -> bool:
        """Return True if all traffic between the link's nodes is cut, not only certain ports.

        The difference matters because a firewall rule for a port doesn't block ARP.
        """
        others = (kind for kind in LINK_KINDS if kind != link.kind)
        return all(self.faults.condition(link.source, link.target, kind).cut for kind in others)

    # ── nodes come and go ────────────────────────────────────────────────────────────────────

    def on_node_booted(self, port: Port) -> None:
        """Mark a node as reachable after a boot. Its connections from before will be reset."""
        port.running = True
        port.chain = port.trust = b""
        port.incarnation += 1
        self.on_reachable(port)

    def on_reachable(self, port: Port) -> None:
        """Let a host's kernel respond again, after a boot or a freeze."""
        port.powered = True
        self.manager_connections.on_paths_changed()
        for stream in list(port.incoming.values()):
            stream.release()

    def delay_session_responses(self, port: Port, lost_at: Instant) -> None:
        """Hold back the managers' responses to an agent that missed a segment of its session."""
        for stream in _list_incoming_streams(port):
            if stream.channel is Channel.CONTROL:
                stream.wait_for_retransmission(lost_at)

    def on_node_crashed(self, port: Port, *, silent: bool) -> None:
        """Mark a node's process as dead. With `silent`, the host has lost power as well."""
        closing = {} if silent else self._list_connections(port)
        was_frozen = not port.powered
        port.running = False
        port.powered = not silent
        port.incarnation += 1
        port.connected.clear()
        for flows in port.outgoing:
            for flow in flows.values():
                if isinstance(flow, TcpFlow):
                    flow.abandon()
            flows.clear()
        self.manager_connections.on_node_crashed(port)
        if was_frozen and not silent:
            self.on_reachable(port)
        for (name, channel), at in closing.items():
            peer = self._ports[name]
            lost = _ConnectionLost(name, peer.incarnation, port.name, channel, port.incarnation)
            self._env.call_at(at, self._on_connection_lost, lost)

    def on_powered_off(self, port: Port) -> None:
        """Silence a host whose process has already ended, or that freezes."""
        port.powered = False
        self.manager_connections.on_paths_changed()

    def _list_connections(self, port: Port) -> dict[tuple[str, Channel], Instant]:
        """List a node's connections: peer, channel, and when a close sent now would arrive.

        A close arrives after everything that is already on the wire.
        """
        closing: dict[tuple[str, Channel], Instant] = {}
        for flows in port.outgoing:
            for flow in flows.values():
                if isinstance(flow, Stream):
                    closing[flow.target.name, flow.channel] = flow.tail
        for stream in _list_incoming_streams(port):
            closing.setdefault((stream.source.name, stream.channel), 0)
        for connection in self.manager_connections:
            if connection.target is port:  # An idle connection has no stream.
                closing.setdefault((connection.source.name, Channel.CONSENSUS), 0)
        arrivals = {}
        for (name, channel), tail in closing.items():
            link = self.link(port, self._ports[name])
            if name != port.name and not link.stalls_streams:
                arrivals[name, channel] = max(tail, self._env.now + link.delay())
        return arrivals

    def _on_connection_lost(self, lost: _ConnectionLost) -> None:
        """Notify a peer that its connection with a node was closed."""
        peer = self._ports[lost.peer]
        gone = self._ports.get(lost.name)
        if peer.incarnation != lost.incarnation or not peer.running:
            return
        if gone is not None:
            if self.link(gone, peer).stalls_streams:
                return
            if peer.reported_gone.get((lost.name, lost.channel), 0) >= lost.since:
                return  # A reset has already notified the peer.
            peer.forget_stale_connection(gone, lost.channel)
            flow = peer.outgoing[lost.channel].get(lost.name)
            if isinstance(flow, Stream) and flow.incarnation != gone.incarnation:
                flow.close()
            if lost.channel is Channel.CONSENSUS:
                self.manager_connections.on_closed_by_peer(peer, gone)
        peer.receiver.on_stream_lost(lost.name, lost.channel)

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def reset(self, first: str, second: str, *, half_open: bool) -> int:
        """Reset the connections between two nodes, and return their number.

        Both ends notice the reset immediately. With `half_open`, only `second` loses the
        connections, and `first` notices when it next sends.
        """
        count = 0
        ends = ((first, second),) if half_open else ((first, second), (second, first))
        for source, target in ends:
            for stream in _list_incoming_streams(self._ports[target]):
                if stream.source.name == source:
                    count += stream.reset(half_open=half_open)
        return count

    def backlog(self) -> Duration:
        """Return the time until all in-flight control-plane frames arrive or are retransmitted."""
        streams = (
            stream for port in self._ports.values() for stream in _list_incoming_streams(port)
        )
        ends = [max(stream.tail, stream.resent_at) for stream in streams]
        ends += [
            connection.timer_due for connection in self.manager_connections if connection.is_delayed
        ]
        return max(0, max(ends, default=0) - self._env.now)

    def drop_datagrams(self) -> None:
        """Drop all datagrams in flight. Later datagrams use new flows."""
        for link in self._links.values():
            link.generation += 1
        for port in self._ports.values():
            for channel in DATAGRAMS:
                port.outgoing[channel].clear()

    def use(self, profile: Profile) -> None:
        """Use another profile of latencies and losses from now on."""
        self._profile = profile
        self._refresh_all_links()

    def _refresh_all_links(self) -> None:
        for link in self._links.values():
            self._refresh_link(link)
        self.manager_connections.on_paths_changed()
        for port in self._ports.values():
            for stream in list(port.incoming.values()):
                stream.release()
