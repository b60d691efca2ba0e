"""Routes a new connection by one node's tables: DNS, load balancers, overlay peers.

Source: moby/ipvs (round robin over servers with a weight); libnetwork resolver.go (shuffled
answers).
"""

from __future__ import annotations

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.gossip.discovery import LoadBalancer
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.sim.traffic.requests import NO_ROUTE, REFUSED, UNKNOWN_HOST, Request, Route


def find_route(entry: str, tables: NodeNetworks, request: Request, entropy: Entropy) -> Route:
    """Return the route that the entry node chooses; it has no `node` if a lookup fails."""
    if request.via == "host":
        return Route(node=entry if request.port else "")
    if request.via == "ingress":
        server = _next_server(tables.discovery.balancer_of_port(request.port))
        route = Route("", f"port {request.port}", tables.discovery.ingress, server)
    else:
        route = _resolve(tables, request, entropy)
    return find_peer(entry, tables, route)


def find_peer(entry: str, tables: NodeNetworks, route: Route) -> Route:
    """Add the node that has a route's address, if the entry node knows it."""
    overlay = tables.overlays.get(route.network)
    host = None if overlay is None or not route.address else overlay.host_of(route.address)
    return route if host is None else route._replace(node=host or entry)  # "": on this node


def routing_error(route: Route) -> str:
    """Return the error that a client gets from an incomplete route."""
    if route.address:
        return NO_ROUTE
    return UNKNOWN_HOST if route.name and not route.balancer else REFUSED


def _resolve(tables: NodeNetworks, request: Request, entropy: Entropy) -> Route:
    """Look the service up on each network in turn, and choose an address of a task."""
    name = request.service if request.via == "vip" else f"tasks.{request.service}"
    for network in filter(tables.is_on, request.networks):
        addresses = tables.discovery.resolve(network, name)
        if not addresses:
            continue
        address = entropy.choice(addresses)
        if request.via == "dnsrr" or tables.discovery.endpoints_at(network, address):
            return Route(name, "", network, address)
        server = _next_server(tables.discovery.balancer_of(network, address))
        return Route(name, address, network, server)
    return Route(name)


def _next_server(balancer: LoadBalancer | None) -> str:
    return "" if balancer is None else balancer.next_server() or ""
