"""Determines the calls that a proxy makes for a request to each of its sites."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from simswarm.scenario.model.applications import Call
from simswarm.scenario.programs.routes import Route, list_guard_hosts, list_unknown_guards
from simswarm.scenario.programs.services import KnownService, Services


class Site(NamedTuple):
    """The calls of a proxy for one request to a site, in the order in which it makes them."""

    own_calls: tuple[Call, ...]
    """The calls that the scenario gives to the proxy, except those to its sites."""
    guards: tuple[Call, ...]
    upstream: Call
    """The call that passes the request on."""

    @property
    def calls(self) -> tuple[Call, ...]:
        """All calls."""
        return (*self.own_calls, *self.guards, self.upstream)


def plan_sites(
    proxy: KnownService,
    targets: Mapping[str, Sequence[KnownService]],
    routes: Sequence[Route],
    written: tuple[Call, ...] | None,
    services: Services,
) -> dict[str, Site]:
    """Return the sites of a proxy by the `to` of their flows.

    Args:
        proxy: The proxy.
        targets: The services that each flow through the proxy may reach, by the flow's `to`.
        routes: The known routes of the proxy.
        written: The proxy's `calls` in the scenario. An empty list also removes its guards.
        services: The scenario's services.
    """
    by_names = {call.names: call for call in written or ()}
    hosts = {route.backend.name: route.host for route in routes}
    upstreams = {}
    for to in targets:
        host = hosts.get(to, to)
        upstreams[to] = by_names.get((to,)) or by_names.get((host,)) or Call(to=host)
    # A proxy's own `calls` may list its upstreams, to give them settings such as a timeout.
    site_names = {*targets, *(hosts.get(to, to) for to in targets)}
    own_calls = tuple(call for call in written or () if site_names.isdisjoint(call.names))
    called = {
        callee
        for call in own_calls
        for name in call.names
        for callee in services.find_by_name_or_alias(name)
    }
    sites = {}
    for to, backends in targets.items():
        guard_hosts = dict.fromkeys(
            host
            for backend in (() if written == () else backends)
            for host in list_guard_hosts(proxy, backend, services)
            if called.isdisjoint(services.find_by_name_or_alias(host))
        )
        # The calls to these fail. On an external network, another stack may have the name.
        if not (own_calls or written == () or proxy.is_on_external_network):
            unknown = list_unknown_guards(proxy, backends, services)
            guard_hosts |= dict.fromkeys(guard.host for guard in unknown)
        sites[to] = Site(own_calls, tuple(Call(to=host) for host in guard_hosts), upstreams[to])
    return sites
