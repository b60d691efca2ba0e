"""Forms the swarm before a scenario starts: all nodes join the first leader, such as m1.

    boot all ──> m1: swarm init ──tokens──> m2, m3 …: swarm join, one by one ──> the workers
             ──> all nodes are ready ──> the operator configures them ──> t = 0: scenario's network

This phase is part of the simulation and uses ordinary requests, but with the `perfect` network and
no faults. Its trace records have negative times and count in the run's digest. Machines that are
already in a swarm are left alone. With `formed: false` the machines only boot, and the scenario's
events create the swarm.

Source: `docker swarm init` and `docker swarm join`, as any operator types them.
Joining is implemented in `swarm/node/`. `startup.py` continues from here to t = 0.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Network

from simswarm.docker.compose.stacks import add_stack_label
from simswarm.runner.state.committed import CommittedState
from simswarm.scenario.loading.externals import list_declared_resources
from simswarm.scenario.model import Cluster, Machine, Scenario
from simswarm.scenario.model.cluster import LongTimers
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.trace.nodes import VolumeExisted
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import INGRESS, PREDEFINED
from simswarm.swarm.model.config import NodeConfig, RaftSettings
from simswarm.swarm.model.networks import IpamConfig, NetworkSpec, Subnet
from simswarm.swarm.model.objects import Node, NodeState
from simswarm.swarm.model.secrets_configs import KINDS, SecretOrConfigSpec
from simswarm.swarm.model.specs import Availability, ClusterSpec, NodeRole, NodeSpec
from simswarm.swarm.node.refusals import JOIN_TIMEOUT_TEXT
from simswarm.swarm.pki.certificates import Authority
from simswarm.swarm.wire.control import (
    CallFailed,
    ClusterResult,
    CreateNetwork,
    CreateSecretOrConfig,
    GetCluster,
    GetInfo,
    Info,
    InitSwarm,
    JoinSwarm,
    ListNodes,
    NodeList,
    NodeResult,
    RestoreService,
    Result,
    UpdateNode,
)
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.external_cas import SimulatedCA
from simswarm.worlds.sim.machine.clock import ClockModel
from simswarm.worlds.sim.machine.volumes import LocalVolume
from simswarm.worlds.sim.network.profiles import perfect
from simswarm.worlds.sim.world import SimulatedWorld
from simswarm.worlds.world import World

TIMEOUT: Duration = 10 * 60 * SECOND
"""The time limit for forming the swarm."""
POLL_INTERVAL: Duration = 50 * MILLISECOND
PPB_PER_PPM = 1_000
"""Converts clock drift from parts per million to parts per billion."""
UNKNOWN = b"unknown"
"""The placeholder content of secrets and configs that exist before a scenario begins."""


class FormationFailed(SimswarmError):
    """The swarm did not come up: the settings don't allow it, or simswarm has a bug."""

    code = "failed precondition"


def build_node_configs(cluster: Cluster) -> list[NodeConfig]:
    """Return the initial configuration of each machine, managers first.

    No machine has joined a swarm yet.
    """
    return [_build_node_config(cluster, machine) for machine in cluster.machines]


def build_joining_config(cluster: Cluster, name: str) -> NodeConfig:
    """Return the initial configuration of a machine that joins the swarm during the run."""
    return _build_node_config(cluster, cluster.machine(name, NodeRole.WORKER, 0))


def _build_node_config(cluster: Cluster, machine: Machine) -> NodeConfig:
    raft = cluster.raft
    timers = cluster.long_timers or LongTimers()
    return NodeConfig(
        name=machine.name,
        address=machine.name,
        role=machine.role,
        managers=(),
        description=machine.description,
        raft=RaftSettings(
            tick=raft.tick,
            election_ticks=raft.election_tick,
            heartbeat_ticks=raft.heartbeat_tick,
            check_quorum=raft.check_quorum,
            pre_vote=raft.pre_vote,
            snapshot_interval=raft.snapshot_interval,
            snapshot_keep=raft.log_entries_for_slow_followers,
        ),
        cluster=ClusterSpec(
            task_history_limit=cluster.task_history,
            dispatcher_heartbeat=cluster.dispatcher_heartbeat,
            address_pool=cluster.address_pool,
            subnet_size=cluster.prefix,
            certificate_lifetime=timers.cert_expiry,
            snapshot_interval=raft.snapshot_interval,
            snapshot_keep=raft.log_entries_for_slow_followers,
        ),
        gossip=cluster.gossip,
        lifeguard=cluster.lifeguard,
        long_timer_speedup=timers.speedup,
        strategy=cluster.strategy,
    )


def build_world(
    scenario: Scenario,
    seed: int,
    record_steps: tuple[int, int] | None = None,
    *,
    digest: bool = True,
    static_arp: bool = False,
) -> SimulatedWorld:
    """Create the simulated environment, with all machines off and a fault-free network."""
    level = scenario.x_trace
    world = SimulatedWorld(
        seed,
        profile=perfect(),
        level=level,
        record_steps=record_steps,
        hashes=digest,
        static_arp=static_arp,
    )
    world.folders = scenario.cluster.folders
    for machine in scenario.cluster.machines:
        world.add(
            _build_node_config(scenario.cluster, machine),
            clock=ClockModel(machine.skew, machine.drift_ppm * PPB_PER_PPM),
            service_time=machine.service_time,
            zone=machine.zone or "",
        )
    return world


def build_external_ca_lookup(committed: CommittedState) -> Callable[[str], SimulatedCA | None]:
    """Return a function that finds the certificate authority of any host outside the swarm.

    A scenario only names them (`docker: swarm update --external-ca protocol=cfssl,url=https://…`).
    Their operators have copied the key of the root that the swarm had when it first asked there. It
    stays the same when the swarm gets another root.
    """
    signers: dict[str, SimulatedCA] = {}

    def signer(host: str) -> SimulatedCA | None:
        root_ca = None if committed.cluster is None else committed.cluster.root_ca
        if host not in signers and root_ca is not None and root_ca.key:
            signers[host] = SimulatedCA(Authority(root_ca.certificate, root_ca.key))
        return signers.get(host)

    return signer


def allocate_existing_subnets(scenario: Scenario) -> Iterator[str]:
    """Yield subnets for the networks in `cluster.existing` that don't overlap the stacks' subnets.

    Yield nothing if no stack requests a subnet of the default address pool.
    """
    pool = IPv4Network(scenario.cluster.address_pool)
    requested = []
    for stack in scenario.all_stacks:
        for _, network in stack.config.networks:
            for subnet in network.ipam.subnets:
                with suppress(ValueError):  # IPv6, or refused by the swarm
                    requested.append(IPv4Network(subnet, strict=False))
    if any(map(pool.overlaps, requested)):
        # from the end of the pool: the swarm's own choices begin at its start
        size = 2 ** (32 - scenario.cluster.prefix)
        for first in range(int(pool[-1]) + 1 - size, int(pool[0]), -size):
            free = IPv4Network((first, scenario.cluster.prefix))
            if not any(map(free.overlaps, requested)):
                yield str(free)


def _build_existing_networks(scenario: Scenario) -> Iterator[NetworkSpec]:
    """Yield the networks of `cluster.existing`. One that a named stack declares belongs to it."""
    owners = {
        name: stack.get_deploy_arguments()[1]
        for stack in scenario.stack
        for kind, name in list_declared_resources(stack, None)
        if kind == "network"
    }
    subnets = allocate_existing_subnets(scenario)
    for name in dict.fromkeys(scenario.cluster.existing.networks):
        if name not in [network.name for network in (INGRESS, *PREDEFINED)]:
            plan = IpamConfig(subnets=(Subnet(subnet),)) if (subnet := next(subnets, "")) else None
            labels = add_stack_label(owners.get(name), ())
            yield NetworkSpec(name, labels=labels, addresses=plan, attachable=True)


class SwarmBootstrap:
    """Forms one swarm: boots its machines, joins them and configures them."""

    def __init__(
        self,
        world: World,
        cluster: Cluster,
        first: str,
        committed: CommittedState,
        on_wait: Callable[[], None] | None = None,
    ) -> None:
        """Prepare the formation by the manager `first`. `on_wait` is called periodically."""
        self._on_wait = on_wait
        self._world = world
        self._end = world.now + TIMEOUT
        self._committed = committed
        self._formed = cluster.formed
        self.first = first
        position = cluster.manager_names.index(self.first)
        self._managers = cluster.manager_names[position:] + cluster.manager_names[:position]
        self._labels = {machine.name: machine.labels for machine in cluster.machines}
        self._availability: Mapping[str, Availability] = {}
        self._pending: dict[str, None] = {}

    def run(self, availability: Mapping[str, Availability]) -> None:
        """Boot all machines, wait until all nodes are ready, and call `configure_nodes`.

        Don't wait if the scenario sets `cluster.formed` to false.

        Raises:
            FormationFailed: a command fails, or the swarm doesn't form in time.
        """
        for name in self._world.hosts:
            self._world.boot(name)
        if not self._formed:
            return
        info = self._send_request_to_machines((self.first,), "info", GetInfo())[0]
        if isinstance(info, Info) and not info.node_id:
            self._join_machines()
        self._wait_until(self._are_all_nodes_ready, "nodes are not ready")
        self.configure_nodes(availability)

    def configure_nodes(self, availability: Mapping[str, Availability]) -> None:
        """Set the labels and the availability of all nodes; nodes that aren't listed are active.

        Raises:
            FormationFailed: the nodes aren't updated in time.
        """
        self._availability = availability
        # A live swarm that is reused may have unavailable nodes from an earlier scenario.
        current = {facts.node.spec.availability for facts in self._committed.nodes.values()}
        if any(self._labels.values()) or availability or current != {Availability.ACTIVE}:
            self._start_updating_nodes()
            self._wait_until(self._are_all_nodes_configured, "labels or availability are not set")

    def create(self, scenario: Scenario) -> None:
        """Create the networks, secrets, configs and volumes that stacks expect to exist.

        Raises:
            FormationFailed: the swarm refuses it, such as an invalid name.
        """
        existing = scenario.cluster.existing
        requests: list[tuple[str, Value]] = [
            (f"network create {spec.name}", CreateNetwork(spec))
            for spec in _build_existing_networks(scenario)
        ]
        for kind in KINDS:
            for name in dict.fromkeys(getattr(existing, f"{kind}s")):
                spec = SecretOrConfigSpec(name, UNKNOWN)
                requests.append((f"{kind} create {name}", CreateSecretOrConfig(kind, spec)))
        for command, request in requests:
            self._send_request_to_machines((self.first,), command, request)
        for volume, nodes in existing.volumes.items():
            for node in nodes:
                self._world.observe(node, VolumeExisted(volume=volume))
                if isinstance(host := self._world.hosts.get(node), Host):
                    host.engine.volumes[volume] = LocalVolume(volume, host.wall(self._world.now))

    def restore(self, request: RestoreService) -> None:
        """Put a service's tasks on given nodes."""
        self._send_request_to_machines((self.first,), "service update", request)

    def _join_machines(self) -> None:
        """Run `swarm init` on the first manager and `swarm join` on all other machines."""
        self._send_request_to_machines((self.first,), "swarm init", InitSwarm())
        (response,) = self._send_request_to_machines(
            (self.first,), "swarm join-token", GetCluster()
        )
        root_ca = response.cluster.root_ca if isinstance(response, ClusterResult) else None
        assert root_ca is not None, "expected a root CA after swarm init"
        for name in self._managers[1:]:  # one by one: Raft takes one at a time anyway
            self._send_request_to_machines(
                (name,), "swarm join", JoinSwarm((self.first,), root_ca.token(NodeRole.MANAGER))
            )
        workers = tuple(name for name in self._world.hosts if name not in self._managers)
        self._send_request_to_machines(
            workers, "swarm join", JoinSwarm(self._managers, root_ca.token(NodeRole.WORKER))
        )
        # a machine that later boots with an empty disk joins by itself, as a new node
        for name in self._world.hosts:
            role = NodeRole.MANAGER if name in self._managers else NodeRole.WORKER
            self._world.configure_rejoin(name, self._managers, root_ca.token(role))

    def _send_request_to_machines(
        self, names: Sequence[str], command: str, request: Value
    ) -> list[Result | None]:
        """Send a request to each named machine, and return the responses.

        `command` is the name of the docker command, for error messages.

        Raises:
            FormationFailed: a machine returns an error or doesn't respond.
        """
        responses: list[Result | None] = []
        for name in names:
            self._world.call(name, request, responses.append, TIMEOUT)
        self._wait_until(
            lambda: len(responses) == len(names), f"'docker {command}' has not finished"
        )
        for response in responses:
            if isinstance(response, CallFailed) and response.message == JOIN_TIMEOUT_TEXT:
                continue  # The join continues, and `run` waits until all nodes are ready.
            if response is None or isinstance(response, CallFailed):
                reason = "no response" if response is None else response.message
                raise FormationFailed(f"formation: docker {command}: {reason}")
        return responses

    def _wait_until(self, done: Callable[[], bool], failure: str) -> None:
        while not done():
            if self._world.now > self._end:
                raise FormationFailed(f"formation: {failure} after {TIMEOUT // SECOND} s")
            if self._on_wait is not None:
                self._on_wait()
            self._world.run(self._world.now + POLL_INTERVAL)

    def _are_all_nodes_ready(self) -> bool:
        """Return True if every machine is a ready node."""
        nodes = [facts.node for facts in self._committed.nodes.values()]
        ready = [node for node in nodes if node.status.state is NodeState.READY]
        return sum(node.description is not None for node in ready) == len(self._world.hosts)

    def _are_all_nodes_configured(self) -> bool:
        """Return True if every node has the labels and the availability that it should have."""
        nodes = (facts.node for facts in self._committed.nodes.values())
        return all(node.spec == self._build_wanted_spec(node) for node in nodes)

    # ── labels and availability of nodes ─────────────────────────────────────────────────────

    def _build_wanted_spec(self, node: Node) -> NodeSpec:
        availability = self._availability.get(node.name, Availability.ACTIVE)
        return replace(node.spec, labels=self._labels[node.name], availability=availability)

    def _start_updating_nodes(self) -> None:
        self._world.call(self.first, ListNodes(), self._on_node_list_response, 20 * SECOND)

    def _on_node_list_response(self, result: Result | None) -> None:
        """Handle the response to a node list request by updating the nodes that differ."""
        if not isinstance(result, NodeList):
            self._start_updating_nodes()
            return
        outdated = [node for node in result.nodes if node.spec != self._build_wanted_spec(node)]
        self._pending = {node.id: None for node in outdated}
        for node in outdated:
            request = UpdateNode(node.id, node.meta.version, self._build_wanted_spec(node))
            self._world.call(self.first, request, self._on_node_update_response, 20 * SECOND)

    def _on_node_update_response(self, result: Result | None) -> None:
        """Handle the result of a node update; after a failure (a stale version), start again."""
        if isinstance(result, NodeResult):
            self._pending.pop(result.node.id, None)
        elif self._pending:
            self._pending.clear()
            self._start_updating_nodes()
