"""Finds backends that Traefik's provider for plain containers may not see.

That provider lists the containers of one engine, whereas simulated requests reach every node. The
simulation is valid only if the backend is sure to run on each node whose engine Traefik may ask.

Source: Traefik pkg/provider/docker/pdocker.go.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product

from simswarm.scenario.copied_constraints import split_constraint
from simswarm.scenario.programs.proxies import detect_proxy_program, find_routing_label
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.backends import Ignored, needs_container_provider
from simswarm.scenario.programs.traefik.settings import read_provider
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Global, ServiceSpec


def explain_unseen_backend(
    backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    """Return the reason and the fix if no proxy that a service has labels for is sure to see it."""
    if detect_proxy_program(backend) == "traefik":
        return None  # Its labels define its own dashboard and middlewares.
    routing = (proxy for proxy in services if find_routing_label(proxy, backend))
    results = [explain_unseen_route(proxy, backend, services, nodes) for proxy in routing]
    return results[0] if results and all(results) else None


def explain_unseen_route(
    proxy: KnownService, backend: KnownService, services: Services, nodes: Sequence[Node] | None
) -> Ignored | None:
    """Return the reason and the fix if a proxy may not see a backend. Unknown `nodes` are None."""
    if detect_proxy_program(proxy) != "traefik":
        return None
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
