"""One request from a caller to a server, and its answer.

    route ──> handshake ──> request ──> the server's queue, work and calls ──> answer
              └ not on a kept connection ┘

The steps are a script: a generator that yields the time until its next step, or None until `resume`
is called. Lost packets are sent again until the caller's deadline.

Invariants:
    I1. The outcome is reported once, by the deadline at the latest, and never during `start`.
    I2. A server goes on with a request that it has begun to work on when the caller gives up.
    I3. A request dies with its container. The caller learns of that only if the node still runs.

Source: Linux (mcast_solicit, IPVS timeouts); libnetwork osl/namespace_linux.go
(expire_nodest_conn).
Not here: what a server does with a request (`servers.py`), links (`tcp.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol, TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND, Duration, Instant
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.network.links import ARP_INTERVAL
from simswarm.worlds.sim.network.streams import SYN_TIMEOUT
from simswarm.worlds.sim.traffic.requests import (
    ANSWER_SIZE,
    NO_ROUTE,
    REFUSED,
    RESET,
    TIMED_OUT,
    UNKNOWN_HOST,
    Break,
    Outcome,
    Route,
)
from simswarm.worlds.sim.traffic.routing import (
    Address,
    Destination,
    Name,
    find_peer,
    find_route,
    is_forgotten,
)
from simswarm.worlds.sim.traffic.tcp import (
    FIRST_WINDOW,
    HEADER_BYTES,
    Path,
    data_timeouts,
    entry_obstacle,
    tables_of,
    timeouts,
)
from simswarm.worlds.sim.world import World

ARP_ATTEMPTS = 3
IDLE_TIMEOUT: Duration = 15 * MINUTE
"""Time after which a load balancer (IPVS) forgets an idle connection, without telling its ends."""
LARGEST_WINDOW = 6 * 2**20
"""In bytes. Source: Linux (tcp_rmem)."""
TRANSFER_STEP: Duration = 200 * MILLISECOND
"""The longest time in which a transfer doesn't notice a change of its path."""
DEADLINE_STEP: Duration = SECOND
"""The shortest step of a long wait for the deadline. Steps let the timers of ended exchanges be
freed; they grow with the time waited, so that a long queue costs little."""

Script: TypeAlias = Generator[Duration | None, None, None]


class RequestFailed(Exception):
    """Ends an exchange's script with an error."""

    def __init__(self, error: str, cause: str = "") -> None:
        super().__init__(error, cause)
        self.error, self.cause = error, cause


class Responder(Protocol):
    """The server in a container, as an exchange sees it."""

    container: Container
    task: str
    """Its task's name, such as `web.2`."""

    def accept(self, exchange: Exchange) -> None:
        """Count a request as open."""
        ...

    def work(self, exchange: Exchange) -> Script:
        """Queue an accepted request, work on it, and make its calls; raise `RequestFailed`."""
        ...

    def is_working_on(self, exchange: Exchange) -> bool:
        """True if it has begun to work on a request, and hasn't finished."""
        ...

    def close(self, exchange: Exchange) -> None:
        """Forget a request."""
        ...


class Responders(Protocol):
    """All servers of a world."""

    world: World
    open_exchanges: int

    def kernel_tables(self, node: str) -> NodeNetworks | None:
        """Return the tables by which a node forwards packets; None if it has none."""
        ...

    def neighbours(self, route: Route) -> set[str]:
        """Return the ARP cache of the container at the end of a route; empty if there is none."""
        ...

    def is_in_use(self, route: Route) -> bool:
        """True if a container on any node has the address of a route."""
        ...

    def listener(self, to: Destination, path: Path) -> Responder:
        """Return the server at the end of a path; raise `RequestFailed` if none accepts."""
        ...

    def service_of(self, to: Destination) -> str:
        """Return the service that a destination stands for."""
        ...

    def is_down(self, service: str, route: Route) -> bool:
        """True if a service has no container that could answer a request on this route."""
        ...

    def mtu(self, network: str) -> int:
        """Return the size of the largest packet that a network sends between nodes."""
        ...


@dataclass(slots=True, eq=False)
class Connection:
    """An open connection."""

    path: Path
    server: Responder
    round_trip: Duration
    opened: Instant
    used: Instant


@dataclass(slots=True, eq=False)
class KeptConnections:
    """The connections that one caller keeps: one for each name and node, for all its requests."""

    on_break: Callable[[Break], None] | None = None
    open: dict[tuple[str, str], Connection] = field(default_factory=dict)

    def drop(self, key: tuple[str, str], connection: Connection, cause: str) -> None:
        """Forget a connection that has broken, unless that is known already."""
        if self.open.get(key) is connection:
            del self.open[key]
            if self.on_break is not None:
                self.on_break(Break(*key, connection.path.route, cause))


@dataclass(slots=True, eq=False)
class Origin:
    """The state that a request shares with all calls that it causes."""

    is_traced: bool = False
    reached: set[str] = field(default_factory=set)
    """Receives the name of each service that it is sent to."""
    calls: int = 0


class Order(NamedTuple):
    """A request that a caller wants to send."""

    node: str
    """The caller's node, or the one where a request from outside enters."""
    to: Destination
    timeout: Duration
    origin: Origin
    caller: str = ""
    """The service that sends it; empty for a client."""
    depth: int = 0
    """The number of calls that have led to this one."""
    kept: KeptConnections | None = None
    size: int = ANSWER_SIZE
    upstream: str = ""
    """The name or selector to which a proxy passes it on."""
    is_handshake_only: bool = False
    connect_timeout: Duration | None = None
    """The time after which the caller gives up unless it has a connection."""


@dataclass(slots=True, eq=False)
class _Alarm:
    """The target of timers, which can't be cancelled. Without `action` it keeps nothing alive."""

    action: Callable[[], None] | None

    def ring(self) -> None:
        if self.action is not None:
            self.action()


class Exchange:
    """One request and its answer."""

    def __init__(
        self,
        servers: Responders,
        order: Order,
        entropy: Entropy,
        on_outcome: Callable[[Outcome], None],
    ) -> None:
        self.order = order
        self._servers, self._entropy, self._on_outcome = servers, entropy, on_outcome
        self._world, self._env = servers.world, servers.world.env
        self._sent = self._env.now
        self.deadline = self._sent + order.timeout
        self.is_over = False
        """True once the caller has the outcome."""
        self.calls: list[Outcome] = []
        self.open_call: Exchange | None = None
        """The call for which the server waits."""
        self._script: Script | None = None
        self._alarm = _Alarm(self._watch_deadline)
        self._connect_alarm: _Alarm | None = None
        self._route = Route()
        self._connection: Connection | None = None
        self._cause, self._was_callee_down, self._stuck_since = "", False, self._sent

    def start(self) -> None:
        """Send the request."""
        self._servers.open_exchanges += 1
        self._script = self._exchange()
        self.resume()
        self._env.call_in(min(self.order.timeout, DEADLINE_STEP), _Alarm.ring, self._alarm)
        if self.order.connect_timeout is not None:
            self._connect_alarm = _Alarm(self._give_up_connecting)
            self._env.call_in(self.order.connect_timeout, _Alarm.ring, self._connect_alarm)

    def resume(self) -> None:
        """Take the script's next step at this instant."""
        self._env.call_in(0, self._step, self._script)

    def waits_because(self, cause: str) -> None:
        """Note the cause to report if the deadline passes now; empty: the last call."""
        if cause != self._cause:
            self._cause, self._stuck_since = cause, self._env.now
        self._was_callee_down = False

    def on_server_ended(self) -> None:
        """Handle the end of the container that has accepted the request."""
        self.open_call = None
        if self.is_over:
            self._stop()
        else:
            self._script = self._reset()
            self.resume()

    def outcome(self, error: str) -> Outcome:
        """Return the outcome as it would be if the exchange ended now with this error."""
        order, connection, calls = self.order, self._connection, self.calls
        if self.open_call is not None:
            calls = [*calls, self.open_call.outcome(error)]
        server = None if connection is None else connection.server
        return Outcome(
            entry=order.node,
            route=self._route,
            error=error,
            latency=self._env.now - self._sent,
            cause=self._cause if error else "",
            age=0 if connection is None else max(0, self._sent - connection.opened),
            caller=order.caller,
            callee=self._callee(),
            task="" if server is None else server.task,
            is_callee_down=bool(error) and self._was_callee_down,
            sent=self._sent,
            stuck_since=self._stuck_since,
            calls=tuple(calls if order.origin.is_traced else calls[-1:]),
        )

    # ── running the script ───────────────────────────────────────────────────────────────────

    def _step(self, script: Script | None) -> None:
        if script is None or script is not self._script:
            return  # It has been stopped or replaced.
        try:
            delay = next(script)
        except StopIteration:
            self._stop()
            self._report("")
        except RequestFailed as failure:
            self._blame(failure.cause)
            self._stop()
            self._report(failure.error)
        else:
            if delay is not None:
                self._env.call_in(delay, self._step, script)

    def _watch_deadline(self) -> None:
        if left := self.deadline - self._env.now:
            step = max(DEADLINE_STEP, (self._env.now - self._sent) // 4)
            self._env.call_in(min(left, step), _Alarm.ring, self._alarm)
            return
        self._break("a request timed out")
        if self._connection is None or not self._connection.server.is_working_on(self):
            self._stop()
        self._report(TIMED_OUT)

    def _give_up_connecting(self) -> None:
        if self._connection is None:
            self._stop()
            self._report(TIMED_OUT)

    def _stop(self) -> None:
        if self._script is not None:
            self._script = None
            self._servers.open_exchanges -= 1
            if self._connection is not None:
                self._connection.server.close(self)

    def _report(self, error: str) -> None:
        if not self.is_over:
            self.is_over, self._alarm.action = True, None
            if self._connect_alarm is not None:
                self._connect_alarm.action = None
            outcome = self.outcome(error)
            self.order.origin.reached.add(outcome.callee)
            self._on_outcome(outcome)

    def _blame(self, cause: str) -> None:
        self.waits_because(cause)
        self._was_callee_down = bool(cause) and self._servers.is_down(self._callee(), self._route)

    def _callee(self) -> str:
        if self._connection is None:
            return self._servers.service_of(self.order.to)
        return self._connection.server.container.config.service

    # ── the script ───────────────────────────────────────────────────────────────────────────

    def _exchange(self) -> Script:
        yield from self._send_on_kept_connection()
        if self._connection is None:
            yield from self._connect()
            if self.order.is_handshake_only:
                return
            yield from self._send_request()
        assert self._connection is not None, "the request has arrived"
        try:
            yield from self._connection.server.work(self)
        except RequestFailed as failure:
            yield from self._send_answer(self._connection, 0)
            raise failure
        yield from self._send_answer(self._connection, self.order.size)

    def _send_on_kept_connection(self) -> Script:
        """Send the request on the kept connection, if there is one and it hasn't been reset."""
        order = self.order
        connection = None if order.kept is None else order.kept.open.get(self._key)
        if connection is None:
            return
        self._connection, self._route = connection, connection.path.route
        for timeout in data_timeouts(connection.round_trip):
            if cause := self._reset_cause(connection):
                self._break(cause)
                self._connection, self._route = None, Route()
                return
            connection.used = self._env.now
            if self._passes(connection.path.forward_obstacle()):
                connection.server.accept(self)
                yield connection.path.forward_delay()
                return
            yield timeout

    def _reset_cause(self, connection: Connection) -> str:
        """Return why a kept connection has been reset; empty if it hasn't."""
        path, container = connection.path, connection.server.container
        if self._servers.kernel_tables(self.order.node) is not path.tables:
            return f"{self.order.node} went down"
        if not container.listening and self._world.hosts[path.route.node].port.powered:
            return "the container is stopping" if container.running else "the container has ended"
        if path.route.balancer and self._env.now - connection.used >= IDLE_TIMEOUT:
            return f"the load balancer forgot it after {IDLE_TIMEOUT // MINUTE} idle minutes"
        if is_forgotten(path.tables, path.route):
            return "the load balancer has removed the task"
        return ""

    def _connect(self) -> Script:
        """Open a connection, which takes one round trip unless packets are lost."""
        for timeout in timeouts(SYN_TIMEOUT):
            if self._passes(entry_obstacle(self._world.hosts[self.order.node])):
                tables = self._choose_route()
                yield from self._find_node(tables)
                neighbours = self._servers.neighbours(self._route)
                path = Path(self._world, self.order.node, tables, self._route, neighbours)
                if self._passes(path.forward_obstacle() or path.backward_obstacle()):
                    break
            yield timeout
        round_trip = path.forward_delay() + path.backward_delay()
        try:
            server = self._servers.listener(self.order.to, path)
        except RequestFailed as refusal:
            yield round_trip
            raise refusal
        self._connection = Connection(path, server, round_trip, self._env.now, self._env.now)
        server.accept(self)
        yield round_trip
        if self.order.kept is not None:
            self.order.kept.open.setdefault(self._key, self._connection)

    def _choose_route(self) -> NodeNetworks:
        """Choose a task's address, unless an earlier SYN has; return the tables that were used."""
        node, to = self.order.node, self.order.to
        tables = self._servers.kernel_tables(node)
        is_name = isinstance(to, Name)
        # The DNS server of containers is a part of dockerd.
        if tables is None or (is_name and tables_of(self._world.hosts[node]) is None):
            state = "shutting down" if self._world.is_stopping(node) else "out of the swarm"
            raise RequestFailed(UNKNOWN_HOST if is_name else REFUSED, f"{node} is {state}")
        if self._route.node and not is_forgotten(tables, self._route):
            return tables
        route = self._route = find_route(node, tables, to, self._entropy)
        if route.address or route.node:
            return tables
        if is_name and not route.network:
            raise RequestFailed(UNKNOWN_HOST, f"{node} doesn't know the name {to.name}")
        if route.balancer:
            raise RequestFailed(REFUSED, f"{node} knows no task behind {route.balancer}")
        raise RequestFailed(REFUSED, f"{to.name} doesn't publish this port")

    def _find_node(self, tables: NodeNetworks) -> Script:
        """Find the node of the route's address. A task's endpoint can arrive a round of gossip
        before its peer entry, so the kernel asks several times."""
        entry, route = self.order.node, self._route
        if not route.address:
            return
        for _ in range(ARP_ATTEMPTS):
            node = find_peer(entry, tables, route.network, route.address)
            self._route = route._replace(node=node)
            if self._passes("" if node else self._why_no_node()):
                return
            yield ARP_INTERVAL
        raise RequestFailed(NO_ROUTE, self._cause)

    def _why_no_node(self) -> str:
        order, to = self.order, self.order.to
        if isinstance(to, Address) and not (to.is_virtual or self._servers.is_in_use(self._route)):
            return f"{order.caller} still uses the address of an old task of {to.name}"
        return f"{order.node} doesn't know the node of {self._route.address}"

    def _send_request(self) -> Script:
        assert self._connection is not None, "the handshake is done"
        path = self._connection.path
        yield from self._retransmit(path.forward_obstacle, self._connection)
        yield path.forward_delay()

    def _send_answer(self, connection: Connection, size: int) -> Script:
        if self.is_over:
            return
        path, mtu = connection.path, self._servers.mtu(self._route.network)
        packet_size, segment = min(size + HEADER_BYTES, mtu), max(1, mtu - HEADER_BYTES)
        window = FIRST_WINDOW * segment
        yield from self._retransmit(lambda: path.backward_obstacle(packet_size), connection)
        if sending := path.sending_time(min(size, window)):
            yield sending
        left = size - window
        while left > 0:
            yield from self._retransmit(path.transfer_obstacle, connection)
            # Slow start doubles the window in each round trip.
            window = min(2 * window, LARGEST_WINDOW)
            rate = path.rate(window, segment, connection.round_trip)
            part = min(left, max(1, rate * TRANSFER_STEP // SECOND))
            if window < LARGEST_WINDOW:
                part = min(part, window)
            left -= part
            yield part * SECOND // rate
        connection.used = self._env.now
        connection.server.close(self)
        yield path.backward_delay()

    def _reset(self) -> Script:
        """Tell the caller that the container has ended, if its node still can."""
        connection = self._connection
        assert connection is not None, "the container had accepted the request"
        node, cause = self._route.node, f"{connection.server.task} ended with the request open"
        if not self._world.hosts[node].port.powered:
            self._blame(f"{node} is down")
            yield None
        yield from self._retransmit(connection.path.backward_obstacle, connection)
        yield connection.path.backward_delay()
        self._break("the container has ended")
        raise RequestFailed(RESET, cause)

    def _retransmit(self, obstacle: Callable[[], str], connection: Connection) -> Script:
        """Send a packet until it passes."""
        for timeout in data_timeouts(connection.round_trip):
            if self._passes(obstacle()):
                return
            yield timeout

    def _passes(self, obstacle: str) -> bool:
        """Note the obstacle of a packet; True if there is none."""
        if obstacle:
            self._blame(obstacle)
        elif not self._cause or self._connection is not None:
            self.waits_because("the network is too slow")
        return not obstacle

    @property
    def _key(self) -> tuple[str, str]:
        return self.order.to.name, self.order.node

    def _break(self, cause: str) -> None:
        if self.order.kept is not None and self._connection is not None:
            self.order.kept.drop(self._key, self._connection, cause)
