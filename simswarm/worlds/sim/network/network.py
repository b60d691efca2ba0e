"""The network of one world: ports, links and streams, and what peers notice of a crash.

Streams and links are created when first used. A broken stream is gone; the next `Send` opens a new
one. Peers notice the end of a node as follows:

    process killed    its kernel closes the connections: PeerLost after one latency
    host powered off  nothing: frames wait until their stream times out or the host returns
    host is back      it answers frames of old streams with a reset: PeerLost

Invariants:
    I1. A peer learns of a killed process only after everything that this process had sent to it.
    I2. Nothing arrives over a link that is cut at that moment.

Not here: the transport of a frame (`streams.py`), link faults (`faults.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.effects import DATAGRAMS, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import sampler
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.faults import HEALTHY, LINK_KINDS, LinkKind, NetworkFaults
from simswarm.worlds.sim.network.links import LOOPBACK, Link
from simswarm.worlds.sim.network.profiles import Profile
from simswarm.worlds.sim.network.streams import Datagrams, Port, Receiver, Stream, Tap


class _Lost(Value, frozen=True):
    """A notice for `peer` that its stream to or from `name` broke."""

    peer: str
    incarnation: int
    name: str
    channel: Channel
    since: int = 0
    """The incarnation of `name` that followed the break; 0 if there is no such node."""


def _kind(channel: Channel) -> LinkKind:
    return "gossip" if channel >= Channel.GOSSIP else "raft"


class Network:
    """All ports, links and streams."""

    def __init__(self, env: SimEnvironment, entropy: Entropy, profile: Profile) -> None:
        self._env = env
        self._entropy = entropy
        self._profile = profile
        self.faults = NetworkFaults(self._refresh_all)
        self._ports: dict[str, Port] = {}
        self._links: dict[tuple[str, str, str], Link] = {}
        """By source, target and kind."""
        self._has_been_slow = False
        """True once any link was slow."""
        self.tap: Tap | None = None
        """Sees every message of streams that are opened from now on."""

    def attach(self, name: str, zone: str, receiver: Receiver) -> Port:
        """Create the port of a new node; it is down until `booted`."""
        assert name not in self._ports, "a node is attached once"
        port = Port(name, len(self._ports), zone, receiver)
        self._ports[name] = port
        return port

    def send(self, source: Port, target: str, channel: Channel, frame: bytes) -> None:
        """Send a frame from a running node."""
        flow = source.outgoing[channel].get(target)
        if flow is None:
            flow = self._open(source, target, channel)
            if flow is None:
                return
        queue = source.queue_for_peer if self._has_been_slow else None
        if queue is None or not isinstance(flow, Stream) or not queue(flow, frame):
            flow.send(frame)

    def stream(self, source: Port, target: str, channel: Channel) -> Stream:
        """Return the stream to a node that exists; open it if need be."""
        flow = source.outgoing[channel].get(target) or self._open(source, target, channel)
        assert isinstance(flow, Stream), "the channel has streams"
        return flow

    def _open(self, source: Port, name: str, channel: Channel) -> Stream | Datagrams | None:
        target = self._ports.get(name)
        if target is None:
            if channel not in DATAGRAMS:
                # As for a name without an address: the resolver reports it after a round trip.
                delay = 2 * sampler(self._profile.link.latency).minimum
                lost = _Lost(source.name, source.incarnation, name, channel)
                self._env.call_in(delay, self._on_lost, lost)
            return None
        flow: Stream | Datagrams
        if channel in DATAGRAMS:
            flow = Datagrams(self._env, source, target, channel, self.tap)
            flow.generation = self.link(source, target, _kind(channel)).generation
        else:
            flow = Stream(self._env, source, target, channel, self.tap)
            flow.back = self.link(target, source, _kind(channel))
            target.incoming[source.name, channel] = flow
        flow.link = self.link(source, target, _kind(channel))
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
            self._refresh(link)
        return link

    def _refresh(self, link: Link) -> None:
        """Apply the profile and the faults in force to a link."""
        if link.source == link.target:
            link.configure(LOOPBACK, HEALTHY)
            return
        profile = self._profile
        link_profile, is_routed = profile.link, profile.link.routed
        if profile.between_zones is not None:
            zones = (self._ports[link.source].zone, self._ports[link.target].zone)
            if all(zones) and zones[0] != zones[1]:
                link_profile, is_routed = profile.between_zones, True
        condition = self.faults.condition(link.source, link.target, link.kind)
        link.configure(link_profile, condition)
        self._has_been_slow |= link.is_slow
        is_silent = link.cut and not is_routed and self._cuts_all_kinds(link)
        link.set_silent(self._env.now, is_silent=is_silent)

    def _cuts_all_kinds(self, link: Link) -> bool:
        """True if nothing passes; a firewall that blocks some ports lets ARP pass."""
        others = (kind for kind in LINK_KINDS if kind != link.kind)
        return all(self.faults.condition(link.source, link.target, kind).cut for kind in others)

    # ── nodes come and go ────────────────────────────────────────────────────────────────────

    def booted(self, port: Port) -> None:
        """Mark a process as running: it can be reached, and old streams to it will be reset."""
        port.running = port.powered = True
        port.chain = port.trust = b""
        port.incarnation += 1
        for stream in list(port.incoming.values()):
            stream.release()

    def crashed(self, port: Port, *, silent: bool) -> None:
        """Mark a process as gone; with `silent`, its whole host."""
        closing = {} if silent else self._connections(port)
        port.running = False
        port.powered = not silent
        port.incarnation += 1
        port.connected.clear()
        for flows in port.outgoing:
            for flow in flows.values():
                if isinstance(flow, Stream):
                    flow.abandon()
            flows.clear()
        for (name, channel), at in closing.items():
            peer = self._ports[name]
            lost = _Lost(name, peer.incarnation, port.name, channel, port.incarnation)
            self._env.call_at(at, self._on_lost, lost)

    def _connections(self, port: Port) -> dict[tuple[str, Channel], Instant]:
        """Return a node's connected peers and channels, with the arrival time of a close sent now.

        A close arrives after everything that is already on the wire.
        """
        closing: dict[tuple[str, Channel], Instant] = {}
        for flows in port.outgoing:
            for flow in flows.values():
                if isinstance(flow, Stream):
                    closing[flow.target.name, flow.channel] = flow.tail
        for stream in port.incoming.values():
            closing.setdefault((stream.source.name, stream.channel), 0)
        return {
            (name, channel): max(tail, self._env.now + link.delay())
            for (name, channel), tail in closing.items()
            if name != port.name
            if not (link := self.link(port, self._ports[name], _kind(channel))).cut
        }

    def _on_lost(self, lost: _Lost) -> None:
        """Tell a peer that its connection with a node was closed."""
        peer = self._ports[lost.peer]
        gone = self._ports.get(lost.name)
        if peer.incarnation != lost.incarnation or not peer.running:
            return
        if gone is not None:
            if self.link(gone, peer, _kind(lost.channel)).cut:
                return
            if peer.reported_gone.get((lost.name, lost.channel), 0) >= lost.since:
                return  # A reset has told it before.
            peer.disconnected(gone, lost.channel)
            flow = peer.outgoing[lost.channel].get(lost.name)
            if isinstance(flow, Stream) and flow.incarnation != gone.incarnation:
                flow.close()
        peer.receiver.lost(lost.name, lost.channel)

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def reset(self, one: str, other: str, *, half_open: bool) -> int:
        """Break the connections between two nodes; returns their number.

        Both ends notice it at once. With `half_open` only `other` has lost them, and `one` notices
        when it sends.
        """
        count = 0
        ends = ((one, other),) if half_open else ((one, other), (other, one))
        for source, target in ends:
            for stream in list(self._ports[target].incoming.values()):
                if stream.source.name == source:
                    count += stream.reset(half_open=half_open)
        return count

    def backlog(self) -> Duration:
        """Return the time until the frames that are under way, except gossip's, have arrived or
        are sent again."""
        streams = (one for port in self._ports.values() for one in port.incoming.values())
        ends = (max(one.tail, one.resent_at) for one in streams if _kind(one.channel) == "raft")
        return max(0, max(ends, default=0) - self._env.now)

    def drop_datagrams(self) -> None:
        """Lose all datagrams that are under way; later ones travel in new flows."""
        for link in self._links.values():
            link.generation += 1
        for port in self._ports.values():
            for channel in DATAGRAMS:
                port.outgoing[channel].clear()

    def use(self, profile: Profile) -> None:
        """Use another profile of latencies and losses from now on."""
        self._profile = profile
        self._refresh_all()

    def _refresh_all(self) -> None:
        for link in self._links.values():
            self._refresh(link)
        for port in self._ports.values():
            for stream in list(port.incoming.values()):
                stream.release()
