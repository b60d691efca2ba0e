"""Checks that nodes, sessions, leaders and commands fail only when something is wrong.

Not here: tasks (`tasks.py`), nodes that refuse their disks (`check/swarm/nodes.py`).
"""

from __future__ import annotations

from simswarm.docker.client.repeats import is_undecided
from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.causes.calm import CALM_KINDS, Calm
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.node.node import Node

_INTERNAL_ERRORS = (
    *("code = Internal", "code = Canceled", "does not answer", "does not have a leader"),
    *("context deadline exceeded", "Cannot connect to the Docker daemon", "not a swarm manager"),
)


class IncidentsHaveCauses(OutcomeCheck):
    """While nothing is wrong, the leader stays, sessions last, nodes are accepted and stay ready,
    and managers answer commands. A node halts only because of a disk."""

    rule = "every incident has a cause"
    record_kinds = (
        *(*CALM_KINDS, "raft.", "node.", "process.crash", "disk.fault", "store.wedged"),
        *("agent.session", "net.refused", "ca.refused", "call"),
    )

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = Calm(run)
        self._credentials: dict[str, tuple[bytes, bytes]] = {}
        """Node → its certificates and trusted roots when its session was opened."""
        self._faulty_disks: set[str] = set()
        self._stopping: set[str] = set()

    def on_record(self, record: TraceRecord) -> None:
        node = record.node
        match record.kind:
            case "raft.role":
                self._on_role(node, record.get("role"))
            case "node.state" if record.get("to") in ("down", "unknown") and record.get("from"):
                subject = record.get("subject")
                self._needs_fault(f"{subject} is marked {record.get('to')}", subject)
            case "agent.session":
                self._on_session(record)
            case "net.refused":
                what = f"{node} refuses a message of {record.get('source')}"
                self._needs_fault(f"{what} ({record.get('message')})", node, record.get("source"))
            case "ca.refused":
                self._on_refused_token(record.get("source"))
            case "store.wedged" | "raft.timeout":
                self._needs_fault(f"{node} waits in vain ({record.kind})", node)
            case "call":
                self._on_call(record)
            case "disk.fault":
                self._faulty_disks.add(node)
            case "node.stopping":
                self._stopping.add(node)
            case "process.crash":
                self._on_crash(node, record.get("reason"))
        self._calm.on_record(record)

    def _needs_fault(self, incident: str, *nodes: str) -> None:
        self.checked += 1
        if all(self._calm.since(name) is not None for name in nodes):
            self.fail(f"{incident}, though nothing is wrong")

    def _on_role(self, name: str, role: str) -> None:
        if role != "follower" or name == self._calm.leader:
            self._needs_fault(f"the manager {name} becomes {role}", name)

    def _on_session(self, record: TraceRecord) -> None:
        """Check a session that is closed. A node with new certificates has to register again."""
        node = self.run.world.hosts[record.node].node
        own = node.credentials if isinstance(node, Node) else None
        credentials = (b"", b"") if own is None else (own.chain, own.trust)
        before, self._credentials[record.node] = self._credentials.get(record.node), credentials
        reason = record.get("message")
        if record.get("to") == "closed" and (reason or credentials == before):
            self._needs_fault(f"the session of {record.node} ends ({reason})", record.node)

    def _on_refused_token(self, name: str) -> None:
        """Check a machine that the CA refuses: a member needs no token, others a present one."""
        host, cluster = self.run.world.hosts.get(name), self.view.committed.cluster
        if host is None or not isinstance(host.node, Node) or cluster is None:
            return
        root_ca = cluster.root_ca
        tokens = () if root_ca is None else (root_ca.worker_token, root_ca.manager_token)
        if self._calm.member(name) is not None:
            self._needs_fault(f"the CA refuses the member {name}", name)
        elif host.node.credentials is None and host.node.lifecycle.config.join_token in tokens:
            self._needs_fault(f"the CA refuses the token of {name}", self._calm.leader)

    def _on_call(self, record: TraceRecord) -> None:
        error, target = record.get("error") or "", record.get("target")
        if target not in self.view.members:
            return
        self.checked += 1
        if is_undecided(error) or any(text in error for text in _INTERNAL_ERRORS):
            since = self._calm.since(target)
            if since is not None and since <= self.clock() - record.get("duration", 0) * SECOND:
                command = f"'docker {record.get('method')}' fails at {target}"
                self.fail(f"{command}, though nothing is wrong: {error}")

    def _on_crash(self, name: str, reason: str) -> None:
        is_asked = name in self._stopping
        self._stopping.discard(name)
        if reason:
            self.checked += 1
            # Raft stops a manager that finds that the others have lost entries.
            is_forced = self.run.disturbances.is_forced_cluster
            has_lost_entries = is_forced or bool(self.view.truth.damaged_disks)
            if not (is_asked or name in self._faulty_disks or has_lost_entries):
                self.fail(f"{name} halts, though its disk has had no fault: {reason}")
