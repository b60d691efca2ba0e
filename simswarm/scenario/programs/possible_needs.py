"""Finds the services that a site might need, although no known call leads to them.

    a database or cache on its networks that nothing calls
    behind a proxy with a gap, a server that gets no request, or that seems to handle sign-in

A run can't pass on the outage of such a service (`runner/expectations/unknown_needs.py`). `init`
and the audit guess the likely ones (`need_guesses.py`). Written `calls` leave nothing unknown.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Application, Call
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets, format_call
from simswarm.scenario.programs.proxy_gaps import ProxyGap, list_gaps
from simswarm.scenario.programs.roles import is_server, is_tunnel, suggests_sign_in
from simswarm.scenario.programs.routes import list_routes
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.stores import Store, find_store, is_helper
from simswarm.swarm.model.specs import Replicated
from simswarm.worlds.sim.machine.known_images import find_known_image


class PossibleNeed(NamedTuple):
    """A call that real requests may make, and that simulated ones don't."""

    caller: KnownService
    """The service whose written `calls` would decide it."""
    callee: KnownService
    gap: ProxyGap | None = None
    """The gap that may hide the call of a proxy, or None for a store that nothing calls."""

    @property
    def reason(self) -> str:
        """A clause that says why the call is possible."""
        return f"nothing calls {self.callee.name}" if self.gap is None else self.gap.description


class PossibleNeeds:
    """The possible needs of the sites of one scenario."""

    def __init__(self, scenario: Scenario, inferred: InferenceResult) -> None:
        self._scenario = scenario
        self._inferred = inferred
        self._services = inferred.services

    def list_for_flow(self, flow: Flow) -> list[PossibleNeed]:
        """Return the possible needs of a flow's requests."""
        path = self._inferred.list_needed_services(self._inferred.list_entries(flow))
        needs = list(self._find_on_path(path))
        proxy = self._services.by_name.get(flow.through or "")
        if proxy is not None:
            needs += self._find_behind_proxy(proxy, find_flow_targets(flow, self._services))
        return [need for need in needs if need.callee not in (proxy, *path)]

    def list_for_service(self, service: KnownService) -> list[PossibleNeed]:
        """Return the possible needs of a request to a service."""
        path = self._inferred.list_needed_services([service])
        return [need for need in self._find_on_path(path) if need.callee not in path]

    @cached_property
    def stores(self) -> dict[KnownService, Store]:
        """The databases, caches and other stores."""
        found = ((service, find_store(service, self._scenario)) for service in self._services)
        return {service: store for service, store in found if store is not None}

    @cached_property
    def called(self) -> set[KnownService]:
        """The services that an application calls or needs, or that guard a site."""
        inferred = self._inferred
        called: set[KnownService] = set()
        for caller in self._services:
            application = inferred.get_application(caller.name)
            sites = inferred.sites.get(caller.name, {}).values()
            calls = [*(application.calls or ()), *(call for site in sites for call in site.guards)]
            calls += [call for site in sites for call in site.own_calls]
            hosts = [*application.needs, *(host for call in calls for host in call.names)]
            if hosts and not (caller in self.stores or is_helper(caller, self._scenario)):
                for host in hosts:
                    called.update(self._services.resolve_from_caller(host, caller))
        return called

    def is_written(self, service: KnownService) -> bool:
        """Return True if the scenario states a service's calls."""
        return self._scenario.applications.get(service.name, Application()).calls is not None

    def _find_on_path(self, path: Sequence[KnownService]) -> Iterator[PossibleNeed]:
        for caller in path:
            if self.is_written(caller) or caller in self.stores:
                continue
            yield from self._find_behind_proxy(caller, None)
            stores = [
                store
                for store in self.stores
                if store not in self.called and _may_call(caller, store)
            ]
            if stores and not self._only_forwards(caller):
                yield from (PossibleNeed(caller, store) for store in stores)

    def _find_behind_proxy(
        self, proxy: KnownService, backends: Sequence[KnownService] | None
    ) -> Iterator[PossibleNeed]:
        """Yield the needs that a gap may hide; `backends` is None for a request to any site."""
        gaps = [] if self.is_written(proxy) else list_gaps(proxy, self._services, backends)
        if not gaps:
            return
        clients = {flow.source for flow in self._inferred.flows}
        for server in self._services:
            if server.name in self._requested and not suggests_sign_in(server):
                continue
            # An admin tool may be a site of the proxy, but no other site waits for it.
            is_tool = find_known_image(server.spec.task.container.image).is_tool
            if (
                _may_call(proxy, server)
                and not (is_tool and backends is not None)
                and not (server.name in clients or is_tunnel(server))
                and server.name.lower() not in self._services.socket_proxies
                and is_server(server, self._scenario)
            ):
                yield PossibleNeed(proxy, server, gaps[0])

    @cached_property
    def _requested(self) -> set[str]:
        return self._inferred.list_requested_services()

    def _only_forwards(self, service: KnownService) -> bool:
        """Return True for a well-known proxy with routes, which has no application in its image."""
        image = find_known_image(service.spec.task.container.image)
        is_plain = image.is_web_server or image.needs_manager or image.holds == "nothing"
        services = self._services
        return is_plain and bool(
            list_routes(service, services) or services.list_upstream_pools(service)
        )


def _may_call(caller: KnownService, callee: KnownService) -> bool:
    """Return True if a service can reach another, and may rely on it from its start."""
    runs = any(spec.mode != Replicated(0) for spec in callee.versions)
    return runs and callee.created <= caller.created and caller.shares_network(callee)


def list_known_calls(inferred: InferenceResult, caller: KnownService) -> list[Call]:
    """Return the `calls` to write for a service so that its requests stay as they are.

    A proxy lists its sites, because an empty list would also remove their guards.
    """
    services = inferred.services
    sites = inferred.sites.get(caller.name, {}).values()
    calls = [call for site in sites for call in site.own_calls]
    for site in sites:
        # The upstream of a flow to a selector is no name, and written calls can't form a cycle.
        backends = services.find_by_name_or_alias(site.upstream.names[0])
        if backends and not any(leads_to(inferred, backend, caller) for backend in backends):
            calls.append(site.upstream)
    return list(dict.fromkeys((*calls, *(inferred.get_application(caller.name).calls or ()))))


def leads_to(inferred: InferenceResult, start: KnownService, end: KnownService) -> bool:
    """Return True if a request to one service may reach another, also through a proxy's sites."""
    reached = [start]
    for caller in reached:
        sites = inferred.sites.get(caller.name, {}).values()
        calls = [*(inferred.get_application(caller.name).calls or ())]
        for call in (*calls, *(call for site in sites for call in site.calls)):
            for name in call.names:
                callees = inferred.services.resolve_from_caller(name, caller)
                reached += [callee for callee in callees if callee not in reached]
    return end in reached


def format_known_calls(
    inferred: InferenceResult, callers: Iterable[KnownService], *further: Call
) -> str:
    """Return the line of a scenario that states the known calls of services, and `further` ones."""
    entries = []
    for caller in callers:
        calls = ", ".join(map(format_call, (*list_known_calls(inferred, caller), *further)))
        entries.append(f"{caller.name}: {{calls: [{calls}]}}")
    return f"applications: {{{', '.join(entries)}}}"
