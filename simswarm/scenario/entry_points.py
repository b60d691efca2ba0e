"""Finds the services through which the requests of clients enter a stack."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.specs import Replicated


def list_entry_flows(services: Services) -> Iterator[dict[str, Any]]:
    """Yield a flow for each service that clients can reach, on its own port or through a proxy."""
    for service in services:
        ports = service.tcp_ports
        if not ports or service.is_job or service.spec.mode == Replicated(0):
            continue
        via = {} if any(port.mode == "ingress" for port in ports) else {"via": "host"}
        routed = [backend for backend in services if proxies.find_routing_label(service, backend)]
        for backend in routed:
            name = f"{backend.name}-through-{service.name}"
            yield {"name": name, "to": backend.name, "through": service.name, **via, "rate": "5/s"}
        if not routed:
            yield {"name": service.name, "to": service.name, **via, "rate": "5/s"}


def has_proxy_labels(service: KnownService) -> bool:
    """Return True if a service is configured for a reverse proxy, which may be in another stack."""
    container = service.spec.task.container
    labels = proxies.get_lowercase_labels(service.spec)
    has_host = any(variable.startswith("VIRTUAL_HOST=") for variable in container.env)
    is_labelled = any(key.startswith(("traefik.", "caddy")) for key in labels)
    return (is_labelled or has_host) and labels.get("traefik.enable") != "false"


def list_client_flows(scenario: Scenario, services: Services) -> Iterator[Flow]:
    """Yield the scenario's traffic flows, or by default one flow per entry point of the stack."""
    yield from scenario.traffic
    if scenario.traffic:
        return
    flows = list(list_entry_flows(services))
    for service in services:
        is_routed = any(entry["to"] == service.name for entry in flows)
        if has_proxy_labels(service) and service.names and not (is_routed or service.is_job):
            flows.append({"to": service.name, "via": "vip", "rate": "5/s"})
    for flow in flows:
        if forecast_service(services.by_name[flow["to"]].spec, scenario).is_server:
            yield Flow.model_validate(flow)
