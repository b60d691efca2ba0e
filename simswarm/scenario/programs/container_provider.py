"""Finds backends whose labels Traefik or Caddy may not turn into a route.

For the labels of containers, both list the containers of one engine, whereas simulated requests
reach every node. The simulation is valid only if the backend is sure to run on each node whose
engine the proxy may ask. Caddy also needs its plugin, Docker's API, and the backend's network.

Source: Traefik pkg/provider/docker/pdocker.go; caddy-docker-proxy generator/generator.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product

from simswarm.scenario.copied_constraints import split_constraint
from simswarm.scenario.programs import caddy
from simswarm.scenario.programs.proxies import (
    CADDY_LABEL,
    detect_proxy_program,
    find_docker_hosts,
    find_routing_label,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.backends import Ignored, needs_container_provider
from simswarm.scenario.programs.traefik.settings import mounts_docker_socket, read_provider
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Global, ServiceSpec


def explain_unseen_backend(
    backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    """Return the reason and the fix if no proxy that a service has labels for is sure to see it."""
    if detect_proxy_program(backend) == "traefik" or caddy.is_docker_proxy(backend):
        return None  # Its labels define its own dashboard, middlewares or options.
    routing = (proxy for proxy in services if find_routing_label(proxy, backend))
    results = [explain_unseen_route(proxy, backend, services, nodes) for proxy in routing]
    return results[0] if results and all(results) else None


def explain_unseen_route(
    proxy: KnownService, backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    """Return the reason and the fix if a proxy may not see a backend. Unknown `nodes` are None."""
    match detect_proxy_program(proxy):
        case "traefik":
            return _explain_for_traefik(proxy, backend, services, nodes)
        case "caddy" if find_routing_label(proxy, backend):
            hosts = (mention.host for mention in services.list_upstream_mentions(proxy))
            if not any(backend in services.find_by_name_or_alias(host) for host in hosts):
                return _explain_for_caddy(proxy, backend, services, nodes)
    return None


def _explain_for_traefik(
    proxy: KnownService, backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    for proxy_spec, spec in product(proxy.versions, backend.versions):
        provider = read_provider(proxy_spec.task.container, proxy.configs)
        sockets = _locate_sockets(provider.container_host, proxy, services, nodes or ())
        if needs_container_provider(provider, spec) and not all(
            _is_colocated(spec, socket, nodes) for socket in sockets
        ):
            reason = (
                f"Traefik's container provider sees only one node, where '{backend.name}' may "
                "not run"
            )
            hint = "put the labels, including the port, in deploy.labels"
            if provider.swarm != "enabled":
                hint = f"use {provider.swarm_option} with a manager's socket, and {hint}"
            return Ignored(reason, hint)
    return None


def _explain_for_caddy(
    proxy: KnownService, backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    reader = caddy.find_label_reader(proxy, services)
    container = reader.spec.task.container
    if caddy.is_server_only(container):
        return None  # Its controller is in a stack that the scenario lacks.
    if caddy.lacks_plugin(container):
        reason = f"the official image of Caddy ignores the labels of '{backend.name}'"
        return Ignored(reason, "use an image with the plugin caddy-docker-proxy")
    hosts = find_docker_hosts(reader)
    variables = (entry.partition("=")[0] for entry in container.env)
    if not (hosts or mounts_docker_socket(container) or "DOCKER_HOST" in variables):
        reason = f"Caddy can't read the labels of '{backend.name}': it mounts no Docker socket"
        return Ignored(reason, "mount /var/run/docker.sock, or set DOCKER_HOST")
    sockets = _locate_sockets(next(iter(hosts), ""), reader, services, nodes or ())
    for spec in backend.versions:
        is_on_service = any(CADDY_LABEL.match(key) for key, _ in spec.labels)
        is_on_containers = any(CADDY_LABEL.match(key) for key, _ in spec.task.container.labels)
        is_local = all(_is_colocated(spec, socket, nodes) for socket in sockets)
        if is_on_containers and not (is_on_service or is_local):
            reason = (
                f"Caddy sees the containers of only one node, where '{backend.name}' may not run"
            )
            return Ignored(reason, "put the labels in deploy.labels")
    return _explain_caddy_networks(proxy, reader, backend, services)


def _explain_caddy_networks(
    proxy: KnownService, reader: KnownService, backend: KnownService, services: Services
) -> Ignored | None:
    container = reader.spec.task.container
    shared = [network for network in backend.names if network in proxy.names]
    for spec in backend.versions if shared else ():
        wanted = caddy.list_ingress_networks(container, spec)
        # Docker knows the network of a stack without a name only with that stack's prefix.
        real = (name for name in wanted if name not in services.stack_networks)
        is_found = any(services.match_network(name, shared) for name in real)
        uses_tasks = caddy.read_caddy_settings(container).uses_tasks
        if wanted and uses_tasks and caddy.has_own_addresses(spec) and not is_found:
            reason = (
                f"Caddy finds no address of '{backend.name}' on the network {', '.join(wanted)}"
            )
            name = f"STACK_{shared[0]}" if shared[0] in services.stack_networks else shared[0]
            return Ignored(reason, f"give CADDY_INGRESS_NETWORKS the network's full name, {name}")
    return None


def _locate_sockets(
    host: str, proxy: KnownService, services: Services, nodes: Sequence[Node]
) -> list[Sequence[str]]:
    """Return the constraints that select the nodes of each socket that an endpoint may reach."""
    if owners := services.find_meant_by_caller(host, proxy) if host else [proxy]:
        return [spec.task.placement.constraints for owner in owners for spec in owner.versions]
    # An unknown host may be any node.
    return [[f"node.hostname == {host}" for node in nodes if node.hostname == host]]


def _is_colocated(spec: ServiceSpec, socket: Sequence[str], nodes: Sequence[Node] | None) -> bool:
    """Return True if a service is sure to run on every node that satisfies `socket`."""
    constraints = spec.task.placement.constraints
    is_global = isinstance(spec.mode, Global)
    if nodes is None:
        own = set(map(split_constraint, constraints))
        shared = own.intersection(map(split_constraint, socket))
        # A host name selects one node, and a label may well do so.
        is_pinned = any(
            operator == "==" and not key.startswith(("node.role", "node.platform."))
            for key, operator, _ in shared
        )
        return is_pinned or (is_global and own == shared)
    asked = {node.name for node in nodes if satisfies(socket, node)}
    allowed = {node.name for node in nodes if satisfies(constraints, node)}
    # A service without any node fails for that reason, which is reported by itself.
    return not allowed or (asked <= allowed and (is_global or len(allowed) == 1))
