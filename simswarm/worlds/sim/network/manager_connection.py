"""The gRPC connection that a manager keeps to another manager, and the streams that share it.

    IDLE ──a call──> CONNECTING ──accepted──> OPEN <──a retry is acknowledged──┐
     ^                   │                    ^ │ └──a frame is lost──> RETRANSMITTING
     │         refused, or no response        │ │                              │
     │                   └──> FAILED ─accepted┘ │                              │
     └────────── reset by the peer, or given up ┴──────────────────────────────┘

The timeout of a call ends only that call. The connection survives, and so does its backoff: TCP's
while it retransmits, and gRPC's after it has failed to connect. A peer that is back therefore
receives nothing until the next retry. Each direction has a connection of its own.

Keep-alive probes find out whether the peer of an idle connection has rebooted or is gone.

Invariants:
    I1. Frames are transmitted only while the connection is OPEN.
    I2. At most one timer is current; every change of state cancels it.

Source: swarmkit manager/state/raft/transport; gRPC's connection-backoff.md; the timers that `ss`
showed on Docker 20.10.24 and 28.5.2.
Simplified: only a cut or a power loss starts TCP's backoff, and a call that has timed out never
arrives. The accepting side never gives up, and its responses use the streams in `streams.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Protocol

from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.raft.messages import RequestVote
from simswarm.swarm.wire.codec import peek_tag, tags
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.links import ARP_EXPIRY_IN_USE, ARP_INTERVAL, ARP_TIMEOUT, Link
from simswarm.worlds.sim.network.streams import (
    RTO,
    RTO_MAX,
    Port,
    Stream,
    Tap,
    next_syn_retransmission_time,
)

MANAGER_CHANNELS = (Channel.CONSENSUS, Channel.BULK, Channel.CALLS, Channel.RELAY)
"""The channels that share the connection."""
TIMER_SLACK: Duration = 10 * MILLISECOND
"""The time that Linux's timers add to the RTO. Source: retries after 13.4, 26.8 and 53.5 s."""
RETRANSMISSION_LIMIT: Duration = 925 * SECOND
"""The time after which TCP gives up. Source: Linux net.ipv4.tcp_retries2."""
KEEP_ALIVE_INTERVAL: Duration = 15 * SECOND
"""Source: the default of Go's net.Dialer."""
KEEP_ALIVE_PROBES = 9
"""The number of lost probes after which TCP gives up. Source: net.ipv4.tcp_keepalive_probes."""
CONNECT_TIMEOUT: Duration = 20 * SECOND
"""Source: gRPC's MIN_CONNECT_TIMEOUT."""
CONNECT_BACKOFF_INITIAL: Duration = SECOND
CONNECT_BACKOFF_MAX: Duration = 8 * SECOND
"""Source: swarmkit manager/state/raft/transport/transport.go (dial)."""
_VOTE_REQUEST = tags(RequestVote)


class State(Enum):
    """The state of a connection. Calls wait unless it is OPEN, but fail at once if it is FAILED."""

    IDLE = auto()
    CONNECTING = auto()
    FAILED = auto()
    OPEN = auto()
    RETRANSMITTING = auto()


class ConnectionOwner(Protocol):
    """The interface through which a connection reaches the other connections and the trace."""

    def check_candidate(self, voter: Port, candidate: Port) -> bool:
        """Return True if a manager's call to a candidate succeeds."""
        ...

    def on_reconnected(self, source: Port, target: Port, delay: Duration) -> None:
        """Record that a connection is open again, `delay` after its peer became available."""
        ...


class ManagerConnection:
    """The connection from one manager's process to another node."""

    def __init__(
        self,
        env: SimEnvironment,
        entropy: Entropy,
        owner: ConnectionOwner,
        source: Port,
        target: Port,
        link: Link,
    ) -> None:
        self._env = env
        self._entropy = entropy
        self.owner = owner
        self.source = source
        self.target = target
        self._link = link
        self.state = State.IDLE
        self.peer_incarnation = target.incarnation
        """The process at the other end of the TCP connection, while there is one."""
        self.timer_due: Instant = 0
        """The time of the next retry or keep-alive probe."""
        self._timer_number = 0
        self._backoff: Duration = 0
        self._give_up_at: Instant = 0
        self._lost_probes = 0
        self._arp_fails_at: Instant | None = env.now
        """The time at which ARP fails, or None while it works. A new process has no cache."""
        self._available_since: Instant | None = None
        """The time since which the peer would accept a connection, or None if it wouldn't."""
        self.on_path_changed()

    @property
    def is_working(self) -> bool:
        """True if a frame that is sent now reaches the peer's process."""
        return self.state is State.OPEN and self._is_reachable and not self._is_stale

    @property
    def is_delayed(self) -> bool:
        """True if the peer is available, but the connection is waiting for its next retry."""
        return self._available_since is not None and self.state not in (State.OPEN, State.IDLE)

    @property
    def _is_reachable(self) -> bool:
        """True if the peer's kernel responds, even if only with a reset."""
        return self.target.powered and not self._link.stalls_streams

    @property
    def _is_stale(self) -> bool:
        return self.peer_incarnation != self.target.incarnation

    @property
    def _has_arp_failed(self) -> bool:
        return self._arp_fails_at is not None and self._arp_fails_at <= self._env.now

    def on_path_changed(self) -> None:
        """Track the peer after its crash or boot, or after a change of the link."""
        now = self._env.now
        if not (self._is_reachable and self.target.running):
            self._available_since = None
        elif self._available_since is None:
            self._available_since = now
        if not self._link.uses_arp or (self.target.powered and not self._link.is_silent):
            self._arp_fails_at = None
        elif self._arp_fails_at is None:
            self._arp_fails_at = now + self._entropy.integer(*ARP_EXPIRY_IN_USE)

    def check_health(self) -> bool:
        """Make a call to the peer, and return True if it succeeds."""
        self.connect()
        is_working = self.is_working
        self.on_frame_lost()
        self.close_if_reset()
        return is_working

    # ── connecting ───────────────────────────────────────────────────────────────────────────

    def connect(self) -> None:
        """Begin to connect if the connection is IDLE."""
        if self.state is State.IDLE:
            self.state = State.CONNECTING
            self._backoff = CONNECT_BACKOFF_INITIAL
            if self._available_since is None:
                self._begin_attempt()
            else:
                self._open()

    def _begin_attempt(self) -> None:
        self._send_syn(first_sent=self._env.now)

    def _send_syn(self, first_sent: Instant) -> None:
        now = self._env.now
        deadline = first_sent + (ARP_TIMEOUT if self._has_arp_failed else CONNECT_TIMEOUT)
        if self._available_since is not None and now < deadline:
            self._reopen(self._available_since)
        elif self._is_reachable or now >= deadline:
            self._on_attempt_failed()
        else:
            due = min(next_syn_retransmission_time(first_sent, now), deadline)
            self._set_timer(due - now, lambda: self._send_syn(first_sent))

    def _on_attempt_failed(self) -> None:
        self.state = State.FAILED
        self._break_streams()
        # gRPC varies each delay by 20 %, and multiplies the next by 1.6.
        delay = self._backoff * self._entropy.integer(80, 120) // 100
        self._backoff = min(self._backoff * 16 // 10, CONNECT_BACKOFF_MAX)
        self._set_timer(delay, self._begin_attempt)

    def _reopen(self, available_since: Instant) -> None:
        self.owner.on_reconnected(self.source, self.target, self._env.now - available_since)
        self._open()

    def _open(self) -> None:
        self.state = State.OPEN
        self.peer_incarnation = self.target.incarnation
        self._lost_probes = 0
        self._set_timer(KEEP_ALIVE_INTERVAL, self._send_keep_alive_probe)
        for stream in self._list_streams():
            stream.resume()

    # ── an established connection ────────────────────────────────────────────────────────────

    def on_frame_lost(self) -> None:
        """Begin to retransmit if the peer of an OPEN connection is silent."""
        if self.state is State.OPEN and not self._is_reachable:
            self.state = State.RETRANSMITTING
            self._backoff = RTO + TIMER_SLACK + 2 * self._link.delay()
            self._give_up_at = self._env.now + RETRANSMISSION_LIMIT
            self._set_timer(self._backoff, self._retransmit)

    def _retransmit(self) -> None:
        if self._available_since is not None:
            if self._is_stale:  # The reset fails the waiting calls, and the next one reconnects.
                self._break_streams()
            self._reopen(self._available_since)
        elif self._is_reachable or self._env.now >= self._give_up_at:
            self._on_lost()
        else:
            # Each "host unreachable" after a failed ARP request undoes one doubling (RFC 6069).
            if not self._has_arp_failed or self._backoff < ARP_INTERVAL:
                self._backoff = min(2 * self._backoff, RTO_MAX)
            self._set_timer(self._backoff, self._retransmit)

    def _send_keep_alive_probe(self) -> None:
        self._lost_probes = 0 if self._is_reachable else self._lost_probes + 1
        if self._lost_probes > KEEP_ALIVE_PROBES:
            self._on_lost()
        else:
            self._set_timer(KEEP_ALIVE_INTERVAL, self._send_keep_alive_probe)
            self.close_if_reset()

    def close_if_reset(self) -> None:
        """Close an OPEN connection if the peer's kernel reports that its process is gone."""
        if self.state is State.OPEN and self._is_reachable and self._is_stale:
            self._on_lost()

    def on_closed_by_peer(self) -> None:
        """Handle the FIN of an ended process, which arrives even if its machine is off by now."""
        if self.state in (State.OPEN, State.RETRANSMITTING) and self._is_stale:
            self._on_lost()

    def _on_lost(self) -> None:
        self.close()
        if not self.source.reconnects_on_demand:
            self.connect()

    def close(self) -> None:
        """End the connection and its backoff, and fail its calls."""
        self.state = State.IDLE
        self._timer_number += 1
        self._break_streams()

    # ── streams and timers ───────────────────────────────────────────────────────────────────

    def _list_streams(self) -> list[ManagerStream]:
        outgoing = self.source.outgoing
        flows = (outgoing[channel].get(self.target.name) for channel in MANAGER_CHANNELS)
        return [flow for flow in flows if isinstance(flow, ManagerStream)]

    def _break_streams(self) -> None:
        for stream in self._list_streams():
            stream.reset(half_open=False)

    def _set_timer(self, delay: Duration, action: Callable[[], None]) -> None:
        self._timer_number += 1
        self.timer_due = self._env.now + delay
        self._env.call_in(delay, self._on_timer, (self._timer_number, action))

    def _on_timer(self, timer: tuple[int, Callable[[], None]]) -> None:
        number, action = timer
        if number == self._timer_number:
            action()


class ManagerStream(Stream):
    """The frames of one channel on a `ManagerConnection`.

    The stream of forwarded calls has no timeout, because each call has a deadline of its own.
    """

    def __init__(
        self, env: SimEnvironment, connection: ManagerConnection, channel: Channel, tap: Tap | None
    ) -> None:
        source, target = connection.source, connection.target
        super().__init__(env, source, target, channel, tap, connection.peer_incarnation)
        self._connection = connection

    def resume(self) -> None:
        """Send the waiting frames, because the connection has opened."""
        self.incarnation = self._connection.peer_incarnation
        self._on_retransmission(self._held_since)

    def release(self) -> None:
        """Schedule the retransmission of frames that a lossy link or a small MTU has held."""
        if self._connection.state is State.OPEN:
            super().release()

    def _transmit_frame(self, frame: bytes) -> None:
        if self._connection.state is not State.OPEN:
            self._hold_frame(frame)
        elif peek_tag(frame) in _VOTE_REQUEST and self._is_candidate_ignored():
            self._drop_frame(frame, "refused")
        else:
            super()._transmit_frame(frame)

    def _is_candidate_ignored(self) -> bool:
        """Return True if the target gets a request for its vote, but can't call the candidate.

        Source: swarmkit manager/state/raft/raft.go (ProcessRaftMessage).
        """
        connection = self._connection
        if not connection.is_working:
            return False
        return not connection.owner.check_candidate(self.target, self.source)

    def _hold_frame(self, frame: bytes) -> None:
        if self._connection.state is State.FAILED:
            self._drop_frame(frame, "refused")
            self.reset(half_open=False)
        else:
            super()._hold_frame(frame)

    def _start_hold_timeouts(self, frame: bytes) -> None:
        self._connection.on_frame_lost()
        if self.channel is Channel.CALLS:
            self._env.call_in(self._timeout, self._on_call_expired, frame)
        super()._start_hold_timeouts(frame)

    def _on_call_expired(self, frame: bytes) -> None:
        if frame in self._held:
            self._held.remove(frame)
            self._requeued_count = max(0, self._requeued_count - 1)
            self._drop_frame(frame, "too late")

    def _on_timeout(self, since: Instant) -> None:
        if self.channel is not Channel.CALLS:
            super()._on_timeout(since)

    def _on_reset(self, _: None) -> None:
        self._connection.close_if_reset()
        super()._on_reset(None)
