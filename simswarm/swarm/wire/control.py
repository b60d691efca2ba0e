"""The messages of Swarm's control API: client requests to a manager, and their responses.

A request arrives as `Call.frame` and gets one `Reply.frame` with its result or
`CallFailed`. Other managers forward requests to the leader. Logs and events are streamed as
multiple replies.

Source: swarmkit api/control.proto.

Log messages are defined in `logs.py`, and events in `events.py`. Names and id prefixes are resolved
in `docker/client/`.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Literal

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.networks import NetworkSpec
from simswarm.swarm.model.objects import (
    Cluster,
    Config,
    Network,
    Node,
    Secret,
    Service,
    Task,
    Volume,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import (
    Availability,
    ClusterSpec,
    NodeSpec,
    ServiceSpec,
)
from simswarm.swarm.model.volumes import VolumeSpec
from simswarm.swarm.wire.events import EventBatch, FollowEvents
from simswarm.swarm.wire.logs import LogLines, LogsEnded, SubscribeLogs


class CreateService(Value, frozen=True, tag=40):
    """Create a service. Response: `ServiceResult`."""

    spec: ServiceSpec
    generate_name: bool = False
    """Generate a name if the spec has none."""


class RestoreService(Value, frozen=True, tag=56):
    """Create a service if necessary, and choose the nodes of its tasks. Response: `ServiceResult`.

    Docker has no such request. It recreates the task placement of a real swarm in a simulation.
    """

    spec: ServiceSpec
    places: tuple[tuple[int, str], ...]
    """Pairs of slot number and node id."""


class Update(Value, frozen=True):
    """Base class of update requests: the object's id, and the version that the client read."""

    id: str
    version: int


class UpdateService(Update, frozen=True, tag=41):
    """A request to replace a service's spec. Response: `ServiceResult`.

    `version` is the object version that the client last read.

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
    """Remove a service by id. Response: `Removed`."""

    id: str


class ListServices(Value, frozen=True, tag=43):
    """List services, optionally filtered by name, id or id prefix. Response: `ServiceList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""


class ListTasks(Value, frozen=True, tag=44):
    """List tasks, optionally filtered by service id and node id. Response: `TaskList`."""

    service_ids: tuple[str, ...] = ()
    node_ids: tuple[str, ...] = ()


class ListNodes(Value, frozen=True, tag=45):
    """List nodes, optionally filtered by name, id or id prefix. Response: `NodeList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    """Prefixes of ids."""


class UpdateNode(Update, frozen=True, tag=46):
    """A request to replace a node's spec. Response: `NodeResult`.

    `version` is the object version that the client last read.
    """

    spec: NodeSpec


class GetCluster(Value, frozen=True, tag=47):
    """Get the cluster object. Response: `ClusterResult`."""


class Rotate(IntEnum):
    """The swarm credentials that can be rotated: the join tokens and the unlock key."""

    WORKER_TOKEN = 0
    MANAGER_TOKEN = 1
    UNLOCK_KEY = 2


class UpdateCluster(Update, frozen=True, tag=48):
    """A request to replace the cluster's spec. Response: `ClusterResult`.

    `version` is the object version that the client last read.
    """

    spec: ClusterSpec
    rotate: tuple[Rotate, ...] = ()


class GetUnlockKey(Value, frozen=True, tag=58):
    """Get the key that unlocks managers after a restart. Response: `UnlockKey`."""


class CreateNetwork(Value, frozen=True, tag=50):
    """Create a network. Response: `NetworkResult`."""

    spec: NetworkSpec


class RemoveNetwork(Value, frozen=True, tag=51):
    """Remove a network by id. Response: `Removed`."""

    id: str


class ListNetworks(Value, frozen=True, tag=52):
    """List networks, optionally filtered by name or id. Response: `NetworkList`."""

    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()


class GetInfo(Value, frozen=True, tag=96):
    """A request for a node's own swarm status, served by managers and workers. Response: `Info`."""


class UnlockSwarm(Value, frozen=True, tag=49):
    """Unlock a restarted manager with a key in the form `SWMKEY-1-…`. Response: `Unlocked`."""

    key: str


class LeaveSwarm(Value, frozen=True, tag=75):
    """Leave the swarm and delete this node's swarm state. Response: `Left`.

    Managers leave only with `force`. The swarm isn't informed.
    """

    force: bool = False


class JoinSwarm(Value, frozen=True, tag=76):
    """A request that the receiving node join a swarm. Response: `Info`, after it has joined."""

    managers: tuple[str, ...]
    """Addresses of managers."""
    token: str
    availability: Availability = Availability.ACTIVE


class ForceNewCluster(Value, frozen=True, tag=78):
    """A request to recover from quorum loss by forming a new single-manager cluster.

    Response: `Info`, once it is leader.
    """


class InitSwarm(Value, frozen=True, tag=79):
    """A request to create a swarm with the receiving node as its only manager.

    Response: `Info`, after the node has become the leader.
    """

    spec: ClusterSpec | None = None
    """The swarm's settings, or None to use the node's configured defaults."""


class RemoveNode(Value, frozen=True, tag=59):
    """A request to remove a node by id. Response: `Removed`.

    With `force`, the node is removed even if its status is ready.
    """

    id: str
    force: bool = False


class ServiceResult(Value, frozen=True, tag=60):
    """A control API response that contains one service."""

    service: Service


class ServiceList(Value, frozen=True, tag=61):
    """A control API response that lists services, sorted by id."""

    services: tuple[Service, ...]


class TaskList(Value, frozen=True, tag=62):
    """A control API response that lists tasks, sorted by id."""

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
    """A control API response that lists nodes, sorted by id, and the status of each manager."""

    nodes: tuple[Node, ...]
    managers: tuple[ManagerStatus, ...]


class NodeResult(Value, frozen=True, tag=64):
    """A control API response that contains one node."""

    node: Node


class ClusterResult(Value, frozen=True, tag=65):
    """A control API response that contains the cluster object."""

    cluster: Cluster


class NetworkResult(Value, frozen=True, tag=70):
    """A control API response that contains one network."""

    network: Network


class NetworkList(Value, frozen=True, tag=71):
    """A control API response that lists networks, sorted by id."""

    networks: tuple[Network, ...]


LocalNodeState = Literal["inactive", "pending", "active", "error", "locked"]


class Info(Value, frozen=True, tag=97):
    """A node's information about itself. `node_id` is empty if it isn't in a swarm."""

    node_id: str
    name: str
    controls: bool
    """True if the node is a manager (Docker's `ControlAvailable`)."""
    state: LocalNodeState = "active"
    error: str = ""
    """The reason for the states `error` and `locked`."""

    @property
    def bound(self) -> bool:
        """True if the node belongs to a swarm, even if it is still joining, locked or failed."""
        return self.state != "inactive"


class Removed(Value, frozen=True, tag=66):
    """A control API response confirming that the object with this id was removed."""

    id: str


class Left(Value, frozen=True, tag=77):
    """A control API response confirming that the node has left the swarm."""


class CallFailed(Value, frozen=True, tag=67):
    """A control API error response: the request was refused, or its outcome is unknown.

    `code` is the code of an exception in `base.errors`.
    """

    code: str
    message: str


class UnlockKey(Value, frozen=True, tag=69):
    """A control API response with the unlock key (`SWMKEY-1-…`), empty if autolock is off."""

    key: str


class Unlocked(Value, frozen=True, tag=68):
    """A control API response confirming that the manager is unlocked and is starting."""


# volumes


class CreateVolume(Value, frozen=True, tag=10):
    """A request to create a cluster volume. Response: `VolumeResult`.

    The response is sent before the CSI plugin has created the volume.
    """

    spec: VolumeSpec


class UpdateVolume(Update, frozen=True, tag=11):
    """Change a cluster volume's labels or availability. Response: `VolumeResult`."""

    spec: VolumeSpec


class RemoveVolume(Value, frozen=True, tag=12):
    """A request to remove a cluster volume. Response: `Removed`.

    The response is sent before the CSI plugin has deleted the volume.
    """

    id: str
    force: bool = False
    """If True, remove the volume immediately, even if it is in use, without calling its plugin."""


class ListVolumes(Value, frozen=True, tag=13):
    """List volumes that match all non-empty filters. Response: `VolumeList`."""

    names: tuple[str, ...] = ()
    prefixes: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    drivers: tuple[str, ...] = ()


class VolumeResult(Value, frozen=True, tag=14):
    """A control API response that contains one cluster volume."""

    volume: Volume


class VolumeList(Value, frozen=True, tag=15):
    """A control API response that lists cluster volumes, sorted by id."""

    volumes: tuple[Volume, ...]


VolumeRequest = CreateVolume | UpdateVolume | RemoveVolume | ListVolumes


# secrets and configs, which have the same requests; responses never contain a secret's payload


class CreateSecretOrConfig(Value, frozen=True, tag=90):
    """Create a secret or config. Response: `SecretOrConfigResult`."""

    kind: SecretOrConfigKind
    spec: SecretOrConfigSpec


class UpdateSecretOrConfig(Value, frozen=True, tag=91):
    """Change the labels of a secret or config. Response: `SecretOrConfigResult`."""

    kind: SecretOrConfigKind
    id: str
    version: int
    spec: SecretOrConfigSpec
    """The new spec, without data, because the payload is immutable."""


class RemoveSecretOrConfig(Value, frozen=True, tag=92):
    """Remove a secret or config by id. Response: `Removed`."""

    kind: SecretOrConfigKind
    id: str


class ListSecretsOrConfigs(Value, frozen=True, tag=93):
    """List secrets or configs, optionally by name or id. Response: `SecretOrConfigList`."""

    kind: SecretOrConfigKind
    names: tuple[str, ...] = ()
    ids: tuple[str, ...] = ()


class SecretOrConfigResult(Value, frozen=True, tag=94):
    """A control API response that contains one secret or config."""

    item: Secret | Config


class SecretOrConfigList(Value, frozen=True, tag=95):
    """A control API response that lists secrets or configs, sorted by id."""

    secrets_and_configs: tuple[Secret | Config, ...]


SecretOrConfigRequest = (
    CreateSecretOrConfig | UpdateSecretOrConfig | RemoveSecretOrConfig | ListSecretsOrConfigs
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
    | VolumeRequest
)
LocalRequest = GetInfo | LeaveSwarm | JoinSwarm | ForceNewCluster | InitSwarm | FollowEvents
"""Requests that a node handles itself, without forwarding them to the leader."""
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
    | EventBatch
    | CallFailed
)
