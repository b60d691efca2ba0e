"""Finds the calls that real requests probably make, but that the scenario doesn't show.

Without such a call, a request succeeds although the service behind it is down, so availability
can't pass. The real programs of a live run make their own calls, so they are exempt.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.expectations.request_subjects import find_request_subjects, reads_requests
from simswarm.runner.verdict.facts import RunFacts
from simswarm.runner.verdict.premises import UnmetPremise
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.dead_ends import find_dead_ends
from simswarm.scenario.programs.inference import format_call
from simswarm.scenario.programs.nginx_lookups import RESOLVER_SETTING, list_doubtful_lookups
from simswarm.scenario.programs.possible_needs import format_known_calls
from simswarm.scenario.programs.proxy_gaps import list_gaps
from simswarm.scenario.programs.reachability import find_unknown_hosts
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.unknown_callees import (
    describe_empty_addresses,
    guess_callees,
    list_empty_addresses,
)
from simswarm.swarm.base.words import join_names

STARTUP_PREMISE = "proxy configuration"
"""The name of the premise that a proxy can resolve the names that it needs to start."""


def find_unknown_routes(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each proxy at which requests end only for lack of its routes."""
    if not any(entry.availability or reads_requests(entry.check) for entry in run.scenario.expect):
        return
    inferred = run.simulation.inferred
    for name, backends in find_dead_ends(run.scenario, inferred).items():
        proxy = inferred.services.by_name[name]
        if proxy.runs_only(run.real_images):
            continue
        gaps = list_gaps(proxy, inferred.services)
        cause = f" ({gaps[0].description})" if gaps and gaps[0].subject else ""
        if proxy.tcp_ports:
            remedy = f"for each site, write a flow such as {{to: {backends[0]}, through: {name}}}"
        else:
            remedy = f"list them, as in applications: {{{name}: {{calls: [{backends[0]}]}}}}"
        message = (
            f"requests end here, because its routes aren't visible{cause}, and none reaches "
            f"{join_names(backends)}; {remedy}, or if it only serves files, "
            f"applications: {{{name}: {{calls: []}}}}"
        )
        yield UnmetPremise(f"service '{name}'", "assumption", message)


def find_unknown_callees(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each service with an empty address that availability needs."""
    scenario = run.scenario
    inferred = run.simulation.inferred
    services = inferred.services
    for service in _list_evaluated_services(run):
        addresses = list_empty_addresses(service, services, scenario)
        # The flows through a proxy state its calls.
        if not addresses or service.name in inferred.sites or service.runs_only(run.real_images):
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


def find_unknown_resolvers(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each nginx on a route that may be unable to look up a service."""
    inferred = run.simulation.inferred
    for proxy in _list_evaluated_services(run):
        written = run.scenario.applications.get(proxy.name, Application())
        is_stated = written.calls is not None or (
            written.resolve and written.resolve.every != "once"
        )
        hosts = list_doubtful_lookups(proxy, inferred.services)
        if hosts and not (is_stated or proxy.runs_only(run.real_images)):
            message = (
                f"it looks up {join_names(hosts)} with a `resolver` that may be missing, or not "
                f"only Docker's; set {RESOLVER_SETTING} beside the route, or if the lookups work, "
                f"write {format_known_calls(inferred, [proxy])}"
            )
            yield UnmetPremise(f"service '{proxy.name}'", "assumption", message)


def find_unknown_startup_hosts(run: RunFacts) -> Iterator[UnmetPremise]:
    """Yield an `UnmetPremise` for each proxy on a route that needs an unknown name to start.

    Written `calls` don't decide it: the proxy exits whatever it would call.
    """
    services = run.simulation.inferred.services
    nodes = {node.name.lower() for node in run.scenario.cluster.machines}
    for proxy in _list_evaluated_services(run):
        if proxy.proxy_config is None or proxy.may_reach_other_stacks:
            continue
        needed = {services.translate_host(host, proxy) for host in proxy.proxy_config.startup_hosts}
        unknown = (mention.host for mention in find_unknown_hosts(proxy, services))
        hosts = list(dict.fromkeys(host for host in unknown if host in needed - nodes))
        if hosts and not proxy.runs_only(run.real_images):
            message = (
                f"{proxy.name} can't start without {join_names(hosts)}, but no service has that "
                "name; correct it, or for a host outside the swarm, write its domain too, or give "
                f'{proxy.name} extra_hosts: ["{hosts[0]}:ADDRESS"]'
            )
            yield UnmetPremise(STARTUP_PREMISE, "assumption", message)


def _list_evaluated_services(run: RunFacts) -> list[KnownService]:
    """Return the services whose responses an expectation depends on, including the proxies."""
    inferred = run.simulation.inferred
    names: list[str] = []
    for expectation in run.scenario.expect:
        subjects = find_request_subjects(expectation.check, run.simulation.view.flows, inferred)
        names += subjects.list_needed(inferred)
    known = inferred.services.by_name
    return [known[name] for name in dict.fromkeys(names) if name in known]
