"""Executes `request` events, which each send one request to a published port or a DNS name.

The request takes the same route as those of `traffic` (`runner/traffic/flows.py`) or as a call
between services, so it also advances the round robin of the node's load balancer. A flow's proxy
forwards a request to its published port as it forwards those of the flow.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic.flows import TrafficRunner
from simswarm.scenario.model import actions
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.traffic import ResponseReceived
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.network.streams import SYN_TIMEOUT
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.client import SimulatedClient
from simswarm.worlds.sim.traffic.exchange import Exchange
from simswarm.worlds.sim.traffic.requests import RESPONSE_SIZE, TIMED_OUT, Request, RequestOutcome
from simswarm.worlds.sim.traffic.servers import Server
from simswarm.worlds.sim.traffic.tcp import generate_backoff_timeouts
from simswarm.worlds.world import World


@dataclass(slots=True, eq=False)
class _OpenRequest:
    on_outcome: Callable[[RequestOutcome], None]
    action: actions.Request
    entry: str
    entropy: Entropy
    sent: Instant
    retry_delays: Iterator[Duration]
    upstream: str | None = None
    """The name or selector to which the request is forwarded, if it goes to a flow's proxy."""


class SingleRequests:
    """Sends the requests of a run's `request` events, and records their outcomes."""

    def __init__(self, world: World, view: ClusterView, traffic: TrafficRunner) -> None:
        self._world = world
        self._view = view
        self._traffic = traffic

    def find_missing_end(self, action: actions.Request) -> str:
        """Describe the node or sending task that doesn't exist; return "" if none is missing."""
        if action.to is not None:
            return "" if self._find_caller(action) else f"no task {action.source} is running"
        for name in (action.node, action.source):
            if name is not None and name not in self._world.hosts:
                return f"there is no node {name}"
        return ""

    def get_entry(self, action: actions.Request) -> str:
        """Return the node that routes a request: the sending task's, or the one it is sent to."""
        caller = self._find_caller(action)
        return str(action.node) if caller is None else caller.node

    def _find_caller(self, action: actions.Request) -> Server | None:
        return self._traffic.servers.find(action.source) if action.to and action.source else None

    def send(
        self,
        action: actions.Request,
        entropy: Entropy,
        on_outcome: Callable[[RequestOutcome], None],
    ) -> None:
        """Send the request of an event. Its nodes and its sending task must exist."""
        delays = generate_backoff_timeouts(SYN_TIMEOUT)
        entry = self.get_entry(action)
        now = self._world.now
        request = _OpenRequest(on_outcome, action, entry, entropy, now, delays)
        if caller := self._find_caller(action):
            self._call(request, caller)
        else:
            self._connect(request)

    def _call(self, request: _OpenRequest, caller: Server) -> None:
        """Send the request from a task's container."""

        def on_outcome(outcome: RequestOutcome) -> None:
            self._world.add_step(caller.node, outcome.build_step(with_calls=False))
            self._finish(request, outcome, caller.task)

        action = request.action
        spec = caller.build_request(str(action.to), action.timeout)
        if action.port == "ping":
            spec = spec._replace(is_ping=True, is_handshake_only=True)
        else:
            spec = spec._replace(port=action.port)
        Exchange(self._traffic.servers, spec, request.entropy, on_outcome).start()

    def _connect(self, request: _OpenRequest) -> None:
        """Hand the request to its entry node, or retry as TCP does while the node is cut off."""
        action = request.action
        env = self._world.env
        left = request.sent + action.timeout - self._world.now
        if left <= 0:
            cause = f"no packets pass between {action.source} and {action.node}"
            self._finish(request, RequestOutcome(request.entry, error=TIMED_OUT, cause=cause))
        elif self._is_entry_cut_off(action.source, request.entry):
            env.call_in(min(next(request.retry_delays), left), self._connect, request)
        else:
            client = SimulatedClient(
                self._traffic.servers,
                request.entropy,
                left,
                RESPONSE_SIZE,
                pool=None,
                reached=set(),
            )
            # A balancer without health checks uses the entry node even if that node is down.
            client.balancer = Balancer(env, request.entropy, checks=None)
            addressed = self._build_request(request.entry, int(action.port))
            request.upstream = self._traffic.find_upstream(addressed.service)
            addressed = replace(addressed, upstream=request.upstream or "")
            client.send(addressed, lambda outcome: self._finish(request, outcome))

    def _is_entry_cut_off(self, source: str | None, entry: str) -> bool:
        if source is None or source == entry:
            return False
        return not self._view.can_containers_communicate(source, entry)

    def _build_request(self, node: str, number: int) -> Request:
        """Address the service that publishes the port, preferring a host-mode port of the node."""
        entry = (node,)
        containers = self._view.truth.containers.values()
        local_services = {item.service for item in containers if item.node == node}
        publishers = [
            (name, port)
            for name, facts in self._view.committed.services_by_name.items()
            if facts.service.endpoint is not None
            for port in facts.service.endpoint.ports
            if port.published == number
        ]
        over_tcp = [(name, port) for name, port in publishers if port.protocol == "tcp"]
        if publishers and not over_tcp:
            # Name the service in the refusal; a request for port 0 is always refused.
            return Request(publishers[0][0], "host", 0, (), entry)
        for name, port in over_tcp:
            if port.mode == "host" and name in local_services:
                return Request(name, "host", number, (), entry)
        # Even without such a service, the entry node's tables decide: they may be out of date.
        service = next((name for name, port in over_tcp if port.mode == "ingress"), "")
        return Request(service, "ingress", number, (), entry)

    def _finish(self, request: _OpenRequest, outcome: RequestOutcome, caller: str = "") -> None:
        outcome = replace(outcome, latency=self._world.now - request.sent)
        is_forwarded = request.upstream is not None and not outcome.error
        self._world.observe(
            request.entry,
            ResponseReceived(
                port=None if request.action.port == "ping" else request.action.port,
                caller=caller or None,
                name=request.action.to,
                service=outcome.callee or None,
                answerer=outcome.task or None,
                source=request.entry if caller else request.action.source,
                address=outcome.route.address or None,
                target=outcome.route.node or None,
                error=outcome.error or None,
                cause=outcome.root_cause_outcome.cause or None,
                duration=outcome.latency / SECOND,
                backend=outcome.calls[-1].task if is_forwarded else None,
                backend_node=outcome.calls[-1].route.node if is_forwarded else None,
            ),
        )
        request.on_outcome(outcome)
