"""Has certificates signed by external CAs.

    certificate requests ──> ExternalSigner ──one at a time──> ExternalCAClient ──> first URL
                                   │                                │ no certificate: next URL
                                   │                                v
                                   │<── signed, or refused by the last URL: ISSUED or FAILED
                                   └<── no CA reachable: everything is retried after 10 s

Invariants:
    I1. Each request ends in one call of its callback, also if leadership is lost.

Source: swarmkit ca/external.go (ExternalCA.Sign), ca/server.go (filterExternalCAURLS, signNodeCert,
Run with its reconciliationRetryInterval).
Not here: the request format (`pki/cfssl.py`), the connection (`live/https_client.py`,
`sim/external_cas.py`), certificates that this manager signs itself (`server.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.swarm.base.effects import Outbox, Posted, TimerKey
from simswarm.swarm.base.errors import InvalidSpec, NotLeader, SimswarmError, Unavailable
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.manager.ca.bootstrap import authority_of
from simswarm.swarm.model.objects import Cluster, Issuance, Node, NodeCertificate, RootCA
from simswarm.swarm.model.specs import ExternalCA
from simswarm.swarm.pki.certificates import Subject, normalized
from simswarm.swarm.pki.cfssl import node_request, parse_answer
from simswarm.swarm.store import Store

TIMEOUT: Duration = 5 * SECOND
"""Time limit for the answer of one URL. Source: swarmkit ca/external.go ExternalRequestTimeout."""
MAX_RESPONSE_BYTES = 256 << 10
"""Longer answers are truncated, and then fail to parse. Source: same, CertificateMaxSize."""
RETRY: Duration = 10 * SECOND
"""Source: swarmkit ca/server.go defaultReconciliationRetryInterval."""
NO_SIGNER_TEXT = "no valid signer found"

SigningCallback = Callable[[bytes | SimswarmError], None]
"""Gets the certificate in PEM, empty if only a connection was asked for, or the error.

`Unavailable`: no CA could be reached; `NotLeader`: this manager stopped asking.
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
        """Send `body` to one URL after another, until one returns a certificate.

        An empty `body` only checks that one of them can be reached. `trust`: roots that their
        server certificates must lead to, in PEM.
        """
        assert urls, "an external CA is configured"
        self._try(urls[0], _PendingRequest(body, trust, tuple(urls[1:]), done))

    def _try(self, url: str, pending: _PendingRequest) -> None:
        id = self._out.post(
            url, pending.body, pending.trust, timeout=TIMEOUT, max_response_bytes=MAX_RESPONSE_BYTES
        )
        self._pending[id] = pending

    def on_response(self, response: Posted) -> None:
        """Pass on the certificate, or try the next URL."""
        pending = self._pending.pop(response.id, None)
        if pending is None:
            return  # sent in an earlier term as leader
        try:
            certificate = _read(response, pending.body)
        except SimswarmError as error:
            self._out.observe("ca.signer", message=error.message)
            if pending.untried_urls:
                url, *others = pending.untried_urls
                self._try(url, pending._replace(untried_urls=tuple(others)))
            else:
                pending.done(error)
        else:
            pending.done(certificate)

    def stop(self) -> None:
        """Refuse all pending requests, because leadership is lost."""
        requests, self._pending = self._pending, {}
        for pending in requests.values():
            pending.done(NotLeader("the manager no longer leads"))


def _read(response: Posted, body: bytes) -> bytes:
    if response.error:
        raise Unavailable(f"unable to perform certificate signing request: {response.error}")
    return parse_answer(response.status, response.body) if body else b""


def urls_for_root(
    root: bytes, current: bytes, external_cas: Sequence[ExternalCA]
) -> tuple[str, ...]:
    """Return the URLs of the external CAs that sign for `root`.

    An external CA that is configured without a root certificate signs for the `current` one.
    """
    return tuple(ca.url for ca in external_cas if _root_of(ca, current) == root)


def _root_of(external_ca: ExternalCA, current: bytes) -> bytes:
    try:
        return normalized(external_ca.certificate) if external_ca.certificate else current
    except InvalidSpec:
        return b""  # matches no root


def signing_urls(cluster: Cluster, root_ca: RootCA) -> tuple[str, ...]:
    """Return the URLs of the external CAs that sign node certificates now.

    During a root rotation these are the ones of the new root.
    """
    rotation = root_ca.rotation
    root = root_ca.certificate if rotation is None else rotation.certificate
    return urls_for_root(root, root_ca.certificate, cluster.spec.external_cas)


SigningRequest = tuple[Node, NodeCertificate, Subject]
"""A node, its certificate request, and the subject of the certificate."""
SignedCertificate = tuple[str, bytes, NodeCertificate]
"""Node id, certificate request and result."""


@dataclass(slots=True, eq=False, repr=False)
class ExternalSigner:
    """Has node certificates signed by external CAs, one at a time."""

    _out: Outbox
    _client: ExternalCAClient
    _retry_timer: TimerKey
    """Set when no CA can be reached; the owner then calls `sign` again."""
    _store: Store
    _done: Callable[[Sequence[SignedCertificate]], None]
    """Gets the results."""
    _queue: dict[str, SigningRequest] = field(default_factory=dict)
    _current: SigningRequest | None = None
    _intermediates: bytes = b""
    """Sent along with the current certificate, so that nodes that trust only the old root can
    verify it during a rotation."""
    _retry_is_set: bool = False

    def sign(self, requests: Sequence[SigningRequest]) -> None:
        """Queue requests. A node's new request replaces its older one."""
        for request in requests:
            if self._current is None or request[1] != self._current[1]:
                self._queue[request[0].id] = request
        self._next()

    def on_timer(self) -> None:
        self._retry_is_set = False

    def stop(self) -> None:
        self._queue.clear()
        if self._retry_is_set:
            self._out.cancel_timer(self._retry_timer)

    def _next(self) -> None:
        if self._current is not None or not self._queue:
            return
        (cluster,) = self._store.find(Cluster)
        root_ca = cluster.root_ca
        assert root_ca is not None, "nodes are admitted only if there is a root"
        urls = signing_urls(cluster, root_ca)
        if not urls:
            self._retry_later(NO_SIGNER_TEXT)
            return
        self._current = self._queue.pop(next(iter(self._queue)))
        self._intermediates = authority_of(root_ca).intermediates
        _, certificate, subject = self._current
        body = node_request(certificate.request, subject)
        self._client.request(urls, body, root_ca.trust, self._on_answer)

    def _on_answer(self, answer: bytes | SimswarmError) -> None:
        assert self._current is not None, "a request was sent"
        (node, requested, _), self._current = self._current, None
        if isinstance(answer, Unavailable):
            self._retry_later(answer.message)
            return
        if isinstance(answer, SimswarmError):
            certificate = NodeCertificate(Issuance.FAILED, requested.role, error=answer.message)
        else:
            chain = answer + self._intermediates
            certificate = NodeCertificate(Issuance.ISSUED, requested.role, chain=chain)
        self._done(((node.id, requested.request, certificate),))
        self._next()

    def _retry_later(self, reason: str) -> None:
        # The other requests would go to the same CAs. `sign` gets them all again after the timer.
        self._queue.clear()
        self._out.observe("ca.waits", message=reason)
        if not self._retry_is_set:
            self._retry_is_set = True
            self._out.set_timer(self._retry_timer, RETRY)
