"""Checks that certificates are renewed, and that rotations of the root and of locked keys end.

Source: swarmkit ca/reconciler.go, ca/renewer.go, manager/deks.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.outcome.base import Observed
from simswarm.runner.outcome.operations.goals import Goal, GoalCheck, State, Verdict, unless
from simswarm.runner.outcome.operations.machines import Machine, Machines
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.manager.ca.rotation import BATCH, PERIOD
from simswarm.swarm.model.objects import Cluster, Node, RootCA
from simswarm.swarm.pki.certificates import key_id
from simswarm.swarm.pki.encryption import KeyEncrypter
from simswarm.swarm.pki.verify import issuer_of, validity_of
from simswarm.swarm.store import Change


def can_sign(cluster: Cluster | None) -> bool:
    """True if the managers issue certificates themselves: an external CA may refuse."""
    root = None if cluster is None else cluster.root_ca
    if cluster is None or root is None or cluster.spec.external_cas:
        return False
    return bool(root.key if root.rotation is None else root.rotation.key)


class RotationsEnd(GoalCheck):
    """Every node that works moves to the newest root, and the rotation ends once all nodes have.
    Every manager locks its disk with the present unlock key, and has a single data key."""

    rule = "rotations of the root and of keys end"

    def goals(self, machines: Machines) -> Iterator[Goal]:
        cluster = self.view.committed.cluster
        if cluster is None or cluster.root_ca is None or not machines.is_steady:
            return
        for id, machine in machines.working.items():
            if machine.name in machines.managers:
                yield Goal((id, "keys"), _state_of_keys(machine, cluster))
        if not can_sign(cluster):
            return
        root, nodes = cluster.root_ca, self.view.committed.nodes
        takes = 2 * PERIOD * (len(nodes) // BATCH + 1)
        for id, machine in machines.working.items():
            yield Goal((id, root.trust), _state_of_trust(machine, root), takes)
        if root.rotation is not None:
            new = root.rotation.certificate
            away = (facts.node for id, facts in nodes.items() if id not in machines.working)
            is_held_up = not all(_has_reported(node, new) for node in away)
            missing = "the rotation of the root hasn't ended"
            yield Goal(new, Verdict.NOT_JUDGED if is_held_up else missing, takes)


def _has_reported(node: Node, root: bytes) -> bool:
    tls = None if node.description is None else node.description.tls
    return tls is not None and tls.issuer_key == key_id(root) and root in tls.trust


def _state_of_trust(machine: Machine, root: RootCA) -> State:
    newest = root.certificate if root.rotation is None else root.rotation.certificate
    if issuer_of(machine.credentials.chain) != key_id(newest):
        return f"{machine.name} has no certificate of the newest root"
    missing = f"{machine.name} trusts other roots than the swarm"
    return unless(machine.credentials.trust == root.trust, missing)


def _state_of_keys(machine: Machine, cluster: Cluster) -> State:
    assert machine.node.manager is not None
    if machine.node.lifecycle.enrolment.unlock != cluster.unlock_key:
        return f"the disk of {machine.name} doesn't have the swarm's unlock key"
    encrypter = machine.node.manager.replica.consensus.keys.encrypter
    is_rotating = isinstance(encrypter, KeyEncrypter) and len(encrypter.keys) > 1
    return unless(not is_rotating, f"{machine.name} still rotates the key of its Raft log")


class CertificatesAreRenewed(GoalCheck):
    """A node renews its certificate within four fifths of its lifetime. The certificate expires
    only if there was a fault."""

    rule = "certificates are renewed"
    record_kinds = ("process.", "network.", "switch.", "disk.fault", "clock.fault")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._issued: dict[bytes, Instant] = {}
        """The time at which each certificate was committed."""
        self._booted: dict[str, Instant] = {}
        """A node plans its renewal again at every boot."""
        self._last_fault: Instant = -1
        self._due: dict[str, tuple[bytes, Duration]] | None = None
        """By node id: the certificates that were overdue at the first look, and their ages."""

    def on_record(self, record: TraceRecord) -> None:
        if record.kind in ("process.boot", "process.restart"):
            self._booted[record.node] = self.clock()
        if record.kind != "process.boot":
            self._last_fault = self.clock()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            node = change.object
            if type(node) is Node and node.certificate is not None:
                self._issued.setdefault(node.certificate.chain, self.clock())

    def goals(self, machines: Machines) -> Iterator[Goal]:
        if not can_sign(self.view.committed.cluster) or not machines.is_steady:
            return
        if self._due is None:
            self._due = dict(self._overdue(machines))
        for id, (chain, age) in self._due.items():
            if (machine := machines.working.get(id)) is not None:
                missing = f"{machine.name} hasn't renewed its certificate"
                # after failed attempts a node waits up to as long again as it has tried
                yield Goal(id, unless(machine.credentials.chain != chain, missing), age)

    def _overdue(self, machines: Machines) -> Iterator[tuple[str, tuple[bytes, Duration]]]:
        for id, machine in machines.working.items():
            chain = machine.credentials.chain
            begin, end = validity_of(chain)
            wait = (end - begin) * 4 // 5 // machine.host.config.long_timer_speedup
            planned = max(self._issued.get(chain, 0), self._booted.get(machine.name, 0))
            age = self.clock() - planned
            self.checked += 1
            if age > wait or machine.wall > begin + (end - begin) * 4 // 5:
                has_failed = self._last_fault >= planned or bool(self.view.truth.down)
                yield id, (chain, age if has_failed else 0)

    def missing(self) -> str:
        if self.settling_since is None and self._last_fault < 0:
            self._check_none_expired()
        return super().missing()

    def _check_none_expired(self) -> None:
        machines = Machines(self.run)
        if can_sign(self.view.committed.cluster) and not self.view.truth.left:
            for machine in machines.running.values():
                if not machine.has_valid_certificate:
                    self.fail(f"the certificate of {machine.name} has expired without any fault")
