"""Guesses the calls and routes that a stack doesn't show, as `init` does."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import NamedTuple

from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.site_planning import list_services
from simswarm.scenario.entry_points import list_client_flows
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.need_guesses import GuessedNeeds
from simswarm.scenario.programs.inference import CallEvidence, InferenceResult
from simswarm.scenario.programs.nginx_lookups import list_doubtful_lookups
from simswarm.scenario.programs.proxy_gaps import describe_gaps
from simswarm.scenario.programs.routes import has_unknown_routes
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.start_conditions import list_unwritten_volumes
from simswarm.scenario.programs.unknown_callees import (
    describe_empty_addresses,
    guess_callees,
    list_empty_addresses,
)
from simswarm.scenario.route_guesses import guess_routes
from simswarm.swarm.base.words import join_names


class Guess(NamedTuple):
    """The services that a service is assumed to need, because its settings don't show them."""

    is_route: bool
    """True for the backends of a proxy, and False for the hosts of empty addresses."""
    callees: tuple[str, ...]
    """The services on its networks that it probably needs. There may be none."""
    reason: str

    @property
    def verb(self) -> str:
        """The words between the service and its callees in a sentence."""
        return "passes requests to" if self.is_route else "calls"


def infer_with_guesses(audit_input: AuditInput) -> tuple[InferenceResult, dict[str, list[Guess]]]:
    """Return the flows and calls of a stack including the guesses, and those by service."""
    scenario = audit_input.scenario
    services = list_services(scenario, audit_input.missing)
    calls = {
        service.name: guess
        for service in services
        if (guess := _guess_calls(service, services, scenario)) is not None
    }
    backends, inferred = guess_routes(
        scenario,
        partial(list_client_flows, scenario, services),
        calls={
            name: [CallEvidence(callee, guess.reason) for callee in guess.callees]
            for name, guess in calls.items()
        },
        # An upstream of theirs that names no service is reported under its own name.
        exempt=[service.name for service in services if _has_visible_upstreams(service)],
    )

    def list_guesses(service: KnownService) -> Iterator[Guess]:
        if guess := calls.get(service.name):
            # Inference drops a call that would close a cycle.
            needed = inferred.list_needed_services([inferred.services.by_name[service.name]])
            names = [callee.name for callee in needed]
            yield guess._replace(callees=tuple(name for name in guess.callees if name in names))
        is_declared = scenario.applications.get(service.name, Application()).calls is not None
        is_visible = _has_visible_upstreams(service) or not has_unknown_routes(service, services)
        if not (is_declared or is_visible):
            likely = tuple(backends.get(service.name, ()))
            yield Guess(is_route=True, callees=likely, reason="its routes aren't visible")

    return inferred, {service.name: list(list_guesses(service)) for service in services}


def describe_doubts(
    service: KnownService, needs: GuessedNeeds, scenario: Scenario
) -> Iterator[str]:
    """Yield a sentence for each gap of a service, and for what it may need to work."""
    services = needs.inferred.services
    yield from (message for _, message in describe_gaps(service, services))
    for caller, doubt in needs.describe():
        if caller == service.name:
            yield f"{doubt} (to change: applications.{caller}.calls)"
    if hosts := list_doubtful_lookups(service, services):
        yield f"assumed that the `resolver` of {service.name} finds {join_names(hosts)}"
    if volumes := list_unwritten_volumes(service, services, scenario):
        yield (
            f"assumed that every node has the files of the volume {join_names(volumes)}, which "
            f"{service.name} reads and no service writes"
        )


def _guess_calls(service: KnownService, services: Services, scenario: Scenario) -> Guess | None:
    addresses = list_empty_addresses(service, services, scenario)
    if not addresses:
        return None
    callees = tuple(guess_callees(service, services, scenario))
    return Guess(is_route=False, callees=callees, reason=describe_empty_addresses(addresses))


def _has_visible_upstreams(service: KnownService) -> bool:
    return service.proxy_config is not None and service.proxy_config.is_complete
