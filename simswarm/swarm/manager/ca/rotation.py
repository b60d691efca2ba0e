"""Replaces the root certificate of a running swarm.

    new CA settings ──plan_rotation──> keep the root, or rotate to another one
                                          │ the key of a root is held by an external CA:
                                          v
    ExternalApproval: is an external CA reachable for each such root? ──no──> the change is refused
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
Not here: how a node renews its certificate (`node/enrolment.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, NotLeader, SimswarmError
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import root_ca_of
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient, urls_for_root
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
    is_for,
    is_root,
    key_id,
    normalized,
)
from simswarm.swarm.pki.cfssl import root_request
from simswarm.swarm.pki.keys import parse_key_pem
from simswarm.swarm.pki.verify import validity_of
from simswarm.swarm.store import Change, NamedWrite, Tx

OWNER = "ca-rotation"
PERIOD: Duration = 3 * SECOND
"""Source: swarmkit ca/server.go defaultRootReconciliationInterval."""
BATCH = 30
"""Source: swarmkit ca/reconciler.go IssuanceStateRotateMaxBatchSize."""
MIN_ROOT_LIFETIME: Duration = 365 * 24 * HOUR
TWO_EXTERNAL_TEXT = "rotating from one external CA to a different external CA is not supported"
NOT_CROSS_SIGNED_TEXT = "unable to generate a cross-signed certificate for root rotation"
_RENEWING = (Issuance.RENEW, Issuance.PENDING, Issuance.ROTATE)


# ── planning ─────────────────────────────────────────────────────────────────────────────────


class RequiredCA(Value, frozen=True):
    """A root whose key is held outside the swarm. One of the URLs must be reachable."""

    which: str
    """`current`, `next` or `desired`."""
    root: bytes
    urls: tuple[str, ...]

    @property
    def unreachable_error(self) -> InvalidSpec:
        return InvalidSpec(
            "there must be at least one valid, reachable external CA corresponding to the "
            f"{self.which} CA certificate"
        )


class RotationPlan(Value, frozen=True):
    """The CA after a change of settings, and the external CAs that must approve it first."""

    root_ca: RootCA
    required: tuple[RequiredCA, ...] = ()

    @property
    def unsigned_rotation(self) -> RootRotation | None:
        """The rotation whose new root the current external CA still has to cross-sign."""
        rotation = self.root_ca.rotation
        return None if rotation is None or rotation.cross_signed else rotation


class ApprovalNeeded(SimswarmError):
    """A valid change of settings that external CAs must approve before it is committed."""

    def __init__(self, plan: RotationPlan) -> None:
        super().__init__("external CAs have to be asked first")
        self.plan = plan


def plan_rotation(
    root_ca: RootCA, wanted: ClusterSpec, entropy: Entropy, now: Instant
) -> RotationPlan:
    """Plan what an operator's new CA settings change: nothing, or a rotation to another root.

    Raises:
        InvalidSpec: the given root is not valid, or has neither a key nor an external CA.
    """
    if wanted.signing_key and not wanted.signing_certificate:
        raise InvalidSpec(
            "if a signing CA key is provided, the signing CA cert must also be provided"
        )
    new = _check_given_root(wanted, now) if wanted.signing_certificate else None
    required = _required_cas(root_ca, new, wanted)
    forced = wanted.force_rotation
    if new is not None:
        return RotationPlan(_rotate_to_given(root_ca, new, entropy, forced), required)
    if forced != root_ca.last_forced:
        return RotationPlan(
            _rotate_to(root_ca, create_root(entropy, now), entropy, forced), required
        )
    return RotationPlan(root_ca, required)


def _required_cas(
    root_ca: RootCA, new: Authority | None, wanted: ClusterSpec
) -> tuple[RequiredCA, ...]:
    """Return the roots whose keys are held by external CAs.

    Raises:
        InvalidSpec: no external CA is configured for one of them.
    """
    roots = []
    key_is_given = new is not None and new.key and new.certificate == root_ca.certificate
    if not root_ca.key and not key_is_given:
        roots.append(("current", root_ca.certificate))
    rotation = root_ca.rotation
    if new is not None:
        if not new.key:
            roots.append(("desired", new.certificate))
    elif rotation is not None and not rotation.key and wanted.force_rotation == root_ca.last_forced:
        roots.append(("next", rotation.certificate))
    required = tuple(
        RequiredCA(which, root, urls_for_root(root, root_ca.certificate, wanted.external_cas))
        for which, root in roots
    )
    for ca in required:
        if not ca.urls:
            raise ca.unreachable_error
    return required


def _check_given_root(wanted: ClusterSpec, now: Instant) -> Authority:
    """Validate the root that an operator provides, with or without its key."""
    chain = normalized(wanted.signing_certificate)
    if chain.count(b"-----BEGIN") != 1:
        raise InvalidSpec("the desired CA certificate cannot contain multiple certificates")
    if not is_root(chain):
        raise InvalidSpec("the desired CA certificate is not one that signs itself")
    begin, end = validity_of(chain)
    if not begin <= now <= end:
        raise InvalidSpec("the desired CA certificate has expired or is not yet valid")
    if end < now + MIN_ROOT_LIFETIME:
        raise InvalidSpec("CA certificate expires too soon")
    if not wanted.signing_key:
        return Authority(chain, b"")
    try:
        key = parse_key_pem(wanted.signing_key)
    except ValueError as error:
        raise InvalidSpec(f"malformed private key: {error}") from None
    if not is_for(chain, key):
        raise InvalidSpec("certificate key mismatch")
    return Authority(chain, key)


def _rotate_to_given(root_ca: RootCA, new: Authority, entropy: Entropy, forced: int) -> RootCA:
    if new.certificate == root_ca.certificate:
        # no rotation: the swarm gets the key of its root, or hands it over to an external CA
        return replace(root_ca, key=new.key, rotation=None, last_forced=forced)
    if new.key and new.key == root_ca.key:
        raise InvalidSpec("Cannot update to a cert with an identical key")
    rotation = root_ca.rotation
    if rotation is not None and rotation.certificate == new.certificate:
        return replace(root_ca, rotation=replace(rotation, key=new.key), last_forced=forced)
    return _rotate_to(root_ca, new, entropy, forced)


def _rotate_to(root_ca: RootCA, new: Authority, entropy: Entropy, forced: int) -> RootCA:
    if not root_ca.key and not new.key:
        raise InvalidSpec(TWO_EXTERNAL_TEXT)
    old = Authority(root_ca.certificate, root_ca.key)
    crossed = cross_sign(old, new.certificate, entropy) if root_ca.key else b""
    return replace(
        root_ca, rotation=RootRotation(new.certificate, new.key, crossed), last_forced=forced
    )


# ── approval by external CAs ─────────────────────────────────────────────────────────────────


class CrossSigningFailed(SimswarmError):
    """The external CA of the current root did not sign the new one."""

    code = "internal"


@dataclass(slots=True, eq=False, repr=False)
class ExternalApproval:
    """Checks that the required external CAs are reachable, then has the new root cross-signed."""

    _plan: RotationPlan
    _client: ExternalCAClient
    _done: Callable[[RootCA | SimswarmError], None]
    """Gets the CA as it may be committed, or the reason why it may not."""
    _reached: int = 0
    """Number of the plan's required CAs that have answered."""

    def start(self) -> None:
        """Send the next request, or finish if none is needed."""
        required = self._plan.required
        if self._reached < len(required):
            ca = required[self._reached]
            self._client.request(ca.urls, b"", ca.root, self._on_answer)
            return
        new = self._plan.unsigned_rotation
        if new is None:
            self._done(self._plan.root_ca)
            return
        current = required[0]
        assert current.which == "current", "the swarm has no key for its current root"
        request = root_request(Authority(new.certificate, new.key))
        self._client.request(current.urls, request, current.root, self._on_answer)

    def _on_answer(self, answer: bytes | SimswarmError) -> None:
        """Continue after a reachability check, or finish with the cross-signed new root."""
        plan, checking = self._plan, self._reached < len(self._plan.required)
        if isinstance(answer, NotLeader):
            self._done(answer)
        elif isinstance(answer, SimswarmError):
            unreachable = plan.required[self._reached].unreachable_error if checking else None
            self._done(unreachable or CrossSigningFailed(NOT_CROSS_SIGNED_TEXT))
        elif checking:
            self._reached += 1
            self.start()
        else:
            assert plan.root_ca.rotation is not None, "there is a new root"
            rotation = replace(plan.root_ca.rotation, cross_signed=answer)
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
    """Replace the old root by the new one, which has new join tokens."""
    for cluster in tx.find(Cluster):
        now = cluster.root_ca
        rotation = None if now is None else now.rotation
        # a newer rotation may have replaced this one
        if rotation is not None and rotation.certificate == root_ca.certificate:
            assert now is not None
            finished = replace(root_ca, last_forced=now.last_forced)
            tx.update(replace(cluster, root_ca=finished))


class RootRotator(ControlLoop):
    """Moves all nodes to the new root; a control loop of the leader."""

    owner = OWNER

    _running = False

    def start(self) -> None:
        self._reconcile()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        if not self._running and any(type(change.object) is Cluster for change in changes):
            self._reconcile()

    def on_timer(self, name: str) -> None:
        self._running = False
        self._reconcile()

    def stop(self) -> None:
        self._out.cancel_timer(self._key("poll"))

    def _reconcile(self) -> None:
        for cluster in self._store.find(Cluster):
            if cluster.root_ca is not None and cluster.root_ca.rotation is not None:
                self._running = True
                self._out.set_timer(self._key("poll"), PERIOD)
                self._move(cluster.root_ca.rotation)

    def _move(self, rotation: RootRotation) -> None:
        wanted = key_id(rotation.certificate)
        left = [node for node in self._store.find(Node) if not _has_moved(node, rotation, wanted)]
        self._out.observe("ca.rotation", left=len(left))
        if not left:
            new = root_ca_of(Authority(rotation.certificate, rotation.key), self._entropy)
            self._store.update(NamedWrite("ca.finish_rotation", partial(finish_rotation, new)))
            return
        outdated = [
            node.id
            for node in left
            if node.certificate is not None
            and node.certificate.state not in _RENEWING
            and _issuer(node) != wanted
        ]
        if outdated:
            renewals = partial(request_renewals, outdated[:BATCH])
            self._store.update(NamedWrite("ca.rotate", renewals))


def _issuer(node: Node) -> bytes:
    return b"" if node.description is None else node.description.tls.issuer_key


def _has_moved(node: Node, rotation: RootRotation, wanted: bytes) -> bool:
    """True if the node has a certificate of the new root and trusts those of other nodes."""
    if node.description is None:
        return False
    return _issuer(node) == wanted and rotation.certificate in node.description.tls.trust


KEYS_OWNER = "keymanager"
SUBSYSTEMS = (GOSSIP_KEYS, IPSEC_KEYS)
KEYS_EACH = 3
KEY_BYTES = 16
KEY_ROTATION: Duration = 12 * HOUR
FIRST_TIMES = 65_535
"""The first Lamport time is random, up to this number."""


def set_network_keys(fresh: Sequence[bytes], begin: int, first: bool, tx: Tx) -> None:
    """Replace each subsystem's oldest key, and add missing ones.

    `begin`: the Lamport time to start from if there are no keys. `first`: do nothing if there are
    keys already.
    """
    for cluster in tx.find(Cluster):
        keys = cluster.network_keys
        if keys and first:
            return
        clock = max((key.lamport for key in keys), default=begin)
        unused, kept = iter(fresh), []
        for subsystem in SUBSYSTEMS:
            own = [key for key in keys if key.subsystem == subsystem][1:]
            while len(own) < KEYS_EACH:
                clock += 1
                own.append(NetworkKey(subsystem, next(unused), clock))
            kept += own
        tx.update(replace(cluster, network_keys=tuple(kept)))


class KeyManager(ControlLoop):
    """Creates and rotates the encryption keys of the overlay networks.

    Every 12 h the oldest key of each subsystem is replaced by one with the next Lamport time.

    Invariants:
        I1. Each subsystem has three keys, and no two keys have the same Lamport time.

    Source: swarmkit manager/keymanager/keymanager.go.
    """

    owner = KEYS_OWNER

    def start(self) -> None:
        if not all(cluster.network_keys for cluster in self._store.find(Cluster)):
            self._rotate(first=True)
        self._out.set_timer(self._key("rotate"), KEY_ROTATION // self._long_timer_speedup)

    def on_timer(self, name: str) -> None:
        self._rotate(first=False)
        self._out.set_timer(self._key("rotate"), KEY_ROTATION // self._long_timer_speedup)

    def stop(self) -> None:
        self._out.cancel_timer(self._key("rotate"))

    def _rotate(self, *, first: bool) -> None:
        drawn = self._entropy
        fresh = tuple(drawn.bytes(KEY_BYTES) for _ in range(KEYS_EACH * len(SUBSYSTEMS)))
        change = partial(set_network_keys, fresh, drawn.integer(0, FIRST_TIMES), first)
        self._store.update(NamedWrite("keymanager.rotate", change))
