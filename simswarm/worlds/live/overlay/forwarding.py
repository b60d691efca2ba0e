"""Derive from a node's tables how its kernel should forward packets.

Nothing is added to the tables and nothing corrected, so a stale or missing entry has the effect
that it has in a simulation (`sim/traffic/routing.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from hashlib import sha256
from ipaddress import IPv4Interface
from typing import NamedTuple

from simswarm.swarm.gossip.discovery import ServiceDiscovery
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.live.sharedkey import Endpoint

MTU = 1400
"""That of the LAN, less the headers of VXLAN."""
TUNNEL_PREFIX = "vx"
PROTOCOLS = ("tcp", "udp", "sctp")


class Overlay(NamedTuple):
    """An overlay network on this node."""

    id: str
    name: str
    address: str
    """The node's own, such as `10.0.1.4/24`: the containers' gateway, and the source of balanced
    connections."""

    @property
    def number(self) -> int:
        """The VXLAN id. Nodes aren't told the allocator's, so it follows from the network's id."""
        return int.from_bytes(sha256(self.id.encode()).digest()[:3])

    @property
    def bridge(self) -> str:
        """The name of the device to which containers are connected."""
        return f"sw{self.number}"

    @property
    def tunnel(self) -> str:
        """The name of the VXLAN device."""
        return f"{TUNNEL_PREFIX}{self.number}"

    @property
    def gateway(self) -> str:
        """The node's address without the subnet's length."""
        return self.address.partition("/")[0]

    @property
    def subnet(self) -> str:
        """Such as `10.0.1.0/24`."""
        return str(IPv4Interface(self.address).network)


class RemoteAddress(NamedTuple):
    """An address of an overlay, and the LAN address of the host that has it."""

    overlay: Overlay
    address: str
    host: str


class VirtualIP(NamedTuple):
    """A service's address, with those of the tasks that get new connections."""

    overlay: Overlay
    address: str
    servers: tuple[str, ...]


class MeshPort(NamedTuple):
    """A port of the routing mesh, with the addresses of the tasks that get new connections."""

    protocol: str
    published: int
    target: int
    servers: tuple[str, ...]


class Forwarding(NamedTuple):
    """The kernel's part of a node's networks."""

    overlays: frozenset[Overlay] = frozenset()
    remote: frozenset[RemoteAddress] = frozenset()
    virtual_ips: frozenset[VirtualIP] = frozenset()
    ports: frozenset[MeshPort] = frozenset()
    backends: frozenset[str] = frozenset()
    """The addresses that may keep their balanced connections: also those of stopping tasks."""


def overlays_of(tables: NodeNetworks | None) -> set[Overlay]:
    """Return the networks to which the managers have attached a node."""
    attachments = () if tables is None else tables.attachments or ()
    return {Overlay(one.network_id, one.name, one.addresses[0]) for one in attachments}


def forwarding_of(
    tables: NodeNetworks, overlays: Collection[Overlay], hosts: Mapping[str, Endpoint]
) -> Forwarding:
    """Return the forwarding on some of a node's networks; `hosts` has each node's LAN address."""
    discovery = tables.discovery
    has_ingress = any(overlay.id == discovery.ingress for overlay in overlays)
    return Forwarding(
        frozenset(overlays),
        frozenset(one for overlay in overlays for one in _remote(tables, overlay, hosts)),
        frozenset(one for overlay in overlays for one in _virtual_ips(discovery, overlay)),
        frozenset(_mesh_ports(discovery) if has_ingress else ()),
        frozenset(
            address
            for binding in discovery.services.values()
            for balancer in binding.balancers.values()
            for address in balancer.weights or ()
        ),
    )


def _remote(
    tables: NodeNetworks, overlay: Overlay, hosts: Mapping[str, Endpoint]
) -> Iterator[RemoteAddress]:
    peers = tables.overlays[overlay.id]
    for address in peers.reachable:
        node = peers.host_of(address)
        if node and node in hosts:
            yield RemoteAddress(overlay, address, hosts[node][0])


def _virtual_ips(discovery: ServiceDiscovery, overlay: Overlay) -> Iterator[VirtualIP]:
    for network, address in discovery.virtual_ips:
        if network == overlay.id and network != discovery.ingress:
            balancer = discovery.balancer_of(network, address)
            yield VirtualIP(overlay, address, () if balancer is None else tuple(balancer.servers))


def _mesh_ports(discovery: ServiceDiscovery) -> list[MeshPort]:
    """Return the ports that have a task behind them. The kernel refuses connections to others."""
    ports: dict[tuple[str, int], MeshPort] = {}
    for key, binding in discovery.services.items():
        balancer = binding.balancers.get(discovery.ingress)
        if balancer is None or balancer.weights is None:
            continue
        for port in key.ports:
            found = MeshPort(port.protocol, port.published, port.target, tuple(balancer.servers))
            ports.setdefault((port.protocol, port.published), found)
    return [port for port in ports.values() if port.servers and port.protocol in PROTOCOLS]
