"""Reads and changes the settings of the whole swarm, and updates and removes nodes.

Clients see the join tokens in the cluster object, but none of its keys. A change of a node's role
only sets the desired role, which the role manager then puts into effect. Changes that are
impossible at the moment are refused.

Source: swarmkit manager/controlapi/cluster.go (UpdateCluster, validateClusterSpec), node.go
(UpdateNode, RemoveNode, orphanNodeTasks).
Root CA rotation is implemented in `manager/ca/rotation.py`. `raftmember/keys.py` applies the unlock
key to the managers' disks.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.rotation import ExternalApprovalRequired, RotationPlan, plan_rotation
from simswarm.swarm.manager.ca.server import revoke_node
from simswarm.swarm.manager.controlapi.listing import get_existing_object, with_client_version
from simswarm.swarm.model.config import Member
from simswarm.swarm.model.objects import (
    Cluster,
    Node,
    NodeState,
    RootCA,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.specs import ClusterSpec, NodeRole
from simswarm.swarm.pki.certificates import MIN_NODE_LIFETIME, compute_root_digest
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.swarm.pki.encryption import KEY_BYTES
from simswarm.swarm.pki.tokens import new_token
from simswarm.swarm.store import Tx, View, by_node
from simswarm.swarm.wire import control

CLUSTER_NAME = "default"
"""Source: swarmkit manager/state/store/clusters.go DefaultClusterName."""


def update_cluster(
    request: control.UpdateCluster, entropy: Entropy, tx: Tx, *, approved: RootCA | None = None
) -> control.ClusterResult:
    """Replace the cluster's spec, and rotate tokens and keys if asked to.

    `approved` is the root CA that external CAs have approved, if any. It is valid only for the
    cluster version in the request.

    Raises:
        NotFound, SequenceConflict: there is no such cluster, or it was changed meanwhile.
        InvalidSpec: the given root is not valid.
        ExternalApprovalRequired: external CAs have to be asked first.
    """
    cluster = get_existing_object(tx, Cluster, request.id)
    # don't store the given root: the next update of other settings must not ask for it again
    spec = replace(request.spec, signing_certificate=b"", signing_key=b"")
    changed = replace(with_client_version(cluster, request.version), spec=spec)
    plan = None
    if cluster.root_ca is not None:
        if approved is not None:
            plan = RotationPlan(approved)
        else:
            plan = plan_rotation(cluster.root_ca, request.spec, entropy, tx.now.wall)
        root_ca = _rotate_tokens(plan.root_ca, request.rotate, entropy)
        changed = replace(changed, root_ca=root_ca)
    is_locked = bool(changed.unlock_key)
    should_lock = spec.autolock
    if is_locked != should_lock or (should_lock and control.Rotate.UNLOCK_KEY in request.rotate):
        key = entropy.bytes(KEY_BYTES) if should_lock else b""
        changed = replace(changed, unlock_key=key, unlock_version=tx.version)
    stored = tx.update(changed)
    if plan is not None and plan.required:
        raise ExternalApprovalRequired(plan)
    return control.ClusterResult(redact_cluster(stored))


def _rotate_tokens(root_ca: RootCA, rotate: Sequence[control.Rotate], entropy: Entropy) -> RootCA:
    digest = compute_root_digest(root_ca.certificate)
    if control.Rotate.WORKER_TOKEN in rotate:
        root_ca = replace(root_ca, worker_token=new_token(digest, entropy).text)
    if control.Rotate.MANAGER_TOKEN in rotate:
        root_ca = replace(root_ca, manager_token=new_token(digest, entropy).text)
    return root_ca


def validate_cluster(spec: ClusterSpec) -> None:
    """Validate a cluster spec without consulting the store.

    Raises:
        InvalidSpec: with the message for the user.
    """
    if spec.dispatcher_heartbeat < 0:
        raise InvalidSpec("heartbeat time period cannot be a negative duration")
    if spec.name != CLUSTER_NAME:
        raise InvalidSpec("modification of cluster name is not allowed")
    if spec.certificate_lifetime < MIN_NODE_LIFETIME:
        raise InvalidSpec("minimum certificate expiry time is: 1h0m0s")


def get_cluster(view: View) -> control.ClusterResult:
    """Return the cluster object.

    Raises:
        NotFound: no leader has created it yet.
    """
    for cluster in view.find(Cluster):
        return control.ClusterResult(redact_cluster(cluster))
    raise NotFound(f"cluster {CLUSTER_NAME} not found")


def get_unlock_key(view: View) -> control.UnlockKey:
    """Return the key that unlocks managers; empty if autolock is off."""
    for cluster in view.find(Cluster):
        if cluster.unlock_key:
            return control.UnlockKey(format_unlock_key(cluster.unlock_key))
    return control.UnlockKey("")


def redact_cluster(cluster: Cluster) -> Cluster:
    """Return the cluster object without its keys. Source: swarmkit redactClusters."""
    root_ca = cluster.root_ca
    if root_ca is not None:
        rotation = root_ca.rotation
        if rotation is not None:
            rotation = replace(rotation, key=b"")
        root_ca = replace(root_ca, key=b"", rotation=rotation)
    return replace(cluster, root_ca=root_ca, unlock_key=b"", network_keys=())


LAST_MANAGER_TEXT = "attempting to demote the last manager of the swarm"
NO_MEMBER_TEXT = "can't find manager in raft memberlist"
QUORUM_TEXT = "can't remove member from the raft: this would result in a loss of quorum"
ORPHANED_TEXT = "Task belonged to a node that has been deleted"


class RaftMembers(Protocol):
    """The members of the Raft group, as the leader sees them."""

    def find_raft_member(self, node: Node) -> Member | None:
        """Return the node's Raft member, or None if the node is not in the Raft group."""

    def can_remove(self, member: Member) -> bool:
        """Return True if the Raft group keeps its quorum without this member."""


def update_node(request: control.UpdateNode, members: RaftMembers, tx: Tx) -> control.NodeResult:
    """Replace a node's spec.

    Raises:
        NotFound, SequenceConflict: the node is gone, or was changed meanwhile.
        FailedPrecondition: the node is the last manager, or demoting it would lose the quorum.
    """
    node = get_existing_object(tx, Node, request.id)
    if node.spec.role is NodeRole.MANAGER and request.spec.role is NodeRole.WORKER:
        managers = [other for other in tx.find(Node) if other.spec.role is NodeRole.MANAGER]
        if len(managers) == 1:
            raise FailedPrecondition(LAST_MANAGER_TEXT)
        member = members.find_raft_member(node)
        if member is None:
            raise NotFound(NO_MEMBER_TEXT)
        if not members.can_remove(member):
            raise FailedPrecondition(QUORUM_TEXT)
    return control.NodeResult(
        tx.update(replace(with_client_version(node, request.version), spec=request.spec))
    )


def remove_node(request: control.RemoveNode, members: RaftMembers, tx: Tx) -> control.Removed:
    """Remove a node and orphan its tasks.

    Raises:
        NotFound: the node doesn't exist.
        FailedPrecondition: the node is a manager, or is ready and the removal is not forced.
    """
    node = get_existing_object(tx, Node, request.id)
    if node.spec.role is NodeRole.MANAGER and members.find_raft_member(node) is not None:
        raise FailedPrecondition(
            f"node {node.id} is a cluster manager and is a member of the raft cluster. "
            "It must be demoted to worker before removal"
        )
    if not request.force and node.status.state is NodeState.READY:
        raise FailedPrecondition(f"node {node.id} is not down and can't be removed")
    for task in tx.find(Task, by_node(node.id)):
        if task.status.state < TaskState.COMPLETE:
            status = TaskStatus(TaskState.ORPHANED, tx.now.wall, ORPHANED_TEXT)
            tx.update(replace(task, status=status))
    revoke_node(tx, node)
    tx.delete(Node, node.id)
    return control.Removed(node.id)
