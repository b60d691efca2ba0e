"""The simulated client of a traffic flow: it picks an entry node and sends requests to it.

A client with persistent connections has one for each service and entry node. If a connection has
been reset before a request is sent, the client opens a new one, as HTTP clients do.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.exchange import (
    ConnectionPool,
    Exchange,
    RequestContext,
    RequestSpec,
)
from simswarm.worlds.sim.traffic.requests import (
    ALL_DROPPED,
    BY_PORT,
    NO_ENTRY,
    Request,
    RequestOutcome,
    Route,
)
from simswarm.worlds.sim.traffic.routing import Destination, Name, PublishedPort
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.traffic.tcp import get_routing_tables


@dataclass(slots=True, eq=False, repr=False)
class SimulatedClient:
    """The simulated client that sends the requests of one traffic flow."""

    servers: Servers
    entropy: Entropy
    timeout: Duration
    size: int
    """The size of a response in bytes."""
    pool: ConnectionPool | None
    """The pool of persistent connections, or None if each request opens a new connection."""
    reached: set[str]
    """Collects the names of the services that the client's requests were sent to."""
    balancer: Balancer | None = None
    """The external load balancer, or None if the client picks a live node directly."""

    def send(self, request: Request, on_outcome: Callable[[RequestOutcome], None]) -> None:
        """Send a request, and report its outcome."""
        self._drop_connections_of_lost_nodes()
        self.expect(request)
        report = partial(self._report_outcome, on_outcome)
        entry = self._choose_live_node(request) if self.balancer is None else self.balancer.choose()
        if not entry:
            report(self._build_no_entry_outcome(request))
            return
        spec = RequestSpec(
            entry,
            _build_destination(request),
            self.timeout,
            RequestContext(request.is_traced, self.reached),
            pool=self.pool,
            size=self.size,
            upstream=request.upstream,
            port=None if request.via in BY_PORT else request.port,
        )
        Exchange(self.servers, spec, self.entropy, report).start()

    def expect(self, request: Request) -> None:
        """Register the request's possible entry nodes with the external load balancer."""
        if self.balancer is not None:
            self.balancer.add(self.servers.world.hosts if request.nodes is None else request.nodes)

    def find_stale_backend(self, request: Request) -> str:
        """Return a node whose health in the load balancer is out of date, or an empty string."""
        if self.balancer is None:
            return ""
        port = PublishedPort(request.service, request.via, request.port)
        return self.balancer.find_stale_backend(lambda node: self.servers.accepts(node, port))

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""
        spec = RequestSpec(
            node, _build_destination(request), timeout, RequestContext(), is_handshake_only=True
        )
        Exchange(
            self.servers, spec, self.entropy, lambda outcome: on_result(not outcome.error)
        ).start()

    def _report_outcome(
        self, on_outcome: Callable[[RequestOutcome], None], outcome: RequestOutcome
    ) -> None:
        # The calls are left out, because a traced request keeps more of them.
        self.servers.world.add_step(outcome.entry, outcome.build_step(with_calls=False))
        on_outcome(outcome)

    def _choose_live_node(self, request: Request) -> str:
        """Return a random live entry node for the request, or an empty string if there is none."""
        hosts = self.servers.world.hosts
        names = list(hosts if request.nodes is None else request.nodes)
        needs_network = request.nodes is None and request.via not in BY_PORT
        while names:
            host = hosts[names.pop(self.entropy.integer(0, len(names) - 1))]
            tables = get_routing_tables(host)
            if tables is None or host.frozen:
                continue
            if not needs_network or any(map(tables.is_attached_to, request.networks)):
                return host.name
        return ""

    def _build_no_entry_outcome(self, request: Request) -> RequestOutcome:
        callee = self.servers.get_service_name(_build_destination(request))
        return RequestOutcome(
            error=NO_ENTRY,
            cause=NO_ENTRY if self.balancer is None else ALL_DROPPED,
            culprit=None if self.balancer is None else "balancer",
            callee=callee,
            is_callee_down=self.servers.is_down(callee, Route()),
            sent=self.servers.world.now,
        )

    def _drop_connections_of_lost_nodes(self) -> None:
        """Drop the persistent connections through entry nodes that have gone down."""
        if self.pool is None or self.balancer is not None:
            return
        for key, connection in list(self.pool.open.items()):
            _, entry = key
            if self.servers.get_forwarding_tables(entry) is not connection.path.tables:
                self.pool.drop(key, connection, f"{entry} went down")


def _build_destination(request: Request) -> Destination:
    if request.via in BY_PORT:
        return PublishedPort(request.service, request.via, request.port)
    return Name(request.dns_name, request.networks)
