"""Records of the requests to services."""

from __future__ import annotations

from typing import Literal, TypeAlias

from msgspec import UNSET, UnsetType

from simswarm.swarm.base.trace.containers import ContainerRecord
from simswarm.swarm.base.trace.record import Seconds, TraceRecord

Via: TypeAlias = Literal["ingress", "host", "vip", "dnsrr"]
DependencyEffect: TypeAlias = Literal["exit", "unhealthy"]
Culprit: TypeAlias = Literal["entry_down", "target_down", "ended", "starting", "balancer"]
"""The causes of a failure that reports explain further; see `request.call` in the trace format."""


class FlowStateChanged(TraceRecord, frozen=True, kw_only=True, tag="traffic.state"):
    """An outage of a flow begins, reaches another pair of `caller` and `callee`, or ends.

    With `failing`, `message` is the error. With `ok`, no request has failed for 5 s, after `failed`
    of them within `duration`. `age` is the time since the change actually happened.
    """

    flow: str
    service: str
    state: Literal["failing", "ok"]
    message: str | None = None
    cause: str | UnsetType | None = UNSET
    caller: str | UnsetType | None = UNSET
    callee: str | UnsetType | None = UNSET
    callee_down: bool | None = None
    culprit: Culprit | UnsetType | None = UNSET
    failed: int | None = None
    duration: Seconds | None = None
    age: Seconds


class BalancerChanged(TraceRecord, frozen=True, kw_only=True, tag="traffic.balancer"):
    """The flow's load balancer removed this node, or added it again."""

    flow: str
    action: Literal["drop", "restore"]


class ResponseReceived(TraceRecord, frozen=True, kw_only=True, tag="traffic.response"):
    """The request of a `request` event to this node's `port` has ended.

    It came from the node `source`, was routed to `address` on the node `target`, and was accepted
    by the task `answerer`. If the task `caller` on this node has sent it, it went to `port` (null
    for a ping) of the DNS name or address `name`. If a flow's proxy has forwarded it, the task
    `backend` on `backend_node` has responded.
    """

    port: int | None
    caller: str | None
    name: str | None
    service: str | None
    answerer: str | None
    source: str | None
    address: str | None
    target: str | None
    error: str | None
    cause: str | None
    duration: Seconds
    backend: str | None = None
    backend_node: str | None = None


class RequestRecord(TraceRecord, frozen=True, kw_only=True):
    """A record about a request of a flow, with the route of its last attempt."""

    request: int
    flow: str
    service: str
    via: Via
    name: str | None
    balancer: str | None
    address: str | None
    target: str | None
    age: Seconds
    error: str | None


class RequestFailed(RequestRecord, frozen=True, kw_only=True, tag="request.failed"):
    """The request with this number, which entered at this node, has failed.

    The route of its last attempt has the DNS `name`, the key of the load `balancer`, the task's
    `address` and its node, and the `age` of a persistent connection. The failure began between the
    services `caller` (null: the client) and `callee`; `callee_down` is true if no task of `callee`
    could get requests. Behind a proxy, `service` is the one to which the proxy sent the request.
    """

    cause: str | None
    caller: str | None
    callee: str | None
    callee_down: bool
    culprit: Culprit | None
    duration: Seconds
    attempts: int


class RequestServed(RequestRecord, frozen=True, kw_only=True, tag="request.served"):
    """Only while `explain` repeats a run: the explained request has succeeded."""

    duration: Seconds
    attempts: int


class CallTraced(TraceRecord, frozen=True, kw_only=True, tag="request.call"):
    """Only while `explain` repeats a run: an attempt of its request (`depth` 0), or a call.

    `answerer` is the task that responded. `culprit` is set if the `cause` is that this node or the
    `target` has no power, that the task's container has ended or is still starting, or that the
    flow's load balancer has dropped all nodes.
    """

    request: int
    depth: int
    caller: str | None
    callee: str | None
    name: str | None
    balancer: str | None
    address: str | None
    target: str | None
    age: Seconds
    error: str | None
    answerer: str | None
    cause: str | None
    sent: Seconds
    duration: Seconds
    culprit: Culprit | None


class DependencyFailed(ContainerRecord, frozen=True, kw_only=True, tag="application.needs"):
    """A container's dependency `name` didn't respond: it will exit, or fails a health check."""

    name: str
    effect: DependencyEffect
    error: str


class HealthCheckStarved(ContainerRecord, frozen=True, kw_only=True, tag="application.overloaded"):
    """A health check timed out in its container's queue, in which `queued` requests wait."""

    timeout: Seconds
    queued: int


class ConnectionBroke(TraceRecord, frozen=True, kw_only=True, tag="connection.broken"):
    """A client found its persistent connection through this node broken."""

    service: str
    address: str | None
    target: str | None
    cause: str
