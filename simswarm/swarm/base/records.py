"""The on-disk format of a node's files: a sequence of checksummed records.

A file is a header byte (format version) and records, each
`length (4 bytes, little-endian) · CRC-32 of length and payload (4 bytes) · payload`.

A crash can leave a *torn tail*: the file ends inside a record, its last record has a wrong
checksum, or it ends in zeros (space that was allocated and never written). The tail is cut off,
because it was never reported as durable. Damage before a valid record is corruption: the file is
refused and never repaired.

Invariants:
    I1. recover(frame_file(records)) == records, and truncating the file only loses records at its
        end.
    I2. A single damaged byte never changes a record unnoticed, and never hides later records.

Callers define the content of the records. Encryption is implemented in `pki/`.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping
from typing import TypeVar
from zlib import crc32

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.values import Value

T = TypeVar("T")

FORMAT_VERSION = 1
HEADER = bytes([FORMAT_VERSION])
_LENGTH = struct.Struct("<I")
_FRAME = struct.Struct("<II")


class RecoveredRecords(Value, frozen=True):
    """The result of reading a file: its intact records, and the size of any torn final write."""

    records: tuple[bytes, ...]
    torn_bytes: int


def frame(payload: bytes) -> bytes:
    """Add the length and checksum to a payload, to form an on-disk record."""
    length = _LENGTH.pack(len(payload))
    return length + _LENGTH.pack(crc32(payload, crc32(length))) + payload


def frame_file(payloads: tuple[bytes, ...]) -> bytes:
    """Serialize payloads as the content of a file of checksummed records."""
    return b"".join([HEADER, *map(frame, payloads)])


def recover(contents: bytes, name: str) -> RecoveredRecords:
    """Read a file's bytes back into records.

    Raises:
        StorageCorrupt: An unknown format version, or damage that is not at the end of the file.
    """
    if not contents:
        return RecoveredRecords((), 0)
    if contents[0] != FORMAT_VERSION:
        raise StorageCorrupt(f"unknown format version {contents[0]}", name)
    records: list[bytes] = []
    position = len(HEADER)
    end = len(contents)
    while position < end:
        payload = _read_payload_at(contents, position)
        if payload is None:
            break
        records.append(payload)
        position += _FRAME.size + len(payload)
    if position < end and _has_valid_record_after(contents, position):
        raise StorageCorrupt(f"record {len(records) + 1} is damaged", name)
    return RecoveredRecords(tuple(records), end - position)


def read_last_record(
    disk: Mapping[str, bytes], name: str, decode: Callable[[bytes], T]
) -> T | None:
    """Decode the last record of a file. Return None if the file has no records.

    Raises:
        StorageCorrupt: The file is corrupt, or the record can't be decoded.
    """
    records = recover(disk.get(name, b""), name).records
    try:
        return decode(records[-1]) if records else None
    except ValueError as error:
        raise StorageCorrupt(f"unknown content: {error}", name) from None


def _read_payload_at(contents: bytes, position: int) -> bytes | None:
    """Return the payload of the record at this position, or None if there is no valid one."""
    start = position + _FRAME.size
    if start > len(contents):
        return None
    length, checksum = _FRAME.unpack_from(contents, position)
    if start + length > len(contents):
        return None
    payload = contents[start : start + length]
    if crc32(payload, crc32(contents[position : position + _LENGTH.size])) != checksum:
        return None
    return payload


def _has_valid_record_after(contents: bytes, damaged: int) -> bool:
    """Return True if there is a valid record after a damaged one.

    If the damaged record's length is wrong, the next record can begin at any byte, so all are
    tried. Random bytes pass as a record with a probability of one in four billion.
    """
    return any(
        _read_payload_at(contents, position) is not None
        for position in range(damaged + 1, len(contents) - _FRAME.size + 1)
    )
