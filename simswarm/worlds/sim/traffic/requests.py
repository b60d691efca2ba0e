"""Requests, their routes and their outcomes, in simulated and in live runs."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, NamedTuple, Protocol, TypeAlias

from simswarm.swarm.base.time import Duration

Via: TypeAlias = Literal["ingress", "host", "vip", "dnsrr"]
BY_PORT: tuple[Via, ...] = ("ingress", "host")
"""The ways over a published port; they have the names of the ports' modes."""

REFUSED = "connection refused"
RESET = "connection reset"
TIMED_OUT = "timed out"
NO_ROUTE = "no route to host"
UNKNOWN_HOST = "unknown host"
NO_ENTRY = "no node is up where the request could enter"


class Request(NamedTuple):
    """A request to a service."""

    service: str
    via: Via
    port: int
    """A published port, 0 if there is none; for `vip` and `dnsrr` the containers' port."""
    networks: tuple[str, ...]
    """The ids of the networks that the service has in common with the client."""
    nodes: Sequence[str] | None
    """The nodes where it may enter; None: any."""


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
    """The outcome of a request. `error` is empty if it succeeded."""

    entry: str = ""
    """The node where the request entered."""
    route: Route = Route()
    error: str = ""
    latency: Duration = 0
    cause: str = ""
    """The reason for the error, if the trace doesn't show it otherwise."""
    age: Duration = 0
    """The time since its connection was opened; 0 for a new one."""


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
