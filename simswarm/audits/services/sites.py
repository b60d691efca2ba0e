"""Describes the sites of a stack and their routes."""

from __future__ import annotations

from typing import Literal, NamedTuple, TypeAlias

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.scenario.model import Flow
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.routes import list_labelled_routes
from simswarm.scenario.programs.traefik.backends import Discovered
from simswarm.scenario.site_plan import SitePlan
from simswarm.swarm.base.time import Duration

RouteOrigin: TypeAlias = Literal[
    "its port", "host port", "labels", "config", "labels, no proxy", "your flow", "a guess"
]


class Site(NamedTuple):
    """The target of a flow of clients."""

    service: str | None
    """None for a flow of the user that selects services by label."""
    origin: RouteOrigin
    path: tuple[str, ...]
    """The services that its requests need, including alternatives."""
    required: tuple[str, ...]
    """Those without an alternative."""
    guessed: tuple[str, ...]
    """Those that are on the path only because of a guess."""
    poll_interval: Duration
    """The longest time until its proxy finds the task of a release; 0 if it needn't poll."""


def list_needed_services(plan: SitePlan) -> frozenset[str]:
    """Return the services whose outages the scenario of `init` limits."""
    inferred = plan.inferred
    paths = [inferred.list_path(flow) for flow in inferred.flows]
    others = [service.name for service in plan.list_servers_without_flow(inferred)]
    return frozenset(others).union(*paths)


def describe_sites(plan: SitePlan, audit_input: AuditInput) -> dict[str, Site]:
    """Return the site of each flow of a plan, by the name of that flow."""
    sites = {}
    for flow in plan.inferred.flows:
        path = plan.inferred.list_path(flow)
        sites[flow.name or ""] = Site(
            flow.service,
            "your flow" if audit_input.scenario.traffic else _find_origin(plan, flow),
            tuple(dict.fromkeys(path)),
            tuple(plan.list_required_services(path)),
            tuple(plan.calls.list_guessed_needs(path)),
            _find_poll_interval(plan.inferred, flow),
        )
    return sites


def _find_origin(plan: SitePlan, flow: Flow) -> RouteOrigin:
    if flow.through is None:
        if flow.via == "vip":
            return "labels, no proxy"
        return "host port" if flow.via == "host" else "its port"
    if plan.calls.is_route_guessed(flow):
        return "a guess"
    services = plan.inferred.services
    labelled = list_labelled_routes(services.by_name[flow.through], services)
    return "labels" if any(route.backend.name == flow.service for route in labelled) else "config"


def _find_poll_interval(inferred: InferenceResult, flow: Flow) -> Duration:
    poller = inferred.find_poller(flow.through) if flow.through else None
    backend = inferred.services.by_name.get(flow.service or "")
    if poller is None or backend is None:
        return 0
    polling = poller.configure(poller.service.spec)
    treatment = polling.classify(backend.spec)
    uses_tasks = isinstance(treatment, Discovered) and not treatment.uses_virtual_ip
    # The events of an update prompt a poll in a proxy that follows them.
    return polling.interval if uses_tasks and polling.event_source is None else 0
