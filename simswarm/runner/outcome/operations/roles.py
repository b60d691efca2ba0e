"""Checks that promotions, demotions, joins and leaves take effect.

    its join token ──> a node's spec ──> its role ──> its certificate ──> its manager and Raft

Source: swarmkit manager/role_manager.go, node/node.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.outcome.operations.certificates import can_sign
from simswarm.runner.outcome.operations.goals import Goal, State, Verdict
from simswarm.runner.outcome.operations.machines import Machine, Machines, is_leaving
from simswarm.runner.outcome.operations.obstacles import TaskCheck
from simswarm.swarm.base.time import Duration
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model import objects
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import Node
from simswarm.swarm.node.refusals import Idle
from simswarm.swarm.node.swarm_lifecycle import ROLE_CHANGE_TIMEOUT
from simswarm.swarm.pki.certificates import digest_of
from simswarm.swarm.pki.tokens import parse_token
from simswarm.swarm.store import Change, Created


class MembershipChangesEnd(TaskCheck):
    """Every node has the role that its spec asks for, and no machine is joining or leaving."""

    rule = "changes of roles and members end"

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for change in changes:
            if type(change) is Created and type(change.object) is objects.Node:
                self._check_first_role(change.object)

    def _check_first_role(self, node: objects.Node) -> None:
        """Check that a new node has the role of the token that its machine has."""
        host, cluster = self.run.world.hosts.get(node.name), self.view.committed.cluster
        if host is None or not isinstance(host.node, Node) or not (cluster and cluster.root_ca):
            return
        roles = {
            cluster.root_ca.worker_token: NodeRole.WORKER,
            cluster.root_ca.manager_token: NodeRole.MANAGER,
        }
        role = roles.get(host.node.lifecycle.config.join_token)
        if role is not None and node.spec.role is not role:
            got, wanted = node.spec.role.name.lower(), role.name.lower()
            self.fail(f"{node.name} joins as a {got} with the token of a {wanted}")

    def task_goals(self, machines: Machines) -> Iterator[Goal]:
        leader = machines.leader
        assert leader is not None, "the swarm is steady"
        for id, node in self.history.nodes.items():
            yield Goal(id, self._state_of(node, leader, machines), ROLE_CHANGE_TIMEOUT)
        for member in leader.manager_statuses():
            if member.node_id and member.node_id not in self.history.nodes:
                missing = f"the removed node {member.name} is still a member of the Raft group"
                yield Goal(member.raft_id, missing)
        for name, host in self.run.world.hosts.items():
            if not isinstance(host.node, Node) or host.node.is_stopping:
                continue
            if is_leaving(host.node):
                yield Goal((name, "leaves"), f"{name} is still leaving", self._time_to_leave())
            elif host.node.lifecycle.idle is Idle.JOINING and self._can_join(host.node, machines):
                yield Goal((name, "joins"), f"{name} is still joining")

    def _state_of(self, node: objects.Node, leader: Manager, machines: Machines) -> State:
        role, member = node.spec.role, leader.member_of(node)
        # a founder is known by its name, which a worker may have taken over
        is_member = member is not None and (bool(member.node_id) or node.role is NodeRole.MANAGER)
        word, manages = role.name.lower(), role is NodeRole.MANAGER
        if is_member and not manages:
            others = [name for name in machines.managers if name != node.name]
            if 2 * len(others) <= len(self.view.members) - 1:
                return Verdict.NOT_JUDGED  # the other managers would have no majority
            return f"the demoted node {node.name} is still a member of the Raft group"
        if node.role is not role:
            return f"{node.name} hasn't become a {word}"
        if node.id not in machines.working or not can_sign(self.view.committed.cluster):
            return Verdict.NOT_JUDGED
        if manages and not is_member:
            return f"{node.name} hasn't joined the Raft group"
        return _state_of_machine(machines.working[node.id], role)

    def _time_to_leave(self) -> Duration:
        services = self.view.committed.services.values()
        return max((self.durations_of_service(facts).replacement for facts in services), default=0)

    def _can_join(self, node: Node, machines: Machines) -> bool:
        """True if a machine knows a manager, and its token is one of the present root."""
        cluster, token = self.view.committed.cluster, node.lifecycle.config.join_token
        if cluster is None or cluster.root_ca is None or not token or not can_sign(cluster):
            return False
        is_current = parse_token(token).root_digest == digest_of(cluster.root_ca.certificate)
        return is_current and machines.knows_manager(node)


def _state_of_machine(machine: Machine, role: NodeRole) -> State:
    word = role.name.lower()
    if machine.credentials.role is not role:
        return f"{machine.name} has no certificate of a {word}"
    if (machine.node.manager is not None) != (role is NodeRole.MANAGER):
        return f"{machine.name} doesn't run as a {word}"
    return Verdict.REACHED
