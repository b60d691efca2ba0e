"""Lists the parts of a proxy's configuration that simswarm can't see, each with its reason.

A gap may hide a route or a guard. `possible_needs.py` finds the services that it may lead to.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from simswarm.scenario.programs import proxies
from simswarm.scenario.programs.caddy import is_docker_proxy
from simswarm.scenario.programs.routes import (
    has_unknown_routes,
    list_labelled_routes,
    list_unknown_caddy_snippets,
)
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.scenario.programs.traefik.routers import list_unread_middlewares
from simswarm.scenario.programs.traefik.settings import read_provider
from simswarm.scenario.upstreams import GapReason

_REASONS: Mapping[GapReason, str] = {
    "outside": "wasn't read, because it isn't a config with a `file`, or a relative bind mount",
    "unreadable": "wasn't read, because it is missing from the project, or isn't a text file",
    "include": "includes a file that isn't mounted",
    "syntax": "wasn't understood, because of a syntax error or an unusual directive",
    "script": "runs a script, which may pass requests on",
    "address": "has an address that names no service, such as a variable or an IP address",
    "program": "wasn't read, because simswarm doesn't know its format",
    "limit": "wasn't read in full, because the configuration is too large",
}


class ProxyGap(NamedTuple):
    """A part of a proxy's configuration that is unknown."""

    subject: str | None
    """The path in the container, or the name of a middleware; None if the stack shows neither."""
    description: str
    """A clause that names the subject and the reason."""


def list_gaps(
    proxy: KnownService, services: Services, backends: Iterable[KnownService] | None = None
) -> list[ProxyGap]:
    """Return the gaps that concern some sites of a proxy; none for a service that is no proxy.

    Args:
        proxy: The service.
        services: All services.
        backends: The services of the sites, or None for all that the proxy may have.
    """
    labelled = [route.backend for route in list_labelled_routes(proxy, services)]
    has_other_sites = backends is None or not set(backends := list(backends)) <= set(labelled)
    if backends is not None:
        labelled = [backend for backend in labelled if backend in backends]
    if proxies.detect_proxy_program(proxy) == "traefik":
        return list(_find_traefik_gaps(proxy, labelled, services, has_other_sites=has_other_sites))
    gaps = list(_find_file_gaps(proxy))
    gaps += [
        ProxyGap(f"({name})", f"the snippet ({name}) that {backend.name} imports is in no label")
        for backend in labelled
        for name in list_unknown_caddy_snippets(backend, services)
    ]
    is_explained = proxy.proxy_config is not None or (
        is_docker_proxy(proxy) and not has_other_sites
    )
    if not is_explained and has_unknown_routes(proxy, services):
        gaps.append(ProxyGap(None, f"the routes of {proxy.name} are in its image or its command"))
    return gaps


def _find_file_gaps(proxy: KnownService) -> Iterator[ProxyGap]:
    config = proxy.proxy_config
    if config is None or config.is_complete:
        return
    for gap in config.gaps:
        yield ProxyGap(gap.path, f"{gap.path} {_REASONS[gap.reason]}")
    if not config.gaps:  # An event replaces the files, or the scenario was locked by 0.5.0.
        yield ProxyGap(None, f"a part of the configuration of {proxy.name} wasn't read")


def _find_traefik_gaps(
    proxy: KnownService,
    labelled: Iterable[KnownService],
    services: Services,
    *,
    has_other_sites: bool,
) -> Iterator[ProxyGap]:
    provider = read_provider(proxy.spec.task.container, proxy.configs)
    if provider.swarm == "unknown" and (file := provider.static_file):
        yield ProxyGap(file, f"{file} wasn't read, because it isn't a valid config of the stack")
    elif provider.swarm == "unknown":
        yield ProxyGap(None, f"the static configuration of {proxy.name} isn't visible")
    everyone = [service.spec for service in services]
    names = dict.fromkeys(
        name
        for backend in labelled
        for spec in backend.versions
        for name in list_unread_middlewares(spec, everyone, provider.entry_point_middlewares)
    )
    path = provider.dynamic_path
    for name in names:
        if path is not None and name.endswith("@file"):
            yield ProxyGap(path, f"the middleware {name} is in {path}, which isn't read")
        else:
            yield ProxyGap(name, f"the settings of the middleware {name} aren't visible")
    if has_other_sites and provider.has_other_providers and not names:
        source = path or f"the {provider.other_providers[0]} provider of {proxy.name}"
        yield ProxyGap(None, f"{source} may have routes, but isn't read")


def describe_gaps(proxy: KnownService, services: Services) -> Iterator[tuple[str, str]]:
    """Yield the subject and a sentence for each of a proxy's gaps that has a subject."""
    for subject, description in list_gaps(proxy, services):
        if subject is not None:
            yield subject, f"{proxy.name} may have routes or guards that are unknown: {description}"
