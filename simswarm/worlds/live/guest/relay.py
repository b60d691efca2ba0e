"""A user-space relay that delays, duplicates, reorders and drops the LAN tunnel's packets.

It implements the link faults that firewall rules cannot, since many kernels are built without `tc
netem`. Each packet is subject to the same rules as on a simulated link (`sim/network/links.py`).

The rules that redirect packets to the relay are in `faults.py`.
"""

from __future__ import annotations

import asyncio
import random
import socket
import struct
from collections.abc import Sequence

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.worlds.live.guest.commands import IncomingFault
from simswarm.worlds.live.guest.lan import KIND_OF_PORT, OTHER_KIND, TUNNEL_PORT
from simswarm.worlds.sim.distributions import MILLION, sampler
from simswarm.worlds.sim.network.faults import list_added_latencies

RELAY_PORT = 14790
SENDER_OFFSET = 18
"""The offset of the sender's number (the end of its MAC address) in a tunnel packet."""
MAX_PACKETS = 20_000
"""The maximum number of buffered packets (about 30 MB); further packets are dropped."""
MAX_BACKLOG: Duration = 100 * MILLISECOND
"""The maximum queueing delay on a throttled link; further packets are dropped."""
_IP_OFFSET = 22
"""The offset of the inner IP header, after the VXLAN and Ethernet headers."""
_IP_HEADER = struct.Struct("!B5xHxB")
"""IPv4 header fields: version and header length, flags and fragment offset, protocol."""
_PORTS = struct.Struct("!HH")
_PROTOCOLS: dict[int, str] = {socket.IPPROTO_TCP: "tcp", socket.IPPROTO_UDP: "udp"}
_BUFFER_BYTES = 4 * 1024 * 1024


def needs_relay(incoming: IncomingFault) -> bool:
    """Return True if a link fault needs the user-space relay, because nftables cannot apply it."""
    fault = incoming.fault
    is_delayed = list_added_latencies(fault) or fault.bandwidth or fault.hold or incoming.latency
    return fault.loss < MILLION and bool(
        is_delayed or fault.duplicate or fault.reorder or fault.burst
    )


def classify_packet(packet: bytes) -> LinkKind | None:
    """Return the traffic kind of a tunnel packet, or None for a non-initial IP fragment."""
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
    """Traffic shaping state for one kind of packets from one peer."""

    def __init__(self, incoming: IncomingFault, rng: random.Random) -> None:
        self.incoming = incoming
        self._fault = incoming.fault
        self._rng = rng
        self._added_latencies = list_added_latencies(self._fault)
        self._baseline_latency = None if incoming.latency is None else sampler(incoming.latency)
        self._free_at: Instant = 0
        self._is_losing = False

    def delays(self, size: int, now: Instant) -> list[Duration]:
        """Return a delay for each copy of a packet, or an empty list if it is dropped."""
        fault = self._fault
        waiting = 0
        if self._is_lost_in_burst():
            return []
        if fault.bandwidth:
            if self._free_at - now > MAX_BACKLOG:
                return []
            self._free_at = max(self._free_at, now) + size * SECOND // fault.bandwidth
            waiting = self._free_at - now
        copies = 2 if self._occurs_with_probability(fault.duplicate) else 1
        return [
            waiting + self._sample_latency() + self._sample_reorder_delay() for _ in range(copies)
        ]

    def _sample_latency(self) -> Duration:
        latency = sum(added.at(self._rng.getrandbits(32)) for added in self._added_latencies)
        if self._baseline_latency is not None:
            total = self._baseline_latency.at(self._rng.getrandbits(32))
            latency += max(0, total - self.incoming.own_latency)
        return latency

    def _sample_reorder_delay(self) -> Duration:
        """Return the extra delay if a packet is reordered: at least 1 ms, the timer resolution."""
        if not self._occurs_with_probability(self._fault.reorder):
            return 0
        return max(MILLISECOND, self._sample_latency() + self._sample_latency())

    def _is_lost_in_burst(self) -> bool:
        loss = self._fault.loss
        burst = self._fault.burst
        if not burst:
            return False
        if self._is_losing:
            self._is_losing = not self._occurs_with_probability(MILLION // burst)
        else:
            self._is_losing = self._occurs_with_probability(
                loss * MILLION // (MILLION - loss) // burst
            )
        return self._is_losing

    def _occurs_with_probability(self, parts_per_million: int) -> bool:
        return parts_per_million > 0 and self._rng.randrange(MILLION) < parts_per_million


class Relay(asyncio.DatagramProtocol):
    """The packet relay of this host. Its UDP socket is opened on first use."""

    def __init__(self) -> None:
        self._transport: asyncio.DatagramTransport | None = None
        self._rng = random.Random()
        self._links: dict[tuple[int, LinkKind], ShapedLink] = {}
        self._last_kind: dict[int, LinkKind] = {}
        """The kind of each peer's last packet, which its subsequent IP fragments inherit."""
        self._held: list[tuple[int, LinkKind, bytes]] = []
        self._delayed = 0

    async def use(self, faults: Sequence[IncomingFault]) -> None:
        """Replace all link faults, and forward the buffered packets that are no longer blocked."""
        known = {link.incoming: link for link in self._links.values()}
        self._links = {
            (fault.peer, fault.kind): known.get(fault) or ShapedLink(fault, self._rng)
            for fault in faults
            if needs_relay(fault)
        }
        if self._links and self._transport is None:
            listening = socket.socket(type=socket.SOCK_DGRAM)
            listening.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, _BUFFER_BYTES)
            listening.bind(("", RELAY_PORT))
            loop = asyncio.get_running_loop()
            self._transport, _ = await loop.create_datagram_endpoint(lambda: self, sock=listening)
        held = self._held
        self._held = []
        for peer, kind, packet in held:
            self._apply_fault_to_packet(peer, kind, packet)

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        peer = int.from_bytes(data[SENDER_OFFSET : SENDER_OFFSET + 2])
        kind = self._last_kind[peer] = classify_packet(data) or self._last_kind.get(
            peer, OTHER_KIND
        )
        self._apply_fault_to_packet(peer, kind, data)

    def _apply_fault_to_packet(self, peer: int, kind: LinkKind, packet: bytes) -> None:
        link = self._links.get((peer, kind))
        loop = asyncio.get_running_loop()
        if link is None:
            self._send_packet(packet)
        elif self._delayed + len(self._held) >= MAX_PACKETS:
            return
        elif link.incoming.fault.hold:
            self._held.append((peer, kind, packet))
        else:
            for delay in link.delays(len(packet) - _IP_OFFSET, round(loop.time() * SECOND)):
                self._delayed += 1
                loop.call_later(delay / SECOND, self._send_delayed_packet, packet)

    def _send_delayed_packet(self, packet: bytes) -> None:
        self._delayed -= 1
        self._send_packet(packet)

    def _send_packet(self, packet: bytes) -> None:
        assert self._transport is not None, "the relay's UDP socket must be open"
        self._transport.sendto(packet, ("127.0.0.1", TUNNEL_PORT))
