"""Models the network path of a TCP connection between two nodes, with Linux's timing.

Phases are modelled, not packets: a request or a small response is one packet, and a large response
is a transfer at the rate that loss, latency and bandwidth allow.

Simplified: transfers don't share a link's bandwidth. The source of every connection is its node's
own address on the network, as it is behind a virtual IP or the routing mesh.
Source: Linux (TCP_INIT_CWND); libnetwork drivers/overlay/encryption.go (maxMTU);
Padhye et al., Modeling TCP throughput (1998), equation 30.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import sqrt
from typing import TypeAlias

from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.network.links import Link
from simswarm.worlds.sim.network.streams import RTO, RTO_MAX
from simswarm.worlds.sim.traffic.requests import Route
from simswarm.worlds.sim.traffic.routing import find_node_by_address, is_virtual_ip_missing
from simswarm.worlds.sim.world import SimulatedWorld

INITIAL_WINDOW = 10
"""TCP's initial congestion window, in packets."""
HEADER_BYTES = 40 + 50
"""The headers of TCP and IP, and those that VXLAN adds."""

ArpCache: TypeAlias = set[str]
"""The addresses of the callers that a container has resolved. Simplified: they never expire."""


def generate_backoff_timeouts(first: Duration) -> Iterator[Duration]:
    """Yield an endless series of retransmission timeouts, with exponential backoff."""
    timeout = first
    while True:
        yield timeout
        timeout = min(2 * timeout, RTO_MAX)


def generate_data_timeouts(round_trip: Duration) -> Iterator[Duration]:
    """Yield the times between the attempts to send data: 0.2, 0.2, 0.4, 0.8 … s on a fast link.

    The first is the tail loss probe (RFC 8985), after which the retransmission timer restarts.
    """
    yield RTO + round_trip
    yield from generate_backoff_timeouts(RTO + round_trip)


def get_routing_tables(host: Host) -> NodeNetworks | None:
    """Return a node's routing tables, or None if the node is down or not in a swarm."""
    return host.node.lifecycle.networks if isinstance(host.node, Node) else None


def is_blocked(link: Link) -> bool:
    """True if no packet gets over a link now."""
    return link.cut or link.holds or link.loss >= MILLION


def find_entry_failure_cause(host: Host) -> str:
    """Return the reason why an entry node can't handle requests, or an empty string if it can."""
    return "" if host.port.powered else f"{host.name} is {'frozen' if host.frozen else 'down'}"


class Path:
    """The network path between the entry node and the server's node, in both directions.

    The methods named `…_obstacle` return the reason why the next packet is lost, or an empty string
    if it gets through.
    """

    __slots__ = ("_arp_cache", "_back", "_entry", "_forward", "_target", "route", "tables")

    def __init__(
        self,
        world: SimulatedWorld,
        entry: str,
        tables: NodeNetworks,
        route: Route,
        arp_cache: ArpCache,
    ) -> None:
        """Create a path. `arp_cache` belongs to the container at the end of the route."""
        self.route = route
        self._arp_cache = arp_cache
        self.tables = tables
        """The entry node's routing tables. A restart of the node replaces them with a new object.
        """
        self._entry = world.hosts[entry]
        self._target = world.hosts[route.node]
        self._forward = world.overlay_link(entry, route.node)
        self._back = world.overlay_link(route.node, entry)

    def find_forward_loss_cause(self) -> str:
        """Return the reason why a packet to the server is lost, or an empty string."""
        route = self.route
        entry = self._entry.name
        if obstacle := self._find_node_failure():
            return obstacle
        is_remote = route.node != entry and self.tables.is_attached_to(route.network)
        if is_remote and not find_node_by_address(entry, self.tables, route.network, route.address):
            return f"{entry} no longer knows the node of {route.address}"
        if is_virtual_ip_missing(self.tables, route):
            return f"{entry} knows no task behind {route.balancer}"
        return _find_link_loss_cause(self._forward)

    def find_backward_loss_cause(self, packet_size: int = 0) -> str:
        """Return the reason why a packet of this size to the caller is lost, or an empty string."""
        if obstacle := self._find_node_failure() or self._find_missing_return_route():
            return obstacle
        if 0 < self._back.mtu < packet_size:
            mtu = self._back.mtu
            return f"the answer had packets of {packet_size} bytes, and the link's MTU was {mtu}"
        return _find_link_loss_cause(self._back)

    def find_transfer_stall_cause(self) -> str:
        """Return why a transfer stalls. Random losses only slow it down: see `rate`."""
        if obstacle := self._find_node_failure() or self._find_missing_return_route():
            return obstacle
        blocked = [link for link in (self._back, self._forward) if is_blocked(link)]
        return _find_link_loss_cause(blocked[0]) if blocked else ""

    def can_deliver_fin(self) -> bool:
        """Return True if a FIN from the server can reach the caller now."""
        return self._target.port.powered and not is_blocked(self._back)

    def _find_node_failure(self) -> str:
        if failure := find_entry_failure_cause(self._target):
            return failure
        if get_routing_tables(self._entry) not in (None, self.tables):
            return f"{self._entry.name} went down"
        return find_entry_failure_cause(self._entry)

    def _find_missing_return_route(self) -> str:
        """Look up the caller's address in the tables of the server's node.

        Only a container's first response to a caller needs them. Then its ARP cache has the caller,
        and VXLAN learns the caller's node from the packets that arrive.

        The addresses of a node's load balancer and standalone client count as one caller. In Docker
        neither changes while the client is attached. Here the managers have no record of the
        client, so they release the load balancer's address when the node loses its tasks.
        """
        entry = self._entry.name
        target = self._target.name
        network = self.route.network
        if entry == target:
            return ""
        addresses = self.tables.list_source_addresses(network)
        tables = get_routing_tables(self._target)
        # Without dockerd the kernel keeps the entries that it has.
        if not addresses or tables is None:
            return ""
        for address in addresses:
            node = find_node_by_address(target, tables, network, address)
            if node == entry or (not node and address in self._arp_cache):
                self._arp_cache.update(addresses)
                return ""
        return f"{target} doesn't know the way back to {entry}"

    def draw_forward_delay(self) -> Duration:
        """Draw the latency of a packet to the server."""
        return self._forward.delay()

    def draw_backward_delay(self) -> Duration:
        """Draw the latency of a packet to the caller."""
        return self._back.delay()

    def compute_transmission_time(self, size: int) -> Duration:
        """Return the time to transmit `size` bytes of a response at the link's bandwidth."""
        return self._back.compute_transmission_time(size)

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


def _find_link_loss_cause(link: Link) -> str:
    if is_blocked(link):
        return f"no packets pass from {link.source} to {link.target}"
    if link.loss and link.draw_packet_loss():
        return f"the link from {link.source} to {link.target} loses packets"
    return ""
