"""ECDSA on P-256 with SHA-256 and the nonces of RFC 6979, from @noble/curves."""

from __future__ import annotations

import js
import libraries
from asn1crypto.keys import PublicKeyInfo
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from pyodide.ffi import JsException, to_js

_SCALAR_BYTES = 32
_OPTIONS = to_js({"format": "der", "lowS": False}, dict_converter=js.Object.fromEntries)
"""The options with which noble signs and verifies like OpenSSL."""


class SECP256R1:
    """The only curve."""

    name = "secp256r1"


class EllipticCurvePublicKey:
    """A public key."""

    curve = SECP256R1()

    def __init__(self, info: PublicKeyInfo) -> None:
        if info.algorithm != "ec" or info.curve != ("named", SECP256R1.name):
            raise UnsupportedAlgorithm("in a browser, only keys on P-256 are supported")
        self.info = info

    def __eq__(self, other: object) -> bool:
        return isinstance(other, EllipticCurvePublicKey) and self.info.dump() == other.info.dump()

    def public_bytes(self, encoding: Encoding, form: PublicFormat) -> bytes:
        assert encoding is Encoding.DER, "simswarm encodes public keys only as DER"
        return self.info.dump()

    def has_signed(self, signature: bytes, data: bytes) -> bool:
        point = to_js(self.info["public_key"].native)
        try:
            return libraries.p256.verify(to_js(signature), to_js(data), point, _OPTIONS)
        except JsException:  # The signature is malformed.
            return False


class EllipticCurvePrivateKey:
    """A private key."""

    def __init__(self, value: int) -> None:
        self._scalar = to_js(value.to_bytes(_SCALAR_BYTES))
        is_compressed = False
        point = libraries.p256.getPublicKey(self._scalar, is_compressed).to_bytes()
        algorithm = {"algorithm": "ec", "parameters": ("named", SECP256R1.name)}
        self._info = PublicKeyInfo({"algorithm": algorithm, "public_key": point})

    def public_key(self) -> EllipticCurvePublicKey:
        return EllipticCurvePublicKey(self._info)

    def create_signature(self, data: bytes) -> bytes:
        return libraries.p256.sign(to_js(data), self._scalar, _OPTIONS).to_bytes()


def derive_private_key(value: int, curve: SECP256R1) -> EllipticCurvePrivateKey:
    """Return the key with a private scalar."""
    return EllipticCurvePrivateKey(value)
