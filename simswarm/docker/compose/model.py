"""The data model of a parsed stack file, before it is converted to API specs.

Fields are named after the keys of the file. Durations are in nanoseconds, sizes in bytes. None
means that the key is not set; where Docker does not distinguish unset from zero, a field defaults
to Go's zero value. Mappings are stored as pairs sorted by key.

Stack files are parsed by `loader.py`, and converted by `stacks.py` and `stack_services.py`.

Source: docker/cli cli/compose/types.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Literal

from simswarm.docker.flags import go_quote
from simswarm.files.problems import did_you_mean
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import Labels, Value

Path = tuple[str | int, ...]
"""The path to a value in a stack file, such as `("services", "web", "ports", 0)`."""
Purpose = Literal["deploy", "config", "config without variables"]
"""The command for which files are read: `stack deploy`, `stack config`, or `stack config
--skip-interpolation`."""
COPY_KEY = "x-copy"
IgnoredKeys = tuple[tuple[str, Any], ...]
"""Key-value pairs that Swarm ignores, but that `docker stack config` prints."""
Environment = tuple[tuple[str, str | None], ...]
"""Environment variables, sorted by name. A variable without a value maps to None."""


class StackWarning(Value, frozen=True):
    """A warning that the Docker CLI prints on stderr about a stack file that it accepts."""

    message: str
    path: Path = ()
    file: int = 0
    hint: str = ""
    is_logged: bool = False
    """True if the CLI prints the message through its logger."""

    @property
    def text(self) -> str:
        """The printed text, with `<time>` as a placeholder for the timestamp."""
        if self.is_logged:
            return f'time="<time>" level=warning msg={go_quote(self.message)}'
        return self.message


class StackRefusal(SimswarmError):
    """The error for a stack file that Docker refuses, with the message that the CLI prints."""

    def __init__(self, message: str, path: Path = (), hint: str = "", *, key: bool = False) -> None:
        """Create the error.

        Args:
            message: Docker's error message.
            path: The path of the refused value in the file.
            hint: A suggested fix, which `simswarm check` shows.
            key: True if the error is about the key at `path`, not its value.
        """
        super().__init__(message)
        self.path = path
        self.hint = hint
        self.is_key = key
        self.file: int | None = None
        """The index of the file, or None if the error concerns the merged files."""
        self.remarks: tuple[StackWarning, ...] = ()
        """The warnings that the client printed before this error."""
        self.others: tuple[StackRefusal, ...] = ()
        """Further errors in the file, which docker's client doesn't mention."""


def refuse_undefined_name(
    kind: str, name: str, declared: Iterable[str], path: Path
) -> StackRefusal:
    """Return the error for a network, volume, secret or config that the stack doesn't declare."""
    hint = did_you_mean(name, declared) or f"declare the name under the stack's '{kind}s' key"
    return StackRefusal(f"undefined {kind} {go_quote(name)}", path, hint)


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
    """A countable generic resource that a task reserves (`discrete_resource_spec`)."""

    kind: str = ""
    value: int = 0


class Resources(Value, frozen=True):
    """Limits or reservations of a task."""

    cpus: str = ""
    """The number of CPUs as written in the file. It is validated during conversion."""
    memory: int = 0
    pids: int = 0
    generic_resources: tuple[GenericResource | None, ...] = ()
    """The generic resources; an entry without `discrete_resource_spec` is None."""


class DeployResources(Value, frozen=True):
    """The limits of a task, and its reservations."""

    limits: Resources | None = None
    reservations: Resources | None = None


class RestartPolicy(Value, frozen=True):
    """The `deploy.restart_policy` of a service, which controls when tasks are restarted."""

    condition: str = ""
    delay: int | None = None
    max_attempts: int | None = None
    window: int | None = None


class Placement(Value, frozen=True):
    """The placement constraints and preferences of a service."""

    constraints: tuple[str, ...] = ()
    preferences: tuple[str, ...] = ()
    """The `spread` value of each placement preference."""
    max_replicas_per_node: int = 0


class DeployConfig(Value, frozen=True):
    """The `deploy` section of a service."""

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
    """Options of a volume mount."""

    nocopy: bool = False
    subpath: str = ""


class VolumeTmpfs(Value, frozen=True):
    """Options of a tmpfs mount."""

    size: int = 0


class ServiceVolumeConfig(Value, frozen=True):
    """An entry in a service's `volumes`. Empty options (`volume: {}`) differ from unset ones."""

    type: str = ""
    source: str = ""
    target: str = ""
    read_only: bool = False
    consistency: str = ""
    bind: VolumeBind | None = None
    volume: VolumeVolume | None = None
    tmpfs: VolumeTmpfs | None = None
    relative_source: str = ""
    """The source of a bind mount as written, if it is relative to the stack file."""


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
    """A container ulimit: either a `single` value, or a `soft` and a `hard` limit."""

    single: int = 0
    soft: int = 0
    hard: int = 0


class ServiceConfig(Value, frozen=True):
    """A service definition in a stack file."""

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
    """The environment variables, including those from `env_file`."""
    extra_hosts: tuple[str, ...] = ()
    """Additional `/etc/hosts` entries, each as `name:address`."""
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
    """The IP address management (IPAM) settings of a network."""

    driver: str = ""
    subnets: tuple[str, ...] = ()
    """The value of `subnet` in each entry of `config`."""


class NetworkConfig(Value, frozen=True):
    """A top-level network. If `name` is set, it is used without the stack's prefix."""

    name: str = ""
    driver: str = ""
    driver_opts: Labels = ()
    ipam: Ipam = Ipam()
    external: bool = False
    internal: bool = False
    attachable: bool = False
    labels: Labels = ()


class VolumeConfig(Value, frozen=True):
    """A top-level volume. If `name` is set, it is used without the stack's prefix."""

    name: str = ""
    driver: str = ""
    driver_opts: Labels | None = None
    external: bool = False
    labels: Labels = ()


class FileObjectConfig(Value, frozen=True):
    """A top-level secret or config. If `name` is set, it is used without the stack's prefix."""

    name: str = ""
    file: str = ""
    external: bool = False
    labels: Labels = ()
    driver: str = ""
    driver_opts: Labels = ()
    template_driver: str = ""
    written_file: str = ""
    """The path of the file as written; `file` is absolute."""
    data: bytes = b""
    """The content of the file."""
    unreadable: str = ""
    """The error from reading the file, if any. Docker reports it when creating the object."""


class Config(Value, frozen=True):
    """A parsed stack file, or the result of merging several stack files."""

    client: str
    """The version of the docker client."""
    services: tuple[ServiceConfig, ...] = ()
    """The services, in file order; sorted by name if several files were merged."""
    networks: tuple[tuple[str, NetworkConfig], ...] = ()
    volumes: tuple[tuple[str, VolumeConfig], ...] = ()
    secrets: tuple[tuple[str, FileObjectConfig], ...] = ()
    configs: tuple[tuple[str, FileObjectConfig], ...] = ()
    remarks: tuple[StackWarning, ...] = ()
    """The warnings that the client prints before it deploys the stack."""
    version: str = ""
    extensions: IgnoredKeys = ()

    def is_copy(self, stack: str | None) -> bool:
        """Return True if the file is an export of a running swarm, and `stack` is None.

        Exported files are marked with `x-copy: true`; see `copies.py`.
        """
        return stack is None and dict(self.extensions).get(COPY_KEY) is True
