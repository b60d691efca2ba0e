"""Routes a new connection by one node's tables: DNS, load balancers, overlay peers.

Source: moby/ipvs (round robin over servers with a weight); libnetwork resolver.go (shuffled
answers).
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.gossip.discovery import LoadBalancer, ServiceDiscovery
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.sim.traffic.requests import Route, Via


class PublishedPort(NamedTuple):
    """The port that the service `name` publishes; `number` is 0 if it has none."""

    name: str
    mode: Via
    number: int


class Name(NamedTuple):
    """A name to look up in DNS, on these networks in turn."""

    name: str
    networks: tuple[str, ...]


class Address(NamedTuple):
    """An address that the caller knows for a name: a task's, or a virtual IP."""

    name: str
    network: str
    address: str
    is_virtual: bool = False


Destination: TypeAlias = PublishedPort | Name | Address


def look_up(tables: NodeNetworks, name: str, networks: Iterable[str]) -> list[Address]:
    """Return the addresses that DNS has for a name, on the first network that knows it."""
    discovery = tables.discovery
    for network in filter(tables.is_on, networks):
        if found := discovery.resolve(network, name):
            return [
                Address(name, network, one, _is_virtual(discovery, network, one)) for one in found
            ]
    return []


def find_route(entry: str, tables: NodeNetworks, to: Destination, entropy: Entropy) -> Route:
    """Return the route that the entry node chooses, up to the address of a task."""
    discovery = tables.discovery
    match to:
        case PublishedPort(_, "host", number):
            return Route(node=entry if number else "")
        case PublishedPort(_, _, number):
            server = _next_server(discovery.balancer_of_port(number))
            return Route("", f"port {number}", discovery.ingress, server)
        case Name(name, networks):
            found = look_up(tables, name, networks)
            route = find_route(entry, tables, entropy.choice(found), entropy) if found else Route()
            return route._replace(name=name)
        case Address(_, network, address, is_virtual) if is_virtual:
            server = _next_server(discovery.balancer_of(network, address))
            return Route("", address, network, server)
        case _:
            return Route("", "", to.network, to.address)


def find_peer(entry: str, tables: NodeNetworks, network: str, address: str) -> str:
    """Return the node that has an address according to the entry node; empty if it has no entry."""
    overlay = tables.overlays.get(network)
    host = None if overlay is None else overlay.host_of(address)
    if host is None:
        return ""
    return host or entry


def is_forgotten(tables: NodeNetworks, route: Route) -> bool:
    """True if the route's load balancer has removed its task, which ends its connections."""
    return bool(route.balancer) and not tables.discovery.endpoints_at(route.network, route.address)


def _is_virtual(discovery: ServiceDiscovery, network: str, address: str) -> bool:
    """True if an address isn't that of a container."""
    return not (discovery.reverse(network, address) or discovery.endpoints_at(network, address))


def _next_server(balancer: LoadBalancer | None) -> str:
    return "" if balancer is None else balancer.next_server() or ""
