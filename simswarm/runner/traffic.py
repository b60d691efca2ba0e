"""Sends the requests of a scenario's `traffic`, and counts their outcomes.

    flow ──> request ──> client, simulated or live ──> outcome ──> records, counts, expectations

Not here: the routing of requests (`sim/traffic/`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import write_target
from simswarm.scenario.model.traffic import OUTSIDE, Flow, flow_names
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.model.networks import DEFAULT_MTU
from simswarm.swarm.model.objects import Service
from simswarm.worlds.sim.traffic.client import SimulatedClient, tables_of
from simswarm.worlds.sim.traffic.requests import BY_PORT, Break, Client, Outcome, Request
from simswarm.worlds.sim.world import World

RECOVERED: Duration = SECOND
RECOVERED_REQUESTS = 20
"""Requests count as succeeding again after this time and this number without a failure."""
RECOVERED_SLOW: Duration = 5 * SECOND
"""At a low rate, this time is enough."""
HTTP_PORT = 80


@dataclass(slots=True, eq=False)
class Failing:
    """A span in which requests to a service fail."""

    since: Instant
    last: Instant
    """The time of the last failure."""
    count: int = 0
    successes: int = 0
    """Since the last failure."""
    last_sent: Instant = 0
    """The latest time at which a failed request was sent."""
    served: list[Instant] = field(default_factory=list)
    """The times at which successful requests were sent after that."""


@dataclass(slots=True, eq=False)
class FlowState:
    """A flow and its requests so far."""

    flow: Flow
    name: str
    client: Client = field(init=False)
    service: Service | None = None
    """The service of the last request: clients go on when it has been removed."""
    sent: int = 0
    broken: int = 0
    """Number of kept connections that broke."""
    errors: Counter[str] = field(default_factory=Counter)
    """Number of failed requests by reason."""
    latencies: Counter[Duration] = field(default_factory=Counter)
    """Successful requests by latency, in whole tenths of a millisecond."""
    failing: dict[str, Failing] = field(default_factory=dict)
    """By service; a flow with a selector has several."""

    def summary(self) -> dict[str, Any]:
        """Return the numbers for a result. Latencies are in seconds."""
        return {
            "to": write_target(self.flow.to),
            "via": self.flow.via,
            "from": self.flow.source,
            "connections": self.flow.connections,
            "requests": self.sent,
            "failed": self.errors.total(),
            "broken_connections": self.broken,
            "errors": dict(sorted(self.errors.items())),
            "latency": {f"p{share}": self._latency(share) for share in (50, 99)},
        }

    def _latency(self, share: int) -> float | None:
        """Return the latency that this percentage of successful requests didn't exceed."""
        remaining = -(-self.latencies.total() * share // 100)
        for latency, count in sorted(self.latencies.items()):
            remaining -= count
            if remaining <= 0:
                return latency / 10_000
        return None


class TrafficRunner:
    """All requests of one run."""

    def __init__(
        self, world: World, view: ClusterView, flows: Sequence[Flow], entropy: Entropy
    ) -> None:
        self._world, self._view, self._entropy = world, view, entropy
        self._resolver = Resolver(view, entropy.fork("traffic"))
        self.flows = list(map(FlowState, flows, flow_names(flows)))
        self._sent = 0
        """Number of requests of all flows; also the number of the last one."""
        self.traced = 0
        """The number of a request that is recorded even if it succeeds; 0 once it is."""

    def prepare(self) -> None:
        """Start the applications and load balancers; call it before any container starts."""

    def unsettled_reason(self) -> str:
        """Return what a proxy, load balancer or client doesn't know yet; empty if nothing."""
        return ""

    def begin(self) -> None:
        """Start to send."""
        for number, state in enumerate(self.flows):
            flow, entropy = state.flow, self._entropy.fork(f"traffic/{number}")
            on_break = partial(self._on_break, state) if flow.connections == "kept" else None
            state.client = self._new_client(flow, entropy, on_break)
            self._world.env.call_in(entropy.integer(1, flow.rate.interval), self._send, state)

    def _new_client(
        self, flow: Flow, entropy: Entropy, on_break: Callable[[Break], None] | None
    ) -> Client:
        return SimulatedClient(self._world, entropy, flow.timeout, flow.size, self._mtu, on_break)

    def _mtu(self, id: str) -> int:
        network = self._view.committed.networks.get(id)
        return DEFAULT_MTU if network is None else network.spec.mtu

    # ── requests ─────────────────────────────────────────────────────────────────────────────

    def _send(self, state: FlowState) -> None:
        """Send a flow's next request, unless there is no client or has never been a service."""
        flow = state.flow
        self._world.env.call_in(flow.rate.interval, self._send, state)
        services = self._services(flow)
        if services:
            state.service = services[state.sent % len(services)]
        request = None if state.service is None else self._request(flow, state.service)
        counts_for = (state.service.spec.name,) if state.service else ()
        if not services and flow.service is None:
            counts_for = ()
        if request is None:
            if state.service is not None:
                reason = f"its client {flow.source} didn't run"
                self._view.requests.skip(state.name, counts_for, self._world.t, reason)
            return
        state.sent += 1
        self._sent += 1
        self._view.requests.begin(state.name, counts_for, self._world.t)
        on_outcome = partial(
            self._on_outcome, state, self._sent, self._world.t, request.service, counts_for
        )
        if not services and flow.service is None:
            on_outcome(Outcome(error="no service matches the selector"))
        elif flow.via not in BY_PORT and not request.networks:
            on_outcome(Outcome(error="client and service have no network in common"))
        else:
            state.client.send(request, on_outcome)

    def _services(self, flow: Flow) -> list[Service]:
        known = self._view.committed.services_by_name
        names = sorted(known) if flow.service is None else [flow.service]
        services = (known[name].service for name in names if name in known)
        return [service for service in services if flow.selects(service.spec)]

    def _request(self, flow: Flow, service: Service) -> Request | None:
        """Return the next request; None while its client doesn't run."""
        view, networks = self._view, _networks(service)
        request = partial(Request, service.spec.name, flow.via, _port(flow, service))
        if flow.source == OUTSIDE:
            entry = None if flow.entry is None else self._resolver.nodes(flow.entry)
            return request(networks, entry)
        nodes: list[str] = []
        if flow.source in self._world.hosts:
            if flow.via in BY_PORT or self._attach(flow.source, networks):
                nodes = [flow.source]
        elif client := view.committed.services_by_name.get(flow.source):
            networks = tuple(id for id in networks if id in _networks(client.service))
            nodes = [node for node in view.nodes if view.truth.healthy_on(flow.source, node)]
        nodes = list(filter(view.truth.is_up, nodes))
        return request(networks, nodes) if nodes else None

    def _attach(self, node: str, networks: Sequence[str]) -> bool:
        """Attach a client on a node to networks; True once it can send."""
        tables = tables_of(self._world.hosts[node])
        if tables is None:
            return False
        known = self._view.committed.networks
        attached = [tables.attach_client(id, known[id].spec.name) for id in networks if id in known]
        return all(attached)

    # ── outcomes ─────────────────────────────────────────────────────────────────────────────

    def _on_outcome(
        self,
        state: FlowState,
        number: int,
        sent: Instant,
        service: str,
        counts_for: tuple[str, ...],
        outcome: Outcome,
    ) -> None:
        self._view.requests.add(
            state.name, counts_for, sent, None if outcome.error else outcome.latency
        )
        if outcome.error:
            self._on_failure(state, service, sent, outcome.error)
        else:
            self._on_success(state, service, sent, outcome.latency)
        is_traced = number == self.traced
        if is_traced:
            self.traced = 0
        if outcome.error or is_traced:
            route = outcome.route
            self._world.observe(
                outcome.entry,
                "request.failed" if outcome.error else "request.served",
                request=number,
                service=service,
                via=state.flow.via,
                name=route.name or None,
                balancer=route.balancer or None,
                address=route.address or None,
                target=route.node or None,
                error=outcome.error or None,
                cause=outcome.cause or None,
                duration=outcome.latency / SECOND,
                age=outcome.age / SECOND,
            )

    def _on_failure(self, state: FlowState, service: str, sent: Instant, error: str) -> None:
        now = self._world.t
        state.errors[error] += 1
        failing = state.failing.get(service)
        if failing is None:
            failing = state.failing[service] = Failing(now, now)
            self._world.observe(
                "", "traffic.state", service=service, state="failing", message=error
            )
        failing.last, failing.successes = now, 0
        failing.count += 1
        # In a live run, a request that times out fails after later ones have succeeded.
        failing.last_sent = max(failing.last_sent, sent)
        failing.served = [one for one in failing.served if one > failing.last_sent]

    def _on_success(self, state: FlowState, service: str, sent: Instant, latency: Duration) -> None:
        state.latencies[latency // 100_000] += 1
        failing = state.failing.get(service)
        if failing is None:
            return
        failing.successes += 1
        if sent > failing.last_sent:
            failing.served.append(sent)
        quiet = self._world.t - failing.last
        if quiet >= (RECOVERED if failing.successes >= RECOVERED_REQUESTS else RECOVERED_SLOW):
            del state.failing[service]
            recovered = max(failing.since, min(failing.served, default=failing.last))
            self._world.observe(
                "",
                "traffic.state",
                service=service,
                state="ok",
                failed=failing.count,
                duration=(failing.last - failing.since) / SECOND,
                age=(self._world.t - recovered) / SECOND,
            )

    def _on_break(self, state: FlowState, broken: Break) -> None:
        state.broken += 1
        self._view.requests.add_break(state.name, (broken.service,), self._world.t)
        self._world.observe(
            broken.entry,
            "connection.broken",
            service=broken.service,
            address=broken.route.address or None,
            target=broken.route.node or None,
            cause=broken.cause,
        )


def _networks(service: Service) -> tuple[str, ...]:
    return tuple(network.target for network in service.spec.task.networks)


def _port(flow: Flow, service: Service) -> int:
    """Return the port of a flow's requests; 0 if the service doesn't publish it."""
    ports = () if service.endpoint is None else service.endpoint.ports
    if flow.via not in BY_PORT:
        return flow.port or (ports[0].target if ports else HTTP_PORT)
    published = [port.published or port.target for port in ports if port.mode == flow.via]
    if flow.port is None:
        return next(iter(published), 0)
    # Only the entry node's tables know if an ingress port is open.
    return flow.port if flow.via == "ingress" or flow.port in published else 0
