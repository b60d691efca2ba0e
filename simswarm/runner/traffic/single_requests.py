"""Executes `request` events, which each send one request to a node's published port.

The request takes the same route as those of `traffic` (`runner/traffic/flows.py`), so it also
advances the round robin of the node's load balancer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import actions
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.worlds.sim.network.streams import SYN_TIMEOUT
from simswarm.worlds.sim.traffic.balancer import Balancer
from simswarm.worlds.sim.traffic.client import SimulatedClient
from simswarm.worlds.sim.traffic.requests import RESPONSE_SIZE, TIMED_OUT, Outcome, Request
from simswarm.worlds.sim.traffic.servers import Servers
from simswarm.worlds.sim.traffic.tcp import generate_backoff_timeouts


@dataclass(slots=True, eq=False)
class _OpenRequest:
    on_outcome: Callable[[Outcome], None]
    action: actions.Request
    entropy: Entropy
    sent: Instant
    retry_delays: Iterator[Duration]


class SingleRequests:
    """Sends the requests of a run's `request` events, and records their outcomes."""

    def __init__(self, servers: Servers, view: ClusterView) -> None:
        self._servers, self._world, self._view = servers, servers.world, view

    def send(
        self, action: actions.Request, entropy: Entropy, on_outcome: Callable[[Outcome], None]
    ) -> None:
        """Send the request of an event. Its nodes must exist."""
        delays = generate_backoff_timeouts(SYN_TIMEOUT)
        self._connect(_OpenRequest(on_outcome, action, entropy, self._world.now, delays))

    def _connect(self, request: _OpenRequest) -> None:
        """Hand the request to its entry node, or retry as TCP does while the node is cut off."""
        action, env = request.action, self._world.env
        left = request.sent + action.timeout - self._world.now
        if left <= 0:
            cause = f"no packets pass between {action.source} and {action.node}"
            self._finish(request, Outcome(action.node, error=TIMED_OUT, cause=cause))
        elif self._is_entry_cut_off(action):
            env.call_in(min(next(request.retry_delays), left), self._connect, request)
        else:
            client = SimulatedClient(
                self._servers, request.entropy, left, RESPONSE_SIZE, pool=None, reached=set()
            )
            # A balancer without health checks uses the entry node even if that node is down.
            client.balancer = Balancer(env, request.entropy, checks=None)
            client.send(self._build_request(action), lambda outcome: self._finish(request, outcome))

    def _is_entry_cut_off(self, action: actions.Request) -> bool:
        if action.source is None or action.source == action.node:
            return False
        return not self._view.can_containers_communicate(action.source, action.node)

    def _build_request(self, action: actions.Request) -> Request:
        """Address the service that publishes the port, preferring a host-mode port of the node."""
        entry, containers = (action.node,), self._view.truth.containers.values()
        local_services = {item.service for item in containers if item.node == action.node}
        publishers = [
            (name, port)
            for name, facts in self._view.committed.services_by_name.items()
            if facts.service.endpoint is not None
            for port in facts.service.endpoint.ports
            if port.published == action.port
        ]
        over_tcp = [(name, port) for name, port in publishers if port.protocol == "tcp"]
        if publishers and not over_tcp:
            # Name the service in the refusal; a request for port 0 is always refused.
            return Request(publishers[0][0], "host", 0, (), entry)
        for name, port in over_tcp:
            if port.mode == "host" and name in local_services:
                return Request(name, "host", action.port, (), entry)
        # Even without such a service, the entry node's tables decide: they may be out of date.
        service = next((name for name, port in over_tcp if port.mode == "ingress"), "")
        return Request(service, "ingress", action.port, (), entry)

    def _finish(self, request: _OpenRequest, outcome: Outcome) -> None:
        outcome = outcome._replace(latency=self._world.now - request.sent)
        self._world.observe(
            request.action.node,
            "traffic.response",
            port=request.action.port,
            service=outcome.callee or None,
            answerer=outcome.task or None,
            source=request.action.source,
            address=outcome.route.address or None,
            target=outcome.route.node or None,
            error=outcome.error or None,
            cause=outcome.root_cause_outcome.cause or None,
            duration=outcome.latency / SECOND,
        )
        request.on_outcome(outcome)
