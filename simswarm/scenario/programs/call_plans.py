"""Turns the inferred calls of a service into those that a simulated server or a live stub makes."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import chain
from typing import NamedTuple

from simswarm.scenario.model import applications as model
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.startup_lookups import (
    bypasses_virtual_ip,
    list_kept_hosts,
    list_startup_hosts,
)
from simswarm.worlds.sim.traffic.applications import Call


class CallPlan(NamedTuple):
    """The calls of a service's tasks; the fields are those of the simulated `Application`."""

    calls: tuple[Call, ...]
    sites: Mapping[str, tuple[Call, ...]]
    cached_names: tuple[str, ...]

    @property
    def called_names(self) -> list[str]:
        """The names in all calls, including those for sites."""
        return [name for call in chain(self.calls, *self.sites.values()) for name in call.names]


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
        return Call(call.names, call.timeout, call.connections == "kept", call.optional, uses_dns)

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


def list_kept_task_hosts(inferred: InferenceResult, caller: KnownService) -> dict[str, str]:
    """Map each service whose tasks' addresses a caller never refreshes to the name that it uses."""
    resolve = inferred.get_application(caller.name).resolve
    if resolve is None or resolve.every != "once":
        return {}
    plan = plan_calls(inferred, caller.name)
    services = inferred.services
    refreshed = set(list_startup_hosts(caller, services)) - set(list_kept_hosts(caller, services))
    return {
        callee.name: host
        for host in plan.cached_names
        if host not in refreshed
        for callee in services.resolve_from_caller(host, caller)
        if bypasses_virtual_ip(host, [callee])
    }
