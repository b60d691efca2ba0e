"""Build, parse and verify certificates and signing requests."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from asn1crypto import csr, pem, x509

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ec import (
    EllipticCurvePrivateKey,
    EllipticCurvePublicKey,
)
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.extensions import *  # noqa: F403 - `cryptography` exports them here
from cryptography.x509.extensions import Extensions
from cryptography.x509.name import Name
from cryptography.x509.name import NameAttribute as NameAttribute

_ALGORITHM = {"algorithm": "sha256_ecdsa"}
_LAST_UTC_TIME_YEAR = 2049
"""Later dates are encoded as GeneralizedTime. Source: RFC 5280, 4.1.2.5."""


class InvalidVersion(Exception):
    """Caught by simswarm, but never raised here: the version isn't read."""


class Certificate:
    """A signed certificate."""

    def __init__(self, der: bytes) -> None:
        self._der = der
        self._parsed = x509.Certificate.load(der, strict=True)
        self.subject = Name(self._parsed.subject)
        self.extensions = Extensions(self._parsed)
        self.not_valid_before_utc = self._parsed.not_valid_before
        self.not_valid_after_utc = self._parsed.not_valid_after

    def public_key(self) -> EllipticCurvePublicKey:
        return EllipticCurvePublicKey(self._parsed.public_key)

    def public_bytes(self, encoding: Encoding) -> bytes:
        return self._der if encoding is Encoding.DER else pem.armor("CERTIFICATE", self._der)

    def verify_directly_issued_by(self, issuer: Certificate) -> None:
        if self._parsed.issuer.dump() != issuer.subject.public_bytes():
            raise ValueError("the certificate names another issuer")
        body = self._parsed["tbs_certificate"].dump()
        if not issuer.public_key().has_signed(self._parsed.signature, body):
            raise InvalidSignature


class CertificateSigningRequest:
    """A signed request for a certificate."""

    def __init__(self, der: bytes) -> None:
        self._der = der
        self._parsed = csr.CertificationRequest.load(der, strict=True)
        self._body = self._parsed["certification_request_info"]
        self.subject = Name(self._body["subject"])

    @property
    def is_signature_valid(self) -> bool:
        return self.public_key().has_signed(self._parsed["signature"].native, self._body.dump())

    def public_key(self) -> EllipticCurvePublicKey:
        return EllipticCurvePublicKey(self._body["subject_pk_info"])

    def public_bytes(self, encoding: Encoding) -> bytes:
        is_der = encoding is Encoding.DER
        return self._der if is_der else pem.armor("CERTIFICATE REQUEST", self._der)


class CertificateBuilder:
    """The fields of a certificate, by asn1crypto's names. Each method returns a new builder."""

    def __init__(self, **fields: Any) -> None:
        self._fields = {"version": "v3", "validity": {}, "extensions": [], **fields}

    def _set(self, **fields: Any) -> CertificateBuilder:
        return CertificateBuilder(**self._fields | fields)

    def subject_name(self, name: Name) -> CertificateBuilder:
        return self._set(subject=name.asn1)

    def issuer_name(self, name: Name) -> CertificateBuilder:
        return self._set(issuer=name.asn1)

    def public_key(self, key: EllipticCurvePublicKey) -> CertificateBuilder:
        return self._set(subject_public_key_info=key.info)

    def serial_number(self, number: int) -> CertificateBuilder:
        return self._set(serial_number=number)

    def not_valid_before(self, time: datetime) -> CertificateBuilder:
        return self._set(validity=self._fields["validity"] | {"not_before": _encode_time(time)})

    def not_valid_after(self, time: datetime) -> CertificateBuilder:
        return self._set(validity=self._fields["validity"] | {"not_after": _encode_time(time)})

    def add_extension(self, extension: Any, critical: bool) -> CertificateBuilder:
        name, value = extension.encode()
        added = {"extn_id": name, "critical": critical, "extn_value": value}
        return self._set(extensions=[*self._fields["extensions"], added])

    def sign(
        self, key: EllipticCurvePrivateKey, algorithm: SHA256, *, ecdsa_deterministic: bool
    ) -> Certificate:
        body = x509.TbsCertificate({**self._fields, "signature": _ALGORITHM})
        fields = {
            "tbs_certificate": body,
            "signature_algorithm": _ALGORITHM,
            "signature_value": key.create_signature(body.dump()),
        }
        return Certificate(x509.Certificate(fields).dump())


class CertificateSigningRequestBuilder:
    """The subject of a signing request."""

    def __init__(self, subject: Name | None = None) -> None:
        self._subject = subject or Name([])

    def subject_name(self, name: Name) -> CertificateSigningRequestBuilder:
        return CertificateSigningRequestBuilder(name)

    def sign(
        self, key: EllipticCurvePrivateKey, algorithm: SHA256, *, ecdsa_deterministic: bool
    ) -> CertificateSigningRequest:
        body = csr.CertificationRequestInfo(
            {
                "version": "v1",
                "subject": self._subject.asn1,
                "subject_pk_info": key.public_key().info,
                "attributes": [],
            }
        )
        fields = {
            "certification_request_info": body,
            "signature_algorithm": _ALGORITHM,
            "signature": key.create_signature(body.dump()),
        }
        return CertificateSigningRequest(csr.CertificationRequest(fields).dump())


def load_pem_x509_certificates(data: bytes) -> list[Certificate]:
    """Parse concatenated certificates, or raise `ValueError`."""
    return [Certificate(der) for _, _, der in pem.unarmor(data, multiple=True)]


def load_pem_x509_csr(data: bytes) -> CertificateSigningRequest:
    """Parse a signing request, or raise `ValueError`."""
    _, _, der = pem.unarmor(data)
    return CertificateSigningRequest(der)


def _encode_time(time: datetime) -> x509.Time:
    kind = "utc_time" if time.year <= _LAST_UTC_TIME_YEAR else "general_time"
    return x509.Time(name=kind, value=time)
