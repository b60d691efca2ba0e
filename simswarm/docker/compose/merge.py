"""Merges several stack files: `docker stack deploy -c base.yml -c production.yml`.

A later file overrides only the values that it sets, and can't reset a boolean to false. Lists are
concatenated, except for lists that are merged by key: ports by published port, mounts by target,
secrets and configs by source. Top-level networks, volumes, secrets and configs are replaced whole.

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
_LIST_MERGE_KEYS = {
    "ports": "published",
    "secrets": "source",
    "configs": "source",
    "volumes": "target",
}
_REPLACED_LISTS = ("command", "entrypoint")
_NUMBERS = ("max_attempts", "parallelism", "replicas", "retries")


def merge(configs: Iterable[Config], client: Client) -> Config:
    """Merge stack files in order; later files override earlier ones."""
    base, *others = configs
    for other in others:
        services = {config.name: config for config in base.services}
        for service in other.services:
            known = services.get(service.name)
            services[service.name] = (
                service if known is None else _merge_struct(known, service, client)
            )
        base = replace(
            base,
            services=tuple(services[name] for name in sorted(services)),
            networks=_merge_key_value_pairs(base.networks, other.networks),
            volumes=_merge_key_value_pairs(base.volumes, other.volumes),
            secrets=_merge_key_value_pairs(base.secrets, other.secrets),
            configs=_merge_key_value_pairs(base.configs, other.configs),
        )
    return base


def _merge_key_value_pairs(base: Any, override: Any) -> Any:
    return tuple(sorted({**dict(base), **dict(override)}.items()))


def _merge_struct(base: ValueT, override: ValueT, client: Client) -> ValueT:
    fields = {
        name: _merge_field(name, getattr(base, name), getattr(override, name), client)
        for name in base.__struct_fields__
    }
    return replace(base, **fields)


def _merge_field(name: str, base: Any, override: Any, client: Client) -> Any:
    if base is None or override is None:
        return override if base is None else base
    if isinstance(base, Logging):
        return _merge_logging(base, override)
    if isinstance(base, Value):
        return _merge_struct(base, override, client)
    if name == "environment":
        known = dict(base)
        changed = {key: value for key, value in override if value or not known.get(key)}
        return _merge_key_value_pairs(base, changed)
    if name == "unused":
        return tuple(_merge_plain_data(dict(base), dict(override)).items())
    if name == "networks":
        return _merge_networks(dict(base), dict(override))
    if name in _MAPPINGS:
        return _merge_key_value_pairs(base, override)
    if name in _LIST_MERGE_KEYS and base and not (name == "volumes" and client.before_23):
        key = _LIST_MERGE_KEYS[name]
        by_key = {getattr(item, key): item for item in (*base, *override)}
        return tuple(by_key[item_key] for item_key in sorted(by_key))
    if isinstance(base, tuple) and (client.before_23 or name not in _REPLACED_LISTS):
        return base + override
    if name in _NUMBERS and not client.before_23:
        return override
    return override or base


def _merge_plain_data(base: Any, override: Any) -> Any:
    if isinstance(base, dict) and isinstance(override, dict):
        return base | {
            key: _merge_plain_data(base.get(key), value) for key, value in override.items()
        }
    if isinstance(base, list) and isinstance(override, list):
        return base + override
    return override or base


def _merge_logging(base: Logging, override: Logging) -> Logging:
    if base.driver and override.driver and base.driver != override.driver:
        return override
    # docker's client loses the options if the first file has none
    options = _merge_key_value_pairs(base.options, override.options) if base.options else ()
    return Logging(base.driver or override.driver, options)


def _merge_networks(
    base: dict[str, ServiceNetworkConfig | None], override: dict[str, ServiceNetworkConfig | None]
) -> Any:
    merged = {**override, **base}
    for name, settings in override.items():
        known = base.get(name)
        if known is None or settings is None:
            merged[name] = known or settings
            continue
        merged[name] = replace(
            known,
            aliases=settings.aliases,
            ipv4_address=settings.ipv4_address or known.ipv4_address,
            ipv6_address=settings.ipv6_address or known.ipv6_address,
        )
    return tuple(sorted(merged.items()))
