"""Transport of frames between nodes: TCP-like streams, and datagrams.

    send ─> [held: link cut, or host silent] ─> on the wire ─> arrival ─> the target's inbox
               └─ too long ─> PeerLost at the sender            └─ no process ─> PeerLost

A stream is FIFO per (source, target, channel). Frames that a lossy link loses are sent again after
the retransmission timeout (RTO), which doubles each time; later frames wait behind them. On a cut
link, or towards a host without power, frames are held. If the path opens again, they leave at TCP's
next retransmission; if the oldest frame waits longer than the channel's timeout, the stream breaks.
A frame that is too large for its link (an MTU black hole) blocks its stream in the same way. A link
with `hold` is different: neither end sees an error, and all frames arrive late.

A sender that gets no acknowledgements stops sending, so a cut in either direction stalls the
streams in both. Datagrams still flow in the direction that isn't cut.

A connection that isn't open yet has other timers. Its SYN is repeated after 1, 2, 3, 4, 5, 7 … s,
until the channel's timeout. During a long cut on one LAN the kernel also forgets the target's
address. It then asks for it each second (ARP), and sends the SYN after the reply.

A host responds with a reset if the process that the stream was opened to no longer runs. The first
frame of a channel uses the existing connection between the two nodes, so it is reset, too, if the
other node has rebooted since.

Responses for sessions and calls use the connection of the request. So the first frame from a
new process closes the CONTROL and HEARTBEAT streams to its predecessor, and a response never waits
behind frames for that one. Raft's messages use the sender's own connection, which is reset.

Invariants:
    I1. Frames of one stream arrive in the order sent, each at most once, none after it broke.
    I2. At most `STREAM_QUEUE_LIMIT` frames of a stream are in flight or unread; one more breaks it.
    I3. A sender is notified exactly once that a stream broke, and never within `send`.
    I4. Datagrams may be lost, duplicated and reordered, and the sender isn't notified.

Source: RTO: RFC 6298 and Linux (TCP_RTO_MIN 200 ms, doubled up to 120 s). Timeouts: swarmkit's
deadlines for the calls that each channel carries, because it never waits for TCP's own.
Simplified: on an open path, opening a connection takes no time. Without an ARP reply, an attempt
lasts until its timeout, where Linux fails it after 3 s. Acknowledgements are never lost or
delayed, except by a cut.
Link faults are tracked in `faults.py`, and streams are opened in `network.py`. Gossip has no
lasting streams: see `gossip_connections.py`. Between the managers of a swarm, a connection outlives
its streams and times their retransmissions: see `manager_connection.py`.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from typing import Protocol

from simswarm.swarm.base.effects import DATAGRAMS, STREAM_QUEUE_LIMIT, Channel
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameDropped, FrameRecord, FrameSent
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.defaults import SEND_TIMEOUT
from simswarm.swarm.pki.verify import NOT_VERIFIED
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.links import Link

RTO: Duration = 200 * MILLISECOND
"""Initial retransmission timeout. Source: Linux TCP_RTO_MIN."""
RTO_MAX: Duration = 120 * SECOND
"""The maximum retransmission timeout. Source: Linux TCP_RTO_MAX."""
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
    Channel.RELAY: 5 * SECOND,  # agent/session.go: dispatcherRPCTimeout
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
_SESSION = (Channel.CONTROL, Channel.HEARTBEAT)
"""Channels of the connection that an agent opens for a session and closes when a call on it
times out. In tests of Raft alone, the others share a second connection.
Source: swarmkit agent/session.go.
"""
_UNOPENED = -1
_RESET = -2
_FORGOTTEN = -3
"""Special values for the incarnation of a target: not reached yet; a reset is on its way back;
the target has lost the connection.
"""


class Receiver(Protocol):
    """The receiving node at the end of a stream."""

    def deliver(self, flow: Flow, frame: bytes) -> None:
        """Take a frame that has arrived. Call `flow.on_frame_consumed()` once it is read."""
        ...

    def on_stream_lost(self, target: str, channel: Channel) -> None:
        """Called when a stream to or from a peer broke."""
        ...


Tap = Callable[[type[FrameRecord], "Flow", bytes, str], None]
"""A tracing callback. It receives the record kind, the flow, the frame and the drop reason."""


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
        """True if the node's process exists. Even if it is paused, the kernel receives packets."""
        self.powered = False
        """True if the host's kernel responds, even without a process: it is on, and not frozen."""
        self.queue_for_peer: Callable[[Stream, bytes], bool] | None = None
        """Hook that queues Raft frames on slow links, and returns True if it did so."""
        self.list_raft_members: Callable[[], tuple[Member, ...]] | None = None
        """Hook that lists the members of the node's Raft group; None unless the node runs Swarm."""
        self.reconnects_on_demand = True
        """False if the node reopens a lost connection to a manager even with nothing to send."""
        self.outgoing: list[dict[str, Flow]] = [{} for _ in Channel]
        """The outgoing flows, by channel and target."""
        self.incoming: dict[tuple[str, int], TcpFlow] = {}
        """The incoming TCP flows, by source and channel."""
        self.reported_gone: dict[tuple[str, int], int] = {}
        """By peer and channel: the incarnation that a reset has reported as gone."""
        self.connected: dict[tuple[str, int], int] = {}
        """The incarnation at the other end of each connection, by target and connection kind.
        Streams that open later use the same connection.
        """

    def get_peer_incarnation(self, target: Port, channel: Channel) -> int:
        """Return the incarnation at the other end of a channel's connection.

        Opens the connection if there is none and the target is running.
        """
        key = target.name, _get_connection_kind(channel)
        if key not in self.connected and target.running:
            self.connected[key] = target.incarnation
        return self.connected.get(key, _UNOPENED)

    def forget_stale_connection(self, target: Port, channel: Channel) -> None:
        """Forget a channel's connection if `target` has restarted since it was opened."""
        key = target.name, _get_connection_kind(channel)
        if self.connected.get(key) != target.incarnation:
            self.connected.pop(key, None)


def _get_connection_kind(channel: Channel) -> int:
    """Return the connection that carries a channel: 0 (Raft) or 1 (agent session)."""
    return 1 if channel in _SESSION else 0


def next_retransmission_time(lost_at: Instant, now: Instant) -> Instant:
    """Return the next TCP retransmission time of a frame that was first lost at `lost_at`."""
    at = lost_at
    timeout = RTO
    while at <= now:
        at += timeout
        timeout = min(2 * timeout, RTO_MAX)
    return at


def next_syn_retransmission_time(lost_at: Instant, now: Instant) -> Instant:
    """Return the next retransmission time of a SYN that was first lost at `lost_at`."""
    at = lost_at
    timeout = SYN_TIMEOUT
    while at <= now:
        if at - lost_at >= SYN_LINEAR_TIMEOUTS * SYN_TIMEOUT:
            timeout = min(2 * timeout, RTO_MAX)
        at += timeout
    return at


class Flow(ABC):
    """The frames from one node to another on one channel."""

    def __init__(
        self, env: SimEnvironment, source: Port, target: Port, channel: Channel, tap: Tap | None
    ) -> None:
        self._env = env
        self._tap = tap
        self.source = source
        self.target = target
        self.channel = channel
        self.verified_peer = NOT_VERIFIED
        """The sender's identity, as last verified by the receiver."""
        self.link: Link
        """The link from source to target."""
        self.queued = 0
        """The number of unread frames. TCP's count once they are sent, datagrams on arrival."""

    @abstractmethod
    def send(self, frame: bytes) -> None:
        """Send a frame."""

    def on_frame_consumed(self) -> None:
        """Called when a frame has been read or dropped, which frees its slot in the queue."""
        self.queued -= 1

    def _trace_dropped_frame(self, frame: bytes, reason: str) -> None:
        if self._tap is not None:
            self._tap(FrameDropped, self, frame, reason)


class TcpFlow(Flow):
    """A flow that retransmits lost frames until a timeout, and reports failures to the sender."""

    def __init__(
        self, env: SimEnvironment, source: Port, target: Port, channel: Channel, tap: Tap | None
    ) -> None:
        super().__init__(env, source, target, channel, tap)
        self.back: Link
        """The reverse direction, for resets."""
        self._source_incarnation = source.incarnation
        self._timeout = STREAM_TIMEOUT[channel]

    @abstractmethod
    def release(self) -> None:
        """Schedule the retransmission of the waiting frames, if the target is reachable."""

    @abstractmethod
    def _drop_waiting_frames(self, reason: str) -> None:
        """Discard the frames that are waiting for a retransmission."""

    def abandon(self) -> None:
        """End the flow after its sender crashed. Only frames already in flight may arrive."""
        self._drop_waiting_frames("sender crashed")
        if self.target.incoming.get((self.source.name, self.channel)) is self:
            del self.target.incoming[self.source.name, self.channel]

    def _has_source_crashed(self) -> bool:
        return self.source.incarnation != self._source_incarnation

    def _is_target_reachable(self) -> bool:
        """Return True if the target's kernel can respond, even if only with a reset."""
        return self.target.powered and not self.link.stalls_streams

    def _compute_next_syn_time(self, first_sent: Instant) -> Instant:
        """Return the time at which an unanswered SYN leaves again, now that the path is open."""
        now = self._env.now
        if self.link.arp_resolved_at > now:
            return self.link.arp_resolved_at
        return next_syn_retransmission_time(first_sent, now)

    def _draw_transit_time(self) -> Duration:
        """Return how long a frame takes on a link with losses or reordering."""
        link = self.link
        latency = link.delay()
        delay = latency + link.draw_reorder_delay()
        timeout = RTO + 2 * latency
        while link.loss and delay <= self._timeout and link.draw_packet_loss():
            delay += timeout
            timeout = min(2 * timeout, RTO_MAX)
        return delay

    def _drop_frame(self, frame: bytes, reason: str) -> None:
        self._trace_dropped_frame(frame, reason)
        self.on_frame_consumed()

    def _report_stream_lost(self, _: None) -> None:
        if self.source.running and not self._has_source_crashed():
            self.source.receiver.on_stream_lost(self.target.name, self.channel)


class Stream(TcpFlow):
    """An ordered stream of frames from one node to another on one channel."""

    def __init__(
        self,
        env: SimEnvironment,
        source: Port,
        target: Port,
        channel: Channel,
        tap: Tap | None,
        incarnation: int,
    ) -> None:
        super().__init__(env, source, target, channel, tap)
        self._arrive = self._on_frame_arrival
        self.broken = False
        self.tail: Instant = 0
        """Arrival time of the last frame on the wire."""
        self.resent_at: Instant = 0
        """The time at which held frames are, or last were, sent again."""
        self.incarnation = incarnation
        """The incarnation of the target process. Any other process responds with a reset."""
        self._has_delivered = False
        """True once a frame has arrived on this stream."""
        self._idle_at: Instant = 0
        self._held: deque[bytes] = deque()
        self._held_since: Instant = 0
        self._requeued_count = 0

    def send(self, frame: bytes) -> None:
        """Send a frame, preserving its order after all frames sent earlier."""
        self.queued += 1
        if self._tap is not None:
            self._tap(FrameSent, self, frame, "")
        if self.queued > STREAM_QUEUE_LIMIT:
            self._close_on_queue_overflow(frame)
            return
        if self._held or self.link.stalls_streams:
            self._hold_frame(frame)
        else:
            self._transmit_frame(frame)

    def discard(self, frame: bytes, reason: str) -> None:
        """Trace a frame as sent and dropped, because its sender has abandoned it."""
        if self._tap is not None:
            self._tap(FrameSent, self, frame, "")
        self._trace_dropped_frame(frame, reason)

    def _transmit_frame(self, frame: bytes) -> None:
        env = self._env
        link = self.link
        now = env.now
        if link.plain:
            at = now + link.delay()
        elif link.holds:
            link.hold(self, frame)
            return
        elif link.selective and self._drop_or_hold_if_filtered(frame):
            return
        else:
            delay = self._draw_transit_time()
            if delay > self._timeout:
                self._hold_frame(frame)
                return
            self._idle_at = link.compute_departure_time(len(frame), now, self._idle_at)
            at = self._idle_at + delay
        self.tail = max(at, self.tail)
        env.call_at(self.tail, self._arrive, frame)

    def _on_frame_arrival(self, frame: bytes) -> None:
        if self.broken:
            self._trace_dropped_frame(frame, "stream broke")
        elif not self._is_target_reachable() or self.target.incarnation != self.incarnation:
            self._on_undeliverable_frame(frame)
        elif not self._has_delivered:
            self._has_delivered = True
            self._close_outdated_streams()
            self._on_frame_arrival(frame)  # The target may have stopped by itself in the meantime.
        else:
            if self._tap is not None:
                self._tap(FrameDelivered, self, frame, "")
            self.target.receiver.deliver(self, frame)

    def _close_outdated_streams(self) -> None:
        """Close the reverse streams that were opened before the source node last restarted.

        Frames that were waiting for the source to boot are sent at once.
        """
        source, target = self.source, self.target
        if self._has_source_crashed():
            return
        for channel in _SESSION:
            target.forget_stale_connection(source, channel)
            flow = target.outgoing[channel].get(source.name)
            if not isinstance(flow, Stream) or flow.incarnation == source.incarnation:
                continue
            if flow.incarnation == _UNOPENED:
                flow._on_retransmission(flow._held_since)
            else:
                target.reported_gone[source.name, channel] = source.incarnation
                flow.close()
                flow._report_stream_lost(None)

    def _on_undeliverable_frame(self, frame: bytes) -> None:
        """Handle a frame that can't be delivered: the link is cut or the target process is gone."""
        target = self.target
        if self._has_source_crashed():
            self._trace_dropped_frame(frame, "sender crashed")  # It won't be retransmitted.
        elif self.link.stalls_streams:
            self._requeue_frame(frame)
        elif not target.powered:
            self._requeue_frame(frame)  # The host doesn't respond, so TCP keeps retransmitting.
        elif self.incarnation == _RESET:
            self._trace_dropped_frame(frame, "stream reset")
        elif target.running and self.incarnation == _UNOPENED:
            self.incarnation = self.source.get_peer_incarnation(target, self.channel)
            self._on_frame_arrival(frame)
        elif self.back.cut:
            self._requeue_frame(frame)
        else:
            self._trace_dropped_frame(frame, "refused")
            self.incarnation = _RESET
            self._env.call_in(self.back.delay(), self._on_reset, None)

    def _on_reset(self, _: None) -> None:
        if not self.broken:
            self.source.reported_gone[self.target.name, self.channel] = self.target.incarnation
            self.source.forget_stale_connection(self.target, self.channel)
            self.close()
            self._report_stream_lost(None)

    def _drop_or_hold_if_filtered(self, frame: bytes) -> bool:
        """Apply the link's message filter and MTU; return True if the frame is dropped or held."""
        if self.link.should_drop(frame):
            self._drop_frame(frame, "filtered")
            return True
        if self.link.is_too_large(frame):
            self._hold_frame(frame)
            return True
        return False

    def reset(self, *, half_open: bool) -> bool:
        """Reset the connection. Return False if there was none.

        Frames in flight are lost, and the source notices immediately. With `half_open`, only the
        target loses the connection, and responds to the next frame with a reset. A stream that
        isn't open yet can be reset, but can't become half-open.
        """
        if self.broken or (half_open and self.incarnation < 0):
            return False
        if half_open:
            self.incarnation = _FORGOTTEN
            return True
        self.source.forget_stale_connection(self.target, self.channel)
        self.close()
        self._env.call_in(0, self._report_stream_lost, None)
        return True

    def on_frame_released(self, frame: bytes) -> None:
        """Resume sending a frame that the link had held back, ahead of all later frames."""
        if self.broken:
            self._trace_dropped_frame(frame, "stream broke")
        elif self._has_source_crashed():
            self._trace_dropped_frame(frame, "sender crashed")
        elif self.link.stalls_streams:
            self._requeue_frame(frame)
        else:
            self._transmit_frame(frame)

    # ── held frames ──────────────────────────────────────────────────────────────────────────

    def _hold_frame(self, frame: bytes) -> None:
        """Buffer a frame until the target becomes reachable again."""
        self._start_hold_timeouts(frame)
        self._held.append(frame)

    def _requeue_frame(self, frame: bytes) -> None:
        """Requeue an undelivered frame for retransmission, ahead of frames that were sent later."""
        self._start_hold_timeouts(frame)
        self._held.insert(self._requeued_count, frame)
        self._requeued_count += 1

    def _start_hold_timeouts(self, frame: bytes) -> None:
        if not self._held:
            self._held_since = self._env.now
            self._requeued_count = 0
            self._env.call_in(self._timeout, self._on_timeout, self._held_since)

    def _on_timeout(self, since: Instant) -> None:
        if self._held and self._held_since == since and not self.broken:
            if self.channel in _SESSION:
                self.source.forget_stale_connection(self.target, self.channel)
            self.close()
            self._report_stream_lost(None)

    def wait_for_retransmission(self, lost_at: Instant) -> None:
        """Let later frames queue behind a segment that was lost at a time, and carries no frame."""
        now = self._env.now
        # When its heartbeat times out, the agent opens a new connection, in which nothing waits.
        reconnects_at = now + STREAM_TIMEOUT[Channel.HEARTBEAT]
        self.tail = max(self.tail, min(next_retransmission_time(lost_at, now), reconnects_at))

    def release(self) -> None:
        """Schedule buffered frames for the next TCP retransmission, if the target is reachable."""
        if not self._held or not self._is_target_reachable():
            return
        if self._is_connecting():
            at = self._compute_next_syn_time(self._held_since)
        else:
            at = next_retransmission_time(self._held_since, self._env.now)
        self.resent_at = at
        self._env.call_at(at, self._on_retransmission, self._held_since)

    def _is_connecting(self) -> bool:
        """Return True if the held frames are waiting for a new connection to be established.

        An agent opens a connection for each session. Any node reconnects after it has lost the
        connection to a peer's process.
        """
        if self.incarnation == _UNOPENED:
            return True
        return self.channel is Channel.CONTROL and not self._has_delivered

    def _on_retransmission(self, since: Instant) -> None:
        if self.broken or not self._held or self._held_since != since or self.link.stalls_streams:
            return
        waiting = self._held
        self._held = deque()
        for frame in waiting:
            if self._held:
                self._held.append(frame)  # A frame was held again: the later ones stay behind it.
            else:
                self._transmit_frame(frame)

    # ── the end of a stream, and its limit ───────────────────────────────────────────────────

    def close(self) -> None:
        """Close the stream: frames in flight are lost, and a later `Send` opens a new stream."""
        self.broken = True
        self._drop_waiting_frames("stream broke")
        name = self.target.name
        channel = self.channel
        if self.source.outgoing[channel].get(name) is self:
            del self.source.outgoing[channel][name]
        if self.target.incoming.get((self.source.name, channel)) is self:
            del self.target.incoming[self.source.name, channel]

    def _drop_waiting_frames(self, reason: str) -> None:
        for frame in self._held:
            self._trace_dropped_frame(frame, reason)
        self._held.clear()

    def _close_on_queue_overflow(self, frame: bytes) -> None:
        self._trace_dropped_frame(frame, "queue full")
        self.close()
        self._env.call_in(0, self._report_stream_lost, None)
        at = max(self.tail, self._env.now + self.link.delay())
        self._env.call_at(at, self._on_connection_closed, self.target.incarnation)

    def _on_connection_closed(self, incarnation: int) -> None:
        """Notify the target that the connection was closed."""
        target = self.target
        if target.incarnation == incarnation and target.running and not self.link.stalls_streams:
            target.receiver.on_stream_lost(self.source.name, self.channel)


class Datagrams(Flow):
    """Datagrams from one node to another; they may be lost, duplicated and reordered."""

    def __init__(
        self, env: SimEnvironment, source: Port, target: Port, channel: Channel, tap: Tap | None
    ) -> None:
        super().__init__(env, source, target, channel, tap)
        self._arrive = self._on_frame_arrival
        self._idle_at: Instant = 0
        self.generation = 0
        """The generation of its link at the time when it was opened."""

    def send(self, frame: bytes) -> None:
        """Send a frame as a datagram. The sender isn't notified if the frame is lost."""
        link = self.link
        if self._tap is not None:
            self._tap(FrameSent, self, frame, "")
        if link.cut:
            self._trace_dropped_frame(frame, "link cut")
        elif link.plain:
            self._env.call_in(link.delay(), self._arrive, frame)
        elif link.holds:
            link.hold(self, frame)
        elif link.selective and link.should_drop(frame):
            self._trace_dropped_frame(frame, "filtered")
        elif link.selective and link.is_too_large(frame):
            self._trace_dropped_frame(frame, "too large")
        elif link.loss and link.draw_packet_loss():
            self._trace_dropped_frame(frame, "lost")
        else:
            self._transmit_frame(frame)

    def on_frame_released(self, frame: bytes) -> None:
        """Send a frame that the link had held back."""
        if self.link.cut:
            self._trace_dropped_frame(frame, "link cut")
        else:
            self._transmit_frame(frame)

    def _transmit_frame(self, frame: bytes) -> None:
        link = self.link
        now = self._env.now
        free = link.compute_departure_time(len(frame), now, self._idle_at)
        if free - now > DATAGRAM_BACKLOG:
            self._trace_dropped_frame(frame, "throttled")
            return
        self._idle_at = free
        copies = 2 if link.duplicate and link.draws.draw_bool(link.duplicate) else 1
        for _ in range(copies):
            delay = free - now + link.delay() + link.draw_reorder_delay()
            self._env.call_in(delay, self._arrive, frame)

    def _on_frame_arrival(self, frame: bytes) -> None:
        if self.link.cut:
            self._trace_dropped_frame(frame, "link cut")
        elif self.generation != self.link.generation:
            self._trace_dropped_frame(frame, "lost")
        elif not (self.target.running and self.target.powered):
            self._trace_dropped_frame(frame, "nobody there")
        elif self.queued >= DATAGRAM_QUEUE_LIMIT:
            self._trace_dropped_frame(frame, "buffer full")
        else:
            self.queued += 1
            if self._tap is not None:
                self._tap(FrameDelivered, self, frame, "")
            self.target.receiver.deliver(self, frame)


assert set(STREAM_TIMEOUT) == set(Channel) - set(DATAGRAMS)
