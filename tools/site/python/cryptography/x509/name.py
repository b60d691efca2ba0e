"""The names of subjects and issuers."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from asn1crypto import x509


class _ASN1Type(Enum):
    PrintableString = "printable_string"
    UTF8String = "utf8_string"


class NameAttribute(NamedTuple):
    """A part of a name."""

    oid: str
    value: str
    kind: _ASN1Type = _ASN1Type.UTF8String


class Name:
    """A distinguished name, from its parts or from a certificate."""

    def __init__(self, source: Sequence[NameAttribute] | x509.Name) -> None:
        self.asn1 = source if isinstance(source, x509.Name) else _encode_name(source)

    def public_bytes(self) -> bytes:
        return self.asn1.dump()

    def get_attributes_for_oid(self, oid: str) -> list[NameAttribute]:
        parts = (part.native for group in self.asn1.chosen for part in group)
        return [NameAttribute(oid, part["value"]) for part in parts if part["type"] == oid]


def _encode_name(attributes: Sequence[NameAttribute]) -> x509.Name:
    groups = [
        [{"type": oid, "value": x509.DirectoryString(name=kind.value, value=text)}]
        for oid, text, kind in attributes
    ]
    return x509.Name(name="", value=x509.RDNSequence(groups))
