"""Creates a new swarm: its root CA, join tokens and cluster object.

    create_cluster_ca ──> InitialSwarmState ──first leader──> initialize_swarm ──> cluster object
                             └── kept on the first manager's disk until then

Invariants:
    I1. Every leader finds the root CA in the cluster object; managers have no copy of their own.

Source: swarmkit manager/manager.go (becomeLeader, defaultClusterObject), ca/config.go
(GenerateJoinToken). There the role manager sets the first manager's observed role a moment later.
"""

from __future__ import annotations

from functools import partial

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.networks import PREDEFINED_LABEL, Driver, NetworkSpec
from simswarm.swarm.model.objects import (
    Cluster,
    Issuance,
    Network,
    Node,
    NodeCertificate,
    NodeDescription,
    RootCA,
)
from simswarm.swarm.model.specs import ClusterSpec, NodeRole, NodeSpec
from simswarm.swarm.pki.certificates import Authority, compute_root_digest, create_root
from simswarm.swarm.pki.encryption import KEY_BYTES
from simswarm.swarm.pki.tokens import new_token
from simswarm.swarm.store import NamedWrite, Tx, by_name


class InitialSwarmState(Value, frozen=True):
    """The initial state of a new swarm."""

    cluster_id: str
    root_ca: RootCA
    managers: tuple[tuple[str, str], ...] = ()
    """Ids and names of the managers whose certificates are issued before the first election."""
    unlock_key: bytes = b""
    """The key that unlocks managers. Used only if the swarm is created with autolock."""


def create_cluster_ca(cluster_id: str, entropy: Entropy, now: Instant) -> InitialSwarmState:
    """Create the root CA, join tokens and unlock key of a new swarm. `now` is wall-clock time."""
    root_ca = build_root_ca(create_root(entropy, now), entropy)
    return InitialSwarmState(cluster_id, root_ca, unlock_key=entropy.bytes(KEY_BYTES))


def build_root_ca(root: Authority, entropy: Entropy) -> RootCA:
    """Build the cluster's `RootCA` record from a root certificate and key, with new join tokens."""
    digest = compute_root_digest(root.certificate)
    worker = new_token(digest, entropy).text
    manager = new_token(digest, entropy).text
    return RootCA(root.certificate, root.key, worker, manager)


def get_signing_authority(root_ca: RootCA) -> Authority:
    """Return the current signing CA. During a rotation, this is the cross-signed new root."""
    rotation = root_ca.rotation
    if rotation is None:
        return Authority(root_ca.certificate, root_ca.key)
    return Authority(rotation.certificate, rotation.key, rotation.cross_signed)


def initialize_swarm(
    spec: ClusterSpec,
    new_swarm: InitialSwarmState | None,
    node_id: str,
    node_name: str,
    description: NodeDescription,
    tx: Tx,
) -> None:
    """Create the cluster object and the node objects of the first managers, if they are missing.

    Every new leader runs this write. `new_swarm` is None if this manager joined an existing swarm.
    """
    managers: tuple[tuple[str, str], ...] = ((node_id, node_name),)
    if new_swarm is not None and not tx.find(Cluster):
        cluster = Cluster(new_swarm.cluster_id, spec, root_ca=new_swarm.root_ca)
        if spec.autolock:
            cluster = replace(cluster, unlock_key=new_swarm.unlock_key, unlock_version=1)
        tx.create(cluster)
        managers = new_swarm.managers or managers
    for id, name in managers:
        if tx.get(Node, id) is None:
            node_description = description if id == node_id else NodeDescription()
            tx.create(_build_manager_node(id, name, node_description))


def _build_manager_node(id: str, name: str, description: NodeDescription) -> Node:
    return Node(
        id,
        NodeSpec(name=name, role=NodeRole.MANAGER),
        description=replace(description, hostname=description.hostname or name),
        role=NodeRole.MANAGER,
        certificate=NodeCertificate(Issuance.ISSUED, NodeRole.MANAGER),
    )


INGRESS = NetworkSpec("ingress", ingress=True)
PREDEFINED = tuple(
    NetworkSpec(name, Driver(name), labels=((PREDEFINED_LABEL, "true"),))
    for name in ("bridge", "host")
)


def create_default_networks(entropy: Entropy) -> NamedWrite:
    """Return a store write that creates the default networks: ingress, bridge and host.

    The ingress network is created once, together with the swarm; if a user removes it, it stays
    removed. The predefined networks exist on each node anyway, and are in the store so that
    services can refer to them. Every new leader creates them if they are missing.

    Source: swarmkit manager/manager.go (becomeLeader, newIngressNetwork, newPredefinedNetwork).
    """
    ids = tuple(new_id(entropy) for _ in (INGRESS, *PREDEFINED))
    return NamedWrite("manager.first_networks", partial(_create_networks, ids))


def _create_networks(ids: tuple[str, ...], tx: Tx) -> None:
    for id, spec in zip(ids, (INGRESS, *PREDEFINED), strict=True):
        if spec.ingress and tx.find(Cluster):
            continue
        if not tx.find(Network, by_name(spec.name)):
            tx.create(Network(id, spec))
