"""Writes private keys without a password, as a user would supply them. simswarm never does."""

from __future__ import annotations

from cryptography.hazmat.primitives import serialization

from simswarm.swarm.pki.keys import load_private_key


def encode_key_pem(key: bytes) -> bytes:
    """Return an unencrypted key in PEM, for TLS libraries."""
    return load_private_key(key).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
