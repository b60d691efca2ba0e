"""A container's configuration, and its dependencies: secrets, configs and cluster volumes.

Secrets and configs are kept in memory only, as long as a live task needs them. They are never
written to the node's disk. After a restart the node has none until the managers send the complete
set of assignments. Containers keep the files that they were created with.

Invariants:
    I1. A complete set replaces everything; secrets and configs that aren't in it are dropped.
    I2. A container gets only the secrets and configs that its task refers to. If a driver provides
        a separate payload for each task (SECRET.TASK), it gets the one for its task.

Source: moby daemon/cluster/executor/container/container.go (name, labels, config); swarmkit
agent/secrets/secrets.go, agent/configs/configs.go (Restrict); moby
daemon/container_operations_unix.go (setupSecretDir: where the files go).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from simswarm.swarm.base.effects import Field, Outbox
from simswarm.swarm.base.engine import (
    CallVolumePlugin,
    ContainerConfig,
    ContainerFile,
    ContainerMount,
    Outcome,
    VolumeOperation,
)
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import labels
from simswarm.swarm.base.volume_queue import Answer, VolumeQueue
from simswarm.swarm.model.defaults import STOP_GRACE
from simswarm.swarm.model.expansion import expand_templates, expanded_payload
from simswarm.swarm.model.objects import (
    Config,
    NodeDescription,
    Secret,
    SecretOrConfig,
    SecretOrConfigKey,
    Task,
    secrets_and_configs_of,
)
from simswarm.swarm.model.secrets_configs import KINDS, Reference, SecretOrConfigKind, fingerprint
from simswarm.swarm.model.specs import ContainerSpec
from simswarm.swarm.model.volumes import CLUSTER, node_data
from simswarm.swarm.wire.dispatcher import (
    AssignmentChange,
    Assignments,
    AssignmentsKind,
    AssignSecretOrConfig,
    AssignVolume,
    ReleaseSecretOrConfig,
    ReleaseVolume,
)

SECRETS_FOLDER = "/run/secrets/"


@dataclass(slots=True, eq=False, repr=False)
class NodeDependencies:
    """The secrets and configs that the managers sent to this node."""

    _out: Outbox
    secrets_and_configs: dict[SecretOrConfigKey, SecretOrConfig] = field(default_factory=dict)
    """All secrets and configs, by kind and id."""
    _services: dict[SecretOrConfigKey, str] = field(default_factory=dict)
    """The name of the service that each was delivered for."""

    def apply(self, message: Assignments, tasks: Iterable[Task]) -> None:
        """Store the secrets and configs that a message assigns, and drop those that it releases."""
        assigned = {
            _key(change.item): change.item
            for change in message.changes
            if isinstance(change, AssignSecretOrConfig)
        }
        if message.kind is AssignmentsKind.COMPLETE:
            released = [key for key in self.secrets_and_configs if key not in assigned]
        else:
            released = [
                (change.kind, change.id)
                for change in message.changes
                if isinstance(change, ReleaseSecretOrConfig)
            ]
        for key in released:
            self._drop(key)
        if assigned:
            services = {
                key: task.service_name
                for task in tasks
                for key in secrets_and_configs_of(task.spec)
            }
            for key, item in assigned.items():
                kind, id = key
                self._put(key, item, services.get((kind, id.partition(".")[0]), ""))

    def files(self, task: Task, node: NodeDescription) -> tuple[ContainerFile, ...]:
        """Return the files for a task's container.

        Raises:
            NotFound: a secret or config isn't on this node, or its template can't be expanded.
        """
        container = task.spec.container
        if not (container.secrets or container.configs):
            return ()
        return (
            *(self._file("secret", reference, task, node) for reference in container.secrets),
            *(self._file("config", reference, task, node) for reference in container.configs),
        )

    def _file(
        self, kind: SecretOrConfigKind, wanted: Reference, task: Task, node: NodeDescription
    ) -> ContainerFile:
        spec = self._find(kind, wanted, task.id).spec
        data = spec.data
        if spec.templating:
            try:
                data = expanded_payload(spec, task, node, partial(self._read, task))
            except SimswarmError as error:
                reason = f"failed to expand templated {kind} {wanted.id}: {error.message}"
                raise NotFound(f"unable to get {kind} from {kind} store: {reason}") from None
        return ContainerFile(file_path(kind, wanted), data, wanted.uid, wanted.gid, wanted.mode)

    def _find(self, kind: SecretOrConfigKind, wanted: Reference, task_id: str) -> SecretOrConfig:
        task_payload = self.secrets_and_configs.get((kind, f"{wanted.id}.{task_id}"))
        item = task_payload or self.secrets_and_configs.get((kind, wanted.id))
        if item is None:
            raise NotFound(f"unable to get {kind} from {kind} store: {kind} {wanted.id} not found")
        return item

    def _read(self, task: Task, kind: SecretOrConfigKind, file: str) -> bytes:
        container = task.spec.container
        for reference in container.secrets if kind == "secret" else container.configs:
            if reference.file == file:
                return self._find(kind, reference, task.id).spec.data
        raise NotFound(f"{kind} target {file} not found")

    def _put(self, key: SecretOrConfigKey, item: SecretOrConfig, service: str) -> None:
        if key not in self.secrets_and_configs:
            self._services[key] = service
            self._observe(item, "delivered", service)
        self.secrets_and_configs[key] = item

    def _drop(self, key: SecretOrConfigKey) -> None:
        item = self.secrets_and_configs.pop(key, None)
        if item is not None:
            self._observe(item, "removed", self._services.pop(key))

    def _observe(self, item: SecretOrConfig, event: str, service: str) -> None:
        shown = fingerprint(item.spec.data)
        name = item.spec.name
        if isinstance(item, Secret):
            self._out.observe(f"secret.{event}", secret=name, service=service, sha256=shown)
        else:
            self._out.observe(f"config.{event}", config=name, service=service, sha256=shown)


def file_path(kind: SecretOrConfigKind, reference: Reference) -> str:
    """Return the absolute path of a secret or config in its container."""
    path = reference.file or reference.name
    return path if path.startswith("/") else (SECRETS_FOLDER if kind == "secret" else "/") + path


def empty_files(task: Task) -> tuple[ContainerFile, ...]:
    """Return the files of a task's container without their content."""
    spec = task.spec.container
    return tuple(
        ContainerFile(file_path(kind, one), b"", one.uid, one.gid, one.mode)
        for kind, references in zip(KINDS, (spec.secrets, spec.configs), strict=True)
        for one in references
    )


def _key(item: SecretOrConfig) -> SecretOrConfigKey:
    return ("config" if isinstance(item, Config) else "secret", item.id)


def container_config(
    task: Task, node: NodeDescription, files: tuple[ContainerFile, ...] = ()
) -> ContainerConfig:
    """Return the configuration of a task's container. `files` are its secrets and configs.

    Raises:
        InvalidSpec: a template in the spec can't be expanded, or the scheduler assigned no volume
            to one of the task's mounts.
    """
    spec = expand_templates(task, node)
    task_volumes = [(volume.source, volume.target) for volume in task.volumes]
    for mount in task.spec.container.mounts:
        if mount.kind == CLUSTER and (mount.source, mount.target) not in task_volumes:
            raise InvalidSpec(
                'invalid mount config for type "bind": field Source must not be empty'
            )
    name, ports = task.name, () if task.endpoint is None else task.endpoint.ports
    swarm_labels = {
        "com.docker.swarm.node.id": task.node_id,
        "com.docker.swarm.service.id": task.service_id,
        "com.docker.swarm.service.name": task.service_name,
        "com.docker.swarm.task": "",
        "com.docker.swarm.task.id": task.id,
        "com.docker.swarm.task.name": name,
    }
    return ContainerConfig(
        name=name,
        image=spec.image,
        task=task.id,
        service=task.service_name,
        slot=task.slot or None,
        command=spec.command,
        args=spec.args,
        env=spec.env,
        hostname=spec.hostname,
        labels=labels({**dict(spec.labels), **swarm_labels}),
        health=spec.health,
        nano_cpus=task.spec.limits.nano_cpus,
        memory_bytes=task.spec.limits.memory_bytes,
        files=files,
        options=spec.options,
        stop_signal=spec.stop_signal,
        mounts=container_mounts(spec),
        log_driver=task.spec.log_driver,
        is_job=task.job_iteration is not None,
        networks=tuple(network.name for network in task.networks),
        host_ports=tuple((port.target, port.published) for port in ports if port.mode == "host"),
    )


def mount_error(spec: ContainerSpec, node: NodeDescription) -> str:
    """Return the reason why a node doesn't accept a task with these mounts; empty if it does.

    Templates are not expanded yet. Paths on Windows aren't checked.

    Source: moby daemon/cluster/executor/container/validate.go.
    """
    for mount in spec.mounts if node.os == "linux" else ():
        kind, source = mount.kind, mount.source
        if kind != "npipe" and not mount.target.startswith("/"):
            return f"invalid mount target, must be an absolute path: {mount.target}"
        if kind == "bind" and not source.startswith("/"):
            return f"invalid bind mount source, must be an absolute path: {source}"
        if kind == "volume" and source.startswith("/"):
            return f"invalid volume mount source, must not be an absolute path: {source}"
        if kind == "tmpfs" and source:
            return "invalid tmpfs source, source must be empty"
        if kind == "npipe" and not source:
            return "invalid npipe source, source must not be empty"
    return ""


def container_mounts(spec: ContainerSpec) -> tuple[ContainerMount, ...]:
    """Return the mounts of a spec as the engine gets them."""
    mounts = []
    for one in spec.mounts:
        options = labels({**dict(one.options), "driver": one.driver}) if one.driver else one.options
        mounts.append(ContainerMount(one.kind, one.source, one.target, one.read_only, options))
    return tuple(mounts)


def data_fields(task: Task, node: NodeDescription) -> dict[str, Field]:
    """Return the fields of a `task.data` record; empty if the task uses no data of its node.

    Raises:
        InvalidSpec: a template in the spec can't be expanded.
    """
    if not task.spec.container.mounts:
        return {}
    data = node_data(expand_templates(task, node).mounts)
    if not (data.volumes or data.folders or data.unnamed):
        return {}
    return {
        "task": task.id,
        "service": task.service_name,
        "slot": task.slot or None,
        "volumes": data.volumes,
        "folders": data.folders,
        "unnamed": data.unnamed,
    }


def stop_grace(task: Task) -> Duration:
    """Return how long a container may take to stop after SIGTERM."""
    grace = task.spec.container.stop_grace
    return STOP_GRACE if grace is None else max(grace, 0)  # Swarm accepts negative values.


VOLUME_OWNER = "volume"
"""Owner of the timers and engine commands."""


class VolumeUser(Protocol):
    """Callbacks to the owner of this node's tasks."""

    def on_volume_mounted(self, id: str) -> None:
        """Called when a volume was mounted."""

    def on_volume_released(self, id: str) -> None:
        """Called when a volume was unmounted."""


class NodeVolumes:
    """Mounts and unmounts the cluster volumes that are assigned to this node.

    A task with cluster volumes stays PREPARING until all of them are mounted. As in Swarm there is
    no timeout, and the task's status doesn't show the reason; the trace does. After a restart the
    node knows no volumes until the managers send them again.

    Invariants:
        I1. A volume that has to be released is available to no task.
        I2. A release is reported only after the plugin has confirmed it.

    Source: swarmkit agent/csi/volumes.go; moby daemon/cluster/executor/container
    (waitClusterVolumes). Not modelled: the plugins' use of a volume's secrets.
    """

    def __init__(self, out: Outbox, user: VolumeUser) -> None:
        self._out = out
        self._user = user
        self._volume_queue = VolumeQueue(out, VOLUME_OWNER, 0, self)
        self._wanted: dict[str, AssignVolume | ReleaseVolume] = {}
        self._mounted: dict[str, None] = {}
        self._awaited: dict[str, str] = {}
        """By task: the volumes that it waits for, as last traced."""

    def take(self, changes: Iterable[AssignmentChange]) -> None:
        """Take the volume changes from a message.

        Volumes that it doesn't mention stay as they are, even if the message is a complete set.
        """
        for change in changes:
            if isinstance(change, AssignVolume | ReleaseVolume):
                self._wanted[change.id] = change
                self._volume_queue.put(change.id)

    def has(self, task: Task) -> bool:
        """True if all volumes of a task are mounted; traces the missing ones."""
        lacking = [volume.source for volume in task.volumes if not self._is_mounted(volume.id)]
        if ",".join(lacking) != self._awaited.get(task.id, ""):
            self._awaited[task.id] = ",".join(lacking)
            self._out.observe(
                "task.awaits",
                task=task.id,
                service=task.service_name,
                slot=task.slot,
                volumes=self._awaited[task.id],
            )
        return not lacking

    def forget(self, task_id: str) -> None:
        self._awaited.pop(task_id, None)

    def _is_mounted(self, id: str) -> bool:
        return id in self._mounted and isinstance(self._wanted[id], AssignVolume)

    def on_result(self, id: int, outcome: Outcome) -> None:
        self._volume_queue.on_result(id, outcome)

    def on_timer(self, name: str) -> None:
        self._volume_queue.on_timer(name)

    def volume_commands(self, id: str) -> Sequence[CallVolumePlugin]:
        """Return the plugin command for a volume, mount or unmount."""
        wanted = self._wanted.get(id)
        if wanted is None:
            return ()
        operation: VolumeOperation = "mount" if isinstance(wanted, AssignVolume) else "unmount"
        return (CallVolumePlugin(wanted.plugin, operation, wanted.volume),)

    def on_answers(self, id: str, answers: tuple[Answer, ...]) -> None:
        """Handle the plugin's answer. If the opposite is wanted by now, that comes next."""
        ((command, outcome),) = answers
        error = self._volume_queue.observe(command, outcome, None)
        if not error:
            self._succeeded(id, command)
        self._volume_queue.done(failed=bool(error))

    def _succeeded(self, id: str, command: CallVolumePlugin) -> None:
        wanted = isinstance(self._wanted[id], AssignVolume)
        if command.operation == "mount":
            self._mounted[id] = None
            if wanted:
                self._user.on_volume_mounted(id)
        else:
            self._mounted.pop(id, None)
            if not wanted:
                del self._wanted[id]
                self._user.on_volume_released(id)
