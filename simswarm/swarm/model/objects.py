"""The objects in the store: each has a spec, a status and metadata.

Objects are frozen; an update stores a new version. `Meta.version` is the commit index at the start
of the transaction that wrote the object (swarmkit store/memory.go:touchMeta). Timestamps are
wall-clock nanoseconds of the manager or node that set them.

Source: swarmkit api/objects.proto.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.committed import TaskStateName
from simswarm.swarm.base.values import Labels, Value, label, replace
from simswarm.swarm.model.networks import (
    VXLAN_IDS,
    Attachment,
    Driver,
    IpamConfig,
    NetworkSpec,
    Subnet,
    VirtualAddress,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import (
    ClusterSpec,
    EndpointSpec,
    GenericResource,
    NodeRole,
    NodeSpec,
    Port,
    Resources,
    ServiceSpec,
    TaskSpec,
)
from simswarm.swarm.model.volumes import (
    Publication,
    VolumeAttachment,
    VolumeInfo,
    VolumePlugin,
    VolumeSpec,
)


class NodeState(IntEnum):
    """The state of a node according to the dispatcher."""

    UNKNOWN = 0
    DOWN = 1
    READY = 2
    DISCONNECTED = 3


class UpdateState(IntEnum):
    """The state of a service update."""

    UNKNOWN = 0
    UPDATING = 1
    PAUSED = 2
    COMPLETED = 3
    ROLLBACK_STARTED = 4
    ROLLBACK_PAUSED = 5
    ROLLBACK_COMPLETED = 6


class TaskState(IntEnum):
    """The state of a task, with swarmkit's numeric values. A task's state never decreases.

    NEW → PENDING → ASSIGNED → ACCEPTED → PREPARING → READY → STARTING → RUNNING → terminal

    Managers set the state up to ASSIGNED, the agent sets it from ACCEPTED on. Exceptions are
    REJECTED, which an enforcer may set, and ORPHANED. Only managers set the desired state.

    Source: swarmkit api/types.proto:TaskState, design/task_model.md.
    """

    NEW = 0
    PENDING = 64
    ASSIGNED = 192
    ACCEPTED = 256
    PREPARING = 320
    READY = 384
    STARTING = 448
    RUNNING = 512
    COMPLETE = 576
    SHUTDOWN = 640
    FAILED = 704
    REJECTED = 768
    REMOVE = 800
    """Used only as a desired state."""
    ORPHANED = 832


STATE_NAMES: Mapping[TaskState, TaskStateName] = {
    TaskState.NEW: "new",
    TaskState.PENDING: "pending",
    TaskState.ASSIGNED: "assigned",
    TaskState.ACCEPTED: "accepted",
    TaskState.PREPARING: "preparing",
    TaskState.READY: "ready",
    TaskState.STARTING: "starting",
    TaskState.RUNNING: "running",
    TaskState.COMPLETE: "complete",
    TaskState.SHUTDOWN: "shutdown",
    TaskState.FAILED: "failed",
    TaskState.REJECTED: "rejected",
    TaskState.REMOVE: "remove",
    TaskState.ORPHANED: "orphaned",
}
"""Lower-case names, as in the API and the trace."""


def is_terminal(state: TaskState) -> bool:
    """Return True if the state is terminal, so that the task will never run again."""
    return state > TaskState.RUNNING


class Meta(Value, frozen=True):
    """The version and timestamps that the store maintains for each object."""

    version: int = 0
    created_at: Instant = 0
    updated_at: Instant = 0


class TLSInfo(Value, frozen=True):
    """A node's certificate and trusted roots: the managers use it to track a root rotation."""

    trust: bytes = b""
    """The trusted roots, in PEM."""
    issuer_key: bytes = b""
    """The identifier of the key that signed the node's certificate."""


class NodeDescription(Value, frozen=True):
    """A node's description of itself at registration."""

    hostname: str = ""
    os: str = "linux"
    architecture: str = "x86_64"
    resources: Resources = Resources()
    engine_version: str = ""
    engine_labels: Labels = ()
    plugins: tuple[tuple[str, str], ...] = ()
    """(type, name) pairs, such as ("Network", "overlay")."""
    tls: TLSInfo = TLSInfo()
    volume_plugins: tuple[VolumePlugin, ...] = ()
    machine: str = ""
    """The node's name in traces and scenarios, if that isn't its host name."""


class NodeStatus(Value, frozen=True):
    """The dispatcher's view of a node."""

    state: NodeState = NodeState.UNKNOWN
    message: str = ""
    address: str = ""


class Issuance(IntEnum):
    """The issuance state of a node's certificate."""

    UNKNOWN = 0
    RENEW = 1
    """An existing node has requested a new certificate."""
    PENDING = 2
    """A new node has requested its first certificate."""
    ISSUED = 3
    FAILED = 4
    ROTATE = 5
    """The node must request a new certificate, because the root CA is being rotated."""


class NodeCertificate(Value, frozen=True):
    """The CA's record of a node's certificate."""

    state: Issuance
    role: NodeRole
    """The role in the current certificate, or in the certificate that is being issued."""
    request: bytes = b""
    """The node's signing request; empty once the certificate is issued."""
    chain: bytes = b""
    """The certificate and its intermediates, in PEM."""
    error: str = ""


class Node(Value, frozen=True, tag=1):
    """A machine of the swarm. `role` is the observed role, `spec.role` the desired one."""

    id: str
    spec: NodeSpec
    meta: Meta = Meta()
    description: NodeDescription | None = None
    status: NodeStatus = NodeStatus()
    role: NodeRole = NodeRole.WORKER
    certificate: NodeCertificate | None = None
    attachments: tuple[Attachment, ...] = ()
    """The node's load balancer addresses in the ingress network and in its tasks' overlays."""

    @property
    def name(self) -> str:
        """The node's name in traces and scenarios: its machine name, or else `hostname`."""
        if self.description is not None and self.description.machine:
            return self.description.machine
        return self.hostname

    @property
    def hostname(self) -> str:
        """The node's host name, falling back to the name in its spec and then to its id."""
        if self.description is not None and self.description.hostname:
            return self.description.hostname
        return self.spec.name or self.id


class UpdateStatus(Value, frozen=True):
    """The status of a service update, with Swarm's message."""

    state: UpdateState
    message: str = ""
    started_at: Instant | None = None
    completed_at: Instant | None = None


class JobStatus(Value, frozen=True):
    """The status of a job service: its current iteration and when that iteration started."""

    iteration: int = 0
    last_execution: Instant = 0
    """Start of this iteration, in wall-clock nanoseconds."""


class Endpoint(Value, frozen=True):
    """A service's allocated ports and addresses, and the spec that they were allocated for."""

    spec: EndpointSpec | None = None
    ports: tuple[Port, ...] = ()
    virtual_ips: tuple[VirtualAddress, ...] = ()


class Service(Value, frozen=True, tag=2):
    """A service. `spec_version` is the version of its spec, for rollbacks and restarts."""

    id: str
    spec: ServiceSpec
    meta: Meta = Meta()
    spec_version: int | None = None
    previous_spec: ServiceSpec | None = None
    previous_spec_version: int | None = None
    update_status: UpdateStatus | None = None
    job: JobStatus | None = None
    """The status of a job, or None if the service isn't a job."""
    endpoint: Endpoint | None = None
    """The allocated endpoint; None if nothing had to be allocated."""


class ContainerStatus(Value, frozen=True):
    """The engine's report on a task's container."""

    id: str = ""
    pid: int = 0
    exit_code: int | None = None


class TaskStatus(Value, frozen=True):
    """A task's state as last observed."""

    state: TaskState
    timestamp: Instant = 0
    message: str = ""
    error: str = ""
    container: ContainerStatus | None = None
    applied_by: str = ""
    applied_at: Instant | None = None


class Task(Value, frozen=True, tag=3):
    """One unit of scheduling. `slot` is 0 for tasks of global services."""

    id: str
    spec: TaskSpec
    service_id: str
    service_name: str
    status: TaskStatus
    desired_state: TaskState
    slot: int = 0
    node_id: str = ""
    meta: Meta = Meta()
    spec_version: int | None = None
    endpoint: Endpoint | None = None
    """A copy of the service's endpoint. Before allocation, it contains only the endpoint spec."""
    generic: tuple[GenericResource, ...] = ()
    service_labels: Labels = ()
    job_iteration: int | None = None
    """For tasks of jobs: the iteration that created the task."""
    log_driver: str = ""
    """The service's log driver, else the cluster's default when the task was created."""
    networks: tuple[Attachment, ...] = ()
    volumes: tuple[VolumeAttachment, ...] = ()
    """The cluster volumes that the scheduler assigned to the task."""
    network_revision: int = 0
    """The number of times a new leader has refreshed the task's network attachments."""

    @property
    def name(self) -> str:
        """The name of the task's container: `<service>.<slot or node id>.<task id>`."""
        return f"{self.service_name}.{self.slot or self.node_id}.{self.id}"

    @property
    def endpoint_spec(self) -> EndpointSpec | None:
        """The endpoint spec that the task was created from."""
        return None if self.endpoint is None else self.endpoint.spec


def are_tasks_equivalent(task: Task, other: Task) -> bool:
    """Return True if two versions of a task differ only in fields that its node doesn't need.

    Managers frequently change a task's metadata, and copy its status from the node, so both are
    ignored. Source: swarmkit api/equality/equality.go (TasksEqualStable).
    """
    if task.desired_state != other.desired_state:
        return False
    return replace(task, meta=other.meta, status=other.status) == other


class RootRotation(Value, frozen=True):
    """The new root CA during a root rotation."""

    certificate: bytes
    key: bytes
    cross_signed: bytes
    """The new root's certificate, signed with the old root's key."""


class RootCA(Value, frozen=True):
    """The swarm's CA and join tokens. Certificates are PEM."""

    certificate: bytes
    key: bytes
    worker_token: str
    manager_token: str
    rotation: RootRotation | None = None
    last_forced: int = 0
    """The last value of `ClusterSpec.force_rotation` that caused a rotation."""

    @property
    def trust(self) -> bytes:
        """The trusted root certificates in PEM; both the old and the new root during a rotation."""
        return self.certificate + (b"" if self.rotation is None else self.rotation.certificate)

    def token(self, role: NodeRole) -> str:
        """Return the join token for a role."""
        return self.manager_token if role is NodeRole.MANAGER else self.worker_token


# The subsystems that have network keys.
GOSSIP_KEYS = "networking:gossip"
IPSEC_KEYS = "networking:ipsec"


class NetworkKey(Value, frozen=True):
    """A key that encrypts gossip or data between nodes."""

    subsystem: str
    key: bytes
    lamport: int
    """The key's Lamport time, which increases with each key. Nodes use the second oldest key."""


class Cluster(Value, frozen=True, tag=4):
    """The singleton object that holds the swarm's settings, root CA and keys."""

    id: str
    spec: ClusterSpec
    meta: Meta = Meta()
    root_ca: RootCA | None = None
    unlock_key: bytes = b""
    """The key that encrypts the managers' keys on disk; empty if autolock is off."""
    unlock_version: int = 0
    """The version of the cluster object at which `unlock_key` was set."""
    network_keys: tuple[NetworkKey, ...] = ()
    blacklisted: tuple[tuple[str, Instant], ...] = ()
    """The ids of removed nodes, with the expiry times of their certificates."""


class Network(Value, frozen=True, tag=5):
    """A network. `state` and `addresses` are the results of the allocation, None before it."""

    id: str
    spec: NetworkSpec
    meta: Meta = Meta()
    state: Driver | None = None
    """The driver with its allocated options, such as an overlay's VXLAN ids."""
    addresses: IpamConfig | None = None

    @property
    def subnets(self) -> tuple[Subnet, ...]:
        """The allocated subnets."""
        return () if self.addresses is None else self.addresses.subnets

    @property
    def occupied_subnets(self) -> tuple[str, ...]:
        """The subnets that no other network can use on a node that has this network."""
        is_config_only = self.spec.driver_name == "null"
        return () if is_config_only else tuple(item.subnet for item in self.subnets)

    @property
    def vxlan_ids(self) -> str:
        """The allocated VXLAN ids, one per subnet, separated by commas."""
        return "" if self.state is None else label(self.state.options, VXLAN_IDS) or ""


class Secret(Value, frozen=True, tag=6):
    """A swarm secret; its payload is sent only to managers and to nodes whose tasks use it."""

    id: str
    spec: SecretOrConfigSpec
    meta: Meta = Meta()


class Config(Value, frozen=True, tag=7):
    """A swarm config; unlike a secret's, its payload can be read through the control API."""

    id: str
    spec: SecretOrConfigSpec
    meta: Meta = Meta()


class Volume(Value, frozen=True, tag=8):
    """A cluster volume. `info` is None until its plugin has created it."""

    id: str
    spec: VolumeSpec
    meta: Meta = Meta()
    info: VolumeInfo | None = None
    publications: tuple[Publication, ...] = ()
    """The volume's publish status on each node where it is published, or is being (un)published."""
    pending_delete: bool = False

    def find_publication(self, node_id: str) -> Publication | None:
        """Return the volume's publication on a node, or None."""
        return next(
            (publication for publication in self.publications if publication.node_id == node_id),
            None,
        )


SecretOrConfig = Secret | Config
SecretOrConfigKey = tuple[SecretOrConfigKind, str]
"""The kind and id of a secret or config."""


def list_secrets_and_configs(spec: TaskSpec) -> list[SecretOrConfigKey]:
    """Return the secrets and configs that a task's container refers to."""
    if not (spec.container.secrets or spec.container.configs):
        return []
    secrets: list[SecretOrConfigKey] = [("secret", secret.id) for secret in spec.container.secrets]
    return [*secrets, *(("config", config.id) for config in spec.container.configs)]


StoredObject = Node | Service | Task | Cluster | Secret | Config | Network | Volume
"""Any object in the store. The types are listed in the order used in snapshots."""
