"""Encrypt records with ChaCha20-Poly1305 (RFC 8439) and reproducible nonces.

    plain ──encrypt──> MaybeEncryptedRecord {algorithm, nonce, data} ──decrypt──> plain

A nonce consists of 8 random bytes and a 4-byte counter. Each encrypter, of which there is one per
start of a manager, draws the random bytes once, from entropy that only this start uses. So two
records share a nonce only if two starts draw the same 64 bits. When the counter overflows, the
encrypter draws new bytes.

Invariants:
    I1. The same entropy and records give the same bytes: there is no other source of randomness.
    I2. `decrypt` returns what was encrypted for the same context, or raises; never anything else.
    I3. An encrypter contains no cipher object, so it can be copied and compared like any state.

Source: RFC 8439. Swarm's record has the same structure (swarmkit api MaybeEncryptedRecord) but
another cipher: XSalsa20-Poly1305 with a random nonce of 24 bytes (manager/encryption/nacl.go), or
Fernet.
Key management is implemented in `datakeys.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from enum import IntEnum
from functools import lru_cache
from struct import Struct

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.values import Value

KEY_BYTES = 32
NONCE_BYTES = 12
_PREFIX_BYTES = 8
_COUNTER_LIMIT = 1 << 32
_pack_counter = Struct("<I").pack


class Algorithm(IntEnum):
    """The algorithm that encrypts a record."""

    NONE = 0
    CHACHA20_POLY1305 = 1


class MaybeEncryptedRecord(Value, frozen=True):
    """A record as stored on disk."""

    algorithm: Algorithm
    nonce: bytes
    data: bytes


_encode: Callable[[MaybeEncryptedRecord], bytes] = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(MaybeEncryptedRecord).decode


@lru_cache(maxsize=64)
def _get_cipher(key: bytes) -> ChaCha20Poly1305:
    return ChaCha20Poly1305(key)


def parse_record(record: bytes) -> MaybeEncryptedRecord:
    """Parse an encrypted record.

    Raises:
        StorageCorrupt: not an encrypted record.
    """
    try:
        return _decode(record)
    except (msgspec.DecodeError, ValueError) as error:
        raise StorageCorrupt(f"not an encrypted record: {error}") from None


def decrypt_record(record: MaybeEncryptedRecord, context: bytes, keys: tuple[bytes, ...]) -> bytes:
    """Decrypt a record, trying each key in turn. `context` is the AEAD associated data.

    Raises:
        StorageCorrupt: The record is damaged, or was encrypted with another key or context.
    """
    if record.algorithm is not Algorithm.CHACHA20_POLY1305 or len(record.nonce) != NONCE_BYTES:
        raise StorageCorrupt("a record that is not encrypted is among encrypted ones")
    for key in reversed(keys):
        try:
            return _get_cipher(key).decrypt(record.nonce, record.data, context)
        except InvalidTag:
            continue
    raise StorageCorrupt("a record does not decrypt: another key, or damage")


class KeyEncrypter:
    """Encrypts with the last of its keys and decrypts with any of them."""

    def __init__(self, keys: tuple[bytes, ...], entropy: Entropy) -> None:
        """Create an encrypter. `entropy` must not be shared, or nonces may repeat."""
        assert keys
        assert all(len(key) == KEY_BYTES for key in keys)
        self.keys = keys
        self._entropy = entropy
        self._prefix = entropy.bytes(_PREFIX_BYTES)
        self._count = 0

    def encrypt(self, plain: bytes, context: bytes) -> bytes:
        """Encrypt a record and encode it for the disk."""
        return _encode(self.encrypt_part(plain, context))

    def encrypt_part(self, plain: bytes, context: bytes) -> MaybeEncryptedRecord:
        """Encrypt data, and return the record unserialized, to be embedded in another structure."""
        if self._count == _COUNTER_LIMIT:
            self._prefix = self._entropy.bytes(_PREFIX_BYTES)
            self._count = 0
        nonce = self._prefix + _pack_counter(self._count)
        self._count += 1
        return MaybeEncryptedRecord(
            Algorithm.CHACHA20_POLY1305,
            nonce,
            _get_cipher(self.keys[-1]).encrypt(nonce, plain, context),
        )

    def decrypt(self, encrypted: bytes, context: bytes) -> bytes:
        """Decrypt a record.

        Raises:
            StorageCorrupt: encrypted with another key or for another context, or damaged.
        """
        return decrypt_record(parse_record(encrypted), context, self.keys)


class PlaintextEncrypter:
    """A no-op encrypter, which writes the same record format without encrypting the data."""

    def encrypt(self, plain: bytes, context: bytes) -> bytes:
        """Encode a record for the disk without encrypting it."""
        return _encode(MaybeEncryptedRecord(Algorithm.NONE, b"", plain))

    def decrypt(self, encrypted: bytes, context: bytes) -> bytes:
        """Return the data of an unencrypted record.

        Raises:
            StorageCorrupt: it is encrypted, or not a record.
        """
        record = parse_record(encrypted)
        if record.algorithm is not Algorithm.NONE or record.nonce:
            raise StorageCorrupt("a record is encrypted, and there is no key")
        return record.data


Encrypter = KeyEncrypter | PlaintextEncrypter
PLAIN = PlaintextEncrypter()
