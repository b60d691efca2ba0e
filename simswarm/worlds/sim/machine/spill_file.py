"""Spill large records of simulated disks to a temporary file to save memory.

Managers write every change, but read their log only when they restart. With 100,000 tasks that is
gigabytes, in records of some hundred changes each. Small swarms write no such records.

Invariant:
    I1. A stored record reads back unchanged for the lifetime of the disk; space is never reused.

The simulated files that use this storage are implemented in `files.py`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from tempfile import TemporaryFile
from typing import IO, NamedTuple
from weakref import finalize

LARGE = 1 << 14
"""Records of at least this many bytes are spilled."""


class _FileExtent(NamedTuple):
    begin: int
    size: int


class SpillFile:
    """The temporary file of one disk; created for the first large record."""

    __slots__ = ("__weakref__", "_end", "_file")

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._end = 0

    def store(self, record: bytes) -> bytes | _FileExtent:
        """Store a record and return its location, or the record itself if it is small.

        Also returns the record itself if the temporary file can't be written.
        """
        if len(record) < LARGE:
            return record
        try:
            if self._file is None:
                self._file = _create_temporary_file()
                # not __del__: in a cycle of garbage the file may be finalized first, and warn
                finalize(self, self._file.close)
            self._file.seek(self._end)
            if self._file.write(record) != len(record):
                return record
        except OSError:
            return record
        place = _FileExtent(self._end, len(record))
        self._end += len(record)
        return place

    def read(self, place: _FileExtent) -> bytes:
        """Return the record stored at this location."""
        assert self._file is not None
        self._file.seek(place.begin)
        return self._file.read(place.size)


def _create_temporary_file() -> IO[bytes]:
    return TemporaryFile(prefix="simswarm-", buffering=0)


class Records:
    """The records of one file, in order."""

    __slots__ = ("_records", "_spill_file")

    def __init__(self, spill_file: SpillFile, records: Iterable[bytes] = ()) -> None:
        self._spill_file = spill_file
        self._records = [spill_file.store(record) for record in records]

    def __len__(self) -> int:
        return len(self._records)

    def __iter__(self) -> Iterator[bytes]:
        read = self._spill_file.read
        return (
            read(record) if isinstance(record, _FileExtent) else record for record in self._records
        )

    def __getitem__(self, number: int) -> bytes:
        record = self._records[number]
        return self._spill_file.read(record) if isinstance(record, _FileExtent) else record

    def add(self, records: Iterable[bytes]) -> None:
        for record in records:
            self._records.append(self._spill_file.store(record))

    def copy(self) -> Records:
        """Return a copy that isn't affected by later additions."""
        copied = Records(self._spill_file)
        copied._records = self._records.copy()
        return copied
