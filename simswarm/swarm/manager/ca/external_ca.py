"""Sends certificate signing requests to external certificate authorities (CAs).

    certificate requests ──> ExternalSigner ──one at a time──> ExternalCAClient ──> first URL
                                   │                                │ no certificate: next URL
                                   │                                v
                                   │<── signed, or refused by the last URL: ISSUED or FAILED
                                   └<── no CA reachable: everything is retried after 10 s

Invariants:
    I1. Each request's callback is called exactly once, even if leadership is lost.

Source: swarmkit ca/external.go (ExternalCA.Sign), ca/server.go (filterExternalCAURLS, signNodeCert,
Run with its reconciliationRetryInterval).
The request format is implemented in `pki/cfssl.py`, the connection in `live/https_client.py` and
`sim/external_cas.py`, and local signing in `server.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.swarm.base.effects import Outbox, Posted, TimerKey
from simswarm.swarm.base.errors import InvalidSpec, NotLeader, SimswarmError, Unavailable
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace.nodes import SignerFailed, SigningDelayed
from simswarm.swarm.manager.ca.bootstrap import get_signing_authority
from simswarm.swarm.model.objects import Cluster, Issuance, Node, NodeCertificate, RootCA
from simswarm.swarm.model.specs import ExternalCA
from simswarm.swarm.pki.certificates import Subject, normalize_pem_chain
from simswarm.swarm.pki.cfssl import build_node_sign_request, parse_sign_response
from simswarm.swarm.store import Store

TIMEOUT: Duration = 5 * SECOND
"""The timeout of a request to one URL. Source: swarmkit ca/external.go ExternalRequestTimeout."""
MAX_RESPONSE_BYTES = 256 << 10
"""Longer responses are truncated, and then fail to parse. Source: swarmkit CertificateMaxSize."""
RETRY: Duration = 10 * SECOND
"""Source: swarmkit ca/server.go defaultReconciliationRetryInterval."""
NO_SIGNER_TEXT = "no valid signer found"

SigningCallback = Callable[[bytes | SimswarmError], None]
"""A callback that receives the PEM certificate (empty for a reachability check) or an error.

The error is `Unavailable` if no CA was reachable, and `NotLeader` if this manager lost leadership.
"""


class _PendingRequest(NamedTuple):
    body: bytes
    trust: bytes
    untried_urls: tuple[str, ...]
    done: SigningCallback


class ExternalCAClient:
    """Sends certificate requests of one manager to external CAs."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self._pending: dict[int, _PendingRequest] = {}

    def request(
        self, urls: Sequence[str], body: bytes, trust: bytes, done: SigningCallback
    ) -> None:
        """Send a signing request to each CA URL in turn, until a CA returns a certificate.

        An empty `body` only checks that one of them can be reached. `trust` contains the PEM root
        certificates against which their TLS certificates are verified.
        """
        assert urls, "expected at least one external CA URL"
        id = self._out.post(
            urls[0], body, trust, timeout=TIMEOUT, max_response_bytes=MAX_RESPONSE_BYTES
        )
        self._pending[id] = _PendingRequest(body, trust, tuple(urls[1:]), done)

    def on_response(self, response: Posted) -> None:
        """Pass the certificate to the request's callback, or try the next URL after an error."""
        pending = self._pending.pop(response.id, None)
        if pending is None:
            return  # sent in an earlier term as leader
        try:
            certificate = _parse_certificate(response, pending.body)
        except SimswarmError as error:
            self._out.observe(SignerFailed(message=error.message))
            if pending.untried_urls:
                self.request(pending.untried_urls, pending.body, pending.trust, pending.done)
            else:
                pending.done(error)
        else:
            pending.done(certificate)

    def stop(self) -> None:
        """Fail all pending signing requests, because this manager has lost leadership."""
        requests = self._pending
        self._pending = {}
        for pending in requests.values():
            pending.done(NotLeader("the manager no longer leads"))


def _parse_certificate(response: Posted, body: bytes) -> bytes:
    if response.error:
        raise Unavailable(f"unable to perform certificate signing request: {response.error}")
    return parse_sign_response(response.status, response.body) if body else b""


def list_urls_for_root(
    root: bytes, current: bytes, external_cas: Sequence[ExternalCA]
) -> tuple[str, ...]:
    """Return the URLs of the external CAs that sign for `root`.

    An external CA that is configured without a root certificate signs for the `current` one.
    """
    return tuple(ca.url for ca in external_cas if _get_root_certificate(ca, current) == root)


def _get_root_certificate(external_ca: ExternalCA, current: bytes) -> bytes:
    try:
        return normalize_pem_chain(external_ca.certificate) if external_ca.certificate else current
    except InvalidSpec:
        return b""  # matches no root


def list_signing_urls(cluster: Cluster, root_ca: RootCA) -> tuple[str, ...]:
    """Return the URLs of the external CAs that are currently used to sign node certificates.

    During a root rotation these are the ones of the new root.
    """
    rotation = root_ca.rotation
    root = root_ca.certificate if rotation is None else rotation.certificate
    return list_urls_for_root(root, root_ca.certificate, cluster.spec.external_cas)


SigningRequest = tuple[Node, NodeCertificate, Subject]
"""A tuple of a node, its certificate signing request, and the X.509 subject to certify."""
SignedCertificate = tuple[str, bytes, NodeCertificate]
"""A tuple of a node id, the node's certificate request, and the signing result."""


@dataclass(slots=True, eq=False, repr=False)
class ExternalSigner:
    """A queue that sends node certificate requests to external CAs, one at a time."""

    _out: Outbox
    _client: ExternalCAClient
    _retry_timer: TimerKey
    """The timer that is set when no external CA is reachable. On expiry, signing is retried."""
    _store: Store
    _done: Callable[[Sequence[SignedCertificate]], None]
    """The callback that receives the signing results."""
    _queue: dict[str, SigningRequest] = field(default_factory=dict)
    _current: SigningRequest | None = None
    _intermediates: bytes = b""
    """The intermediate certificates that are sent with the certificate being signed. During a root
    rotation, they allow nodes that trust only the old root CA to verify the certificate.
    """
    _retry_is_set: bool = False

    def sign(self, requests: Sequence[SigningRequest]) -> None:
        """Queue signing requests. A node's new request replaces its queued request."""
        for request in requests:
            node, certificate, _ = request
            is_in_flight = self._current is not None and certificate == self._current[1]
            if not is_in_flight:
                self._queue[node.id] = request
        self._send_next_request()

    def on_timer(self) -> None:
        self._retry_is_set = False

    def stop(self) -> None:
        self._queue.clear()
        if self._retry_is_set:
            self._out.cancel_timer(self._retry_timer)

    def _send_next_request(self) -> None:
        if self._current is not None or not self._queue:
            return
        (cluster,) = self._store.find(Cluster)
        root_ca = cluster.root_ca
        assert root_ca is not None, "signing a node certificate requires a root CA"
        urls = list_signing_urls(cluster, root_ca)
        if not urls:
            self._retry_later(NO_SIGNER_TEXT)
            return
        self._current = self._queue.pop(next(iter(self._queue)))
        self._intermediates = get_signing_authority(root_ca).intermediates
        _, certificate, subject = self._current
        body = build_node_sign_request(certificate.request, subject)
        self._client.request(urls, body, root_ca.trust, self._on_response)

    def _on_response(self, response: bytes | SimswarmError) -> None:
        assert self._current is not None, "the external CA responded without a pending request"
        (node, requested, _) = self._current
        self._current = None
        if isinstance(response, Unavailable):
            self._retry_later(response.message)
            return
        if isinstance(response, SimswarmError):
            certificate = NodeCertificate(Issuance.FAILED, requested.role, error=response.message)
        else:
            chain = response + self._intermediates
            certificate = NodeCertificate(Issuance.ISSUED, requested.role, chain=chain)
        self._done(((node.id, requested.request, certificate),))
        self._send_next_request()

    def _retry_later(self, reason: str) -> None:
        # The other requests would go to the same CAs. `sign` gets them all again after the timer.
        self._queue.clear()
        self._out.observe(SigningDelayed(message=reason))
        if not self._retry_is_set:
            self._retry_is_set = True
            self._out.set_timer(self._retry_timer, RETRY)
