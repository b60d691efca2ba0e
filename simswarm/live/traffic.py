"""Generate a scenario's `traffic` in a live run by sending real requests from the hosts.

Flows, retries, load balancers and counting are those of a simulation. This adds:

    requests that are not measured   they were late, or need IPVS and the machine has none
    probes before t = 0              a stack is ready when requests on each flow's path succeed

Single requests are sent by `client.py`. Unmeasured requests are evaluated in `expectations/`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from simswarm.live.client import NOT_MEASURED, LiveClient, Upstream
from simswarm.live.docker_swarm.ipvs import NO_IPVS
from simswarm.live.supervisor.following import ObservationLostError
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.tables import KnownTasks
from simswarm.runner.progress.waiting import GOSSIP_PATIENCE, POLL_INTERVAL, is_ready
from simswarm.runner.state.dependencies import find_called_virtual_ip, has_virtual_ip
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic.flows import (
    FlowState,
    PendingRequest,
    TrafficRunner,
    infer_container_port,
)
from simswarm.scenario.model.applications import Call
from simswarm.scenario.model.traffic import CheckingBalancer
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.trace.gossip import MemberStateChanged
from simswarm.worlds.live.guest.commands import CountGossipPeers, HasIPVS
from simswarm.worlds.sim.traffic.balancer import HEALTHY_THRESHOLD
from simswarm.worlds.sim.traffic.requests import (
    BY_PORT,
    TIMED_OUT,
    BrokenConnection,
    Client,
    Request,
    RequestOutcome,
)

PROBE_TIMEOUT: Duration = 40 * SECOND
"""The timeout for a traffic flow's readiness probes; some flows are expected to fail.

It is long enough for gossip to sync all tables once.
"""
PROBES = 3
"""The number of readiness probes that must succeed from each entry point."""


@dataclass(slots=True, eq=False)
class _ReadinessProbeState:
    """The state of one flow's readiness probes, which are sent in rounds."""

    open: int = 0
    error: str = "no probe has completed"
    """The last error of the last round; empty if it had none."""
    next_error: str = ""
    """The last error so far in the current round."""


class LiveTraffic(TrafficRunner):
    """Generates and tracks all client requests of one live run."""

    def __init__(
        self,
        world: RealTimeWorld,
        view: ClusterView,
        inferred: InferenceResult,
        names: Sequence[str],
        entropy: Entropy,
    ) -> None:
        super().__init__(world, view, inferred, names, entropy)
        assert world.fleet is not None, (
            "sending requests requires nodes that run in Docker containers"
        )
        self._live = world
        self._fleet = world.fleet
        self._tasks = KnownTasks(view)
        self._clients: dict[FlowState, LiveClient] = {}
        self._probes = {state: _ReadinessProbeState() for state in self.flows}
        self._ready_since: Instant | None = None
        """The world's time since which all tasks have listened, before t = 0."""
        self._is_ipvs_missing = False
        self._notes: list[str] = []
        world.add_observer(self._tasks)

    def prepare(self, *, runs_applications: bool) -> None:
        """Prepare the flows, and check whether the hosts have IPVS for load balancing."""
        has_needs = any(application.needs for application in self._view.applications.values())
        if (self.flows or has_needs) and self._live.record.kind == "docker":
            self._is_ipvs_missing = not all(
                self._fleet.ask_all_hosts(lambda host: HasIPVS(), bool).values()
            )
        if has_needs and self._is_ipvs_missing:
            self._check_virtual_ip_dependencies(None)
        super().prepare(runs_applications=runs_applications)

    def _check_virtual_ip_dependencies(self, _: None) -> None:
        """Abort the run if a service depends on a virtual IP that the kernel can't provide."""
        self._live.env.call_in(POLL_INTERVAL, self._check_virtual_ip_dependencies, None)
        for service, facts in self._view.committed.services_by_name.items():
            application = self._view.applications.get(service)
            networks = [network.target for network in facts.service.spec.task.networks]
            for name in () if application is None else application.needs:
                if has_virtual_ip(self._view, name, networks):
                    reason = NO_IPVS.format(f"the virtual IP of {name}")
                    raise ObservationLostError(f"{service} can't reach its dependencies: {reason}")

    def warnings(self) -> Iterator[str]:
        """Yield the traffic-related warnings to include in the run's result."""
        yield from self._notes
        yield from super().warnings()

    # ── clients ──────────────────────────────────────────────────────────────────────────────

    def _start_applications(self) -> None:
        """Skip starting simulated applications, because real containers serve the requests."""

    def _create_client(
        self,
        state: FlowState,
        entropy: Entropy,
        on_break: Callable[[BrokenConnection], None] | None,
    ) -> Client:
        upstream = partial(self._choose_upstream, state)
        client = self._clients[state] = LiveClient(
            self._live, self._fleet, self._view, state.name, state.flow, entropy, upstream, on_break
        )
        client.balancer = self._assign_balancer(state, entropy)
        return client

    def _attach_client(self, node: str, networks: Sequence[str]) -> bool:
        """Return True if the node already runs a container on one of the given networks.

        A live client sends from an existing container, and never attaches its own.
        """
        known = self._view.committed.services_by_name
        return any(
            network.target in networks
            for container in self._view.truth.containers.values()
            if container.node == node and container.service in known
            for network in known[container.service].service.spec.task.networks
        )

    def _choose_upstream(self, state: FlowState) -> Upstream:
        """Return the service to which the proxy should pass the next request of a flow."""
        assert state.service is not None, "expected the traffic flow to have a service"
        name = state.flow.service or state.service.spec.name
        return Upstream(name, infer_container_port(state.service))

    # ── requests that are not measured ───────────────────────────────────────────────────────

    def _explain_unmeasurable(self, state: FlowState, request: Request | None) -> str:
        flow = state.flow
        view = self._view
        if request is None:
            is_up = flow.source in view.nodes and view.truth.is_up_or_paused(flow.source)
            if is_up and flow.via not in BY_PORT:
                return f"a live client needs a container of the service's network on {flow.source}"
            return ""
        if not self._is_ipvs_missing:
            return ""
        if request.via == "ingress":
            return NO_IPVS.format("the routing mesh")
        if request.via == "vip" and has_virtual_ip(view, request.service, request.networks):
            return NO_IPVS.format(f"the virtual IP of {request.service}")
        assert state.service is not None, "expected the traffic flow to have a service"
        passed_on: tuple[Call, ...] = ()
        if (site := self._inferred.find_site(flow)) is not None:
            selected = Call(to=state.service.spec.name)
            passed_on = (*site.own_calls, *site.guards, site.upstream if flow.service else selected)
        name = find_called_virtual_ip(view, flow.through or state.service.spec.name, passed_on)
        return NO_IPVS.format(f"the virtual IP of {name}") if name else ""

    def _on_attempt(self, sent: PendingRequest, outcome: RequestOutcome) -> None:
        if outcome.error != NOT_MEASURED:
            super()._on_attempt(sent, outcome)
            return
        state = sent.state
        state.sent -= 1
        state.outages.cancel(sent.number)
        self._view.requests.cancel(state.name, sent.in_flight_for, sent.at)
        self._view.requests.miss(state.name, sent.in_flight_for, sent.at, outcome.cause)

    def _attribute_to_upstream(self, sent: PendingRequest, proxy: str) -> None:
        super()._attribute_to_upstream(sent, proxy)
        if sent.attempts[-1].error != TIMED_OUT:
            return
        for name in sent.state.upstreams:
            if name not in sent.counts_for:
                reason = f"without a response, it is unknown where {proxy} sent a request"
                self._view.requests.log(sent.state.name, name).miss(sent.at, reason)

    # ── before t = 0 ─────────────────────────────────────────────────────────────────────────

    def wait_for_gossip(self) -> str | None:
        """Run a new swarm until each node has all other nodes in its gossip group.

        Return None on success, or the reason after a timeout.
        """
        limit = self._live.now + GOSSIP_PATIENCE
        while not self._has_gossip_settled():
            if self._live.now >= limit:
                return "gossip membership had not converged"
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
        for record in self._live.get_buffered_records(MemberStateChanged):
            truth.on_record(record)
        return all(truth.gossip_group_size(node) >= len(nodes) for node in nodes)

    def begin(self) -> None:
        """Start sending requests, and add a note for each flow whose probes timed out."""
        for state in self.flows if self._ready_since is not None else ():
            if reason := self._describe_pending_readiness_probes(state):
                self._notes.append(f"the run began although {reason}")
        super().begin()

    def unsettled_reason(self) -> str:
        """Describe a node, proxy or load balancer with stale state; return "" if there is none."""
        if stale := self._tasks.describe_stale_tables():
            return stale
        if self._has_begun:
            return next(filter(None, map(self._describe_stale_balancer, self.flows)), "")
        if self._ready_since is None:
            self._ready_since = self._live.now
        waited = self._live.now - self._ready_since
        polls = map(self._directory.find_polling, self._view.applications)
        poll = max((polling.interval for polling in polls if polling), default=0)
        if waited < poll:
            return "a proxy hasn't refreshed its task list yet"
        reasons = (
            self._describe_pending_readiness_probes(state)
            for state in self.flows
            if waited < poll + _compute_probe_timeout(state)
        )
        return next(filter(None, reasons), "")

    def _describe_stale_balancer(self, state: FlowState) -> str:
        if state.request is None or self._explain_unmeasurable(state, state.request):
            return ""
        node = state.client.find_stale_backend(state.request)
        return (
            f"the load balancer of {state.name} has a stale health status for {node}"
            if node
            else ""
        )

    def _describe_pending_readiness_probes(self, state: FlowState) -> str:
        """Return the reason why a traffic flow hasn't passed its readiness probes.

        Return "" if the flow has passed them or can't be probed.
        """
        self._choose_services(state)
        request = self._build_request(state)
        if request is None or self._explain_unmeasurable(state, request):
            return ""
        error = self._probes[state].error
        return (
            f"the probes of {state.name} fail: {error}"
            if error
            else self._describe_stale_balancer(state)
        )

    def _register_request(self, state: FlowState, request: Request) -> None:
        """Register an upcoming request, and send a round of probes if all tasks are listening."""
        if self._explain_unmeasurable(state, request):
            return
        super()._register_request(state, request)
        probes = self._probes[state]
        client = self._clients[state]
        if not is_ready(self._view):
            self._ready_since = None
            probes.error = "some tasks are not listening yet"
        elif probes.error and not probes.open:
            entries = client.list_entry_points(request)
            if request.via == "host":
                entries = [
                    entry
                    for entry in entries
                    if client.should_accept_connections(request, entry.node)
                ]
            entries *= PROBES
            probes.open = len(entries)
            probes.next_error = ""
            for entry in entries:
                client.probe(request, entry, partial(_on_probe, probes))


def _on_probe(probes: _ReadinessProbeState, outcome: RequestOutcome) -> None:
    probes.open -= 1
    if outcome.error:
        probes.next_error = ": ".join(filter(None, (outcome.error, outcome.cause)))
    if not probes.open:
        probes.error = probes.next_error


def _compute_probe_timeout(state: FlowState) -> Duration:
    """Return the timeout for a flow's probes and its load balancer to succeed."""
    balancer = state.flow.balancer or CheckingBalancer()
    if not isinstance(balancer, CheckingBalancer):
        return PROBE_TIMEOUT
    return PROBE_TIMEOUT + balancer.check * (max(balancer.failures, HEALTHY_THRESHOLD) + 1)
