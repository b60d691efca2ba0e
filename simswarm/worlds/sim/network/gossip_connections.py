"""Transport of gossip's exchanges over TCP, each on a connection of its own.

    send ─> [dialing: link cut, or host silent] ─> on the wire ─> arrival ─> the target's inbox
               └─ too long ─> PeerLost at the sender               └─ no process ─> PeerLost

The timers of a SYN and the effects of link faults are those of a new stream (`streams.py`).

Invariants:
    I1. A frame arrives at most once. It never waits for another frame, or fails because of one.
    I2. A timeout is reported only if no later connection to the peer was opened. `PeerLost` names
        just the peer, so the sender would otherwise give up an exchange that can still succeed.

Source: hashicorp/memberlist net.go, which dials for each push/pull, fallback ping and user message.
Simplified: a response has a connection of its own too, where memberlist uses that of the request.
"""

from __future__ import annotations

from dataclasses import dataclass

from simswarm.swarm.base.effects import STREAM_QUEUE_LIMIT, Channel
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameSent
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.streams import Port, Tap, TcpFlow


@dataclass(frozen=True, slots=True, eq=False)
class _Connection:
    """The connection that carries one frame."""

    frame: bytes
    opened_at: Instant
    number: int


class GossipConnections(TcpFlow):
    """The short-lived connections of gossip from one node to another."""

    def __init__(self, env: SimEnvironment, source: Port, target: Port, tap: Tap | None) -> None:
        super().__init__(env, source, target, Channel.GOSSIP_STREAM, tap)
        self._opened_count = 0
        self._dialing: list[_Connection] = []
        """The connections that are waiting for the target to become reachable."""

    def send(self, frame: bytes) -> None:
        """Open a connection, and send a frame on it."""
        self.queued += 1
        if self._tap is not None:
            self._tap(FrameSent, self, frame, "")
        if self.queued > STREAM_QUEUE_LIMIT:
            self._drop_frame(frame, "queue full")
            self._env.call_in(0, self._report_stream_lost, None)
        else:
            self._open_connection(frame)

    def on_frame_released(self, frame: bytes) -> None:
        """Send a frame that the link had held back. The time in the link causes no timeout."""
        self._open_connection(frame)

    def release(self) -> None:
        """Schedule the next SYN of each waiting connection, if the target is reachable."""
        if self._is_target_reachable():
            for connection in self._dialing:
                at = self._compute_next_syn_time(connection.opened_at)
                self._env.call_at(at, self._on_retransmission, connection)

    def _drop_waiting_frames(self, reason: str) -> None:
        for connection in self._dialing:
            self._drop_frame(connection.frame, reason)
        self._dialing.clear()

    def _open_connection(self, frame: bytes) -> None:
        self._opened_count += 1
        self._transmit_frame(_Connection(frame, self._env.now, self._opened_count))

    def _transmit_frame(self, connection: _Connection) -> None:
        link = self.link
        frame = connection.frame
        if self._has_source_crashed():
            self._drop_frame(frame, "sender crashed")
        elif link.stalls_streams:
            self._wait_for_target(connection)
        elif link.holds:
            link.hold(self, frame)
        elif link.selective and link.should_drop(frame):
            self._drop_frame(frame, "filtered")
        else:
            delay = link.compute_transmission_time(len(frame)) + self._draw_transit_time()
            if link.is_too_large(frame) or delay > self._timeout:
                self._wait_for_target(connection)
            else:
                self._env.call_in(delay, self._on_frame_arrival, connection)

    def _on_frame_arrival(self, connection: _Connection) -> None:
        if not self._is_target_reachable():
            self._wait_for_target(connection)
        elif self.target.running:
            if self._tap is not None:
                self._tap(FrameDelivered, self, connection.frame, "")
            self.target.receiver.deliver(self, connection.frame)
        else:
            self._drop_frame(connection.frame, "refused")
            self._env.call_in(self.back.delay(), self._report_stream_lost, None)

    def _wait_for_target(self, connection: _Connection) -> None:
        self._dialing.append(connection)
        deadline = max(connection.opened_at + self._timeout, self._env.now)
        self._env.call_at(deadline, self._on_timeout, connection)

    def _on_retransmission(self, connection: _Connection) -> None:
        if connection in self._dialing:
            self._dialing.remove(connection)
            self._transmit_frame(connection)

    def _on_timeout(self, connection: _Connection) -> None:
        if connection in self._dialing:
            self._dialing.remove(connection)
            self._drop_frame(connection.frame, "too late")
            if connection.number == self._opened_count:
                self._report_stream_lost(None)
