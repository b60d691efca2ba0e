"""Keeps track of the tasks, secrets, configs and volumes that one node has been sent.

Source: swarmkit manager/dispatcher/assignments.go.
`dispatcher.py` decides when assignments are sent. Sessions are implemented in `sessions.py`.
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
    are_tasks_equivalent,
    list_secrets_and_configs,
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
    """Tracks the secrets and configs that a node needs, and which tasks and volumes use them.

    A secret driver is queried once per task, and may return a different value each time. A value
    that is not reusable is sent under the id SECRET.TASK.
    """

    def __init__(self, view: View) -> None:
        self._view = view
        self._users: dict[SecretOrConfigKey, dict[str, None]] = {}

    def add(
        self, user: str, keys: Iterable[SecretOrConfigKey]
    ) -> list[tuple[SecretOrConfigKey, SecretOrConfig]]:
        """Register a task or volume, and return the secrets and configs to send with it."""
        needed: list[tuple[SecretOrConfigKey, SecretOrConfig]] = []
        for key in keys:
            is_new = key not in self._users
            self._users.setdefault(key, {})[user] = None
            item = self._find_dependency(key)
            if item is not None and (is_new or item.spec.driver):
                needed.append((key, item))
        return needed

    def register_driver_secret(
        self, user: str, key: SecretOrConfigKey, *, reusable: bool
    ) -> SecretOrConfigKey | None:
        """Register a secret value from a driver plugin, and return the key to send it under.

        A value that isn't reusable gets a task-specific key. Return None if the task no longer uses
        the secret.
        """
        if user not in self._users.get(key, ()):
            return None
        if reusable:
            return key
        task_key = _make_task_specific_key(key, user)
        self._users[task_key] = {user: None}
        return task_key

    def release(
        self, user: str, keys: Iterable[SecretOrConfigKey]
    ) -> list[tuple[SecretOrConfigKey, ReleaseSecretOrConfig]]:
        """Unregister a task or volume, and return the secrets and configs that are now unused."""
        unused: list[tuple[SecretOrConfigKey, ReleaseSecretOrConfig]] = []
        for key in keys:
            users = self._users.get(key)
            if users is None or user not in users:
                continue
            del users[user]
            if not users:
                del self._users[key]
                unused.append((key, ReleaseSecretOrConfig(*key)))
            task_key = _make_task_specific_key(key, user)
            if self._users.pop(task_key, None) is not None:
                unused.append((task_key, ReleaseSecretOrConfig(*task_key)))
        return unused

    def _find_dependency(self, key: SecretOrConfigKey) -> SecretOrConfig | None:
        kind, id = key
        return self._view.get(Secret, id) if kind == "secret" else self._view.get(Config, id)


def _make_task_specific_key(key: SecretOrConfigKey, user: str) -> SecretOrConfigKey:
    """Return the key of a secret value that is specific to one task."""
    return key[0], f"{key[1]}.{user}"


class AssignmentStream:
    """Builds the assignment messages for one node: a complete set, then incremental batches.

        COMPLETE ("" → "1"), INCREMENTAL ("1" → "2"), INCREMENTAL ("2" → "3"), …

    The dispatcher sends a message 100 ms after the latest change, or once 100 changes have
    accumulated. A message contains one change per task.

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
            the node must release it: again in each new stream, because a rebooted node has
            lost that state.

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
        """The publish state last sent to the node for each of its cluster volumes."""
        self._volume_changes: dict[str, AssignVolume | ReleaseVolume] = {}
        self._secrets_to_request: list[tuple[Secret, Task]] = []
        """Secrets to request from drivers, each with the task that needs it."""
        self.pending_driver_requests = 0
        """The number of requests to secret drivers that still await a response."""
        self.modifications = 0
        """Changes since the last message. Two changes of one task count twice, as in swarmkit."""

    def put(self, task: Task) -> bool:
        """Add or update a task of this node. Return True if there is a change to send."""
        if task.status.state < TaskState.ASSIGNED:
            return False
        previous = self._tasks.get(task.id)
        self._tasks[task.id] = task
        if (
            previous is not None
            and task.status.state > TaskState.ASSIGNED
            and are_tasks_equivalent(previous, task)
        ):
            # Only the status changed, which the agent itself reported. The task is not sent
            # back, but its secrets and configs are released once it has terminated.
            if task.status.state <= TaskState.RUNNING:
                return False
            if not self._release_dependencies(task.id, list_secrets_and_configs(task.spec)):
                return False
            self.modifications += 1
            return True
        if previous is None and task.status.state <= TaskState.RUNNING:
            for key, item in self._dependencies.add(task.id, list_secrets_and_configs(task.spec)):
                if isinstance(item, Secret) and item.spec.driver:
                    self._secrets_to_request.append((item, task))
                else:
                    self._secrets_and_configs[key] = AssignSecretOrConfig(item)
        self._changes[task.id] = AssignTask(task)
        self.modifications += 1
        return True

    def remove(self, task_id: str) -> bool:
        """Remove a deleted task. Return True if there is a change to send."""
        task = self._tasks.pop(task_id, None)
        if task is None:
            return False
        self._changes[task_id] = RemoveTask(task_id)
        self._release_dependencies(task.id, list_secrets_and_configs(task.spec))
        self.modifications += 1
        return True

    def put_volume(self, volume: Volume) -> bool:
        """Update a cluster volume. Return True if there is a change to send."""
        publication = volume.find_publication(self._node_id)
        if publication is None or publication.state < PublishState.PUBLISHED:
            return False
        secrets: list[SecretOrConfigKey] = [
            ("secret", secret.secret_id) for secret in volume.spec.secrets
        ]
        if publication.state > PublishState.PENDING_NODE_UNPUBLISH:
            # The node has already released the volume, so only its secrets remain to be removed.
            last_sent = self._volumes.pop(volume.id, None)
            modified = last_sent is not None and self._release_dependencies(volume.id, secrets)
            if modified:
                self.modifications += 1
            return modified
        if self._volumes.get(volume.id) is publication.state:
            return False
        self._volumes[volume.id] = publication.state
        for key, item in self._dependencies.add(volume.id, secrets):
            if not item.spec.driver:  # drivers provide secrets for tasks only, as in Swarm
                self._secrets_and_configs[key] = AssignSecretOrConfig(item)
        assert volume.spec.driver is not None, "expected the cluster volume to have a driver"
        is_published = publication.state is PublishState.PUBLISHED
        change = AssignVolume if is_published else ReleaseVolume
        self._volume_changes[volume.id] = change(
            volume.id, volume.spec.driver.name, volume.spec.name
        )
        self.modifications += 1
        return True

    def take_secret_requests(self) -> list[tuple[Secret, Task]]:
        """Return and clear the list of secrets that must be fetched from driver plugins.

        The caller must pass each driver's response to `on_driver_response`.
        """
        requests = self._secrets_to_request
        self._secrets_to_request = []
        self.pending_driver_requests += len(requests)
        return requests

    def on_driver_response(self, secret: Secret, task: Task, payload: SecretPayload | None) -> None:
        """Record a secret driver's response. If `payload` is None, the task gets no secret."""
        self.pending_driver_requests -= 1
        if payload is None:
            return
        key = self._dependencies.register_driver_secret(
            task.id, ("secret", secret.id), reusable=payload.reusable
        )
        if key is not None:
            spec = replace(secret.spec, data=payload.data)
            self._secrets_and_configs[key] = AssignSecretOrConfig(
                replace(secret, id=key[1], spec=spec)
            )

    def _release_dependencies(self, user: str, keys: Sequence[SecretOrConfigKey]) -> bool:
        """Release the secrets and configs of a task or volume. Return True if any is now unused."""
        unused = self._dependencies.release(user, keys)
        self._secrets_and_configs.update(unused)
        return bool(unused)

    def build_message(self) -> Assignments:
        """Build the next message: COMPLETE for the first, INCREMENTAL for all later messages."""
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
