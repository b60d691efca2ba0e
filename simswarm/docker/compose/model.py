"""A stack file as `docker stack deploy` understands it, before it is converted to API specs.

Fields are named like the keys of the file. Durations are in nanoseconds, sizes in bytes. None means
that the file doesn't say; where docker makes no difference, a field has Go's zero value. Mappings
are pairs sorted by key.

Source: docker/cli cli/compose/types.
Not here: reading a stack file (`docker/compose/`), converting it (`docker/client/`).
"""

from __future__ import annotations

from typing import Any, Literal

from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import Labels, Value

Path = tuple[str | int, ...]
"""A place in a stack file: `("services", "web", "ports", 0)`."""
Purpose = Literal["deploy", "config", "config without variables"]
"""The command for which files are read: `stack deploy`, `stack config`, or `stack config
--skip-interpolation`."""
COPY_KEY = "x-copy"
IgnoredKeys = tuple[tuple[str, Any], ...]
"""Keys with their values that only `docker stack config` shows."""
Environment = tuple[tuple[str, str | None], ...]
"""Variables, sorted by name. None: the name alone, without a value."""


class Remark(Value, frozen=True):
    """A line that the client prints on stderr about a file that it accepts."""

    text: str
    """As printed; `<time>` stands for the time of day."""
    path: Path = ()
    file: int = 0


class StackRefusal(SimswarmError):
    """Docker refuses the stack file. The message is what the client prints on stderr."""

    def __init__(self, message: str, path: Path = (), hint: str = "", *, key: bool = False) -> None:
        """`path`: the part that is refused, or its key; `hint`: a remedy, for `simswarm check`."""
        super().__init__(message)
        self.path, self.hint, self.is_key = path, hint, key
        self.file = 0
        """The index of the file, if there are several."""
        self.remarks: tuple[Remark, ...] = ()
        """Lines that the client has printed before."""
        self.others: tuple[StackRefusal, ...] = ()
        """Further errors in the file, which docker's client doesn't mention."""


class Logging(Value, frozen=True):
    """The log driver of a container."""

    driver: str = ""
    options: Labels = ()


class HealthCheck(Value, frozen=True):
    """The health check of a container."""

    test: tuple[str, ...] = ()
    timeout: int | None = None
    interval: int | None = None
    retries: int | None = None
    start_period: int | None = None
    start_interval: int | None = None
    disable: bool = False


class UpdateConfig(Value, frozen=True):
    """The settings of an update or a rollback."""

    parallelism: int | None = None
    delay: int = 0
    failure_action: str = ""
    monitor: int = 0
    max_failure_ratio: float = 0.0
    order: str = ""


class GenericResource(Value, frozen=True):
    """A countable resource: `discrete_resource_spec` of a reservation."""

    kind: str = ""
    value: int = 0


class Resources(Value, frozen=True):
    """Limits or reservations of a task."""

    cpus: str = ""
    """As written: the conversion refuses values that aren't numbers."""
    memory: int = 0
    pids: int = 0
    generic_resources: tuple[GenericResource | None, ...] = ()
    """None: an entry without `discrete_resource_spec`."""


class DeployResources(Value, frozen=True):
    """The limits of a task, and its reservations."""

    limits: Resources | None = None
    reservations: Resources | None = None


class RestartPolicy(Value, frozen=True):
    """The rules for replacing ended tasks."""

    condition: str = ""
    delay: int | None = None
    max_attempts: int | None = None
    window: int | None = None


class Placement(Value, frozen=True):
    """The nodes on which tasks may run."""

    constraints: tuple[str, ...] = ()
    preferences: tuple[str, ...] = ()
    """The value of `spread` in each of them."""
    max_replicas_per_node: int = 0


class DeployConfig(Value, frozen=True):
    """Swarm's settings of a service."""

    mode: str = ""
    replicas: int | None = None
    labels: Labels = ()
    update_config: UpdateConfig | None = None
    rollback_config: UpdateConfig | None = None
    resources: DeployResources = DeployResources()
    restart_policy: RestartPolicy | None = None
    placement: Placement = Placement()
    endpoint_mode: str = ""


class ServiceNetworkConfig(Value, frozen=True):
    """A service's settings on a network."""

    aliases: tuple[str, ...] = ()
    driver_opts: Labels = ()
    ipv4_address: str = ""
    ipv6_address: str = ""


class ServicePortConfig(Value, frozen=True):
    """A published port."""

    mode: str = ""
    target: int = 0
    published: int = 0
    protocol: str = ""


class VolumeBind(Value, frozen=True):
    """Options of a bind mount."""

    propagation: str = ""


class VolumeVolume(Value, frozen=True):
    """Options of a volume's mount."""

    nocopy: bool = False
    subpath: str = ""


class VolumeTmpfs(Value, frozen=True):
    """Options of a file system in memory."""

    size: int = 0


class VolumeImage(Value, frozen=True):
    """Options of an image's mount."""

    subpath: str = ""


class VolumeCluster(Value, frozen=True):
    """Options of a cluster volume's mount: there are none yet."""


class ServiceVolumeConfig(Value, frozen=True):
    """A mount of a service. An empty mapping of options is not the same as none: `volume: {}`."""

    type: str = ""
    source: str = ""
    target: str = ""
    read_only: bool = False
    consistency: str = ""
    bind: VolumeBind | None = None
    volume: VolumeVolume | None = None
    tmpfs: VolumeTmpfs | None = None
    image: VolumeImage | None = None
    cluster: VolumeCluster | None = None


class FileReference(Value, frozen=True):
    """A secret or config that a service uses."""

    source: str = ""
    target: str = ""
    uid: str = ""
    gid: str = ""
    mode: int | None = None


class CredentialSpec(Value, frozen=True):
    """A Windows container's credentials."""

    config: str = ""
    file: str = ""
    registry: str = ""


class Ulimit(Value, frozen=True):
    """A limit of a container: `single`, or `soft` and `hard`."""

    single: int = 0
    soft: int = 0
    hard: int = 0


class ServiceConfig(Value, frozen=True):
    """One service."""

    name: str
    image: str = ""
    cap_add: tuple[str, ...] = ()
    cap_drop: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    configs: tuple[FileReference, ...] = ()
    credential_spec: CredentialSpec = CredentialSpec()
    deploy: DeployConfig = DeployConfig()
    dns: tuple[str, ...] | None = None
    dns_search: tuple[str, ...] | None = None
    entrypoint: tuple[str, ...] = ()
    environment: Environment = ()
    """With the variables of `env_file`."""
    extra_hosts: tuple[str, ...] = ()
    """`name:address`"""
    healthcheck: HealthCheck | None = None
    hostname: str = ""
    init: bool | None = None
    isolation: str = ""
    labels: Labels = ()
    logging: Logging | None = None
    networks: tuple[tuple[str, ServiceNetworkConfig | None], ...] = ()
    oom_score_adj: int = 0
    ports: tuple[ServicePortConfig, ...] = ()
    read_only: bool = False
    restart: str = ""
    secrets: tuple[FileReference, ...] = ()
    stdin_open: bool = False
    stop_grace_period: int | None = None
    stop_signal: str = ""
    sysctls: Labels = ()
    tty: bool = False
    ulimits: tuple[tuple[str, Ulimit], ...] = ()
    user: str = ""
    volumes: tuple[ServiceVolumeConfig, ...] = ()
    working_dir: str = ""
    unused: IgnoredKeys = ()


class Ipam(Value, frozen=True):
    """The address plan of a network."""

    driver: str = ""
    subnets: tuple[str, ...] = ()
    """The value of `subnet` in each entry of `config`."""


class NetworkConfig(Value, frozen=True):
    """A network that the file declares. `name` is set if it gets no prefix."""

    name: str = ""
    driver: str = ""
    driver_opts: Labels = ()
    ipam: Ipam = Ipam()
    external: bool = False
    internal: bool = False
    attachable: bool = False
    labels: Labels = ()


class VolumeConfig(Value, frozen=True):
    """A volume that the file declares. `name` is set if it gets no prefix."""

    name: str = ""
    driver: str = ""
    driver_opts: Labels | None = None
    external: bool = False
    labels: Labels = ()


class FileObjectConfig(Value, frozen=True):
    """A secret or config that the file declares. `name` is set if it gets no prefix."""

    name: str = ""
    file: str = ""
    external: bool = False
    labels: Labels = ()
    driver: str = ""
    driver_opts: Labels = ()
    template_driver: str = ""
    data: bytes = b""
    """The content of the file."""
    unreadable: str = ""
    """The reason if the file can't be read; docker reports it when it creates the object."""


class Config(Value, frozen=True):
    """A stack file, or several that were merged."""

    client: str
    """The version of the docker client."""
    services: tuple[ServiceConfig, ...] = ()
    """In the order of the file."""
    networks: tuple[tuple[str, NetworkConfig], ...] = ()
    volumes: tuple[tuple[str, VolumeConfig], ...] = ()
    secrets: tuple[tuple[str, FileObjectConfig], ...] = ()
    configs: tuple[tuple[str, FileObjectConfig], ...] = ()
    remarks: tuple[Remark, ...] = ()
    """Lines that the client prints before it deploys the stack."""
    version: str = ""
    extensions: IgnoredKeys = ()

    def is_copy(self, stack: str | None) -> bool:
        """True if it is deployed as the copy of a swarm (`copies.py`), which needs no name."""
        return stack is None and dict(self.extensions).get(COPY_KEY) is True
