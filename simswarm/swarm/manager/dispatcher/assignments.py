"""Keeps track of the tasks, secrets, configs and volumes that one node has been sent.

Source: swarmkit manager/dispatcher/assignments.go.
Not here: when they are sent (`dispatcher.py`), the node's session (`sessions.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.swarm.base.engine import SecretPayload
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    Config,
    Secret,
    SecretOrConfig,
    SecretOrConfigKey,
    Task,
    TaskState,
    Volume,
    secrets_and_configs_of,
    tasks_equal_stable,
)
from simswarm.swarm.model.volumes import PublishState
from simswarm.swarm.store import View
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignSecretOrConfig,
    AssignTask,
    AssignVolume,
    ReleaseSecretOrConfig,
    ReleaseVolume,
    RemoveTask,
)


class Dependencies:
    """The secrets and configs that one node needs, each with the tasks and volumes that use it.

    A driver is asked for its secret again for each task, and may provide a different one each time.
    Such a secret gets the id SECRET.TASK.
    """

    def __init__(self, view: View) -> None:
        self._view = view
        self._users: dict[SecretOrConfigKey, dict[str, None]] = {}

    def add(
        self, user: str, keys: Iterable[SecretOrConfigKey]
    ) -> list[tuple[SecretOrConfigKey, SecretOrConfig]]:
        """Add a user, and return the secrets and configs that must be sent along."""
        needed: list[tuple[SecretOrConfigKey, SecretOrConfig]] = []
        for key in keys:
            is_new = key not in self._users
            self._users.setdefault(key, {})[user] = None
            found = self._find(key)
            if found is not None and (is_new or found.spec.driver):
                needed.append((key, found))
        return needed

    def provided(
        self, user: str, key: SecretOrConfigKey, *, reusable: bool
    ) -> SecretOrConfigKey | None:
        """Return the key under which a secret from a driver is sent. None: it is no longer
        needed."""
        if user not in self._users.get(key, ()):
            return None
        if reusable:
            return key
        own = _own(key, user)
        self._users[own] = {user: None}
        return own

    def release(
        self, user: str, keys: Iterable[SecretOrConfigKey]
    ) -> list[tuple[SecretOrConfigKey, ReleaseSecretOrConfig]]:
        """Remove a user, and return what no other user needs."""
        idle: list[tuple[SecretOrConfigKey, ReleaseSecretOrConfig]] = []
        for key in keys:
            users = self._users.get(key)
            if users is None or user not in users:
                continue
            del users[user]
            if not users:
                del self._users[key]
                idle.append((key, ReleaseSecretOrConfig(*key)))
            own = _own(key, user)
            if self._users.pop(own, None) is not None:
                idle.append((own, ReleaseSecretOrConfig(*own)))
        return idle

    def _find(self, key: SecretOrConfigKey) -> SecretOrConfig | None:
        kind, id = key
        return self._view.get(Secret, id) if kind == "secret" else self._view.get(Config, id)


def _own(key: SecretOrConfigKey, user: str) -> SecretOrConfigKey:
    """Return the key of a secret that only this user may have."""
    return key[0], f"{key[1]}.{user}"


class AssignmentStream:
    """Computes what a node is sent: first all its tasks, then changes in small batches.

        COMPLETE ("" → "1"), INCREMENTAL ("1" → "2"), INCREMENTAL ("2" → "3"), …

    The dispatcher sends a message 100 ms after the latest change, or once 100 changes have
    gathered. A message contains one change per task.

    A node also gets the secrets and configs that its tasks and cluster volumes refer to, and no
    others:

        first task or volume that needs it ──> sent with it    last one ended or deleted ──> removed

    Later changes of a secret's labels aren't sent. Its removal needn't be, because Swarm refuses
    to remove a secret in use. A missing one is left out, and the task fails at its start.

    Invariants:
        I1. `applies_to` of a message is `results_in` of the previous one in this stream.
        I2. Only tasks in state ASSIGNED or later are sent. Status changes that the agent itself
            reported are not sent back.
        I3. Messages without changes are not sent, except for the first.
        I4. Each secret and config on a node is used by a live task or a volume there.
        I5. Nothing is sent while a driver still has to provide a secret for the message.
        I6. A cluster volume is sent when it is PUBLISHED on the node, and its release as long as
            the node must release it: again in each new stream, because a rebooted node knows
            nothing.

    Source: swarmkit manager/dispatcher/assignments.go (addTaskDependencies,
    releaseTaskDependencies; there a task's own secrets stay on the node until its next session),
    dispatcher.go (Assignments), identity/combined_id.go.
    """

    def __init__(self, session_id: str, view: View, node_id: str) -> None:
        self._session_id = session_id
        self._node_id = node_id
        self._dependencies = Dependencies(view)
        self._secrets_and_configs: dict[
            SecretOrConfigKey, AssignSecretOrConfig | ReleaseSecretOrConfig
        ] = {}
        """Secrets and configs to send or to remove."""
        self._sequence = 0
        self._tasks: dict[str, Task] = {}
        """Tasks that the node has been sent, or is about to be, by id."""
        self._changes: dict[str, AssignTask | RemoveTask] = {}
        self._volumes: dict[str, PublishState] = {}
        """The states of the node's cluster volumes that it was last sent."""
        self._volume_changes: dict[str, AssignVolume | ReleaseVolume] = {}
        self._secrets_to_request: list[tuple[Secret, Task]] = []
        """Secrets to request from drivers, each with the task that needs it."""
        self.unanswered_requests = 0
        """Number of requests to drivers that have not been answered."""
        self.modifications = 0
        """Changes since the last message. Two changes of one task count twice, as in swarmkit."""

    def put(self, task: Task) -> bool:
        """Add or update a task of this node. True: the node must be sent something."""
        if task.status.state < TaskState.ASSIGNED:
            return False
        known = self._tasks.get(task.id)
        self._tasks[task.id] = task
        if (
            known is not None
            and task.status.state > TaskState.ASSIGNED
            and tasks_equal_stable(known, task)
        ):
            if task.status.state <= TaskState.RUNNING or not self._release(
                task.id, secrets_and_configs_of(task.spec)
            ):
                return False
            self.modifications += 1
            return True
        if known is None and task.status.state <= TaskState.RUNNING:
            for key, item in self._dependencies.add(task.id, secrets_and_configs_of(task.spec)):
                if isinstance(item, Secret) and item.spec.driver:
                    self._secrets_to_request.append((item, task))
                else:
                    self._secrets_and_configs[key] = AssignSecretOrConfig(item)
        self._changes[task.id] = AssignTask(task)
        self.modifications += 1
        return True

    def remove(self, task_id: str) -> bool:
        """Remove a deleted task. True: the node must be sent something."""
        known = self._tasks.pop(task_id, None)
        if known is None:
            return False
        self._changes[task_id] = RemoveTask(task_id)
        self._release(known.id, secrets_and_configs_of(known.spec))
        self.modifications += 1
        return True

    def put_volume(self, volume: Volume) -> bool:
        """Update a cluster volume. True: the node must be sent something."""
        publication = volume.publication_on(self._node_id)
        if publication is None or publication.state < PublishState.PUBLISHED:
            return False
        secrets: list[SecretOrConfigKey] = [
            ("secret", secret.secret_id) for secret in volume.spec.secrets
        ]
        if publication.state > PublishState.PENDING_NODE_UNPUBLISH:
            # the node has released it, as it was told before
            known = self._volumes.pop(volume.id, None)
            modified = known is not None and self._release(volume.id, secrets)
            if modified:
                self.modifications += 1
            return modified
        if self._volumes.get(volume.id) is publication.state:
            return False
        self._volumes[volume.id] = publication.state
        for key, item in self._dependencies.add(volume.id, secrets):
            if not item.spec.driver:  # drivers provide secrets for tasks only, as in Swarm
                self._secrets_and_configs[key] = AssignSecretOrConfig(item)
        assert volume.spec.driver is not None, "the control API requires a driver"
        is_there = publication.state is PublishState.PUBLISHED
        change = AssignVolume if is_there else ReleaseVolume
        self._volume_changes[volume.id] = change(
            volume.id, volume.spec.driver.name, volume.spec.name
        )
        self.modifications += 1
        return True

    def take_secret_requests(self) -> list[tuple[Secret, Task]]:
        """Return the secrets to request from drivers now. Each must be answered with `provide`."""
        wanted, self._secrets_to_request = self._secrets_to_request, []
        self.unanswered_requests += len(wanted)
        return wanted

    def provide(self, secret: Secret, task: Task, provided: SecretPayload | None) -> None:
        """Add a driver's answer. None: the task gets no secret."""
        self.unanswered_requests -= 1
        if provided is None:
            return
        key = self._dependencies.provided(
            task.id, ("secret", secret.id), reusable=provided.reusable
        )
        if key is not None:
            spec = replace(secret.spec, data=provided.data)
            self._secrets_and_configs[key] = AssignSecretOrConfig(
                replace(secret, id=key[1], spec=spec)
            )

    def _release(self, user: str, keys: Sequence[SecretOrConfigKey]) -> bool:
        """Remove secrets that a task or volume no longer needs. True: the node must be sent
        something."""
        idle = self._dependencies.release(user, keys)
        self._secrets_and_configs.update(idle)
        return bool(idle)

    def message(self) -> Assignments:
        """Return the next message: complete if it is the first, else the changes since the last
        one."""
        kind = AssignmentsKind.INCREMENTAL if self._sequence else AssignmentsKind.COMPLETE
        applies_to = str(self._sequence) if self._sequence else ""
        self._sequence += 1
        changes = (
            *self._secrets_and_configs.values(),
            *self._volume_changes.values(),
            *self._changes.values(),
        )
        self._secrets_and_configs.clear()
        self._volume_changes.clear()
        self._changes.clear()
        self.modifications = 0
        return Assignments(self._session_id, kind, applies_to, str(self._sequence), changes)

    def check_invariants(self) -> None:
        """Pending changes agree with the node's tasks."""
        for task_id, change in self._changes.items():
            if isinstance(change, AssignTask):
                assert task_id in self._tasks, "a removed task is still assigned"
            else:
                assert task_id not in self._tasks, "an assigned task is still removed"
