"""Requests, their routes and their outcomes, in simulated and in live runs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple, Protocol, TypeAlias

from simswarm.swarm.base.time import Duration, Instant

Via: TypeAlias = Literal["ingress", "host", "vip", "dnsrr"]
BY_PORT: tuple[Via, ...] = ("ingress", "host")
"""The ways over a published port; they have the names of the ports' modes."""
ANSWER_SIZE = 4096
"""The size of an answer in bytes, unless a flow gives another."""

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
    *(REFUSED, RESET, TIMED_OUT, NO_ROUTE, UNKNOWN_HOST, SERVER_ERROR),
    *(NO_ENTRY, NO_MATCH, NO_NETWORK),
)
"""The errors with which a request can fail; conditions may name only these."""


class Request(NamedTuple):
    """A request of a flow."""

    service: str
    """The service that the client connects to; for `vip` and `dnsrr` any name of it."""
    via: Via
    port: int
    """A published port, 0 if there is none; for `vip` and `dnsrr` the containers' port."""
    networks: tuple[str, ...]
    """The ids of the networks that the service has in common with the client."""
    nodes: Sequence[str] | None
    """The nodes where it may enter; None: any."""
    upstream: str = ""
    """If `service` is a proxy: the name or selector to which it passes the request on."""
    is_traced: bool = False
    """True if its outcome must have all calls that it caused."""

    @property
    def dns_name(self) -> str:
        """The name that the client looks up, for `vip` and `dnsrr`."""
        is_plain = self.via == "vip" or self.service.startswith("tasks.")
        return self.service if is_plain else f"tasks.{self.service}"


class Route(NamedTuple):
    """The table entries that a node has chosen for a connection; empty from the first that it
    lacked."""

    name: str = ""
    """The name that was looked up in DNS."""
    balancer: str = ""
    """The key of the load balancer: a virtual IP, or `port 8080`."""
    network: str = ""
    address: str = ""
    node: str = ""
    """The node that has this address, according to the peer table."""


class Outcome(NamedTuple):
    """The outcome of a request or of a call. `error` is empty if it succeeded."""

    entry: str = ""
    """The node where it entered, or the caller's."""
    route: Route = Route()
    error: str = ""
    latency: Duration = 0
    cause: str = ""
    """The reason for the error; empty if that is the last of `calls`, or isn't known."""
    age: Duration = 0
    """The age of its connection when it was sent; 0 for a new one."""
    caller: str = ""
    """The service that sent it; empty for the client of a flow."""
    callee: str = ""
    """The service that it was sent to."""
    task: str = ""
    """The task that accepted it, such as `web.2`."""
    is_callee_down: bool = False
    """True if it failed while no container of `callee` answered."""
    sent: Instant = 0
    stuck_since: Instant = 0
    """The time at which it met `cause`. Both are in the kernel's time, and 0 in live runs."""
    calls: tuple[Outcome, ...] = ()
    """The calls that the task made for it: all if it is traced, otherwise the last."""

    @property
    def origin_of_error(self) -> Outcome:
        """The call, at any depth, with which the failure began."""
        outcome = self
        while not outcome.cause and outcome.calls and outcome.calls[-1].error:
            outcome = outcome.calls[-1]
        return outcome


class Break(NamedTuple):
    """A kept connection that its client has found broken."""

    service: str
    entry: str
    route: Route
    cause: str


class Client(Protocol):
    """Sends the requests of one flow."""

    def send(self, request: Request, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request; `on_outcome` is called once, now or later."""
        ...

    def expect(self, request: Request) -> None:
        """Let the load balancer in front begin to check the nodes for requests like this one."""
        ...

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""
        ...

    def misjudged_node(self, request: Request) -> str:
        """Return a node that the load balancer has yet to drop or take back; empty if none."""
        ...
