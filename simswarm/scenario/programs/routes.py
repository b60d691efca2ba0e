"""Lists the routes of a proxy, from labels and from its configuration files.

Each route is a site. Its requests need the proxy, the route's guards and its backend, but no other
backend. A guard is a service that the proxy asks before it passes a request on, as with Traefik's
`forwardauth`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from simswarm.scenario.host_names import CONFIGURATION, Mention
from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.definitions import has_unknown_part
from simswarm.scenario.programs.traefik.routers import list_auth_addresses
from simswarm.scenario.programs.traefik.settings import read_provider
from simswarm.scenario.proxy_configs.pools import parse_host
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.known_images import find_known_image

_PROXY_NAME = re.compile(
    r"nginx|caddy|httpd|apache|resty|envoy|varnish|kong|proxy|gateway|ingress|balancer"
    r"|(^|[^a-z])lb($|[^a-z])"
)
_CONFIGURING_COMMAND = re.compile(r"\.conf|\.cfg|caddyfile|\.json|reverse-proxy|nginx\b.* -c ")
"""Matches a lowercase command that writes a configuration, or selects one."""
_SERVICE_NAME = re.compile(r"(?!localhost$)(tasks\.)?[a-z][\w-]*")
_CADDY_DIRECTIVE = re.compile(r"(caddy(?:_[0-9]+)?)\.(?:.+\.)?(?:[0-9]+_)?([a-z_]+?)(?:_[0-9]+)?")
"""A label of caddy-docker-proxy, with its block and its last directive. Numbers only sort them."""


class Route(NamedTuple):
    """A site behind a proxy."""

    backend: KnownService
    host: str
    """The name by which the proxy calls the backend, such as `tasks.api`."""
    evidence: str


def list_routes(proxy: KnownService, services: Services) -> list[Route]:
    """Return the routes of a service, one for each backend; none if it isn't a proxy."""
    routes = {route.backend: route for route in list_labelled_routes(proxy, services)}
    hosts = [host for host, _ in _list_configured_sites(proxy, services)]
    # If the proxy uses both names of a service, the one without a virtual IP fails more often.
    for host in sorted(hosts, key=lambda host: not host.startswith("tasks.")):
        reachable = services.resolve_from_caller(host, proxy)
        for backend in reachable or services.find_meant_by_caller(host, proxy)[:1]:
            evidence = f"the configuration of {proxy.name} names {host}"
            routes.setdefault(backend, Route(backend, host, evidence))
    return [routes[service] for service in services if service in routes and service is not proxy]


def _list_configured_sites(
    proxy: KnownService, services: Services
) -> Iterator[tuple[str, list[str]]]:
    """Yield the host of each site in a proxy's configuration, with the hosts of its guards."""
    for upstream in proxy.proxy_config.upstreams if proxy.proxy_config else ():
        hosts = {services.translate_host(host, proxy) for host in upstream.hosts}
        # A pool of several hosts is no site, but a call of the proxy, which may become `any_of`.
        if len(hosts) == 1 and not upstream.is_guard:
            yield hosts.pop(), [services.translate_host(guard, proxy) for guard in upstream.guards]


def list_labelled_routes(proxy: KnownService, services: Services) -> Iterator[Route]:
    """Yield the routes that the labels of other services give to Traefik or Caddy."""
    for service in services if proxies.detect_proxy_program(proxy) else ():
        if label := proxies.find_routing_label(proxy, service):
            yield Route(service, service.name, f"{service.name} has the label {label}")


def has_unknown_routes(service: KnownService, services: Services) -> bool:
    """Return True if a service seems to be a proxy, and may have routes that nothing shows."""
    container = service.spec.task.container
    if proxies.detect_proxy_program(service) == "traefik":
        provider = read_provider(container, service.configs)
        return provider.swarm == "unknown" or provider.has_other_providers
    config = service.proxy_config
    if config is not None and (config.upstreams or not config.is_complete):
        hosts = (host for pool in services.list_upstream_pools(service) for host in pool)
        return not (config.is_complete and all(map(services.find_by_name_or_alias, hosts)))
    if find_known_image(container.image).is_web_server:
        command = " ".join((*container.command, *container.args)).lower()
        return config is None and _CONFIGURING_COMMAND.search(command) is not None
    # Any other image may contain a configuration.
    names = f"{proxies.image_name(service)} {service.short_name}".lower()
    return _PROXY_NAME.search(names) is not None


def list_guard_hosts(proxy: KnownService, backend: KnownService, services: Services) -> list[str]:
    """Return the names of the services that a proxy asks before it uses its route to a backend."""
    hosts = (
        host
        for spec in backend.versions
        for host in _list_auth_hosts(proxy, backend, spec, services)
        # Calls apply to the entire run, so an update adds none to a service created later.
        if any(
            spec is backend.spec or guard.created <= backend.created
            for guard in services.find_by_name_or_alias(host)
        )
    )
    return list(dict.fromkeys(hosts))


def list_guard_mentions(
    proxy: KnownService, backends: Iterable[KnownService], services: Services
) -> list[Mention]:
    """Return the guards of a proxy's routes to some backends, in the form of its upstreams.

    These are the hosts that only a service can provide, whether or not one has that name.
    """
    hosts = dict.fromkeys(
        host
        for backend in backends
        if backend.shares_network(proxy)
        for host in _list_auth_hosts(proxy, backend, backend.spec, services)
        if _SERVICE_NAME.fullmatch(host) and not has_unknown_part(host)
    )
    return [
        Mention(host, CONFIGURATION, f"the authentication host {host}", f"guard {host}")
        for host in hosts
    ]


def list_unknown_guards(
    proxy: KnownService, backends: Iterable[KnownService], services: Services
) -> list[Mention]:
    """Return the guards of a proxy's routes to some backends whose names nothing provides."""
    return [
        guard
        for guard in list_guard_mentions(proxy, backends, services)
        if not services.find_by_name_or_alias(guard.host)
        and not (proxy.may_resolve_any_name or services.can_resolve(guard.host, proxy))
    ]


def _list_auth_hosts(
    proxy: KnownService, backend: KnownService, spec: ServiceSpec, services: Services
) -> list[str]:
    """Return the hosts that a proxy asks before it passes a request to a version of a backend."""
    configured = [
        guard
        for host, guards in _list_configured_sites(proxy, services)
        for guard in guards
        if backend in services.find_meant_by_caller(host, proxy) and guard != host
    ]
    if not proxies.find_routing_label(proxy, backend):
        return configured
    everyone = [service.spec for service in services]
    if proxies.detect_proxy_program(proxy) == "traefik":
        provider = read_provider(proxy.spec.task.container, proxy.configs)
        addresses = list_auth_addresses(spec, everyone, provider.entry_point_middlewares)
    else:
        addresses = _list_caddy_auth_addresses(spec, everyone)
    labelled = [services.translate_host(parse_host(address), proxy) for address in addresses]
    return configured + labelled


def list_unknown_caddy_snippets(backend: KnownService, services: Services) -> list[str]:
    """Return the names of the snippets that a service's labels import, and no label defines."""
    names = [name for spec in backend.versions for name in _list_caddy_imports(spec)]
    if not names:
        return []
    labels = (proxies.get_lowercase_labels(service.spec) for service in services)
    headings = {value for own in labels for value in own.values()}
    return [name for name in dict.fromkeys(names) if f"({name})" not in headings]


def _list_caddy_imports(spec: ServiceSpec) -> list[str]:
    labels = _list_caddy_labels(spec)
    return [value.partition(" ")[0] for _, directive, value in labels if directive == "import"]


def _list_caddy_auth_addresses(spec: ServiceSpec, everyone: Sequence[ServiceSpec]) -> list[str]:
    """Return the addresses of `forward_auth` in a service's labels, and in their snippets."""
    snippets = {f"({name})" for name in _list_caddy_imports(spec)}
    return [
        address
        for other in (spec, *everyone)
        for block, directive, value in _list_caddy_labels(other)
        if directive == "forward_auth" and (other is spec or block in snippets)
        for address in value.split()[-1:]  # A matcher may precede it.
    ]


def _list_caddy_labels(spec: ServiceSpec) -> Iterator[tuple[str, str, str]]:
    """Yield the heading of the block, the directive and the value of each of Caddy's labels."""
    labels = proxies.get_lowercase_labels(spec)
    for key, value in labels.items():
        if found := _CADDY_DIRECTIVE.fullmatch(key):
            yield labels.get(found[1], ""), found[2], value
