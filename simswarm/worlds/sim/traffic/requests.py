"""Requests, their routes and their outcomes, in simulated and in live runs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from msgspec.structs import astuple

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.traffic import Culprit, Via
from simswarm.swarm.base.values import Value

BY_PORT: tuple[Via, ...] = ("ingress", "host")
"""The `Via` values that use a published port; they are named after the publish modes."""
RESPONSE_SIZE = 4096
"""The default size of a response, in bytes."""

REFUSED = "connection refused"
RESET = "connection reset"
TIMED_OUT = "timed out"
NO_ROUTE = "no route to host"
UNKNOWN_HOST = "unknown host"
SERVER_ERROR = "server error"
NO_ENTRY = "no node is up where the request could enter"
NO_MATCH = "no service matches the selector"
NO_NETWORK = "client and service have no network in common"
ALL_DROPPED = "the load balancer has dropped all nodes"
"""A cause of `NO_ENTRY`."""
ERRORS = (
    REFUSED, RESET, TIMED_OUT, NO_ROUTE, UNKNOWN_HOST, SERVER_ERROR,
    NO_ENTRY, NO_MATCH, NO_NETWORK,
)  # fmt: skip
"""The errors with which a request can fail; conditions may name only these."""


class Request(Value, frozen=True):
    """A request that the client of a traffic flow sends."""

    service: str
    """The service that the client connects to; for `vip` and `dnsrr` any name of it."""
    via: Via
    """The way in which the client reaches the service: by a published port, or by a DNS name."""
    port: int
    """A published port, 0 if there is none; for `vip` and `dnsrr` the containers' port."""
    networks: tuple[str, ...]
    """The ids of the networks that the service has in common with the client."""
    nodes: Sequence[str] | None
    """The allowed entry nodes, or None if any node is allowed."""
    upstream: str = ""
    """The name or selector to which the request is forwarded, if `service` is a proxy."""
    is_traced: bool = False
    """True if the outcome must include all downstream calls."""

    @property
    def dns_name(self) -> str:
        """The name that the client looks up, for `vip` and `dnsrr`."""
        is_plain = self.via == "vip" or self.service.startswith("tasks.")
        return self.service if is_plain else f"tasks.{self.service}"


class Route(Value, frozen=True):
    """The results of the table lookups with which a node routed a connection.

    If a lookup failed, its field and all later fields are empty.
    """

    name: str = ""
    """The name that was looked up in DNS."""
    balancer: str = ""
    """The key of the load balancer: a virtual IP, or `port 8080`."""
    network: str = ""
    address: str = ""
    node: str = ""
    """The node that has this address, according to the peer table."""


class RequestOutcome(Value, frozen=True):
    """The outcome of a request or of a call. `error` is empty if it succeeded."""

    entry: str = ""
    """The node where the request entered the swarm, or the calling task's node."""
    route: Route = Route()
    error: str = ""
    latency: Duration = 0
    cause: str = ""
    """The reason for the error; empty if it is unknown, or if the last of `calls` caused it."""
    age: Duration = 0
    """The age of the connection when the request was sent; 0 for a new connection."""
    caller: str = ""
    """The calling service; empty for the client of a traffic flow."""
    callee: str = ""
    """The service that the request was sent to."""
    task: str = ""
    """The task that accepted the request, such as `web.2`."""
    is_callee_down: bool = False
    """True if the request failed while `callee` had no container ready to serve it."""
    sent: Instant = 0
    stuck_since: Instant = 0
    """The time at which `cause` first occurred. Like `sent`, in kernel time; 0 in live runs."""
    calls: tuple[RequestOutcome, ...] = ()
    """The task's downstream calls: all if the request is traced, otherwise only the last."""
    culprit: Culprit | None = None
    """The kind of `cause`, if it is one that reports explain further."""
    image: str = ""
    """The image of `task`."""
    may_hide_cause: bool = False
    """True if a live run can't see whether `callee` failed, or a service that it calls."""

    def build_step(self, *, with_calls: bool) -> tuple[object, ...]:
        """Return the values for the execution digest. The omitted fields follow from them."""
        calls = [call.build_step(with_calls=True) for call in self.calls] if with_calls else []
        return (*astuple(self)[:-4], calls)

    @property
    def root_cause_outcome(self) -> RequestOutcome:
        """The outcome of the call, at any depth, that was the root cause of the failure."""
        outcome = self
        while not outcome.cause and outcome.calls and outcome.calls[-1].error:
            outcome = outcome.calls[-1]
        return outcome


class BrokenConnection(Value, frozen=True):
    """A report that a client's persistent connection has broken."""

    service: str
    entry: str
    route: Route
    cause: str


class Client(Protocol):
    """Sends the requests of one flow."""

    def send(self, request: Request, on_outcome: Callable[[RequestOutcome], None]) -> None:
        """Send a request; `on_outcome` is called once, now or later."""
        ...

    def expect(self, request: Request) -> None:
        """Register the request's possible entry nodes with the external load balancer."""
        ...

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""
        ...

    def find_stale_backend(self, request: Request) -> str:
        """Return a node whose health in the load balancer is out of date, or an empty string."""
        ...
