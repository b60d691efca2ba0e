"""Checks that certificates are renewed, and that root CA and encryption key rotations finish.

Source: swarmkit ca/reconciler.go, ca/renewer.go, manager/deks.go.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.faults import (
    ClockChanged,
    DiskChanged,
    ProcessBooted,
    ProcessRestarted,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.manager.ca.rotation import BATCH, PERIOD
from simswarm.swarm.model.objects import Cluster, Node, RootCA
from simswarm.swarm.pki.certificates import key_id
from simswarm.swarm.pki.encryption import KeyEncrypter
from simswarm.swarm.pki.verify import get_issuer_key_id, get_validity_period
from simswarm.swarm.store import Change
from tests.oracles.base import RunContext
from tests.oracles.disturbances import NETWORK_KINDS, PROCESS_KINDS
from tests.oracles.operations.goals import Goal, GoalCheck, State, Verdict, evaluate_goal
from tests.oracles.operations.machines import Machine, Machines


def can_sign_certificates(cluster: Cluster | None) -> bool:
    """Return True if the managers hold the root CA key and use no external CA."""
    root = None if cluster is None else cluster.root_ca
    if cluster is None or root is None or cluster.spec.external_cas:
        return False
    return bool(root.key if root.rotation is None else root.rotation.key)


class RotationsFinish(GoalCheck):
    """Checks that root CA rotations and key rotations finish.

    Every operational node must switch to the newest root CA, and the rotation must end once all
    nodes have. Every manager must use the current unlock key and a single data encryption key.
    """

    rule = "rotations of the root and of keys end"

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        cluster = self.view.committed.cluster
        if cluster is None or cluster.root_ca is None or not machines.is_steady:
            return
        for id, machine in machines.working.items():
            if machine.name in machines.managers:
                yield Goal((id, "keys"), _evaluate_key_rotation(machine, cluster))
        if not can_sign_certificates(cluster):
            return
        root, nodes = cluster.root_ca, self.view.committed.nodes
        time_needed = 2 * PERIOD * (len(nodes) // BATCH + 1)
        for id, machine in machines.working.items():
            yield Goal((id, root.trust), _evaluate_root_rotation(machine, root), time_needed)
        if root.rotation is not None:
            new = root.rotation.certificate
            away = (facts.node for id, facts in nodes.items() if id not in machines.working)
            is_blocked = not all(_has_reported_root(node, new) for node in away)
            missing = "the root CA rotation hasn't finished"
            yield Goal(new, Verdict.NOT_EVALUATED if is_blocked else missing, time_needed)


def _has_reported_root(node: Node, root: bytes) -> bool:
    tls = None if node.description is None else node.description.tls
    return tls is not None and tls.issuer_key == key_id(root) and root in tls.trust


def _evaluate_root_rotation(machine: Machine, root: RootCA) -> State:
    newest = root.certificate if root.rotation is None else root.rotation.certificate
    if get_issuer_key_id(machine.credentials.chain) != key_id(newest):
        return f"{machine.name} has no certificate issued by the newest root CA"
    missing = f"{machine.name} trusts different root CAs than the swarm"
    return evaluate_goal(machine.credentials.trust == root.trust, missing)


def _evaluate_key_rotation(machine: Machine, cluster: Cluster) -> State:
    assert machine.node.manager is not None
    if machine.node.lifecycle.enrolment.unlock != cluster.unlock_key:
        return f"the disk of {machine.name} isn't locked with the swarm's unlock key"
    encrypter = machine.node.manager.replica.consensus.keys.encrypter
    is_rotating = isinstance(encrypter, KeyEncrypter) and len(encrypter.keys) > 1
    return evaluate_goal(
        not is_rotating, f"{machine.name} is still rotating the key of its Raft log"
    )


class CertificatesAreRenewed(GoalCheck):
    """Checks that a node renews its certificate within 80 % of the certificate's lifetime.

    A certificate may expire only if the run had a fault.
    """

    rule = "certificates are renewed"
    record_kinds = (*PROCESS_KINDS, *NETWORK_KINDS, DiskChanged, ClockChanged)

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._issued: dict[bytes, Instant] = {}
        """The time at which each certificate was committed."""
        self._booted: dict[str, Instant] = {}
        """Node → the time of its last boot, at which it reschedules its renewal."""
        self._last_fault: Instant = -1
        self._due: dict[str, tuple[bytes, Duration]] | None = None
        """Node id → (certificate, age), for certificates that were overdue when settling began."""

    def on_record(self, record: TraceRecord) -> None:
        if isinstance(record, ProcessBooted | ProcessRestarted):
            self._booted[record.node] = self.clock()
        if not isinstance(record, ProcessBooted):
            self._last_fault = self.clock()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            node = change.object
            if type(node) is Node and node.certificate is not None:
                self._issued.setdefault(node.certificate.chain, self.clock())

    def build_goals(self, machines: Machines) -> Iterator[Goal]:
        if not can_sign_certificates(self.view.committed.cluster) or not machines.is_steady:
            return
        if self._due is None:
            self._due = dict(self._find_overdue_renewals(machines))
        for id, (chain, age) in self._due.items():
            if (machine := machines.working.get(id)) is not None:
                missing = f"{machine.name} hasn't renewed its certificate"
                # With exponential backoff, the next retry may take as long as all earlier ones.
                yield Goal(id, evaluate_goal(machine.credentials.chain != chain, missing), age)

    def _find_overdue_renewals(
        self, machines: Machines
    ) -> Iterator[tuple[str, tuple[bytes, Duration]]]:
        for id, machine in machines.working.items():
            chain = machine.credentials.chain
            begin, end = get_validity_period(chain)
            wait = (end - begin) * 4 // 5 // machine.host.config.long_timer_speedup
            planned = max(self._issued.get(chain, 0), self._booted.get(machine.name, 0))
            age = self.clock() - planned
            self.checked += 1
            if age > wait or machine.wall > begin + (end - begin) * 4 // 5:
                has_failed = self._last_fault >= planned or bool(self.view.truth.down)
                yield id, (chain, age if has_failed else 0)

    def find_unmet_condition(self) -> str:
        if self.settling_since is None and self._last_fault < 0:
            self._check_none_expired()
        return super().find_unmet_condition()

    def _check_none_expired(self) -> None:
        machines = Machines(self.run)
        if can_sign_certificates(self.view.committed.cluster) and not self.view.truth.left:
            for machine in machines.running.values():
                if not machine.has_valid_certificate:
                    self.fail(f"the certificate of {machine.name} has expired without any fault")
