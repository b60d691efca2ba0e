"""The client of a flow in a simulated run: it finds an entry node, and starts an exchange there.

A client that keeps connections has one for each service and entry node. If it finds one reset
before it has sent a request, it opens a new one, as HTTP clients do.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.exchange import Exchange, KeptConnections, Order, Origin
from simswarm.worlds.sim.traffic.requests import (
    ALL_DROPPED,
    BY_PORT,
    NO_ENTRY,
    Outcome,
    Request,
    Route,
)
from simswarm.worlds.sim.traffic.routing import Destination, Name, PublishedPort
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.traffic.tcp import tables_of


@dataclass(slots=True, eq=False, repr=False)
class SimulatedClient:
    """The client of one flow."""

    servers: Servers
    entropy: Entropy
    timeout: Duration
    size: int
    """The size of an answer in bytes."""
    kept: KeptConnections | None
    """None: each request has a new connection."""
    reached: set[str]
    """Receives the name of each service that its requests are sent to."""
    balancer: Balancer | None = None
    """None: the client knows which nodes are up."""

    def send(self, request: Request, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request, and report its outcome."""
        self._drop_connections_of_lost_nodes()
        self.expect(request)
        report = partial(self._report, on_outcome)
        entry = self._live_node(request) if self.balancer is None else self.balancer.choose()
        if not entry:
            report(self._without_entry(request))
            return
        order = Order(
            entry,
            _destination(request),
            self.timeout,
            Origin(request.is_traced, self.reached),
            kept=self.kept,
            size=self.size,
            upstream=request.upstream,
        )
        Exchange(self.servers, order, self.entropy, report).start()

    def expect(self, request: Request) -> None:
        """Let the load balancer in front begin to check the nodes for requests like this one."""
        if self.balancer is not None:
            self.balancer.add(self.servers.world.hosts if request.nodes is None else request.nodes)

    def misjudged_node(self, request: Request) -> str:
        """Return a node that the load balancer has yet to drop or take back; empty if none."""
        if self.balancer is None:
            return ""
        port = PublishedPort(request.service, request.via, request.port)
        return self.balancer.misjudged_node(lambda node: self.servers.accepts(node, port))

    def check(
        self, request: Request, node: str, timeout: Duration, on_result: Callable[[bool], None]
    ) -> None:
        """Open a connection to a node's port, and report True if it is accepted in time."""
        order = Order(node, _destination(request), timeout, Origin(), is_handshake_only=True)
        Exchange(self.servers, order, self.entropy, lambda one: on_result(not one.error)).start()

    def _report(self, on_outcome: Callable[[Outcome], None], outcome: Outcome) -> None:
        # The calls are left out, because a traced request keeps more of them.
        self.servers.world.add_step(outcome.entry, outcome._replace(calls=()))
        on_outcome(outcome)

    def _live_node(self, request: Request) -> str:
        """Draw a live node where the request can enter; empty if there is none."""
        hosts = self.servers.world.hosts
        names = list(hosts if request.nodes is None else request.nodes)
        needs_network = request.nodes is None and request.via not in BY_PORT
        while names:
            host = hosts[names.pop(self.entropy.integer(0, len(names) - 1))]
            tables = tables_of(host)
            if tables is None or host.paused:
                continue
            if not needs_network or any(map(tables.is_on, request.networks)):
                return host.name
        return ""

    def _without_entry(self, request: Request) -> Outcome:
        callee = self.servers.service_of(_destination(request))
        return Outcome(
            error=NO_ENTRY,
            cause=NO_ENTRY if self.balancer is None else ALL_DROPPED,
            callee=callee,
            is_callee_down=self.servers.is_down(callee, Route()),
            sent=self.servers.world.now,
        )

    def _drop_connections_of_lost_nodes(self) -> None:
        """Drop the connections over nodes to which this client will send nothing more."""
        if self.kept is None or self.balancer is not None:
            return
        for key, connection in list(self.kept.open.items()):
            _, entry = key
            if self.servers.kernel_tables(entry) is not connection.path.tables:
                self.kept.drop(key, connection, f"{entry} went down")


def _destination(request: Request) -> Destination:
    if request.via in BY_PORT:
        return PublishedPort(request.service, request.via, request.port)
    return Name(request.dns_name, request.networks)
