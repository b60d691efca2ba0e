"""Plans the test of a stack's sites in the loss of nodes, for both `init` and the audit.

Invariant: an outage that no second replica can avoid is accepted with `unless_down`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.entry_points import has_proxy_labels
from simswarm.scenario.first_calls import ListFlows, plan_first_calls
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.one_shots import find_short_lived_services
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.possible_needs import list_known_calls
from simswarm.scenario.programs.roles import is_tunnel
from simswarm.scenario.programs.service_data import find_service_data
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.safe_changes import Risk, assess_safety
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.specs import Replicated

OUTAGE = "outage"
"""The id of the event in which one node at a time loses power."""
MAX_LOST_SECONDS = 12
"""The limit for each outage. A service with a second replica loses a few requests, and a service
without one loses all of them for at least 18 s.
"""


class SitePlan:
    """The flows, the calls and the limits for the stacks of a scenario."""

    def __init__(
        self,
        scenario: Scenario,
        services: Services,
        one_shots: Collection[str] = (),
        adapt_flows: ListFlows = list,
    ) -> None:
        """Plan the requests.

        Args:
            scenario: The scenario with the stacks.
            services: Its services.
            one_shots: The services that probably run once, although nothing says so.
            adapt_flows: Returns the flows to use, given those that the stacks show.
        """
        self._scenario = scenario
        self._one_shots = one_shots
        self.calls = plan_first_calls(
            scenario, services, self.list_servers_without_flow, adapt_flows
        )
        self.inferred = self.calls.inferred

    def list_written_calls(self, service: KnownService) -> list[Any] | None:
        """Return the value of a service's `calls`, or None if a run needs no such key."""
        if service.name not in self.calls.reasons:
            return None
        calls = list_known_calls(self.inferred, service)
        return [call.to or {"any_of": call.any_of} for call in calls]

    def list_resolve_advice(self, service: KnownService) -> list[Assumption]:
        """Return the likely value of a proxy's `resolve`, if a run wouldn't assume it."""
        key = f"applications.{service.name}.resolve"
        return [advice for advice in self.inferred.advice if advice.key == key]

    def build_flow_limit(self, flow: Flow) -> dict[str, Any]:
        """Return the `availability` that a flow must have in each outage."""
        limit = {"flow": flow.name, "failed_requests": MAX_LOST_SECONDS}
        return self._limit_outages(limit, self.inferred.list_path(flow))

    def build_service_limit(self, name: str, path: Sequence[str]) -> dict[str, Any]:
        """Return the same for a service without a flow, which needs the services on `path`."""
        return self._limit_outages({"service": name, "max_downtime": f"{MAX_LOST_SECONDS}s"}, path)

    def _limit_outages(self, limit: Mapping[str, Any], path: Sequence[str]) -> dict[str, Any]:
        accepted = list(filter(self.has_unavoidable_outages, self.list_required_services(path)))
        return {**limit, **({"unless_down": accepted} if accepted else {}), "during": OUTAGE}

    def list_required_services(self, path: Sequence[str]) -> list[str]:
        """Return the services on a path that have no alternative, so that requests need them."""
        services = self.inferred.services
        alternatives, required = set[str](), set[str]()
        for caller in (services.by_name[name] for name in path):
            for call in self.inferred.get_application(caller.name).calls or ():
                for name in () if call.optional else call.names:
                    callees = services.resolve_from_caller(name, caller)
                    kind = required if call.to else alternatives
                    kind.update(callee.name for callee in callees)
        return [name for name in dict.fromkeys(path) if name not in alternatives - required]

    def has_unavoidable_outages(self, name: str) -> bool:
        """Return True if a service can have no second replica on another node."""
        service = self.inferred.services.by_name[name]
        constraints = service.spec.task.placement.constraints
        nodes = build_scheduler_nodes(self._scenario.cluster)
        is_confined = sum(satisfies(constraints, node) for node in nodes) == 1
        has_data = assess_safety(service, self._scenario, is_proxied=False).state is Risk.DATA
        return is_confined or (has_data and isinstance(service.spec.mode, Replicated))

    def _list_long_running_services(self, inferred: InferenceResult) -> list[KnownService]:
        excluded = {*find_short_lived_services(self._scenario), *self._one_shots}
        return [service for service in inferred.services if service.name not in excluded]

    def _is_database(self, service: KnownService) -> bool:
        data = find_service_data(service.name, service.spec.task.container, self._scenario)
        return data.image.holds == "database" and data.runs_server and bool(data.directories)

    def list_stateful_services(self, inferred: InferenceResult) -> list[KnownService]:
        """Return the databases, and the other replicated services with data on a mount."""
        keys = {assumption.key for assumption in inferred.assumptions}
        return [
            service
            for service in self._list_long_running_services(inferred)
            if self._is_database(service)
            or (
                f"applications.{service.name}.state" in keys
                and isinstance(service.spec.mode, Replicated)
            )
        ]

    def _list_entry_services(self, inferred: InferenceResult) -> list[KnownService]:
        """Return the tunnels, and the services with a port or a route, or else the likeliest."""
        services = self._list_long_running_services(inferred)
        tunnels = list(filter(is_tunnel, services))
        services = [service for service in services if service not in tunnels]
        sites = {flow.service for flow in inferred.flows}
        entries = [
            entry
            for entry in services
            if entry.ports or entry.name in sites or has_proxy_labels(entry)
        ]
        callers = [entry for entry in services if inferred.get_application(entry.name).calls]
        return [*(entries or (callers or services)[:1]), *tunnels]

    def list_servers_without_flow(self, inferred: InferenceResult) -> list[KnownService]:
        """Return the servers that keep data, or that clients may need, if no flow needs them."""
        served = {name for flow in inferred.flows for name in inferred.list_path(flow)}
        needed = inferred.list_needed_services(self._list_entry_services(inferred))
        return [
            service
            for service in dict.fromkeys((*self.list_stateful_services(inferred), *needed))
            if service.name not in served
            and forecast_service(service.spec, self._scenario).is_server
        ]
