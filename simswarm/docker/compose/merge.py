"""Merges several stack files: `docker stack deploy -c base.yml -c production.yml`.

A later file replaces what it sets, and only that: it can't turn a switch off. Lists grow, except
those with a key: ports are known by the published one, mounts by their target, secrets and configs
by their source. Declared networks, volumes, secrets and configs are replaced as a whole.

Source: docker/cli cli/compose/loader/merge.go, mergo.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

from simswarm.docker.compose.client import Client
from simswarm.docker.compose.model import Config, Logging, ServiceNetworkConfig
from simswarm.swarm.base.values import Value, replace

ValueT = TypeVar("ValueT", bound=Value)
_MAPPINGS = ("driver_opts", "labels", "networks", "options", "sysctls", "ulimits")
_LISTS = {"ports": "published", "secrets": "source", "configs": "source", "volumes": "target"}
_WHOLE = ("command", "entrypoint")
_NUMBERS = ("max_attempts", "parallelism", "replicas", "retries")


def merge(configs: Iterable[Config], client: Client) -> Config:
    """Merge stack files, later ones into the first."""
    base, *others = configs
    for other in others:
        services = {one.name: one for one in base.services}
        for one in other.services:
            known = services.get(one.name)
            services[one.name] = one if known is None else _merged(known, one, client)
        base = replace(
            base,
            services=tuple(services[name] for name in sorted(services)),
            networks=_updated(base.networks, other.networks),
            volumes=_updated(base.volumes, other.volumes),
            secrets=_updated(base.secrets, other.secrets),
            configs=_updated(base.configs, other.configs),
            remarks=base.remarks + other.remarks,
        )
    return base


def _updated(base: Any, other: Any) -> Any:
    return tuple(sorted({**dict(base), **dict(other)}.items()))


def _merged(base: ValueT, other: ValueT, client: Client) -> ValueT:
    fields = {
        name: _field(name, getattr(base, name), getattr(other, name), client)
        for name in base.__struct_fields__
    }
    return replace(base, **fields)


def _field(name: str, mine: Any, other: Any, client: Client) -> Any:
    if mine is None or other is None:
        return other if mine is None else mine
    if isinstance(mine, Logging):
        return _logging(mine, other)
    if isinstance(mine, Value):
        return _merged(mine, other, client)
    if name == "environment":
        known = dict(mine)
        changed = {key: one for key, one in other if one or not known.get(key)}
        return _updated(mine, changed)
    if name == "unused":
        return tuple(_merged_data(dict(mine), dict(other)).items())
    if name == "networks":
        return _networks(dict(mine), dict(other))
    if name in _MAPPINGS:
        return _updated(mine, other)
    if name in _LISTS and mine and not (name == "volumes" and client.before_23):
        key = _LISTS[name]
        found = {getattr(one, key): one for one in (*mine, *other)}
        return tuple(found[one] for one in sorted(found))
    if isinstance(mine, tuple) and (client.before_23 or name not in _WHOLE):
        return mine + other
    if name in _NUMBERS and not client.before_23:
        return other
    return other or mine


def _merged_data(mine: Any, other: Any) -> Any:
    if isinstance(mine, dict) and isinstance(other, dict):
        return mine | {key: _merged_data(mine.get(key), value) for key, value in other.items()}
    return mine + other if isinstance(mine, list) and isinstance(other, list) else other or mine


def _logging(mine: Logging, other: Logging) -> Logging:
    if mine.driver and other.driver and mine.driver != other.driver:
        return other
    # docker's client loses the options if the first file has none
    options = _updated(mine.options, other.options) if mine.options else ()
    return Logging(mine.driver or other.driver, options)


def _networks(
    mine: dict[str, ServiceNetworkConfig | None], other: dict[str, ServiceNetworkConfig | None]
) -> Any:
    found = {**other, **mine}
    for name, settings in other.items():
        known = mine.get(name)
        if known is None or settings is None:
            found[name] = known or settings
            continue
        found[name] = replace(
            known,
            aliases=settings.aliases,
            ipv4_address=settings.ipv4_address or known.ipv4_address,
            ipv6_address=settings.ipv6_address or known.ipv6_address,
        )
    return tuple(sorted(found.items()))
