"""The commands to a container engine, and their results and events.

The simulated engine and Docker's use the same commands. Each command ends with one
`EngineOutcome`. Later events of a container, and the lines of its log, arrive as
`ContainerEventPayload`.

Invariants:
    I1. Commands for one task run in the order given. Reading a log and calling a plugin run
        concurrently with all others.
    I2. Every command has exactly one outcome, unless the node crashes or cancels it.
    I3. `ContainerDied` is reported once per start, also for containers that were stopped.

Source: moby daemon/cluster/executor/container (controller.go, adapter.go).
"""

from __future__ import annotations

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.containers import ContainerFields
from simswarm.swarm.base.trace.nodes import VolumeOperation
from simswarm.swarm.base.values import Labels, Value


class HealthCheck(Value, frozen=True):
    """The health check of a container. Times in nanoseconds."""

    test: tuple[str, ...] = ()
    interval: Duration = 0
    timeout: Duration = 0
    retries: int = 0
    start_period: Duration = 0
    start_interval: Duration = 0
    """The interval between checks during the start period."""

    @property
    def is_off(self) -> bool:
        """True if this disables all health checks, including the image's own."""
        return self.test[:1] == ("NONE",)


class Ulimit(Value, frozen=True):
    """A resource limit (`ulimit`) of one container."""

    name: str
    soft: int
    hard: int


class CredentialSpec(Value, frozen=True):
    """The location of a Windows container's credential spec."""

    source: str
    """`file`, `registry` or `config`."""
    location: str
    """The file's name, the name in the Windows registry, or the config's id."""
    config_name: str = ""
    """The name of that config; empty until the client has looked it up."""


class SELinuxContext(Value, frozen=True):
    """The SELinux label of a container."""

    disable: bool = False
    user: str = ""
    role: str = ""
    type: str = ""
    level: str = ""


class Security(Value, frozen=True):
    """The security options of a container. An empty string means that a mode is not set."""

    selinux: SELinuxContext | None = None
    seccomp: str = ""
    """`default`, `unconfined` or `custom`."""
    seccomp_profile: bytes = b""
    apparmor: str = ""
    """`default` or `disabled`."""
    no_new_privileges: bool = False

    @property
    def options(self) -> list[str]:
        """The settings as values of `docker run --security-opt`."""
        context = self.selinux or SELinuxContext()
        profile = self.seccomp_profile
        parts = ((name, getattr(context, name)) for name in ("user", "role", "level", "type"))
        candidates = {
            "label=disable": context.disable,
            **{f"label={name}:{value}": value for name, value in parts},
            "seccomp=unconfined": self.seccomp == "unconfined",
            f"seccomp={profile.decode(errors='replace')}": self.seccomp == "custom",
            "apparmor=unconfined": self.apparmor == "disabled",
            NO_NEW_PRIVILEGES: self.no_new_privileges,
        }
        return [option for option, is_set in candidates.items() if is_set]


NO_NEW_PRIVILEGES = "no-new-privileges=true"


class ContainerOptions(Value, frozen=True):
    """Container settings that are passed to Docker Engine, but don't affect orchestration."""

    user: str = ""
    directory: str = ""
    groups: tuple[str, ...] = ()
    init: bool | None = None
    tty: bool = False
    open_stdin: bool = False
    read_only: bool = False
    isolation: str = ""
    credential_spec: CredentialSpec | None = None
    pids: int = 0
    hosts: tuple[str, ...] = ()
    """Lines of `/etc/hosts`."""
    nameservers: tuple[str, ...] = ()
    dns_search: tuple[str, ...] = ()
    dns_options: tuple[str, ...] = ()
    sysctls: Labels = ()
    capabilities_add: tuple[str, ...] = ()
    capabilities_drop: tuple[str, ...] = ()
    ulimits: tuple[Ulimit, ...] = ()
    log_options: Labels = ()
    security: Security | None = None
    oom_score_adj: int = 0
    swap_bytes: int | None = None
    swappiness: int | None = None


NO_OPTIONS = ContainerOptions()


class ContainerFile(Value, frozen=True):
    """A secret or config file in a container, which must never be stored unencrypted on disk."""

    path: str
    data: bytes
    uid: str = "0"
    gid: str = "0"
    mode: int = 0o444

    def __repr__(self) -> str:
        """Return a representation without the file's content, which must not appear in logs."""
        return f"ContainerFile({self.path!r}, <{len(self.data)} bytes>)"


class ContainerMount(Value, frozen=True):
    """A mount of a container, with its templates expanded."""

    kind: str
    source: str
    target: str
    read_only: bool = False
    options: Labels = ()
    """The mount options, as in a service's `Mount`; `driver` names the volume driver."""


class ContainerConfig(Value, frozen=True):
    """The configuration of a task's container."""

    name: str
    """`<service>.<slot or node id>.<task id>`, as Swarm names containers."""
    image: str
    task: str
    service: str
    slot: int | None
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    env: tuple[str, ...] = ()
    hostname: str = ""
    """The container's host name. If it is empty, the engine chooses one."""
    labels: Labels = ()
    health: HealthCheck | None = None
    nano_cpus: int = 0
    memory_bytes: int = 0
    files: tuple[ContainerFile, ...] = ()
    """Secrets and configs."""
    options: ContainerOptions = NO_OPTIONS
    stop_signal: str = ""
    """The signal that stops the container. If it is empty, the image's default applies."""
    mounts: tuple[ContainerMount, ...] = ()
    log_driver: str = ""
    is_job: bool = False
    networks: tuple[str, ...] = ()
    """The names of the task's networks, in the order in which the task lists them."""
    host_ports: tuple[tuple[int, int], ...] = ()
    """The target port and published port of each port in host mode."""

    @property
    def is_checked(self) -> bool:
        """True if the service specifies a health check."""
        return self.health is not None and not self.health.is_off

    @property
    def trace_fields(self) -> ContainerFields:
        """The fields that identify this container in trace records."""
        return {"task": self.task, "service": self.service, "slot": self.slot, "image": self.image}


class ContainerRef(Value, frozen=True):
    """Base class of commands and events that refer to a container by its id and its task's id."""

    container: str
    task: str


class PullImage(Value, frozen=True, tag=1):
    """Pull an image; fails if there is no such image."""

    image: str
    task: str


class CreateContainer(Value, frozen=True, tag=2):
    """A command to create a container. Its result contains the new container's id."""

    config: ContainerConfig


class StartContainer(ContainerRef, frozen=True, tag=3):
    """A command to start a container.

    If the container has a health check, the command completes only when the check passes or fails.
    """

    files: tuple[ContainerFile, ...] = ()
    """The container's secrets and configs, whose content may have been missing at its creation."""


class StopContainer(ContainerRef, frozen=True, tag=4):
    """A command to stop a container with SIGTERM, and with SIGKILL after the grace period.

    The command completes when the container has exited.
    """

    grace: Duration


class RemoveContainer(ContainerRef, frozen=True, tag=5):
    """Remove a container, even if it is running."""


class ListContainers(Value, frozen=True, tag=6):
    """List all containers of this swarm node. Used at boot."""


class ReadLog(ContainerRef, frozen=True, tag=7):
    """A command to read a container's log.

    The lines arrive as `ContainerLogBatch` events before the command completes.

    With `follow`, the outcome comes when the container has exited.
    """

    reader: int
    """The id of this reader on its node."""
    tail: int | None = None
    """Number of existing lines to read, from the end; None for all."""
    since: Instant = 0
    """The earliest timestamp of the lines to read, on the node's wall clock."""
    follow: bool = False


class CallVolumePlugin(Value, frozen=True, tag=8):
    """A command to call a CSI plugin for the cluster volume named `volume`."""

    plugin: str
    operation: VolumeOperation
    volume: str
    node: str = ""
    """The node for `publish` and `unpublish`."""


class CallSecretDriver(Value, frozen=True, tag=9):
    """A command to fetch a task's secret from a secret driver plugin."""

    driver: str
    secret: str
    """The secret's name."""
    service: str
    task: str
    """The task's name."""


EngineCommand = (
    PullImage
    | CreateContainer
    | StartContainer
    | StopContainer
    | RemoveContainer
    | ListContainers
    | ReadLog
    | CallVolumePlugin
    | CallSecretDriver
)


class ContainerInfo(ContainerRef, frozen=True):
    """The status of one container, as returned by `ListContainers`."""

    running: bool
    exit_code: int | None = None
    healthy: bool | None = None


class SecretPayload(Value, frozen=True):
    """The payload of a secret from its driver."""

    data: bytes
    reusable: bool = True
    """True if the payload may be reused for other tasks."""

    def __repr__(self) -> str:
        """Return a representation without the secret's data, which must not appear in logs."""
        return f"SecretPayload(<{len(self.data)} bytes>, {self.reusable})"


class Done(Value, frozen=True, tag=1):
    """The outcome of a successful engine command.

    `container` is set by `CreateContainer`, `pid` by `StartContainer`, `containers` by
    `ListContainers`, and `provided` by `CallSecretDriver`.
    """

    container: str = ""
    pid: int = 0
    containers: tuple[ContainerInfo, ...] = ()
    provided: SecretPayload | None = None


UNHEALTHY_TEXT = "unhealthy container"
NON_ZERO_EXIT_TEXT = "task: non-zero exit"
"""The start of the error of a container that has failed; its exit code follows."""


class Failed(Value, frozen=True, tag=2):
    """The outcome of a failed engine command.

    Attributes:
        error: The engine's error message.
        exit_code: The exit code, if the container exited while starting.
        temporary: True if a retry may succeed.
        missing: True if the image or container doesn't exist.
    """

    error: str
    exit_code: int | None = None
    temporary: bool = False
    missing: bool = False


EngineOutcome = Done | Failed


class ContainerDied(ContainerRef, frozen=True, tag=1):
    """A container has exited."""

    exit_code: int
    error: str = ""


class ContainerUnhealthy(ContainerRef, frozen=True, tag=2):
    """The health check of a running container has failed too many times."""


class ContainerHealthPending(ContainerRef, frozen=True, tag=4):
    """An engine event: a container has started, but its health check is still pending."""

    pid: int


class LogLine(Value, frozen=True):
    """One line of a container's log."""

    at: Instant
    """The time on the node's wall clock."""
    text: str
    is_error: bool = False
    """True if the line was written to stderr."""


class ContainerLogBatch(ContainerRef, frozen=True, tag=3):
    """A batch of a container's log lines, in order, for one `ReadLog` command."""

    reader: int
    lines: tuple[LogLine, ...]


class LocalSubnets(Value, frozen=True, tag="local-subnets"):
    """An engine event: all the subnets that node-local networks, such as bridges, now occupy."""

    subnets: tuple[str, ...] = ()


ContainerEventPayload = (
    ContainerDied | ContainerUnhealthy | ContainerHealthPending | ContainerLogBatch
)
