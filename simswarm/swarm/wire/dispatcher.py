"""Messages between agents and the dispatcher: sessions, heartbeats, assignments, task status.

The agent opens a session; all later messages contain its id. An agent may talk to any manager,
which forwards the messages to the leader (`forwarding`).

Source: swarmkit api/dispatcher.proto.

Messages about container logs are defined in `logs.py`.
"""

from __future__ import annotations

from enum import IntEnum

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.objects import (
    Config,
    NetworkKey,
    Node,
    NodeDescription,
    Secret,
    Task,
    TaskStatus,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind
from simswarm.swarm.wire.logs import PublishLogs, Subscription, Unsubscribe


class AgentMessage(Value, frozen=True):
    """Base class of messages from an agent to the dispatcher, with its node and session ids."""

    node_id: str
    session_id: str


class OpenSession(AgentMessage, frozen=True, tag=80):
    """Register an agent, or reconnect it if it still has a session id."""

    description: NodeDescription


class SessionMessage(Value, frozen=True, tag=81):
    """The dispatcher's response to `OpenSession`, with the session id and manager list.

    The dispatcher sends it again whenever its content changes.
    """

    session_id: str
    node: Node
    managers: tuple[tuple[Address, int], ...]
    """The address and weight of every Raft member."""
    trust: bytes = b""
    """The trusted roots, in PEM."""
    network_keys: tuple[NetworkKey, ...] = ()


class Heartbeat(AgentMessage, frozen=True, tag=82):
    """Tell the dispatcher that the agent is alive."""


class HeartbeatReply(Value, frozen=True, tag=83):
    """The response to a heartbeat, with the time until the next one is due."""

    session_id: str
    period: Duration


class OpenAssignments(AgentMessage, frozen=True, tag=84):
    """An agent's subscription to its node's task assignments: the full set, then updates."""


class AssignmentsKind(IntEnum):
    """The type of an assignments message: a complete set, or an incremental update."""

    COMPLETE = 0
    INCREMENTAL = 1


class AssignTask(Value, frozen=True, tag=1):
    """An assignment change that adds a task to a node, or updates the task."""

    task: Task


class RemoveTask(Value, frozen=True, tag=2):
    """An assignment change that removes a task from a node."""

    task_id: str


class AssignSecretOrConfig(Value, frozen=True, tag=3):
    """An assignment change that delivers a secret or config needed by a node's tasks."""

    item: Secret | Config


class ReleaseSecretOrConfig(Value, frozen=True, tag=4):
    """An assignment change that removes a secret or config that a node no longer needs."""

    kind: SecretOrConfigKind
    id: str


class AssignVolume(Value, frozen=True, tag=5):
    """An assignment change that tells a node to mount a cluster volume published to it."""

    id: str
    plugin: str
    volume: str
    """The plugin's id for the volume."""


class ReleaseVolume(Value, frozen=True, tag=6):
    """An instruction to unmount a cluster volume, even if the node has no record of the volume."""

    id: str
    plugin: str
    volume: str


AssignmentChange = (
    AssignTask
    | RemoveTask
    | AssignSecretOrConfig
    | ReleaseSecretOrConfig
    | AssignVolume
    | ReleaseVolume
)


class Assignments(Value, frozen=True, tag=85):
    """A complete or incremental set of assignments, sent by the dispatcher to an agent.

    In an incremental update, `applies_to` equals `results_in` of the previous message. In a
    complete set, it is empty.
    """

    session_id: str
    kind: AssignmentsKind
    applies_to: str
    results_in: str
    changes: tuple[AssignmentChange, ...]


class UpdateTaskStatus(AgentMessage, frozen=True, tag=86):
    """An agent's report of task statuses, as (task id, status) pairs.

    The response repeats the request number `request`.
    """

    request: int
    updates: tuple[tuple[str, TaskStatus], ...]


class TaskStatusAccepted(Value, frozen=True, tag=87):
    """The dispatcher's acknowledgement of an `UpdateTaskStatus` message."""

    session_id: str
    request: int


class VolumesReleased(AgentMessage, frozen=True, tag=89):
    """The node has unmounted these cluster volumes.

    This isn't acknowledged: if it is lost, the dispatcher asks again in the node's next session.
    """

    volumes: tuple[str, ...]


class SessionRefused(Value, frozen=True, tag=88):
    """The session has ended, or could not be opened: the agent must open a new one.

    `request` is the number of the refused request, or 0. Codes and texts: `not found` node not
    registered; `invalid argument` session invalid; `unavailable` no leader, or rate limit;
    `permission denied`; `aborted`.
    """

    session_id: str
    code: str
    message: str
    request: int = 0


FromAgent = (
    OpenSession | Heartbeat | OpenAssignments | UpdateTaskStatus | VolumesReleased | PublishLogs
)
ToAgent = (
    SessionMessage
    | HeartbeatReply
    | Assignments
    | TaskStatusAccepted
    | SessionRefused
    | Subscription
    | Unsubscribe
)
