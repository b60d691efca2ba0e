"""Keeps the data keys of one manager in the file `keys`, and rotates them.

    rotate ──> file: current + pending key ──durable──> re-encrypt snapshot and log
                                                                  │ durable
              forget the old key <──durable── file: new key <─────┘

Invariants:
    I1. Nothing is encrypted with a key before the file `keys` with that key is durable. At the
        first boot, nothing else is written before this file.
    I2. After a crash between any two steps the disk can be read, and the next boot continues the
        rotation with its second step.

Source: swarmkit manager/state/raft/storage.go (RotateEncryptionKey), manager/deks.go. There a
snapshot ends the rotation.
Not here: the content of the file (`pki/datakeys.py`), the log (`wal.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from simswarm.swarm.base.effects import Outbox, Token, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, StorageCorrupt
from simswarm.swarm.base.records import recover
from simswarm.swarm.pki.datakeys import (
    DataKeys,
    decode_keys,
    encode_keys,
    new_data_keys,
    promoted,
    with_pending,
    with_unlock_key,
)
from simswarm.swarm.pki.encryption import PLAIN, Encrypter, KeyEncrypter

KEYS_FILE = "keys"
KEYS_OWNER = "raft/keys"
LOG_FOLDER, SNAPSHOT_FOLDER = "wal/", "snap/"


MEMBER_FILES = (KEYS_FILE, LOG_FOLDER, SNAPSHOT_FOLDER)
"""The beginnings of the names of all files that belong to a member of a Raft group."""


class DataKeyManager:
    """The data keys of one manager's disk, and the state of their rotation."""

    def __init__(
        self, disk: Mapping[str, bytes], unlock: bytes, out: Outbox, entropy: Entropy
    ) -> None:
        """Read the keys, or create new ones for an empty disk. Each boot needs its own `entropy`.

        Raises:
            WrongKey: the keys are locked, and the unlock key is missing or wrong.
            StorageCorrupt: the file is damaged, or missing although there is a log.
        """
        self._out = out
        self._entropy = entropy
        self._under_way: deque[tuple[Token, DataKeys]] = deque()
        self._writes = 0
        self._rewriting: Token = 0
        """The write of the log that ends a rotation."""
        file = disk.get(KEYS_FILE)
        self.usable = file is not None
        """True once the keys are durable, so that log and snapshots can be written."""
        if file is None:
            if any(file.startswith(MEMBER_FILES) for file in disk):
                raise StorageCorrupt(f"{KEYS_FILE}: the file is missing, and the log is there")
            self._keys = new_data_keys(entropy, unlock)
            self._write(self._keys)
        else:
            recovered = recover(file, KEYS_FILE)
            if len(recovered.records) != 1 or recovered.torn_bytes:
                raise StorageCorrupt(f"{KEYS_FILE}: the file is damaged")
            self._keys = decode_keys(recovered.records[0], unlock)
        self.encrypter = KeyEncrypter(self._keys.readable, entropy.fork("nonces"))
        self.rewrite_due = bool(self._keys.pending)
        """True if snapshot and log must be re-encrypted, to end a rotation."""
        self._rotate_again()

    @property
    def newest(self) -> bytes:
        """The key that encrypts new records."""
        return self.encrypter.keys[-1]

    def rotate(self) -> None:
        """Start to rotate the data key; does nothing if a rotation is under way."""
        self._change(with_pending(self._keys, self._entropy))

    def lock(self, unlock: bytes, version: int) -> None:
        """Set the unlock key that encrypts the data keys; an empty one turns the lock off.

        Raises:
            FailedPrecondition: another key of the same version.
        """
        self._change(with_unlock_key(self._keys, unlock, version, self._entropy))

    def rewriting(self, token: Token) -> None:
        """Note the write that re-encrypts the log."""
        self._rewriting = token
        self.rewrite_due = False

    def rewritten(self, token: Token) -> None:
        """End the rotation if this durable write of the log is the one that re-encrypted it."""
        if token == self._rewriting:
            self._change(promoted(self._keys))

    def written(self, token: Token) -> None:
        """Use the keys of a write of the file `keys` that is durable now."""
        if not self._under_way or self._under_way[0][0] != token:
            return
        keys = self._under_way.popleft()[1]
        self.usable = True
        self.encrypter.keys = keys.readable
        if not keys.pending:
            self._rewriting = 0
        self.rewrite_due = bool(keys.pending) and not self._rewriting
        self._rotate_again()

    def _rotate_again(self) -> None:
        """Start another rotation if the new key was on the disk unencrypted, too."""
        if self._keys.again and not self._keys.pending and not self._under_way:
            self.rotate()

    def _change(self, keys: DataKeys) -> None:
        if keys != self._keys:
            self._keys = keys
            self._write(keys)

    def _write(self, keys: DataKeys) -> None:
        self._writes += 1
        record = encode_keys(keys, self._entropy.fork(f"file/{self._writes}"))
        token = self._out.write(KEYS_FILE, WriteMode.REPLACE, (record,), KEYS_OWNER)
        self._under_way.append((token, keys))


class NoEncryption:
    """Replaces `DataKeyManager` for members that don't encrypt their disk."""

    encrypter: Encrypter = PLAIN
    newest = b""

    def __init__(self) -> None:
        self.usable = True
        self.rewrite_due = False

    def rotate(self) -> None:
        """Refuse, because there is no key.

        Raises:
            FailedPrecondition: always.
        """
        raise FailedPrecondition("this disk is not encrypted: it has no keys")

    def lock(self, unlock: bytes, version: int) -> None:
        """Refuse, because there is no key.

        Raises:
            FailedPrecondition: always.
        """
        self.rotate()

    def rewriting(self, token: Token) -> None:
        """Do nothing: there is no rotation."""

    def rewritten(self, token: Token) -> None:
        """Do nothing: there is no rotation."""

    def written(self, token: Token) -> None:
        """Do nothing: there is no file `keys`."""
