"""The CA server of the leader: issues and renews node certificates.

    IssueCertificate ──from a member──> RENEW    for the role in the node object ───┐
                     ──join token─────> PENDING  new node, with the token's role ───┤ signed here or
                     ──neither────────> refused                                     v by external CA
    GetCertificate ──────────────waits──────────────────────────> ISSUED or FAILED: response

Invariants:
    I1. A certificate names the role that the node object had when the request came, never a role
        that the node asked for.
    I2. A request without a valid certificate of a member needs a current join token.
    I3. A certificate is committed before it is sent to its node.
    I4. The unlock key is sent only in response to an accepted request for a manager's certificate.

Source: swarmkit ca/server.go (IssueNodeCertificate, issueRenewCertificate, NodeCertificateStatus,
signNodeCert).
The node's side is implemented in `node/enrolment.py`, root rotation in `rotation.py`, and requests
to external CAs in `external_ca.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from hmac import compare_digest
from typing import NamedTuple

from simswarm.swarm.base.effects import Channel, Identity
from simswarm.swarm.base.entropy import new_id
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError, Unavailable
from simswarm.swarm.base.time import HOUR, Duration, Instant
from simswarm.swarm.base.trace.nodes import TokenRefused
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import get_signing_authority
from simswarm.swarm.manager.ca.external_ca import (
    ExternalCAClient,
    ExternalSigner,
    SignedCertificate,
    SigningRequest,
    list_signing_urls,
)
from simswarm.swarm.manager.routing import Route, send_to_agent
from simswarm.swarm.manager.work_queue import ControlLoop, Leadership, split_into_chunks
from simswarm.swarm.model.objects import (
    Cluster,
    Issuance,
    Node,
    NodeCertificate,
    NodeDescription,
    RootCA,
)
from simswarm.swarm.model.specs import NodeRole, NodeSpec
from simswarm.swarm.pki.certificates import MANAGER, WORKER, Authority, Subject, issue, new_serial
from simswarm.swarm.pki.verify import Untrusted, get_validity_period
from simswarm.swarm.store import Change, Deleted, NamedWrite, Outcome, Store, Tx, Write
from simswarm.swarm.wire import ca

KEEP_AFTER_EXPIRY: Duration = 7 * 24 * HOUR


def revoke_node(tx: Tx, node: Node) -> None:
    """Add a node to the certificate blacklist, and prune entries that expired over a week ago."""
    for cluster in tx.find(Cluster):
        kept = tuple(
            (id, end)
            for id, end in cluster.blacklisted
            if end + KEEP_AFTER_EXPIRY > tx.now.wall and id != node.id
        )
        tx.update(
            replace(
                cluster, blacklisted=(*kept, (node.id, _get_certificate_expiry(node, tx.now.wall)))
            )
        )


def _get_certificate_expiry(node: Node, now: Instant) -> Instant:
    """Return the expiry time of a node's certificate. If unknown, assume the default lifetime."""
    chain = b"" if node.certificate is None else node.certificate.chain
    try:
        return get_validity_period(chain)[1]
    except Untrusted:
        return now + 90 * 24 * HOUR


def format_node_removed_error(node_id: str) -> str:
    """Return the error message for a removed node."""
    return f"node {node_id} was removed from swarm"


class RevokedNodes:
    """The blacklist of removed nodes, which are refused even if their certificates are valid.

    The cluster object lists the ids of removed nodes. An id is deleted one week after the node's
    certificate has expired.

    Invariants:
        I1. Every manager that has applied a node's removal refuses the node.

    Source: swarmkit manager/controlapi/node.go (RemoveNode), manager/controlapi/cluster.go
    (expireBlacklistedCerts), ca/auth.go.
    """

    def __init__(self, store: Store) -> None:
        self.ids: dict[str, None] = {}
        for cluster in store.find(Cluster):
            self._load_blacklist(cluster)
        store.watch(self)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        for change in changes:
            if type(change.object) is Cluster:
                self._load_blacklist(change.object)

    def _load_blacklist(self, cluster: Cluster) -> None:
        self.ids = {id: None for id, _ in cluster.blacklisted}


TOKEN_NEEDED = "A valid join token is necessary to join this cluster"
WAITING_LIMIT = 10_000
"""The maximum number of nodes waiting for a certificate. Further nodes are refused and retry."""
ROLE_NAMES = {NodeRole.MANAGER: MANAGER, NodeRole.WORKER: WORKER}
_TO_SIGN = (Issuance.PENDING, Issuance.RENEW)


def admit_node(id: str, role: NodeRole, message: ca.IssueCertificate, tx: Tx) -> None:
    """Create the node object of a joining node."""
    tx.create(
        Node(
            id,
            NodeSpec(message.name, role=role, availability=message.availability),
            description=NodeDescription(hostname=message.name) if message.name else None,
            role=role,
            certificate=NodeCertificate(Issuance.PENDING, role, message.request),
        )
    )


def renew_certificate(id: str, request: bytes, tx: Tx) -> None:
    """Store a certificate renewal request."""
    node = tx.get(Node, id)
    if node is None:
        raise NotFound(f"node {id} not found when attempting to renew certificate")
    certificate = NodeCertificate(Issuance.RENEW, node.role, request)
    tx.update(replace(node, certificate=certificate))


def store_certificates(signed: Sequence[SignedCertificate], tx: Tx) -> None:
    """Store signed certificates, except where the node has sent another request meanwhile."""
    for node_id, request, certificate in signed:
        if node := _find_requesting_node(tx, node_id, request):
            tx.update(replace(node, certificate=certificate))


def _issue_certificates(
    authority: Authority,
    now: Instant,
    lifetime: Duration,
    requests: Sequence[tuple[SigningRequest, int]],
    tx: Tx,
) -> None:
    """Issue and store a certificate for each (signing request, serial number) pair.

    A node that changes while it waits is queued again, so requests that are no longer pending are
    skipped.
    """
    for (_, pending, subject), serial in requests:
        if node := _find_requesting_node(tx, subject.node_id, pending.request):
            try:
                chain = issue(authority, pending.request, subject, now, serial, lifetime=lifetime)
                signed = NodeCertificate(Issuance.ISSUED, pending.role, chain=chain)
            except InvalidSpec as error:
                signed = NodeCertificate(Issuance.FAILED, pending.role, error=error.message)
            tx.update(replace(node, certificate=signed))


def _find_requesting_node(tx: Tx, node_id: str, request: bytes) -> Node | None:
    """Return the node if `request` is still its pending certificate request; otherwise None."""
    node = tx.get(Node, node_id)
    certificate = None if node is None else node.certificate
    return node if certificate is not None and certificate.request == request else None


class _RequestWriteCallback(NamedTuple):
    """A write callback that responds to a node when its request is committed or has failed."""

    authority: CertificateAuthority
    route: Route
    node_id: str

    def on_outcome(self, write: Write, outcome: Outcome) -> None:
        self.authority.on_request_stored(self.route, self.node_id, outcome.error)


class CertificateAuthority(ControlLoop):
    """Issues the certificates of the swarm's nodes; a control loop of the leader."""

    owner = "ca"

    def __init__(
        self, leadership: Leadership, revoked: RevokedNodes, external_cas: ExternalCAClient
    ) -> None:
        super().__init__(leadership)
        self._revoked = revoked
        self._waiting: dict[str, list[Route]] = {}
        """By node id: the routes by which to send the certificate that the node waits for."""
        retry = self._make_timer_key("retry")
        self._external = ExternalSigner(
            self._out, external_cas, retry, self._store, self._store_certificates
        )

    # ── control loop ─────────────────────────────────────────────────────────────────────────

    def start(self) -> None:
        """Sign requests that earlier leaders left unsigned."""
        self._sign_pending_requests(self._store.find(Node))

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        to_sign = []
        for change in changes:
            node = change.object
            if type(node) is not Node or node.certificate is None:
                continue
            if type(change) is Deleted:
                self._respond_to_waiting_node(node.id, None)
            elif node.certificate.state in _TO_SIGN:
                to_sign.append(node)
            elif node.id in self._waiting:
                self._respond_to_waiting_node(node.id, node.certificate)
        if to_sign:
            self._sign_pending_requests(to_sign)

    def on_timer(self, name: str) -> None:
        """Retry the signing requests that failed because no external CA was reachable."""
        self._external.on_timer()
        self._sign_pending_requests(self._store.find(Node))

    def stop(self) -> None:
        """Refuse all waiting nodes after losing leadership. They retry with the next leader."""
        self._external.stop()
        waiting = self._waiting
        self._waiting = {}
        for routes in waiting.values():
            for route in routes:
                self._refuse_request(route, Unavailable("the manager no longer leads"))

    # ── requests of nodes ────────────────────────────────────────────────────────────────────

    def receive(self, route: Route, identity: Identity, message: ca.ToCA) -> None:
        """Handle a certificate request or status query from a member node or a joining node."""
        root_ca = self._get_root_ca()
        if root_ca is None:
            self._refuse_request(route, Unavailable("the certificate authority is not started"))
            return
        match message:
            case ca.GetRoot():
                # during a rotation still the old root: its digest is part of the join tokens
                self._send_response(route, ca.RootCertificate(root_ca.certificate))
            case ca.IssueCertificate():
                self._on_certificate_request(route, identity, message, root_ca)
            case ca.GetCertificate(node_id):
                self._on_status_request(route, node_id)

    def _on_certificate_request(
        self, route: Route, identity: Identity, message: ca.IssueCertificate, root_ca: RootCA
    ) -> None:
        if not message.request:
            self._refuse_request(route, InvalidSpec("invalid argument"))
            return
        if self._is_swarm_member(identity):
            node_id = identity.node_id
            renew = partial(renew_certificate, node_id, message.request)
            write = NamedWrite("ca.renew_certificate", renew)
        else:
            role = get_role_for_token(message.token, root_ca)
            if role is None:
                self._out.observe(TokenRefused(source=route.origin, message=TOKEN_NEEDED))
                self._refuse_request(route, InvalidSpec(TOKEN_NEEDED))
                return
            node_id = new_id(self._entropy)
            write = NamedWrite("ca.admit_node", partial(admit_node, node_id, role, message))
        self._store.update(write, _RequestWriteCallback(self, route, node_id))

    def _is_swarm_member(self, identity: Identity) -> bool:
        """Return True if the identity belongs to a node of this swarm that has not been removed."""
        if not identity.node_id or identity.node_id in self._revoked.ids:
            return False
        return any(cluster.id == identity.cluster_id for cluster in self._store.find(Cluster))

    def on_request_stored(self, route: Route, node_id: str, error: SimswarmError | None) -> None:
        if error is not None:
            self._refuse_request(route, error)
            return
        response = ca.CertificateRequested(node_id)
        node = self._store.get(Node, node_id)
        if node is not None and node.certificate and node.certificate.role is NodeRole.MANAGER:
            (cluster,) = self._store.find(Cluster)
            response = ca.CertificateRequested(node_id, cluster.unlock_key, cluster.unlock_version)
        self._send_response(route, response)

    def _on_status_request(self, route: Route, node_id: str) -> None:
        node = self._store.get(Node, node_id)
        certificate = None if node is None else node.certificate
        if certificate is None:
            self._refuse_request(route, NotFound(f"node {node_id} not found"))
        elif certificate.state in (Issuance.ISSUED, Issuance.FAILED, Issuance.ROTATE):
            self._send_certificate(route, node_id, certificate)
        elif len(self._waiting) >= WAITING_LIMIT:
            self._refuse_request(route, Unavailable("too many nodes wait for their certificates"))
        else:
            waiting = self._waiting.setdefault(node_id, [])
            if route not in waiting:
                waiting.append(route)

    def _respond_to_waiting_node(self, node_id: str, certificate: NodeCertificate | None) -> None:
        for route in self._waiting.pop(node_id, ()):
            if certificate is None:
                self._refuse_request(route, NotFound(f"node {node_id} not found"))
            else:
                self._send_certificate(route, node_id, certificate)

    def _send_certificate(self, route: Route, node_id: str, certificate: NodeCertificate) -> None:
        root_ca = self._get_root_ca()
        assert root_ca is not None, "sending a node certificate requires a root CA"
        if certificate.chain:
            issued = ca.CertificateIssued(node_id, certificate.chain, root_ca.trust)
            self._send_response(route, issued)
        else:
            self._refuse_request(route, InvalidSpec(certificate.error))

    # ── signing ──────────────────────────────────────────────────────────────────────────────

    def _sign_pending_requests(self, nodes: Sequence[Node]) -> None:
        """Sign pending requests locally, or via external CAs if the cluster uses them."""
        pending = [
            (node, certificate)
            for node in nodes
            if (certificate := node.certificate) is not None and certificate.state in _TO_SIGN
        ]
        if not pending:
            return
        (cluster,) = self._store.find(Cluster)
        requests: list[SigningRequest] = [
            (node, certificate, Subject(node.id, ROLE_NAMES[certificate.role], cluster.id))
            for node, certificate in pending
        ]
        assert cluster.root_ca is not None, "signing a node certificate requires a root CA"
        authority = get_signing_authority(cluster.root_ca)
        if not authority.key or list_signing_urls(cluster, cluster.root_ca):
            self._external.sign(requests)
            return
        sign = partial(
            _issue_certificates, authority, self._out.now.wall, cluster.spec.certificate_lifetime
        )
        for chunk in split_into_chunks(
            [(request, new_serial(self._entropy)) for request in requests]
        ):
            self._store.update(NamedWrite("ca.issue", partial(sign, chunk)))

    def _store_certificates(self, signed: Sequence[SignedCertificate]) -> None:
        self._store.update(NamedWrite("ca.issue", partial(store_certificates, signed)))

    # ── responses ────────────────────────────────────────────────────────────────────────────

    def _get_root_ca(self) -> RootCA | None:
        for cluster in self._store.find(Cluster):
            return cluster.root_ca
        return None

    def _send_response(self, route: Route, message: Value) -> None:
        send_to_agent(self._out, route, message, Channel.CONTROL)

    def _refuse_request(self, route: Route, error: SimswarmError) -> None:
        self._send_response(route, ca.CertificateRefused(error.code, error.message))


def get_role_for_token(token: str, root_ca: RootCA) -> NodeRole | None:
    """Return the role that a join token grants, or None. Compares in constant time."""
    presented = token.encode()
    if compare_digest(presented, root_ca.manager_token.encode()):
        return NodeRole.MANAGER
    if compare_digest(presented, root_ca.worker_token.encode()):
        return NodeRole.WORKER
    return None
