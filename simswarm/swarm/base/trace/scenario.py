"""Records of a scenario's events, requests and verdicts."""

from __future__ import annotations

from typing import ClassVar, Literal, TypeAlias

from msgspec import UNSET, UnsetType

from simswarm.swarm.base.trace.committed import AvailabilityName, TaskStateName
from simswarm.swarm.base.trace.record import Seconds, TraceRecord

Verdict: TypeAlias = Literal["pass", "fail", "undecided"]
PatchStepName: TypeAlias = Literal[
    "drain", "shutdown", "off", "back", "done", "skipped", "stopped", "complete"
]


class SwarmFormed(TraceRecord, frozen=True, kw_only=True, tag="swarm.up"):
    """Every node has joined and is ready; t = 0, unless `swarm.converged` follows."""

    leader: str
    term: int


class SwarmConverged(TraceRecord, frozen=True, kw_only=True, tag="swarm.converged"):
    """The time is 0 with `begin: converged`; `tasks` has `SERVICE=COUNT` for each service."""

    leader: str
    tasks: tuple[str, ...]
    jobs: tuple[str, ...]


class PatchAdvanced(TraceRecord, frozen=True, kw_only=True, tag="patch.step"):
    """A `patch` takes a step at this node; `complete` has no node.

    `shutdown` has `down`, `back` has `availability`, and `skipped` and `stopped` have a `message`.
    """

    event: str | None
    step: PatchStepName
    down: Seconds | None = None
    availability: AvailabilityName | None = None
    message: str | None = None


class CallEnded(TraceRecord, frozen=True, kw_only=True, tag="call"):
    """A client's request ended or timed out; `error` is null if it succeeded."""

    client: str
    event: str | None
    method: str
    target: str
    result: str
    error: str | None
    duration: Seconds


class ClientAnswered(TraceRecord, frozen=True, kw_only=True, tag="client.answer"):
    """In hunts of Raft alone: a member has responded to a client's read or write."""

    is_full_only: ClassVar[bool] = True
    client: int
    request: str
    output: str


class OperatorRequested(TraceRecord, frozen=True, kw_only=True, tag="operator.request"):
    """In hunts of Raft alone: the operator sends a request."""

    is_full_only: ClassVar[bool] = True
    request: str


class EventFired(TraceRecord, frozen=True, kw_only=True, tag="event"):
    """An event of the scenario fired, or was `undone` after its `for`.

    `remark` is set if it had less effect than asked. Only a `container` event has a `service`.
    """

    id: str | None
    action: str
    targets: tuple[str, ...]
    text: str
    remark: str | UnsetType | None = UNSET
    undone: bool = False
    service: str | None = None


class UpdateStuck(TraceRecord, frozen=True, kw_only=True, tag="update.stuck"):
    """A simulated update waits for a task that ended before it ran, which no node reports.

    `assigned` is the task's node, and `state` its last state.
    """

    task: str
    service: str
    slot: int | None
    assigned: str | None
    state: TaskStateName


class DesiredCountChanged(TraceRecord, frozen=True, kw_only=True, tag="service.desired"):
    """A global service is created, or the number of its eligible nodes changes.

    `desired` is that number, or 1 if there is no such node.
    """

    service: str
    desired: int


class ExpectationDecided(TraceRecord, frozen=True, kw_only=True, tag="expect"):
    """An expectation was decided."""

    name: str
    verdict: Verdict
    message: str


class InvariantFailed(TraceRecord, frozen=True, kw_only=True, tag="invariant"):
    """An invariant was violated."""

    name: str
    verdict: Literal["fail"]
    message: str
