"""A node's sockets: TLS with frames for streams, UDP for datagrams.

    A ── link (B, heartbeat) ──> connection ──> B: hello(A, heartbeat), frame, frame, …
    A ── link (B, consensus) ──> another connection

There is one connection per peer, channel and direction, opened when there is something to send, so
that a large message never delays a heartbeat. Both ends first send a hello with their name and
certificates. A joiner has no certificate yet, so nobody could connect to it and verify it. It gets
its answers on the connection that it opened, under an address that exists only for this connection
("w1?4f9a02c1").
Faults are applied to outgoing frames (`live/faults.py`), except on a host, whose kernel applies
them. There, gossip travels as in Docker: in UDP signed with a shared key, and on a TCP port of its
own. A stream breaks when its data hasn't been acknowledged for its channel's timeout.

Invariants:
    I1. Both ends of a stream have certificates of the same root. The exception are joiners'
        connections, on which this node sends only answers about certificates.
    I2. A peer's new connection for a channel replaces the old one: frames of a broken stream never
        arrive after those of the next.
    I3. This module checks only the framing of received data; a wrong frame ends the connection and
        nothing else.
    I4. A name alone proves nothing. Messages to a member go to its known address, and only if the
        peer there has a certificate of our root; answers to a joiner go to the connection that sent
        the request.

Not here: order and limits (`live/link.py`), certificates (`live/tls.py`), the
number of connections (`live/admission.py`).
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
from simswarm.swarm.pki.certificates import MANAGER, ROLE_UNITS, has_leaf
from simswarm.swarm.wire.ca import FromCA, ToCA
from simswarm.swarm.wire.codec import tag_of, tags
from simswarm.worlds.live.admission import (
    BACKLOG,
    RETRY_SECONDS,
    Admission,
    Pending,
    limits_for,
    open_files_limit,
    set_nodelay,
)
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.faults import HEALTHY, LinkTable, datagram_copies, datagram_delay
from simswarm.worlds.live.framing import (
    JOINER_MARK,
    MAX_ANSWER_BYTES,
    MAX_DATAGRAM_BYTES,
    MAX_FRAME_BYTES,
    MAX_UNPROVEN_BYTES,
    MAX_WORKER_BYTES,
    datagram,
    framed,
    hello,
    read_datagram,
    read_frame,
    read_hello,
)
from simswarm.worlds.live.link import Carrier, Link
from simswarm.worlds.live.sharedkey import Endpoint, connection_proof
from simswarm.worlds.live.tls import JOINERS_PORT, Accepted, TLSContexts, peer_certificate
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.streams import STREAM_TIMEOUT

LOOPBACK = "127.0.0.1"
CONNECT_SECONDS = 3.0
CONNECT_ATTEMPTS = 3
"""A busy node may reset a connection before the peer could identify itself."""
STRANGER_SECONDS = 0.1
"""Pause between two requests of a peer without a certificate that doesn't know the shared key."""
PORT_ATTEMPTS = 200
REORDER_SECONDS = 0.02
"""Extra delay of a reordered datagram."""


class Receiver(Protocol):
    """Receives frames and events: the node's driver."""

    def arrived(self, source: Address, channel: Channel, frame: bytes, chain: bytes) -> None:
        """Take a frame, with the certificates that the sender has presented."""

    def lost(self, target: Address, channel: Channel) -> None:
        """Called when a stream to or from a peer broke."""

    def dropped(self, target: Address, frame: bytes, why: str) -> None:
        """Called when a frame was lost, for the trace."""


class Transport:
    """All sockets of one node."""

    def __init__(
        self,
        name: Address,
        receiver: Receiver,
        entropy: Entropy,
        key: bytes = b"",
        gossip_port: int = 0,
    ) -> None:
        """`key` is the secret that the processes of this swarm share. `gossip_port` is that of all
        nodes' streams of gossip; 0 unless the node is on a host."""
        self._gossip_port = gossip_port
        self._started_at = time.monotonic_ns()
        self._carriers: dict[tuple[Address, Channel], _PeerCarrier] = {}
        self.name = name
        self.entropy = entropy
        self._receiver = receiver
        self.endpoints: dict[Address, Endpoint] = {}
        self.tls = TLSContexts()
        self._key = key
        self._admission = Admission(key, limits_for(open_files_limit()))
        self._joiners: dict[Address, Accepted] = {}
        """Connections of joiners, by the addresses that were created for them."""
        self._faults: dict[Address, LinkFault] = {}
        self._links: dict[tuple[Address, Channel], Link] = {}
        self._incoming: dict[tuple[str, Channel], tuple[Address, Accepted]] = {}
        """By the node id in the certificate. The name is what the peer calls itself."""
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
                members = opened.enter_context(_listen(host, port))
                chosen: int = members.getsockname()[1]
                joiners = opened.enter_context(_listen(host, chosen + JOINERS_PORT))
                gossip = None
                if self._gossip_port:
                    gossip = opened.enter_context(_listen(host, self._gossip_port))
                self._datagrams, _ = await loop.create_datagram_endpoint(
                    self._protocol, local_addr=(host, chosen)
                )
                opened.pop_all()
                self._admission.listen(members, self._serve_member)
                self._admission.listen(joiners, self._serve_joiner)
                if gossip is not None:
                    self._admission.listen(gossip, self._serve_member)
                self.endpoints[self.name] = (host, chosen)
                return host, chosen
        raise Unavailable(f"{self.name}: no free port on {host}" + (f" ({port})" if port else ""))

    def _protocol(self) -> _Datagrams:
        return _Datagrams(self._on_datagram)

    def update_endpoints(self, endpoints: Mapping[Address, Endpoint]) -> None:
        """Store the addresses of peers; reconnect to peers that have moved."""
        for peer, endpoint in endpoints.items():
            if self.endpoints.get(peer, endpoint) != endpoint:
                for (target, _), link in list(self._links.items()):
                    if target == peer and target != self.name:
                        link.on_broken()
            self.endpoints[peer] = endpoint

    def use_certificate(self, chain: bytes, key: bytes, trust: bytes) -> None:
        """Use these certificates from now on, and reconnect where others were presented."""
        before = self.tls.chain, self.tls.trust
        self.tls.use(chain, key, trust)
        if before != (chain, trust):
            for (target, _), link in self._links.items():
                if target != self.name:
                    link.reconnect()

    def apply_faults(self, table: LinkTable) -> None:
        """Apply these link faults from now on, and no others."""
        self._faults = dict(table)
        for link in self._links.values():
            link.wake()

    # ── sending ──────────────────────────────────────────────────────────────────────────────

    def send(self, target: Address, frame: bytes, channel: Channel) -> None:
        """Send a frame on a stream."""
        assert channel is not Channel.DATAGRAM, "datagrams have no queue"
        if self._closed:
            return
        if JOINER_MARK in target and not self._may_answer(target, frame):
            self.dropped(target, frame, "not allowed for a joiner, or the joiner is gone")
            return
        if channel is Channel.GOSSIP and self._gossip_port:
            if target in self.endpoints:
                signed = datagram(self.name, frame, self._key, self.tls.chain)
                self._emit(signed, self.endpoints[target])
            return
        link = self._links.get((target, channel))
        if link is None:
            link = Link(target, channel, self, self._carrier(target, channel))
            self._links[target, channel] = link
        link.push(frame)

    def _may_answer(self, joiner: Address, frame: bytes) -> bool:
        return joiner in self._joiners and tag_of(frame) in _FOR_JOINERS

    def _carrier(self, target: Address, channel: Channel) -> Carrier:
        if target == self.name:
            return _LoopbackCarrier(self, channel, self._receiver)
        if target in self._joiners:
            return _JoinerCarrier(self._joiners[target])
        carrier = self._carriers[target, channel] = _PeerCarrier(self, target, channel)
        return carrier

    def send_datagram(self, target: Address, frame: bytes) -> None:
        """Send a datagram now; it may be lost, duplicated or reordered."""
        endpoint = self.endpoints.get(target)
        if self._closed or endpoint is None or len(frame) > MAX_DATAGRAM_BYTES:
            return
        fault = self.fault(target)
        loop = asyncio.get_running_loop()
        copies = datagram_copies(fault, self.entropy)
        if not copies:
            self.dropped(target, frame, "lost")
        for _ in range(copies):
            delay = datagram_delay(fault, len(frame), self.entropy) / SECOND
            if self.entropy.integer(1, MILLION) <= fault.reorder:
                delay += REORDER_SECONDS
            loop.call_later(delay, self._emit, datagram(self.name, frame, self._key), endpoint)

    def _emit(self, data: bytes, endpoint: Endpoint) -> None:
        if self._datagrams is not None and not self._closed:
            self._datagrams.sendto(data, endpoint)

    # ── callbacks of links ───────────────────────────────────────────────────────────────────

    def fault(self, target: Address) -> LinkFault:
        """Return the fault of the link to a peer."""
        return self._faults.get(target.partition(JOINER_MARK)[0], HEALTHY)

    def lost(self, target: Address, channel: Channel) -> None:
        if not self._closed:
            self._receiver.lost(target, channel)

    def dropped(self, target: Address, frame: bytes, why: str) -> None:
        if not self._closed:
            self._receiver.dropped(target, frame, why)

    async def connect(
        self, target: Address, channel: Channel
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a new connection to a peer.

        Raises:
            OSError: the peer's address is unknown, or it doesn't listen there.
        """
        endpoint = self.endpoints.get(target)
        if endpoint is None:
            raise ConnectionError(f"the address of {target} is not known")
        host, port = endpoint
        chain = self.tls.chain
        if not chain:
            port += JOINERS_PORT
        elif channel is Channel.GOSSIP_STREAM and self._gossip_port:
            port = self._gossip_port
        async with asyncio.timeout(CONNECT_SECONDS):  # TimeoutError is an OSError
            reader, writer = await self._connect(host, port)
            age = time.monotonic_ns() - self._started_at
            writer.write(framed(hello(self.name, channel, chain, age)))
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
                name = connection_proof(self._key, connection.getsockname(), (host, port))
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
        raise AssertionError("the last attempt returns or raises")

    def answered(self, source: Address, channel: Channel, frame: bytes, chain: bytes) -> None:
        """Take a manager's answer to this joiner."""
        if not self._closed:
            self._receiver.arrived(source, channel, frame, chain)

    def ended(self, target: Address, channel: Channel) -> None:
        """Break the link whose connection the peer has closed."""
        link = self._links.get((target, channel))
        if link is not None and not self._closed:
            link.on_broken()

    # ── receiving ────────────────────────────────────────────────────────────────────────────

    async def _serve_member(self, pending: Pending) -> None:
        """Serve a peer whose certificate was verified in the handshake."""
        if self.tls.for_members is None:
            return
        connection = Accepted(self.tls.for_members)
        key: tuple[str, Channel] | None = None
        try:
            await connection.serve(pending.connection)
            greeting = read_hello(await read_frame(connection.reader, MAX_UNPROVEN_BYTES))
            if not has_leaf(greeting.chain, connection.certificate):
                return  # The chain belongs to somebody else.
            pending.leave()
            name, channel = greeting.name, greeting.channel
            if self._gossip_port:
                self._break_older_streams(name, time.monotonic_ns() - greeting.age)
            node_id, unit = connection.subject
            limit = MAX_FRAME_BYTES if unit == ROLE_UNITS[MANAGER] else MAX_WORKER_BYTES
            key = (node_id, channel)
            before = self._incoming.get(key)
            self._incoming[key] = name, connection
            if before is not None:
                before[1].abort()
            while self._is_current(key, connection):
                frame = await read_frame(connection.reader, limit)
                if self._is_current(key, connection) and not self._closed:
                    self._receiver.arrived(name, channel, frame, greeting.chain)
                # Let other connections proceed, however much this peer has sent.
                await asyncio.sleep(0)
        except (RemoteProtocolError, asyncio.IncompleteReadError, OSError):
            # The peer has gone or doesn't speak this protocol: the stream is over in both cases.
            pass
        finally:
            connection.abort()
            if key is not None and self._is_current(key, connection):
                del self._incoming[key]
                self._stream_ended(name, channel)

    def _break_older_streams(self, peer: Address, started_at: Instant) -> None:
        """Break the streams to a peer's last process, which a power loss has ended without a word.

        Otherwise the first answer to the new process would be lost on them.
        """
        for key, carrier in list(self._carriers.items()):
            if key[0] == peer and carrier.was_open_before(started_at):
                self._links[key].on_broken()

    def _is_current(self, key: tuple[str, Channel], connection: Accepted) -> bool:
        current = self._incoming.get(key)
        return current is not None and current[1] is connection

    def _stream_ended(self, name: Address, channel: Channel) -> None:
        """Report the end of a peer's stream, unless another node uses the same name."""
        others = (known for (_, used), (known, _) in self._incoming.items() if used is channel)
        if name not in others:
            self.lost(name, channel)

    async def _serve_joiner(self, pending: Pending) -> None:
        """Serve a peer without a certificate; certificates that it presents anyway are ignored."""
        if self.tls.for_joiners is None:
            return
        connection = Accepted(self.tls.for_joiners)
        address = ""
        try:
            await connection.serve(pending.connection)
            greeting = read_hello(await read_frame(connection.reader, MAX_UNPROVEN_BYTES))
            address = f"{greeting.name}{JOINER_MARK}{self.entropy.bytes(4).hex()}"
            self._joiners[address] = connection
            connection.write(framed(hello(self.name, greeting.channel, self.tls.chain)))
            while True:
                frame = await read_frame(connection.reader, MAX_UNPROVEN_BYTES)
                if tag_of(frame) not in _FROM_JOINERS:
                    return
                if not self._closed:
                    self._receiver.arrived(address, greeting.channel, frame, b"")
                if not pending.is_expected:
                    await asyncio.sleep(STRANGER_SECONDS)
        except (RemoteProtocolError, asyncio.IncompleteReadError, OSError):
            pass
        finally:
            connection.abort()
            self._joiners.pop(address, None)
            for key in [key for key in self._links if key[0] == address]:
                self._links.pop(key).drop()

    def _on_datagram(self, data: bytes) -> None:
        with contextlib.suppress(RemoteProtocolError):
            sender, frame = read_datagram(data, self._key)
            if self._closed:
                return
            if sender.channel is Channel.GOSSIP and self._gossip_port:
                # Anybody with the key could show these certificates, so they count for gossip only.
                if self.tls.trust and tag_of(frame) in _GOSSIP:
                    self._receiver.arrived(sender.name, Channel.GOSSIP, frame, sender.chain)
            else:
                self._receiver.arrived(sender.name, Channel.DATAGRAM, frame, b"")

    async def close(self) -> None:
        """Close all connections; nothing is reported afterwards."""
        self._closed = True
        for link in self._links.values():
            link.drop()
        if self._datagrams is not None:
            self._datagrams.close()
        self._admission.close()
        for _, connection in self._incoming.values():
            connection.abort()


def _listen(host: str, port: int) -> socket.socket:
    return socket.create_server((host, port), backlog=BACKLOG)


class _PeerCarrier:
    """The carrier of a link to another node: a TCP connection, opened on demand."""

    def __init__(self, transport: Transport, target: Address, channel: Channel) -> None:
        self._transport = transport
        self._target = target
        self._channel = channel
        self._writer: asyncio.StreamWriter | None = None
        self._opened_at: Instant = 0

    def was_open_before(self, at: Instant) -> bool:
        """True if it has a connection that is older than this time."""
        return self._writer is not None and self._opened_at < at

    async def carry(self, frame: bytes) -> None:
        """Write a frame; wait if the peer doesn't read."""
        if self._writer is None:
            reader, writer = await self._transport.connect(self._target, self._channel)
            self._writer, self._opened_at = writer, time.monotonic_ns()
            spawn(self._watch(reader, writer))
        writer = self._writer
        writer.write(framed(frame))
        await writer.drain()

    async def _watch(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Wait for the end of a connection; for a joiner, also receive the answers on it."""
        with contextlib.suppress(OSError, asyncio.IncompleteReadError, RemoteProtocolError):
            greeting = read_hello(await read_frame(reader, MAX_UNPROVEN_BYTES))
            chain = greeting.chain if has_leaf(greeting.chain, peer_certificate(writer)) else b""
            while True:
                frame = await read_frame(reader, MAX_ANSWER_BYTES)
                self._transport.answered(self._target, self._channel, frame, chain)
        if self._writer is writer:
            self._transport.ended(self._target, self._channel)

    def finish(self) -> None:
        """Close the connection after everything was sent; the next frame opens a new one."""
        if self._writer is not None:
            self._writer.close()
            self._writer = None

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()
            self._writer = None


class _JoinerCarrier:
    """The carrier of a link to a joiner: the connection that the joiner opened."""

    def __init__(self, connection: Accepted) -> None:
        self._connection = connection

    async def carry(self, frame: bytes) -> None:
        """Write a frame; a joiner that doesn't read loses its connection."""
        self._connection.write(framed(frame))

    def finish(self) -> None:
        """Do nothing: the joiner ends the connection."""

    def close(self) -> None:
        self._connection.abort()


class _LoopbackCarrier:
    """The carrier of a node's link to itself."""

    def __init__(self, transport: Transport, channel: Channel, receiver: Receiver) -> None:
        self._transport = transport
        self._channel = channel
        self._receiver = receiver

    async def carry(self, frame: bytes) -> None:
        """Deliver a frame, never within the step that sent it: links run in their own tasks."""
        own = self._transport
        self._receiver.arrived(own.name, self._channel, frame, own.tls.chain)

    def finish(self) -> None:
        """Do nothing: there is no connection."""

    def close(self) -> None:
        """Do nothing: there is no connection."""


class _Datagrams(asyncio.DatagramProtocol):
    """Passes datagrams on; UDP errors (a port on which nobody listens) count as losses."""

    def __init__(self, handler: Callable[[bytes], None]) -> None:
        self._handler = handler

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        self._handler(data)


_GOSSIP = tags(*get_args(GossipMessage))
_FOR_JOINERS = tags(*get_args(FromCA))
_FROM_JOINERS = tags(*get_args(ToCA))
