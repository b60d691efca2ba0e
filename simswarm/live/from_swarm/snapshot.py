"""Reads the objects of a running swarm from a manager."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from contextlib import closing
from typing import Any, NamedTuple

from docker.context.config import get_current_context_name

from simswarm.docker.api.object_json import Json
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.contexts import DEFAULT_CONTEXT, context_variables
from simswarm.worlds.live.docker import connect


class Snapshot(NamedTuple):
    """The answers of a manager's Engine API."""

    swarm: Json
    nodes: list[Json]
    services: list[Json]
    networks: list[Json]
    secrets: list[Json]
    configs: list[Json]
    tasks: Sequence[Json] = ()
    """Those that have ended too, as far as the swarm keeps them."""
    now: str = ""
    """The manager's time, as in RFC 3339."""


def read_swarm(context: str | None) -> Snapshot:
    """Read the swarm of a Docker context; None: the one that `docker` would use.

    Raises:
        Unavailable: the engine doesn't answer, or isn't a manager.
    """
    with closing(connect(_environment(context))) as client:
        try:
            swarm, nodes, services = client.inspect_swarm(), client.nodes(), client.services()
            networks = {network["Id"]: network for network in client.networks()}
            for service in services:
                for reference in _attachments(service["Spec"]):
                    if reference["Target"] not in networks:  # host and bridge have ids in a swarm
                        networks |= _predefined(client)
            lists = list(networks.values()), client.secrets(), client.configs()
            tasks, now = client.tasks(), client.info()["SystemTime"]
        except OSError as error:
            reason = getattr(error, "explanation", None) or error
            raise Unavailable(f"the swarm can't be read: {reason}") from None
    return Snapshot(swarm, nodes, services, *lists, tasks, now)


def _environment(context: str | None) -> Mapping[str, str]:
    if context is None and not os.environ.get("DOCKER_HOST"):
        context = os.environ.get("DOCKER_CONTEXT") or get_current_context_name()
    return context_variables(context or DEFAULT_CONTEXT)


def _predefined(client: Any) -> Json:
    found = (client.inspect_network(name, scope="swarm") for name in ("host", "bridge"))
    return {network["Id"]: network for network in found}


def _attachments(spec: Json) -> list[Json]:
    return list(spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ())
