"""Explains the requests that fail without any fault, because of a mistake in the stack."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from itertools import chain
from statistics import mode

from simswarm.runner.verdict.hints.failure import Failure
from simswarm.runner.verdict.hints.wording import list_briefly
from simswarm.scenario.loading.applications import COMMON_NETWORK_HINT
from simswarm.scenario.loading.networks import explain_unreachable_service
from simswarm.scenario.loading.traefik import TraefikMistake, list_traefik_mistakes
from simswarm.scenario.model import Flow
from simswarm.scenario.programs.containers import forecast_service
from simswarm.swarm.base.trace.traffic import RequestFailed


def advise_on_broken_flows(failure: Failure) -> Iterator[str]:
    """Yield the reason for each flow that never worked, if it has made an expectation fail."""
    requests: defaultdict[str, list[RequestFailed]] = defaultdict(list)
    for request in chain.from_iterable(failure.requests.values()):
        if not failure.has_worked(request.flow):
            requests[request.flow].append(request)
    flows: defaultdict[str, list[str]] = defaultdict(list)
    for name, records in requests.items():
        # While a fault lasts, requests fail for other reasons.
        caller, callee, cause = mode(
            (record.caller, record.callee, record.cause or record.error or "") for record in records
        )
        flow = failure.run.simulation.view.flows[name]
        flows[next(_list_warnings(flow, caller, callee, failure), cause)].append(repr(name))
    for reason, names in flows.items():
        yield f"No request of {list_briefly(names)} ever succeeded: {reason}."


def advise_on_unreliable_routes(failure: Failure) -> Iterator[str]:
    """Yield each mistake for which Traefik reaches a service that lost requests only at times."""
    calls = {(cause.caller, cause.callee) for _, cause in failure.losses}
    if not calls:
        return
    services = failure.run.simulation.inferred.services
    by_remedy: defaultdict[str, list[TraefikMistake]] = defaultdict(list)
    for mistake in list_traefik_mistakes(services, failure.run.scenario):
        proxy = mistake.failing_proxy
        if proxy is not None and (proxy.name, mistake.service.name) in calls:
            by_remedy[mistake.hint].append(mistake)
    for remedy, mistakes in by_remedy.items():
        names = list_briefly(dict.fromkeys(mistake.service.name for mistake in mistakes))
        yield f"Requests to {names} fail even without a fault: {mistakes[0].message}; {remedy}."


def _list_warnings(
    flow: Flow, caller: str | None, callee: str | None, failure: Failure
) -> Iterator[str]:
    """Yield the warnings of `check` about a call, or about the client's request if None calls."""
    scenario = failure.run.scenario
    services = failure.run.simulation.inferred.services
    source = services.by_name.get(caller or flow.source)
    for target in services.find_preferring_exact_name(callee or flow.service or ""):
        mistakes = list_traefik_mistakes(services, scenario) if flow.through else ()
        # The certain mistakes come first.
        for mistake in sorted(mistakes, key=lambda mistake: mistake.failing_proxy is None):
            if flow.through == (caller or callee) and mistake.service in (source, target):
                yield f"{mistake.message}; {mistake.hint}"
        if caller is None:
            forecast = forecast_service(target.spec, scenario)
            client = None if source is None else source.spec
            if found := explain_unreachable_service(
                flow, target.spec, forecast, client, may_change=False
            ):
                yield f"'{target.name}' {'; '.join(found)}"
        elif source is not None and not source.shares_network(target):
            yield f"'{target.name}' shares no network with '{caller}'; {COMMON_NETWORK_HINT}"
