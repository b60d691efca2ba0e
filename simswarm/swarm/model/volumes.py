"""Cluster volumes: storage that CSI plugins create and attach to the nodes that need it.

    VolumeSpec ──plugin──> VolumeInfo: created, with the topologies that can reach it
    a task on a node needs it ──> Publication on that node:
        PENDING_PUBLISH ──plugin──> PUBLISHED ──no longer used──> PENDING_NODE_UNPUBLISH
             (removed) <──plugin── PENDING_UNPUBLISH <──unmounted by the node──┘

Source: swarmkit api/types.proto, specs.proto (VolumeSpec), manager/scheduler/topology.go; in Docker
Engine since 23.0. Volumes of a single node (`Mount.kind` volume) have no effect;
`find_node_local_data` lists the data that a task leaves behind when it moves.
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
"""The prefix of a mount source that selects any cluster volume of a volume group."""

Topology = Labels
"""A location as named segments, such as region and zone."""


class Scope(IntEnum):
    """A volume's access scope: a single node, or multiple nodes at the same time."""

    SINGLE = 0
    MULTI = 1


class Sharing(IntEnum):
    """A volume's sharing mode, which limits concurrent use by tasks."""

    NONE = 0
    READ_ONLY = 1
    ONE_WRITER = 2
    ALL = 3


class AccessMode(Value, frozen=True):
    """The access mode of a cluster volume; the swarm refuses a volume whose `kind` is empty."""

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
    """The CSI plugin that creates the volume."""
    labels: Labels = ()
    group: str = ""
    access: AccessMode | None = None
    availability: Availability = Availability.ACTIVE
    secrets: tuple[VolumeSecret, ...] = ()
    required: tuple[Topology, ...] = ()
    """The required topologies: the volume must be accessible from at least one of them."""
    preferred: tuple[Topology, ...] = ()
    required_bytes: int = 0
    limit_bytes: int = 0


class VolumeInfo(Value, frozen=True):
    """The CSI plugin's description of a volume that it has created."""

    volume_id: str
    """The plugin's id for the volume."""
    accessible: tuple[Topology, ...] = ()
    """The topologies from which the volume is accessible; empty means everywhere."""


class PublishState(IntEnum):
    """The state of a volume on a node."""

    PENDING_PUBLISH = 0
    PUBLISHED = 1
    PENDING_NODE_UNPUBLISH = 2
    PENDING_UNPUBLISH = 3


class Publication(Value, frozen=True):
    """The publish status of a volume on one node. `message` is the last error."""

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
    """Return True if a node's topology has all segments of any of the accessible topologies.

    Also return True if either argument is empty.
    """
    segments = dict(place)
    topologies = tuple(accessible)
    if not segments or not topologies:
        return True
    return any(
        all(segments.get(name) == value for name, value in topology) for topology in topologies
    )


# ── node-local volumes and bind mounts ───────────────────────────────────────────────────────

_NETWORK_FILESYSTEMS = ("nfs", "cifs", "smb", "ceph", "gluster", "9p", "lustre", "beegfs", "fuse")
"""Name prefixes of the network file systems, whose data is shared by all nodes."""
_SYSTEM_PATHS = ("/proc", "/sys", "/dev", "/run", "/var/run", "/etc/localtime", "/etc/timezone")
"""System paths that exist on every node and hold no application data."""


class NodeData(Value, frozen=True):
    """A container's node-local data, which doesn't follow its task to another node."""

    volumes: tuple[str, ...] = ()
    """Names of volumes of the local driver."""
    folders: tuple[str, ...] = ()
    """The host paths of the writable bind mounts."""
    unnamed: tuple[str, ...] = ()
    """The targets of anonymous volumes, which are recreated for each container."""


def find_node_local_data(mounts: Iterable[Mount]) -> NodeData:
    """Return the volumes and bind mounts whose data stays behind when a task changes nodes.

    Volumes of plugins, cluster volumes and network file systems are excluded.
    """
    volumes: dict[str, None] = {}
    host_paths: dict[str, None] = {}
    unnamed: dict[str, None] = {}
    for mount in mounts:
        options = dict(mount.options)
        kind = mount.kind
        source = mount.source
        if kind == "volume" and (mount.driver or options.get("driver", "")) in ("", "local"):
            filesystem = options.get("driver_opts.type", "")
            if "bind" in options.get("driver_opts.o", "").split(","):
                kind = "bind"
                source = options.get("driver_opts.device", "")
            elif filesystem == "tmpfs" or filesystem.startswith(_NETWORK_FILESYSTEMS):
                continue
            elif source:
                volumes[source] = None
            else:
                unnamed[mount.target] = None
        if kind == "bind" and not mount.read_only and _may_hold_data(source):
            host_paths[source] = None
    return NodeData(tuple(volumes), tuple(host_paths), tuple(unnamed))


def _may_hold_data(path: str) -> bool:
    is_system = any(path == prefix or path.startswith(f"{prefix}/") for prefix in _SYSTEM_PATHS)
    return path not in ("", "/") and not is_system and not path.endswith(".sock")
