"""The extensions of a swarm's certificates. `encode` returns asn1crypto's name and value."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from asn1crypto import x509

from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey


class ExtensionNotFound(Exception):
    """Raised if a certificate lacks an extension."""


class DuplicateExtension(Exception):
    """Caught by simswarm, but never raised here: asn1crypto accepts a repeated extension."""


class UnsupportedGeneralNameType(Exception):
    """Caught by simswarm, but never raised here: no alternative names are read."""


class BasicConstraints(NamedTuple):
    ca: bool
    path_length: int | None

    def encode(self) -> tuple[str, Any]:
        return "basic_constraints", {"ca": self.ca, "path_len_constraint": self.path_length}


class AuthorityKeyIdentifier(NamedTuple):
    key_identifier: bytes | None

    @classmethod
    def from_issuer_public_key(cls, key: EllipticCurvePublicKey) -> AuthorityKeyIdentifier:
        return cls(key.info.sha1)

    def encode(self) -> tuple[str, Any]:
        return "authority_key_identifier", {"key_identifier": self.key_identifier}


class SubjectKeyIdentifier(NamedTuple):
    digest: bytes

    @classmethod
    def from_public_key(cls, key: EllipticCurvePublicKey) -> SubjectKeyIdentifier:
        return cls(key.info.sha1)

    def encode(self) -> tuple[str, Any]:
        return "key_identifier", self.digest


class DNSName(NamedTuple):
    value: str


class SubjectAlternativeName(NamedTuple):
    names: Sequence[DNSName]

    def encode(self) -> tuple[str, Any]:
        names = [x509.GeneralName(name="dns_name", value=name.value) for name in self.names]
        return "subject_alt_name", names


class ExtendedKeyUsage(NamedTuple):
    usages: Sequence[str]

    def encode(self) -> tuple[str, Any]:
        return "extended_key_usage", self.usages


class KeyUsage:
    def __init__(self, **usages: bool) -> None:
        self._usages = {usage for usage, is_allowed in usages.items() if is_allowed}

    def encode(self) -> tuple[str, Any]:
        return "key_usage", self._usages


class Extension(NamedTuple):
    value: BasicConstraints | AuthorityKeyIdentifier


class Extensions(NamedTuple):
    """The extensions of a certificate, of which simswarm reads two."""

    certificate: x509.Certificate

    def get_extension_for_class(self, kind: type) -> Extension:
        parsed = self.certificate
        if kind is BasicConstraints and parsed.basic_constraints_value is not None:
            return Extension(BasicConstraints(parsed.ca, parsed.max_path_length))
        if kind is AuthorityKeyIdentifier and parsed.authority_key_identifier_value is not None:
            return Extension(AuthorityKeyIdentifier(parsed.authority_key_identifier))
        raise ExtensionNotFound(kind.__name__)
