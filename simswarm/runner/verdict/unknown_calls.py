"""Finds the calls that real requests probably make, but that the scenario doesn't show.

Without such a call, a request succeeds although the service behind it is down, so availability
can't pass.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.model import Expectation
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.dead_ends import find_dead_ends
from simswarm.scenario.programs.inference import InferenceResult, format_call
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.unknown_callees import (
    describe_empty_addresses,
    guess_callees,
    list_empty_addresses,
)
from simswarm.swarm.base.words import join_names


def find_unknown_routes(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each proxy at which requests end only for lack of its routes."""
    if not any(entry.availability or _reads_flows(entry) for entry in run.scenario.expect):
        return
    inferred = run.simulation.inferred
    for name, backends in find_dead_ends(run.scenario, inferred).items():
        proxy = inferred.services.by_name[name]
        if _runs_own_program(proxy, run):
            continue
        if proxy.tcp_ports:
            remedy = f"for each site, write a flow such as {{to: {backends[0]}, through: {name}}}"
        else:
            remedy = f"list them, as in applications: {{{name}: {{calls: [{backends[0]}]}}}}"
        message = (
            "requests end here, because its routes aren't visible, and none reaches "
            f"{join_names(backends)}; {remedy}, or if it only serves files, "
            f"applications: {{{name}: {{calls: []}}}}"
        )
        yield UnmetPremise(f"service '{name}'", "assumption", message)


def find_unknown_callees(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each service with an empty address that availability needs."""
    scenario = run.scenario
    inferred = run.simulation.inferred
    services = inferred.services
    entries = dict.fromkeys(
        entry for expectation in scenario.expect for entry in _list_entries(expectation, inferred)
    )
    for service in inferred.list_needed_services(list(entries)):
        addresses = list_empty_addresses(service, services, scenario)
        # The flows through a proxy state its calls.
        if not addresses or service.name in inferred.sites or _runs_own_program(service, run):
            continue
        known = inferred.get_application(service.name).calls or ()
        guessed = guess_callees(service, services, scenario)
        calls = dict.fromkeys((*map(format_call, known), *guessed))
        message = (
            f"its calls are unknown, because {describe_empty_addresses(addresses)}; give one, as "
            f'in env: {{{addresses[0].variable}: VALUE}} ("" if it is really empty), or write the '
            f"calls, as in applications: {{{service.name}: {{calls: [{', '.join(calls)}]}}}}"
        )
        yield UnmetPremise(f"service '{service.name}'", "assumption", message)


def _list_entries(expectation: Expectation, inferred: InferenceResult) -> Iterator[KnownService]:
    """Yield the services whose responses an expectation evaluates."""
    limits = expectation.availability
    if limits is None:
        flows = inferred.flows if _reads_flows(expectation) else ()
    elif limits.max_downtime is None and not limits.has_request_limits:
        return  # The number of tasks doesn't depend on calls.
    else:
        named = inferred.services.find_preferring_exact_name(limits.service or "")
        yield from named
        flows = tuple(
            flow
            for flow in inferred.flows
            if flow.name == limits.flow
            or (limits.flow is None and set(named) & set(inferred.list_entries(flow)[:1]))
        )
    for flow in flows:
        yield from inferred.list_entries(flow)


def _reads_flows(expectation: Expectation) -> bool:
    condition = getattr(expectation.check, "condition", None)
    return condition is not None and any(path.parts[0] == "flows" for path in condition.paths)


def _runs_own_program(service: KnownService, run: RunFacts) -> bool:
    """Return True if a live run has used a service's real images, which make their own calls."""
    images = (spec.task.container.image for spec in service.versions)
    return all(shorten_image_name(image) in run.real_images for image in images)
