"""The path of a TCP connection between two nodes, and the times that Linux needs on it.

Phases are modelled, not packets: a request or a small answer is one packet, and a large answer is a
transfer at the rate that loss, latency and bandwidth allow.

Simplified: transfers don't share a link's bandwidth. The source of every connection is its node's
own address on the network, as it is behind a virtual IP or the routing mesh.
Source: Linux (TCP_INIT_CWND); libnetwork drivers/overlay/encryption.go (maxMTU);
Padhye et al., Modeling TCP throughput (1998), equation 30.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import sqrt

from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.network.links import Link
from simswarm.worlds.sim.network.streams import RTO, RTO_MAX
from simswarm.worlds.sim.traffic.requests import Route
from simswarm.worlds.sim.traffic.routing import find_peer
from simswarm.worlds.sim.world import World

FIRST_WINDOW = 10
"""The number of packets that a sender sends before it waits for an acknowledgement."""
HEADER_BYTES = 40 + 50
"""The headers of TCP and IP, and those that VXLAN adds."""


def timeouts(first: Duration) -> Iterator[Duration]:
    """Yield the times between the attempts to send one packet, without end."""
    timeout = first
    while True:
        yield timeout
        timeout = min(2 * timeout, RTO_MAX)


def data_timeouts(round_trip: Duration) -> Iterator[Duration]:
    """Yield the times between the attempts to send data: 0.2, 0.2, 0.4, 0.8 … s on a fast link.

    The first is the tail loss probe (RFC 8985), after which the retransmission timer restarts.
    """
    yield RTO + round_trip
    yield from timeouts(RTO + round_trip)


def tables_of(host: Host) -> NodeNetworks | None:
    """Return a node's tables; None if it is down or in no swarm."""
    return host.node.lifecycle.networks if isinstance(host.node, Node) else None


def is_blocked(link: Link) -> bool:
    """True if no packet gets over a link now."""
    return link.cut or link.holds or link.loss >= MILLION


def entry_obstacle(host: Host) -> str:
    """Return why a node doesn't react to a request that starts there; empty if it does."""
    if not host.port.powered:
        return f"{host.name} is down"
    return f"{host.name} is frozen" if host.paused else ""


class Path:
    """The way from the entry node to the node of a route's address, and back.

    The methods named `…_obstacle` return why the next packet is lost, or an empty text.
    """

    __slots__ = ("_back", "_entry", "_neighbours", "_target", "_there", "route", "tables")

    def __init__(
        self, world: World, entry: str, tables: NodeNetworks, route: Route, neighbours: set[str]
    ) -> None:
        """`neighbours`: the addresses in the ARP cache of the container at the route's end."""
        self.route, self._neighbours = route, neighbours
        self.tables = tables
        """Those of the entry node, which gets new ones when it restarts."""
        self._entry, self._target = world.hosts[entry], world.hosts[route.node]
        self._there = world.overlay_link(entry, route.node)
        self._back = world.overlay_link(route.node, entry)

    def forward_obstacle(self) -> str:
        """Try to send a packet to the server."""
        route, entry = self.route, self._entry.name
        if obstacle := self._node_obstacle():
            return obstacle
        is_remote = route.node != entry and self.tables.is_on(route.network)
        if is_remote and not find_peer(entry, self.tables, route.network, route.address):
            return f"{entry} no longer knows the node of {route.address}"
        return _link_obstacle(self._there)

    def backward_obstacle(self, packet_size: int = 0) -> str:
        """Try to send a packet of this many bytes to the caller."""
        if obstacle := self._node_obstacle() or self._missing_peer():
            return obstacle
        if 0 < self._back.mtu < packet_size:
            mtu = self._back.mtu
            return f"the answer had packets of {packet_size} bytes, and the link's MTU was {mtu}"
        return _link_obstacle(self._back)

    def transfer_obstacle(self) -> str:
        """Return why a transfer stalls. Random losses only slow it down: see `rate`."""
        if obstacle := self._node_obstacle() or self._missing_peer():
            return obstacle
        blocked = [link for link in (self._back, self._there) if is_blocked(link)]
        return _link_obstacle(blocked[0]) if blocked else ""

    def _node_obstacle(self) -> str:
        if not self._target.port.powered:
            return f"{self._target.name} is down"
        if tables_of(self._entry) not in (None, self.tables):
            return f"{self._entry.name} went down"
        return entry_obstacle(self._entry)

    def _missing_peer(self) -> str:
        """Look up the caller's address in the tables of the server's node.

        Only a container's first answer to a caller needs them. Then its ARP cache has the caller,
        and VXLAN learns the caller's node from the packets that arrive.
        """
        entry, target, network = self._entry.name, self._target.name, self.route.network
        if entry == target:
            return ""
        address, tables = self.tables.own_address(network), tables_of(self._target)
        # Without dockerd the kernel keeps the entries that it has.
        if not address or tables is None:
            return ""
        node = find_peer(target, tables, network, address)
        if node == entry or (not node and address in self._neighbours):
            self._neighbours.add(address)
            return ""
        return f"{target} doesn't know the way back to {entry}"

    def forward_delay(self) -> Duration:
        """Draw the time that a packet needs to the server."""
        return self._there.delay()

    def backward_delay(self) -> Duration:
        """Draw the time that a packet needs to the caller."""
        return self._back.delay()

    def sending_time(self, size: int) -> Duration:
        """Return the time that the bandwidth needs for `size` bytes of an answer."""
        bandwidth = self._back.bandwidth
        return size * SECOND // bandwidth if bandwidth else 0

    def rate(self, window: int, segment: int, round_trip: Duration) -> int:
        """Return the bytes per second of a transfer.

        Args:
            window: The bytes that slow start allows in one round trip by now.
            segment: The bytes of data in a packet.
            round_trip: In nanoseconds.
        """
        limits = [window * SECOND // max(round_trip, 1)]
        if self._back.bandwidth:
            limits.append(self._back.bandwidth)
        if loss := self._back.loss / MILLION:
            # Linux repairs most losses without a timeout (SACK, RACK), which Padhye's share doesn't
            # allow for. The exponent is fitted to the downloads in `results/servers.md`.
            share_of_timeouts = min(1.0, 3 * sqrt(3 * loss / 8)) ** 3
            waiting = (RTO + round_trip) * loss * (1 + 32 * loss * loss)
            per_segment = round_trip * sqrt(2 * loss / 3) + share_of_timeouts * waiting
            limits.append(int(segment * SECOND / per_segment))
        return max(1, min(limits))


def _link_obstacle(link: Link) -> str:
    if is_blocked(link):
        return f"no packets pass from {link.source} to {link.target}"
    if link.loss and link.loses():
        return f"the link from {link.source} to {link.target} loses packets"
    return ""
