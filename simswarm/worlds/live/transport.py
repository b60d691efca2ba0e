"""A live node's network transport: framed TLS connections for streams, and UDP for datagrams.

    A ── link (B, heartbeat) ──> connection ──> B: hello(A, heartbeat), frame, frame, …
    A ── link (B, consensus) ──> another connection

There is one connection per peer, channel and direction, opened on demand, so that a snapshot
never delays a heartbeat. Both ends first send a hello with their name and certificates. A joining
node ("joiner") has no certificate yet, so peers could not verify a connection to it. It receives
responses on the connection that it opened, under an address that exists only for this connection
("w1?4f9a02c1"). Each frame of `GOSSIP_STREAM` has a connection of its own, as in a simulation
(`sim/network/gossip_connections.py`).

Faults are applied to outgoing frames (`faults.py`), except in a host container, where the kernel
applies them. There, gossip is sent as in Docker: over UDP, signed with a shared key, and on a
separate TCP port. A stream breaks when its data hasn't been acknowledged within its channel's
timeout.

Invariants:
    I1. Both ends of a stream have certificates from the same root CA. The exception is a joiner's
        connection, on which this node sends only CA responses.
    I2. A peer's new connection for a stream replaces the old one: frames of a broken stream never
        arrive after those of the next.
    I3. This module checks only the framing of received data; an invalid frame closes its connection
        and has no other effect.
    I4. Names are not trusted. Messages to a member go to its known address, and only if the peer
        there has a certificate from our root CA; responses to a joiner go to the connection that
        sent the request.

Ordering and queue limits are implemented in `link.py`, certificates in `tls.py`, and connection
limits in `admission.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Callable, Mapping
from typing import Protocol, get_args

from simswarm.swarm.base.effects import Address, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import RemoteProtocolError, Unavailable
from simswarm.swarm.base.time import MILLISECOND, SECOND, Instant
from simswarm.swarm.gossip.agent import GossipMessage
from simswarm.swarm.pki.certificates import MANAGER, ROLE_UNITS, has_leaf_certificate
from simswarm.swarm.wire.ca import FromCA, ToCA
from simswarm.swarm.wire.codec import peek_tag, tags
from simswarm.worlds.live.admission import (
    BACKLOG,
    RETRY_SECONDS,
    Admission,
    PendingConnection,
    compute_connection_limits,
    set_nodelay,
)
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.faults import (
    HEALTHY,
    LinkTable,
    draw_datagram_copies,
    sample_datagram_delay,
)
from simswarm.worlds.live.framing import (
    JOINER_SEPARATOR,
    MAX_DATAGRAM_BYTES,
    MAX_FRAME_BYTES,
    MAX_JOIN_RESPONSE_BYTES,
    MAX_UNAUTHENTICATED_BYTES,
    MAX_WORKER_BYTES,
    datagram,
    decode_datagram,
    decode_hello,
    encode_frame,
    hello,
    read_frame,
)
from simswarm.worlds.live.link import FrameCarrier, Link
from simswarm.worlds.live.open_files import get_open_files_limit
from simswarm.worlds.live.sharedkey import Endpoint, compute_connection_proof
from simswarm.worlds.live.tls import (
    JOINERS_PORT,
    TLSContexts,
    TLSServerConnection,
    get_peer_certificate,
)
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.streams import STREAM_TIMEOUT

LOOPBACK = "127.0.0.1"
CONNECT_SECONDS = 3.0
CONNECT_ATTEMPTS = 3
"""The number of attempts; a busy node may reset a connection before it authenticates."""
UNTRUSTED_DELAY_SECONDS = 0.1
"""The delay between requests from a peer with neither a certificate nor the shared key."""
PORT_ATTEMPTS = 200
REORDER_SECONDS = 0.02
"""Extra delay of a reordered datagram."""


class Receiver(Protocol):
    """Callbacks for received frames and connection events, implemented by the driver."""

    def on_frame_received(
        self, source: Address, channel: Channel, frame: bytes, chain: bytes
    ) -> None:
        """Handle a received frame, with the certificate chain that the sender presented."""

    def on_stream_lost(self, target: Address, channel: Channel) -> None:
        """Handle a broken stream to or from a peer."""

    def on_frame_dropped(self, target: Address, frame: bytes, reason: str) -> None:
        """Record in the trace that an outgoing frame was dropped."""


class Transport:
    """Sends and receives one node's frames, and owns all its sockets."""

    def __init__(
        self,
        name: Address,
        receiver: Receiver,
        entropy: Entropy,
        key: bytes = b"",
        gossip_port: int = 0,
    ) -> None:
        """Create a transport that is not listening yet.

        `key` is the secret shared by the processes of this swarm. `gossip_port` is the TCP port
        that all nodes use for gossip, or 0 if the node does not run in a host container.
        """
        self._gossip_port = gossip_port
        self._started_at = time.monotonic_ns()
        self._carriers: dict[tuple[Address, Channel], _PeerCarrier] = {}
        self.name = name
        self.entropy = entropy
        self._receiver = receiver
        self.endpoints: dict[Address, Endpoint] = {}
        self.tls = TLSContexts()
        self._key = key
        self._admission = Admission(key, compute_connection_limits(get_open_files_limit()))
        self._joiners: dict[Address, TLSServerConnection] = {}
        """Connections of joiners, by the addresses that were created for them."""
        self._faults: dict[Address, LinkFault] = {}
        self._links: dict[tuple[Address, Channel], Link] = {}
        self._superseded_links: list[Link] = []
        """The links of gossip exchanges that were still under way when the next one began."""
        self._incoming: dict[tuple[str, Channel], tuple[Address, TLSServerConnection]] = {}
        """Incoming connections and their peers' self-reported names, by node ID and channel."""
        self._datagrams: asyncio.DatagramTransport | None = None
        self._closed = False

    async def open(self, host: str = LOOPBACK, port: int = 0) -> Endpoint:
        """Listen and return the address.

        Port 0 chooses one that is free for TCP and UDP, and whose successor is free for TCP.

        Raises:
            Unavailable: the port is taken.
        """
        loop = asyncio.get_running_loop()
        for _ in range(1 if port else PORT_ATTEMPTS):
            with contextlib.ExitStack() as opened, contextlib.suppress(OSError, OverflowError):
                members = opened.enter_context(_create_listening_socket(host, port))
                chosen: int = members.getsockname()[1]
                joiners = opened.enter_context(
                    _create_listening_socket(host, chosen + JOINERS_PORT)
                )
                gossip = None
                if self._gossip_port:
                    gossip = opened.enter_context(_create_listening_socket(host, self._gossip_port))
                self._datagrams, _ = await loop.create_datagram_endpoint(
                    lambda: _DatagramProtocol(self._on_datagram), local_addr=(host, chosen)
                )
                opened.pop_all()
                self._admission.listen(members, self._serve_member_connection)
                self._admission.listen(joiners, self._serve_joining_node)
                if gossip is not None:
                    self._admission.listen(gossip, self._serve_member_connection)
                self.endpoints[self.name] = (host, chosen)
                return host, chosen
        raise Unavailable(
            f"{self.name} found no free port on {host}" + (f" ({port})" if port else "")
        )

    def update_endpoints(self, endpoints: Mapping[Address, Endpoint]) -> None:
        """Store the addresses of peers; reconnect to peers that have moved."""
        for peer, endpoint in endpoints.items():
            if self.endpoints.get(peer, endpoint) != endpoint:
                for (target, _), link in list(self._links.items()):
                    if target == peer and target != self.name:
                        link.on_broken()
            self.endpoints[peer] = endpoint

    def use_certificate(self, chain: bytes, key: bytes, trust: bytes) -> None:
        """Use these credentials from now on, and reconnect if the chain or the roots changed."""
        before = self.tls.chain, self.tls.trust
        self.tls.use(chain, key, trust)
        if before != (chain, trust):
            for (target, _), link in self._links.items():
                if target != self.name:
                    link.reconnect()

    def apply_faults(self, table: LinkTable) -> None:
        """Replace all faults on this node's outgoing links."""
        self._faults = dict(table)
        for link in (*self._links.values(), *self._superseded_links):
            link.wake()

    # ── sending ──────────────────────────────────────────────────────────────────────────────

    def send(self, target: Address, frame: bytes, channel: Channel) -> None:
        """Send a frame on a stream."""
        assert channel is not Channel.DATAGRAM, "expected a stream channel; use send_datagram"
        if self._closed:
            return
        if JOINER_SEPARATOR in target and not self._may_send_to_joiner(target, frame):
            self.on_frame_dropped(
                target,
                frame,
                "the joining node has disconnected or may not receive this message type",
            )
            return
        if channel is Channel.GOSSIP and self._gossip_port:
            if target in self.endpoints:
                signed = datagram(self.name, frame, self._key, self.tls.chain)
                self._write_datagram(signed, self.endpoints[target])
            return
        link = self._links.get((target, channel))
        if channel is Channel.GOSSIP_STREAM and link is not None and not link.is_idle:
            link.is_superseded = True
            unfinished = [older for older in self._superseded_links if not older.is_idle]
            self._superseded_links = [*unfinished, link]
            link = None
        if link is None:
            link = Link(target, channel, self, self._create_carrier(target, channel))
            self._links[target, channel] = link
        link.push(frame)

    def _may_send_to_joiner(self, joiner: Address, frame: bytes) -> bool:
        return joiner in self._joiners and peek_tag(frame) in _FOR_JOINERS

    def _create_carrier(self, target: Address, channel: Channel) -> FrameCarrier:
        if target == self.name:
            return _LoopbackCarrier(self, channel)
        if target in self._joiners:
            return _JoinerCarrier(self._joiners[target])
        if channel is Channel.GOSSIP_STREAM:
            return _ExchangeCarrier(self, target)
        carrier = self._carriers[target, channel] = _PeerCarrier(self, target, channel)
        return carrier

    def send_datagram(self, target: Address, frame: bytes) -> None:
        """Send a datagram now; it may be lost, duplicated or reordered."""
        endpoint = self.endpoints.get(target)
        if self._closed or endpoint is None or len(frame) > MAX_DATAGRAM_BYTES:
            return
        fault = self.get_link_fault(target)
        loop = asyncio.get_running_loop()
        copies = draw_datagram_copies(fault, self.entropy)
        if not copies:
            self.on_frame_dropped(target, frame, "lost")
        for _ in range(copies):
            delay = sample_datagram_delay(fault, len(frame), self.entropy) / SECOND
            if self.entropy.integer(1, MILLION) <= fault.reorder:
                delay += REORDER_SECONDS
            loop.call_later(
                delay, self._write_datagram, datagram(self.name, frame, self._key), endpoint
            )

    def _write_datagram(self, data: bytes, endpoint: Endpoint) -> None:
        if self._datagrams is not None and not self._closed:
            self._datagrams.sendto(data, endpoint)

    # ── callbacks of links ───────────────────────────────────────────────────────────────────

    def get_link_fault(self, target: Address) -> LinkFault:
        """Return the fault currently injected on the link to a peer."""
        return self._faults.get(target.partition(JOINER_SEPARATOR)[0], HEALTHY)

    def on_stream_lost(self, target: Address, channel: Channel) -> None:
        if not self._closed:
            self._receiver.on_stream_lost(target, channel)

    def on_frame_dropped(self, target: Address, frame: bytes, reason: str) -> None:
        if not self._closed:
            self._receiver.on_frame_dropped(target, frame, reason)

    async def connect(
        self, target: Address, channel: Channel
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a new connection to a peer. The caller must set a timeout.

        Raises:
            OSError: the peer's address is unknown, or it doesn't listen there.
        """
        endpoint = self.endpoints.get(target)
        if endpoint is None:
            raise ConnectionError(f"can't connect to {target}: its address is not known")
        host, port = endpoint
        chain = self.tls.chain
        if not chain:
            port += JOINERS_PORT
        elif channel is Channel.GOSSIP_STREAM and self._gossip_port:
            port = self._gossip_port
        reader, writer = await self._connect(host, port)
        age = time.monotonic_ns() - self._started_at
        writer.write(encode_frame(hello(self.name, channel, chain, age)))
        if self._gossip_port:
            limit = STREAM_TIMEOUT[channel] // MILLISECOND
            connection = writer.get_extra_info("socket")
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, limit)
        return reader, writer

    async def _connect(
        self, host: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a TLS connection that proves that this process knows the shared key."""
        loop = asyncio.get_running_loop()
        for attempt in range(1, CONNECT_ATTEMPTS + 1):
            connection = socket.socket()
            try:
                connection.setblocking(False)
                set_nodelay(connection)
                await loop.sock_connect(connection, (host, port))
                name = compute_connection_proof(self._key, connection.getsockname(), (host, port))
            except BaseException:
                connection.close()
                raise
            try:
                return await asyncio.open_connection(
                    sock=connection, ssl=self.tls.client, server_hostname=name
                )
            except ConnectionResetError:
                if attempt == CONNECT_ATTEMPTS:
                    raise
            await asyncio.sleep(RETRY_SECONDS)
        raise AssertionError("unreachable: the last connection attempt must return or raise")

    def deliver_frame(self, source: Address, channel: Channel, frame: bytes, chain: bytes) -> None:
        """Pass a received frame to the node, unless the transport is closed."""
        if not self._closed:
            self._receiver.on_frame_received(source, channel, frame, chain)

    def on_peer_closed(self, target: Address, channel: Channel) -> None:
        """Mark an outgoing link as broken after the peer has closed its connection."""
        link = self._links.get((target, channel))
        if link is not None and not self._closed:
            link.on_broken()

    # ── receiving ────────────────────────────────────────────────────────────────────────────

    async def _serve_member_connection(self, pending: PendingConnection) -> None:
        """Serve a peer whose certificate was verified in the handshake."""
        if self.tls.for_members is None:
            return
        connection = TLSServerConnection(self.tls.for_members)
        key: tuple[str, Channel] | None = None
        try:
            await connection.serve(pending.connection)
            greeting = decode_hello(await read_frame(connection.reader, MAX_UNAUTHENTICATED_BYTES))
            if not has_leaf_certificate(greeting.chain, connection.certificate):
                return  # The chain does not match the certificate of the TLS handshake.
            name = greeting.name
            channel = greeting.channel
            if self._gossip_port:
                self._close_stale_peer_connections(name, time.monotonic_ns() - greeting.age)
            node_id, unit = connection.subject
            limit = MAX_FRAME_BYTES if unit == ROLE_UNITS[MANAGER] else MAX_WORKER_BYTES
            if channel is Channel.GOSSIP_STREAM:
                # The connection stays pending, so admission limits the number and age of these.
                frame = await read_frame(connection.reader, limit)
                self.deliver_frame(name, channel, frame, greeting.chain)
                return
            pending.leave()
            key = (node_id, channel)
            before = self._incoming.get(key)
            self._incoming[key] = name, connection
            if before is not None:
                before[1].abort()
            while self._is_current_connection(key, connection):
                frame = await read_frame(connection.reader, limit)
                if self._is_current_connection(key, connection):
                    self.deliver_frame(name, channel, frame, greeting.chain)
                # Let other connections proceed, however much this peer has sent.
                await asyncio.sleep(0)
        except (RemoteProtocolError, asyncio.IncompleteReadError, OSError):
            # The peer has disconnected or violated the protocol; either way, close the stream.
            pass
        finally:
            connection.abort()
            if key is not None and self._is_current_connection(key, connection):
                del self._incoming[key]
                self._on_stream_ended(name, channel)

    def _close_stale_peer_connections(self, peer: Address, started_at: Instant) -> None:
        """Close stale connections to a restarted peer, which stay half-open after a power loss.

        Otherwise the first response to the new process would be sent on a dead stream and lost.
        """
        for key, carrier in list(self._carriers.items()):
            if key[0] == peer and carrier.was_open_before(started_at):
                self._links[key].on_broken()

    def _is_current_connection(
        self, key: tuple[str, Channel], connection: TLSServerConnection
    ) -> bool:
        current = self._incoming.get(key)
        return current is not None and current[1] is connection

    def _on_stream_ended(self, name: Address, channel: Channel) -> None:
        """Report a closed incoming stream, unless a peer of the same name is still connected."""
        others = (known for (_, used), (known, _) in self._incoming.items() if used is channel)
        if name not in others:
            self.on_stream_lost(name, channel)

    async def _serve_joining_node(self, pending: PendingConnection) -> None:
        """Serve a node that is joining the swarm, ignoring any certificate that it presents."""
        if self.tls.for_joiners is None:
            return
        connection = TLSServerConnection(self.tls.for_joiners)
        address = ""
        try:
            await connection.serve(pending.connection)
            greeting = decode_hello(await read_frame(connection.reader, MAX_UNAUTHENTICATED_BYTES))
            address = f"{greeting.name}{JOINER_SEPARATOR}{self.entropy.bytes(4).hex()}"
            self._joiners[address] = connection
            connection.write(encode_frame(hello(self.name, greeting.channel, self.tls.chain)))
            while True:
                frame = await read_frame(connection.reader, MAX_UNAUTHENTICATED_BYTES)
                if peek_tag(frame) not in _FROM_JOINERS:
                    return
                self.deliver_frame(address, greeting.channel, frame, b"")
                if not pending.is_expected:
                    await asyncio.sleep(UNTRUSTED_DELAY_SECONDS)
        except (RemoteProtocolError, asyncio.IncompleteReadError, OSError):
            pass
        finally:
            connection.abort()
            self._joiners.pop(address, None)
            for key in [key for key in self._links if key[0] == address]:
                self._links.pop(key).drop()

    def _on_datagram(self, data: bytes) -> None:
        with contextlib.suppress(RemoteProtocolError):
            sender, frame = decode_datagram(data, self._key)
            if sender.channel is Channel.GOSSIP and self._gossip_port:
                # Any holder of the key could present this chain, so it is trusted only for gossip.
                if self.tls.trust and peek_tag(frame) in _GOSSIP:
                    self.deliver_frame(sender.name, Channel.GOSSIP, frame, sender.chain)
            else:
                self.deliver_frame(sender.name, Channel.DATAGRAM, frame, b"")

    async def close(self) -> None:
        """Close all connections; nothing is reported afterwards."""
        self._closed = True
        for link in (*self._links.values(), *self._superseded_links):
            link.drop()
        if self._datagrams is not None:
            self._datagrams.close()
        self._admission.close()
        for _, connection in self._incoming.values():
            connection.abort()


def _create_listening_socket(host: str, port: int) -> socket.socket:
    return socket.create_server((host, port), backlog=BACKLOG)


class _PeerCarrier:
    """Sends frames to another node over a TCP connection that is opened on demand."""

    def __init__(self, transport: Transport, target: Address, channel: Channel) -> None:
        self._transport = transport
        self._target = target
        self._channel = channel
        self._writer: asyncio.StreamWriter | None = None
        self._opened_at: Instant = 0

    def was_open_before(self, at: Instant) -> bool:
        """Return True if the current connection was opened before time `at`."""
        return self._writer is not None and self._opened_at < at

    async def send_frame(self, frame: bytes) -> None:
        """Write a frame; wait if the peer doesn't read."""
        if self._writer is None:
            async with asyncio.timeout(CONNECT_SECONDS):  # TimeoutError is an OSError
                reader, writer = await self._transport.connect(self._target, self._channel)
            self._writer = writer
            self._opened_at = time.monotonic_ns()
            spawn(self._watch_connection(reader, writer))
        writer = self._writer
        writer.write(encode_frame(frame))
        await writer.drain()

    async def _watch_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Wait for the connection to close; on a joining node, also deliver its responses."""
        with contextlib.suppress(OSError, asyncio.IncompleteReadError, RemoteProtocolError):
            greeting = decode_hello(await read_frame(reader, MAX_UNAUTHENTICATED_BYTES))
            chain = (
                greeting.chain
                if has_leaf_certificate(greeting.chain, get_peer_certificate(writer))
                else b""
            )
            while True:
                frame = await read_frame(reader, MAX_JOIN_RESPONSE_BYTES)
                self._transport.deliver_frame(self._target, self._channel, frame, chain)
        if self._writer is writer:
            self._transport.on_peer_closed(self._target, self._channel)

    def finish(self) -> None:
        """Close the connection after everything was sent; the next frame opens a new one."""
        if self._writer is not None:
            self._writer.close()
            self._writer = None

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()
            self._writer = None


class _ExchangeCarrier:
    """Sends each frame of gossip's exchanges to another node over a new TCP connection."""

    def __init__(self, transport: Transport, target: Address) -> None:
        self._transport = transport
        self._target = target

    async def send_frame(self, frame: bytes) -> None:
        """Connect, write a frame, and wait until the peer has read it and closed the connection."""
        async with asyncio.timeout(STREAM_TIMEOUT[Channel.GOSSIP_STREAM] / SECOND):
            reader, writer = await self._transport.connect(self._target, Channel.GOSSIP_STREAM)
            try:
                writer.write(encode_frame(frame))
                with contextlib.suppress(ConnectionResetError):  # Peers close with a reset.
                    await reader.read(1)
            finally:
                writer.transport.abort()

    def finish(self) -> None:
        """Do nothing: no connection outlasts its frame."""

    def close(self) -> None:
        """Do nothing: no connection outlasts its frame."""


class _JoinerCarrier:
    """Sends frames to a joining node over the connection which that node opened."""

    def __init__(self, connection: TLSServerConnection) -> None:
        self._connection = connection

    async def send_frame(self, frame: bytes) -> None:
        """Write a frame; abort the connection if the joining node has stopped reading."""
        self._connection.write(encode_frame(frame))

    def finish(self) -> None:
        """Do nothing, because the joining node is responsible for closing the connection."""

    def close(self) -> None:
        self._connection.abort()


class _LoopbackCarrier:
    """Delivers the frames that a node sends to itself, without using a socket."""

    def __init__(self, transport: Transport, channel: Channel) -> None:
        self._transport = transport
        self._channel = channel

    async def send_frame(self, frame: bytes) -> None:
        """Deliver a frame to this node itself, after the step that sent the frame has finished."""
        own = self._transport
        own.deliver_frame(own.name, self._channel, frame, own.tls.chain)

    def finish(self) -> None:
        """Do nothing: there is no connection."""

    def close(self) -> None:
        """Do nothing: there is no connection."""


class _DatagramProtocol(asyncio.DatagramProtocol):
    """Forwards datagrams to a handler; UDP errors, such as a closed port, count as losses."""

    def __init__(self, handler: Callable[[bytes], None]) -> None:
        self._handler = handler

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        self._handler(data)


_GOSSIP = tags(*get_args(GossipMessage))
_FOR_JOINERS = tags(*get_args(FromCA))
_FROM_JOINERS = tags(*get_args(ToCA))
