"""Checks that promotions, demotions, joins and leaves take effect.

    its join token ──> a node's spec ──> its role ──> its certificate ──> its manager and Raft

Source: swarmkit manager/role_manager.go, node/node.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.swarm.base.time import Duration
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model import objects
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import Node
from simswarm.swarm.node.refusals import InactiveReason
from simswarm.swarm.node.swarm_lifecycle import ROLE_CHANGE_TIMEOUT
from simswarm.swarm.pki.certificates import compute_root_digest
from simswarm.swarm.pki.tokens import parse_token
from simswarm.swarm.store import Change, Created
from tests.oracles.operations.certificates import can_sign_certificates
from tests.oracles.operations.goals import Goal, State, Verdict
from tests.oracles.operations.machines import Machine, Machines, is_leaving
from tests.oracles.operations.obstacles import TaskGoalCheck


class MembershipChangesFinish(TaskGoalCheck):
    """Checks that every node reaches the role in its spec, and that joins and leaves finish."""

    rule = "changes of roles and members end"

    def on_committed(self, changes: Sequence[Change]) -> None:
        super().on_committed(changes)
        for change in changes:
            if type(change) is Created and type(change.object) is objects.Node:
                self._check_role_matches_join_token(change.object)

    def _check_role_matches_join_token(self, node: objects.Node) -> None:
        """Check that a new node's role matches the join token that its machine used."""
        host, cluster = self.run.world.hosts.get(node.name), self.view.committed.cluster
        if host is None or not isinstance(host.node, Node) or not (cluster and cluster.root_ca):
            return
        roles = {
            cluster.root_ca.worker_token: NodeRole.WORKER,
            cluster.root_ca.manager_token: NodeRole.MANAGER,
        }
        role = roles.get(host.node.lifecycle.config.join_token)
        if role is not None and node.spec.role is not role:
            actual, expected = node.spec.role.name.lower(), role.name.lower()
            self.fail(f"{node.name} joined as a {actual} with a {expected} token")

    def build_task_goals(self, machines: Machines) -> Iterator[Goal]:
        leader = machines.leader
        assert leader is not None, "expected a leader, because all node states have converged"
        for id, node in self.history.nodes.items():
            yield Goal(id, self._evaluate_node_role(node, leader, machines), ROLE_CHANGE_TIMEOUT)
        for member in leader.manager_statuses():
            if member.node_id and member.node_id not in self.history.nodes:
                missing = f"the removed node {member.name} is still a member of the Raft group"
                yield Goal(member.raft_id, missing)
        for name, host in self.run.world.hosts.items():
            if not isinstance(host.node, Node) or host.node.is_stopping:
                continue
            if is_leaving(host.node):
                yield Goal(
                    (name, "leaves"),
                    f"{name} is still leaving the swarm",
                    self._compute_leave_time_limit(),
                )
            elif host.node.lifecycle.idle is InactiveReason.JOINING and self._can_join_swarm(
                host.node, machines
            ):
                yield Goal((name, "joins"), f"{name} is still joining the swarm")

    def _evaluate_node_role(self, node: objects.Node, leader: Manager, machines: Machines) -> State:
        role, member = node.spec.role, leader.find_raft_member(node)
        # A founding member is matched by name, which a worker may have reused since.
        is_member = member is not None and (bool(member.node_id) or node.role is NodeRole.MANAGER)
        role_name, is_manager = role.name.lower(), role is NodeRole.MANAGER
        if is_member and not is_manager:
            others = [name for name in machines.managers if name != node.name]
            if 2 * len(others) <= len(self.view.members) - 1:
                return Verdict.NOT_EVALUATED  # the other managers would have no majority
            return f"the demoted node {node.name} is still a member of the Raft group"
        if node.role is not role:
            return f"{node.name} hasn't become a {role_name}"
        if node.id not in machines.working or not can_sign_certificates(
            self.view.committed.cluster
        ):
            return Verdict.NOT_EVALUATED
        if is_manager and not is_member:
            return f"{node.name} hasn't joined the Raft group"
        return _evaluate_machine_role(machines.working[node.id], role)

    def _compute_leave_time_limit(self) -> Duration:
        services = self.view.committed.services.values()
        return max(
            (self.compute_service_durations(facts).replacement for facts in services), default=0
        )

    def _can_join_swarm(self, node: Node, machines: Machines) -> bool:
        """Return True if a machine has a manager's address and a token for the current root CA."""
        cluster, token = self.view.committed.cluster, node.lifecycle.config.join_token
        if (
            cluster is None
            or cluster.root_ca is None
            or not token
            or not can_sign_certificates(cluster)
        ):
            return False
        is_current = parse_token(token).root_digest == compute_root_digest(
            cluster.root_ca.certificate
        )
        return is_current and machines.has_manager_address(node)


def _evaluate_machine_role(machine: Machine, role: NodeRole) -> State:
    role_name = role.name.lower()
    if machine.credentials.role is not role:
        return f"{machine.name} has no {role_name} certificate"
    if (machine.node.manager is not None) != (role is NodeRole.MANAGER):
        return f"{machine.name} doesn't run as a {role_name}"
    return Verdict.REACHED
