"""Determines which machines are actually operational, regardless of what the managers believe."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model import objects
from simswarm.swarm.model.objects import NodeState
from simswarm.swarm.node import Node
from simswarm.swarm.node.credentials import Credentials
from simswarm.swarm.pki.verify import get_validity_period
from simswarm.worlds.sim.driver import Host
from tests.oracles.base import RunContext


class Machine(NamedTuple):
    """A running machine that is a member of the swarm."""

    host: Host
    node: Node
    credentials: Credentials
    stored: objects.Node
    """The machine's node object in the store."""
    wall: Instant
    """The current time on the machine's wall clock."""

    @property
    def name(self) -> str:
        """The machine's name in the scenario."""
        return self.host.name

    @property
    def has_valid_certificate(self) -> bool:
        """True if the machine's certificate is valid according to its own clock."""
        begin, end = get_validity_period(self.credentials.chain)
        return begin <= self.wall <= end

    def is_task_unstored(self, task_id: str) -> bool:
        """Return True if the machine doesn't report a task, because its disk was full."""
        return self.node.agent is not None and task_id in self.node.agent.unstored_tasks


class Machines:
    """A snapshot of the swarm's machines, classified by whether they are operational."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self.running = {machine.stored.id: machine for machine in _find_running_machines(run)}
        """The running swarm members, by node id."""
        valid = {
            id: machine for id, machine in self.running.items() if machine.has_valid_certificate
        }
        self.managers = {
            machine.name: machine.node.manager
            for machine in valid.values()
            if machine.node.manager is not None and machine.name in run.view.members
        }
        """The Raft members that are running and have a valid certificate, by name."""
        self._addresses = {run.world.hosts[name].config.address for name in self.managers}
        self.stranded = [
            id for id, machine in valid.items() if is_unaware_of_removal(run, machine.node)
        ]
        """The ids of removed managers that will never learn of their removal."""
        self.working = {
            id: machine
            for id, machine in valid.items()
            if self.has_manager_address(machine.node)
            and not is_leaving(machine.node)
            and id not in self.stranded
        }
        """The operational machines, which must have a dispatcher session, by node id."""

    def has_manager_address(self, node: Node) -> bool:
        """Return True if a machine has the address of an operational manager.

        A machine that was offline while all its managers were replaced has no such address.
        """
        config = node.lifecycle.config
        known = (config.address, *config.managers)
        return not config.managers or not self._addresses.isdisjoint(known)

    @property
    def leader(self) -> Manager | None:
        """The current Raft leader, or None until it has applied all entries of earlier terms."""
        manager = self.managers.get(self._run.view.truth.leader)
        return manager if manager is not None and manager.is_leader else None

    def expected_state(self, node: objects.Node) -> NodeState | None:
        """Return the state that the managers must assign to a node, or None if it is undetermined.

        A node that never had a session remains in the state `unknown`.
        """
        if node.id in self.working:
            return NodeState.READY
        is_off = node.id not in self.running and bool(node.status.address)
        return NodeState.DOWN if is_off else None

    @property
    def is_steady(self) -> bool:
        """True if there is a leader, and every node's stored state matches its actual state."""
        return self.leader is not None and all(
            self.expected_state(facts.node) in (None, facts.node.status.state)
            for facts in self._run.view.committed.nodes.values()
        )


def is_leaving(node: Node) -> bool:
    """Return True if a machine is removing its tasks in order to leave the swarm."""
    return node.agent is not None and node.agent.is_leaving and node.lifecycle.idle is None


def is_unaware_of_removal(run: RunContext, node: Node) -> bool:
    """Return True if a machine runs a removed manager that will never learn of its removal.

    A removed manager finds out when it requests a vote from a member. It never requests votes if
    its log ends before the entry that added it, and its agent contacts no other manager.
    """
    truth = run.view.truth
    if node.manager is None or not truth.group:
        return False
    consensus = node.manager.replica.consensus
    raft = consensus.raw.raft
    if raft.id in truth.group or raft.id in consensus.group.removed:
        return False
    asked = raft.voter_peers if raft.is_voter else ()
    return not any(
        id in truth.group and truth.is_functioning_manager(truth.group[id]) for id in asked
    )


def _find_running_machines(run: RunContext) -> Iterable[Machine]:
    nodes = run.view.committed.nodes
    for host in run.world.hosts.values():
        node = host.node
        if not isinstance(node, Node) or node.is_stopping or node.lifecycle.idle is not None:
            continue
        if node.node_id in nodes and node.credentials is not None:
            wall = host.clock.wall(run.world.now)
            yield Machine(host, node, node.credentials, nodes[node.node_id].node, wall)
