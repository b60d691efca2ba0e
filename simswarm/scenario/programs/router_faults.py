"""Finds the faults of Traefik's routers in the stacks that a scenario declares, without a run."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.programs.services import Services
from simswarm.scenario.programs.traefik.faults import Fault
from simswarm.scenario.programs.traefik.routers import read_labels
from simswarm.scenario.programs.traefik.settings import Provider
from simswarm.scenario.programs.traefik.table import RouterTable, Source
from simswarm.swarm.model.specs import ServiceSpec, get_desired_task_count


class RouterFault(NamedTuple):
    """A fault of one of a service's routers."""

    fault: Fault
    is_route_lost: bool
    """True if no other router leads to the service."""
    is_from_start: bool
    """False if the fault appears only with a later deploy."""


def find_router_faults(
    provider: Provider | None, services: Services, scenario: Scenario | None, start: int
) -> dict[str, list[RouterFault]]:
    """Return the first faults that each service's routers get as the stacks are deployed.

    Args:
        provider: Traefik's settings.
        services: The services of all stacks.
        scenario: The scenario, or None if a stack file is checked alone.
        start: The number of the event that creates Traefik, or 0.
    """
    assert provider is not None, "Traefik always has provider settings"
    sources = {service: _read_source(provider, service.spec) for service in services}
    stages = sorted({max(start, service.created) for service in services})
    if scenario is not None and not _only_adds_labels(scenario, services):
        stages = stages[:1]  # Only a run can tell which labels exist together later.
    found: dict[str, list[RouterFault]] = {}
    for stage in stages:
        deployed = [source for service, source in sources.items() if service.created <= stage]
        table = RouterTable(provider, deployed)
        for source in deployed:
            own = source.definitions
            if source.ignored is not None or found.get(own.service):
                continue
            lost = table.find_lost_route(own)
            faults = dict.fromkeys(table.list_faults(own) if lost is None else [lost])
            found[own.service] = [
                RouterFault(fault, lost is not None, stage == start) for fault in faults
            ]
    return found


def _read_source(provider: Provider, spec: ServiceSpec) -> Source:
    labelled = read_labels(provider, spec)
    return labelled.idle if get_desired_task_count(spec.mode) == 0 else labelled.running


def _only_adds_labels(scenario: Scenario, services: Services) -> bool:
    """Return True if no event changes the labels of a service, or may remove or scale one."""
    return not any(
        event.remove or event.scale or isinstance(event.action, actions.Docker)
        for event in scenario.events
    ) and all(
        (spec.labels, spec.mode) == (service.spec.labels, service.spec.mode)
        for service in services
        for spec in service.versions
    )
