"""Checks that nodes accept each other's certificates, and lose access on removal or demotion.

    nodes trust each other                 also while the root CA or their roles change
    removed nodes are not served           by managers that have applied the removal, except for
                                           task updates in a session that is already open
    demoted managers delete their state    the Raft log and the keys

Invariants:
    I1. Certificates are verified only when a node failed to authenticate the sender of a message.

Source: swarmkit ca/reconciler.go, manager/controlapi/node.go (RemoveNode), node/node.go.
Secrets are checked in `nodes.py`. Requests are authorized in `wire/access.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.invariant import Invariant, call_handler
from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.swarm.base.effects import Deliver, Send
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Cluster
from simswarm.swarm.model.objects import Node as NodeObject
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import Node
from simswarm.swarm.pki.verify import Untrusted, get_validity_period, verify
from simswarm.swarm.store import Change, Deleted
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import CertificateIssued
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    HeartbeatReply,
    SessionMessage,
)
from simswarm.swarm.wire.forward import FromLeader
from simswarm.swarm.wire.raft_join import RaftJoined
from simswarm.worlds.sim.driver import Host

SESSION, FROM_LEADER = codec.tags(SessionMessage, FromLeader)
"""Tags of a session's first message, and of messages that a manager forwards for the leader.

The leader may have sent a forwarded message before the recipient was removed.
"""
MEMBERS_ONLY = codec.tags(
    SessionMessage, HeartbeatReply, Assignments, CertificateIssued, RaftJoined
)
"""Tags of the messages that only members of the swarm may receive."""


def get_node_id(host: Host) -> str:
    """Return a host's node id, or an empty string if it is not in a swarm."""
    return host.node.node_id if isinstance(host.node, Node) else ""


class NodesTrustEachOther(HistoryInvariant):
    """Every node of the swarm can authenticate itself to every other node."""

    rule = "nodes trust each other"
    watched_kinds = (Cluster,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self.has_lost_state = False
        """True after `--force-new-cluster` or a restore, which may undo a root CA rotation."""
        self._has_rotated = False

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        """Record that a rotation of the root CA has begun."""
        for change in changes:
            cluster = change.object
            if isinstance(cluster, Cluster) and cluster.root_ca and cluster.root_ca.rotation:
                self._has_rotated = True

    def check_unauthenticated_message(self, source: Host, target: Host) -> None:
        """Check that both ends of an unauthenticated message trust each other's certificates."""
        nodes = self._history.nodes
        if (
            (self.has_lost_state and self._has_rotated)
            or get_node_id(source) not in nodes
            or get_node_id(target) not in nodes
        ):
            return
        self._check_accepts(target, source)
        # A sender that rejects the receiver's certificate doesn't present its own.
        self._check_accepts(source, target)

    def _check_accepts(self, verifier: Host, peer: Host) -> None:
        chain = peer.port.chain
        trust = verifier.port.trust
        if not chain or not trust:
            return  # one of them has just joined and is about to use its certificate
        try:
            # verify at a time within the certificate's life: other checks cover expiry
            verify(chain, trust, get_validity_period(chain)[1])
        except Untrusted as error:
            self.fail(
                f"{verifier.name} does not accept the certificate of {peer.name}: {error.message}"
            )


class RemovedNodesAreNotServed(HistoryInvariant):
    """Invariant: a manager stops serving a node once it has applied the node's removal.

    Incremental assignments in a session that is already open are exempt.
    """

    rule = "removed nodes are not served"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._removed: dict[str, dict[str, Instant]] = {}
        """Manager → ids of removed nodes, and when it applied the removal."""

    def on_boot(self, manager: str) -> None:
        """Clear the node removals recorded for a manager, because the manager has restarted."""
        self._removed.pop(manager, None)

    def on_applied(self, manager: str, changes: Sequence[Change]) -> None:
        for change in changes:
            if type(change) is Deleted and type(change.object) is NodeObject:
                self._removed.setdefault(manager, {})[change.object.id] = self._history.now

    def check_message(self, manager: str, target: Host, frame: bytes) -> None:
        """Check that a members-only message is not sent to a removed node."""
        self.checked += 1
        removed = self._removed.get(manager)
        if removed is None:
            return
        since = removed.get(get_node_id(target))
        now = self._history.now
        if since is None or since == now:  # the message may have been in flight already
            return
        message = codec.decode(frame)
        if type(message) is not Assignments or message.kind is AssignmentsKind.COMPLETE:
            self.fail(f"{manager} still serves the removed node {target.name}")


class DemotedManagersDeleteTheirState(HistoryInvariant):
    """A demoted manager deletes its Raft log and keys, so that no worker has manager state."""

    rule = "demoted managers delete their state"

    def on_write_completed(self, host: Host) -> None:
        """Check after a disk write that a worker has neither manager files nor the root CA key."""
        node = host.node
        if not isinstance(node, Node) or node.manager is not None:
            return
        credentials = node.credentials
        membership = node.lifecycle.membership
        if credentials is None or credentials.role is not NodeRole.WORKER:
            return
        self.checked += 1
        if credentials.new_swarm is not None:
            self.fail(f"{host.name} is a worker but has the root CA's key")
        elif membership.manager_files and not membership.is_deleting_old_files:
            files = ", ".join(membership.manager_files)
            self.fail(f"{host.name} is a worker but still has the manager files {files}")


class TrustMonitor:
    """Owns the certificate and access invariants, and dispatches node events to them."""

    def __init__(self, history: CommittedHistory) -> None:
        self._hosts: dict[str, Host] = {}
        """Every host that has ever booted, by name."""
        self.certificates = NodesTrustEachOther(history)
        self.removed = RemovedNodesAreNotServed(history)
        self.demotions = DemotedManagersDeleteTheirState(history)
        self.invariants: tuple[Invariant, ...] = (self.certificates, self.removed, self.demotions)

    def on_boot(self, host: Host) -> None:
        """Register a host that has booted."""
        self._hosts[host.name] = host
        self.removed.on_boot(host.name)

    def on_receive(self, host: Host, delivery: Deliver) -> None:
        """Check certificate trust when a node receives a session or unauthenticated message."""
        certificates = self.certificates
        if not delivery.identity.node_id:
            if source := self._hosts.get(delivery.source):
                call_handler(certificates, certificates.check_unauthenticated_message, source, host)
        elif not certificates.stopped:
            certificates.checked += 1

    def on_write_completed(self, host: Host) -> None:
        """Check that a worker has no manager state after a completed write."""
        call_handler(self.demotions, self.demotions.on_write_completed, host)

    def on_send(self, host: Host, send: Send) -> None:
        """Check the recipient of a message that only members of the swarm may receive."""
        target = self._hosts.get(send.target)
        if target is not None:
            call_handler(self.removed, self.removed.check_message, host.name, target, send.frame)
