"""Reads the configuration of each proxy in a stack, and keeps the hosts that can name services."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.docker.compose.stacks import DEFAULT_NETWORK
from simswarm.scenario.proxy_configs import caddy, haproxy, nginx
from simswarm.scenario.proxy_configs.includes import ConfigFile
from simswarm.scenario.proxy_configs.mounts import (
    Mount,
    MountedFiles,
    find_configured_program,
    list_mounts,
)
from simswarm.scenario.proxy_configs.pools import Pool, parse_host
from simswarm.scenario.proxy_configs.templates import (
    fill_template,
    find_host_variables,
    find_label_variables,
)
from simswarm.scenario.secrets_configs import Files
from simswarm.scenario.upstreams import Gap, Lookup, Program, ProxyConfig, Upstream
from simswarm.swarm.model.networks import extract_service_name
from simswarm.worlds.sim.machine.known_images import find_known_image

_LABEL = re.compile(r"[a-z0-9][a-z0-9_-]{0,62}")
_OWN_CONTAINER = re.compile(r"localhost|unix|127(\.[0-9]+){3}|0\.0\.0\.0")
_PUBLIC_HOST = re.compile(r"[a-z0-9_.-]+\.[a-z]{2,3}")
"""A name in the public DNS. With a longer ending, such as `.internal`, it may be an alias."""
_FILE_WITHOUT_ROUTES = re.compile(
    r"(mime\.types|_params|fastcgi[\w-]{0,99}\.conf|ssl/?[\w.-]{0,99})$|/modules"
)
"""The files that come with nginx or with a certificate, which needn't be mounted."""
_NGINX_ROOT = "/etc/nginx"
_NGINX_PART = re.compile(r"/etc/nginx/conf\.d/[^/]+\.conf")
_STOCK_INCLUDE = re.compile(r"(/etc/nginx/)?(conf\.d|sites-enabled)/(\*|default)(\.conf)?")
"""The files of the default site in an official image, which has no routes."""
_PLAIN_PATH = re.compile(r"[\w./*-]{1,200}(\*|\.[A-Za-z]{2,9})")
_MAX_ADDRESSES = 1000
_MAX_GAPS = 10


class _Syntax(NamedTuple):
    list_includes: Callable[[str], list[str]]
    find_pools: Callable[[Sequence[ConfigFile]], Iterator[Pool | Gap]]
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
            has changed the service's mounts, or a host in the variables for its templates.
    """
    found = {}
    for service in config.services:
        programs = {
            mount: program
            for mount in list_mounts(config, service)
            if (program := find_configured_program(mount.target))
        }
        if not programs:
            continue
        sources = tuple(map(str, programs))
        hosts = find_host_variables(service.environment, _list_declared_names(config))
        variables = tuple(f"{name}={host}" for name, host in sorted(hosts.items()))
        kept = locked.get(service.name)
        if kept and kept.sources == sources and kept.variables in (None, variables):
            found[service.name] = kept
            continue
        # A live run has the real values of env files, of which a lock may keep only services.
        labels = {} if files.keep_secrets else find_label_variables(service.environment)
        pools, gaps, has_template = _find_pools(config, service, programs, files, labels | hosts)
        gaps += _find_unknown_addresses(pools, config)
        upstreams, lookups = _keep_service_names(pools, config)
        found[service.name] = ProxyConfig(
            program=next(iter(programs.values())),
            sources=sources,
            variables=variables if has_template else None,
            upstreams=upstreams,
            lookups=lookups,
            is_complete=not gaps,
            gaps=_select_gaps(gaps),
        )
    return found


def _find_pools(
    config: Config,
    service: ServiceConfig,
    programs: Mapping[Mount, Program],
    files: Files,
    hosts: Mapping[str, str],
) -> tuple[list[Pool], list[Gap], bool]:
    """Return a service's pools and gaps, and True if a template with `hosts` was read."""
    is_official = find_known_image(service.image).is_web_server
    pools, gaps = list[Pool](), list[Gap]()
    has_template = False
    for program in dict.fromkeys(programs.values()):
        own = [mount for mount in programs if programs[mount] == program]
        syntax = _SYNTAXES.get(program)
        if syntax is None:
            gaps += [Gap(path=mount.target, reason="program") for mount in own]
            continue
        mounted = MountedFiles(list_mounts(config, service), files)
        loaded = [file for mount in own for file in mounted.list_loaded(mount)]
        texts, missing = _read_with_includes(_select_roots(loaded), syntax, mounted)
        for index, file in enumerate(texts):
            if program == "nginx" and file.path.endswith(".template"):
                texts[index] = file._replace(text=fill_template(file.text, hosts))
                has_template = True
        found, unclear = _limit_addresses(syntax.find_pools(texts))
        unread = [gap for name, gap in missing.items() if _may_hide_routes(name, is_official)]
        gaps += [*mounted.gaps, *unread, *unclear]
        has_main_file = is_official or any(file.path.endswith("/nginx.conf") for file in texts)
        # The settings for a certificate often have a `resolver`, for OCSP stapling.
        may_hide_resolver = mounted.gaps or unread or any("ssl" in name for name in missing)
        if may_hide_resolver or not has_main_file or any(gap.reason == "syntax" for gap in unclear):
            found = list(map(_doubt_missing_resolver, found))
        pools += found
    return pools, gaps, has_template


def _doubt_missing_resolver(pool: Pool) -> Pool:
    lacks_resolver = pool.lookup is not None and pool.lookup.resolver == "none"
    return pool._replace(lookup=Lookup(resolver="unknown")) if lacks_resolver else pool


def _select_gaps(gaps: Sequence[Gap]) -> tuple[Gap, ...]:
    """Return the first gap of each file, without those of the directories around these files."""
    first: dict[str, Gap] = {}
    for gap in gaps:
        first.setdefault(gap.path, gap)
    kept = list(first.values())[:_MAX_GAPS]
    return tuple(
        gap for gap in kept if not any(other.path.startswith(f"{gap.path}/") for other in kept)
    )


def _select_roots(loaded: Sequence[Mount]) -> Sequence[Mount]:
    """Leave out the files of `conf.d` if the project's own main file decides whether they count."""
    if not any(file.source and file.target == f"{_NGINX_ROOT}/nginx.conf" for file in loaded):
        return loaded
    return [file for file in loaded if not _NGINX_PART.fullmatch(file.target)]


def _read_with_includes(
    loaded: Sequence[Mount], syntax: _Syntax, mounted: MountedFiles
) -> tuple[list[ConfigFile], dict[str, Gap]]:
    """Return the texts of some files and of their includes, and a gap for each name not read."""
    texts = []
    missing = {}
    pending = list(dict.fromkeys(loaded))
    known = set(pending)
    for file in pending:
        if file.target.endswith((".json", ".yml", ".yaml")):
            missing[file.target] = Gap(path=file.target, reason="program")
            continue
        text = mounted.read(file)
        includes = {}
        for pattern in dict.fromkeys(syntax.list_includes(text)):
            # Caddy resolves a relative path against the file, and nginx against its root.
            folders = (posixpath.dirname(file.target), _NGINX_ROOT)
            places = [posixpath.normpath(posixpath.join(folder, pattern)) for folder in folders]
            included = mounted.find(places[0]) or mounted.find(places[1])
            pending += [other for other in included if other not in known]
            known.update(included)
            includes[pattern] = [other.target for other in included]
            if not included:
                place = places[1] if syntax is _SYNTAXES["nginx"] else places[0]
                missing[pattern] = _explain_missing_include(place, file, mounted)
        texts.append(ConfigFile(file.target, text, includes))
    snippets = {name for file in texts for name in syntax.list_snippets(file.text)}
    return texts, {name: gap for name, gap in missing.items() if name not in snippets}


def _explain_missing_include(path: str, parent: Mount, mounted: MountedFiles) -> Gap:
    """Return the gap for an included path that wasn't found.

    The path is text from a file that may be private, so it is kept only if it looks like that of a
    configuration, in a mount or in the proxy's own directory.
    """
    reason = mounted.explain_absence(path)
    if _PLAIN_PATH.fullmatch(path) and (reason or find_configured_program(posixpath.dirname(path))):
        return Gap(path=path, reason=reason or "outside")
    return Gap(path=parent.target, reason="include")


def _may_hide_routes(name: str, is_official: bool) -> bool:
    """Return True if a file that couldn't be included, or such a pattern, may have routes."""
    is_stock = is_official and _STOCK_INCLUDE.fullmatch(name)
    return not (is_stock or _FILE_WITHOUT_ROUTES.search(name))


def _limit_addresses(found: Iterator[Pool | Gap]) -> tuple[list[Pool], list[Gap]]:
    """Return the first pools and gaps, so that a huge configuration can't stall what follows."""
    pools, gaps = list[Pool](), list[Gap]()
    count = 0
    for item in found:
        if isinstance(item, Gap):
            gaps.append(item)
            continue
        count += (len(item.addresses) or 1) + len(item.guards)
        if count > _MAX_ADDRESSES:
            return pools, [*gaps, Gap(path=item.path, reason="limit")]
        pools.append(item)
    return pools, gaps


def _find_unknown_addresses(pools: Sequence[Pool], config: Config) -> Iterator[Gap]:
    """Yield a gap for each pool with an address that may stand for a service, but names none."""
    for pool in pools:
        _, are_all_known = _select_hosts(pool.addresses, config)
        if pool.role != "lookup" and not (pool.addresses and are_all_known):
            yield Gap(path=pool.path, reason="address")


def _keep_service_names(
    pools: Sequence[Pool], config: Config
) -> tuple[tuple[Upstream, ...], tuple[str, ...]]:
    """Return the upstreams and the lookups that can name a service."""
    guards: dict[Upstream, list[str]] = {}
    lookups: list[str] = []
    for pool in pools:
        hosts, _ = _select_hosts(pool.addresses, config)
        if pool.role == "lookup":
            lookups += hosts
        elif hosts:
            upstream = Upstream(
                hosts=hosts,
                is_resolved_once=pool.is_resolved_once,
                is_guard=pool.role == "guard",
                fails_over=pool.fails_over if len(hosts) > 1 else None,
                lookup=pool.lookup,
            )
            guards.setdefault(upstream, []).extend(_select_hosts(pool.guards, config)[0])
    upstreams = tuple(
        upstream.model_copy(update={"guards": tuple(dict.fromkeys(asked))})
        for upstream, asked in guards.items()
    )
    kept = ProxyConfig(upstreams=upstreams).kept_hosts
    return upstreams, tuple(host for host in dict.fromkeys(lookups) if host not in kept)


def _select_hosts(addresses: Sequence[str], config: Config) -> tuple[tuple[str, ...], bool]:
    """Return the hosts that can name a service, and True if no other address can."""
    hosts = []
    are_all_known = True
    for address in addresses:
        host = "localhost" if address.startswith((":", "[::1]")) else parse_host(address)
        if _OWN_CONTAINER.fullmatch(host):
            continue
        if _may_name_service(host, config):
            hosts.append(host)
        elif not _PUBLIC_HOST.fullmatch(host):
            are_all_known = False  # a variable, a node's address, or another stack's alias
    return tuple(dict.fromkeys(hosts)), are_all_known


def _may_name_service(host: str, config: Config) -> bool:
    """Return True for a single label, `NAME.NETWORK`, or a name that the stack declares."""
    full_name = extract_service_name(host)
    name, has_suffix, suffix = full_name.partition(".")
    if not has_suffix:
        return _LABEL.fullmatch(name) is not None
    networks = [DEFAULT_NETWORK, *(network.name or key for key, network in config.networks)]
    # The network's real name may begin with the name of the stack.
    is_on_network = any(f"_{suffix}".endswith(f"_{network.lower()}") for network in networks)
    is_qualified = is_on_network and all(map(_LABEL.fullmatch, (name, suffix)))
    return is_qualified or full_name in _list_declared_names(config)


def _list_declared_names(config: Config) -> list[str]:
    """Return the lowercase names and aliases of a stack's services."""
    declared = [service.name for service in config.services]
    for service in config.services:
        declared += [
            alias for _, settings in service.networks if settings for alias in settings.aliases
        ]
    return [name.lower() for name in declared]
