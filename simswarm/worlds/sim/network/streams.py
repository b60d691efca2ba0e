"""Transport of frames between nodes: TCP-like streams, and datagrams.

    send ─> [held: link cut, or host silent] ─> on the wire ─> arrival ─> the target's inbox
               └─ too long ─> PeerLost at the sender            └─ no process ─> PeerLost

A stream is FIFO per (source, target, channel). Frames that a lossy link loses are sent again after
the retransmission timeout (RTO), which doubles each time; later frames wait behind them. On a cut
link, or towards a host without power, frames are held. If the path opens again, they leave at TCP's
next retransmission; if the oldest frame waits longer than the channel's timeout, the stream breaks.
Streams of the channel CALLS don't break: gRPC gives up a call at its deadline and leaves the
connection to TCP, which keeps it for a quarter of an hour. A frame that is too large for its link
(a path that swallows large packets) blocks its stream in the same way. A link with `hold` is
different: nobody notices anything, and everything arrives late.

A connection that isn't open yet has other timers. Its SYN is repeated after 1, 2, 3, 4, 5, 7 … s,
until the channel's timeout. During a long cut on one LAN the kernel also forgets the target's
address. It then asks for it each second (ARP), and the SYN leaves with the answer.

A host answers with a reset if the process that the stream was opened to no longer runs. The first
frame of a channel uses the existing connection between the two nodes, so it is reset, too, if the
other node has rebooted since.

Sessions and calls are answered on the connection on which they arrived. So the first frame from a
new process closes the CONTROL and HEARTBEAT streams to its predecessor, and an answer never waits
behind frames for that one. Raft's messages use the sender's own connection, which is reset.

Invariants:
    I1. Frames of one stream arrive in the order sent, each at most once, none after it broke.
    I2. At most `STREAM_QUEUE_LIMIT` frames of a stream are under way or unread; one more breaks it.
    I3. A sender is told exactly once that a stream broke, and never within `send`.
    I4. Datagrams may be lost, duplicated and reordered, and the sender isn't told.

Source: RTO: RFC 6298 and Linux (TCP_RTO_MIN 200 ms, doubled up to 120 s). Timeouts: swarmkit's
deadlines for the calls that each channel carries, because it never waits for TCP's own.
Simplified: on an open path, opening a connection takes no time. Without an answer to ARP an attempt
lasts until its timeout, where Linux fails it after 3 s. Acknowledgements are not modelled, so a
one-way cut doesn't affect the other direction (see `docs/model-card.md`).
Not here: which links are cut (`faults.py`), the opening of streams (`network.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Protocol

from simswarm.swarm.base.effects import DATAGRAMS, STREAM_QUEUE_LIMIT, Channel
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.model.defaults import SEND_TIMEOUT
from simswarm.swarm.pki.verify import NOT_VERIFIED
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.links import Link

RTO: Duration = 200 * MILLISECOND
"""Initial retransmission timeout. Source: Linux TCP_RTO_MIN."""
RTO_MAX: Duration = 120 * SECOND
"""Source: Linux TCP_RTO_MAX."""
SYN_TIMEOUT: Duration = SECOND
"""Time after which an unanswered SYN is sent again. Source: Linux TCP_TIMEOUT_INIT."""
SYN_LINEAR_TIMEOUTS = 5
"""Number of these timeouts before they begin to double. Source: Linux since 6.5, the first and
net.ipv4.tcp_syn_linear_timeouts more.
"""
STREAM_TIMEOUT: dict[Channel, Duration] = {
    Channel.CONSENSUS: SEND_TIMEOUT,
    Channel.HEARTBEAT: 5 * SECOND,  # agent/session.go: dispatcherRPCTimeout
    Channel.CONTROL: 5 * SECOND,  # agent/session.go: dispatcherRPCTimeout
    Channel.BULK: SEND_TIMEOUT,
    Channel.CALLS: 20 * SECOND,  # moby daemon/cluster/cluster.go: swarmRequestTimeout
    Channel.GOSSIP_STREAM: 10 * SECOND,  # memberlist config.go: TCPTimeout
}
"""Time that a frame may wait on a cut link before its stream breaks; on CALLS, before the frame
is dropped. Source: swarmkit.
"""
DATAGRAM_QUEUE_LIMIT = 512
"""Maximum number of unread datagrams at a node; further ones are dropped. Source: about 212 kB
of socket buffer (Linux net.core.rmem_default) with packets of some 400 B.
"""
DATAGRAM_BACKLOG: Duration = 100 * MILLISECOND
"""A throttled link drops datagrams that would have to wait longer than this."""
_GOSSIP = (Channel.GOSSIP, Channel.GOSSIP_STREAM)
_SESSION = (Channel.CONTROL, Channel.HEARTBEAT)
"""Channels of the connection that an agent opens for a session and closes when a call on it
times out. All but gossip share the connection that swarmkit's raft keeps to each member, which only
TCP ends. Source: swarmkit agent/session.go, manager/state/raft/transport.
"""
_UNOPENED = -1
_RESET = -2
_FORGOTTEN = -3
"""Special values for the incarnation of a target: not reached yet; a reset is on its way back;
the target has lost the connection.
"""


class Receiver(Protocol):
    """The receiving node at the end of a stream."""

    def deliver(self, flow: Stream | Datagrams, frame: bytes) -> None:
        """Take a frame that has arrived. Call `flow.consumed()` once it is read."""
        ...

    def lost(self, target: str, channel: Channel) -> None:
        """Called when a stream to or from a peer broke."""
        ...


Tap = Callable[[str, "Stream | Datagrams", bytes, str], None]
"""Records the kind of a trace record, where it happened, the frame, and why it was dropped."""


class Port:
    """The port that connects a node to the network."""

    def __init__(self, name: str, index: int, zone: str, receiver: Receiver) -> None:
        self.name = name
        self.index = index
        self.zone = zone
        self.receiver = receiver
        self.chain = b""
        """The certificate chain that the node presents."""
        self.trust = b""
        """The root certificates that the node trusts."""
        self.incarnation = 0
        """Changes with every boot and crash."""
        self.running = False
        """A process runs; it may be paused, but its kernel still receives."""
        self.powered = False
        """The host has power, so its kernel answers even if no process runs."""
        self.queue_for_peer: Callable[[Stream, bytes], bool] | None = None
        """Takes the frames that must wait on a slow link (`raft_transport.py`)."""
        self.outgoing: list[dict[str, Stream | Datagrams]] = [{} for _ in Channel]
        """By channel and target."""
        self.incoming: dict[tuple[str, int], Stream] = {}
        """By source and channel."""
        self.reported_gone: dict[tuple[str, int], int] = {}
        """By peer and channel: the incarnation that a reset has reported as gone."""
        self.connected: dict[tuple[str, int], int] = {}
        """The incarnation at the other end of each connection, by target and `_connection`. Streams
        that open later use the same connection.
        """

    def connected_to(self, target: Port, channel: Channel) -> int:
        """Return the incarnation at the other end of a channel's connection.

        Opens the connection if there is none and a process answers.
        """
        key = target.name, _connection(channel)
        if key not in self.connected and target.running:
            self.connected[key] = target.incarnation
        return self.connected.get(key, _UNOPENED)

    def disconnected(self, target: Port, channel: Channel) -> None:
        """Forget the connection of a channel to an earlier process of `target`."""
        key = target.name, _connection(channel)
        if self.connected.get(key) != target.incarnation:
            self.connected.pop(key, None)


def _connection(channel: Channel) -> int:
    """Return which of the connections between two nodes a channel uses."""
    return 1 if channel in _SESSION else 2 if channel in _GOSSIP else 0


def retransmission(lost: Instant, now: Instant) -> Instant:
    """Return when TCP next sends a frame again that was first lost at `lost`."""
    at, timeout = lost, RTO
    while at <= now:
        at += timeout
        timeout = min(2 * timeout, RTO_MAX)
    return at


def syn_retransmission(lost: Instant, now: Instant) -> Instant:
    """Return when TCP next repeats a SYN that was first lost at `lost`."""
    at, timeout = lost, SYN_TIMEOUT
    while at <= now:
        if at - lost >= SYN_LINEAR_TIMEOUTS * SYN_TIMEOUT:
            timeout = min(2 * timeout, RTO_MAX)
        at += timeout
    return at


class Stream:
    """An ordered stream of frames from one node to another on one channel."""

    def __init__(
        self, env: SimEnvironment, source: Port, target: Port, channel: Channel, tap: Tap | None
    ) -> None:
        self._env = env
        self._tap = tap
        self._arrive = self._on_arrival
        self.source = source
        self.target = target
        self.channel = channel
        self.verified_peer = NOT_VERIFIED
        """The sender's identity, as last verified by the receiver."""
        self.link: Link
        """From source to target."""
        self.back: Link
        """The reverse direction, for resets."""
        self.broken = False
        self.queued = 0
        """Frames that were sent but not yet read."""
        self.tail: Instant = 0
        """Arrival time of the last frame on the wire."""
        self.resent_at: Instant = 0
        """The time at which held frames are, or last were, sent again."""
        self.incarnation = source.connected_to(target, channel)
        """The process at the other end; frames for another one are answered with a reset."""
        self._source_incarnation = source.incarnation
        self._heard = False
        """A frame has arrived on this stream."""
        self._free: Instant = 0
        self._timeout = STREAM_TIMEOUT[channel]
        self._held: deque[bytes] = deque()
        self._held_since: Instant = 0
        self._returned = 0

    def send(self, frame: bytes) -> None:
        """Send a frame behind all others."""
        self.queued += 1
        if self._tap is not None:
            self._tap("net.sent", self, frame, "")
        if self.queued > STREAM_QUEUE_LIMIT:
            self._overflow(frame)
            return
        if self._held or self.link.cut:
            self._hold(frame)
        else:
            self._transmit(frame)

    def discard(self, frame: bytes, why: str) -> None:
        """Record a frame that its sender gives up instead of sending it."""
        if self._tap is not None:
            self._tap("net.sent", self, frame, "")
        self._drop(frame, why)

    def _transmit(self, frame: bytes) -> None:
        env, link = self._env, self.link
        now = env.now
        if link.plain:
            at = now + link.delay()
        elif link.holds:
            link.hold(self, frame)
            return
        elif link.selective and self._is_refused(frame):
            return
        elif self.channel in _GOSSIP and link.time_to_send(len(frame)) > self._timeout:
            self._drop(frame, "too late")  # The receiver's deadline ends the exchange.
            self.consumed()
            return
        else:
            delay = self._delay()
            if delay > self._timeout:
                self._hold(frame)
                return
            self._free = link.leaves(len(frame), now, self._free)
            at = self._free + delay
        self.tail = max(at, self.tail)
        env.call_at(self.tail, self._arrive, frame)

    def _delay(self) -> Duration:
        """Return how long a frame takes on a link with losses or reordering."""
        link = self.link
        latency = link.delay()
        delay = latency + link.out_of_order()
        timeout = RTO + 2 * latency
        while link.loss and delay <= self._timeout and link.loses():
            delay += timeout
            timeout = min(2 * timeout, RTO_MAX)
        return delay

    def _on_arrival(self, frame: bytes) -> None:
        if self.broken:
            self._drop(frame, "stream broke")
        elif self.link.cut or self.target.incarnation != self.incarnation:
            self._on_undeliverable(frame)
        elif not self._heard:
            self._heard = True
            self._close_outdated_streams()
            self._on_arrival(frame)  # The target may have stopped by itself in the meantime.
        else:
            if self._tap is not None:
                self._tap("net.delivered", self, frame, "")
            self.target.receiver.deliver(self, frame)

    def _close_outdated_streams(self) -> None:
        """Close the streams in the other direction that lead to an earlier process of the source.

        Frames that were waiting for the source to boot are sent at once.
        """
        source, target = self.source, self.target
        if source.incarnation != self._source_incarnation:
            return  # The source has crashed since.
        if self.channel is Channel.GOSSIP_STREAM:
            # The answer uses the source's connection, so it must not wait behind an earlier SYN.
            back = target.outgoing[self.channel].get(source.name)
            if isinstance(back, Stream) and back.incarnation != source.incarnation:
                back._on_retransmission(back._held_since)
        if self.channel in _GOSSIP:
            return  # Nothing is known of the source's other connections.
        for channel in _SESSION:
            target.disconnected(source, channel)
            flow = target.outgoing[channel].get(source.name)
            if not isinstance(flow, Stream) or flow.incarnation == source.incarnation:
                continue
            if flow.incarnation == _UNOPENED:
                flow._on_retransmission(flow._held_since)
            else:
                target.reported_gone[source.name, channel] = source.incarnation
                flow.close()
                flow._report_lost(None)

    def _on_undeliverable(self, frame: bytes) -> None:
        """Handle a frame that finds the link cut, or another process than it was sent to."""
        target = self.target
        if self.source.incarnation != self._source_incarnation:
            self._drop(frame, "sender crashed")  # Nobody sends it again.
        elif self.link.cut:
            self._take_back(frame)
        elif not target.running and not target.powered:
            self._take_back(frame)  # There is no answer, so it is sent again and again.
        elif self.incarnation == _RESET:
            self._drop(frame, "stream reset")
        elif target.running and self.channel is Channel.GOSSIP_STREAM:
            self.incarnation = target.incarnation  # Gossip opens a connection for each exchange.
            self._on_arrival(frame)
        elif target.running and self.incarnation == _UNOPENED:
            self.incarnation = self.source.connected_to(target, self.channel)
            self._on_arrival(frame)
        elif self.back.cut:
            self._take_back(frame)
        else:
            self._drop(frame, "refused")
            self.incarnation = _RESET
            self._env.call_in(self.back.delay(), self._on_reset, None)

    def _on_reset(self, _: None) -> None:
        if not self.broken:
            self.source.reported_gone[self.target.name, self.channel] = self.target.incarnation
            self.source.disconnected(self.target, self.channel)
            self.close()
            self._report_lost(None)

    def _is_refused(self, frame: bytes) -> bool:
        """Drop a frame of a filtered kind, or hold one that is too large; False if neither."""
        if self.link.drops(frame):
            self._drop(frame, "filtered")
            self.consumed()
            return True
        if self.link.is_too_large(frame):
            self._hold(frame)
            return True
        return False

    def reset(self, *, half_open: bool) -> bool:
        """Break the connection; returns whether there was one.

        Frames under way are lost, and the source notices it at once. With `half_open` only the
        target loses the connection, and answers the next frame with a reset. A stream that isn't
        open yet can break, but can't be half open.
        """
        if self.broken or (half_open and self.incarnation < 0):
            return False
        if half_open:
            self.incarnation = _FORGOTTEN
            return True
        self.source.disconnected(self.target, self.channel)
        self.close()
        self._env.call_in(0, self._report_lost, None)
        return True

    def released(self, frame: bytes) -> None:
        """Send a frame that the link had held back, before those that were sent after it."""
        if self.broken:
            self._drop(frame, "stream broke")
        elif self.source.incarnation != self._source_incarnation:
            self._drop(frame, "sender crashed")
        elif self.link.cut:
            self._take_back(frame)
        else:
            self._transmit(frame)

    # ── held frames ──────────────────────────────────────────────────────────────────────────

    def _hold(self, frame: bytes) -> None:
        """Hold a frame until the path opens."""
        self._begin_holding(frame)
        self._held.append(frame)

    def _take_back(self, frame: bytes) -> None:
        """Hold a frame that was on the wire, before those that were sent after it."""
        self._begin_holding(frame)
        self._held.insert(self._returned, frame)
        self._returned += 1

    def _begin_holding(self, frame: bytes) -> None:
        if self.channel is Channel.CALLS:
            self._env.call_in(self._timeout, self._on_expiry, frame)
        if self._held:
            return
        self._held_since = self._env.now
        self._returned = 0
        if self.channel is not Channel.CALLS:
            self._env.call_in(self._timeout, self._on_timeout, self._held_since)

    def _on_expiry(self, frame: bytes) -> None:
        if frame in self._held:
            self._held.remove(frame)
            self._returned = max(0, self._returned - 1)
            self._drop(frame, "too late")
            self.consumed()

    def _on_timeout(self, since: Instant) -> None:
        if self._held and self._held_since == since and not self.broken:
            if self.channel in _SESSION:
                self.source.disconnected(self.target, self.channel)
            self.close()
            self._report_lost(None)

    def release(self) -> None:
        """Send the held frames at TCP's next retransmission, if the path is open now."""
        if not self._held or self.link.cut or not (self.target.running or self.target.powered):
            return
        now = self._env.now
        if not self._is_opening():
            at = retransmission(self._held_since, now)
        elif self.link.arp_answered > now:
            at = self.link.arp_answered
        else:
            at = syn_retransmission(self._held_since, now)
        self.resent_at = at
        self._env.call_at(at, self._on_retransmission, self._held_since)

    def _is_opening(self) -> bool:
        """True if the held frames wait for a new connection.

        Gossip opens one for each exchange, an agent for each session, and everyone to a node whose
        process it has lost.
        """
        if self.channel is Channel.GOSSIP_STREAM or self.incarnation == _UNOPENED:
            return True
        return self.channel is Channel.CONTROL and not self._heard

    def _on_retransmission(self, since: Instant) -> None:
        if self.broken or not self._held or self._held_since != since or self.link.cut:
            return
        waiting, self._held = self._held, deque()
        for frame in waiting:
            if self._held:
                self._held.append(frame)  # A frame was held again: the later ones stay behind it.
            else:
                self._transmit(frame)

    # ── the end of a stream, and its limit ───────────────────────────────────────────────────

    def close(self) -> None:
        """Break the stream: frames under way are lost, and a later `Send` opens a new stream."""
        self.broken = True
        for frame in self._held:
            self._drop(frame, "stream broke")
        self._held.clear()
        name, channel = self.target.name, self.channel
        if self.source.outgoing[channel].get(name) is self:
            del self.source.outgoing[channel][name]
        if self.target.incoming.get((self.source.name, channel)) is self:
            del self.target.incoming[self.source.name, channel]

    def abandon(self) -> None:
        """End the stream after its source crashed: held frames are lost, others may arrive."""
        for frame in self._held:
            self._drop(frame, "sender crashed")
        self._held.clear()
        if self.target.incoming.get((self.source.name, self.channel)) is self:
            del self.target.incoming[self.source.name, self.channel]

    def _report_lost(self, _: None) -> None:
        source = self.source
        if source.running and source.incarnation == self._source_incarnation:
            source.receiver.lost(self.target.name, self.channel)

    def _overflow(self, frame: bytes) -> None:
        self._drop(frame, "queue full")
        self.close()
        self._env.call_in(0, self._report_lost, None)
        at = max(self.tail, self._env.now + self.link.delay())
        self._env.call_at(at, self._on_end, self.target.incarnation)

    def _on_end(self, incarnation: int) -> None:
        """Tell the target that the connection was closed."""
        if self.target.incarnation == incarnation and self.target.running and not self.link.cut:
            self.target.receiver.lost(self.source.name, self.channel)

    def consumed(self) -> None:
        """Note that a frame has left the queue: it was read or dropped."""
        self.queued -= 1

    def _drop(self, frame: bytes, why: str) -> None:
        if self._tap is not None:
            self._tap("net.dropped", self, frame, why)


class Datagrams:
    """Datagrams from one node to another; they may be lost, duplicated and reordered."""

    def __init__(
        self, env: SimEnvironment, source: Port, target: Port, channel: Channel, tap: Tap | None
    ) -> None:
        self._env = env
        self._tap = tap
        self._arrive = self._on_arrival
        self._free: Instant = 0
        self.source = source
        self.target = target
        self.channel = channel
        self.verified_peer = NOT_VERIFIED
        """The sender's identity, as last verified by the receiver."""
        self.link: Link
        self.generation = 0
        """The generation of its link at the time when it was opened."""
        self.queued = 0
        """Datagrams that have arrived but weren't read yet."""

    def send(self, frame: bytes) -> None:
        """Send a frame, without any notice if it is lost."""
        link = self.link
        if self._tap is not None:
            self._tap("net.sent", self, frame, "")
        if link.cut:
            self._drop(frame, "link cut")
        elif link.plain:
            self._env.call_in(link.delay(), self._arrive, frame)
        elif link.holds:
            link.hold(self, frame)
        elif link.selective and link.drops(frame):
            self._drop(frame, "filtered")
        elif link.selective and link.is_too_large(frame):
            self._drop(frame, "too large")
        elif link.loss and link.loses():
            self._drop(frame, "lost")
        else:
            self._transmit(frame)

    def released(self, frame: bytes) -> None:
        """Send a frame that the link had held back."""
        if self.link.cut:
            self._drop(frame, "link cut")
        else:
            self._transmit(frame)

    def _transmit(self, frame: bytes) -> None:
        link, now = self.link, self._env.now
        free = link.leaves(len(frame), now, self._free)
        if free - now > DATAGRAM_BACKLOG:
            self._drop(frame, "throttled")
            return
        self._free = free
        copies = 2 if link.duplicate and link.draws.happens(link.duplicate) else 1
        for _ in range(copies):
            delay = free - now + link.delay() + link.out_of_order()
            self._env.call_in(delay, self._arrive, frame)

    def _on_arrival(self, frame: bytes) -> None:
        if self.link.cut:
            self._drop(frame, "link cut")
        elif self.generation != self.link.generation:
            self._drop(frame, "lost")
        elif not self.target.running:
            self._drop(frame, "nobody there")
        elif self.queued >= DATAGRAM_QUEUE_LIMIT:
            self._drop(frame, "buffer full")
        else:
            self.queued += 1
            if self._tap is not None:
                self._tap("net.delivered", self, frame, "")
            self.target.receiver.deliver(self, frame)

    def consumed(self) -> None:
        """Note that a frame has left the queue: it was read or dropped."""
        self.queued -= 1

    def _drop(self, frame: bytes, why: str) -> None:
        if self._tap is not None:
            self._tap("net.dropped", self, frame, why)


assert set(STREAM_TIMEOUT) == set(Channel) - set(DATAGRAMS)
