"""Routes a new connection by one node's tables: DNS, load balancers, overlay peers.

Source: moby/ipvs (round robin over servers with a weight); libnetwork resolver.go (shuffled
responses).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.trace.traffic import Via
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.discovery import LoadBalancer, ServiceDiscovery
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.dns_names import list_lookups
from simswarm.worlds.sim.traffic.requests import Route


class PublishedPort(NamedTuple):
    """A port published by the service `name`; `number` is 0 if the service publishes none."""

    name: str
    mode: Via
    number: int


class Name(NamedTuple):
    """A destination given as a DNS name, with the networks to search in order."""

    name: str
    networks: tuple[str, ...]


class Address(NamedTuple):
    """A resolved address for a name: a task's IP address, or a virtual IP."""

    name: str
    network: str
    address: str
    is_virtual: bool = False


Destination: TypeAlias = PublishedPort | Name | Address


def look_up(tables: NodeNetworks, name: str, networks: Iterable[str]) -> list[Address]:
    """Resolve a name in a node's DNS, using the first network on which the name exists."""
    discovery = tables.discovery
    joined = {tables.get_network_name(id): id for id in networks if tables.is_attached_to(id)}
    for network, host in list_lookups(name.lower(), joined):
        if addresses := discovery.resolve(network, host):
            return [
                Address(name, network, address, _is_virtual_address(discovery, network, address))
                for address in addresses
            ]
    return []


def find_route(entry: str, tables: NodeNetworks, to: Destination, entropy: Entropy) -> Route:
    """Return the route that the entry node chooses, up to the address of a task."""
    discovery = tables.discovery
    match to:
        case PublishedPort(_, "host", number):
            return Route(node=entry if number else "")
        case PublishedPort(_, _, number):
            server = _choose_next_backend(discovery.balancer_of_port(number))
            return Route("", f"port {number}", discovery.ingress, server)
        case Name(name, networks):
            addresses = look_up(tables, name, networks)
            route = (
                find_route(entry, tables, entropy.choice(addresses), entropy)
                if addresses
                else Route()
            )
            return replace(route, name=name)
        case Address(_, network, address, is_virtual) if is_virtual:
            server = _choose_next_backend(discovery.balancer_of(network, address))
            return Route("", address, network, server)
        case _:
            return Route("", "", to.network, to.address)


def find_node_by_address(entry: str, tables: NodeNetworks, network: str, address: str) -> str:
    """Return the node that hosts an address in the entry node's peer table, or an empty string."""
    overlay = tables.overlays.get(network)
    host = None if overlay is None else overlay.host_of(address)
    if host is None:
        return ""
    return host or entry


def is_backend_removed(tables: NodeNetworks, route: Route) -> bool:
    """Return True if the route's task was removed from its load balancer.

    The removal terminates the connections to that task.
    """
    return bool(route.balancer) and not tables.discovery.endpoints_at(route.network, route.address)


def is_through_virtual_ip(tables: NodeNetworks, route: Route) -> bool:
    """Return True if a route's load balancer is a virtual IP, and not a published port."""
    return bool(route.balancer) and route.network != tables.discovery.ingress


def is_virtual_ip_missing(tables: NodeNetworks, route: Route) -> bool:
    """Return True if a route leads through a virtual IP that the entry node doesn't have.

    A node removes the address together with the last task that it knows behind it. Nothing responds
    then, not even with a reset. Source: libnetwork service_linux.go (rmLBBackend).
    """
    return (
        is_through_virtual_ip(tables, route)
        and (route.network, route.balancer) not in tables.discovery.virtual_ips
        # A flow without `from` has no container, so its node can leave the network in mid-request.
        and tables.is_attached_to(route.network)
    )


def _is_virtual_address(discovery: ServiceDiscovery, network: str, address: str) -> bool:
    """Return True if the address is a service's virtual IP rather than a container's IP."""
    return not (discovery.reverse(network, address) or discovery.endpoints_at(network, address))


def _choose_next_backend(balancer: LoadBalancer | None) -> str:
    return "" if balancer is None else balancer.next_server() or ""
