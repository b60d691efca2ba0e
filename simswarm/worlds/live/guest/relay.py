"""Pass the tunnel's packets on late, twice or not at all: the faults that a firewall can't act.

Many kernels have no `tc netem`, so the agent does its work. The rules are those of a simulated link
(`sim/network/links.py`), applied to each packet.

Not here: the choice of the packets that come here (`faults.py`).
"""

from __future__ import annotations

import asyncio
import random
import socket
import struct
from collections.abc import Sequence

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.worlds.live.guest.lan import KIND_OF_PORT, OTHER_KIND, TUNNEL_PORT
from simswarm.worlds.live.guest.orders import IncomingFault
from simswarm.worlds.sim.distributions import MILLION, sampler, span_around
from simswarm.worlds.sim.network.faults import LinkKind

RELAY_PORT = 14790
SENDER_OFFSET = 18
"""The place of the sender's number in a packet of the tunnel: the end of its MAC address."""
MAX_PACKETS = 20_000
"""The relay drops further packets while it has this many; they take 30 MB."""
MAX_BACKLOG: Duration = 100 * MILLISECOND
"""A throttled link drops packets that would have to wait longer than this for their turn."""
_IP_OFFSET = 22
"""After the headers of VXLAN and Ethernet."""
_IP_HEADER = struct.Struct("!B5xHxB")
"""The version and length of the header, the flags and offset of the fragment, the protocol."""
_PORTS = struct.Struct("!HH")
_PROTOCOLS: dict[int, str] = {socket.IPPROTO_TCP: "tcp", socket.IPPROTO_UDP: "udp"}
_BUFFER_BYTES = 4 * 1024 * 1024


def needs_relay(incoming: IncomingFault) -> bool:
    """True if a link isn't cut, and has a fault that the kernel's rules can't act."""
    fault = incoming.fault
    is_late = fault.latency or fault.jitter or fault.bandwidth or fault.hold or incoming.latency
    return fault.loss < MILLION and bool(is_late or fault.duplicate or fault.reorder or fault.burst)


def kind_of(packet: bytes) -> LinkKind | None:
    """Return the kind of a packet of the tunnel; None for a fragment that isn't the first."""
    try:
        first, fragment, protocol = _IP_HEADER.unpack_from(packet, _IP_OFFSET)
        if fragment & 0x1FFF:
            return None
        ports = _PORTS.unpack_from(packet, _IP_OFFSET + 4 * (first & 0xF))
    except struct.error:
        return OTHER_KIND
    for (name, port), kind in KIND_OF_PORT.items():
        if name == _PROTOCOLS.get(protocol) and port in ports:
            return kind
    return OTHER_KIND


class ShapedLink:
    """The packets of one kind from one peer."""

    def __init__(self, incoming: IncomingFault, chance: random.Random) -> None:
        self.incoming = incoming
        self._fault = incoming.fault
        self._chance = chance
        self._added = sampler(span_around(self._fault.latency, self._fault.jitter))
        self._standing = None if incoming.latency is None else sampler(incoming.latency)
        self._free_at: Instant = 0
        self._is_losing = False

    def delays(self, size: int, now: Instant) -> list[Duration]:
        """Return the delay of each copy of a packet of `size` bytes; none if it is lost."""
        fault, waiting = self._fault, 0
        if self._is_lost_in_burst():
            return []
        if fault.bandwidth:
            if self._free_at - now > MAX_BACKLOG:
                return []
            self._free_at = max(self._free_at, now) + size * SECOND // fault.bandwidth
            waiting = self._free_at - now
        copies = 2 if self._happens(fault.duplicate) else 1
        return [waiting + self._latency() + self._overtaken() for _ in range(copies)]

    def _latency(self) -> Duration:
        latency = self._added.at(self._chance.getrandbits(32))
        if self._standing is not None:
            total = self._standing.at(self._chance.getrandbits(32))
            latency += max(0, total - self.incoming.own_latency)
        return latency

    def _overtaken(self) -> Duration:
        """Return the further delay of a reordered packet; timers can't wait for less than 1 ms."""
        if not self._happens(self._fault.reorder):
            return 0
        return max(MILLISECOND, self._latency() + self._latency())

    def _is_lost_in_burst(self) -> bool:
        loss, burst = self._fault.loss, self._fault.burst
        if not burst:
            return False
        if self._is_losing:
            self._is_losing = not self._happens(MILLION // burst)
        else:
            self._is_losing = self._happens(loss * MILLION // (MILLION - loss) // burst)
        return self._is_losing

    def _happens(self, parts: int) -> bool:
        return parts > 0 and self._chance.randrange(MILLION) < parts


class Relay(asyncio.DatagramProtocol):
    """The relay of this host. It opens its port when it is first needed."""

    def __init__(self) -> None:
        self._transport: asyncio.DatagramTransport | None = None
        self._chance = random.Random()
        self._links: dict[tuple[int, LinkKind], ShapedLink] = {}
        self._last_kind: dict[int, LinkKind] = {}
        """By peer; the fragments of a packet follow each other."""
        self._held: list[tuple[int, LinkKind, bytes]] = []
        self._delayed = 0

    async def use(self, faults: Sequence[IncomingFault]) -> None:
        """Replace all faults, and release the packets that are no longer held."""
        known = {link.incoming: link for link in self._links.values()}
        self._links = {
            (one.peer, one.kind): known.get(one) or ShapedLink(one, self._chance)
            for one in faults
            if needs_relay(one)
        }
        if self._links and self._transport is None:
            listening = socket.socket(type=socket.SOCK_DGRAM)
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            listening.bind(("", RELAY_PORT))
            loop = asyncio.get_running_loop()
            self._transport, _ = await loop.create_datagram_endpoint(lambda: self, sock=listening)
        held, self._held = self._held, []
        for peer, kind, packet in held:
            self._shape(peer, kind, packet)

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        peer = int.from_bytes(data[SENDER_OFFSET : SENDER_OFFSET + 2])
        kind = self._last_kind[peer] = kind_of(data) or self._last_kind.get(peer, OTHER_KIND)
        self._shape(peer, kind, data)

    def _shape(self, peer: int, kind: LinkKind, packet: bytes) -> None:
        link, loop = self._links.get((peer, kind)), asyncio.get_running_loop()
        if link is None:
            self._send(packet)
        elif self._delayed + len(self._held) >= MAX_PACKETS:
            return
        elif link.incoming.fault.hold:
            self._held.append((peer, kind, packet))
        else:
            for delay in link.delays(len(packet) - _IP_OFFSET, round(loop.time() * SECOND)):
                self._delayed += 1
                loop.call_later(delay / SECOND, self._send_delayed, packet)

    def _send_delayed(self, packet: bytes) -> None:
        self._delayed -= 1
        self._send(packet)

    def _send(self, packet: bytes) -> None:
        assert self._transport is not None, "the packet has arrived there"
        self._transport.sendto(packet, ("127.0.0.1", TUNNEL_PORT))
