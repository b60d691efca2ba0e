"""Checks certificates and access rights at the nodes.

    nodes trust each other                 also while the root CA or their roles change
    removed nodes are not served           by managers that know of the removal; but an open
                                           session still brings changes of their tasks
    demoted managers delete their state    the Raft log and the keys

Invariants:
    I1. Certificates are verified only when a node didn't accept another one's.

Source: swarmkit ca/reconciler.go, manager/controlapi/node.go (RemoveNode), node/node.go.
Not here: secrets (`nodes.py`), permissions of requests (`wire/access.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.check.invariant import Invariant, notify
from simswarm.check.swarm.committed_history import CommittedHistory, HistoryInvariant
from simswarm.swarm.base.effects import Deliver, Send
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Node as NodeObject
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import Node
from simswarm.swarm.pki.verify import Untrusted, validity_of, verify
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
"""Tags of the first message of a session, and of messages that a manager forwards for the leader,
which may have been sent before the removal."""
MEMBERS_ONLY = codec.tags(
    SessionMessage, HeartbeatReply, Assignments, CertificateIssued, RaftJoined
)
"""Tags of messages that only nodes of the swarm may get."""


def id_of(host: Host) -> str:
    """Return the id under which a machine belongs to the swarm; empty if it doesn't."""
    return host.node.node_id if isinstance(host.node, Node) else ""


class NodesTrustEachOther(HistoryInvariant):
    """Every node of the swarm can prove its identity to every other one."""

    rule = "nodes trust each other"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self.is_forced_cluster = False
        """True after `--force-new-cluster`: the manager may not know a root that others trust."""

    def check_unidentified(self, source: Host, target: Host) -> None:
        """Check a message whose sender the receiver couldn't identify."""
        nodes = self._history.nodes
        if self.is_forced_cluster or id_of(source) not in nodes or id_of(target) not in nodes:
            return
        chain, trust = source.port.chain, target.port.trust
        if not chain or not trust:
            return  # one of them has just joined and is about to use its certificate
        try:
            # verify at a time within the certificate's life: other checks cover expiry
            verify(chain, trust, validity_of(chain)[1])
        except Untrusted as error:
            self.fail(
                f"{target.name} does not accept the certificate of {source.name}: {error.message}"
            )


class RemovedNodesAreNotServed(HistoryInvariant):
    """A manager that has applied a node's removal sends it nothing but changes of its tasks."""

    rule = "removed nodes are not served"

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._removed: dict[str, dict[str, Instant]] = {}
        """Manager → ids of removed nodes, and when it applied the removal."""

    def booted(self, manager: str) -> None:
        """Forget what a manager knew: it starts again from its disk."""
        self._removed.pop(manager, None)

    def on_applied(self, manager: str, changes: Sequence[Change]) -> None:
        for change in changes:
            if type(change) is Deleted and type(change.object) is NodeObject:
                self._removed.setdefault(manager, {})[change.object.id] = self._history.now

    def check_message(self, manager: str, target: Host, frame: bytes) -> None:
        """Check a message that only nodes may get."""
        self.checked += 1
        removed = self._removed.get(manager)
        if removed is None:
            return
        since, now = removed.get(id_of(target)), self._history.now
        if since is None or since == now:  # the message may have been under way already
            return
        message = codec.decode(frame)
        if type(message) is not Assignments or message.kind is AssignmentsKind.COMPLETE:
            self.fail(f"{manager} still serves the removed node {target.name}")


class DemotedManagersDeleteTheirState(HistoryInvariant):
    """A worker has no manager's files on its disk; after a demotion it deletes them."""

    rule = "demoted managers delete their state"

    def written(self, host: Host) -> None:
        """Check a node after a write."""
        node = host.node
        if not isinstance(node, Node) or node.manager is not None:
            return
        own, membership = node.credentials, node.lifecycle.membership
        if own is None or own.role is not NodeRole.WORKER:
            return
        self.checked += 1
        if own.new_swarm is not None:
            self.fail(f"{host.name} is a worker but has the root CA's key")
        elif membership.manager_files and not membership.is_clearing:
            files = ", ".join(membership.manager_files)
            self.fail(f"{host.name} is a worker but keeps a manager's {files}")


class Trust:
    """Passes the events of nodes to these invariants."""

    def __init__(self, history: CommittedHistory) -> None:
        self._hosts: dict[str, Host] = {}
        """Every machine that was ever switched on."""
        self.certificates = NodesTrustEachOther(history)
        self.removed = RemovedNodesAreNotServed(history)
        self.demotions = DemotedManagersDeleteTheirState(history)
        self.invariants: tuple[Invariant, ...] = (self.certificates, self.removed, self.demotions)

    def booted(self, host: Host) -> None:
        """Follow a node that has booted."""
        self._hosts[host.name] = host
        self.removed.booted(host.name)

    def received(self, host: Host, delivery: Deliver) -> None:
        """Check a message that opens a session, or whose sender the receiver couldn't identify."""
        certificates = self.certificates
        if not delivery.identity.node_id:
            if source := self._hosts.get(delivery.source):
                notify(certificates, certificates.check_unidentified, source, host)
        elif not certificates.stopped:
            certificates.checked += 1

    def written(self, host: Host) -> None:
        """Check a node without a manager after a write."""
        notify(self.demotions, self.demotions.written, host)

    def sent(self, host: Host, send: Send) -> None:
        """Check a message that only nodes of the swarm may get."""
        target = self._hosts.get(send.target)
        if target is not None:
            notify(self.removed, self.removed.check_message, host.name, target, send.frame)
