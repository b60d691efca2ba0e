"""Read the objects of a running swarm from a manager."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from typing import Any, NamedTuple

from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.json_types import JsonObject
from simswarm.worlds.live.docker import connect, get_docker_environment


class Snapshot(NamedTuple):
    """The objects of a swarm, as returned by a manager's Engine API."""

    swarm: JsonObject
    nodes: list[JsonObject]
    services: list[JsonObject]
    networks: list[JsonObject]
    secrets: list[JsonObject]
    configs: list[JsonObject]
    tasks: Sequence[JsonObject] = ()
    """All tasks, including the terminated tasks that the swarm still retains."""
    now: str = ""
    """The manager's current time, in RFC 3339 format."""


def read_swarm(context: str | None) -> Snapshot:
    """Read a snapshot of the swarm in a Docker context; None selects the current context.

    Raises:
        Unavailable: the engine doesn't respond, or isn't a manager.
    """
    with closing(connect(get_docker_environment(context))) as client:
        try:
            swarm = client.inspect_swarm()
            nodes = client.nodes()
            services = client.services()
            networks = {network["Id"]: network for network in client.networks()}
            for service in services:
                for reference in _get_network_attachments(service["Spec"]):
                    if reference["Target"] not in networks:  # host and bridge have ids in a swarm
                        networks |= _fetch_predefined_networks(client)
            lists = list(networks.values()), client.secrets(), client.configs()
            tasks = client.tasks()
            now = client.info()["SystemTime"]
        except OSError as error:
            reason = getattr(error, "explanation", None) or error
            raise Unavailable(f"the swarm can't be read: {reason}") from None
    return Snapshot(swarm, nodes, services, *lists, tasks, now)


def _fetch_predefined_networks(client: Any) -> JsonObject:
    found = (client.inspect_network(name, scope="swarm") for name in ("host", "bridge"))
    return {network["Id"]: network for network in found}


def _get_network_attachments(spec: JsonObject) -> list[JsonObject]:
    return list(spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ())
