"""Private keys of certificates: ECDSA on P-256, with reproducible keys and signatures.

A key is stored as its 32-byte private scalar, which is cheap to generate, store and encrypt. The
cryptography library's key object is derived on first use.

Invariants:
    I1. The same entropy gives the same key, and the same key and text give the same signature (RFC
        6979): there is no other source of randomness.

Source: swarmkit ca/certificates.go (GenerateNewCSR: ECDSA, 256 bits); FIPS 186-5, A.2.1.
Certificates are created in `certificates.py`, and the keys that encrypt records in `datakeys.py`.
"""

from __future__ import annotations

from functools import lru_cache

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from simswarm.swarm.base.entropy import Entropy

PRIVATE_KEY_BYTES = 32
_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the curve P-256."""
SHA256 = hashes.SHA256()


def new_private_key(entropy: Entropy) -> bytes:
    """Generate an ECDSA P-256 private key, as a 32-byte scalar."""
    return entropy.integer(1, _ORDER - 1).to_bytes(PRIVATE_KEY_BYTES, "big")


@lru_cache(maxsize=256)
def load_private_key(key: bytes) -> ec.EllipticCurvePrivateKey:
    """Return the cryptography library's object for a key."""
    return ec.derive_private_key(int.from_bytes(key, "big"), ec.SECP256R1())


def encode_encrypted_key_pem(key: bytes, password: bytes) -> bytes:
    """Return a key in PEM, encrypted with a password (PKCS#8)."""
    return load_private_key(key).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(password),
    )


def parse_key_pem(pem: bytes) -> bytes:
    """Parse a PEM key that a user supplied.

    Raises:
        ValueError: not an unencrypted ECDSA key on P-256.
    """
    try:
        key = serialization.load_pem_private_key(pem, None)
    except TypeError:
        raise ValueError("the key is encrypted") from None
    if not isinstance(key, ec.EllipticCurvePrivateKey) or key.curve.name != "secp256r1":
        raise ValueError("not an ECDSA key on P-256")
    return key.private_numbers().private_value.to_bytes(PRIVATE_KEY_BYTES, "big")
