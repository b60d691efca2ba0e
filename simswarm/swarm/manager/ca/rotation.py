"""Replaces the root certificate of a running swarm.

    new CA settings ──plan_rotation──> keep the root, or rotate to another one
                                          │ the key of a root is held by an external CA:
                                          v
    ExternalCAValidator: is an external CA reachable for each such root? ──no──> change refused
                                          │ yes; the current one cross-signs the new root
                                          v
    RootRotation in the cluster object: the new root, cross-signed by the old one
                                          │ RootRotator: every 3 s tells up to 30 nodes to renew
                                          v
    every node has a certificate of the new root and trusts it ──> the old root is dropped, and
                                                                   there are new join tokens

During a rotation the new root signs and nodes trust both roots, so that no node is cut off. A node
that is down delays the end of the rotation until it is back or removed.

Invariants:
    I1. No root is accepted for which there is neither a key nor an external CA.
    I2. The old root is dropped only when no node needs it any more.
    I3. A new rotation replaces one that is under way.

Source: swarmkit ca/reconciler.go; manager/controlapi/ca_rotation.go (validateCAConfig,
newRootRotationObject, validateHasAtLeastOneExternalCA); ca/external.go (CrossSignRootCA).
A node's side of certificate renewal is implemented in `node/enrolment.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, NotLeader, SimswarmError
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant
from simswarm.swarm.base.trace.nodes import RootRotating
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import build_root_ca
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient, list_urls_for_root
from simswarm.swarm.manager.work_queue import ControlLoop
from simswarm.swarm.model.objects import (
    GOSSIP_KEYS,
    IPSEC_KEYS,
    Cluster,
    Issuance,
    NetworkKey,
    Node,
    RootCA,
    RootRotation,
)
from simswarm.swarm.model.specs import ClusterSpec
from simswarm.swarm.pki.certificates import (
    Authority,
    create_root,
    cross_sign,
    is_root_certificate,
    key_id,
    matches_private_key,
    normalize_pem_chain,
)
from simswarm.swarm.pki.cfssl import build_root_sign_request
from simswarm.swarm.pki.keys import parse_key_pem
from simswarm.swarm.pki.verify import get_validity_period
from simswarm.swarm.store import Change, NamedWrite, Tx

PERIOD: Duration = 3 * SECOND
"""Source: swarmkit ca/server.go defaultRootReconciliationInterval."""
BATCH = 30
"""Source: swarmkit ca/reconciler.go IssuanceStateRotateMaxBatchSize."""
MIN_ROOT_LIFETIME: Duration = 365 * 24 * HOUR
TWO_EXTERNAL_TEXT = "rotating from one external CA to a different external CA is not supported"
NOT_CROSS_SIGNED_TEXT = "unable to generate a cross-signed certificate for root rotation"
_RENEWING = (Issuance.RENEW, Issuance.PENDING, Issuance.ROTATE)


# ── planning ─────────────────────────────────────────────────────────────────────────────────


class RequiredExternalCA(Value, frozen=True):
    """A root CA whose key is held by an external CA. At least one of `urls` must be reachable."""

    role: str
    """The root's role, as named in error messages: `current`, `next` or `desired`."""
    root: bytes
    urls: tuple[str, ...]

    @property
    def unreachable_error(self) -> InvalidSpec:
        return InvalidSpec(
            "there must be at least one valid, reachable external CA corresponding to the "
            f"{self.role} CA certificate"
        )


class RotationPlan(Value, frozen=True):
    """The root CA that results from new CA settings, and the external CAs that must approve it."""

    root_ca: RootCA
    required: tuple[RequiredExternalCA, ...] = ()

    @property
    def unsigned_rotation(self) -> RootRotation | None:
        """The planned root rotation, if an external CA has yet to cross-sign the new root."""
        rotation = self.root_ca.rotation
        return None if rotation is None or rotation.cross_signed else rotation


class ExternalApprovalRequired(SimswarmError):
    """Raised when a valid change of CA settings must first be approved by external CAs."""

    def __init__(self, plan: RotationPlan) -> None:
        super().__init__("external CAs have to be asked first")
        self.plan = plan


def plan_rotation(
    root_ca: RootCA, spec: ClusterSpec, entropy: Entropy, now: Instant
) -> RotationPlan:
    """Return the plan for new CA settings: keep the current root, or rotate to another root.

    Raises:
        InvalidSpec: the given root is not valid, or has neither a key nor an external CA.
    """
    if spec.signing_key and not spec.signing_certificate:
        raise InvalidSpec(
            "if a signing CA key is provided, the signing CA cert must also be provided"
        )
    new = _validate_provided_root(spec, now) if spec.signing_certificate else None
    required = _list_required_cas(root_ca, new, spec)
    forced = spec.force_rotation
    if new is not None:
        return RotationPlan(_rotate_to_provided_root(root_ca, new, entropy, forced), required)
    if forced != root_ca.last_forced:
        return RotationPlan(
            _start_rotation(root_ca, create_root(entropy, now), entropy, forced), required
        )
    return RotationPlan(root_ca, required)


def _list_required_cas(
    root_ca: RootCA, new: Authority | None, spec: ClusterSpec
) -> tuple[RequiredExternalCA, ...]:
    """Return the root CAs whose private keys are held by external CAs instead of the swarm.

    Raises:
        InvalidSpec: no external CA is configured for one of these root CAs.
    """
    roots = []
    key_is_given = new is not None and new.key and new.certificate == root_ca.certificate
    if not root_ca.key and not key_is_given:
        roots.append(("current", root_ca.certificate))
    rotation = root_ca.rotation
    if new is not None:
        if not new.key:
            roots.append(("desired", new.certificate))
    elif rotation is not None and not rotation.key and spec.force_rotation == root_ca.last_forced:
        roots.append(("next", rotation.certificate))
    required = tuple(
        RequiredExternalCA(
            role, root, list_urls_for_root(root, root_ca.certificate, spec.external_cas)
        )
        for role, root in roots
    )
    for ca in required:
        if not ca.urls:
            raise ca.unreachable_error
    return required


def _validate_provided_root(spec: ClusterSpec, now: Instant) -> Authority:
    """Validate the root that an operator provides, with or without its key."""
    chain = normalize_pem_chain(spec.signing_certificate)
    if chain.count(b"-----BEGIN") != 1:
        raise InvalidSpec("the desired CA certificate cannot contain multiple certificates")
    if not is_root_certificate(chain):
        raise InvalidSpec("the desired CA certificate is not one that signs itself")
    begin, end = get_validity_period(chain)
    if not begin <= now <= end:
        raise InvalidSpec("the desired CA certificate has expired or is not yet valid")
    if end < now + MIN_ROOT_LIFETIME:
        raise InvalidSpec("CA certificate expires too soon")
    if not spec.signing_key:
        return Authority(chain, b"")
    try:
        key = parse_key_pem(spec.signing_key)
    except ValueError as error:
        raise InvalidSpec(f"malformed private key: {error}") from None
    if not matches_private_key(chain, key):
        raise InvalidSpec("certificate key mismatch")
    return Authority(chain, key)


def _rotate_to_provided_root(
    root_ca: RootCA, new_root: Authority, entropy: Entropy, forced: int
) -> RootCA:
    if new_root.certificate == root_ca.certificate:
        # no rotation: the swarm gets the key of its root, or hands it over to an external CA
        return replace(root_ca, key=new_root.key, rotation=None, last_forced=forced)
    if new_root.key and new_root.key == root_ca.key:
        raise InvalidSpec("Cannot update to a cert with an identical key")
    rotation = root_ca.rotation
    if rotation is not None and rotation.certificate == new_root.certificate:
        return replace(root_ca, rotation=replace(rotation, key=new_root.key), last_forced=forced)
    return _start_rotation(root_ca, new_root, entropy, forced)


def _start_rotation(root_ca: RootCA, new_root: Authority, entropy: Entropy, forced: int) -> RootCA:
    if not root_ca.key and not new_root.key:
        raise InvalidSpec(TWO_EXTERNAL_TEXT)
    old = Authority(root_ca.certificate, root_ca.key)
    cross_signed = cross_sign(old, new_root.certificate, entropy) if root_ca.key else b""
    return replace(
        root_ca,
        rotation=RootRotation(new_root.certificate, new_root.key, cross_signed),
        last_forced=forced,
    )


# ── approval by external CAs ─────────────────────────────────────────────────────────────────


class CrossSigningFailed(SimswarmError):
    """The external CA of the current root failed to cross-sign the new root."""

    code = "internal"


@dataclass(slots=True, eq=False, repr=False)
class ExternalCAValidator:
    """Checks that the required external CAs are reachable, then has the new root cross-signed."""

    _plan: RotationPlan
    _client: ExternalCAClient
    _done: Callable[[RootCA | SimswarmError], None]
    """The callback that receives the approved root CA, or the error that prevents the change."""
    _reached: int = 0
    """The number of the plan's required CAs that have responded."""

    def start(self) -> None:
        """Send the next request, or finish if none is needed."""
        required = self._plan.required
        if self._reached < len(required):
            ca = required[self._reached]
            self._client.request(ca.urls, b"", ca.root, self._on_response)
            return
        new = self._plan.unsigned_rotation
        if new is None:
            self._done(self._plan.root_ca)
            return
        current = required[0]
        assert current.role == "current", "the swarm has no key for its current root CA"
        request = build_root_sign_request(Authority(new.certificate, new.key))
        self._client.request(current.urls, request, current.root, self._on_response)

    def _on_response(self, response: bytes | SimswarmError) -> None:
        """Continue after a reachability check, or finish with the cross-signed new root."""
        plan = self._plan
        checking = self._reached < len(self._plan.required)
        if isinstance(response, NotLeader):
            self._done(response)
        elif isinstance(response, SimswarmError):
            unreachable = plan.required[self._reached].unreachable_error if checking else None
            self._done(unreachable or CrossSigningFailed(NOT_CROSS_SIGNED_TEXT))
        elif checking:
            self._reached += 1
            self.start()
        else:
            assert plan.root_ca.rotation is not None, "expected a root CA rotation in the plan"
            rotation = replace(plan.root_ca.rotation, cross_signed=response)
            self._done(replace(plan.root_ca, rotation=rotation))


# ── execution ────────────────────────────────────────────────────────────────────────────────


def request_renewals(node_ids: Sequence[str], tx: Tx) -> None:
    """Mark certificates for renewal; the nodes then request new ones."""
    for id in node_ids:
        node = tx.get(Node, id)
        if node is not None and node.certificate is not None:
            certificate = replace(node.certificate, state=Issuance.ROTATE)
            tx.update(replace(node, certificate=certificate))


def finish_rotation(root_ca: RootCA, tx: Tx) -> None:
    """Complete a root CA rotation by storing the new root CA and its new join tokens."""
    for cluster in tx.find(Cluster):
        current = cluster.root_ca
        rotation = None if current is None else current.rotation
        # a newer rotation may have replaced this one
        if rotation is not None and rotation.certificate == root_ca.certificate:
            assert current is not None
            finished = replace(root_ca, last_forced=current.last_forced)
            tx.update(replace(cluster, root_ca=finished))


class RootRotator(ControlLoop):
    """The leader's control loop that migrates all nodes to a new root CA."""

    owner = "ca-rotation"

    _running = False

    def start(self) -> None:
        self._reconcile_rotation()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        if not self._running and any(type(change.object) is Cluster for change in changes):
            self._reconcile_rotation()

    def on_timer(self, name: str) -> None:
        self._running = False
        self._reconcile_rotation()

    def stop(self) -> None:
        self._out.cancel_timer(self._make_timer_key("poll"))

    def _reconcile_rotation(self) -> None:
        for cluster in self._store.find(Cluster):
            if cluster.root_ca is not None and cluster.root_ca.rotation is not None:
                self._running = True
                self._out.set_timer(self._make_timer_key("poll"), PERIOD)
                self._advance_rotation(cluster.root_ca.rotation)

    def _advance_rotation(self, rotation: RootRotation) -> None:
        new_key_id = key_id(rotation.certificate)
        remaining = [
            node
            for node in self._store.find(Node)
            if not _has_node_adopted_new_root(node, rotation, new_key_id)
        ]
        self._out.observe(RootRotating(left=len(remaining)))
        if not remaining:
            new = build_root_ca(Authority(rotation.certificate, rotation.key), self._entropy)
            self._store.update(NamedWrite("ca.finish_rotation", partial(finish_rotation, new)))
            return
        outdated = [
            node.id
            for node in remaining
            if node.certificate is not None
            and node.certificate.state not in _RENEWING
            and _get_issuer_key(node) != new_key_id
        ]
        if outdated:
            renewals = partial(request_renewals, outdated[:BATCH])
            self._store.update(NamedWrite("ca.rotate", renewals))


def _get_issuer_key(node: Node) -> bytes:
    return b"" if node.description is None else node.description.tls.issuer_key


def _has_node_adopted_new_root(node: Node, rotation: RootRotation, new_key_id: bytes) -> bool:
    """Return True if the node's certificate was issued by the new root and the node trusts it."""
    if node.description is None:
        return False
    return (
        _get_issuer_key(node) == new_key_id and rotation.certificate in node.description.tls.trust
    )


SUBSYSTEMS = (GOSSIP_KEYS, IPSEC_KEYS)
KEYS_PER_SUBSYSTEM = 3
KEY_BYTES = 16
KEY_ROTATION: Duration = 12 * HOUR
MAX_INITIAL_LAMPORT_TIME = 65_535
"""The upper bound of the random Lamport time from which the first network keys start."""


def set_network_keys(
    new_keys: Sequence[bytes], initial_time: int, only_if_missing: bool, tx: Tx
) -> None:
    """Replace each subsystem's oldest network key, and add missing keys.

    Args:
        new_keys: Random key material, enough for all keys of all subsystems.
        initial_time: The Lamport time to start from if there are no keys.
        only_if_missing: If True, do nothing if the cluster already has keys.
        tx: The transaction to write to.
    """
    for cluster in tx.find(Cluster):
        keys = cluster.network_keys
        if keys and only_if_missing:
            return
        clock = max((key.lamport for key in keys), default=initial_time)
        unused = iter(new_keys)
        kept = []
        for subsystem in SUBSYSTEMS:
            subsystem_keys = [key for key in keys if key.subsystem == subsystem][1:]
            while len(subsystem_keys) < KEYS_PER_SUBSYSTEM:
                clock += 1
                subsystem_keys.append(NetworkKey(subsystem, next(unused), clock))
            kept += subsystem_keys
        tx.update(replace(cluster, network_keys=tuple(kept)))


class KeyManager(ControlLoop):
    """Creates and rotates the encryption keys of the overlay networks.

    Every 12 h the oldest key of each subsystem is replaced by one with the next Lamport time.

    Invariants:
        I1. Each subsystem has three keys, and no two keys have the same Lamport time.

    Source: swarmkit manager/keymanager/keymanager.go.
    """

    owner = "keymanager"

    def start(self) -> None:
        if not all(cluster.network_keys for cluster in self._store.find(Cluster)):
            self._rotate_network_keys(first=True)
        self._out.set_timer(
            self._make_timer_key("rotate"), KEY_ROTATION // self._long_timer_speedup
        )

    def on_timer(self, name: str) -> None:
        self._rotate_network_keys(first=False)
        self._out.set_timer(
            self._make_timer_key("rotate"), KEY_ROTATION // self._long_timer_speedup
        )

    def stop(self) -> None:
        self._out.cancel_timer(self._make_timer_key("rotate"))

    def _rotate_network_keys(self, *, first: bool) -> None:
        entropy = self._entropy
        new_keys = tuple(
            entropy.bytes(KEY_BYTES) for _ in range(KEYS_PER_SUBSYSTEM * len(SUBSYSTEMS))
        )
        change = partial(
            set_network_keys, new_keys, entropy.integer(0, MAX_INITIAL_LAMPORT_TIME), first
        )
        self._store.update(NamedWrite("keymanager.rotate", change))
