"""Decide which sources of bind mounts a host gets, by the rule of a simulated machine."""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.scenario.model import Cluster
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.folders import Folders


def bind_sources(service: ServiceSpec) -> list[str]:
    """Return the paths of its host that a service mounts, also through volumes."""
    sources = []
    for mount in service.task.container.mounts:
        options = dict(mount.options)
        if mount.kind == "bind":
            sources.append(mount.source)
        elif "bind" in options.get("driver_opts.o", "").split(","):
            sources.append(options.get("driver_opts.device", ""))
    return [source for source in sources if source.startswith("/")]


def folders_of(node: str, cluster: Cluster, services: Iterable[ServiceSpec]) -> tuple[str, ...]:
    """Return the folders that a node lists, and the services' sources that it has."""
    folders = Folders.of(node, cluster.folders)
    sources = {source for service in services for source in bind_sources(service)}
    return tuple(sorted({*filter(folders.has, sources), *(folders.own or ())}))
