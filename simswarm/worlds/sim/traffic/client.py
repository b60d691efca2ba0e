"""Sends simulated requests over the links between nodes, on new or kept connections.

A client that keeps connections has one for each service and entry node. If it finds one reset, it
repeats the request on a new one, as HTTP clients do.

Simplified: a request is decided when its first packet leaves, takes one round trip, and loads
neither links nor containers.
Source: Linux (tcp_syn_retries, mcast_solicit, IPVS timeouts); libnetwork osl/namespace_linux.go
(expire_nodest_conn), drivers/overlay/encryption.go (maxMTU).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.network.links import Link
from simswarm.worlds.sim.traffic.requests import (
    BY_PORT,
    NO_ENTRY,
    REFUSED,
    TIMED_OUT,
    Break,
    Outcome,
    Request,
    Route,
)
from simswarm.worlds.sim.traffic.routing import find_peer, find_route, routing_error
from simswarm.worlds.sim.world import World

RETRANSMIT_TIMEOUT: Duration = SECOND
"""Time after which a lost packet is sent again; it doubles each time."""
ARP_INTERVAL: Duration = SECOND
ARP_TIMEOUT: Duration = 3 * SECOND
IDLE_TIMEOUT: Duration = 15 * MINUTE
"""Time after which a load balancer (IPVS) forgets an idle connection, without telling its ends."""
HEADER_BYTES = 40 + 50
"""The headers of TCP and IP, and those that VXLAN adds."""


@dataclass(slots=True, eq=False)
class Attempt:
    """A request that opens a connection."""

    request: Request
    entry: str
    tables: NodeNetworks
    route: Route
    started: Instant
    report: Callable[[Outcome], None]


@dataclass(slots=True, eq=False)
class Connection:
    """A connection that a client keeps."""

    tables: NodeNetworks
    """Those of the entry node, which gets new ones when it restarts."""
    route: Route
    container: Container
    opened: Instant
    used: Instant


@dataclass(slots=True, eq=False, repr=False)
class SimulatedClient:
    """The client of one flow."""

    world: World
    entropy: Entropy
    timeout: Duration
    size: int
    """The size of an answer in bytes."""
    mtu_of: Callable[[str], int]
    """Returns the size of the largest packet that a network sends between nodes."""
    on_break: Callable[[Break], None] | None
    """None: connections aren't kept."""
    _kept: dict[tuple[str, str], Connection] = field(default_factory=dict)
    """By service and entry node."""

    def send(self, request: Request, on_outcome: Callable[[Outcome], None]) -> None:
        """Send a request, and report its outcome."""
        for (service, entry), connection in list(self._kept.items()):
            if tables_of(self.world.hosts[entry]) is not connection.tables:
                self._break(service, entry, f"{entry} went down")
        report = partial(self._report, on_outcome)
        found = self._entry(request)
        if found is None:
            report(Outcome(error=NO_ENTRY))
            return
        entry, tables = found
        if outcome := self._reuse(request.service, entry):
            report(outcome)
            return
        route = find_route(entry, tables, request, self.entropy)
        self._await_peer(Attempt(request, entry, tables, route, self.world.now, report))

    def _report(self, on_outcome: Callable[[Outcome], None], outcome: Outcome) -> None:
        self.world.add_step(outcome.entry, outcome)
        on_outcome(outcome)

    def _entry(self, request: Request) -> tuple[str, NodeNetworks] | None:
        """Draw a live node where the request can enter."""
        names = list(self.world.hosts if request.nodes is None else request.nodes)
        needs_network = request.nodes is None and request.via not in BY_PORT
        while names:
            host = self.world.hosts[names.pop(self.entropy.integer(0, len(names) - 1))]
            tables = tables_of(host)
            if tables is None or host.paused:
                continue
            if not needs_network or any(map(tables.is_on, request.networks)):
                return host.name, tables
        return None

    # ── connections ──────────────────────────────────────────────────────────────────────────

    def _await_peer(self, attempt: Attempt) -> None:
        """Connect, unless the kernel is still asking which node has the address.

        A task's endpoint can arrive a round of gossip before its peer entry.
        """
        waited = self.world.now - attempt.started
        if waited:
            attempt.route = find_peer(attempt.entry, attempt.tables, attempt.route)
        is_unresolved = attempt.route.address and not attempt.route.node
        if is_unresolved and waited + ARP_INTERVAL < min(ARP_TIMEOUT, self.timeout):
            self.world.env.call_in(ARP_INTERVAL, self._await_peer, attempt)
        else:
            attempt.report(self._connect(attempt, waited))

    def _connect(self, attempt: Attempt, waited: Duration) -> Outcome:
        """Send a request on a new connection."""
        request, entry, tables, route = (
            attempt.request,
            attempt.entry,
            attempt.tables,
            attempt.route,
        )
        if not route.node:
            return Outcome(entry, route, routing_error(route), waited)
        container = self._listener(request, tables, route)
        outcome = self._round_trip(entry, route, 0 if container is None else self.size, waited)
        if outcome.error:
            return outcome
        if container is None:
            return outcome._replace(error=REFUSED)
        if self.on_break is not None:
            now = self.world.now
            self._kept[request.service, entry] = Connection(tables, route, container, now, now)
        return outcome

    def _listener(self, request: Request, tables: NodeNetworks, route: Route) -> Container | None:
        """Return the container that accepts connections at the end of a route."""
        tasks = tables.discovery.endpoints_at(route.network, route.address)
        for container in self.world.hosts[route.node].engine.containers.values():
            config = container.config
            if not container.answers:
                continue
            if config.service == request.service if request.via == "host" else config.task in tasks:
                return container
        return None

    def _reuse(self, service: str, entry: str) -> Outcome | None:
        """Send a request on the kept connection; None if there is none, or it was reset."""
        connection = self._kept.get((service, entry))
        if connection is None:
            return None
        if cause := self._reset_cause(connection):
            self._break(service, entry, cause)
            return None
        connection.used = self.world.now
        outcome = self._round_trip(entry, connection.route, self.size)
        if outcome.error:
            self._break(service, entry, "a request timed out")
        return outcome._replace(age=connection.used - connection.opened)

    def _reset_cause(self, connection: Connection) -> str:
        """Return why a connection has been reset; empty if it hasn't."""
        route = connection.route
        if not connection.container.running and self.world.hosts[route.node].port.powered:
            return "the container has ended"
        if not route.balancer:
            return ""
        if self.world.now - connection.used >= IDLE_TIMEOUT:
            return f"the load balancer forgot it after {IDLE_TIMEOUT // MINUTE} idle minutes"
        if not connection.tables.discovery.endpoints_at(route.network, route.address):
            return "the load balancer has removed the task"
        return ""

    def _break(self, service: str, entry: str, cause: str) -> None:
        assert self.on_break is not None, "only kept connections break"
        self.on_break(Break(service, entry, self._kept.pop((service, entry)).route, cause))

    # ── links ────────────────────────────────────────────────────────────────────────────────

    def _round_trip(self, entry: str, route: Route, size: int, waited: Duration = 0) -> Outcome:
        """Carry a request to the route's node, and an answer of `size` bytes back."""
        if route.node == entry:
            return Outcome(entry, route, latency=waited)
        there = self.world.overlay_link(entry, route.node)
        back = self.world.overlay_link(route.node, entry)
        if not self.world.hosts[route.node].port.powered:
            cause = ""
        elif there.cut or back.cut or there.holds or back.holds:
            cause = f"no packets passed between {entry} and {route.node}"
        elif back.mtu and back.mtu < (packet := self._packet_size(route, size)):
            cause = f"the answer had packets of {packet} bytes, and the link's MTU was {back.mtu}"
        elif (latency := waited + self._latency(there, back, size)) > self.timeout:
            cause = f"the link between {entry} and {route.node} was too slow or lost too much"
        else:
            return Outcome(entry, route, latency=latency)
        return Outcome(entry, route, TIMED_OUT, self.timeout, cause)

    def _packet_size(self, route: Route, size: int) -> int:
        return min(size + HEADER_BYTES, self.mtu_of(route.network))

    def _latency(self, there: Link, back: Link, size: int) -> Duration:
        passed, wait = 0, RETRANSMIT_TIMEOUT
        while passed <= self.timeout and (_is_lost(there) or _is_lost(back)):
            passed += wait
            wait *= 2
        transfer = size * SECOND // back.bandwidth if back.bandwidth else 0
        return passed + there.delay() + back.delay() + transfer


def tables_of(host: Host) -> NodeNetworks | None:
    """Return a node's tables; None if it is down or in no swarm."""
    return host.node.lifecycle.networks if isinstance(host.node, Node) else None


def _is_lost(link: Link) -> bool:
    return bool(link.loss) and link.loses()
