"""Form a swarm before t = 0: all nodes are up, joined and ready, and m1 leads.

    boot all ──> m1: swarm init ──tokens──> m2, m3 …: swarm join, one by one ──> the workers
             ──> all nodes are ready ──> the operator sets labels ──> t = 0: the real network

It runs on the same kernel with the `perfect` network and no faults, through the same requests and
messages as ever; its records have negative times and count in the digest. Machines that are in a
swarm already are left as they are. A cluster that is not `formed` is only switched on: its scenario
makes a swarm of it.

Source: `docker swarm init` and `docker swarm join`, as any operator types them.
Not here: joining itself (`node/swarm_lifecycle.py`, `node/enrolment.py`), the deployments at 0
(`runner.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from simswarm.base.errors import SimswarmError
from simswarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.base.values import Value, replace
from simswarm.manager.ca.bootstrap import INGRESS, PREDEFINED
from simswarm.model.config import NodeConfig, RaftSettings
from simswarm.model.defaults import ENGINE_PLUGINS
from simswarm.model.networks import NetworkSpec
from simswarm.model.objects import NodeDescription, NodeState
from simswarm.model.secrets_configs import KINDS, SECRET_PROVIDER, SecretOrConfigSpec
from simswarm.model.specs import ClusterSpec, NodeRole, Resources
from simswarm.runner.state.committed import CommittedState
from simswarm.scenario.model import Cluster, Machine, Scenario
from simswarm.scenario.model.cluster import Existing
from simswarm.sim.machine.clock import ClockModel
from simswarm.sim.network.profiles import perfect
from simswarm.sim.world import World
from simswarm.wire.control import (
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
    Result,
    UpdateNode,
)

DEFAULT_CPUS = 4
DEFAULT_MEMORY = 8 * 2**30
"""The defaults of a machine: an ordinary virtual machine."""
LIMIT: Duration = 10 * 60 * SECOND
"""A formation that takes longer has failed."""
SLICE: Duration = 50 * MILLISECOND
PARTS_PER_MILLION = 1_000
UNKNOWN = b"unknown"
"""The content of secrets and configs that exist before a scenario begins."""


class FormationFailed(SimswarmError):
    """The swarm did not come up: the settings don't allow it, or simswarm has a bug."""

    code = "failed precondition"


def node_configs(cluster: Cluster) -> list[NodeConfig]:
    """Return the settings with which each machine boots, managers first. None is in a swarm yet."""
    return [_config(cluster, machine) for machine in cluster.machines]


def joining_config(cluster: Cluster, name: str) -> NodeConfig:
    """Return the settings of a machine that is added later."""
    machine = next((one for one in cluster.machines if one.name == name), None)
    config = _config(cluster, machine or replace(cluster.machines[-1], name=name))
    return replace(config, role=NodeRole.WORKER)


def _config(cluster: Cluster, machine: Machine) -> NodeConfig:
    cpus = DEFAULT_CPUS * 10**9 if machine.nano_cpus is None else machine.nano_cpus
    memory = DEFAULT_MEMORY if machine.memory_bytes is None else machine.memory_bytes
    raft = cluster.raft
    return NodeConfig(
        name=machine.name,
        address=machine.name,
        role=machine.role,
        managers=(),
        description=NodeDescription(
            hostname=machine.name,
            resources=Resources(cpus, memory, machine.generic),
            engine_version=cluster.engine,
            plugins=ENGINE_PLUGINS
            + tuple((SECRET_PROVIDER, name) for name in sorted(cluster.secret_drivers)),
        ),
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
            snapshot_interval=raft.snapshot_interval,
            snapshot_keep=raft.log_entries_for_slow_followers,
        ),
        gossip=cluster.gossip,
        lifeguard=cluster.lifeguard,
    )


def build_world(
    scenario: Scenario,
    seed: int,
    record_steps: tuple[int, int] | None = None,
    *,
    digest: bool = True,
) -> World:
    """Create the machines of a scenario, switched off, in the network that is used while the swarm
    forms."""
    level = scenario.x_trace
    world = World(seed, profile=perfect(), level=level, record_steps=record_steps, hashes=digest)
    world.images.runs_commands = scenario.cluster.commands
    for machine in scenario.cluster.machines:
        world.add(
            _config(scenario.cluster, machine),
            clock=ClockModel(machine.skew, machine.drift_ppm * PARTS_PER_MILLION),
            service_time=machine.service_time,
            zone=machine.zone or "",
        )
    return world


class SwarmBootstrap:
    """Brings one swarm up."""

    def __init__(
        self,
        world: World,
        cluster: Cluster,
        facts: CommittedState,
        on_wait: Callable[[], None] | None = None,
    ) -> None:
        """`on_wait` is called regularly while the swarm forms."""
        self._on_wait = on_wait
        self._world = world
        self._end = world.now + LIMIT
        self._committed = facts
        self._formed = cluster.formed
        self._managers = cluster.manager_names
        self.first = self._managers[0]
        self._labels = {machine.name: machine.labels for machine in cluster.machines}
        self._pending: dict[str, None] = {}

    def run(self) -> None:
        """Boot everything; if there is to be a swarm at t = 0, wait until it is as it has to be.

        Raises:
            FormationFailed: it does not get there.
        """
        for name in self._world.hosts:
            self._world.boot(name)
        if not self._formed:
            return
        known = self._answers((self.first,), "info", GetInfo())[0]
        if isinstance(known, Info) and not known.node_id:
            self._join()
        self._wait(self._all_ready, "nodes are not ready")
        if any(self._labels.values()):
            self._ask()
            self._wait(self._all_labelled, "labels are not set")

    def create(self, existing: Existing) -> None:
        """Create what stacks expect to find in the swarm.

        Raises:
            FormationFailed: the swarm refuses it, such as an invalid name.
        """
        requests: list[tuple[str, Value]] = [
            (f"network create {name}", CreateNetwork(NetworkSpec(name, attachable=True)))
            for name in dict.fromkeys(existing.networks)
            if name not in [one.name for one in (INGRESS, *PREDEFINED)]
        ]
        for kind in KINDS:
            for name in dict.fromkeys(getattr(existing, f"{kind}s")):
                spec = SecretOrConfigSpec(name, UNKNOWN)
                requests.append((f"{kind} create {name}", CreateSecretOrConfig(kind, spec)))
        for command, request in requests:
            self._answers((self.first,), command, request)
        for volume, nodes in existing.volumes.items():
            for node in nodes:
                self._world.observe(node, "volume.existing", volume=volume)

    def _join(self) -> None:
        """Let the first machine found a swarm, and the others join it."""
        self._answers((self.first,), "swarm init", InitSwarm())
        (found,) = self._answers((self.first,), "swarm join-token", GetCluster())
        root_ca = found.cluster.root_ca if isinstance(found, ClusterResult) else None
        assert root_ca is not None, "who founds a swarm makes its root"
        for name in self._managers[1:]:  # one by one: Raft takes one at a time anyway
            self._answers(
                (name,), "swarm join", JoinSwarm((self.first,), root_ca.token(NodeRole.MANAGER))
            )
        workers = tuple(name for name in self._world.hosts if name not in self._managers)
        self._answers(
            workers, "swarm join", JoinSwarm(self._managers, root_ca.token(NodeRole.WORKER))
        )
        # a machine that comes up with an empty disk later joins by itself, as a new one
        for name in self._world.hosts:
            role = NodeRole.MANAGER if name in self._managers else NodeRole.WORKER
            self._world.configure_rejoin(name, self._managers, root_ca.token(role))

    def _answers(self, names: Sequence[str], command: str, request: Value) -> list[Result | None]:
        """Ask several machines at once, as this docker command does, and return their answers.

        Raises:
            FormationFailed: one refuses, or says nothing.
        """
        answers: list[Result | None] = []
        for name in names:
            self._world.call(name, request, answers.append, LIMIT)
        self._wait(lambda: len(answers) == len(names), f"'docker {command}' is not done")
        for answer in answers:
            if answer is None or isinstance(answer, CallFailed):
                why = "no answer" if answer is None else answer.message
                raise FormationFailed(f"formation: docker {command}: {why}")
        return answers

    def _wait(self, done: Callable[[], bool], what: str) -> None:
        while not done():
            if self._world.now > self._end:
                raise FormationFailed(f"formation: {what} after {LIMIT // SECOND} s")
            if self._on_wait is not None:
                self._on_wait()
            self._world.run(self._world.now + SLICE)

    def _all_ready(self) -> bool:
        """True if every machine is a ready node."""
        nodes = [facts.node for facts in self._committed.nodes.values()]
        ready = [node for node in nodes if node.status.state is NodeState.READY]
        return sum(node.description is not None for node in ready) == len(self._world.hosts)

    def _all_labelled(self) -> bool:
        """True if every node has the labels it should have."""
        return all(
            facts.node.spec.labels == self._labels[facts.node.name]
            for facts in self._committed.nodes.values()
        )

    # ── the operator, who gives the nodes their labels ───────────────────────────────────────

    def _ask(self) -> None:
        self._world.call(self.first, ListNodes(), self._on_nodes, 20 * SECOND)

    def _on_nodes(self, result: Result | None) -> None:
        """Change the nodes that lack labels."""
        if not isinstance(result, NodeList):
            self._ask()
            return
        lacking = [node for node in result.nodes if node.spec.labels != self._labels[node.name]]
        self._pending = {node.id: None for node in lacking}
        for node in lacking:
            spec = replace(node.spec, labels=self._labels[node.name])
            request = UpdateNode(node.id, node.meta.version, spec)
            self._world.call(self.first, request, self._on_updated, 20 * SECOND)

    def _on_updated(self, result: Result | None) -> None:
        """Take one answer. After a refusal, because the node has changed meanwhile, ask again."""
        if isinstance(result, NodeResult):
            self._pending.pop(result.node.id, None)
        elif self._pending:
            self._pending.clear()
            self._ask()
