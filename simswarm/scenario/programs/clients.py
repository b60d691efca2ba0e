"""Lists the services that have clients, so that a task of theirs counts only if it is reachable."""

from __future__ import annotations

from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets


def list_balanced_services(inferred: InferenceResult) -> set[str]:
    """Return the services that get requests through DNS, a virtual IP or the routing mesh."""
    services = inferred.services
    published = (
        service for service in services if any(port.mode != "host" for port in service.ports)
    )
    called = (
        callee
        for caller in services
        if inferred.find_poller(caller.name) is None
        for call in inferred.get_application(caller.name).calls or ()
        for name in call.names
        for callee in services.resolve_from_caller(name, caller)
    )
    targets = (
        target
        for flow in inferred.flows
        if (inferred.find_poller(flow.through) is None if flow.through else flow.via != "host")
        for target in find_flow_targets(flow, services)
    )
    return {service.name for service in (*published, *called, *targets)}


def list_services_with_clients(inferred: InferenceResult) -> set[str]:
    """Return the services that are published or called in any way."""
    published = (service.name for service in inferred.services if service.ports)
    return {*published, *inferred.list_requested_services(), *list_balanced_services(inferred)}
