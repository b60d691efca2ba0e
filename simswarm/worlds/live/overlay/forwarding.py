"""Derive the kernel's packet forwarding configuration from a node's gossip tables.

The tables are used as they are, so a stale or missing entry has the same effect as in a simulation
(`sim/traffic/routing.py`).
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
"""The overlay MTU: the LAN's MTU minus the VXLAN overhead."""
TUNNEL_PREFIX = "vx"
PROTOCOLS = ("tcp", "udp", "sctp")


class Overlay(NamedTuple):
    """An overlay network on this node."""

    id: str
    name: str
    address: str
    """The node's address, such as `10.0.1.4/24`; used as gateway and as SNAT source."""

    @property
    def number(self) -> int:
        """The VXLAN ID: a hash of the network ID, as nodes are not sent the allocated ID."""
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
        """The node's address without the prefix length."""
        return self.address.partition("/")[0]

    @property
    def subnet(self) -> str:
        """The overlay's subnet in CIDR notation, such as `10.0.1.0/24`."""
        return str(IPv4Interface(self.address).network)


class RemoteAddress(NamedTuple):
    """An overlay address on another node, and the LAN address of that node's host."""

    overlay: Overlay
    address: str
    host: str


class VirtualIP(NamedTuple):
    """A service's virtual IP, and the addresses of the tasks that receive new connections."""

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
    """The kernel state that implements a node's overlay networks and load balancers."""

    overlays: frozenset[Overlay] = frozenset()
    remote: frozenset[RemoteAddress] = frozenset()
    virtual_ips: frozenset[VirtualIP] = frozenset()
    ports: frozenset[MeshPort] = frozenset()
    backends: frozenset[str] = frozenset()
    """Task addresses whose established connections are kept, including stopping tasks."""


def list_attached_overlays(tables: NodeNetworks | None) -> set[Overlay]:
    """Return the networks to which the managers have attached a node."""
    attachments = () if tables is None else tables.attachments or ()
    return {
        Overlay(attachment.network_id, attachment.name, attachment.addresses[0])
        for attachment in attachments
    }


def compute_forwarding(
    tables: NodeNetworks, overlays: Collection[Overlay], hosts: Mapping[str, Endpoint]
) -> Forwarding:
    """Compute the kernel state for the given overlays; `hosts` maps nodes to LAN addresses."""
    discovery = tables.discovery
    has_ingress = any(overlay.id == discovery.ingress for overlay in overlays)
    return Forwarding(
        frozenset(overlays),
        frozenset(
            address
            for overlay in overlays
            for address in _find_remote_addresses(tables, overlay, hosts)
        ),
        frozenset(ip for overlay in overlays for ip in _find_virtual_ips(discovery, overlay)),
        frozenset(_find_mesh_ports(discovery) if has_ingress else ()),
        frozenset(
            address
            for binding in discovery.services.values()
            for balancer in binding.balancers.values()
            for address in balancer.weights or ()
        ),
    )


def _find_remote_addresses(
    tables: NodeNetworks, overlay: Overlay, hosts: Mapping[str, Endpoint]
) -> Iterator[RemoteAddress]:
    peers = tables.overlays[overlay.id]
    for address in peers.reachable:
        node = peers.host_of(address)
        if node and node in hosts:
            yield RemoteAddress(overlay, address, hosts[node][0])


def _find_virtual_ips(discovery: ServiceDiscovery, overlay: Overlay) -> Iterator[VirtualIP]:
    for network, address in discovery.virtual_ips:
        if network == overlay.id and network != discovery.ingress:
            balancer = discovery.balancer_of(network, address)
            yield VirtualIP(overlay, address, () if balancer is None else tuple(balancer.servers))


def _find_mesh_ports(discovery: ServiceDiscovery) -> list[MeshPort]:
    """Return the routing mesh ports that have a backend task; the kernel refuses the others."""
    ports: dict[tuple[str, int], MeshPort] = {}
    for key, binding in discovery.services.items():
        balancer = binding.balancers.get(discovery.ingress)
        if balancer is None or balancer.weights is None:
            continue
        for port in key.ports:
            mesh_port = MeshPort(
                port.protocol, port.published, port.target, tuple(balancer.servers)
            )
            ports.setdefault((port.protocol, port.published), mesh_port)
    return [port for port in ports.values() if port.servers and port.protocol in PROTOCOLS]
