"""Create certificates: the swarm's root, node certificates, and signing requests.

    create_root ──> Authority ──issue(request, subject)──> chain: node's certificate, intermediates
                       └──cross_sign(newer root)──> an intermediate: the new key under the old root

Chains and roots are PEM text, which people and tools can read. The names in a signing request are
ignored: the CA alone decides on the subject.

Invariants:
    I1. A certificate contains exactly the subject that it was issued for.
    I2. A request is accepted only if it is signed with its own key.
    I3. The same CA, request, subject, time and entropy give the same bytes.

Source: swarmkit ca/certificates.go (CreateRootCA, ParseValidateAndSignCSR, CrossSignCACertificate)
and the defaults of cloudflare's cfssl, which it uses; recorded certificates of Docker 20.10.
Not here: verification (`verify.py`), the rules for issuing (`manager/ca/`).
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache, lru_cache
from hashlib import sha256
from string import ascii_letters, digits

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.name import _ASN1Type
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.pki.keys import SHA256, loaded, new_private_key

CA_NAME = "swarm-ca"
MANAGER, WORKER = "manager", "worker"
ROLE_UNITS = {MANAGER: "swarm-manager", WORKER: "swarm-worker"}
"""Roles as written in certificates (OU)."""
ROOT_LIFETIME: Duration = 630_720_000 * SECOND
"""20 years. Source: swarmkit ca/certificates.go RootCAExpiration."""
NODE_LIFETIME: Duration = 2160 * HOUR
"""90 days. Source: same, DefaultNodeCertExpiration."""
LEAST_NODE_LIFETIME: Duration = 1 * HOUR
"""Source: same, MinNodeCertExpiration."""
BACKDATE: Duration = 1 * HOUR
"""Certificates are valid from before their creation, for nodes whose clocks are behind. Source:
same, CertBackdate.
"""
MAX_REQUEST_BYTES = 8192
MAX_CHAIN_BYTES = 32 * 1024
"""Larger than any chain of a swarm; anything larger isn't parsed."""
_SERIAL_BYTES = 20


class Subject(Value, frozen=True):
    """The identity that a certificate states."""

    node_id: str
    role: str
    """`manager` or `worker`."""
    cluster_id: str


class Authority(Value, frozen=True):
    """A certificate authority (CA)."""

    certificate: bytes
    """The root certificate, in PEM."""
    key: bytes
    """Empty if an external CA has it."""
    intermediates: bytes = b""
    """Intermediates that are sent along with every certificate, so that nodes that know only an
    older root can verify it; PEM.
    """


def create_root(entropy: Entropy, now: Instant) -> Authority:
    """Create a new root with its key, valid from the wall-clock time `now`."""
    key = new_private_key(entropy)
    public = loaded(key).public_key()
    name = _name((NameOID.COMMON_NAME, CA_NAME))
    begin = _minute(now) - 5 * MINUTE
    builder = _ca_builder(name, public, begin, begin + ROOT_LIFETIME)
    signed = builder.issuer_name(name).serial_number(new_serial(entropy))
    certificate = signed.sign(loaded(key), SHA256, ecdsa_deterministic=True)
    return Authority(_pem(certificate), key)


def cross_sign(old: Authority, new: bytes, entropy: Entropy) -> bytes:
    """Sign the new root's certificate with the old root's key.

    The result is an intermediate with which nodes that know only the old root can verify
    certificates of the new one.

    Raises:
        InvalidSpec: `new` is not a certificate.
    """
    theirs, ours = root_of(new), root_of(old.certificate)
    end = min(_instant(theirs.not_valid_after_utc), _instant(ours.not_valid_after_utc))
    begin = _instant(theirs.not_valid_before_utc)
    public = theirs.public_key()
    assert isinstance(public, ec.EllipticCurvePublicKey), "checked when it was taken"
    return _cross_signed(old, _ca_builder(theirs.subject, public, begin, end), entropy)


def cross_sign_requested(old: Authority, request: bytes, now: Instant, entropy: Entropy) -> bytes:
    """Cross-sign a new root of which only a signing request is available (`request_of`).

    Raises:
        InvalidSpec: invalid request.
    """
    public = requested_key(request)
    name = x509.load_pem_x509_csr(request).subject
    end = _instant(root_of(old.certificate).not_valid_after_utc)
    return _cross_signed(old, _ca_builder(name, public, _minute(now) - BACKDATE, end), entropy)


def _cross_signed(old: Authority, builder: x509.CertificateBuilder, entropy: Entropy) -> bytes:
    ours = root_of(old.certificate)
    builder = builder.add_extension(_issuer_key(ours), critical=False)
    signed = builder.issuer_name(ours.subject).serial_number(new_serial(entropy))
    return _pem(signed.sign(loaded(old.key), SHA256, ecdsa_deterministic=True))


def request_of(root: Authority) -> bytes:
    """Create a request that asks an older root to cross-sign this one."""
    return _request(root.key, root_of(root.certificate).subject)


def new_request(key: bytes) -> bytes:
    """Create a signing request for this key (PKCS#10, PEM), without a name: the CA sets it."""
    return _request(key, _name())


def _request(key: bytes, name: x509.Name) -> bytes:
    builder = x509.CertificateSigningRequestBuilder().subject_name(name)
    request = builder.sign(loaded(key), SHA256, ecdsa_deterministic=True)
    return request.public_bytes(serialization.Encoding.PEM)


@lru_cache(maxsize=64)
def requested_key(request: bytes) -> ec.EllipticCurvePublicKey:
    """Return the public key of a signing request, after checking its signature.

    Raises:
        InvalidSpec: not a request, or not signed with its own key.
    """
    if len(request) > MAX_REQUEST_BYTES:
        raise InvalidSpec("CSR Decode failed: the request is too large")
    try:
        parsed = x509.load_pem_x509_csr(request)
        public = parsed.public_key()
        genuine = parsed.is_signature_valid
    except (ValueError, TypeError, UnsupportedAlgorithm, InvalidSignature):
        raise InvalidSpec("CSR Decode failed") from None
    if not genuine:
        raise InvalidSpec("CSR Decode failed: it is not signed with its key")
    if not isinstance(public, ec.EllipticCurvePublicKey) or public.curve.name != "secp256r1":
        raise InvalidSpec("CSR Decode failed: not an ECDSA key on P-256")
    return public


def issue(
    authority: Authority,
    request: bytes,
    subject: Subject,
    now: Instant,
    serial: int,
    *,
    lifetime: Duration = NODE_LIFETIME,
) -> bytes:
    """Issue a node's certificate; returns it with its intermediates, in PEM.

    A lifetime below `LEAST_NODE_LIFETIME` is replaced by the default.

    Raises:
        InvalidSpec: invalid request.
    """
    public = requested_key(request)
    root = root_of(authority.certificate)
    if lifetime < LEAST_NODE_LIFETIME:
        lifetime = NODE_LIFETIME
    begin = _minute(now) - BACKDATE
    end = min(begin + BACKDATE + lifetime, _instant(root.not_valid_after_utc))
    unit = ROLE_UNITS[subject.role]
    name = _name(
        (NameOID.ORGANIZATION_NAME, subject.cluster_id),
        (NameOID.ORGANIZATIONAL_UNIT_NAME, unit),
        (NameOID.COMMON_NAME, subject.node_id),
    )
    hosts = [unit, subject.node_id, *((CA_NAME,) if subject.role == MANAGER else ())]
    builder = (
        _dated(name, public, begin, end)
        .add_extension(_usage(signs=False), critical=True)
        .add_extension(_PURPOSES, critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
        .add_extension(_issuer_key(root), critical=False)
        .add_extension(
            x509.SubjectAlternativeName([x509.DNSName(host) for host in hosts]), critical=False
        )
    )
    signed = builder.issuer_name(root.subject).serial_number(serial)
    certificate = signed.sign(loaded(authority.key), SHA256, ecdsa_deterministic=True)
    return _pem(certificate) + authority.intermediates


def key_id(certificate: bytes) -> bytes:
    """Return the identifier of a root's key, which is in every certificate that it signed."""
    return x509.SubjectKeyIdentifier.from_public_key(root_of(certificate).public_key()).digest


def key_id_of(certificate: bytes) -> bytes:
    """Return the identifier of a certificate's own key."""
    return x509.SubjectKeyIdentifier.from_public_key(
        parse_chain(certificate)[0].public_key()
    ).digest


def host_names_of(certificate: bytes) -> tuple[str, ...]:
    """Return the names and addresses for which a server's certificate is valid."""
    return tuple(
        str(name.value).lower()
        for extension in x509.load_pem_x509_certificate(certificate).extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value
    )


@lru_cache(maxsize=16)
def issuer_in(trust: bytes, key: bytes) -> tuple[bytes, bytes]:
    """Return name and public key (DER) of the root whose key has this identifier, or empty bytes.

    Raises:
        InvalidSpec: `trust` doesn't contain certificates.
    """
    if not trust:
        return b"", b""
    for root in parse_chain(trust):
        if x509.SubjectKeyIdentifier.from_public_key(root.public_key()).digest == key:
            form = serialization.PublicFormat.SubjectPublicKeyInfo
            public = root.public_key().public_bytes(serialization.Encoding.DER, form)
            return root.subject.public_bytes(), public
    return b"", b""


def is_for(chain: bytes, key: bytes) -> bool:
    """True if a chain's first certificate is for this key."""
    return parse_chain(chain)[0].public_key() == loaded(key).public_key()


def has_leaf(chain: bytes, certificate: bytes | None) -> bool:
    """True if a chain's first certificate is this one (DER)."""
    try:
        first = parse_chain(chain)[0]
    except InvalidSpec:
        return False
    return first.public_bytes(serialization.Encoding.DER) == certificate


def normalized(chain: bytes) -> bytes:
    """Return the certificates in our own PEM formatting, so that their bytes can be compared.

    Raises:
        InvalidSpec: not certificates.
    """
    return b"".join(_pem(certificate) for certificate in parse_chain(chain))


def is_root(certificate: bytes) -> bool:
    """True if a certificate belongs to a CA and is self-signed."""
    root = root_of(certificate)
    try:
        signs = root.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
        root.verify_directly_issued_by(root)
    except (ValueError, TypeError, x509.ExtensionNotFound, InvalidSignature, UnsupportedAlgorithm):
        return False
    return signs


def digest_of(root: bytes) -> str:
    """Return a root's digest as in join tokens: `sha256:` and 64 hexadecimal digits."""
    return f"sha256:{sha256(root).hexdigest()}"


def root_of(certificate: bytes) -> x509.Certificate:
    """Parse exactly one certificate.

    Raises:
        InvalidSpec: not a certificate, or more than one.
    """
    found = parse_chain(certificate)
    if len(found) != 1:
        raise InvalidSpec("expected one certificate")
    return found[0]


@lru_cache(maxsize=64)
def parse_chain(chain: bytes) -> tuple[x509.Certificate, ...]:
    """Parse concatenated certificates in PEM.

    Cached: a node that joins reads its chain and the root several times.

    Raises:
        InvalidSpec: not certificates, or too many.
    """
    if len(chain) > MAX_CHAIN_BYTES:
        raise InvalidSpec("too many certificates")
    try:
        return tuple(x509.load_pem_x509_certificates(chain))
    except ValueError:
        raise InvalidSpec("not a certificate") from None


# ── parts ────────────────────────────────────────────────────────────────────────────────────────

_PURPOSES = x509.ExtendedKeyUsage(
    [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
)


_PRINTABLE = frozenset(ascii_letters + digits + " '()+,-./:=?")
"""The characters allowed in a PrintableString. Source: ITU-T X.680, 41.4."""


def _name(*parts: tuple[x509.ObjectIdentifier, str]) -> x509.Name:
    """Encode a name like Go's crypto/x509: as PrintableString if possible, else as UTF-8."""
    return x509.Name(
        [
            x509.NameAttribute(
                oid,
                text,
                _ASN1Type.PrintableString if _PRINTABLE.issuperset(text) else _ASN1Type.UTF8String,
            )
            for oid, text in parts
        ]
    )


@cache
def _usage(*, signs: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs,
        key_encipherment=not signs,
        key_cert_sign=signs,
        crl_sign=signs,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _dated(
    name: x509.Name, public: ec.EllipticCurvePublicKey, begin: Instant, end: Instant
) -> x509.CertificateBuilder:
    builder = x509.CertificateBuilder().subject_name(name).public_key(public)
    return builder.not_valid_before(_date(begin)).not_valid_after(_date(end))


def _ca_builder(
    name: x509.Name, public: ec.EllipticCurvePublicKey, begin: Instant, end: Instant
) -> x509.CertificateBuilder:
    return (
        _dated(name, public, begin, end)
        .add_extension(_usage(signs=True), critical=True)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
    )


@lru_cache(maxsize=16)
def _issuer_key(root: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    public = root.public_key()
    assert isinstance(public, ec.EllipticCurvePublicKey), "roots have keys of this kind"
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(public)


def new_serial(entropy: Entropy) -> int:
    """Draw a certificate's serial number."""
    drawn = bytearray(entropy.bytes(_SERIAL_BYTES))
    drawn[0] &= 0x7F
    drawn[-1] |= 1  # Serial numbers must be positive.
    return int.from_bytes(drawn, "big")


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _minute(now: Instant) -> Instant:
    """Round to the minute, as cfssl does."""
    return (now + MINUTE // 2) // MINUTE * MINUTE


def _date(instant: Instant) -> datetime:
    return datetime.fromtimestamp(instant // SECOND, UTC)


def _instant(date: datetime) -> Instant:
    return int(date.timestamp()) * SECOND
