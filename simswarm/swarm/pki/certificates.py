"""Create certificates: the swarm's root, node certificates, and signing requests.

    create_root ──> Authority ──issue(request, subject)──> chain: node's certificate, intermediates
                       └──cross_sign(newer root)──> an intermediate: the new key under the old root

Chains and root certificates are PEM-encoded. The names in a signing request are
ignored: the CA alone decides on the subject.

Invariants:
    I1. A certificate contains exactly the subject that it was issued for.
    I2. A request is accepted only if it is signed with its own key.
    I3. The same CA, request, subject, time and entropy give the same bytes.

Source: swarmkit ca/certificates.go (CreateRootCA, ParseValidateAndSignCSR, CrossSignCACertificate)
and the defaults of cloudflare's cfssl, which it uses; recorded certificates of Docker 20.10.
Verification is implemented in `verify.py`, and the issuance policy in `manager/ca/`.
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
from simswarm.swarm.pki.keys import SHA256, load_private_key, new_private_key

CA_NAME = "swarm-ca"
MANAGER = "manager"
WORKER = "worker"
ROLE_UNITS = {MANAGER: "swarm-manager", WORKER: "swarm-worker"}
"""The organizational unit (OU) that represents each role in a certificate."""
ROOT_LIFETIME: Duration = 630_720_000 * SECOND
"""20 years. Source: swarmkit ca/certificates.go RootCAExpiration."""
NODE_LIFETIME: Duration = 2160 * HOUR
"""Default validity of a node certificate: 90 days. Source: swarmkit DefaultNodeCertExpiration."""
MIN_NODE_LIFETIME: Duration = 1 * HOUR
"""Minimum validity of a node certificate. Source: swarmkit MinNodeCertExpiration."""
BACKDATE: Duration = 1 * HOUR
"""The time by which certificates are backdated, to tolerate nodes whose clocks are behind.

Source: swarmkit CertBackdate.
"""
MAX_REQUEST_BYTES = 8192
MAX_CHAIN_BYTES = 32 * 1024
"""The size limit for parsing a certificate chain; it exceeds any chain that a swarm uses."""
X509_ERRORS = (
    ValueError,
    TypeError,
    InvalidSignature,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.ExtensionNotFound,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)
"""The exceptions of `cryptography` for a malformed certificate or request."""
_SERIAL_BYTES = 20


class Subject(Value, frozen=True):
    """The subject of a node certificate: node id, role and cluster id."""

    node_id: str
    role: str
    """`manager` or `worker`."""
    cluster_id: str

    @property
    def hosts(self) -> tuple[str, ...]:
        """The DNS names for which the certificate is valid."""
        names = (ROLE_UNITS[self.role], self.node_id)
        return (*names, CA_NAME) if self.role == MANAGER else names


class Authority(Value, frozen=True):
    """A certificate authority (CA)."""

    certificate: bytes
    """The root certificate, in PEM."""
    key: bytes
    """The CA's private key; empty if an external CA holds it."""
    intermediates: bytes = b""
    """Intermediates that are sent along with every certificate, so that nodes that know only an
    older root can verify it; PEM.
    """


def create_root(entropy: Entropy, now: Instant) -> Authority:
    """Create a root CA certificate and its key, valid from the wall-clock time `now`."""
    key = new_private_key(entropy)
    public = load_private_key(key).public_key()
    name = _build_x509_name((NameOID.COMMON_NAME, CA_NAME))
    begin = _round_to_minute(now) - 5 * MINUTE
    builder = _create_ca_certificate_builder(name, public, begin, begin + ROOT_LIFETIME)
    signed = builder.issuer_name(name).serial_number(new_serial(entropy))
    certificate = signed.sign(load_private_key(key), SHA256, ecdsa_deterministic=True)
    return Authority(_encode_pem(certificate), key)


def cross_sign(old: Authority, new: bytes, entropy: Entropy) -> bytes:
    """Sign the new root's certificate with the old root's key.

    The result is an intermediate with which nodes that know only the old root can verify
    certificates of the new one.

    Raises:
        InvalidSpec: `new` is not a certificate.
    """
    new_root = parse_single_certificate(new)
    old_root = parse_single_certificate(old.certificate)
    end = min(_to_instant(new_root.not_valid_after_utc), _to_instant(old_root.not_valid_after_utc))
    begin = _to_instant(new_root.not_valid_before_utc)
    public = new_root.public_key()
    assert isinstance(public, ec.EllipticCurvePublicKey), "the new root CA must have an ECDSA key"
    return _cross_sign(
        old, _create_ca_certificate_builder(new_root.subject, public, begin, end), entropy
    )


def cross_sign_from_csr(old: Authority, request: bytes, now: Instant, entropy: Entropy) -> bytes:
    """Cross-sign a new root from its signing request (see `build_cross_sign_request`).

    Raises:
        InvalidSpec: invalid request.
    """
    public = extract_csr_public_key(request)
    name = x509.load_pem_x509_csr(request).subject
    end = _to_instant(parse_single_certificate(old.certificate).not_valid_after_utc)
    return _cross_sign(
        old,
        _create_ca_certificate_builder(name, public, _round_to_minute(now) - BACKDATE, end),
        entropy,
    )


def _cross_sign(old: Authority, builder: x509.CertificateBuilder, entropy: Entropy) -> bytes:
    old_root = parse_single_certificate(old.certificate)
    builder = builder.add_extension(_build_authority_key_id(old_root), critical=False)
    signed = builder.issuer_name(old_root.subject).serial_number(new_serial(entropy))
    return _encode_pem(signed.sign(load_private_key(old.key), SHA256, ecdsa_deterministic=True))


def build_cross_sign_request(root: Authority) -> bytes:
    """Create the signing request with which the old root CA cross-signs this new root."""
    return _build_csr(root.key, parse_single_certificate(root.certificate).subject)


def create_csr(key: bytes) -> bytes:
    """Create a signing request for this key (PKCS#10, PEM), without a name: the CA sets it."""
    return _build_csr(key, _build_x509_name())


def _build_csr(key: bytes, name: x509.Name) -> bytes:
    builder = x509.CertificateSigningRequestBuilder().subject_name(name)
    request = builder.sign(load_private_key(key), SHA256, ecdsa_deterministic=True)
    return request.public_bytes(serialization.Encoding.PEM)


@lru_cache(maxsize=64)
def extract_csr_public_key(request: bytes) -> ec.EllipticCurvePublicKey:
    """Return the public key of a signing request, after checking its signature.

    Raises:
        InvalidSpec: not a request, or not signed with its own key.
    """
    if len(request) > MAX_REQUEST_BYTES:
        raise InvalidSpec("CSR Decode failed: the request is too large")
    try:
        parsed = x509.load_pem_x509_csr(request)
        public = parsed.public_key()
        has_valid_signature = parsed.is_signature_valid
    except X509_ERRORS:
        raise InvalidSpec("CSR Decode failed") from None
    if not has_valid_signature:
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

    A lifetime below `MIN_NODE_LIFETIME` is replaced by the default.

    Raises:
        InvalidSpec: invalid request.
    """
    public = extract_csr_public_key(request)
    root = parse_single_certificate(authority.certificate)
    if lifetime < MIN_NODE_LIFETIME:
        lifetime = NODE_LIFETIME
    begin = _round_to_minute(now) - BACKDATE
    end = min(begin + BACKDATE + lifetime, _to_instant(root.not_valid_after_utc))
    unit = ROLE_UNITS[subject.role]
    name = _build_x509_name(
        (NameOID.ORGANIZATION_NAME, subject.cluster_id),
        (NameOID.ORGANIZATIONAL_UNIT_NAME, unit),
        (NameOID.COMMON_NAME, subject.node_id),
    )
    builder = (
        _create_certificate_builder(name, public, begin, end)
        .add_extension(_build_key_usage(is_ca=False), critical=True)
        .add_extension(_EXTENDED_KEY_USAGE, critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
        .add_extension(_build_authority_key_id(root), critical=False)
        .add_extension(
            x509.SubjectAlternativeName(map(x509.DNSName, subject.hosts)), critical=False
        )
    )
    signed = builder.issuer_name(root.subject).serial_number(serial)
    certificate = signed.sign(load_private_key(authority.key), SHA256, ecdsa_deterministic=True)
    return _encode_pem(certificate) + authority.intermediates


def key_id(certificate: bytes) -> bytes:
    """Return a root's key identifier, which every certificate that the root signs refers to."""
    return x509.SubjectKeyIdentifier.from_public_key(
        parse_single_certificate(certificate).public_key()
    ).digest


def get_subject_key_id(certificate: bytes) -> bytes:
    """Return the subject key identifier of the first certificate in a chain."""
    return x509.SubjectKeyIdentifier.from_public_key(
        parse_chain(certificate)[0].public_key()
    ).digest


def list_host_names(certificate: bytes) -> tuple[str, ...]:
    """Return the names and addresses for which a server's certificate is valid."""
    return tuple(
        str(name.value).lower()
        for extension in x509.load_pem_x509_certificate(certificate).extensions
        if isinstance(extension.value, x509.SubjectAlternativeName)
        for name in extension.value
    )


@lru_cache(maxsize=16)
def find_issuer(trust: bytes, key: bytes) -> tuple[bytes, bytes]:
    """Return the DER subject and public key of the trusted root with this key id.

    Both values are empty if there is no such root.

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


def matches_private_key(chain: bytes, key: bytes) -> bool:
    """Return True if a chain's leaf certificate matches this private key."""
    return parse_chain(chain)[0].public_key() == load_private_key(key).public_key()


def has_leaf_certificate(chain: bytes, certificate: bytes | None) -> bool:
    """Return True if a chain's leaf certificate equals this DER-encoded certificate."""
    try:
        first = parse_chain(chain)[0]
    except InvalidSpec:
        return False
    return first.public_bytes(serialization.Encoding.DER) == certificate


def normalize_pem_chain(chain: bytes) -> bytes:
    """Re-encode a certificate chain as canonical PEM, so that chains can be compared bytewise.

    Raises:
        InvalidSpec: not certificates.
    """
    return b"".join(_encode_pem(certificate) for certificate in parse_chain(chain))


def is_root_certificate(certificate: bytes) -> bool:
    """True if a certificate belongs to a CA and is self-signed."""
    root = parse_single_certificate(certificate)
    try:
        is_ca = root.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
        root.verify_directly_issued_by(root)
    except X509_ERRORS:
        return False
    return is_ca


def compute_root_digest(root: bytes) -> str:
    """Return a root's digest as in join tokens: `sha256:` and 64 hexadecimal digits."""
    return f"sha256:{sha256(root).hexdigest()}"


def parse_single_certificate(certificate: bytes) -> x509.Certificate:
    """Parse exactly one certificate.

    Raises:
        InvalidSpec: not a certificate, or more than one.
    """
    certificates = parse_chain(certificate)
    if len(certificates) != 1:
        raise InvalidSpec("expected one certificate")
    return certificates[0]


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
    except X509_ERRORS:
        raise InvalidSpec("not a certificate") from None


# ── helpers ──────────────────────────────────────────────────────────────────────────────────────

_EXTENDED_KEY_USAGE = x509.ExtendedKeyUsage(
    [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
)


_PRINTABLE = frozenset(ascii_letters + digits + " '()+,-./:=?")
"""The characters allowed in a PrintableString. Source: ITU-T X.680, 41.4."""


def _build_x509_name(*parts: tuple[x509.ObjectIdentifier, str]) -> x509.Name:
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
def _build_key_usage(*, is_ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not is_ca,
        key_encipherment=not is_ca,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _create_certificate_builder(
    name: x509.Name, public_key: ec.EllipticCurvePublicKey, not_before: Instant, not_after: Instant
) -> x509.CertificateBuilder:
    builder = x509.CertificateBuilder().subject_name(name).public_key(public_key)
    return builder.not_valid_before(to_datetime(not_before)).not_valid_after(to_datetime(not_after))


def _create_ca_certificate_builder(
    name: x509.Name, public_key: ec.EllipticCurvePublicKey, not_before: Instant, not_after: Instant
) -> x509.CertificateBuilder:
    return (
        _create_certificate_builder(name, public_key, not_before, not_after)
        .add_extension(_build_key_usage(is_ca=True), critical=True)
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
    )


@lru_cache(maxsize=16)
def _build_authority_key_id(root: x509.Certificate) -> x509.AuthorityKeyIdentifier:
    public = root.public_key()
    assert isinstance(public, ec.EllipticCurvePublicKey), "a root CA must have an ECDSA key"
    return x509.AuthorityKeyIdentifier.from_issuer_public_key(public)


def new_serial(entropy: Entropy) -> int:
    """Generate a random certificate serial number."""
    serial = bytearray(entropy.bytes(_SERIAL_BYTES))
    serial[0] &= 0x7F  # With the sign bit set, the DER encoding would exceed 20 bytes.
    serial[-1] |= 1  # Serial numbers must not be zero.
    return int.from_bytes(serial, "big")


def _encode_pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _round_to_minute(now: Instant) -> Instant:
    """Round to the minute, as cfssl does."""
    return (now + MINUTE // 2) // MINUTE * MINUTE


def to_datetime(instant: Instant) -> datetime:
    """Convert a wall-clock time to a UTC date with the whole seconds that X.509 stores."""
    return datetime.fromtimestamp(instant // SECOND, UTC)


def _to_instant(date: datetime) -> Instant:
    return int(date.timestamp()) * SECOND
