"""Simulated external CAs: HTTPS servers outside the swarm that speak the CFSSL protocol.

    Post ──> find host ──> TLS: do both sides trust each other? ──> sign after `delay` ──> Posted
             └─ unknown        └─ no                                    └─ too slow, too large

Partitions don't affect them, and they have no clocks of their own: their fields determine all
errors.

Source: swarmkit ca/testutils/externalutils.go; Go's crypto/tls and net/http for the error texts.
Not here: requests to real servers (`live/https_client.py`).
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
    cross_sign_requested,
    issue,
    new_serial,
    normalized,
)
from simswarm.swarm.pki.cfssl import (
    CROSS_SIGN,
    HTTP_OK,
    Answer,
    CAError,
    Signed,
    SignRequest,
    parse_url,
)
from simswarm.swarm.pki.verify import identify
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.kernel import SimEnvironment

DELAY: Duration = 20 * MILLISECOND
NOWHERE = ".invalid"
"""Host names with this ending never exist. Source: RFC 2606."""
_ROLES = {unit: role for role, unit in ROLE_UNITS.items()}
_encode = msgspec.json.Encoder().encode
_read = msgspec.json.Decoder(SignRequest).decode


class SimulatedCA:
    """One external CA. Changes to its fields take effect at once."""

    def __init__(self, authority: Authority, trust: bytes = b"") -> None:
        """Create a CA; `trust` are the roots by which it verifies managers, by default its own."""
        self.authority = authority
        self.trust = trust or authority.certificate
        self.delay = DELAY
        self.down = False
        self.padding = 0
        """Number of bytes by which its answers are longer than necessary."""


Find = Callable[[str], SimulatedCA | None]
"""Returns the CA with this host name, or None."""


class _Response(NamedTuple):
    host: Host
    boot: int
    posted: Posted


class SimulatedCAs:
    """The external CAs of a world."""

    def __init__(self, env: SimEnvironment, entropy: Entropy) -> None:
        self._env = env
        self._entropy = entropy.fork("signers")
        self.by_host: dict[str, SimulatedCA] = {}
        self.fallback: Find | None = None
        """Finds CAs that are not in `by_host`."""

    def post(self, host: Host, post: Post) -> None:
        """Handle a node's request."""
        try:
            name, _, _ = parse_url(post.url)
        except InvalidSpec as error:
            self._answer(host, 0, Posted(post.id, error=error.message))
            return
        ca = self.by_host.get(name)
        if ca is None and self.fallback is not None and not name.endswith(NOWHERE):
            ca = self.fallback(name)
        if ca is None:
            self._answer(host, DELAY, Posted(post.id, error=f"lookup {name}: no such host"))
        elif ca.down:
            self._answer(host, DELAY, Posted(post.id, error="connection refused"))
        elif ca.delay > post.timeout:
            self._answer(host, post.timeout, Posted(post.id, error="context deadline exceeded"))
        else:
            self._answer(host, ca.delay, self._posted(host, ca, post))

    def _answer(self, host: Host, delay: Duration, posted: Posted) -> None:
        self._env.call_in(delay, self._give, _Response(host, host.boot_number, posted))

    def _give(self, response: _Response) -> None:
        host, boot, posted = response
        if host.boot_number == boot:  # Otherwise the node has rebooted since its request.
            host.posted(posted)

    def _posted(self, host: Host, ca: SimulatedCA, post: Post) -> Posted:
        now = host.wall(self._env.now)
        if normalized(ca.authority.certificate) not in normalized(post.trust):
            why = "x509: certificate signed by unknown authority"
            return Posted(post.id, error=why)
        if not identify(host.name, host.port.chain, ca.trust, now).node_id:
            return Posted(post.id, error="remote error: tls: bad certificate")
        if not post.body:
            return Posted(post.id)
        answer = sign(post.body, ca.authority, now, self._entropy)
        return Posted(post.id, (b" " * ca.padding + answer)[: post.max_response_bytes], HTTP_OK)


def sign(body: bytes, authority: Authority, now: Instant, entropy: Entropy) -> bytes:
    """Sign whatever is requested, as CFSSL does, and return its answer."""
    try:
        signing_request = _read(body)
        request = signing_request.certificate_request.encode()
        if signing_request.profile == CROSS_SIGN:
            certificate = cross_sign_requested(authority, request, now, entropy)
        else:
            (part,) = signing_request.subject.names
            subject = Subject(signing_request.subject.common, _ROLES[part.unit], part.organization)
            certificate = issue(authority, request, subject, now, new_serial(entropy))
    except (msgspec.DecodeError, InvalidSpec, ValueError, KeyError) as error:
        return _encode(Answer(errors=(CAError(1000, str(error)),)))
    return _encode(Answer(True, Signed(certificate.decode())))
