"""A container's configuration as its task determines it, and its files: secrets and configs.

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

from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import partial

from simswarm.base.effects import Outbox
from simswarm.base.engine import ContainerConfig, ContainerFile
from simswarm.base.errors import InvalidSpec, NotFound, SimswarmError
from simswarm.base.time import Duration
from simswarm.base.values import labels
from simswarm.model.defaults import STOP_GRACE
from simswarm.model.expansion import expanded, expanded_payload
from simswarm.model.objects import (
    Config,
    NodeDescription,
    Secret,
    SecretOrConfig,
    SecretOrConfigKey,
    Task,
    secrets_and_configs_of,
)
from simswarm.model.secrets_configs import Reference, SecretOrConfigKind, fingerprint
from simswarm.model.volumes import CLUSTER
from simswarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignSecretOrConfig,
    ReleaseSecretOrConfig,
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
        return (
            *(self._file("secret", reference, task, node) for reference in container.secrets),
            *(self._file("config", reference, task, node) for reference in container.configs),
        )

    def _file(
        self, kind: SecretOrConfigKind, wanted: Reference, task: Task, node: NodeDescription
    ) -> ContainerFile:
        spec = self._find(kind, wanted, task.id).spec
        path = wanted.file or wanted.name
        if not path.startswith("/"):
            path = (SECRETS_FOLDER if kind == "secret" else "/") + path
        data = spec.data
        if spec.templating:
            try:
                data = expanded_payload(spec, task, node, partial(self._read, task))
            except SimswarmError as error:
                reason = f"failed to expand templated {kind} {wanted.id}: {error.message}"
                raise NotFound(f"unable to get {kind} from {kind} store: {reason}") from None
        return ContainerFile(path, data, wanted.uid, wanted.gid, wanted.mode)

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
    spec = expanded(task, node)
    task_volumes = [(volume.source, volume.target) for volume in task.volumes]
    for mount in task.spec.container.mounts:
        if mount.kind == CLUSTER and (mount.source, mount.target) not in task_volumes:
            raise InvalidSpec(
                'invalid mount config for type "bind": field Source must not be empty'
            )
    swarm_labels = {
        "com.docker.swarm.node.id": task.node_id,
        "com.docker.swarm.service.id": task.service_id,
        "com.docker.swarm.service.name": task.service_name,
        "com.docker.swarm.task": "",
        "com.docker.swarm.task.id": task.id,
        "com.docker.swarm.task.name": task.name,
    }
    return ContainerConfig(
        name=task.name,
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
    )


def stop_grace(task: Task) -> Duration:
    """Return how long a container may take to stop after SIGTERM."""
    grace = task.spec.container.stop_grace
    return STOP_GRACE if grace is None else max(grace, 0)  # Swarm accepts negative values.
