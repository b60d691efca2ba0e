"""Predict from a scenario what Docker's swarm can't do if the kernel has no IPVS.

During a run, `live/traffic.py` decides this for each request, from the services that exist then.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from simswarm.live.fault_support import Finding
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.scenario.programs.inference import (
    InferenceResult,
    find_flow_targets,
    infer_applications,
)
from simswarm.scenario.programs.services import KnownService
from simswarm.swarm.model.specs import EndpointMode

NO_IPVS = "Docker needs IPVS for {}, and the kernel of this machine has none"
_HINT = "try 'modprobe ip_vs', or use --swarm simswarm"


def check_without_ipvs(scenario: Scenario) -> Iterator[Finding]:
    """Yield a warning for each flow and dependency that needs the routing mesh or a virtual IP."""
    inferred = infer_applications(scenario)
    for index, name in enumerate(list_flow_names(scenario.traffic)):
        if problem := _describe_flow_problem(inferred.flows[index], inferred):
            message = f"the flow '{name}' {problem}"
            yield "W401", ("traffic", index), message, f"its expectations are undecided; {_HINT}"
    for name, application in inferred.applications.items():
        if virtual_ip := _describe_virtual_ip(_resolve(application.needs, inferred)):
            message = f"{name} can't reach its dependencies: {NO_IPVS.format(virtual_ip)}"
            yield "W401", ("applications", name), message, f"the run is undecided; {_HINT}"


def _describe_flow_problem(flow: Flow, inferred: InferenceResult) -> str | None:
    if flow.via == "ingress":
        return f"can't be measured: {NO_IPVS.format('the routing mesh')}"
    targets = list(find_flow_targets(flow, inferred.services))
    entries = _resolve([flow.through], inferred) if flow.through else targets
    if flow.via == "vip" and (virtual_ip := _describe_virtual_ip(entries)):
        return f"can't be measured: {NO_IPVS.format(virtual_ip)}"
    callees = []
    if (site := inferred.find_site(flow)) is not None:
        callees += _resolve((guard.names[0] for guard in site.guards), inferred)
        if not inferred.find_poller(flow.through or ""):
            callees += _resolve(site.upstream.names, inferred) if flow.service else targets
    for target in targets:
        if application := inferred.applications.get(target.name):
            for call in application.calls or ():
                callees += _resolve(call.names, inferred)
    if virtual_ip := _describe_virtual_ip(callees):
        return f"may not be measurable: {NO_IPVS.format(virtual_ip)}"
    return None


def _resolve(names: Iterable[str], inferred: InferenceResult) -> list[KnownService]:
    """Return the services with these DNS names, except for names that bypass the virtual IP."""
    plain = [name for name in names if not name.startswith("tasks.")]
    return [service for name in plain for service in inferred.services.find_by_name_or_alias(name)]


def _describe_virtual_ip(services: Iterable[KnownService]) -> str | None:
    """Describe the first virtual IP of these services, or return None if they have none."""
    for service in services:
        for spec in service.versions:
            if spec.endpoint is None or spec.endpoint.mode is EndpointMode.VIP:
                return f"the virtual IP of {service.name}"
    return None
