"""The applications in running containers: they accept requests, work on them, and call others.

    accepted ──> waiting for a free worker ──> `takes` ──> each call in turn ──> answer

Invariants:
    I1. A task works on at most `capacity` requests. The others wait in order of arrival, and leave
        the queue when their caller gives up.
    I2. A call starts on the caller's node, and is routed like any other request.
    I3. Memory is bounded: clients stop at `MOST_EXCHANGES`, and so do retries. These can fail
        without taking any time, so `MOST_RETRIES` limits them too.

Not here: the way of a request over the network (`exchange.py`).
"""

from __future__ import annotations

from collections import Counter, OrderedDict, defaultdict
from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.networks import plain_name
from simswarm.swarm.node.networks import INGRESS, NodeNetworks
from simswarm.worlds.sim.distributions import Draws, sampler
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.traffic.applications import Call, Directory
from simswarm.worlds.sim.traffic.exchange import (
    Exchange,
    KeptConnections,
    Order,
    Origin,
    RequestFailed,
    Script,
)
from simswarm.worlds.sim.traffic.requests import REFUSED, SERVER_ERROR, UNKNOWN_HOST, Outcome, Route
from simswarm.worlds.sim.traffic.routing import Address, Destination, Name, PublishedPort, look_up
from simswarm.worlds.sim.traffic.tcp import Path, tables_of
from simswarm.worlds.sim.world import World

MOST_EXCHANGES = 50_000
"""The number of requests and calls that can be open at a time."""
MOST_CALLS = 1_000
"""A request that has caused so many calls causes no more retries."""
MOST_RETRIES = 50_000
"""The number of retries that all services together can make in a second."""
DEEPEST_CALL = 32
"""The longest chain of calls. Only a circle is longer."""


class Servers:
    """The servers in all containers of a world."""

    def __init__(self, world: World, directory: Directory, entropy: Entropy) -> None:
        self.world, self.directory, self._entropy = world, directory, entropy
        self.open_exchanges = 0
        self._second, self._retries = 0, 0
        """The second of the last retry, and the number of retries in it."""
        self._by_service: defaultdict[str, dict[Server, None]] = defaultdict(dict)
        self._by_address: dict[tuple[str, str, str], Server] = {}
        """By node, network and address."""
        self._tables: dict[str, NodeNetworks] = {}
        """By node: the last tables that it was seen to have."""

    @property
    def is_full(self) -> bool:
        """True if no further request should be sent."""
        return self.open_exchanges >= MOST_EXCHANGES

    def take_retry(self) -> bool:
        """Count a service's retry; False if it can't be simulated."""
        if (second := self.world.now // SECOND) != self._second:
            self._second, self._retries = second, 0
        self._retries += 1
        return self._retries <= MOST_RETRIES and not self.is_full

    def unsettled_reason(self) -> str:
        """Name a proxy whose list of tasks is out of date; empty if there is none."""
        for servers in self._by_service.values():
            for server in servers:
                if name := server.stale_name():
                    return f"{server.task} doesn't know all tasks of {name} yet"
        return ""

    def start(self, node: str, container: Container) -> Server:
        """Return the server of a container that starts."""
        server = Server(self, node, container, self._entropy.fork(container.config.task))
        self._by_service[server.service][server] = None
        for network, address in server.addresses.items():
            self._by_address[node, network, address] = server
        self.kernel_tables(node)
        return server

    def remove(self, server: Server) -> None:
        """Forget a server whose container has ended."""
        del self._by_service[server.service][server]
        for network, address in server.addresses.items():
            if self._by_address.get((server.node, network, address)) is server:
                del self._by_address[server.node, network, address]

    def kernel_tables(self, node: str) -> NodeNetworks | None:
        """Return the tables by which a node forwards packets; None if it has none.

        If only dockerd has died and its containers run on, the kernel still has its last tables.
        """
        host = self.world.hosts[node]
        if (tables := tables_of(host)) is not None:
            self._tables[node] = tables
            return tables
        has_survivors = not host.up and any(one.running for one in host.engine.containers.values())
        return self._tables.get(node) if has_survivors else None

    def neighbours(self, route: Route) -> set[str]:
        """Return the ARP cache of the container at the end of a route; empty if there is none."""
        server = self._by_address.get((route.node, route.network, route.address))
        return set() if server is None else server.neighbours

    def is_in_use(self, route: Route) -> bool:
        """True if a container on any node has the address of a route."""
        return any(key[1:] == (route.network, route.address) for key in self._by_address)

    def listener(self, to: Destination, path: Path) -> Server:
        """Return the server at the end of a path.

        Raises:
            RequestFailed: none accepts the connection.
        """
        route = path.route
        if not route.address:
            local = [one for one in self._by_service[to.name] if one.node == route.node]
            if not local:
                raise RequestFailed(REFUSED, f"no task of {to.name} runs on {route.node}")
            server = max(local, key=lambda one: one.container.listening)
        elif found := self._by_address.get((route.node, route.network, route.address)):
            server = found
        else:
            raise RequestFailed(REFUSED, f"the task at {route.address} has ended")
        if not self._is_meant(server, to, path):
            raise RequestFailed(REFUSED, f"{route.address} belongs to {server.task} now")
        if not server.container.listening:
            raise RequestFailed(REFUSED, f"{server.task} {_why_not_listening(server.container)}")
        return server

    def _is_meant(self, server: Server, to: Destination, path: Path) -> bool:
        """False if the address has gone to a task of another service, which has other ports."""
        if not isinstance(to, PublishedPort):
            return plain_name(to.name) in server.names
        route = path.route
        tasks = path.tables.discovery.endpoints_at(route.network, route.address)
        return server.service == to.name or server.container.config.task in tasks

    def service_of(self, to: Destination) -> str:
        """Return the service that a destination stands for."""
        match to:
            case PublishedPort(name):
                return name
            case Name(name, networks):
                return self.directory.service_named(name, networks)
            case Address(name, network):
                return self.directory.service_named(name, (network,))

    def is_down(self, service: str, route: Route) -> bool:
        """True if no container of a service answers. For a route that found no task, those that are
        about to stop don't count, since they have left the tables."""
        for server in self._by_service[service]:
            task = server.container.config.task
            is_hidden = not (route.address or route.node) and self.directory.is_stopping(
                service, task
            )
            if server.container.answers and not is_hidden:
                return False
        return True

    def accepts(self, node: str, port: PublishedPort) -> bool:
        """True if a node should accept connections on a published port, as far as it can tell."""
        host, tables = self.world.hosts[node], self.kernel_tables(node)
        if tables is None or host.paused or not port.number:
            return False
        servers = self._by_service[port.name]
        if port.mode == "host":
            return any(one.node == node and one.container.listening for one in servers)
        has_server = any(one.container.answers for one in servers)
        return has_server and tables.discovery.balancer_of_port(port.number) is not None

    def mtu(self, network: str) -> int:
        """Return the size of the largest packet that a network sends between nodes."""
        return self.directory.mtu(network)


def _why_not_listening(container: Container) -> str:
    if container.behaviour.listen is None:
        return "never listens"
    return "doesn't listen yet" if container.sigterm_at is None else "is stopping"


class Server:
    """The application in one container."""

    def __init__(self, servers: Servers, node: str, container: Container, entropy: Entropy) -> None:
        config = container.config
        self.node, self.container, self.service = node, container, config.service
        self.task = f"{config.service}.{config.slot or node}"
        self._servers, self._entropy, self._draws = servers, entropy, Draws(entropy.fork("takes"))
        self._application = servers.directory.application(config.service)
        self._takes = sampler(self._application.takes)
        attachments = servers.directory.attachments(config.service, config.task)
        self.addresses = {
            one.network_id: one.addresses[0].partition("/")[0]
            for one in attachments
            if one.addresses
        }
        """By network."""
        self.neighbours: set[str] = set()
        """The addresses of callers in its ARP cache. Simplified: they stay, as they do in Linux
        only while a caller keeps coming."""
        aliases = [alias for one in attachments for alias in one.aliases]
        self.names = frozenset(name.lower() for name in (config.service, *aliases))
        self._networks = tuple(one.network_id for one in attachments if one.name != INGRESS)
        """The networks on which it can look names up."""
        self._open: dict[Exchange, None] = {}
        self._waiting: OrderedDict[Exchange, None] = OrderedDict()
        self._working: dict[Exchange, None] = {}
        self._kept = KeptConnections()
        self._known: dict[str, list[Address]] = {}
        """By name: the addresses from its start or its last poll."""
        self._turns: Counter[str] = Counter()
        """By name: the number of calls so far, for round robin."""
        self._failed_at: dict[str, Instant] = {}
        """By name: the time at which a call to it last failed."""

    # ── the container's life ─────────────────────────────────────────────────────────────────

    @property
    def open_requests(self) -> int:
        """The number of requests that it has accepted and not answered."""
        return len(self._open)

    @property
    def health_depends_on_others(self) -> bool:
        """True if each health check has to ask `check_health`."""
        return bool(self._application.needs_for_health)

    def start(self, on_result: Callable[[bool], None]) -> None:
        """Look for what it needs at its start; report, now or later, False if it exits with 1."""
        resolve = self._application.resolve
        if resolve == "once" and (unknown := self._resolve_once()):
            self._observe_need(unknown, "exit", UNKNOWN_HOST)
            on_result(False)
            return
        if isinstance(resolve, int):
            self._poll(resolve)
        application = self._application
        self._ask(application.needs_to_start, "exit", application.needs_timeout, on_result)

    def check_health(self, timeout: Duration, on_result: Callable[[bool], None]) -> None:
        """Ask what it needs to be healthy; report within `timeout` True if all of it answers."""
        self._ask(self._application.needs_for_health, "unhealthy", timeout, on_result)

    def end(self) -> None:
        """Drop its open requests, because the container has ended."""
        self._servers.remove(self)
        dropped = list(self._open)
        self._open.clear()
        self._waiting.clear()
        self._working.clear()
        for exchange in dropped:
            exchange.on_server_ended()

    def _ask(
        self, names: Sequence[str], effect: str, timeout: Duration, report: Callable[[bool], None]
    ) -> None:
        """Send a request to each name in turn; report False as soon as one fails."""
        if not names:
            report(True)
            return

        def on_outcome(outcome: Outcome) -> None:
            self._servers.world.add_step(self.node, outcome)
            if not self.container.running:
                return
            if outcome.error:
                self._observe_need(names[0], effect, outcome.error)
                report(False)
            else:
                self._ask(names[1:], effect, timeout - outcome.latency, report)

        order = Order(self.node, Name(names[0], self._networks), timeout, Origin(), self.service)
        Exchange(self._servers, order, self._entropy, on_outcome).start()

    def _observe_need(self, name: str, effect: str, error: str) -> None:
        task = dict(self.container.config.trace_fields)
        observe = self._servers.world.observe
        observe(self.node, "application.needs", **task, name=name, effect=effect, error=error)

    # ── finding what it calls ────────────────────────────────────────────────────────────────

    def _called_names(self) -> Iterator[str]:
        calls = (*self._application.calls, *self._application.upstreams)
        return (name for call in calls for name in call.names)

    def _resolve_once(self) -> str:
        """Look up all that it calls, and keep the answers. Return a name that is unknown."""
        tables = tables_of(self._servers.world.hosts[self.node])
        for name in self._called_names():
            known = self._known[name] = []
            for service in self._servers.directory.selected(name):
                known += [] if tables is None else look_up(tables, service, self._networks)
            if not known:
                return name
        return ""

    def _poll(self, interval: Duration) -> None:
        """Ask the managers for the running tasks; keep the old list if they don't answer."""
        if not self.container.running:
            return
        for name in self._called_names():
            tasks = self._servers.directory.running_tasks(name, self.node, self._networks)
            if tasks is not None:
                self._known[name] = tasks
        self._servers.world.env.call_in(interval, self._poll, interval)

    def stale_name(self) -> str:
        """Return a name for which the next poll would find other tasks; empty if there is none."""
        if isinstance(self._application.resolve, int):
            for name in self._called_names():
                tasks = self._servers.directory.running_tasks(name, self.node, self._networks)
                if tasks != self._known.get(name):
                    return name
        return ""

    def _destination(self, name: str) -> Destination | None:
        """Choose where the next call to a name or selector goes; None if it knows of nothing."""
        choices: Sequence[Destination] = self._known.get(name, ())
        if self._application.resolve == "always":
            services = self._servers.directory.selected(name)
            choices = [Name(service, self._networks) for service in services]
        self._turns[name] += 1
        return choices[self._turns[name] % len(choices)] if choices else None

    # ── requests ─────────────────────────────────────────────────────────────────────────────

    def accept(self, exchange: Exchange) -> None:
        """Count a request as open."""
        self._open[exchange] = None

    def is_working_on(self, exchange: Exchange) -> bool:
        """True if it has begun to work on a request, and hasn't finished."""
        return exchange in self._working

    def close(self, exchange: Exchange) -> None:
        """Forget a request."""
        self._open.pop(exchange, None)
        self._waiting.pop(exchange, None)

    def work(self, exchange: Exchange) -> Script:
        """Queue an accepted request, work on it, and make its calls.

        Raises:
            RequestFailed: the answer is an error.
        """
        capacity = self._application.capacity
        if capacity is not None and len(self._working) >= capacity:
            self._waiting[exchange] = None
            exchange.waits_because(f"{self.service} is overloaded")
            yield None
        else:
            self._working[exchange] = None
            exchange.waits_because(f"{self.service} takes too long")
        failure = yield from self._answer(exchange)
        del self._working[exchange]
        if self._waiting:
            following, _ = self._waiting.popitem(last=False)
            self._working[following] = None
            following.resume()
        if failure is not None:
            raise failure

    def _answer(self, exchange: Exchange) -> Generator[Duration | None, None, RequestFailed | None]:
        application, upstream = self._application, exchange.order.upstream
        yield self._draws.duration(self._takes)
        quorum = application.quorum
        if quorum and not self._servers.directory.has_quorum(self.node, quorum):
            return RequestFailed(SERVER_ERROR, f"{self.service} has no quorum")
        if exchange.order.depth >= DEEPEST_CALL:
            return RequestFailed(SERVER_ERROR, f"the calls of {self.service} form a circle")
        calls = application.calls
        if upstream:
            # A proxy's own `calls` may list its upstreams; this request is for one of them.
            others = {name for call in application.upstreams for name in call.names}
            own = [call for call in calls if others.isdisjoint(call.names)]
            calls = (*own, *(call for call in application.upstreams if upstream in call.names))
        for call in calls:
            succeeded = yield from self._call(exchange, call)
            if not succeeded and not call.is_optional:
                return RequestFailed(SERVER_ERROR)
        return None

    def _call(self, exchange: Exchange, call: Call) -> Generator[None, None, bool]:
        """Make a call for a request, with retries; return True if it succeeds."""
        servers, origin = self._servers, exchange.order.origin
        for attempt in range(1 + self._application.retries):
            left = exchange.deadline - servers.world.now
            if left <= 0 or (attempt and (origin.calls >= MOST_CALLS or not servers.take_retry())):
                break
            # A client of several hosts stays with one until it fails, and then tries that one last.
            names = sorted(call.names, key=lambda name: self._failed_at.get(name, -1))
            has_sent = False
            for index, name in enumerate(names):
                if servers.world.now >= exchange.deadline:
                    break
                if self._send(exchange, call, name, len(names) - index):
                    has_sent = True
                    yield None
                    if not exchange.calls[-1].error:
                        return True
                self._failed_at[name] = servers.world.now
            if not has_sent:
                break
        return False

    def _send(self, exchange: Exchange, call: Call, name: str, untried: int) -> bool:
        """Start a call to one of its names; return False if it knows no task of that name.

        The `untried` names, this one included, get equal shares of the time to accept a connection.
        """
        servers, origin = self._servers, exchange.order.origin
        origin.calls += 1
        exchange.waits_because("")
        to = self._destination(name)
        if to is None:
            exchange.calls.append(self._no_destination(name))
            return False
        left = exchange.deadline - servers.world.now
        depth, kept = exchange.order.depth + 1, self._kept if call.is_kept else None
        order = Order(self.node, to, call.timeout or left, origin, self.service, depth, kept)
        if untried > 1:
            order = order._replace(connect_timeout=left // untried)
        on_outcome = partial(self._on_call_ended, exchange)
        exchange.open_call = Exchange(servers, order, self._entropy, on_outcome)
        exchange.open_call.start()
        return True

    def _on_call_ended(self, exchange: Exchange, outcome: Outcome) -> None:
        if self.container.running:
            exchange.open_call = None
            if not exchange.order.origin.is_traced:
                exchange.calls.clear()
            exchange.calls.append(outcome)
            exchange.resume()

    def _no_destination(self, name: str) -> Outcome:
        callee = self._servers.service_of(Name(name, self._networks))
        return Outcome(
            self.node,
            error=SERVER_ERROR,
            cause=f"{self.service} knows no task of {name}",
            caller=self.service,
            callee=callee,
            is_callee_down=callee in self._servers.directory.selected(name)
            and self._servers.is_down(callee, Route()),
            sent=self._servers.world.now,
        )
