"""The volumes of one node: names without content, which containers create and mount.

Source: moby volume/service, daemon/volumes_unix.go, container/container.go (UnmountVolumes).
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import NamedTuple

from simswarm.swarm.base.engine import ContainerMount
from simswarm.swarm.base.time import Instant
from simswarm.worlds.sim.machine.containers import Container

ANONYMOUS_LABEL = "com.docker.volume.anonymous"


class LocalVolume(NamedTuple):
    """A volume of one node."""

    name: str
    created: Instant
    """By the node's wall clock."""
    driver: str = "local"
    labels: Mapping[str, str] | None = None
    options: Mapping[str, str] | None = None


def volume_path(name: str) -> str:
    """Return the folder that a local volume would have."""
    return f"/var/lib/docker/volumes/{name}/_data"


def volume_name(container: Container, mount: ContainerMount) -> str:
    """Return the name of a mounted volume; an anonymous one's is derived from its container."""
    return mount.source or sha256(f"{container.id}{mount.target}".encode()).hexdigest()


def mounted_volumes(container: Container) -> dict[str, ContainerMount]:
    """Return a container's mounts of volumes, by the volume's name."""
    mounts = container.config.mounts
    return {volume_name(container, one): one for one in mounts if one.kind == "volume"}


def volume_for(name: str, mount: ContainerMount, at: Instant) -> LocalVolume:
    """Return the volume that a mount creates if the node has none of this name."""

    def below(prefix: str) -> dict[str, str]:
        given = mount.options
        return {key.removeprefix(prefix): one for key, one in given if key.startswith(prefix)}

    labels = below("labels.") | ({} if mount.source else {ANONYMOUS_LABEL: ""})
    driver = dict(mount.options).get("driver") or "local"
    return LocalVolume(name, at, driver, labels or None, below("driver_opts.") or None)
