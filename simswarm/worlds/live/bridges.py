"""The networks of a live swarm: a bridge network on the engine for each network of the swarm.

The bridges are internal: containers reach each other and this machine, but nothing beyond it. All
calls block.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simswarm.swarm.model.objects import Task
from simswarm.swarm.node.networks import INGRESS

Aliases = Mapping[str, Sequence[str]]
"""The names of a container on each of its networks."""


def aliases_of(task: Task) -> Aliases:
    """Return the networks of a task's container, with its names there."""
    found = {}
    for network in task.networks:
        names = (task.service_name, *network.aliases)
        found[network.name] = [*names, *(f"tasks.{name}" for name in names)]
    if task.endpoint is not None and task.endpoint.ports:
        found[INGRESS] = []  # also for ports in host mode, which need an address too
    return found


@dataclass(frozen=True)
class Bridges:
    """Creates a swarm's bridges when containers need them."""

    client: Any
    swarm: str
    labels: Mapping[str, str]
    folder: Path
    """A folder that all nodes of the swarm share; it serves as their lock."""

    def connect(self, container: str, networks: Aliases) -> None:
        """Move a container that hasn't started from no network to these; can be repeated."""
        connected = self.client.inspect_container(container)["NetworkSettings"]["Networks"]
        if "none" in connected:
            self.client.disconnect_container_from_network(container, "none")
        for network, aliases in networks.items():
            name = f"simswarm-{self.swarm}-{network}"
            if name not in connected:
                self._create(name)
                self.client.connect_container_to_network(container, name, aliases=list(aliases))

    def _create(self, name: str) -> None:
        # Docker 20.10 creates two networks of one name if two nodes ask at the same time.
        lock = os.open(self.folder, os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not any(found["Name"] == name for found in self.client.networks(names=[name])):
                self.client.create_network(name, "bridge", internal=True, labels=dict(self.labels))
        finally:
            os.close(lock)
