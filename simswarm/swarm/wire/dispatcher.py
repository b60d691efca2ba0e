"""Messages between agents and the dispatcher: sessions, heartbeats, assignments, task status.

The agent opens a session; all later messages contain its id. An agent may talk to any manager,
which forwards the messages to the leader (`forwarding`).

Source: swarmkit api/dispatcher.proto. Not here: the messages about logs (`logs.py`).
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
    """The first fields of an agent's messages: its node and its session."""

    node_id: str
    session_id: str


class OpenSession(AgentMessage, frozen=True, tag=80):
    """Register an agent, or reconnect it if it still has a session id."""

    description: NodeDescription


class SessionMessage(Value, frozen=True, tag=81):
    """The first answer to `OpenSession`; sent again whenever its content changes."""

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
    """The time until the next heartbeat is due."""

    session_id: str
    period: Duration


class OpenAssignments(AgentMessage, frozen=True, tag=84):
    """Ask for the complete set of the node's tasks, and for all later changes."""


class AssignmentsKind(IntEnum):
    """The effect of a message: it replaces the set of assignments, or changes it."""

    COMPLETE = 0
    INCREMENTAL = 1


class AssignTask(Value, frozen=True, tag=1):
    """Assign this task to the node, or update it there."""

    task: Task


class RemoveTask(Value, frozen=True, tag=2):
    """The task is no longer assigned to the node."""

    task_id: str


class AssignSecretOrConfig(Value, frozen=True, tag=3):
    """A secret or config that tasks of this node need."""

    item: Secret | Config


class ReleaseSecretOrConfig(Value, frozen=True, tag=4):
    """No live task of the node needs this secret or config any more."""

    kind: SecretOrConfigKind
    id: str


class AssignVolume(Value, frozen=True, tag=5):
    """A cluster volume was published to the node, which must now mount it for containers."""

    id: str
    plugin: str
    volume: str
    """The plugin's id for the volume."""


class ReleaseVolume(Value, frozen=True, tag=6):
    """The node must unmount this cluster volume, even if it doesn't know it."""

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
    """Task assignments. `applies_to` is the previous message's `results_in`, or "" if complete."""

    session_id: str
    kind: AssignmentsKind
    applies_to: str
    results_in: str
    changes: tuple[AssignmentChange, ...]


class UpdateTaskStatus(AgentMessage, frozen=True, tag=86):
    """Report task states as (task id, status) pairs. The answer contains the same `request`."""

    request: int
    updates: tuple[tuple[str, TaskStatus], ...]


class TaskStatusAccepted(Value, frozen=True, tag=87):
    """The status update with this number was accepted."""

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
