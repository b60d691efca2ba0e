"""Simulated external CAs: HTTPS servers outside the swarm that speak the CFSSL protocol.

    Post ──> find host ──> TLS: do both sides trust each other? ──> sign after `delay` ──> Posted
             └─ unknown        └─ no                                    └─ too slow, too large

Partitions don't affect them, and they have no clocks of their own: their fields determine all
errors.

Source: swarmkit ca/testutils/externalutils.go; Go's crypto/tls and net/http for the error texts.
Requests to real servers are implemented in `live/https_client.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

import msgspec

from simswarm.swarm.base.effects import Post, Posted
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.pki.certificates import (
    ROLE_UNITS,
    Authority,
    Subject,
    cross_sign_from_csr,
    issue,
    new_serial,
    normalize_pem_chain,
)
from simswarm.swarm.pki.cfssl import (
    CROSS_SIGN,
    HTTP_OK,
    CAError,
    SignRequest,
    SignResponse,
    SignResult,
    parse_url,
)
from simswarm.swarm.pki.verify import identify
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.kernel import SimEnvironment

DELAY: Duration = 20 * MILLISECOND
INVALID_TLD = ".invalid"
"""The top-level domain of host names that never resolve. Source: RFC 2606."""
_ROLES = {unit: role for role, unit in ROLE_UNITS.items()}
_encode = msgspec.json.Encoder().encode
_decode_request = msgspec.json.Decoder(SignRequest).decode


class SimulatedCA:
    """A simulated external certificate authority, which can be reconfigured during a run."""

    def __init__(self, authority: Authority, trust: bytes = b"") -> None:
        """Create a CA.

        `trust` holds the root certificates for verifying managers. It defaults to the CA's own
        root.
        """
        self.authority = authority
        self.trust = trust or authority.certificate
        self.delay = DELAY
        self.down = False
        self.padding = 0
        """Number of whitespace bytes prepended to each response, to simulate oversized responses.
        """


CALookup = Callable[[str], SimulatedCA | None]
"""Returns the CA with this host name, or None."""


class _Response(NamedTuple):
    host: Host
    boot: int
    posted: Posted


class SimulatedCAs:
    """The HTTPS endpoints of all simulated external certificate authorities."""

    def __init__(self, env: SimEnvironment, entropy: Entropy) -> None:
        self._env = env
        self._entropy = entropy.fork("signers")
        self.by_host: dict[str, SimulatedCA] = {}
        self.fallback: CALookup | None = None
        """Finds CAs that are not in `by_host`."""

    def post(self, host: Host, post: Post) -> None:
        """Handle a node's HTTPS POST request to an external CA, and schedule the response."""
        delay, posted = self._handle_request(host, post)
        self._env.call_in(delay, self._deliver_response, _Response(host, host.boot_number, posted))

    def _handle_request(self, host: Host, post: Post) -> tuple[Duration, Posted]:
        """Return the time until the response arrives, and the response."""
        try:
            name, _, _ = parse_url(post.url)
        except InvalidSpec as error:
            return 0, Posted(post.id, error=error.message)
        ca = self.by_host.get(name)
        if ca is None and self.fallback is not None and not name.endswith(INVALID_TLD):
            ca = self.fallback(name)
        if ca is None:
            return DELAY, Posted(post.id, error=f"lookup {name}: no such host")
        if ca.down:
            return DELAY, Posted(post.id, error="connection refused")
        if ca.delay > post.timeout:
            return post.timeout, Posted(post.id, error="context deadline exceeded")
        return ca.delay, self._build_response(host, ca, post)

    def _deliver_response(self, response: _Response) -> None:
        host, boot, posted = response
        if host.boot_number == boot:  # Otherwise the node has rebooted since its request.
            host.deliver_input(posted)

    def _build_response(self, host: Host, ca: SimulatedCA, post: Post) -> Posted:
        now = host.wall(self._env.now)
        if normalize_pem_chain(ca.authority.certificate) not in normalize_pem_chain(post.trust):
            reason = "x509: certificate signed by unknown authority"
            return Posted(post.id, error=reason)
        if not identify(host.name, host.port.chain, ca.trust, now).node_id:
            return Posted(post.id, error="remote error: tls: bad certificate")
        if not post.body:
            return Posted(post.id)
        response = sign(post.body, ca.authority, now, self._entropy)
        return Posted(post.id, (b" " * ca.padding + response)[: post.max_response_bytes], HTTP_OK)


def sign(body: bytes, authority: Authority, now: Instant, entropy: Entropy) -> bytes:
    """Sign the requested certificate without any checks, like CFSSL; return the JSON response."""
    try:
        signing_request = _decode_request(body)
        request = signing_request.certificate_request.encode()
        if signing_request.profile == CROSS_SIGN:
            certificate = cross_sign_from_csr(authority, request, now, entropy)
        else:
            (part,) = signing_request.subject.names
            subject = Subject(signing_request.subject.common, _ROLES[part.unit], part.organization)
            certificate = issue(authority, request, subject, now, new_serial(entropy))
    except (msgspec.DecodeError, InvalidSpec, ValueError, KeyError) as error:
        return _encode(SignResponse(errors=(CAError(1000, str(error)),)))
    return _encode(SignResponse(True, SignResult(certificate.decode())))
