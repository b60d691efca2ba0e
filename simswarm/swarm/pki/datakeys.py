"""The keys that encrypt one manager's disk: a data key, and an optional unlock key.

    unlock key (KEK) ──encrypts──> data key (DEK) ──encrypts──> all records
    kept by an operator            in the file `keys`; unencrypted if there is no unlock key

Rotating the data key takes three steps: the file `keys` gets a *pending* key beside the current
one; everything is encrypted again with it; it becomes the current key. Rotating the unlock key
takes one write. The functions here only compute new values; `raftmember/keys.py` carries out
the steps.

Invariants:
    I1. A locked key file can't be opened if any of its fields was changed.
    I2. An older unlock key never replaces a newer one; one version never stands for two keys.
    I3. A data key that was stored unencrypted is soon replaced after the swarm is locked: the
        first unlock key starts a rotation of the data key.

Source: swarmkit manager/deks.go (MaybeUpdateKEK, RaftDEKData), manager/encryption/encryption.go
(HumanReadableKey). There the keys are headers of the TLS key's PEM file.
"""

from __future__ import annotations

from base64 import b64decode, b64encode

import msgspec

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, StorageCorrupt
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.pki.encryption import (
    KEY_BYTES,
    Algorithm,
    KeyEncrypter,
    MaybeEncryptedRecord,
    decrypt_record,
)

FORMAT = 1
_CURRENT, _PENDING = 0, 1  # The roles of a data key, in its associated data.
HUMAN_PREFIX = "SWMKEY-1-"
"""The prefix of an unlock key in its human-readable form.

Source: swarmkit manager/encryption/encryption.go.
"""


class WrongKey(StorageCorrupt):
    """Raised if the data key is encrypted, and the unlock key is missing or wrong."""


class DataKeys(Value, frozen=True):
    """A manager's keys. Empty bytes mean that there is no such key."""

    current: bytes
    pending: bytes = b""
    """The new data key during a rotation, while the records are re-encrypted."""
    unlock: bytes = b""
    unlock_version: int = 0
    """The version of the cluster object that set the unlock key."""
    needs_rotation: bool = False
    """True if the pending key was also stored unencrypted, so another rotation must follow."""

    @property
    def readable(self) -> tuple[bytes, ...]:
        """All keys that records may be encrypted with; the last one is used for new records."""
        return (self.current, self.pending) if self.pending else (self.current,)


class KeyFile(Value, frozen=True):
    """The record in the file `keys`."""

    format: int
    unlock_version: int
    current: MaybeEncryptedRecord
    pending: MaybeEncryptedRecord | None
    needs_rotation: bool = False


_decoder = msgspec.msgpack.Decoder(KeyFile)


def new_data_keys(entropy: Entropy, unlock: bytes = b"") -> DataKeys:
    """Generate the encryption keys for a new manager's on-disk state."""
    return DataKeys(entropy.bytes(KEY_BYTES), unlock=unlock)


def begin_key_rotation(keys: DataKeys, entropy: Entropy) -> DataKeys:
    """Return the keys with a new pending data key, unless a rotation is already in progress."""
    if keys.pending:
        return keys
    return replace(keys, pending=entropy.bytes(KEY_BYTES), needs_rotation=False)


def finish_key_rotation(keys: DataKeys) -> DataKeys:
    """Make the pending data key the current key, once all records have been re-encrypted."""
    assert keys.pending
    return replace(keys, current=keys.pending, pending=b"")


def with_unlock_key(keys: DataKeys, unlock: bytes, version: int, entropy: Entropy) -> DataKeys:
    """Set a new unlock key; an empty one turns the lock off.

    Locking an unlocked disk also starts to rotate the data key, because that key was stored
    unencrypted. If a rotation is in progress, so was its new key, and another rotation must follow.

    Raises:
        FailedPrecondition: another key with the same version.
    """
    if version < keys.unlock_version or unlock == keys.unlock:
        return keys
    if version == keys.unlock_version:
        raise FailedPrecondition(f"there is already a different unlock key of version {version}")
    changed = replace(keys, unlock=unlock, unlock_version=version)
    if keys.unlock:
        return changed
    return begin_key_rotation(replace(changed, needs_rotation=bool(keys.pending)), entropy)


def encode_keys(keys: DataKeys, entropy: Entropy) -> bytes:
    """Encode the record of the file `keys`. Each write needs a fresh `entropy`, for nonces."""
    encrypter = KeyEncrypter((keys.unlock,), entropy) if keys.unlock else None
    version = keys.unlock_version
    flags = _pack_flags(bool(keys.pending), keys.needs_rotation)

    def encrypt(key: bytes, role: int) -> MaybeEncryptedRecord:
        if encrypter is None:
            return MaybeEncryptedRecord(Algorithm.NONE, b"", key)
        return encrypter.encrypt_part(key, _build_associated_data(role, version, flags))

    current = encrypt(keys.current, _CURRENT)
    pending = encrypt(keys.pending, _PENDING) if keys.pending else None
    return msgspec.msgpack.encode(KeyFile(FORMAT, version, current, pending, keys.needs_rotation))


def decode_keys(record: bytes, unlock: bytes) -> DataKeys:
    """Decode the record of the file `keys`.

    Raises:
        WrongKey: the keys are locked, and the unlock key is missing or wrong.
        StorageCorrupt: not such a record, or invalid keys.
    """
    try:
        file = _decoder.decode(record)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise StorageCorrupt(f"keys: not a key file: {error}") from None
    if file.format != FORMAT:
        raise StorageCorrupt(f"keys: unknown format version {file.format}")
    current = _decrypt_key(file.current, _CURRENT, file, unlock)
    pending = b"" if file.pending is None else _decrypt_key(file.pending, _PENDING, file, unlock)
    unlock_key = unlock if file.current.algorithm is not Algorithm.NONE else b""
    return DataKeys(current, pending, unlock_key, file.unlock_version, file.needs_rotation)


def _decrypt_key(part: MaybeEncryptedRecord, role: int, file: KeyFile, unlock: bytes) -> bytes:
    if part.algorithm is not file.current.algorithm:
        raise StorageCorrupt("keys: one key is locked and the other is not")
    if part.algorithm is Algorithm.NONE:
        key = part.data
    elif not unlock:
        raise WrongKey("keys: this manager is locked: its data key needs the unlock key")
    else:
        flags = _pack_flags(file.pending is not None, file.needs_rotation)
        context = _build_associated_data(role, file.unlock_version, flags)
        try:
            key = decrypt_record(part, context, (unlock,))
        except StorageCorrupt:
            raise WrongKey(
                "keys: the data key does not decrypt: this is not its unlock key, or it is damaged"
            ) from None
    if len(key) != KEY_BYTES:
        raise StorageCorrupt("keys: a data key has another length")
    return key


def _pack_flags(pending: bool, needs_rotation: bool) -> int:
    return int(pending) | int(needs_rotation) << 1


def _build_associated_data(role: int, version: int, flags: int) -> bytes:
    return b"keys/%d/%d/%d/%d" % (FORMAT, role, version, flags)


def format_unlock_key(unlock: bytes) -> str:
    """Format an unlock key in its human-readable form, `SWMKEY-1-…`."""
    return HUMAN_PREFIX + b64encode(unlock).decode().rstrip("=")


def parse_unlock_key(text: str) -> bytes:
    """Parse an unlock key that a user entered.

    Raises:
        InvalidSpec: not an unlock key.
    """
    if not text.startswith(HUMAN_PREFIX):
        raise InvalidSpec("invalid key string")
    body = text.removeprefix(HUMAN_PREFIX)
    try:
        key = b64decode(body + "=" * (-len(body) % 4), validate=True)
    except ValueError:
        raise InvalidSpec("invalid key string") from None
    if len(key) != KEY_BYTES:
        raise InvalidSpec("invalid key string")
    return key
