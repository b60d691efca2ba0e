"""The keys that encrypt one manager's disk: a data key, and perhaps an unlock key for it.

    unlock key (KEK) ──encrypts──> data key (DEK) ──encrypts──> all records
    kept by an operator            in the file `keys`; in clear if there is no unlock key

Rotating the data key takes three steps: the file `keys` gets a *pending* key beside the current
one; everything is encrypted again with it; it becomes the current key. Rotating the unlock key
takes one write. The functions here only compute new values; `raftmember/keys.py` carries out
the steps.

Invariants:
    I1. A locked key file can't be opened if any of its fields was changed.
    I2. An older unlock key never replaces a newer one; one version never stands for two keys.
    I3. A data key that was on the disk in clear is soon replaced after the swarm is locked: the
        first unlock key starts a rotation of the data key.

Source: swarmkit manager/deks.go (MaybeUpdateKEK, RaftDEKData), manager/encryption/encryption.go
(HumanReadableKey). There the keys are headers of the TLS key's PEM file.
Not here: when keys are rotated; certificates.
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
HUMAN_PREFIX = "SWMKEY-1-"
"""Source: swarmkit manager/encryption/encryption.go."""


class WrongKey(StorageCorrupt):
    """The data key is locked, and the unlock key is missing or wrong."""


class DataKeys(Value, frozen=True):
    """A manager's keys. Empty bytes mean that there is no such key."""

    current: bytes
    pending: bytes = b""
    """The new data key, while everything is encrypted again with it."""
    unlock: bytes = b""
    unlock_version: int = 0
    """The version of the cluster object that set the unlock key."""
    again: bool = False
    """The pending key was on the disk in clear as well: another rotation must follow."""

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
    again: bool = False


_decoder = msgspec.msgpack.Decoder(KeyFile)


def new_data_keys(entropy: Entropy, unlock: bytes = b"") -> DataKeys:
    """Create the keys of a new disk."""
    return DataKeys(entropy.bytes(KEY_BYTES), unlock=unlock)


def with_pending(keys: DataKeys, entropy: Entropy) -> DataKeys:
    """Start to rotate the data key; does nothing if a rotation is under way."""
    if keys.pending:
        return keys
    return replace(keys, pending=entropy.bytes(KEY_BYTES), again=False)


def promoted(keys: DataKeys) -> DataKeys:
    """Finish a rotation: everything is encrypted with the pending key, so drop the old one."""
    assert keys.pending
    return replace(keys, current=keys.pending, pending=b"")


def with_unlock_key(keys: DataKeys, unlock: bytes, version: int, entropy: Entropy) -> DataKeys:
    """Set a new unlock key; an empty one turns the lock off.

    Locking an unlocked disk also starts to rotate the data key, because it was on the disk in
    clear. If a rotation is already under way, its new key was too, and another one must follow.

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
    return with_pending(replace(changed, again=bool(keys.pending)), entropy)


def encode_keys(keys: DataKeys, entropy: Entropy) -> bytes:
    """Encode the record of the file `keys`. Each write needs a fresh `entropy`, for nonces."""
    encrypter = KeyEncrypter((keys.unlock,), entropy) if keys.unlock else None
    version, flags = keys.unlock_version, _flags(bool(keys.pending), keys.again)
    parts: list[MaybeEncryptedRecord | None] = []
    for role, key in enumerate((keys.current, keys.pending)):
        if not key:
            parts.append(None)
        elif encrypter is None:
            parts.append(MaybeEncryptedRecord(Algorithm.NONE, b"", key))
        else:
            parts.append(encrypter.encrypt_part(key, _context(role, version, flags)))
    current, pending = parts
    assert current is not None
    return msgspec.msgpack.encode(KeyFile(FORMAT, version, current, pending, keys.again))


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
    opened: list[bytes] = []
    for role, part in enumerate((file.current, file.pending)):
        opened.append(b"" if part is None else _open(part, role, file, unlock))
    used = unlock if file.current.algorithm is not Algorithm.NONE else b""
    return DataKeys(opened[0], opened[1], used, file.unlock_version, file.again)


def _open(part: MaybeEncryptedRecord, role: int, file: KeyFile, unlock: bytes) -> bytes:
    if part.algorithm is not file.current.algorithm:
        raise StorageCorrupt("keys: one key is locked and the other is not")
    if part.algorithm is Algorithm.NONE:
        key = part.data
    elif not unlock:
        raise WrongKey("keys: this manager is locked: its data key needs the unlock key")
    else:
        flags = _flags(file.pending is not None, file.again)
        context = _context(role, file.unlock_version, flags)
        try:
            key = decrypt_record(part, context, (unlock,))
        except StorageCorrupt:
            raise WrongKey(
                "keys: the data key does not decrypt: this is not its unlock key, or it is damaged"
            ) from None
    if len(key) != KEY_BYTES:
        raise StorageCorrupt("keys: a data key has another length")
    return key


def _flags(pending: bool, again: bool) -> int:
    return pending + 2 * again


def _context(role: int, version: int, flags: int) -> bytes:
    return b"keys/%d/%d/%d/%d" % (FORMAT, role, version, flags)


def human_key(unlock: bytes) -> str:
    """Return an unlock key in the form `SWMKEY-1-…`."""
    return HUMAN_PREFIX + b64encode(unlock).decode().rstrip("=")


def parse_key(text: str) -> bytes:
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
