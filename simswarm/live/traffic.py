"""The `traffic` of a live run, on simswarm's nodes or on Docker's: real requests from the hosts.

Flows, retries, load balancers and counting are those of a simulation. This adds:

    requests that are not measured   they were late, or need IPVS and the machine has none
    probes before t = 0              a stack is ready when requests on each flow's way succeed

Not here: one request (`client.py`), verdicts on what wasn't measured (`expectations/`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, cast

from simswarm.live.client import NOT_MEASURED, LiveClient, Upstream
from simswarm.live.supervisor.following import Unobserved
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.tables import KnownTasks
from simswarm.runner.state.dependencies import called_virtual_ip, has_virtual_ip
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic import FlowState, Sent, TrafficRunner, container_port
from simswarm.runner.waiting import GOSSIP_PATIENCE, POLL_INTERVAL, is_ready
from simswarm.scenario.inference import Inferred
from simswarm.scenario.model.traffic import CheckingBalancer
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.worlds.live.guest.orders import CountGossipPeers, HasIPVS
from simswarm.worlds.sim.traffic.balancer import GOOD_CHECKS
from simswarm.worlds.sim.traffic.requests import BY_PORT, Break, Client, Outcome, Request
from simswarm.worlds.sim.world import World

PROBE_PATIENCE: Duration = 40 * SECOND
"""A flow may be meant to fail. Its probes are given up after this time, in which gossip has synced
all tables once."""
PROBES = 3
"""The number of probes from each entry that must all succeed."""
NO_IPVS = "Docker needs IPVS for {}, and the kernel of this machine has none"


@dataclass(slots=True, eq=False)
class _Probes:
    """The probes of one flow. They go out in rounds."""

    open: int = 0
    error: str = "no probe has ended"
    """The last error of the last round; empty if it had none."""
    next_error: str = ""
    """The same for the round that is under way."""


class LiveTraffic(TrafficRunner):
    """All requests of one live run."""

    def __init__(
        self,
        world: RealTimeWorld[Any],
        view: ClusterView,
        inferred: Inferred,
        names: Sequence[str],
        entropy: Entropy,
    ) -> None:
        super().__init__(cast("World", world), view, inferred, names, entropy)
        assert world.fleet is not None, "only hosts send requests"
        self._live, self._fleet, self._tasks = world, world.fleet, KnownTasks(view)
        self._clients: dict[FlowState, LiveClient] = {}
        self._probes = {state: _Probes() for state in self.flows}
        self._ready_since: Instant | None = None
        """The world's time since which all tasks have listened, before t = 0."""
        self._lacks_ipvs = False
        self._notes: list[str] = []
        world.observers.append(self._tasks)

    def prepare(self) -> None:
        """Also find out if the swarm can balance connections."""
        has_needs = any(one.needs for one in self._view.applications.values())
        if (self.flows or has_needs) and self._live.record.kind == "docker":
            self._lacks_ipvs = not all(self._fleet.ask_all(lambda host: HasIPVS(), bool).values())
        if has_needs and self._lacks_ipvs:
            self._check_needs(None)
        super().prepare()

    def _check_needs(self, _: None) -> None:
        """End the run if a service needs a virtual IP, because its tasks would never run."""
        self._live.env.call_in(POLL_INTERVAL, self._check_needs, None)
        for service, facts in self._view.committed.services_by_name.items():
            application = self._view.applications.get(service)
            networks = [network.target for network in facts.service.spec.task.networks]
            for name in () if application is None else application.needs:
                if has_virtual_ip(self._view, name, networks):
                    reason = NO_IPVS.format(f"the virtual IP of {name}")
                    raise Unobserved(f"{service} can't reach what it needs: {reason}")

    def warnings(self) -> Iterator[str]:
        """Yield notes for the result."""
        yield from self._notes
        yield from super().warnings()

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def _start_applications(self) -> None:
        """Do nothing: the real containers answer."""

    def _new_client(
        self, state: FlowState, entropy: Entropy, on_break: Callable[[Break], None] | None
    ) -> Client:
        upstream = partial(self._upstream, state)
        client = self._clients[state] = LiveClient(
            self._live, self._view, state.name, state.flow, entropy, upstream, on_break
        )
        client.balancer = self._new_balancer(state, entropy)
        return client

    def _attach(self, node: str, networks: Sequence[str]) -> bool:
        """Return True if a container on the node can send: a live client attaches none itself."""
        known = self._view.committed.services_by_name
        return any(
            network.target in networks
            for one in self._view.truth.containers.values()
            if one.node == node and one.service in known
            for network in known[one.service].service.spec.task.networks
        )

    def _upstream(self, state: FlowState) -> Upstream:
        """Return the service to which the proxy should pass the next request of a flow."""
        assert state.service is not None, "a request has been made for it"
        name = state.flow.service or state.service.spec.name
        return Upstream(name, container_port(state.service))

    # ── requests that are not measured ───────────────────────────────────────────────────────

    def _why_unmeasurable(self, state: FlowState, request: Request | None) -> str:
        flow, view = state.flow, self._view
        if request is None:
            is_up = flow.source in view.nodes and view.truth.is_up(flow.source)
            if is_up and flow.via not in BY_PORT:
                return f"a live client needs a container of the service's network on {flow.source}"
            return ""
        if not self._lacks_ipvs:
            return ""
        if request.via == "ingress":
            return NO_IPVS.format("the routing mesh")
        if request.via == "vip" and has_virtual_ip(view, request.service, request.networks):
            return NO_IPVS.format(f"the virtual IP of {request.service}")
        assert state.service is not None, "a request has been made for it"
        upstream = self._upstream(state).service if flow.through else ""
        name = called_virtual_ip(view, flow.through or state.service.spec.name, upstream)
        return NO_IPVS.format(f"the virtual IP of {name}") if name else ""

    def _on_attempt(self, sent: Sent, outcome: Outcome) -> None:
        if outcome.error != NOT_MEASURED:
            super()._on_attempt(sent, outcome)
            return
        state = sent.state
        state.sent -= 1
        state.outages.cancel(sent.number)
        self._view.requests.cancel(state.name, sent.counts_for, sent.at)
        self._view.requests.miss(state.name, sent.counts_for, sent.at, outcome.cause)

    # ── before t = 0 ─────────────────────────────────────────────────────────────────────────

    def wait_for_gossip(self) -> str | None:
        """Let a new swarm run until each node has all others in its gossip group. Return the
        reason if that takes too long."""
        limit = self._live.now + GOSSIP_PATIENCE
        while not self._has_gossip_settled():
            if self._live.now >= limit:
                return "not all nodes knew each other"
            self._live.run(self._live.now + POLL_INTERVAL)
        return None

    def _has_gossip_settled(self) -> bool:
        nodes = self._view.nodes
        if self._live.record.kind == "docker":
            # Docker shows only the peers on a network, and a node may not be on `ingress` yet.
            counts = [self._fleet.ask(node, CountGossipPeers(), int) for node in nodes]
            seen = [count for count in counts if count]
            return all(count >= len(seen) for count in seen)
        truth = GroundTruth()
        for record in self._live.early_records("gossip.member"):
            truth.on_record(record)
        return all(truth.gossip_group_size(node) >= len(nodes) for node in nodes)

    def begin(self) -> None:
        """Start to send, and note the flows whose probes were given up."""
        for state in self.flows if self._ready_since is not None else ():
            if reason := self._why_unproven(state):
                self._notes.append(f"the run began although {reason}")
        super().begin()

    def unsettled_reason(self) -> str:
        """Return what a node, proxy or load balancer doesn't know yet; empty if nothing."""
        if stale := self._tasks.stale_tables():
            return stale
        if self._has_begun:
            return next(filter(None, map(self._misjudgement, self.flows)), "")
        if self._ready_since is None:
            self._ready_since = self._live.now
        waited = self._live.now - self._ready_since
        polls = [one.resolve for one in self._view.applications.values()]
        poll = max((one for one in polls if isinstance(one, int)), default=0)
        if waited < poll:
            return "a proxy hasn't looked for tasks again yet"
        reasons = (
            self._why_unproven(state) for state in self.flows if waited < poll + _patience(state)
        )
        return next(filter(None, reasons), "")

    def _misjudgement(self, state: FlowState) -> str:
        if state.request is None or self._why_unmeasurable(state, state.request):
            return ""
        node = state.client.misjudged_node(state.request)
        return f"the load balancer of {state.name} is wrong about {node}" if node else ""

    def _why_unproven(self, state: FlowState) -> str:
        """Return why a flow's way isn't known to work; empty also if it can't be tried."""
        self._choose_services(state)
        request = self._request(state)
        if request is None or self._why_unmeasurable(state, request):
            return ""
        error = self._probes[state].error
        return f"the probes of {state.name} fail: {error}" if error else self._misjudgement(state)

    def _expect(self, state: FlowState, request: Request) -> None:
        """Also send a round of probes, if all tasks listen."""
        if self._why_unmeasurable(state, request):
            return
        super()._expect(state, request)
        probes, client = self._probes[state], self._clients[state]
        if not is_ready(self._view):
            self._ready_since, probes.error = None, "not all tasks listen"
        elif probes.error and not probes.open:
            entries = client.live_entries(request)
            if request.via == "host":
                entries = [one for one in entries if client.should_accept(request, one.node)]
            entries *= PROBES
            probes.open, probes.next_error = len(entries), ""
            for entry in entries:
                client.probe(request, entry, partial(_on_probe, probes))


def _on_probe(probes: _Probes, outcome: Outcome) -> None:
    probes.open -= 1
    if outcome.error:
        probes.next_error = ": ".join(filter(None, (outcome.error, outcome.cause)))
    if not probes.open:
        probes.error = probes.next_error


def _patience(state: FlowState) -> Duration:
    """Return the time for which a flow's probes and its load balancer are waited for."""
    balancer = state.flow.balancer or CheckingBalancer()
    if not isinstance(balancer, CheckingBalancer):
        return PROBE_PATIENCE
    return PROBE_PATIENCE + balancer.check * (max(balancer.failures, GOOD_CHECKS) + 1)
