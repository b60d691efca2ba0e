"""Reads the configuration of each proxy in a stack, and keeps the hosts that can name services."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.docker.compose.stacks import DEFAULT_NETWORK
from simswarm.scenario.proxy_configs import caddy, haproxy, nginx
from simswarm.scenario.proxy_configs.mounts import (
    ConfigMount,
    MountedFiles,
    list_config_mounts,
)
from simswarm.scenario.proxy_configs.pools import UNKNOWN_POOL, Pool, parse_host
from simswarm.scenario.secrets_configs import Files
from simswarm.scenario.upstreams import Program, ProxyConfig, Upstream
from simswarm.swarm.model.networks import extract_service_name
from simswarm.worlds.sim.machine.known_images import find_known_image

_LABEL = re.compile(r"[a-z0-9][a-z0-9_-]{0,62}")
_OWN_CONTAINER = re.compile(r"localhost|unix|127(\.[0-9]+){3}|0\.0\.0\.0")
_PUBLIC_HOST = re.compile(r"[a-z0-9_.-]+\.[a-z]{2,3}")
"""A name in the public DNS. With a longer ending, such as `.internal`, it may be an alias."""
_FILE_WITHOUT_ROUTES = re.compile(r"mime\.types$|_params$|fastcgi[\w-]*\.conf$|/modules|ssl")
"""The files that come with nginx or with a certificate, which needn't be mounted."""
_NGINX_ROOT = "/etc/nginx"


class _Syntax(NamedTuple):
    list_includes: Callable[[str], list[str]]
    find_pools: Callable[[Sequence[str]], Iterator[Pool]]
    list_snippets: Callable[[str], list[str]] = lambda text: []
    """Returns the names that a file defines, and that an include may have instead of a path."""


_SYNTAXES: Mapping[Program, _Syntax] = {
    "nginx": _Syntax(nginx.list_includes, nginx.find_pools),
    "caddy": _Syntax(caddy.list_includes, caddy.find_pools, caddy.list_snippets),
    "haproxy": _Syntax(haproxy.list_includes, haproxy.find_pools),
}


def read_proxy_configs(
    config: Config, files: Files, locked: Mapping[str, ProxyConfig]
) -> dict[str, ProxyConfig]:
    """Return the configuration of each service that is given one of a proxy, by the service's key.

    Args:
        config: The stack.
        files: The access to the files that the stack refers to.
        locked: The configurations in the stack's locked form. One is read again only if a setting
            has changed the service's mounts.
    """
    found = {}
    for service in config.services:
        mounts = list(list_config_mounts(config, service))
        sources = tuple(map(str, mounts))
        if service.name in locked and locked[service.name].sources == sources:
            found[service.name] = locked[service.name]
        elif mounts:
            pools = list(_find_pools(service, mounts, files))
            upstreams, is_complete = _keep_service_names(pools, config)
            found[service.name] = ProxyConfig(
                program=mounts[0].program,
                sources=sources,
                upstreams=upstreams,
                is_complete=is_complete,
            )
    return found


def _find_pools(
    service: ServiceConfig, mounts: Sequence[ConfigMount], files: Files
) -> Iterator[Pool]:
    is_official = find_known_image(service.image).is_web_server
    for program in dict.fromkeys(mount.program for mount in mounts):
        syntax = _SYNTAXES.get(program)
        if syntax is None:
            yield UNKNOWN_POOL
            continue
        mounted = MountedFiles([mount for mount in mounts if mount.program == program], files)
        texts = []
        missing = set()
        paths = list(dict.fromkeys(mounted.loaded))
        for path in paths:
            if path.endswith((".json", ".yml", ".yaml")):
                yield UNKNOWN_POOL
                continue
            texts.append(mounted.read(path) or "")
            for pattern in dict.fromkeys(syntax.list_includes(texts[-1])):
                # Caddy resolves a relative path against the file, and nginx against its root.
                folders = (posixpath.dirname(path), _NGINX_ROOT)
                places = [posixpath.normpath(posixpath.join(folder, pattern)) for folder in folders]
                included = mounted.find(places[0]) or mounted.find(places[1])
                paths += [other for other in included if other not in paths]
                is_stock = is_official and places[0].startswith(f"{_NGINX_ROOT}/")
                if not (included or is_stock or _FILE_WITHOUT_ROUTES.search(pattern)):
                    missing.add(pattern)
        missing.difference_update(*map(syntax.list_snippets, texts))
        yield from syntax.find_pools(texts)
        if missing or not mounted.is_complete:
            yield UNKNOWN_POOL


def _keep_service_names(pools: Sequence[Pool], config: Config) -> tuple[tuple[Upstream, ...], bool]:
    """Return the hosts of the pools that can name a service, and True if no other address can."""
    upstreams = []
    is_complete = all(pool.addresses for pool in pools)
    for addresses, is_resolved_once in pools:
        hosts = []
        for address in addresses:
            host = "localhost" if address.startswith((":", "[::1]")) else parse_host(address)
            if _OWN_CONTAINER.fullmatch(host):
                continue
            if _may_name_service(host, config):
                hosts.append(host)
            elif not _PUBLIC_HOST.fullmatch(host):
                is_complete = False  # a variable, a node's address, or another stack's alias
        if hosts:
            unique = tuple(dict.fromkeys(hosts))
            upstreams.append(Upstream(hosts=unique, is_resolved_once=is_resolved_once))
    return tuple(dict.fromkeys(upstreams)), is_complete


def _may_name_service(host: str, config: Config) -> bool:
    """Return True for a single label, `NAME.NETWORK`, or a name that the stack declares."""
    full_name = extract_service_name(host)
    name, has_suffix, suffix = full_name.partition(".")
    if not has_suffix:
        return _LABEL.fullmatch(name) is not None
    declared = [service.name for service in config.services]
    for service in config.services:
        declared += [
            alias for _, settings in service.networks if settings for alias in settings.aliases
        ]
    networks = [DEFAULT_NETWORK, *(network.name or key for key, network in config.networks)]
    # The network's real name may begin with the name of the stack.
    is_on_network = any(f"_{suffix}".endswith(f"_{network.lower()}") for network in networks)
    is_qualified = is_on_network and all(map(_LABEL.fullmatch, (name, suffix)))
    return is_qualified or full_name in map(str.lower, declared)
