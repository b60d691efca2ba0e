"""Finds the services through which the requests of clients enter a stack."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, TypeAlias

from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import find_used_hosts
from simswarm.scenario.programs.routes import (
    has_unknown_routes,
    list_guard_hosts,
    list_labelled_routes,
    list_routes,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.specs import Replicated

Backends: TypeAlias = Mapping[str, Sequence[str]]
"""The names of some backends of each proxy."""


def list_entry_flows(services: Services, guessed: Backends) -> Iterator[dict[str, Any]]:
    """Yield a flow for each service that clients can reach, on its own port or through a proxy.

    `guessed` are the backends that proxies have in addition to those of their known routes.
    """
    for service in services:
        ports = service.tcp_ports
        if not ports or not _has_lasting_tasks(service):
            continue
        via = {} if any(port.mode == "ingress" for port in ports) else {"via": "host"}
        known = (route.backend for route in list_routes(service, services))
        likely = (services.by_name[name] for name in guessed.get(service.name, ()))
        backends = dict.fromkeys(filter(_has_lasting_tasks, (*known, *likely)))
        for backend in backends:
            name = f"{backend.name}-through-{service.name}"
            yield {"name": name, "to": backend.name, "through": service.name, **via, "rate": "5/s"}
        if not backends or _calls_other_services(service, backends, services):
            yield {"name": service.name, "to": service.name, **via, "rate": "5/s"}


def _has_lasting_tasks(service: KnownService) -> bool:
    return not service.is_job and service.spec.mode != Replicated(0)


def _calls_other_services(
    proxy: KnownService, backends: Collection[KnownService], services: Services
) -> bool:
    """Return True if a proxy calls a service that no site needs, such as one of a pool."""
    if any(list_labelled_routes(proxy, services)):
        hosts = [mention.host for mention in services.list_upstream_mentions(proxy)]
    else:
        hosts = [mention.host for mention in find_used_hosts(proxy, proxy.spec, services)]
        hosts += proxy.depends_on if has_unknown_routes(proxy, services) else ()
    guards = {host for backend in backends for host in list_guard_hosts(proxy, backend, services)}
    return any(
        callee is not proxy and callee not in backends and _has_lasting_tasks(callee)
        for host in hosts
        if host not in guards
        for callee in services.resolve_from_caller(host, proxy)
    )


def has_proxy_labels(service: KnownService) -> bool:
    """Return True if a service is configured for a reverse proxy, which may be in another stack."""
    container = service.spec.task.container
    labels = proxies.get_lowercase_labels(service.spec)
    has_host = any(variable.startswith("VIRTUAL_HOST=") for variable in container.env)
    is_labelled = any(key.startswith(("traefik.", "caddy")) for key in labels)
    return (is_labelled or has_host) and labels.get("traefik.enable") != "false"


def list_client_flows(scenario: Scenario, services: Services, guessed: Backends) -> list[Flow]:
    """Return the scenario's traffic flows, or by default one flow per entry point of the stack.

    `guessed` is passed to `list_entry_flows`.
    """
    if scenario.traffic:
        return list(scenario.traffic)
    flows = list(list_entry_flows(services, guessed))
    for service in services:
        is_routed = any(entry["to"] == service.name for entry in flows)
        if has_proxy_labels(service) and service.names and not (is_routed or service.is_job):
            flows.append({"to": service.name, "via": "vip", "rate": "5/s"})
    return [
        Flow.model_validate(flow)
        for flow in flows
        if forecast_service(services.by_name[flow["to"]].spec, scenario).is_server
    ]
