"""Infers `resolve: once` for a proxy that looks its upstreams up only when it starts.

nginx does that unless an address contains a variable, and HAProxy unless it has `resolvers`. Both
exit if a name is unknown, so a restart while one site is down takes all sites down. They also exit
for an unused `upstream` block, and for a server whose written `init-addr` lacks `none`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.applications import Resolve
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.nginx_lookups import RESOLVER_SETTING
from simswarm.scenario.programs.roles import is_server
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.model.specs import EndpointMode, Replicated, RestartCondition

VIRTUAL_IP_ADVICE = "call a virtual IP: the service's own name, without `dnsrr`"


class StartupLookup(NamedTuple):
    """What is inferred, assumed and recommended about a proxy's lookups."""

    resolve: Resolve | None = None
    assumption: Assumption | None = None
    advice: Assumption | None = None


def list_startup_hosts(proxy: KnownService, services: Services) -> list[str]:
    """Return the names of services that a proxy's configuration makes it look up at startup."""
    written = () if proxy.proxy_config is None else proxy.proxy_config.startup_hosts
    return _select_other_services(written, proxy, services)


def list_kept_hosts(proxy: KnownService, services: Services) -> list[str]:
    """Return those of `list_startup_hosts` that the proxy never looks up again."""
    written = () if proxy.proxy_config is None else proxy.proxy_config.kept_hosts
    return _select_other_services(written, proxy, services)


def _select_other_services(
    written: Sequence[str], proxy: KnownService, services: Services
) -> list[str]:
    hosts = (services.translate_host(host, proxy) for host in written)
    return [host for host in hosts if set(services.find_by_name_or_alias(host)) - {proxy}]


def infer_startup_lookup(
    proxy: KnownService, backends: Sequence[KnownService], services: Services, scenario: Scenario
) -> StartupLookup:
    """Return what follows from the program and configuration of a service without `resolve`.

    `backends` are the services to which flows go through it.
    """
    hosts = list_startup_hosts(proxy, services)
    config = proxy.proxy_config
    if config is not None and (hosts or config.is_complete):
        program = "HAProxy" if config.program == "haproxy" else "nginx"
        is_static = bool(hosts)
    else:
        program = "nginx"
        is_static = bool(backends) and proxies.detect_proxy_program(proxy) == "nginx"
    callees = [services.resolve_from_caller(host, proxy) for host in hosts]
    needed = [*backends, *(callee for group in callees for callee in group)]
    if not (is_static and all(callees) and _will_start(proxy, needed, scenario)):
        return StartupLookup()
    key = f"applications.{proxy.name}.resolve"
    reason = f"{program} resolves names at startup"
    once = Assumption(key, "once", reason)
    # A virtual IP outlives its tasks, but their own addresses don't.
    if any(map(bypasses_virtual_ip, hosts, callees)):
        return StartupLookup(Resolve(every="once"), assumption=once, advice=once)
    always = Assumption(key, "always", f"but {reason}: then write once")
    return StartupLookup(assumption=always, advice=once if hosts else None)


def describe_later_lookups(proxy: KnownService, *, follows_tasks: bool = False) -> str | None:
    """Return the change that makes a proxy look names up while it runs; None if none is known.

    With `follows_tasks`, it must also follow the changing addresses of tasks. nginx can't do that
    without failing requests, because it keeps each response for a while.
    """
    program = proxy.proxy_config.program if proxy.proxy_config else None
    match program or proxies.detect_proxy_program(proxy):
        case "nginx" if not follows_tasks:
            return f"set {RESOLVER_SETTING} and give `proxy_pass` the host in a variable"
        case "haproxy":
            return "give its servers `resolvers` with 127.0.0.11, and `init-addr none`"
    return None


def bypasses_virtual_ip(host: str, callees: Sequence[KnownService]) -> bool:
    """Return True if a name resolves to the addresses of tasks; `callees` are their services."""
    endpoints = (spec.endpoint for callee in callees for spec in callee.versions)
    return host.startswith("tasks.") or any(
        endpoint is not None and endpoint.mode is EndpointMode.DNSRR for endpoint in endpoints
    )


def _will_start(proxy: KnownService, needed: Sequence[KnownService], scenario: Scenario) -> bool:
    """Return True if a proxy that exits while a name is unknown starts in the end."""
    restart = proxy.restart
    return (
        restart.condition != RestartCondition.NONE
        and not restart.max_attempts
        and all(
            service.created <= proxy.created
            and service.shares_network(proxy)
            and service.spec.mode != Replicated(0)
            and is_server(service, scenario)
            for service in needed
        )
    )
