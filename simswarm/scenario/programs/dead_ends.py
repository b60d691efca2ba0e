"""Finds the proxies at which simulated requests end only because their routes are unknown.

A run can't pass with such a proxy, `init` writes the likely routes, and the audit assumes them.
"""

from __future__ import annotations

from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets
from simswarm.scenario.programs.roles import (
    is_background_worker,
    is_data_server,
    is_server,
    is_tunnel,
)
from simswarm.scenario.programs.routes import has_unknown_routes
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.model.specs import Replicated
from simswarm.worlds.sim.machine.known_images import find_known_image


def find_dead_ends(scenario: Scenario, inferred: InferenceResult) -> dict[str, list[str]]:
    """Map each proxy with unknown routes at which requests end to its likely backends.

    These are the servers on its networks that get no request, and that none of the others calls.
    """
    services = inferred.services
    targets = [target for flow in inferred.flows for target in find_flow_targets(flow, services)]
    proxies = [
        service
        for service in inferred.list_needed_services(list(dict.fromkeys(targets)))
        if service.name not in inferred.sites
        and scenario.applications.get(service.name, Application()).calls is None
        and has_unknown_routes(service, services)
        and not _has_inferred_backend(service, inferred)
    ]
    if not proxies:
        return {}
    reached = inferred.list_requested_services()
    idle = [
        service
        for service in services
        if service.name not in reached and _may_be_backend(service, scenario, inferred)
    ]
    ends = {}
    for proxy in proxies:
        behind = [service for service in idle if service.shares_network(proxy)]
        called = {
            callee for caller in behind for callee in inferred.list_needed_services([caller])[1:]
        }
        if names := [service.name for service in behind if service not in called]:
            ends[proxy.name] = names
    return ends


def _has_inferred_backend(proxy: KnownService, inferred: InferenceResult) -> bool:
    """Return True if a proxy calls a server that isn't in the known part of its configuration.

    A label, a variable or `depends_on` then tells where the unknown part leads.
    """
    services = inferred.services
    known = {host for pool in services.list_upstream_pools(proxy) for host in pool}
    return any(
        not is_data_server(callee.spec)
        for call in inferred.applications.get(proxy.name, Application()).calls or ()
        for name in call.names
        if name not in known
        for callee in services.find_by_name_or_alias(name)
    )


def _may_be_backend(service: KnownService, scenario: Scenario, inferred: InferenceResult) -> bool:
    image = find_known_image(service.spec.task.container.image)
    return (
        not (image.calls_nothing or image.holds == "database" or image.is_tool)
        and not (image.needs_manager or service.name.lower() in inferred.services.socket_proxies)
        and not (is_background_worker(service) or is_tunnel(service))
        and any(spec.mode != Replicated(0) for spec in service.versions)
        and all(flow.source != service.name for flow in inferred.flows)
        and is_server(service, scenario)
    )
