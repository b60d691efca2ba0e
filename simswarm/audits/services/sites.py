"""Finds the sites of a stack: the services that clients address, and what their requests need."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import TypeAlias

from simswarm.scenario.entry_points import list_entry_flows
from simswarm.scenario.model import Flow
from simswarm.scenario.model.applications import Application
from simswarm.scenario.need_guesses import GuessedNeeds
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets
from simswarm.scenario.programs.polling import Polling
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.traefik.backends import Discovered

RequiredCalls: TypeAlias = Mapping[str, tuple[tuple[str, ...], ...]]
"""The required calls of each service. A call lists the services of which one has to respond."""


@dataclass(frozen=True)
class Site:
    """A service that clients address, with the routes of their requests."""

    proxies: tuple[str, ...]
    """The proxies that requests pass through. Their calls are for other sites."""
    entries: tuple[str, ...]
    """The service itself, followed by those that a proxy asks first, as with `forwardauth`."""
    calls: RequiredCalls
    polls: tuple[Polling, ...]
    """The settings of the proxies that find a new task of the service only with a poll."""
    guessed: tuple[str, ...] = ()
    """The services that the site is only guessed to need."""

    def list_required_services(self) -> list[str]:
        """Return the services on the routes that have no alternative, including the site's own."""
        required = dict.fromkeys(self.entries)
        queue = list(required)
        for caller in queue:
            for callee, *alternatives in self.calls[caller]:
                if not alternatives and callee not in required:
                    required[callee] = None
                    queue.append(callee)
        return list(dict.fromkeys((*self.proxies, *required)))


def find_sites(inferred: InferenceResult, needs: GuessedNeeds) -> dict[str, Site]:
    """Return the sites by the name of their service. A proxy is a site only behind another one.

    `needs` has the calls of `inferred`, and further ones that are guessed.
    """
    known = _find_sites(inferred)
    sites = _find_sites(needs.inferred) if needs.guesses else known
    for name, site in sites.items():
        certain = known[name].list_required_services()
        guessed = (other for other in site.list_required_services() if other not in certain)
        sites[name] = replace(site, guessed=tuple(guessed))
    return sites


def _find_sites(inferred: InferenceResult) -> dict[str, Site]:
    services = inferred.services
    known = (Flow.model_validate(flow) for flow in list_entry_flows(services, guessed={}))
    routes = [flow for flow in known if flow.through is not None]
    backends: dict[str, set[str]] = {}
    for flow in (*routes, *inferred.flows):
        if flow.through is not None:
            names = (target.name for target in find_flow_targets(flow, services))
            backends.setdefault(flow.through, set()).update(names)
    flows: dict[str, list[Flow]] = {}
    for flow in _list_flows_and_routes(inferred, routes):
        for target in find_flow_targets(flow, services):
            if target.name not in backends or flow.through not in (None, target.name):
                flows.setdefault(target.name, []).append(flow)
    calls = {
        service.name: tuple(_list_required_calls(inferred, service, backends.get(service.name, ())))
        for service in services
    }
    return {name: _build_site(inferred, name, flows[name], calls) for name in flows}


def _list_flows_and_routes(inferred: InferenceResult, routes: Collection[Flow]) -> Iterator[Flow]:
    """Yield the flows, and the routes that the requests of a flow to a proxy take."""
    for flow in inferred.flows:
        yield flow
        targets = [target.name for target in find_flow_targets(flow, inferred.services)]
        yield from (route for route in routes if route.through in targets)


def _list_required_calls(
    inferred: InferenceResult, caller: KnownService, backends: Collection[str]
) -> Iterator[tuple[str, ...]]:
    """Yield a service's required calls, except to its backends: a proxy keeps serving the rest."""
    for call in inferred.applications.get(caller.name, Application()).calls or ():
        callees = dict.fromkeys(
            callee.name
            for name in call.names
            for callee in inferred.services.resolve_from_caller(name, caller)
        )
        if callees and not call.optional and not any(name in backends for name in callees):
            yield tuple(callees)


def _build_site(
    inferred: InferenceResult, name: str, flows: Collection[Flow], calls: RequiredCalls
) -> Site:
    proxies = tuple(dict.fromkeys(flow.through for flow in flows if flow.through is not None))
    entries = (name, *(entry.name for flow in flows for entry in _list_guards(inferred, flow)))
    polls = tuple(filter(None, (_find_polling(inferred, proxy, name) for proxy in proxies)))
    return Site(proxies, tuple(dict.fromkeys(entries)), calls, polls)


def _list_guards(inferred: InferenceResult, flow: Flow) -> Iterator[KnownService]:
    """Yield the services without an alternative that a flow's proxy calls before the backend."""
    site = inferred.find_site(flow)
    if site is None or flow.through is None:
        return
    proxy = inferred.services.by_name[flow.through]
    for call in (*site.own_calls, *site.guards):
        if call.to is not None and not call.optional:
            yield from inferred.services.resolve_from_caller(call.to, proxy)[:1]


def _find_polling(inferred: InferenceResult, proxy: str, backend: str) -> Polling | None:
    """Return the settings with which a proxy polls for a backend's tasks; None if it doesn't."""
    poller = inferred.find_poller(proxy)
    if poller is None:
        return None
    polling = poller.configure(poller.service.spec)
    treatment = polling.classify(inferred.services.by_name[backend].spec)
    is_polled = isinstance(treatment, Discovered) and not treatment.uses_virtual_ip
    return polling if is_polled else None
