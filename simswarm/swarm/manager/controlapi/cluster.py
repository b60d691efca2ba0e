"""Reads and changes the settings of the whole swarm, and updates and removes nodes.

Clients see the join tokens in the cluster object, but none of its keys. A change of a node's role
only sets the desired role, which the role manager then puts into effect. Changes that are
impossible at the moment are refused.

Source: swarmkit manager/controlapi/cluster.go (UpdateCluster, validateClusterSpec), node.go
(UpdateNode, RemoveNode, orphanNodeTasks).
Not here: rotating the root CA (`manager/ca/rotation.py`), applying an unlock key to the managers'
disks (`raftmember/keys.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.rotation import ApprovalNeeded, RotationPlan, plan_rotation
from simswarm.swarm.manager.ca.server import revoke_node
from simswarm.swarm.manager.controlapi.listing import at_version, get_existing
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
from simswarm.swarm.pki.certificates import LEAST_NODE_LIFETIME, digest_of
from simswarm.swarm.pki.datakeys import human_key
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

    `approved`: the CA that external CAs have approved; valid for the version that the request
    names.

    Raises:
        NotFound, SequenceConflict: there is no such cluster, or it was changed meanwhile.
        InvalidSpec: the given root is not valid.
        ApprovalNeeded: external CAs have to be asked first.
    """
    cluster = get_existing(tx, Cluster, request.id)
    # don't store the given root: the next update of other settings must not ask for it again
    spec = replace(request.spec, signing_certificate=b"", signing_key=b"")
    changed = replace(at_version(cluster, request.version), spec=spec)
    plan = None
    if cluster.root_ca is not None:
        if approved is not None:
            plan = RotationPlan(approved)
        else:
            plan = plan_rotation(cluster.root_ca, request.spec, entropy, tx.now.wall)
        root_ca = _rotate_tokens(plan.root_ca, request.rotate, entropy)
        changed = replace(changed, root_ca=root_ca)
    has, wants = bool(changed.unlock_key), spec.autolock
    if has != wants or (wants and control.Rotate.UNLOCK_KEY in request.rotate):
        key = entropy.bytes(KEY_BYTES) if wants else b""
        changed = replace(changed, unlock_key=key, unlock_version=tx.version)
    stored = tx.update(changed)
    if plan is not None and plan.required:
        raise ApprovalNeeded(plan)
    return control.ClusterResult(shown_cluster(stored))


def _rotate_tokens(root_ca: RootCA, rotate: Sequence[control.Rotate], entropy: Entropy) -> RootCA:
    digest = digest_of(root_ca.certificate)
    if control.Rotate.WORKER_TOKEN in rotate:
        root_ca = replace(root_ca, worker_token=new_token(digest, entropy).text)
    if control.Rotate.MANAGER_TOKEN in rotate:
        root_ca = replace(root_ca, manager_token=new_token(digest, entropy).text)
    return root_ca


def validate_cluster(spec: ClusterSpec) -> None:
    """Check the settings by themselves.

    Raises:
        InvalidSpec: with the message for the user.
    """
    if spec.dispatcher_heartbeat < 0:
        raise InvalidSpec("heartbeat time period cannot be a negative duration")
    if spec.name != CLUSTER_NAME:
        raise InvalidSpec("modification of cluster name is not allowed")
    if spec.certificate_lifetime < LEAST_NODE_LIFETIME:
        raise InvalidSpec("minimum certificate expiry time is: 1h0m0s")


def get_cluster(view: View) -> control.ClusterResult:
    """Return the cluster object.

    Raises:
        NotFound: no leader has created it yet.
    """
    for cluster in view.find(Cluster):
        return control.ClusterResult(shown_cluster(cluster))
    raise NotFound(f"cluster {CLUSTER_NAME} not found")


def get_unlock_key(view: View) -> control.UnlockKey:
    """Return the key that unlocks managers; empty if autolock is off."""
    for cluster in view.find(Cluster):
        if cluster.unlock_key:
            return control.UnlockKey(human_key(cluster.unlock_key))
    return control.UnlockKey("")


def shown_cluster(cluster: Cluster) -> Cluster:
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

    def member_of(self, node: Node) -> Member | None:
        """Return the node's member; None for workers."""

    def can_remove(self, member: Member) -> bool:
        """True if a majority remains without this member."""


def update_node(request: control.UpdateNode, members: RaftMembers, tx: Tx) -> control.NodeResult:
    """Replace a node's spec.

    Raises:
        NotFound, SequenceConflict: the node is gone, or was changed meanwhile.
        FailedPrecondition: it can't be demoted.
    """
    node = get_existing(tx, Node, request.id)
    if node.spec.role is NodeRole.MANAGER and request.spec.role is NodeRole.WORKER:
        managers = [other for other in tx.find(Node) if other.spec.role is NodeRole.MANAGER]
        if len(managers) == 1:
            raise FailedPrecondition(LAST_MANAGER_TEXT)
        member = members.member_of(node)
        if member is None:
            raise NotFound(NO_MEMBER_TEXT)
        if not members.can_remove(member):
            raise FailedPrecondition(QUORUM_TEXT)
    return control.NodeResult(
        tx.update(replace(at_version(node, request.version), spec=request.spec))
    )


def remove_node(request: control.RemoveNode, members: RaftMembers, tx: Tx) -> control.Removed:
    """Remove a node and orphan its tasks.

    Raises:
        NotFound: it doesn't exist.
        FailedPrecondition: it is a manager, or not down.
    """
    node = get_existing(tx, Node, request.id)
    if node.spec.role is NodeRole.MANAGER and members.member_of(node) is not None:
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
