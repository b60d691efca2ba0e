"""Cluster volumes: storage that CSI plugins create and attach to the nodes that need it.

    VolumeSpec ──plugin──> VolumeInfo: created, with the topologies that can reach it
    a task on a node needs it ──> Publication on that node:
        PENDING_PUBLISH ──plugin──> PUBLISHED ──no longer used──> PENDING_NODE_UNPUBLISH
             (removed) <──plugin── PENDING_UNPUBLISH <──unmounted by the node──┘

Source: swarmkit api/types.proto, specs.proto (VolumeSpec), manager/scheduler/topology.go; in Docker
Engine since 23.0. Volumes of a single node (`Mount.kind` volume) have no effect; `node_data` tells
which data a task leaves behind when it moves.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from typing import Literal

from simswarm.swarm.base.values import Labels, Value
from simswarm.swarm.model.networks import Driver
from simswarm.swarm.model.specs import Availability, Mount

CLUSTER = "cluster"
"""The kind of mounts that use a cluster volume."""
GROUP = "group:"
"""Prefix of a mount's source that accepts any volume of a group."""

Topology = Labels
"""A location as named segments, such as region and zone."""


class Scope(IntEnum):
    """On how many nodes a volume may be used at the same time."""

    SINGLE = 0
    MULTI = 1


class Sharing(IntEnum):
    """Limits the tasks that may use a volume at the same time."""

    NONE = 0
    READ_ONLY = 1
    ONE_WRITER = 2
    ALL = 3


class AccessMode(Value, frozen=True):
    """The permitted use of a volume. An empty `kind` means "not given", which the swarm refuses."""

    kind: Literal["mount", "block", ""] = ""
    scope: Scope = Scope.SINGLE
    sharing: Sharing = Sharing.NONE


class VolumeSecret(Value, frozen=True):
    """A secret for the plugin: its id, and the key under which the plugin expects it."""

    key: str
    secret_id: str


class VolumeSpec(Value, frozen=True):
    """A volume as the user specified it."""

    name: str
    driver: Driver | None = None
    """The plugin that creates it."""
    labels: Labels = ()
    group: str = ""
    access: AccessMode | None = None
    availability: Availability = Availability.ACTIVE
    secrets: tuple[VolumeSecret, ...] = ()
    required: tuple[Topology, ...] = ()
    """The volume must be reachable from one of these."""
    preferred: tuple[Topology, ...] = ()
    required_bytes: int = 0
    limit_bytes: int = 0


class VolumeInfo(Value, frozen=True):
    """The plugin's answer after it has created a volume."""

    volume_id: str
    """The plugin's id for the volume."""
    accessible: tuple[Topology, ...] = ()
    """Topologies that can reach the volume; empty: all."""


class PublishState(IntEnum):
    """The state of a volume on a node."""

    PENDING_PUBLISH = 0
    PUBLISHED = 1
    PENDING_NODE_UNPUBLISH = 2
    PENDING_UNPUBLISH = 3


class Publication(Value, frozen=True):
    """A volume on one node. `message` is the last error."""

    node_id: str
    state: PublishState = PublishState.PENDING_PUBLISH
    message: str = ""


class VolumeAttachment(Value, frozen=True):
    """The volume that was chosen for one mount of a task."""

    id: str
    source: str
    target: str


class VolumePlugin(Value, frozen=True):
    """A node's CSI plugin, and the node's topology according to that plugin."""

    name: str
    topology: Topology = ()


def is_reachable(accessible: Iterable[Topology], place: Topology) -> bool:
    """True if a place lies in one of these topologies, that is, has all its segments.

    Also true if either side is empty.
    """
    known, wanted = dict(place), tuple(accessible)
    if not known or not wanted:
        return True
    return any(all(known.get(name) == value for name, value in topology) for topology in wanted)


# ── volumes and folders of a single node ─────────────────────────────────────────────────────

_NETWORK_FILESYSTEMS = ("nfs", "cifs", "smb", "ceph", "gluster", "9p", "lustre", "beegfs", "fuse")
"""Beginnings of the file systems whose data all nodes see, whatever node mounts them."""
_NO_DATA = ("/proc", "/sys", "/dev", "/run", "/var/run", "/etc/localtime", "/etc/timezone")
"""Folders and files that every node has of its own, and in which no service keeps data."""


class NodeData(Value, frozen=True):
    """Volumes and folders that a container mounts from its node. Other nodes have others."""

    volumes: tuple[str, ...] = ()
    """Names of volumes of the local driver."""
    folders: tuple[str, ...] = ()
    """Folders and files that it may change (bind mounts)."""
    unnamed: tuple[str, ...] = ()
    """Targets of volumes without a name: each container gets new ones."""


def node_data(mounts: Iterable[Mount]) -> NodeData:
    """Return the data among these mounts that stays on its node when a task moves.

    Volumes of plugins, cluster volumes and network file systems don't.
    """
    volumes: dict[str, None] = {}
    folders: dict[str, None] = {}
    unnamed: dict[str, None] = {}
    for mount in mounts:
        options = dict(mount.options)
        kind, source = mount.kind, mount.source
        if kind == "volume" and (mount.driver or options.get("driver", "")) in ("", "local"):
            filesystem = options.get("driver_opts.type", "")
            if "bind" in options.get("driver_opts.o", "").split(","):
                kind, source = "bind", options.get("driver_opts.device", "")
            elif filesystem == "tmpfs" or filesystem.startswith(_NETWORK_FILESYSTEMS):
                continue
            elif source:
                volumes[source] = None
            else:
                unnamed[mount.target] = None
        if kind == "bind" and not mount.read_only and _may_hold_data(source):
            folders[source] = None
    return NodeData(tuple(volumes), tuple(folders), tuple(unnamed))


def _may_hold_data(path: str) -> bool:
    is_system = any(path == folder or path.startswith(f"{folder}/") for folder in _NO_DATA)
    return path not in ("", "/") and not is_system and not path.endswith(".sock")
