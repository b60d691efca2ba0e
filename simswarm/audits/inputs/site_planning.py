"""Plans the flows to an audited stack's sites, in the way that `init` does."""

from __future__ import annotations

from typing import Any

from simswarm.audits.inputs.missing_input import MissingInput
from simswarm.scenario.entry_points import add_flows_of_unseen_proxies
from simswarm.scenario.first_calls import RATE
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.scenario.programs.services import Services
from simswarm.scenario.site_plan import SitePlan


def list_services(scenario: Scenario, missing: MissingInput) -> Services:
    """Return the services with the addresses that are empty, although they have placeholders."""
    services = Services(scenario)
    for service in services:
        service.empty_addresses += missing.empty_addresses.get(service.name, ())
    return services


def plan_sites(scenario: Scenario, missing: MissingInput) -> SitePlan:
    """Return the plan of `init`, with the user's own flows if the scenario has any."""
    services = list_services(scenario, missing)

    def adapt_flows(flows: list[dict[str, Any]]) -> list[dict[str, Any]]:
        if scenario.traffic:
            own = zip(list_flow_names(scenario.traffic), scenario.traffic, strict=True)
            flows = [flow.model_dump(exclude_defaults=True) | {"name": name} for name, flow in own]
        else:
            flows = add_flows_of_unseen_proxies(flows, services, scenario)
        return [{"name": flow["to"], **flow, "rate": RATE} for flow in flows]

    return SitePlan(scenario, services, adapt_flows=adapt_flows)
