"""Finds the machines that are able to work for the swarm, whatever the managers believe."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from simswarm.runner.outcome.base import Observed
from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model import objects
from simswarm.swarm.model.objects import NodeState
from simswarm.swarm.node import Node
from simswarm.swarm.node.credentials import Credentials
from simswarm.swarm.pki.verify import validity_of
from simswarm.worlds.sim.driver import Host


class Machine(NamedTuple):
    """A machine that runs an agent of the swarm."""

    host: Host
    node: Node
    credentials: Credentials
    stored: objects.Node
    """Its node object."""
    wall: Instant
    """The time of its own clock."""

    @property
    def name(self) -> str:
        """Its name in the scenario."""
        return self.host.name

    @property
    def has_valid_certificate(self) -> bool:
        """True if its certificate is valid by its own clock."""
        begin, end = validity_of(self.credentials.chain)
        return begin <= self.wall <= end


class Machines:
    """The machines of a swarm at one moment."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self.running = {machine.stored.id: machine for machine in _running(run)}
        """By node id."""
        valid = {id: one for id, one in self.running.items() if one.has_valid_certificate}
        self.managers = {
            one.name: one.node.manager
            for one in valid.values()
            if one.node.manager is not None and one.name in run.view.members
        }
        """The members of the Raft group that can work, by name."""
        self._addresses = {run.world.hosts[name].config.address for name in self.managers}
        self.stranded = [id for id, one in valid.items() if is_stranded(run, one.node)]
        """The ids of removed managers that never hear of their removal."""
        self.working = {
            id: one
            for id, one in valid.items()
            if self.knows_manager(one.node) and not is_leaving(one.node) and id not in self.stranded
        }
        """Those that must have a session, by node id."""

    def knows_manager(self, node: Node) -> bool:
        """True if a machine has the address of a manager that works. One that was away while all
        its managers were replaced has none."""
        config = node.lifecycle.config
        known = (config.address, *config.managers)
        return not config.managers or not self._addresses.isdisjoint(known)

    @property
    def leader(self) -> Manager | None:
        """The leader, once it has applied the entries of earlier terms."""
        manager = self.managers.get(self._run.view.truth.leader)
        return manager if manager is not None and manager.is_leader else None

    def expected_state(self, node: objects.Node) -> NodeState | None:
        """Return the state that the managers must give a node; None if that is open. A node that
        never had a session stays unknown."""
        if node.id in self.working:
            return NodeState.READY
        is_off = node.id not in self.running and bool(node.status.address)
        return NodeState.DOWN if is_off else None

    @property
    def is_steady(self) -> bool:
        """True if there is a leader, and it knows which nodes are up."""
        return self.leader is not None and all(
            self.expected_state(facts.node) in (None, facts.node.status.state)
            for facts in self._run.view.committed.nodes.values()
        )


def is_leaving(node: Node) -> bool:
    """True while a machine removes its tasks in order to leave the swarm."""
    return node.agent is not None and node.agent.is_leaving and node.lifecycle.idle is None


def is_stranded(run: Observed, node: Node) -> bool:
    """True if a machine runs a manager that was removed, and that nobody will tell so.

    A removed manager is told when it asks a member for its vote. It never asks if its log ends
    before the entry that added it. Its agent talks to no other manager.
    """
    truth = run.view.truth
    if node.manager is None or not truth.group:
        return False
    consensus = node.manager.replica.consensus
    raft = consensus.raw.raft
    if raft.id in truth.group or raft.id in consensus.group.removed:
        return False
    asked = raft.voter_peers if raft.is_voter else ()
    return not any(id in truth.group and truth.serves(truth.group[id]) for id in asked)


def _running(run: Observed) -> Iterable[Machine]:
    nodes = run.view.committed.nodes
    for host in run.world.hosts.values():
        node = host.node
        if not isinstance(node, Node) or node.is_stopping or node.lifecycle.idle is not None:
            continue
        if node.node_id in nodes and node.credentials is not None:
            wall = host.clock.wall(run.world.now)
            yield Machine(host, node, node.credentials, nodes[node.node_id].node, wall)
