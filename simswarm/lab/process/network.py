"""Implements simulated TCP and UDP on top of the simulator's unreliable message delivery.

Invariants:
    I1. A connection delivers its bytes in order and at most once. Each has its own timer for
        retransmissions, so an old connection may deliver after a newer one.
    I2. Each end of a connection has a random id, so no segment reaches a later boot.

Source: RFC 9293; the timeouts are those of `worlds/sim/network/streams.py`.
Simplified: each `send` is one segment, there are no windows, and timeouts stop growing at 3.2 s.
The socket API is implemented in `sockets.py`.
"""

from __future__ import annotations

import errno
import math
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from random import Random
from typing import Any, Literal, TypeAlias

import msgspec

from simswarm.lab.process.scheduler import Scheduler
from simswarm.lab.vocabulary import Send, Setup
from simswarm.swarm.base.time import MILLISECOND, Duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.network.streams import RTO, SYN_TIMEOUT

MAX_RTO = 16 * RTO
"""The maximum retransmission timeout. It is below the 6 s that the recovery phase allows for TCP.
"""
MAX_RETRIES = 40
"""Retransmissions until a connection times out: about two minutes."""
CLOSE_DELAY = 30 * MILLISECOND
"""The delay before a killed peer's connections close, so that its last segments can arrive."""
FREE_PACKETS = 200
"""The number of consecutive packets that are sent without delay."""
MAX_PACKETS = 3000
"""The number of consecutive packets that counts as a flood."""
Kind = Literal["connect", "accept", "data", "close", "ack", "reset"]
Repeats = Literal["any", "reordered", "none"]
"""The policy for late datagrams: `any` delivers duplicates too, `reordered` delivers each datagram
once, and `none` drops a datagram that arrives after a newer one.
"""


def get_member_address(member: str) -> str:
    """Return a member's IP address, from a range that no real network uses (RFC 5737)."""
    return f"192.0.2.{member[1:]}"


class Segment(Value, frozen=True, tag=1):
    """A TCP segment. `source` and `target` identify the endpoints; sequence numbers start at 0."""

    kind: Kind
    source: int
    target: int
    number: int = 0
    acknowledged: int = 0
    data: bytes = b""
    source_port: int = 0
    port: int = 0


class Datagram(Value, frozen=True, tag=2):
    """A UDP datagram, with a sequence number that restarts when its sender reboots."""

    boot: int
    number: int
    source_port: int
    port: int
    data: bytes


Packet: TypeAlias = Segment | Datagram
# msgspec accepts a union type as a value; mypy has no way to say that
_packets: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Packet)
decode_packet: Callable[[bytes], Packet] = _packets.decode


@dataclass(slots=True, eq=False, repr=False)
class Connection:
    """One end of a TCP connection."""

    id: int
    port: int
    peer: str
    peer_port: int
    peer_id: int = 0
    is_established: bool = False
    data: bytearray = field(default_factory=bytearray)
    """Bytes that the program hasn't read yet."""
    has_ended: bool = False
    """True if no more bytes will arrive."""
    is_shut: bool = False
    """True if no more bytes can be sent."""
    is_closed: bool = False
    error: int = 0
    """A pending errno value that hasn't been reported to the program yet, or 0."""
    sent: int = 0
    received: int = 0
    out_of_order: dict[int, Segment] = field(default_factory=dict)
    unacknowledged: deque[tuple[Kind, int, bytes]] = field(default_factory=deque)
    retries: int = 0
    keepalive: Duration = 0
    """The idle time after which the peer is probed; 0: never."""
    has_read_end: bool = False
    """True if a read has already returned the end of the stream."""

    def is_settled(self) -> bool:
        """Return True if all sent data is acknowledged, or the connection can no longer send."""
        return self.is_shut or not self.unacknowledged


class Network:
    """The simulated TCP and UDP stack of a machine."""

    def __init__(
        self,
        setup: Setup,
        scheduler: Scheduler,
        emit: Callable[[Send], None],
        is_refusing: Callable[[str], bool],
        repeats: Repeats,
    ) -> None:
        """Create the network stack of a simulated machine.

        The `is_refusing` callback returns True for a peer that is reachable but whose process is
        dead.
        """
        self.name = setup.name
        self.members = setup.members
        self.listeners: dict[int, deque[Connection]] = {}
        """Port → its connections that the program hasn't accepted yet."""
        self.receivers: dict[int, Callable[[str, Datagram], None]] = {}
        self._scheduler = scheduler
        self._emit = emit
        self._is_refusing = is_refusing
        self._repeats = repeats
        self._random = Random(setup.random.getrandbits(64))
        self._boot = self._generate_connection_id()
        self._numbers = count()
        self._connections: dict[int, Connection] = {}
        self._timers: dict[Connection, int] = {}
        self._pending_acks: dict[Connection, None] = {}
        self._seen_connects: set[int] = set()
        self._seen_datagrams: set[tuple[int, int]] = set()
        self._newest_datagrams: dict[int, int] = {}

    # ── called by sockets ────────────────────────────────────────────────────────────────────

    def send_datagram(self, source_port: int, peer: str, port: int, data: bytes) -> None:
        self._scheduler.record_io_activity()
        self._send_packet(peer, Datagram(self._boot, next(self._numbers), source_port, port, data))

    def connect(self, port: int, peer: str, peer_port: int) -> Connection:
        connection = self._add_connection(port, peer, peer_port)
        self.send(connection, "connect")
        if self._is_refusing(peer):
            self._set_timer(connection, MILLISECOND)
        return connection

    def create_pair(self) -> tuple[Connection, Connection]:
        """Create a connected pair of local endpoints, like `socket.socketpair`."""
        first = self._add_connection(0, self.name, 0)
        second = self._add_connection(0, self.name, 0)
        first.peer_id, second.peer_id = second.id, first.id
        first.is_established = second.is_established = True
        return first, second

    def send(self, connection: Connection, kind: Kind, data: bytes = b"") -> None:
        """Send a segment, and retransmit it until it is acknowledged."""
        number = connection.sent
        connection.sent = connection.sent + 1
        if not connection.unacknowledged:
            self._set_timer(connection, RTO if connection.is_established else SYN_TIMEOUT)
        connection.unacknowledged.append((kind, number, data))
        self._transmit_segment(connection, kind, number, data)

    def shut_down_sending(self, connection: Connection) -> None:
        """Close the sending side of a connection."""
        if not connection.is_shut:
            connection.is_shut = True
            self.send(connection, "close")

    def close(self, connection: Connection) -> None:
        connection.is_closed = True
        if connection.is_established and not connection.data:
            self.shut_down_sending(connection)
        else:
            self._reset_connection(connection)

    def keep_alive(self, connection: Connection, idle: Duration) -> None:
        connection.keepalive = idle
        if not connection.unacknowledged and connection.id in self._connections:
            self._set_timer(connection, idle)

    # ── called by the lab ────────────────────────────────────────────────────────────────────

    @property
    def deadline(self) -> float:
        """The time of the next retransmission."""
        return min(self._timers.values(), default=math.inf)

    def retransmit(self) -> None:
        """Process the expired retransmission and keepalive timers of all TCP connections."""
        for connection in [end for end, at in self._timers.items() if at <= self._scheduler.now]:
            if self._is_refusing(connection.peer):
                self._drop_connection(
                    connection, 0 if connection.is_established else errno.ECONNREFUSED
                )
            elif connection.retries >= MAX_RETRIES:
                self._drop_connection(connection, errno.ETIMEDOUT)
            elif not connection.unacknowledged:
                self.send(connection, "data")  # a peer that has lost the connection resets it
            else:
                connection.retries += 1
                backoff = min(RTO << connection.retries, MAX_RTO)
                self._set_timer(connection, backoff if connection.is_established else SYN_TIMEOUT)
                for segment in list(connection.unacknowledged):
                    self._transmit_segment(connection, *segment)

    def acknowledge(self) -> None:
        """Send the pending ACKs that weren't piggybacked on outgoing data."""
        for connection in list(self._pending_acks):
            self._transmit_segment(connection, "ack")

    def on_peer_killed(self, peer: str, now: int) -> None:
        for connection in self._connections.values():
            if connection.peer == peer:
                self._timers[connection] = now + CLOSE_DELAY

    def break_connections(self, peer: str) -> None:
        for connection in list(self._connections.values()):
            if connection.peer == peer:
                self._drop_connection(connection, errno.ECONNRESET)

    def receive(self, peer: str, packet: Packet) -> None:
        if isinstance(packet, Datagram):
            if packet.port in self.receivers and self._accept_datagram(packet):
                self._scheduler.record_io_activity()
                self.receivers[packet.port](peer, packet)
        elif packet.kind == "connect" and packet.port in self.listeners:
            self._on_connect(peer, packet)
        elif connection := self._connections.get(packet.target):
            self._on_segment(connection, packet)
        elif packet.kind not in ("reset", "ack"):
            self._send_packet(peer, Segment("reset", packet.target, packet.source))

    # ── the protocol ─────────────────────────────────────────────────────────────────────────

    def _accept_datagram(self, datagram: Datagram) -> bool:
        """Record a datagram, and return True unless it must be dropped as late or duplicate."""
        boot = datagram.boot
        number = datagram.number
        if self._repeats == "reordered" and (boot, number) in self._seen_datagrams:
            return False
        if self._repeats == "none" and number <= self._newest_datagrams.get(boot, -1):
            return False
        self._seen_datagrams.add((boot, number))
        self._newest_datagrams[boot] = number
        return True

    def _on_connect(self, peer: str, segment: Segment) -> None:
        if segment.source not in self._seen_connects:
            self._seen_connects.add(segment.source)
            connection = self._add_connection(segment.port, peer, segment.source_port)
            connection.peer_id = segment.source
            connection.received = 1
            self.send(connection, "accept")

    def _on_segment(self, connection: Connection, segment: Segment) -> None:
        if connection.peer_id not in (0, segment.source):
            return  # the response to a duplicate of our `connect`
        if segment.kind == "reset":
            code = errno.ECONNRESET if connection.is_established else errno.ECONNREFUSED
            self._drop_connection(connection, 0 if connection.has_ended else code)
            return
        is_incoming = not connection.is_established and connection.peer_id
        has_no_listener = is_incoming and connection.port not in self.listeners
        is_new_data = segment.data and segment.number >= connection.received
        if has_no_listener or (connection.is_closed and is_new_data):
            self._reset_connection(connection)
            return
        if is_incoming:
            self.listeners[connection.port].append(connection)
        connection.is_established = True
        connection.peer_id = segment.source
        pending = connection.unacknowledged
        while pending and pending[0][1] < segment.acknowledged:
            pending.popleft()
            connection.retries = 0
            self._set_timer(connection, RTO if pending else connection.keepalive)
        if segment.kind != "ack":
            self._deliver_segment(connection, segment)
        if connection.is_closed and connection.has_ended and not pending:
            self._drop_connection(connection, 0)

    def _deliver_segment(self, connection: Connection, segment: Segment) -> None:
        self._pending_acks[connection] = None
        if segment.number >= connection.received:
            connection.out_of_order[segment.number] = segment
        while following := connection.out_of_order.pop(connection.received, None):
            self._scheduler.record_io_activity()
            connection.received += 1
            connection.data += following.data
            connection.has_ended |= following.kind == "close"
        if connection.peer == self.name:
            self._transmit_segment(connection, "ack")

    def _transmit_segment(
        self, end: Connection, kind: Kind, number: int = 0, data: bytes = b""
    ) -> None:
        self._pending_acks.pop(end, None)
        ports = end.port, end.peer_port
        self._send_packet(
            end.peer, Segment(kind, end.id, end.peer_id, number, end.received, data, *ports)
        )

    def _send_packet(self, peer: str, packet: Packet) -> None:
        if peer == self.name:
            self.receive(peer, packet)
        else:
            self._emit(Send(peer, msgspec.msgpack.encode(packet)))

    def _add_connection(self, port: int, peer: str, peer_port: int) -> Connection:
        connection = Connection(self._generate_connection_id(), port, peer, peer_port)
        self._connections[connection.id] = connection
        return connection

    def _generate_connection_id(self) -> int:
        return self._random.randrange(1, 1 << 62)

    def _reset_connection(self, connection: Connection) -> None:
        if connection.peer_id and connection.id in self._connections:
            self._transmit_segment(connection, "reset")
        self._drop_connection(connection, 0)

    def _drop_connection(self, connection: Connection, error: int) -> None:
        connection.error = error
        connection.has_ended = True
        connection.is_shut = True
        self._connections.pop(connection.id, None)
        self._timers.pop(connection, None)

    def _set_timer(self, connection: Connection, after: Duration) -> None:
        """Set a TCP connection's timer to expire after a delay, or cancel it if the delay is 0."""
        if after:
            self._timers[connection] = self._scheduler.now + after
        else:
            self._timers.pop(connection, None)
