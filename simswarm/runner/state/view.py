"""The view of a cluster that checkers and conditions have: committed and real state, and events."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.check.monitor import Monitor
from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.compose.client import DEFAULT_CLIENT
from simswarm.runner.state.committed import CommittedState, ServiceFacts
from simswarm.runner.state.events import ActionResults, EventTimes
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.runner.state.requests import Requests
from simswarm.scenario.model.applications import Application
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Network
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.node.node import Node
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.network.topology import PhysicalNetwork
from simswarm.worlds.sim.traffic.tcp import tables_of
from simswarm.worlds.sim.world import World


class ClusterView:
    """The state of a cluster that conditions and expectations can refer to."""

    def __init__(self, world: World, first_managers: tuple[str, ...], monitor: Monitor) -> None:
        """`first_managers`: the managers that form the swarm."""
        self._world = world
        self._first_managers = first_managers
        self._monitor = monitor
        self.committed = CommittedState()
        """Nodes, services and tasks as the managers have committed them."""
        self.truth = GroundTruth()
        """The real state of processes, containers and disks, whatever the managers know."""
        self.event_times = EventTimes()
        self.action_results = ActionResults()
        """Events and deployments without effect."""
        self.versions = DEFAULT_CLIENT
        """The versions of the docker client that gives commands, and of the engines."""
        self.local_networks: dict[str, LocalNetworks] = {}
        """The networks that commands have created on single nodes, by node."""
        self.now: Instant = 0
        self.applications: Mapping[str, Application] = {}
        """By service, completed by inference."""
        self.flows: Mapping[str, Flow] = {}
        """The flows of `traffic` by name, completed by inference."""
        self.starting_services: list[str] = []
        """The services of the first deploy whose tasks have never all accepted connections."""
        self.requests = Requests()
        """The requests of `traffic`."""
        self.host_fault = ""
        """In a live run, a disturbance by the machine it runs on, such as a stalled disk, since
        which the swarm has not converged; else empty."""
        self.past_host_fault = ""
        """The last such disturbance, even if the swarm has converged since."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """Names of all nodes, managers first."""
        return tuple(self._world.hosts)

    @property
    def topology(self) -> PhysicalNetwork:
        """The racks, switches and physical links."""
        return self._world.topology

    @property
    def committed_lost(self) -> int:
        """Number of committed log entries that were found to be lost."""
        return self._monitor.committed_lost

    def gossip_tables(self, name: str) -> NodeNetworks | None:
        """Return the tables of a simulated node; None if it is down, live or doesn't gossip."""
        host = self._world.hosts.get(name)
        return tables_of(host) if isinstance(host, Host) else None

    def network_copies(self, name: str) -> list[Network]:
        """Return the swarm's networks that a node's engine has, even if they were removed since."""
        known, facts = self.committed, self.committed.node_named(name)
        host = self._world.hosts.get(name)
        if isinstance(host, Host) and isinstance(host.node, Node):
            facts = known.nodes.get(host.node.node_id)  # none if it is in another swarm by now
        attached = (
            ()
            if facts is None or name in self.truth.left or name in self.truth.failed
            else facts.node.attachments
        )
        ingress = [
            network.id
            for attachment in attached
            if (network := known.networks.get(attachment.network_id)) and network.spec.ingress
        ]
        ids = dict.fromkeys((*ingress, *self.truth.network_copies.get(name, ())))
        found = (known.networks.get(id) or known.removed_networks.get(id) for id in ids)
        return [network for network in found if network is not None]

    def update_starting_services(self) -> None:
        """Remove from `starting_services` the services that have finished starting."""
        for name in tuple(self.starting_services):
            service = self.committed.services_by_name.get(name)
            if service is not None and self.truth.answering[name] >= max(service.desired, 1):
                self.starting_services.remove(name)

    def is_server(self, image: str) -> bool:
        """True if the containers of a simulated image ever accept connections."""
        return self._world.registry.behaviour_of(image).listen is not None

    def ends_by_itself(self, service: ServiceFacts) -> bool:
        """True if the simulated containers of a service exit with code 0 after some time."""
        container = service.service.spec.task.container
        program = container.command + container.args
        image = self._world.registry.image_of(container.image).name
        exit = self._world.images.of_service(service.name, image, program).exit
        return exit is not None and exit.code == 0

    def can_talk(self, a: str, b: str) -> bool:
        """True if no partition separates two nodes."""
        return not self._world.is_cut(a, b) and not self._world.is_cut(b, a)

    def can_containers_talk(self, a: str, b: str) -> bool:
        """True if packets of overlay networks pass both ways between two nodes."""
        is_blocked = self._world.is_overlay_blocked
        return not is_blocked(a, b) and not is_blocked(b, a)

    @property
    def members(self) -> tuple[str, ...]:
        """The managers in the member list of the Raft group, in order of their Raft ids. A member
        whose node has lost its disk counts until it is removed from the list."""
        group = self.truth.group
        if not group:
            return self._first_managers
        return tuple(group[raft_id] for raft_id in sorted(group))

    def really_running(self, service: ServiceFacts) -> int:
        """Count the healthy containers of a service, without those that the leader can't know
        about.

        Left out are containers on removed nodes, and on nodes that are down for the managers and
        can't reach the leader. A node that is back but not yet ready counts, because it may still
        run superfluous containers.
        """
        count = self.truth.healthy.get(service.name, 0)
        for name in self.committed.removed:
            count -= self.truth.healthy_on(service.name, name)
        for facts in self.committed.not_ready.values():
            if facts.is_down and not self._reaches_leader(facts.node.name):
                count -= self.truth.healthy_on(service.name, facts.node.name)
        return count

    def _reaches_leader(self, name: str) -> bool:
        leader = self.truth.leader
        is_member = self.truth.is_up(name) and name not in self.truth.left
        return (
            bool(leader)
            and is_member
            and name not in self.truth.failed
            and self.can_talk(leader, name)
        )

    def is_settled(self, service: ServiceFacts) -> bool:
        """True if a service has converged, both for the managers and in the engines."""
        return (
            service.settled
            and self.really_running(service) == (0 if service.is_job else service.desired)
            and not self.committed.nodes_missing_task(service)
        )

    def is_cluster_ready(self) -> bool:
        """True if there is a working leader, and every node that can reach it is ready. A node that
        lost its disk joins as a new one; its old node object stays down and doesn't count."""
        known = self.committed
        return self.has_working_leader() and not any(
            known.node_named(name := facts.node.name) is facts and self._reaches_leader(name)
            for facts in known.not_ready.values()
        )

    def unrecoverable(self) -> str:
        """Return the reason why nothing can bring a quorum back (too many managers' disks are lost
        or damaged), or an empty string."""
        members = self.members
        gone = [name for name in members if name in self.truth.damaged_disks]
        if (len(members) - len(gone)) * 2 > len(members):
            return ""
        return f"not recoverable: the disks of {', '.join(gone)} are lost or damaged"

    def reaches_quorum(self, name: str) -> bool:
        """True if a manager is up and can talk to a quorum."""
        members = self.members
        up = [member for member in members if self.truth.serves(member)]
        return name in up and sum(one == name or self.can_talk(name, one) for one in up) * 2 > len(
            members
        )

    def some_manager(self) -> str:
        """Return a live manager, one with a quorum if possible."""
        members = self.members
        live = [name for name in members if self.truth.is_up(name)]
        with_quorum = [name for name in live if self.reaches_quorum(name)]
        sound = [name for name in live if name not in self.truth.failed]
        return next(iter(with_quorum or sound or live or members))

    def has_working_leader(self) -> bool:
        """True if a leader is up and reaches a quorum of the managers."""
        return self.reaches_quorum(self.truth.leader)
