"""Keeps a member's files as a log of changes, from which every boot builds them again.

Invariants:
    I1. Each system call is one `Save`, so a crash can fall between any two.
    I2. A kill keeps all changes; those that weren't synced can still be lost later.
    I3. A power loss keeps each file up to its last `fsync`. Of its later changes it keeps none, or
        the first few; the last of those may end at the border of a sector.
    I4. Changes of names (creating, renaming, removing) reach the disk in order, with the next
        `fsync` of any file or folder, as with the journal of ext4.

Not here: paths and open files (`files.py`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable
from random import Random
from typing import Any, TypeAlias

import msgspec

from simswarm.lab.process.scheduler import Scheduler
from simswarm.lab.vocabulary import Save, Setup
from simswarm.swarm.base.values import Value

SECTOR = 512
REMOVED, FOLDER, EVERY_FILE = 0, -1, -2
"""Values in place of a file's number (inode)."""


class Link(Value, frozen=True, tag=1):
    """Paths now stand for other inodes, all at once."""

    inodes: dict[str, int]


class Write(Value, frozen=True, tag=2):
    """Bytes of a file are replaced or added."""

    inode: int
    at: int
    data: bytes


class Resize(Value, frozen=True, tag=3):
    """A file is cut, or filled with zeros."""

    inode: int
    size: int


class _Sync(Value, frozen=True, tag=4):
    inode: int


class _PowerLoss(Value, frozen=True, tag=5):
    seed: int


Change: TypeAlias = Link | Write | Resize | _Sync
_records: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Change | _PowerLoss)


class Disk:
    """The files of a member, as one boot sees them."""

    def __init__(
        self, setup: Setup, scheduler: Scheduler, emit: Callable[[Save], None], *, lost_power: bool
    ) -> None:
        self.inodes: dict[str, int] = {}
        self.contents: defaultdict[int, bytearray] = defaultdict(bytearray)
        self.saves = self.saved = 0
        """The numbers of this boot's saves, and of those that the lab has confirmed."""
        self.syncing = 0
        """The number of threads that wait in `fsync`."""
        self._scheduler, self._emit, self._earlier_saves = scheduler, emit, len(setup.log)
        records = [_records.decode(record) for record in setup.log]
        if lost_power and records:
            records.append(_PowerLoss(setup.random.getrandbits(32)))
            self._save(records[-1])
        changes: list[Change] = []
        for record in records:
            if isinstance(record, _PowerLoss):
                changes = _surviving(changes, Random(record.seed))
            else:
                changes.append(record)
        for change in changes:
            self._apply(change)

    def create(self, path: str) -> int:
        """Create an empty file, and return its inode."""
        inode = self._earlier_saves + self.saves + 1
        self.change(Link({path: inode}))
        return inode

    def change(self, change: Change) -> None:
        self._apply(change)
        self._save(change)

    def sync(self, inode: int) -> None:
        """Wait until a file is durable."""
        self._save(_Sync(inode))
        saves = self.saves
        self.syncing += 1
        try:
            self._scheduler.wait(lambda: self.saved >= saves)
        finally:
            self.syncing -= 1

    def _save(self, record: Change | _PowerLoss) -> None:
        self.saves += 1
        self._emit(Save((msgspec.msgpack.encode(record),)))

    def _apply(self, change: Change) -> None:
        match change:
            case Link(inodes):
                self.inodes.update(inodes)
            case Write(inode, at, data):
                self._padded(inode, at)[at : at + len(data)] = data
            case Resize(inode, size):
                del self._padded(inode, size)[size:]

    def _padded(self, inode: int, size: int) -> bytearray:
        content = self.contents[inode]
        content += bytes(max(0, size - len(content)))
        return content


def _surviving(changes: list[Change], random: Random) -> list[Change]:
    """Return the changes that are left after a power loss."""
    kept: list[Change] = []
    unsynced: defaultdict[int, list[Change]] = defaultdict(list)
    for change in changes:
        if isinstance(change, _Sync):
            for inode in list(unsynced) if change.inode == EVERY_FILE else (FOLDER, change.inode):
                kept += unsynced.pop(inode, ())
        else:
            unsynced[FOLDER if isinstance(change, Link) else change.inode].append(change)
    for pending in unsynced.values():
        if random.getrandbits(1):
            *whole, last = pending[: random.randint(1, len(pending))]
            if isinstance(last, Write):
                borders = range(SECTOR - last.at % SECTOR, len(last.data), SECTOR)
                size = random.choice([*borders, len(last.data)])
                last = Write(last.inode, last.at, last.data[:size])
            kept += [*whole, last]
    return [*kept, _Sync(EVERY_FILE)]
