"""Decides the flows and `calls` of a starter scenario, and keeps track of what is guessed.

Invariant: every service with a possible need gets `calls`, so that the first run isn't undecided
for lack of them.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

from simswarm.scenario.entry_points import Backends, list_entry_flows
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.need_guesses import GuessedNeeds, guess_needs
from simswarm.scenario.programs.inference import CallEvidence, InferenceResult
from simswarm.scenario.programs.nginx_lookups import list_doubtful_lookups
from simswarm.scenario.programs.roles import suggests_sign_in
from simswarm.scenario.programs.routes import list_routes
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.unknown_callees import (
    describe_empty_addresses,
    guess_callees,
    list_empty_addresses,
)
from simswarm.scenario.route_guesses import ROUTE_GUESS, guess_routes
from simswarm.swarm.base.words import join_names

RATE = "1/s"
"""The rate of each flow. Requests take most of a run's time, and more wouldn't change a verdict."""
ListFlows: TypeAlias = Callable[[list[dict[str, Any]]], list[dict[str, Any]]]


class FirstCalls(NamedTuple):
    """The requests of a starter scenario."""

    flows: Sequence[Mapping[str, Any]]
    needs: GuessedNeeds
    reasons: Mapping[str, Sequence[str]]
    """The services whose `calls` are written, each with the comments on them."""
    guessed_backends: Backends
    guessed_callees: Mapping[str, Sequence[str]]
    """The services that each caller is only guessed to need for every request."""
    doubts: Sequence[str]
    """A sentence for each service that is guessed to need another, or that may need one."""

    @property
    def inferred(self) -> InferenceResult:
        """The flows and calls, including the guesses."""
        return self.needs.inferred

    def is_route_guessed(self, flow: Flow) -> bool:
        """Return True if nothing shows that a flow's proxy has a route to its service."""
        return flow.service in self.guessed_backends.get(flow.through or "", ())

    def list_guessed_needs(self, path: Sequence[str]) -> list[str]:
        """Return the services that are on a path only because of a guess."""
        callees = (callee for caller in path for callee in self.guessed_callees.get(caller, ()))
        return [callee for callee in dict.fromkeys(callees) if callee in path]


def plan_first_calls(
    scenario: Scenario,
    services: Services,
    list_measured: Callable[[InferenceResult], Sequence[KnownService]],
    adapt_flows: ListFlows,
) -> FirstCalls:
    """Return the flows and calls for the stacks of a scenario.

    Args:
        scenario: The scenario.
        services: Its services.
        list_measured: Returns the services that get a limit on their downtime instead of a flow.
        adapt_flows: Returns the flows to use, given those that the stacks show.
    """
    reasons: defaultdict[str, list[str]] = defaultdict(list)
    callees: defaultdict[str, list[str]] = defaultdict(list)
    evidence = {}
    for service in services:
        if addresses := list_empty_addresses(service, services, scenario):
            reason = f"a guess: {describe_empty_addresses(addresses)}"
            reasons[service.name] = [reason]
            callees[service.name] = guess_callees(service, services, scenario)
            evidence[service.name] = [CallEvidence(name, reason) for name in callees[service.name]]

    def list_flows(guessed: Backends) -> list[dict[str, Any]]:
        return adapt_flows(_list_flows(scenario, services, guessed))

    backends, inferred = guess_routes(
        scenario, lambda guessed: list(map(Flow.model_validate, list_flows(guessed))), evidence
    )
    for service in inferred.services:
        key = f"applications.{service.name}.calls"
        if service.name in inferred.sites:
            reasons.pop(service.name, None)  # Every site would need the calls that are written.
        elif service.name in backends:
            reasons[service.name] = [ROUTE_GUESS]
            callees[service.name] += backends[service.name]
        elif service.name not in reasons:
            reasons[service.name] = [
                item.reason for item in inferred.assumptions if item.key == key
            ]
        if hosts := list_doubtful_lookups(service, inferred.services):
            reasons[service.name].append(f"a guess: its resolver finds {join_names(hosts)}")
    needs = guess_needs(scenario, inferred, list_measured(inferred))
    for need in needs.guesses:
        callees[need.caller.name].append(need.callee.name)
    doubts = []
    for caller, doubt in needs.describe():
        reasons[caller].append(doubt)
        doubts.append(f"{doubt}; check applications.{caller}.calls")
    written = {name: comments for name, comments in reasons.items() if comments}
    return FirstCalls(list_flows(backends), needs, written, backends, callees, doubts)


def _list_flows(scenario: Scenario, services: Services, guessed: Backends) -> list[dict[str, Any]]:
    """Return a flow for each site, named after it unless two flows go there."""
    sites = {}
    for proxy, names in guessed.items():
        # Beside other sites, a sign-in service is more likely their guard.
        others = [name for name in names if not suggests_sign_in(services.by_name[name])]
        sites[proxy] = others if others or list_routes(services.by_name[proxy], services) else names
    flows = [
        flow | {"rate": RATE}
        for flow in list_entry_flows(services, sites)
        if flow["to"] not in scenario.one_shot_services
    ]
    counts = Counter(flow["to"] for flow in flows)
    return [flow | {"name": flow["to"]} if counts[flow["to"]] == 1 else flow for flow in flows]
