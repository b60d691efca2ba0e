"""Applies what nginx's `resolver` means for the services that it looks up while it runs."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.upstreams import DOCKER_DNS, Lookup

RESOLVER_SETTING = f"`resolver {DOCKER_DNS} valid=5s;`"
_WORST_FIRST = ("none", "other", "unknown", "docker")


def find_lookup(proxy: KnownService, host: str, services: Services) -> Lookup | None:
    """Return the worst way in which a proxy looks up the service of a host; None if it doesn't."""
    callees = services.find_by_name_or_alias(host)
    lookups = (
        lookup
        for other, lookup in _list_lookups(proxy, services)
        if services.find_by_name_or_alias(other) == callees
    )
    return min(
        lookups,
        key=lambda lookup: (_WORST_FIRST.index(lookup.resolver), -lookup.cache_seconds),
        default=None,
    )


def explain_failing_lookup(lookup: Lookup) -> str | None:
    """Return the reason why a lookup can't find any service, or None if it may."""
    match lookup.resolver:
        case "none":
            return "its address has a variable, and nginx has no `resolver` for it"
        case "other":
            return "its address has a variable, and nginx's `resolver` isn't Docker's"
    return None


def list_failing_lookups(proxy: KnownService, services: Services) -> dict[str, str]:
    """Map each service's host that a proxy can't look up to the reason."""
    return {
        host: reason
        for host, lookup in _list_lookups(proxy, services)
        if (reason := explain_failing_lookup(lookup))
    }


def list_doubtful_lookups(proxy: KnownService, services: Services) -> list[str]:
    """Return the hosts of services for which a proxy's `resolver` isn't known to be Docker's."""
    lookups = _list_lookups(proxy, services)
    return list(dict.fromkeys(host for host, lookup in lookups if lookup.resolver == "unknown"))


def _list_lookups(proxy: KnownService, services: Services) -> Iterator[tuple[str, Lookup]]:
    for upstream in proxy.proxy_config.upstreams if proxy.proxy_config else ():
        for written in upstream.hosts:
            host = services.translate_host(written, proxy)
            if upstream.lookup is not None and services.find_by_name_or_alias(host):
                yield host, upstream.lookup
