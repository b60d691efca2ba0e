"""Determines where a directory of a container is really stored.

    volume of the local driver, bind mount      on one node
    volume without a name, tmpfs, no mount      in one container
    plugin, cluster volume, network file system wherever the task runs

`service_data.py` determines which directories hold a service's data.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence
from typing import Literal

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.specs import Mount
from simswarm.swarm.model.volumes import CLUSTER, find_node_local_data

_SHARED_NAME = re.compile(
    r"(^|[/_-])(nfs(share|data)?|efs|cifs|smb|nas|gluster(fs)?|ceph(fs)?|(moose|juice|seaweed)fs)"
    r"($|[/_0-9-])|^(/mnt)?/shared?($|[/_-])|^/mnt/(swarm|cluster)"
)
"""Host paths whose names suggest that a network file system is mounted there."""


class Location(Value, frozen=True):
    """The storage behind a directory of a container."""

    kind: Literal["volume", "directory", "unnamed volume", "unmounted"]
    """`unmounted` is a directory on no mount of the service that can keep data."""
    name: str
    """The volume's name, the directory's path on the host, or else the path in the container."""
    scope: Literal["container", "node", "swarm"]
    """The tasks that get the same files: one task, the tasks on one node, or all tasks."""
    address: str
    """A path that identifies the directory within its scope, including the part below the mount."""
    mount: Mount | None = None
    is_assumed_shared: bool = False
    """True if a host directory has the scope `swarm` only because of its name."""

    def __str__(self) -> str:
        match self.kind:
            case "unnamed volume":
                return f"the unnamed volume at {self.name}"
            case "unmounted":
                return f"the files in {self.name}"
            case "volume" | "directory":
                return f"the {self.kind} {self.name}"


def is_inside(path: str, directory: str) -> bool:
    """Return True if a path is a directory itself, or is below it."""
    return f"{path.rstrip('/')}/".startswith(f"{directory.rstrip('/')}/")


def locate_directory(
    path: str, mounts: Sequence[Mount], image_volumes: Sequence[str], shared: Sequence[str]
) -> Location:
    """Return the storage behind a directory of a container.

    Args:
        path: The directory's path in the container.
        mounts: The container's mounts. The innermost mount that contains the directory applies.
        image_volumes: The image's `VOLUME` paths. Each gets an anonymous volume unless there is a
            mount at exactly that path, so it hides a mount of a parent directory.
        shared: The volumes and host directories that are declared to be shared by all nodes.
    """
    around = [mount for mount in mounts if is_inside(path, mount.target)]
    mount = max(around, key=lambda mount: len(mount.target.rstrip("/")), default=None)
    is_hidden = mount is not None and any(
        is_inside(path, volume) and not is_inside(mount.target, volume) for volume in image_volumes
    )
    location = None if mount is None or is_hidden else locate_mount(mount, shared, path)
    return location or Location("unmounted", path, "container", path)


def locate_mount(mount: Mount, shared: Sequence[str], path: str | None = None) -> Location | None:
    """Return the storage behind a mount, or behind a `path` in it; None if it can't keep data."""
    options = dict(mount.options)
    local = find_node_local_data([mount])
    below = "" if path is None else path.removeprefix(mount.target.rstrip("/"))

    def build_address(root: str) -> str:
        return posixpath.normpath(f"{root}/{options.get('volume.subpath', '')}/{below}")

    if local.unnamed:
        return Location("unnamed volume", mount.target, "container", path or mount.target, mount)
    if local.folders:
        (folder,) = local.folders
        is_declared = mount.source in shared or any(is_inside(folder, root) for root in shared)
        is_assumed = not is_declared and _SHARED_NAME.search(folder) is not None
        scope: Literal["node", "swarm"] = "swarm" if is_declared or is_assumed else "node"
        return Location("directory", folder, scope, build_address(folder), mount, is_assumed)
    if local.volumes:
        scope = "swarm" if mount.source in shared else "node"
        return Location("volume", mount.source, scope, build_address(mount.source), mount)
    is_bound = "bind" in options.get("driver_opts.o", "").split(",")
    is_memory = options.get("driver_opts.type") == "tmpfs"
    if mount.kind not in ("volume", CLUSTER) or is_bound or is_memory:
        return None
    export = _get_network_export(options)
    if not (export or mount.source):
        return Location("unnamed volume", mount.target, "container", path or mount.target, mount)
    address = build_address(export or mount.source)
    return Location("volume", mount.source or mount.target, "swarm", address, mount)


def _get_network_export(options: dict[str, str]) -> str | None:
    """Return a network file system's server and path, which volumes of any name can refer to."""
    device = options.get("driver_opts.device")
    if not (device and options.get("driver_opts.type")):
        return None
    server = re.search(r"\baddr=([^,]*)", options.get("driver_opts.o", ""))
    return f"{server[1]}:{device.rpartition(':')[2]}" if server else device
