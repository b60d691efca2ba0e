"""Finds the notes on what a test of a stack's resilience leaves out, even if it passes."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.state.targets import find_selectors
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.remark import Remark
from simswarm.scenario.grammar.targets import Running
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Application, Quorum
from simswarm.scenario.one_shots import find_short_lived_services, is_periodic
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.proxy_gaps import describe_gaps
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.storage import is_volume_optional
from simswarm.scenario.programs.stores import find_store
from simswarm.scenario.safe_changes import Risk, assess_safety
from simswarm.swarm.base.words import join_names


def report_unread_files(run: RunFacts) -> Iterator[Remark]:
    """Yield a note for each gap of a proxy that requests have passed, unless it has `calls`."""
    services = run.simulation.inferred.services
    for proxy in () if run.real_images else services:
        written = run.scenario.applications.get(proxy.name, Application())
        if proxy.name in run.usage.reached and written.calls is None:
            for _, message in describe_gaps(proxy, services):
                yield Remark("unread-file", "note", message)


def report_gaps(run: RunFacts) -> Iterator[Remark]:
    """Yield notes on the servers that get no request, and on the data that no volume keeps."""
    scenario, inferred = run.scenario, run.simulation.inferred
    if not (run.has_begun and _is_resilience_test(scenario)):
        return
    short_lived = find_short_lived_services(scenario)
    services = [
        service
        for service in inferred.services
        if service.name not in short_lived and not is_periodic(service.restart)
    ]
    tested = _find_services_in_requests(scenario, inferred)
    limits = (entry.availability for entry in scenario.expect if entry.availability)
    measured = {limit.service for limit in limits if limit.measures_downtime}
    # The downtime of a database says nothing about the sites that use it.
    tested.update(
        service.name
        for service in services
        if service.name in measured and not (inferred.flows and find_store(service, scenario))
    )
    servers = (item.name for item in services if forecast_service(item.spec, scenario).is_server)
    # The calls of a real program are unknown.
    if not run.real_images and (unreached := [name for name in servers if name not in tested]):
        message = (
            f"no simulated request reaches {join_names(unreached, 'or')}, so a pass doesn't show "
            "what such an outage costs; add the missing `calls` or `traffic`"
        )
        yield Remark("unreached-services", "note", message)
    checked = {entry.data_kept.service for entry in scenario.expect if entry.data_kept}
    unchecked = (service for service in services if service.name not in checked)
    if unkept := [service.name for service in unchecked if _loses_data(service, scenario)]:
        names = join_names(unkept)
        message = f"no volume keeps the data of {names}: it is lost with the task, even in a pass"
        yield Remark("data-without-volume", "note", message)


def _is_resilience_test(scenario: Scenario) -> bool:
    """Return True if a scenario tests services on the way from a converged stack back to one.

    Its pass reads as a verdict on the whole stack, unlike that of a study of one mechanism.
    """
    must_converge = any(expectation.kind == "converged" for expectation in scenario.expect)
    is_about_services = bool(scenario.traffic) or any(
        event.each or any(isinstance(target, Running) for target in find_selectors(event))
        for event in scenario.events
    )
    return scenario.begin == "converged" and must_converge and is_about_services


def _find_services_in_requests(scenario: Scenario, inferred: InferenceResult) -> set[str]:
    """Return the services that send or may get a request, and the members of their quorums.

    The requests of one run wouldn't do: they skip a call whenever an earlier one decides.
    """
    services = inferred.services
    entries: list[KnownService] = []
    for request in filter(None, (event.request for event in scenario.events)):
        if request.to is not None:
            entries += services.find_by_name_or_alias(request.to)
            continue
        for service in services:
            entries += [service for port in service.tcp_ports if port.published == request.port]
    names = {service.name for service in inferred.list_needed_services(entries, with_optional=True)}
    names |= inferred.list_requested_services()
    states = [entry.state for name, entry in inferred.applications.items() if name in names]
    members = (name for state in states if isinstance(state, Quorum) for name in state.quorum)
    return {*names, *members, *(flow.source for flow in inferred.flows)}


def _loses_data(service: KnownService, scenario: Scenario) -> bool:
    """Return True if a service has data that doesn't outlive its container."""
    safety = assess_safety(service, scenario, is_proxied=False)
    data = safety.storage.data
    if safety.state is not Risk.DATA or is_volume_optional(data.image, service.spec.task.container):
        return False
    return not data.persistent or safety.storage.is_volume_missing
