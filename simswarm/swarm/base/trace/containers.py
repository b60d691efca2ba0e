"""Records of the container engines, and of the machines' memory."""

from __future__ import annotations

from typing import Literal, TypeAlias, TypedDict

from msgspec import UNSET, UnsetType

from simswarm.swarm.base.trace.record import Bytes, TraceRecord

ContainerAction: TypeAlias = Literal["create", "start", "die", "stop", "kill", "remove"]


class ContainerFields(TypedDict):
    """The arguments of `ContainerRecord`."""

    task: str
    service: str
    slot: int | None
    image: str


class ContainerRecord(TraceRecord, frozen=True, kw_only=True):
    """A record about the container of a task."""

    task: str
    service: str
    slot: int | None
    image: str


class ContainerChanged(ContainerRecord, frozen=True, kw_only=True, tag="engine.container"):
    """The engine acts on a container; `exit_code` is set with `die`.

    With `start`, `healthy` is null without a health check, and else false; `listening` is false;
    `digest` is present if the image's tag no longer refers to its original image. A container that
    a crash kills dies with code 255, right after `process.crash`.
    """

    action: ContainerAction
    exit_code: int | None
    healthy: bool | UnsetType | None = UNSET
    listening: bool | None = None
    digest: str | None = None


class MemoryUsageChanged(TraceRecord, frozen=True, kw_only=True, tag="memory.usage"):
    """The memory in use changes, and from now on grows by `growth` per second.

    This is recorded only for machines on which declared memory is used.
    """

    used: Bytes
    growth: Bytes
    total: Bytes


class ContainerOutOfMemory(ContainerRecord, frozen=True, kw_only=True, tag="memory.kill"):
    """The kernel kills a container that needs `used` bytes; `die` follows.

    `limit` is the container's own, or the memory of the `node`. In that case, `neighbours` are the
    other containers, each `NAME=BYTES`, and `other` is the usage outside containers.
    """

    cause: Literal["limit", "node"]
    used: Bytes
    limit: Bytes
    neighbours: tuple[str, ...] | None = None
    other: Bytes | None = None


class NetworkCopyChanged(TraceRecord, frozen=True, kw_only=True, tag="engine.network"):
    """The node creates or destroys its own copy of a network of the swarm."""

    network: str
    id: str
    action: Literal["create", "destroy"]


class HealthChanged(ContainerRecord, frozen=True, kw_only=True, tag="engine.health"):
    """A container became healthy or unhealthy."""

    healthy: bool


class ListeningChanged(ContainerRecord, frozen=True, kw_only=True, tag="engine.listen"):
    """A running container started accepting connections, or stopped after SIGTERM."""

    listening: bool
