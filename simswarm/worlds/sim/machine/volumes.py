"""Model node-local volumes, which have a name and metadata but no content.

Source: moby volume/service, daemon/volumes_unix.go, container/container.go (UnmountVolumes).
"""

from __future__ import annotations

from collections.abc import Mapping
from hashlib import sha256
from typing import NamedTuple

from simswarm.swarm.base.engine import ContainerMount
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import select_by_prefix
from simswarm.worlds.sim.machine.containers import Container

ANONYMOUS_LABEL = "com.docker.volume.anonymous"


class LocalVolume(NamedTuple):
    """The metadata of a node-local volume."""

    name: str
    created: Instant
    """The creation time on the node's wall clock."""
    driver: str = "local"
    labels: Mapping[str, str] | None = None
    options: Mapping[str, str] | None = None


def get_volume_path(name: str) -> str:
    """Return the directory in which Docker would store a local volume's data."""
    return f"/var/lib/docker/volumes/{name}/_data"


def get_volume_name(container: Container, mount: ContainerMount) -> str:
    """Return a mount's volume name, derived from the container id if the volume is anonymous."""
    return mount.source or sha256(f"{container.id}{mount.target}".encode()).hexdigest()


def get_mounted_volumes(container: Container) -> dict[str, ContainerMount]:
    """Return a container's volume mounts, keyed by volume name."""
    mounts = container.config.mounts
    return {get_volume_name(container, mount): mount for mount in mounts if mount.kind == "volume"}


def build_implicit_volume(name: str, mount: ContainerMount, at: Instant) -> LocalVolume:
    """Build the volume that a mount creates implicitly if it doesn't exist on the node."""
    labels = select_by_prefix(mount.options, "labels.")
    if not mount.source:
        labels[ANONYMOUS_LABEL] = ""
    driver = dict(mount.options).get("driver") or "local"
    options = select_by_prefix(mount.options, "driver_opts.")
    return LocalVolume(name, at, driver, labels or None, options or None)
