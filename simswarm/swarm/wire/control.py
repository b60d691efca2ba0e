"""The control API: the requests of clients to a manager, and the answers.

A request arrives as `Call.frame` and is answered by one `Reply.frame` with its result or
`CallFailed`. A manager that doesn't lead forwards it to the leader. Logs, changes and events are
answered by many replies.

Source: swarmkit api/control.proto. Not here: logs (`logs.py`), object changes and events
(`watch.py`); names and id prefixes, which `docker/client/` resolves.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Literal

from simswarm.swarm.base.values import Labels, Value
from simswarm.swarm.model.networks import NetworkSpec
from simswarm.swarm.model.objects import (
    Cluster,
    Config,
    Extension,
    Network,
    Node,
    Resource,
    Secret,
    Service,
    Task,
    Volume,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import (
    Availability,
    ClusterSpec,
    ExtensionSpec,
    NodeSpec,
    ResourceSpec,
    ServiceSpec,
)
from simswarm.swarm.model.volumes import VolumeSpec
from simswarm.swarm.wire.logs import LogLines, LogsEnded, SubscribeLogs
from simswarm.swarm.wire.watch import EventBatch, FollowEvents, Watch, WatchMessage


class CreateService(Value, frozen=True, tag=40):
    """Create a service. Answer: `ServiceResult`."""

    spec: ServiceSpec
    name_it: bool = False
    """Generate a name if the spec has none."""


class RestoreService(Value, frozen=True, tag=56):
    """Create a service whose first tasks are meant for certain nodes. Answer: `ServiceResult`.

    Docker has no such request; it gives the copy of a real swarm its tasks.
    """

    spec: ServiceSpec
    places: tuple[tuple[int, str], ...]
    """Slots and node ids."""


class Update(Value, frozen=True):
    """The first fields of every update: the object's id, and the version that was read."""

    id: str
    version: int


class UpdateService(Update, frozen=True, tag=41):
    """Replace a service's spec; `version` is the one that was read. Answer: `ServiceResult`.

    `rollback` restores the previous spec. `spec` is then validated but not used, so send the
    current one, as docker does.
    """

    spec: ServiceSpec
    rollback: bool = False
    check_networks: bool = False
    """Refuse a spec with missing networks. Docker Engine checks this for its clients, swarmkit
    doesn't.
    """


class RemoveService(Value, frozen=True, tag=42):
    """Remove a service by id. Answer: `Removed`."""

    id: str


class ListServices(Value, frozen=True, tag=43):
    """List services by name, id or id prefix; all if no filter is given. Answer: `ServiceList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""


class ListTasks(Value, frozen=True, tag=44):
    """List the tasks of these services and nodes (ids); empty: all. Answer: `TaskList`."""

    service_ids: tuple[str, ...] = ()
    node_ids: tuple[str, ...] = ()


class ListNodes(Value, frozen=True, tag=45):
    """List nodes by name, id or id prefix; all if no filter is given. Answer: `NodeList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""


class UpdateNode(Update, frozen=True, tag=46):
    """Replace a node's spec; `version` is the one that was read. Answer: `NodeResult`."""

    spec: NodeSpec


class GetCluster(Value, frozen=True, tag=47):
    """Get the cluster object. Answer: `ClusterResult`."""


class Rotate(IntEnum):
    """The secrets of a swarm that can be replaced by new ones."""

    WORKER_TOKEN = 0
    MANAGER_TOKEN = 1
    UNLOCK_KEY = 2


class UpdateCluster(Update, frozen=True, tag=48):
    """Replace the cluster's spec; `version` is the one that was read. Answer: `ClusterResult`."""

    spec: ClusterSpec
    rotate: tuple[Rotate, ...] = ()


class GetUnlockKey(Value, frozen=True, tag=58):
    """Get the key that unlocks managers after a restart. Answer: `UnlockKey`."""


class CreateNetwork(Value, frozen=True, tag=50):
    """Create a network. Answer: `NetworkResult`."""

    spec: NetworkSpec


class RemoveNetwork(Value, frozen=True, tag=51):
    """Remove a network by id. Answer: `Removed`."""

    id: str


class ListNetworks(Value, frozen=True, tag=52):
    """List networks by name or id; empty: all. Answer: `NetworkList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()


class GetInfo(Value, frozen=True, tag=96):
    """Ask a node about itself. Every node answers, whatever its role. Answer: `Info`."""


class UnlockSwarm(Value, frozen=True, tag=49):
    """Unlock a restarted manager with a key in the form `SWMKEY-1-…`. Answer: `Unlocked`."""

    key: str


class LeaveSwarm(Value, frozen=True, tag=75):
    """Leave the swarm and delete this node's swarm state. Answer: `Left`.

    Managers leave only with `force`. The swarm isn't informed.
    """

    force: bool = False


class JoinSwarm(Value, frozen=True, tag=76):
    """Join a swarm with this node. Answer: `Info`, once it has joined."""

    managers: tuple[str, ...]
    """Addresses of managers."""
    token: str
    availability: Availability = Availability.ACTIVE


class ForceNewCluster(Value, frozen=True, tag=78):
    """Create a new cluster of this manager alone, after the loss of a majority.

    Answer: `Info`, once it leads.
    """


class InitSwarm(Value, frozen=True, tag=79):
    """Create a swarm with this node as its only manager. Answer: `Info`, once it leads."""

    spec: ClusterSpec | None = None
    """The swarm's settings; None: those that the node was configured with."""


class RemoveNode(Value, frozen=True, tag=59):
    """Remove a node by id; `force`: even if it is ready. Answer: `Removed`."""

    id: str
    force: bool = False


class ServiceResult(Value, frozen=True, tag=60):
    """A service, as stored."""

    service: Service


class ServiceList(Value, frozen=True, tag=61):
    """Services in order of id."""

    services: tuple[Service, ...]


class TaskList(Value, frozen=True, tag=62):
    """Tasks in order of id."""

    tasks: tuple[Task, ...]


class ManagerStatus(Value, frozen=True):
    """A manager's state according to the Raft member list; computed on request, not stored."""

    name: str
    raft_id: int
    address: str
    leader: bool
    reachable: bool
    node_id: str = ""
    """The id of its node object; empty if the group was configured by names alone."""


class NodeList(Value, frozen=True, tag=63):
    """Nodes in order of id, and the status of the managers among them."""

    nodes: tuple[Node, ...]
    managers: tuple[ManagerStatus, ...]


class NodeResult(Value, frozen=True, tag=64):
    """A node, as stored."""

    node: Node


class ClusterResult(Value, frozen=True, tag=65):
    """The cluster, as stored."""

    cluster: Cluster


class NetworkResult(Value, frozen=True, tag=70):
    """A network, as stored."""

    network: Network


class NetworkList(Value, frozen=True, tag=71):
    """Networks in order of id."""

    networks: tuple[Network, ...]


LocalNodeState = Literal["inactive", "pending", "active", "error", "locked"]


class Info(Value, frozen=True, tag=97):
    """A node's information about itself. `node_id` is empty if it isn't in a swarm."""

    node_id: str
    name: str
    controls: bool
    """True if it is a manager."""
    state: LocalNodeState = "active"
    error: str = ""
    """The reason for the states `error` and `locked`."""

    @property
    def bound(self) -> bool:
        """True if it belongs to a swarm, even if it is still joining, is locked, or has failed."""
        return self.state != "inactive"


class Removed(Value, frozen=True, tag=66):
    """The object with this id was removed."""

    id: str


class Left(Value, frozen=True, tag=77):
    """The node has left the swarm."""


class CallFailed(Value, frozen=True, tag=67):
    """The request was refused, or its outcome is unknown. `code` is one of `base.errors`."""

    code: str
    message: str


class UnlockKey(Value, frozen=True, tag=69):
    """The key in the form `SWMKEY-1-…`; empty if managers aren't locked."""

    key: str


class Unlocked(Value, frozen=True, tag=68):
    """The manager is unlocked and starts."""


# volumes


class CreateVolume(Value, frozen=True, tag=10):
    """Create a cluster volume. Answer: `VolumeResult`, before its plugin has created it."""

    spec: VolumeSpec


class UpdateVolume(Update, frozen=True, tag=11):
    """Change its labels or availability; `version` is the one read. Answer: `VolumeResult`."""

    spec: VolumeSpec


class RemoveVolume(Value, frozen=True, tag=12):
    """Remove a cluster volume. Answer: `Removed`, before its plugin has removed it."""

    id: str
    force: bool = False
    """Remove it from the swarm at once, even if it is in use, and without asking the plugin."""


class ListVolumes(Value, frozen=True, tag=13):
    """List volumes by name, id prefix, group and driver; empty: any. Answer: `VolumeList`."""

    names: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    drivers: tuple[str, ...] = ()


class VolumeResult(Value, frozen=True, tag=14):
    """A cluster volume, as stored."""

    volume: Volume


class VolumeList(Value, frozen=True, tag=15):
    """Volumes in order of id."""

    volumes: tuple[Volume, ...]


VolumeRequest = CreateVolume | UpdateVolume | RemoveVolume | ListVolumes


# secrets and configs, which have the same requests; answers never contain a secret's payload


class CreateSecretOrConfig(Value, frozen=True, tag=90):
    """Create a secret or config. Answer: `SecretOrConfigResult`."""

    kind: SecretOrConfigKind
    spec: SecretOrConfigSpec


class UpdateSecretOrConfig(Value, frozen=True, tag=91):
    """Change its labels; `version` is the one that was read. Answer: `SecretOrConfigResult`."""

    kind: SecretOrConfigKind
    id: str
    version: int
    spec: SecretOrConfigSpec
    """Without data: the payload can't be changed."""


class RemoveSecretOrConfig(Value, frozen=True, tag=92):
    """Remove a secret or config by id. Answer: `Removed`."""

    kind: SecretOrConfigKind
    id: str


class ListSecretsOrConfigs(Value, frozen=True, tag=93):
    """List secrets or configs by name or id; empty: all. Answer: `SecretOrConfigList`."""

    kind: SecretOrConfigKind
    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()


class SecretOrConfigResult(Value, frozen=True, tag=94):
    """A secret or config, as stored."""

    item: Secret | Config


class SecretOrConfigList(Value, frozen=True, tag=95):
    """Secrets or configs, in order of id."""

    secrets_and_configs: tuple[Secret | Config, ...]


SecretOrConfigRequest = (
    CreateSecretOrConfig | UpdateSecretOrConfig | RemoveSecretOrConfig | ListSecretsOrConfigs
)


# user-defined objects; no docker command uses them


class CreateExtension(Value, frozen=True, tag=1):
    """Declare a kind of resources. Answer: `ExtensionResult`."""

    spec: ExtensionSpec


class GetExtension(Value, frozen=True, tag=2):
    """Get an extension by id. Answer: `ExtensionResult`."""

    id: str


class RemoveExtension(Value, frozen=True, tag=3):
    """Remove an extension by id. Answer: `Removed`."""

    id: str


class CreateResource(Value, frozen=True, tag=4):
    """Create a resource. Answer: `ResourceResult`."""

    spec: ResourceSpec


class UpdateResource(Update, frozen=True, tag=5):
    """Change its labels and payload; `version` is the one read. Answer: `ResourceResult`."""

    spec: ResourceSpec
    """An empty payload leaves the old one in place."""


class GetResource(Value, frozen=True, tag=6):
    """Get a resource by id. Answer: `ResourceResult`."""

    id: str


class RemoveResource(Value, frozen=True, tag=7):
    """Remove a resource by id. Answer: `Removed`."""

    id: str


class ListResources(Value, frozen=True, tag=8):
    """List resources by name, name prefix or id prefix; empty: all. Answer: `ResourceList`.

    `kind` and `labels` restrict the result further.
    """

    names: tuple[str, ...] = ()
    name_prefixes: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""
    kind: str = ""
    labels: Labels = ()
    """An empty value matches any value."""


class ExtensionResult(Value, frozen=True, tag=16):
    """An extension, as stored."""

    extension: Extension


class ResourceResult(Value, frozen=True, tag=17):
    """A resource, as stored."""

    resource: Resource


class ResourceList(Value, frozen=True, tag=18):
    """Resources in order of id."""

    resources: tuple[Resource, ...]


ExtensionRead = GetExtension | GetResource | ListResources
ExtensionWrite = (
    CreateExtension | RemoveExtension | CreateResource | UpdateResource | RemoveResource
)


Request = (
    CreateService
    | RestoreService
    | UpdateService
    | RemoveService
    | ListServices
    | ListTasks
    | ListNodes
    | UpdateNode
    | RemoveNode
    | GetCluster
    | UpdateCluster
    | SecretOrConfigRequest
    | UnlockSwarm
    | GetUnlockKey
    | CreateNetwork
    | RemoveNetwork
    | ListNetworks
    | SubscribeLogs
    | ExtensionRead
    | ExtensionWrite
    | VolumeRequest
)
LocalRequest = GetInfo | LeaveSwarm | JoinSwarm | ForceNewCluster | InitSwarm | Watch | FollowEvents
"""Requests that a node answers itself, without asking the leader."""
Result = (
    Left
    | ServiceResult
    | ServiceList
    | TaskList
    | NodeList
    | NodeResult
    | ClusterResult
    | SecretOrConfigResult
    | SecretOrConfigList
    | NetworkResult
    | NetworkList
    | VolumeResult
    | VolumeList
    | Info
    | Removed
    | Unlocked
    | UnlockKey
    | LogLines
    | LogsEnded
    | WatchMessage
    | EventBatch
    | ExtensionResult
    | ResourceResult
    | ResourceList
    | CallFailed
)
