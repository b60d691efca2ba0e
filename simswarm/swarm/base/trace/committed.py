"""Records of the changes that the managers have committed. `index` is that of the log entry."""

from __future__ import annotations

from typing import Literal, TypeAlias

from msgspec import field

from simswarm.swarm.base.trace.record import TraceRecord

TaskStateName: TypeAlias = Literal[
    "new",
    "pending",
    "assigned",
    "accepted",
    "preparing",
    "ready",
    "starting",
    "running",
    "complete",
    "shutdown",
    "failed",
    "rejected",
    "remove",
    "orphaned",
]
NodeStateName: TypeAlias = Literal["unknown", "down", "ready", "disconnected"]
AvailabilityName: TypeAlias = Literal["active", "pause", "drain"]
NodeRoleName: TypeAlias = Literal["worker", "manager"]
ModeName: TypeAlias = Literal["replicated", "global", "replicated-job", "global-job"]
SpecAction: TypeAlias = Literal["create", "update", "remove", "rerun"]
UpdateStateName: TypeAlias = Literal[
    "unknown",
    "updating",
    "paused",
    "completed",
    "rollback_started",
    "rollback_paused",
    "rollback_completed",
]


class TaskRecord(TraceRecord, frozen=True, kw_only=True):
    """A record about a task. `slot` is null for global services; `assigned` is the task's node."""

    task: str
    service: str
    slot: int | None
    assigned: str | None


class TaskStateChanged(TaskRecord, frozen=True, kw_only=True, tag="task.state"):
    """A task is created, or its state or its desired state changes.

    `from` is null for a new task, and equals `to` if only the desired state changes. `slot` is null
    for global services, `assigned` is the task's node, and `iteration` is the run of a job.
    """

    image: str
    previous: TaskStateName | None = field(name="from")
    to: TaskStateName
    desired: TaskStateName
    message: str
    error: str
    exit_code: int | None
    iteration: int | None
    index: int


class AddressesAllocated(TraceRecord, frozen=True, kw_only=True, tag="allocator.addresses"):
    """A task with addresses, each `NETWORK=ADDRESS`, becomes pending; `task.state` follows."""

    task: str
    addresses: tuple[str, ...]
    index: int


class TaskMessageChanged(TaskRecord, frozen=True, kw_only=True, tag="task.message"):
    """Only a task's message or error changes, such as why a pending task can't be placed."""

    state: TaskStateName
    message: str
    error: str
    index: int


class TaskRemoved(TaskRecord, frozen=True, kw_only=True, tag="task.removed"):
    """A task object is deleted; `state` is its last state."""

    state: TaskStateName
    index: int


class NodeStateChanged(TraceRecord, frozen=True, kw_only=True, tag="node.state"):
    """A node is created (`from` is null), or its status changes.

    `id` tells apart the node objects of a machine that has joined again.
    """

    subject: str
    previous: NodeStateName | None = field(name="from")
    to: NodeStateName
    message: str
    id: str
    index: int


class NodeAvailabilityChanged(TraceRecord, frozen=True, kw_only=True, tag="node.availability"):
    """A node is created, or its availability changes."""

    subject: str
    previous: AvailabilityName | None = field(name="from")
    to: AvailabilityName
    message: str
    id: str
    index: int


class NodeRoleChanged(TraceRecord, frozen=True, kw_only=True, tag="node.role"):
    """A node is created, or its role changes."""

    subject: str
    previous: NodeRoleName | None = field(name="from")
    to: NodeRoleName
    message: str
    id: str
    index: int


class NodeRemoved(TraceRecord, frozen=True, kw_only=True, tag="node.removed"):
    """A node object is deleted."""

    subject: str
    id: str
    index: int


class ServiceSpecChanged(TraceRecord, frozen=True, kw_only=True, tag="service.spec"):
    """A service is created, updated (any part of its spec) or removed.

    With `rerun`, an update runs a job again without changing its spec. `replicas` is null for
    global services; `iteration` numbers the runs of a job.
    """

    service: str
    action: SpecAction
    mode: ModeName
    replicas: int | None
    image: str
    iteration: int | None
    index: int


class UpdateStateChanged(TraceRecord, frozen=True, kw_only=True, tag="service.update"):
    """A service's update state changes; it is null where there is none."""

    service: str
    previous: UpdateStateName | None = field(name="from")
    to: UpdateStateName | None
    message: str
    index: int


NodeObjectRecord: TypeAlias = (
    NodeStateChanged | NodeAvailabilityChanged | NodeRoleChanged | NodeRemoved
)
CommittedRecord: TypeAlias = (
    TaskStateChanged
    | AddressesAllocated
    | TaskMessageChanged
    | TaskRemoved
    | NodeObjectRecord
    | ServiceSpecChanged
    | UpdateStateChanged
)
