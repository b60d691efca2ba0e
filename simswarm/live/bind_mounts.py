"""Determine which directories must be created on a host as sources of bind mounts.

The rule is the same as in the simulation.
"""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.scenario.model import Cluster
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.folders import Folders


def list_bind_sources(service: ServiceSpec) -> list[str]:
    """Return the host paths that a service bind-mounts, directly or through volume options."""
    sources = []
    for mount in service.task.container.mounts:
        options = dict(mount.options)
        if mount.kind == "bind":
            sources.append(mount.source)
        elif "bind" in options.get("driver_opts.o", "").split(","):
            sources.append(options.get("driver_opts.device", ""))
    return [source for source in sources if source.startswith("/")]


def list_node_directories(
    node: str, cluster: Cluster, services: Iterable[ServiceSpec]
) -> tuple[str, ...]:
    """Return the directories to create on a node.

    These are the directories that the scenario declares, and the sources of bind mounts.
    """
    folders = Folders.of(node, cluster.folders)
    sources = {source for service in services for source in list_bind_sources(service)}
    return tuple(sorted({*filter(folders.has, sources), *(folders.own or ())}))
