"""Reads the HTTP routers, load balancers and middlewares that a service's labels define."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import TypeAlias

from simswarm.scenario.programs.traefik.backends import select_traefik_labels
from simswarm.swarm.model.specs import ServiceSpec

Settings: TypeAlias = Mapping[str, str]
"""The settings of one router, load balancer or middleware, by their lowercase path."""


def list_auth_addresses(spec: ServiceSpec, everyone: Sequence[ServiceSpec]) -> list[str]:
    """Return the addresses of the `forwardauth` middlewares that a service's requests pass.

    The labels of `everyone` may define these middlewares.
    """
    addresses = (
        middleware["forwardauth.address"]
        for middlewares in list_serving_routers(spec, everyone)
        for middleware in middlewares
        if "forwardauth.address" in middleware
    )
    return list(dict.fromkeys(addresses))


def list_serving_routers(spec: ServiceSpec, others: Iterable[ServiceSpec]) -> list[list[Settings]]:
    """Return the middlewares of each router of a service that doesn't just redirect."""
    defined: dict[str, Settings] = {}
    for other in (*others, spec):
        defined |= group_labels(other, "middlewares")
    routers = (
        _list_middlewares(router.get("middlewares", ""), defined)
        for router in group_labels(spec, "routers").values()
    )
    return [
        middlewares
        for middlewares in routers
        if not any(key.startswith("redirectscheme") for keys in middlewares for key in keys)
    ]


def group_labels(spec: ServiceSpec, section: str) -> dict[str, dict[str, str]]:
    """Return the settings of each HTTP router, service or middleware, by its name."""
    groups: dict[str, dict[str, str]] = {}
    for key, value in select_traefik_labels(spec.labels).items():
        if match := re.fullmatch(rf"traefik\.http\.{section}\.([^.]+)\.(.+)", key):
            groups.setdefault(match[1], {})[match[2]] = value
    return groups


def _list_middlewares(names: str, defined: Mapping[str, Settings]) -> list[Settings]:
    """Return the settings of a list of middlewares, including those in chains, in their order."""
    remaining = dict(defined)
    found: list[Settings] = []
    pending = names.split(",")
    while pending:
        name = re.sub("@(swarm|docker)$", "", pending.pop(0).strip().lower())
        if settings := remaining.pop(name, None):
            found.append(settings)
            pending[:0] = settings.get("chain.middlewares", "").split(",")
    return found
