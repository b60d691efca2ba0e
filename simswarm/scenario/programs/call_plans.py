"""Turns the inferred calls of a service into those that a simulated server or a live stub makes."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain
from typing import NamedTuple

from simswarm.scenario.model import applications as model
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.nginx_lookups import (
    RESOLVER_SETTING,
    explain_failing_lookup,
    find_lookup,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.startup_lookups import (
    bypasses_virtual_ip,
    list_kept_hosts,
    list_startup_hosts,
)
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.traffic.applications import Call


class CallPlan(NamedTuple):
    """The calls of a service's tasks; the fields are those of the simulated `Application`."""

    calls: tuple[Call, ...]
    sites: Mapping[str, tuple[Call, ...]]
    cached_names: tuple[str, ...]

    @property
    def all_calls(self) -> list[Call]:
        """All calls, including those for sites."""
        return list(chain(self.calls, *self.sites.values()))

    @property
    def called_names(self) -> list[str]:
        """The names in all calls."""
        return [name for call in self.all_calls for name in call.names]


def plan_calls(inferred: InferenceResult, name: str) -> CallPlan:
    """Return the calls that the tasks of the service with this name make."""
    application = inferred.get_application(name)
    services = inferred.services
    service = services.by_name.get(name)
    is_once = application.resolve is not None and application.resolve.every == "once"
    startup_hosts = list_startup_hosts(service, services) if service and is_once else []
    kept_hosts = list_kept_hosts(service, services) if service and is_once else []

    def is_cached(host: str) -> bool:
        """Return False for a host that the proxy looks up later, despite `resolve: once`."""
        if service is None or service.proxy_config is None or not startup_hosts:
            return True
        callees = services.find_by_name_or_alias(host)
        if any(services.find_by_name_or_alias(other) == callees for other in kept_hosts):
            return True
        is_listed = any(host in pool for pool in services.list_upstream_pools(service))
        return not (is_listed or service.proxy_config.is_complete)

    def convert(call: model.Call, *, is_guard: bool = False) -> Call:
        is_looked_up = is_guard and set(call.names).isdisjoint(kept_hosts)
        uses_dns = is_looked_up or not any(map(is_cached, call.names))
        planned = Call(
            call.names, call.timeout, call.connections == "kept", call.optional, uses_dns
        )
        if service is None or (application.resolve is not None and not is_once):
            return planned
        return _apply_resolver(planned, service, services)

    calls = tuple(map(convert, application.calls or ()))
    sites = {
        to: (
            *map(convert, site.own_calls),
            *(convert(guard, is_guard=True) for guard in site.guards),
            convert(site.upstream),
        )
        for to, site in inferred.sites.get(name, {}).items()
    }
    every_call = (*calls, *(call for site in sites.values() for call in site))
    names = (host for call in every_call if not call.uses_dns for host in call.names)
    return CallPlan(calls, sites, tuple(dict.fromkeys((*names, *startup_hosts))))


def _apply_resolver(call: Call, proxy: KnownService, services: Services) -> Call:
    """Return a call as nginx makes it if it has to ask its `resolver` for the address."""
    lookup = find_lookup(proxy, call.names[0], services)
    if lookup is None:
        return call
    if error := explain_failing_lookup(lookup):
        return replace(call, uses_dns=True, lookup_error=f"{error}; set {RESOLVER_SETTING}")
    # A virtual IP stays the same, so its cache has no effect.
    is_changing = any(
        bypasses_virtual_ip(host, services.find_by_name_or_alias(host)) for host in call.names
    )
    if is_changing and set(call.names).isdisjoint(list_kept_hosts(proxy, services)):
        return replace(call, uses_dns=True, cache_time=lookup.cache_seconds * SECOND)
    return call


class KeptHost(NamedTuple):
    """A name of a service's tasks, whose addresses a caller keeps although they change."""

    name: str
    cache_time: Duration | None
    """The time after which the caller looks the name up again, or None if it never does."""


def list_kept_task_hosts(inferred: InferenceResult, caller: KnownService) -> dict[str, KeptHost]:
    """Map each service whose tasks' addresses a caller keeps to the name that it uses."""
    resolve = inferred.get_application(caller.name).resolve
    is_once = resolve is not None and resolve.every == "once"
    if not is_once and caller.proxy_config is None:
        return {}
    plan = plan_calls(inferred, caller.name)
    services = inferred.services
    refreshed = set(list_startup_hosts(caller, services)) - set(list_kept_hosts(caller, services))
    times: dict[str, Duration | None] = {
        host: call.cache_time for call in plan.all_calls if call.cache_time for host in call.names
    }
    times |= {host: None for host in plan.cached_names if is_once and host not in refreshed}
    return {
        callee.name: KeptHost(host, time)
        for host, time in times.items()
        for callee in services.resolve_from_caller(host, caller)
        if bypasses_virtual_ip(host, [callee])
    }
