"""Requests a machine's first certificate from the managers, and renews it.

    joining    GET_ROOT ──> REQUEST ──node id──> WAITING ──certificate──> SAVING ──> IDLE
    renewing                REQUEST ──node id──> WAITING ──certificate──> SAVING ──> IDLE
               └───── refused or no answer ──> BACKOFF ──> again, with the next manager

A node renews its certificate at a random point between half and four fifths of its lifetime, when
the node's role changes (500 ms later), and when the root changes (at once).

Invariants:
    I1. The join token is sent only to a manager whose root certificate matches the token's digest.
    I2. A certificate is used only if it is durable and issued for this node and its new key.
    I3. At most one request is under way. A malformed token is never sent.

Source: swarmkit ca/certificates.go (GetRemoteCA, GetRemoteSignedCertificate), ca/renewer.go,
ca/config.go (calculateRandomExpiry), node/node.go. There a machine that is refused gives up; here
it tries again unless the next manager would refuse it, too.
Not here: the manager's side (`manager/ca/server.py`), the file (`credentials.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum

from simswarm.swarm.base.effects import Address, Channel, Outbox, TimerKey, Token, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, Unavailable
from simswarm.swarm.base.time import HOUR, MILLISECOND, MINUTE, SECOND, Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.defaults import SESSION_BACKOFF_INITIAL, SESSION_BACKOFF_MAX
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.node.credentials import (
    IDENTITY_FILE,
    Credentials,
    credentials_from,
    encode_credentials,
)
from simswarm.swarm.pki.certificates import digest_of, is_for, new_request
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.tokens import parse_token
from simswarm.swarm.pki.verify import Untrusted, validity_of, verify
from simswarm.swarm.wire import ca

ENROLMENT_OWNER = "enrolment"
_RETRY = TimerKey(ENROLMENT_OWNER, 0, "retry")
_RENEW = TimerKey(ENROLMENT_OWNER, 0, "renew")

ANSWER_LIMIT: Duration = 5 * SECOND
"""Time limit for a manager's answer.

Source: swarmkit ca/certificates.go (GetRemoteSignedCertificate).
"""
ROOT_LIMIT: Duration = 500 * MILLISECOND
"""Time limit for the root certificate. It is short, because the request can be repeated safely:
after a power loss a manager may answer on a connection that no longer exists."""
ROLE_CHANGE_DELAY: Duration = 500 * MILLISECOND
"""Source: swarmkit node/node.go: the role change is committed before certificates follow."""
RENEWAL_BACKOFF: Duration = 5 * SECOND
RENEWAL_BACKOFF_MAX: Duration = 1 * HOUR
"""Source: swarmkit ca/renewer.go (RenewTLSExponentialBackoff)."""
WRONG_ROOT_LIMIT = 5
"""After this number of roots that don't match the token, joining fails. Source: ca/config.go."""
_FINAL_REFUSALS = ("invalid argument", "permission denied")
"""Error codes of refusals that every manager would repeat."""


class Phase(Enum):
    """The state of the current request."""

    IDLE = 0
    GET_ROOT = 1
    REQUEST = 2
    WAITING = 3
    SAVING = 4
    BACKOFF = 5
    """The last request failed; the next one follows after a delay."""
    FAILED = 6


@dataclass(slots=True, eq=False, repr=False)
class Enrolment:
    """One machine's credentials, and the requests for new ones."""

    _on_certified: Callable[[Credentials | None, Credentials], None]
    """Called with the old and the new credentials once these are durable."""
    _config: NodeConfig
    _out: Outbox
    _entropy: Entropy
    managers: tuple[Address, ...]
    """Managers to ask."""
    credentials: Credentials | None = None
    """The newest durable credentials."""
    unlock: bytes = b""
    """The key that encrypts the private parts on the disk."""
    phase: Phase = Phase.IDLE
    why: str = ""
    """The reason of the last failure."""
    _attempts: int = 0
    _backoff: Duration = 0
    _target: Address = ""
    _trust: bytes = b""
    _key: bytes = b""
    _node_id: str = ""
    """The id under which the managers have stored the request; empty: they haven't."""
    _writes: int = 0
    _wrong_roots: int = 0
    _availability: Availability = Availability.ACTIVE
    _newest: Credentials | None = None
    """The newest credentials, which may not be durable yet."""
    _saving: deque[tuple[Token, Credentials]] = field(default_factory=deque)

    # ── requests ─────────────────────────────────────────────────────────────────────────────

    def join(self, availability: Availability = Availability.ACTIVE) -> None:
        """Request the first certificate with the configured join token."""
        self._availability = availability
        try:
            parse_token(self._config.join_token)
        except InvalidSpec as error:
            self._fail(error.message)
            return
        self._begin()

    def resume(self, own: Credentials) -> None:
        """Use the credentials of an earlier boot."""
        self.credentials = self._newest = own
        self._trust = own.trust
        self._plan_renewal(own)

    def adopt(self, own: Credentials) -> None:
        """Store credentials that were created here, and use them once they are durable."""
        self.phase = Phase.SAVING
        self._trust = own.trust
        self._save(own)

    def renew(self, delay: Duration = 0) -> None:
        """Request a new certificate after `delay`."""
        if self.credentials is not None and self.phase in (Phase.IDLE, Phase.BACKOFF):
            self._backoff = 0
            self._out.set_timer(_RENEW, delay)

    def set_trust(self, trust: bytes) -> None:
        """Trust these root certificates (PEM) from now on."""
        if self._newest is not None and trust and trust != self._newest.trust:
            self._trust = trust
            self._save(replace(self._newest, trust=trust))

    def set_unlock_key(self, unlock: bytes) -> None:
        """Encrypt the private parts with this key from now on; empty: don't encrypt them."""
        if self._newest is not None and unlock != self.unlock:
            self.unlock = unlock
            self._save(self._newest)

    def drop_new_swarm(self) -> None:
        """Delete the new swarm's root CA here: the cluster object contains it now."""
        if self._newest is not None and self._newest.new_swarm is not None:
            self._save(replace(self._newest, new_swarm=None))

    # ── inputs ───────────────────────────────────────────────────────────────────────────────

    def on_timer(self, name: str) -> None:
        """Renew the certificate, try again, or stop waiting for an answer."""
        if name == _RENEW.name:
            if self.phase in (Phase.IDLE, Phase.BACKOFF):
                self._begin()
        elif self.phase is Phase.BACKOFF:
            self._begin()
        elif self.phase in (Phase.GET_ROOT, Phase.REQUEST, Phase.WAITING):
            self._back_off("no answer")

    def peer_lost(self, target: Address) -> None:
        """Try again later if a manager with an unanswered request has lost its connection."""
        if target == self._target and self.phase in (Phase.GET_ROOT, Phase.REQUEST, Phase.WAITING):
            self._back_off("connection lost")

    def receive(self, source: Address, message: ca.FromCA) -> None:
        """Handle a manager's answer; ignore it if it doesn't belong to the current request."""
        if source != self._target:
            return
        match message:
            case ca.RootCertificate(trust) if self.phase is Phase.GET_ROOT:
                self._on_root(trust)
            case ca.CertificateRequested(node_id) if self.phase is Phase.REQUEST:
                self._node_id = node_id
                self._send(Phase.WAITING, ca.GetCertificate(node_id))
            case ca.CertificateIssued() if self.phase is Phase.WAITING:
                self._on_issued(message)
            case ca.CertificateRefused(code, text) if self.phase in (
                Phase.GET_ROOT,
                Phase.REQUEST,
                Phase.WAITING,
            ):
                if code != Unavailable.code:
                    self._node_id = ""
                if code in _FINAL_REFUSALS and self.credentials is None:
                    self._fail(text)
                else:
                    self._back_off(text)

    def written(self, token: Token) -> None:
        """Use credentials whose write is durable."""
        if not self._saving or self._saving[0][0] != token:
            return
        own = self._saving.popleft()[1]
        before, self.credentials = self.credentials, own
        if before is None or before.chain != own.chain:
            self.phase = Phase.IDLE
            self._backoff = 0
            self._plan_renewal(own)
        if before is not None and before.key != own.key:
            self._out.observe("node.renewed", role=own.role.name.lower())
        if before != own:
            self._on_certified(before, own)

    # ── parts ────────────────────────────────────────────────────────────────────────────────

    def _begin(self) -> None:
        """Send a request to the next manager."""
        if not self.managers:
            self._back_off("no manager is known")
            return
        self._target = self.managers[self._attempts % len(self.managers)]
        self._attempts += 1
        if self._trust:
            self._request()
        else:
            self._send(Phase.GET_ROOT, ca.GetRoot())

    def _send(self, phase: Phase, message: Value) -> None:
        self.phase = phase
        self._out.send(self._target, message, Channel.CONTROL)
        self._out.set_timer(_RETRY, ROOT_LIMIT if phase is Phase.GET_ROOT else ANSWER_LIMIT)

    def _on_root(self, trust: bytes) -> None:
        wanted = parse_token(self._config.join_token).root_digest
        if digest_of(trust) != wanted:
            self._wrong_roots += 1
            text = f"remote CA does not match fingerprint. Expected: {wanted.partition(':')[2]}"
            if self._wrong_roots >= WRONG_ROOT_LIMIT:
                self._fail(text)
            else:
                self._back_off(text)
            return
        self._trust = trust
        self._out.use_credentials(b"", b"", trust)
        self._request()

    def _request(self) -> None:
        """Request a certificate, or wait for it if the managers have stored the request already.

        Any manager can answer a stored request. Sending it again would create a second node.
        """
        if self._node_id:
            self._send(Phase.WAITING, ca.GetCertificate(self._node_id))
            return
        if not self._key:
            self._key = new_private_key(self._entropy)
        own = self.credentials
        token = self._config.join_token if own is None else ""
        request = ca.IssueCertificate(
            new_request(self._key), token, self._config.name, self._availability
        )
        self._send(Phase.REQUEST, request)

    def _on_issued(self, message: ca.CertificateIssued) -> None:
        now = self._out.now.wall
        node_id, self._node_id = self._node_id, ""
        try:
            proven = verify(message.chain, message.trust, now)
        except Untrusted as error:
            self._back_off(error.message)
            return
        if proven.subject.node_id != node_id or not is_for(message.chain, self._key):
            self._back_off("the certificate is another node's")
            return
        own = credentials_from(proven, message.chain, self._key, message.trust)
        self._key = b""
        self.phase = Phase.SAVING
        self._out.cancel_timer(_RETRY)
        self._save(own)

    def _save(self, own: Credentials) -> None:
        self._newest = own
        self._writes += 1
        record = encode_credentials(own, self.unlock, self._entropy.fork(f"file/{self._writes}"))
        token = self._out.write(IDENTITY_FILE, WriteMode.REPLACE, (record,), ENROLMENT_OWNER)
        self._saving.append((token, own))

    def _back_off(self, why: str) -> None:
        """Try again later."""
        self.phase, self.why = Phase.BACKOFF, why
        if self.credentials is None:
            self._backoff = min(2 * self._backoff or SESSION_BACKOFF_INITIAL, SESSION_BACKOFF_MAX)
        else:
            self._backoff = min(2 * self._backoff or RENEWAL_BACKOFF, RENEWAL_BACKOFF_MAX)
        self._out.set_timer(_RETRY, self._backoff)

    def _fail(self, why: str) -> None:
        self.phase, self.why = Phase.FAILED, why
        self._out.cancel_timer(_RETRY)
        self._out.observe("node.join", result="refused", message=why)

    def _plan_renewal(self, own: Credentials) -> None:
        self._out.set_timer(_RENEW, self._until_renewal(own) // self._config.long_timer_speedup)

    def _until_renewal(self, own: Credentials) -> Duration:
        """Return the time until the renewal, at half to four fifths of the lifetime."""
        now = self._out.now.wall
        try:
            begin, end = validity_of(own.chain)
        except Untrusted:
            return 0
        lifetime = (end - begin) // MINUTE
        least, most = lifetime // 2, lifetime * 4 // 5
        point = self._entropy.integer(least, max(least, most - 1)) * MINUTE
        return max(0, begin + point - now)
