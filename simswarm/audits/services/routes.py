"""Finds the path on which the requests of clients reach each service of a stack."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Flow
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.backends import Discovered
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import format_duration
from simswarm.worlds.sim.machine.known_images import find_known_image


@dataclass(frozen=True)
class Route:
    """The path that a client's request takes through the stack to a service."""

    flow: JsonObject | None
    """The scenario's `traffic` entry for the requests, or None if they cannot be simulated."""
    path: tuple[str, ...]
    """The services that a request passes through, ending with the destination."""
    applications: Mapping[str, JsonObject]
    """The `applications` settings that restrict requests to this path."""
    is_idealized: bool = False
    """True if the proxy is assumed to reach the service, although its settings don't ensure it."""


def has_tool_image(service: KnownService) -> bool:
    """Return True if a service runs a well-known admin tool."""
    return find_known_image(service.spec.task.container.image).is_tool


def get_route_proxies(route: Route) -> tuple[str, ...]:
    """Return the reverse proxies that a route passes through."""
    return (route.flow["through"],) if route.flow and "through" in route.flow else ()


def is_proxied(route: Route | None) -> bool:
    """Return True if the last hop before a route's destination service is a reverse proxy."""
    if route is None or not get_route_proxies(route):
        return False
    return route.path[:-1] == get_route_proxies(route)


def find_routes(inferred: InferenceResult) -> dict[str, Route]:
    """Return the shortest route to each service, preferring client routes to admin tool routes."""
    services = inferred.services
    starts = [
        (flow, target) for flow in inferred.flows for target in find_flow_targets(flow, services)
    ]
    routes: dict[str, Route] = {}
    for are_tools in (False, True):
        queue = [
            _build_entry_route(flow, target, inferred)
            for flow, target in starts
            if has_tool_image(target) == are_tools
        ]
        for route in queue:
            for proxy in get_route_proxies(route):
                routes.setdefault(proxy, Route(route.flow, (proxy,), route.applications))
            if route.path[-1] not in routes:
                routes[route.path[-1]] = route
                queue += _extend_route_with_dependencies(route, services, inferred.applications)
    for service in services:
        if service.ports:  # such as those of UDP
            routes.setdefault(service.name, Route(None, (service.name,), {}))
    return routes


def _build_entry_route(flow: Flow, target: KnownService, inferred: InferenceResult) -> Route:
    keys = flow.model_copy(update={"name": "customers", "to": Named(target.name)})
    data = keys.model_dump(exclude_none=True, exclude_defaults=True)
    if flow.through is None:
        return Route(data, (target.name,), {})
    resolve, is_idealized = _choose_resolve_mode(flow.through, target, inferred)
    applications = {flow.through: {"resolve": resolve}}
    return Route(data, (flow.through, target.name), applications, is_idealized)


def _choose_resolve_mode(
    proxy: str, target: KnownService, inferred: InferenceResult
) -> tuple[str | JsonObject, bool]:
    """Return the proxy's `resolve` for experiments, and whether it hides a routing problem.

    A proxy that can't find or reach a service loses requests all the time. An experiment would
    blame the deployment for those requests, so it uses settings with which the route works.
    """
    poller = inferred.find_poller(proxy)
    services = inferred.services
    if poller is None:
        written = inferred.applications.get(proxy, Application()).resolve
        return ("once" if written and written.every == "once" else "always"), False
    polling = poller.configure(poller.service.spec)
    shared = [network for network in target.names if network in poller.service.names]
    networks = polling.list_networks(target, services)
    is_idealized = networks is None or not set(networks) <= set(shared)
    backend = polling.classify(target.spec)
    if not isinstance(backend, Discovered) or backend.uses_virtual_ip:
        return "always", is_idealized
    if is_idealized and backend.network:  # The label would override `resolve.network`.
        return "always", True
    resolve: JsonObject = {"every": format_duration(polling.interval), "asks": "managers"}
    if shared and not backend.network and polling.network is not None:
        resolve["network"] = shared[0] if is_idealized or not networks else networks[0]
    return resolve, is_idealized


def _extend_route_with_dependencies(
    route: Route, services: Services, known: Mapping[str, Application]
) -> Iterator[Route]:
    """Yield the route extended by each required dependency of its last service."""
    caller = services.by_name[route.path[-1]]
    calls = known.get(caller.name, Application()).calls or ()
    for call in calls:
        keys = {"calls": [call.model_dump(exclude_none=True, exclude_defaults=True)]}
        for name in () if call.optional else call.names:
            for callee in services.resolve_from_caller(name, caller):
                applications = {**route.applications, caller.name: keys}
                yield Route(route.flow, (*route.path, callee.name), applications)
