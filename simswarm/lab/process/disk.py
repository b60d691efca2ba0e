"""Simulates a member's disk as a log of file system changes that is replayed at every boot.

Invariants:
    I1. Each system call is one `Save`, so a crash can fall between any two.
    I2. A kill keeps all changes; those that weren't synced can still be lost later.
    I3. A power loss keeps each file up to its last `fsync`. Of its later changes it keeps none, or
        the first few; the last of those may end at a sector boundary.
    I4. Directory changes (create, rename, remove) become durable in order, at the next
        `fsync` of any file or directory, as with the journal of ext4.

Paths and open files are implemented in `files.py`.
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
REMOVED = 0
# Sentinel values that are used in place of an inode number.
DIRECTORY = -1
EVERY_FILE = -2


class Link(Value, frozen=True, tag=1):
    """A file system log record that atomically changes which inodes some paths refer to."""

    inodes: dict[str, int]


class Write(Value, frozen=True, tag=2):
    """A write of bytes at an offset in a file."""

    inode: int
    at: int
    data: bytes


class Resize(Value, frozen=True, tag=3):
    """A change of a file's size, which truncates it or pads it with zeros."""

    inode: int
    size: int


class _Sync(Value, frozen=True, tag=4):
    inode: int


class _PowerLoss(Value, frozen=True, tag=5):
    seed: int


Change: TypeAlias = Link | Write | Resize | _Sync
_records: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Change | _PowerLoss)


class Disk:
    """The state of a member's file system, rebuilt from its saved records at boot."""

    def __init__(
        self, setup: Setup, scheduler: Scheduler, emit: Callable[[Save], None], *, lost_power: bool
    ) -> None:
        self.inodes: dict[str, int] = {}
        self.contents: defaultdict[int, bytearray] = defaultdict(bytearray)
        self.saves = self.saved = 0
        """The number of saves issued since boot, and the number that are confirmed as durable."""
        self.syncing = 0
        """The number of threads that wait in `fsync`."""
        self._scheduler = scheduler
        self._emit = emit
        self._earlier_saves = len(setup.log)
        records = [_records.decode(record) for record in setup.log]
        if lost_power and records:
            records.append(_PowerLoss(setup.random.getrandbits(32)))
            self._save_record(records[-1])
        changes: list[Change] = []
        for record in records:
            if isinstance(record, _PowerLoss):
                changes = _apply_power_loss(changes, Random(record.seed))
            else:
                changes.append(record)
        for change in changes:
            self._apply_change(change)

    def create(self, path: str) -> int:
        """Create an empty file, and return its inode."""
        inode = self._earlier_saves + self.saves + 1
        self.change(Link({path: inode}))
        return inode

    def change(self, change: Change) -> None:
        self._apply_change(change)
        self._save_record(change)

    def sync(self, inode: int) -> None:
        """Block until the file's changes are durable on the simulated disk, like `fsync`."""
        self._save_record(_Sync(inode))
        saves = self.saves
        self.syncing += 1
        try:
            self._scheduler.wait(lambda: self.saved >= saves)
        finally:
            self.syncing -= 1

    def _save_record(self, record: Change | _PowerLoss) -> None:
        self.saves += 1
        self._emit(Save((msgspec.msgpack.encode(record),)))

    def _apply_change(self, change: Change) -> None:
        match change:
            case Link(inodes):
                self.inodes.update(inodes)
            case Write(inode, at, data):
                self._pad_file(inode, at)[at : at + len(data)] = data
            case Resize(inode, size):
                del self._pad_file(inode, size)[size:]

    def _pad_file(self, inode: int, size: int) -> bytearray:
        content = self.contents[inode]
        content += bytes(max(0, size - len(content)))
        return content


def _apply_power_loss(changes: list[Change], random: Random) -> list[Change]:
    """Return the changes that survive a power loss, choosing at random among unsynced changes."""
    kept: list[Change] = []
    unsynced: defaultdict[int, list[Change]] = defaultdict(list)
    for change in changes:
        if isinstance(change, _Sync):
            for inode in (
                list(unsynced) if change.inode == EVERY_FILE else (DIRECTORY, change.inode)
            ):
                kept += unsynced.pop(inode, ())
        else:
            unsynced[DIRECTORY if isinstance(change, Link) else change.inode].append(change)
    for pending in unsynced.values():
        if random.getrandbits(1):
            *complete, last = pending[: random.randint(1, len(pending))]
            if isinstance(last, Write):
                boundaries = range(SECTOR - last.at % SECTOR, len(last.data), SECTOR)
                size = random.choice([*boundaries, len(last.data)])
                last = Write(last.inode, last.at, last.data[:size])
            kept += [*complete, last]
    return [*kept, _Sync(EVERY_FILE)]
