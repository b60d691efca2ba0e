"""Records of what agents, managers and the certificate authority do on a node."""

from __future__ import annotations

from typing import Literal, TypeAlias

from simswarm.swarm.base.trace.committed import NodeRoleName
from simswarm.swarm.base.trace.record import TraceRecord

VolumeOperation: TypeAlias = Literal["create", "delete", "publish", "unpublish", "mount", "unmount"]
"""Operations of a CSI plugin. `publish` attaches a volume to a node, `mount` mounts it there."""


class NodeStopping(TraceRecord, frozen=True, kw_only=True, tag="node.stopping"):
    """A node with this many containers begins a graceful shutdown; `process.crash` follows."""

    containers: int


class NodeLeft(TraceRecord, frozen=True, kw_only=True, tag="node.left"):
    """A node has left its swarm and deleted its data; its node object stays."""


class ManagerSwitched(TraceRecord, frozen=True, kw_only=True, tag="node.manager"):
    """A running node was promoted, demoted, or removed from the Raft group.

    With `start`, `members` lists the existing members.
    """

    action: Literal["start", "stop"]
    raft_id: int | None
    members: tuple[str, ...] | None = None


class SessionChanged(TraceRecord, frozen=True, kw_only=True, tag="agent.session"):
    """An agent's session with a manager opens or closes, with the reason."""

    manager: str
    to: Literal["open", "closed"]
    message: str


class SecretDelivered(TraceRecord, frozen=True, kw_only=True, tag="secret.delivered"):
    """A node received a secret for a task of this service (empty: for a cluster volume).

    `sha256` is the beginning of its payload's digest.
    """

    secret: str
    service: str
    sha256: str


class SecretRemoved(TraceRecord, frozen=True, kw_only=True, tag="secret.removed"):
    """A node was instructed to delete a secret."""

    secret: str
    service: str
    sha256: str


class ConfigDelivered(TraceRecord, frozen=True, kw_only=True, tag="config.delivered"):
    """Like `secret.delivered`, for a config."""

    config: str
    service: str
    sha256: str


class ConfigRemoved(TraceRecord, frozen=True, kw_only=True, tag="config.removed"):
    """A node was instructed to delete a config."""

    config: str
    service: str
    sha256: str


class SecretDriverAsked(TraceRecord, frozen=True, kw_only=True, tag="secret.driver"):
    """The leader asked a secret's driver to provide it for a task; `message` is any error."""

    secret: str
    driver: str
    service: str
    message: str


class VolumePluginAsked(TraceRecord, frozen=True, kw_only=True, tag="volume.plugin"):
    """A volume plugin was asked to act on a cluster volume; `message` is any error.

    A node asks to mount or unmount it. The leader asks for the rest, for the node `subject`.
    """

    volume: str
    plugin: str
    action: VolumeOperation
    subject: str | None
    message: str


class NodeChosen(TraceRecord, frozen=True, kw_only=True, tag="scheduler.choice"):
    """The scheduler chose the node `subject` for a task, after applying these `filters`.

    `message` gives the reason. The choice takes effect only if `task.state` follows. With the
    strategy `spread`, it is recorded only in swarms of up to 20 nodes.
    """

    task: str
    subject: str
    filters: tuple[str, ...]
    message: str


class TasksDispatched(TraceRecord, frozen=True, kw_only=True, tag="dispatcher.sent"):
    """The leader sent these tasks, which are in the state assigned, to their node."""

    tasks: tuple[str, ...]


class TasksAccepted(TraceRecord, frozen=True, kw_only=True, tag="worker.accepted"):
    """A node received these new tasks, and stored them."""

    tasks: tuple[str, ...]


class TasksNotStored(TraceRecord, frozen=True, kw_only=True, tag="worker.unstored"):
    """A node's full disk can't store these new tasks, so it reports no state after accepted."""

    tasks: tuple[str, ...]


class PullRequested(TraceRecord, frozen=True, kw_only=True, tag="worker.pull"):
    """A node asked its engine to pull the image of a task."""

    task: str
    image: str


class TaskUnbound(TraceRecord, frozen=True, kw_only=True, tag="task.unbound"):
    """An update interrupted the wait for a task's health check.

    The task is running, but not in its service's DNS records and load balancer.
    """

    task: str
    service: str
    slot: int


class TaskAwaitsVolumes(TraceRecord, frozen=True, kw_only=True, tag="task.awaits"):
    """A task that is being prepared waits for these cluster volumes (`a,b`); empty at the end."""

    task: str
    service: str
    slot: int
    volumes: str


class TaskDataOpened(TraceRecord, frozen=True, kw_only=True, tag="task.data"):
    """A container has started with data that a task on another node doesn't have.

    These are named volumes of the local driver, directories (writable bind mounts), the targets of
    volumes without a name, and the program's data directories that are on no mount.
    """

    task: str
    service: str
    slot: int | None
    volumes: tuple[str, ...]
    folders: tuple[str, ...]
    unnamed: tuple[str, ...]
    unmounted: tuple[str, ...]


class DataConflicted(TraceRecord, frozen=True, kw_only=True, tag="data.conflict"):
    """A server has started in a data directory that the server of the task `other` is using."""

    task: str
    service: str
    other: str
    message: str


class VolumeExisted(TraceRecord, frozen=True, kw_only=True, tag="volume.existing"):
    """The node already had this volume when the scenario started."""

    volume: str


class JoinRefused(TraceRecord, frozen=True, kw_only=True, tag="node.join"):
    """This node's request to join was refused."""

    result: Literal["refused"]
    message: str


class CertificateExpired(TraceRecord, frozen=True, kw_only=True, tag="node.certificate"):
    """This node's certificate can no longer be used."""

    action: Literal["expired"]
    message: str


class CertificateRenewed(TraceRecord, frozen=True, kw_only=True, tag="node.renewed"):
    """This node has begun to use a new certificate, which states this role."""

    role: NodeRoleName


class NodeFailed(TraceRecord, frozen=True, kw_only=True, tag="node.failed"):
    """The engine can't read the swarm's files; the node is inactive until it leaves and joins."""

    message: str


class NodeLocked(TraceRecord, frozen=True, kw_only=True, tag="node.locked"):
    """This manager needs the unlock key."""

    message: str


class RootRotating(TraceRecord, frozen=True, kw_only=True, tag="ca.rotation"):
    """The root CA is being rotated; `left` nodes still have a certificate of the old one."""

    left: int


class SignerFailed(TraceRecord, frozen=True, kw_only=True, tag="ca.signer"):
    """An external CA failed to issue a certificate."""

    message: str


class SigningDelayed(TraceRecord, frozen=True, kw_only=True, tag="ca.waits"):
    """No CA can sign now; requests are retried after 10 s."""

    message: str


class TokenRefused(TraceRecord, frozen=True, kw_only=True, tag="ca.refused"):
    """A machine asked to join without a valid token."""

    source: str
    message: str


class MessageMalformed(TraceRecord, frozen=True, kw_only=True, tag="net.malformed"):
    """A malformed message was dropped. In a simulated run that is a bug, and ends the run."""

    source: str
    message: str


class MessageRefused(TraceRecord, frozen=True, kw_only=True, tag="net.refused"):
    """A message was dropped because its sender is not authorized to send it."""

    source: str
    message: str
