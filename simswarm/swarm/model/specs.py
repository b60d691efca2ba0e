"""Specs, which describe the desired state of services, tasks, nodes and the cluster.

A spec is never changed in place: an update stores a new one. `None` means "not given", to
distinguish a default from an explicit value. Durations are in nanoseconds.

Source: swarmkit api/specs.proto.
Specs are validated in `manager/controlapi`, and default values are defined in `defaults.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum
from typing import Literal

from simswarm.swarm.base.engine import NO_OPTIONS, ContainerOptions, HealthCheck
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.trace.committed import ModeName
from simswarm.swarm.base.values import Labels, Value, labels, replace
from simswarm.swarm.model.defaults import ADDRESS_POOL, SUBNET_SIZE
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.versions import Rules


class NodeRole(IntEnum):
    """The role of a node in the swarm."""

    WORKER = 0
    MANAGER = 1


class Membership(IntEnum):
    """A node's membership status in the swarm: pending or accepted."""

    PENDING = 0
    ACCEPTED = 1


class Availability(IntEnum):
    """A node's availability for tasks, set by users: `docker node update --availability`."""

    ACTIVE = 0
    PAUSE = 1
    DRAIN = 2


class RestartCondition(IntEnum):
    """The condition for replacing a task that has ended."""

    NONE = 0
    ON_FAILURE = 1
    ANY = 2


class FailureAction(IntEnum):
    """The action that a rolling update takes when updated tasks fail."""

    PAUSE = 0
    CONTINUE = 1
    ROLLBACK = 2


class UpdateOrder(IntEnum):
    """The order in which an update stops a slot's old task and starts the new one."""

    STOP_FIRST = 0
    START_FIRST = 1


class EndpointMode(IntEnum):
    """A service's resolution mode: its name resolves to a virtual IP, or to all task addresses."""

    VIP = 0
    DNSRR = 1


class GenericResource(Value, frozen=True):
    """A user-defined node resource, such as GPUs: either a count (`value` is empty) or named."""

    kind: str
    count: int = 0
    value: str = ""


class Resources(Value, frozen=True):
    """A set of resources: CPU in billionths of a core, memory in bytes, and generic resources."""

    nano_cpus: int = 0
    memory_bytes: int = 0
    generic: tuple[GenericResource, ...] = ()


class RestartPolicy(Value, frozen=True):
    """The policy for replacing tasks that have terminated.

    A `max_attempts` of 0 means no limit, and a `window` of 0 means that all attempts count.
    """

    condition: RestartCondition = RestartCondition.ANY
    delay: Duration | None = None
    max_attempts: int = 0
    window: Duration | None = None


class Placement(Value, frozen=True):
    """A service's placement constraints, and its spread preferences (outermost first)."""

    constraints: tuple[str, ...] = ()
    preferences: tuple[str, ...] = ()
    max_replicas: int = 0
    platforms: tuple[tuple[str, str], ...] = ()


PortProtocol = Literal["tcp", "udp", "sctp"]
PortMode = Literal["ingress", "host"]


class Port(Value, frozen=True):
    """A published port."""

    target: int
    published: int = 0
    protocol: str = "tcp"
    """A `PortProtocol` once stored, but clients may send any string. Likewise, `mode` is a
    `PortMode`.
    """
    mode: str = "ingress"
    name: str = ""


class Mount(Value, frozen=True):
    """A mount of a container. Volume drivers and cluster volumes affect its placement."""

    kind: str
    source: str
    target: str
    read_only: bool = False
    driver: str = ""
    """The volume driver; `local` or an empty string needs no plugin."""
    options: Labels = ()
    """Options of the volume, bind or tmpfs. A change of them replaces tasks."""


class ContainerSpec(Value, frozen=True):
    """The specification of a task's container: image, command, environment, mounts and so on."""

    image: str
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    hostname: str = ""
    labels: Labels = ()
    health: HealthCheck | None = None
    stop_grace: Duration | None = None
    stop_signal: str = ""
    mounts: tuple[Mount, ...] = ()
    secrets: tuple[Reference, ...] = ()
    configs: tuple[Reference, ...] = ()
    options: ContainerOptions = NO_OPTIONS


class Runtime(Value, frozen=True):
    """A task's runtime: a container (`TaskSpec.container`), or another runtime by name."""

    kind: Literal["container", "generic", "attachment", "none"] = "container"
    name: str = ""
    """The name of a generic runtime."""
    payload: str = ""
    """The type of a generic runtime's payload; the payload itself isn't stored."""


CONTAINER = Runtime()


class TaskSpec(Value, frozen=True):
    """The template for every task of a service. A change of it replaces the tasks."""

    container: ContainerSpec
    reservations: Resources = Resources()
    limits: Resources = Resources()
    restart: RestartPolicy | None = None
    placement: Placement = Placement()
    networks: tuple[NetworkReference, ...] = ()
    force_update: int = 0
    log_driver: str = ""
    runtime: Runtime = CONTAINER


class UpdateConfig(Value, frozen=True):
    """The settings of a rolling update or rollback. A `parallelism` of 0 means unlimited."""

    parallelism: int = 0
    delay: Duration = 0
    failure_action: FailureAction = FailureAction.PAUSE
    monitor: Duration | None = None
    max_failure_ratio: float = 0.0
    order: UpdateOrder = UpdateOrder.STOP_FIRST


class Replicated(Value, frozen=True, tag="replicated"):
    """The replicated service mode, which runs a fixed number of tasks."""

    replicas: int = 1


class Global(Value, frozen=True, tag="global"):
    """The global service mode, which runs one task on every eligible node."""


class ReplicatedJob(Value, frozen=True, tag="replicated-job"):
    """A fixed number of tasks that run to completion, at most `max_concurrent` at a time."""

    max_concurrent: int = 1
    total_completions: int = 1


class GlobalJob(Value, frozen=True, tag="global-job"):
    """The global job mode, which runs one task to completion on every eligible node."""


ServiceMode = Replicated | Global | ReplicatedJob | GlobalJob


def format_mode(mode: ServiceMode) -> ModeName:
    """Return Docker's name for a service mode, such as `replicated-job`."""
    match mode:
        case Replicated():
            return "replicated"
        case Global():
            return "global"
        case ReplicatedJob():
            return "replicated-job"
        case GlobalJob():
            return "global-job"


def get_desired_task_count(mode: ServiceMode) -> int | None:
    """Return the total number of tasks; None for global services, which depend on the nodes."""
    if type(mode) is Replicated:
        return mode.replicas
    return mode.total_completions if type(mode) is ReplicatedJob else None


class EndpointSpec(Value, frozen=True):
    """A service's DNS mode and published ports."""

    mode: EndpointMode = EndpointMode.VIP
    ports: tuple[Port, ...] = ()


def needs_ingress(endpoint: EndpointSpec | None) -> bool:
    """True if a port is published on every node, which needs the ingress network."""
    return endpoint is not None and any(port.mode == "ingress" for port in endpoint.ports)


def list_tcp_ports(ports: Iterable[Port]) -> list[Port]:
    """Return the ports that can accept a request. A UDP port with the same number can't."""
    return [port for port in ports if port.protocol == "tcp"]


class ServiceSpec(Value, frozen=True):
    """A service as the user specified it."""

    name: str
    task: TaskSpec
    mode: ServiceMode = Replicated(1)
    labels: Labels = ()
    update: UpdateConfig | None = None
    rollback: UpdateConfig | None = None
    endpoint: EndpointSpec | None = None


class NodeSpec(Value, frozen=True):
    """A node as the operator configured it."""

    name: str = ""
    labels: Labels = ()
    role: NodeRole = NodeRole.WORKER
    membership: Membership = Membership.ACCEPTED
    availability: Availability = Availability.ACTIVE


class ExternalCA(Value, frozen=True):
    """An external CA that signs certificates for one of the swarm's roots.

    It uses the CFSSL protocol, the only one that Swarm supports.
    """

    url: str
    certificate: bytes = b""
    """The root certificate that this CA signs for, in PEM; empty means the current root."""


class ClusterSpec(Value, frozen=True):
    """Settings of the whole swarm that can be changed while it runs."""

    name: str = "default"
    task_history_limit: int = 5
    dispatcher_heartbeat: Duration = 5_000_000_000
    snapshot_interval: int = 10_000
    snapshot_keep: int = 500
    log_driver: str = ""
    """The default log driver, for services that don't specify their own."""
    address_pool: str = ADDRESS_POOL
    """Ranges for the networks' subnets, separated by commas. This and `subnet_size` are fixed when
    the swarm is created."""
    subnet_size: int = SUBNET_SIZE
    """The prefix length of a subnet. Source: swarm init --default-addr-pool-mask-length."""
    certificate_lifetime: Duration = 2160 * 3_600_000_000_000
    autolock: bool = False
    """If True, the managers' keys are encrypted on disk with an unlock key."""
    force_rotation: int = 0
    """A counter that is incremented to request a root CA rotation."""
    signing_certificate: bytes = b""
    """The new root CA certificate supplied by the operator, in PEM; generated if empty."""
    signing_key: bytes = b""
    """The private key of `signing_certificate`, in PEM."""
    external_cas: tuple[ExternalCA, ...] = ()
    """External CAs that sign in place of the managers."""
    old_snapshots: int = 0
    """Number of snapshots that managers keep besides the newest."""


def normalize_service_spec(spec: ServiceSpec, rules: Rules) -> ServiceSpec:
    """Normalize a client's service spec to the form that this Docker Engine version stores.

    The engine ignores the case of enumerated values, replaces unknown values with the default, and
    drops fields that swarmkit doesn't have. Changing a dropped field restarts no task.

    Source: moby daemon/cluster/convert (service.go, container.go).
    """
    container = spec.task.container
    endpoint = spec.endpoint
    health = container.health
    if health is not None and not rules.start_interval:
        health = replace(health, start_interval=0)
    isolation = _normalize_choice(container.options.isolation, "", "hyperv", "process")
    score = container.options.oom_score_adj if rules.oom_score else 0
    container = replace(
        container,
        health=health,
        mounts=tuple(_normalize_mount(mount, rules) for mount in container.mounts),
        options=replace(container.options, isolation=isolation, oom_score_adj=score),
    )
    if endpoint is not None:
        endpoint = replace(endpoint, ports=tuple(map(_normalize_port, endpoint.ports)))
    return replace(spec, task=replace(spec.task, container=container), endpoint=endpoint)


def _normalize_choice(text: str, default: str, *others: str) -> str:
    return text.lower() if text.lower() in others else default


def _normalize_port(port: Port) -> Port:
    protocol = _normalize_choice(port.protocol, "tcp", "udp", "sctp")
    return replace(port, protocol=protocol, mode=_normalize_choice(port.mode, "ingress", "host"))


def _normalize_mount(mount: Mount, rules: Rules) -> Mount:
    options = dict(mount.options)
    options.pop("consistency", None)
    if not rules.volume_subpaths:
        options.pop("volume.subpath", None)
    if "bind.propagation" in options:
        options["bind.propagation"] = options["bind.propagation"].lower()
    return replace(mount, options=labels(options))
