"""Creates Raft snapshots, stores them on disk, and splits them into chunks for followers.

    snap/0000000000010000   header {index, term, membership, chunks, checksum} · chunk · chunk …

The state machine defines the data of a snapshot; here it is a sequence of bytes, split into chunks.

Invariants:
    I1. A file is written by one atomic write, so a crash leaves all of it or nothing. An incomplete
        file is damaged, and refused.
    I2. The encryption of a record covers the snapshot's index and the record's position, so moved
        records are detected.

Source: swarmkit manager/state/raft/storage.go; api Snapshot.

A swarm's state is serialized in `manager/replica.py`, and the log is stored by `wal.py`.
`raft/leader.py` decides when to send a snapshot.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from struct import Struct
from zlib import crc32

import msgspec

from simswarm.swarm.base.effects import Outbox, TimerKey, Token, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import recover
from simswarm.swarm.base.trace.consensus import SnapshotStored
from simswarm.swarm.base.values import Value
from simswarm.swarm.pki.encryption import Encrypter
from simswarm.swarm.raft import Index, InstallSnapshot, Membership, RaftID, RawNode, Snapshot, Term
from simswarm.swarm.raftmember.group import CHUNK_BYTES, Capture
from simswarm.swarm.raftmember.keys import SNAPSHOT_DIRECTORY, DataKeyManager, NoEncryption
from simswarm.swarm.raftmember.wal import WriteAheadLog
from simswarm.swarm.wire.codec import DECODE_ERRORS
from simswarm.swarm.wire.consensus import SnapshotChunk

FORMAT = 1
_context = Struct("<4sQQ").pack


class SnapshotHeader(Value, frozen=True, tag="snapshot"):
    """The header of a snapshot's file: its first record."""

    format: int
    index: Index
    term: Term
    membership: Membership
    chunks: int
    checksum: int
    """CRC-32 of the data."""


_encode_head = msgspec.msgpack.Encoder().encode
_decode_head = msgspec.msgpack.Decoder(SnapshotHeader).decode


def snapshot_file_name(index: Index) -> str:
    """Return the name of a snapshot's file."""
    return f"{SNAPSHOT_DIRECTORY}{index:016d}"


def is_snapshot(file: str) -> bool:
    """Return True if the file is a snapshot."""
    return file.startswith(SNAPSHOT_DIRECTORY)


def split_snapshot_data(data: bytes, size: int = CHUNK_BYTES) -> tuple[bytes, ...]:
    """Split data into chunks of at most `size` bytes."""
    return tuple(data[at : at + size] for at in range(0, len(data), size))


def encode_snapshot_records(snapshot: Snapshot, encrypter: Encrypter) -> tuple[bytes, ...]:
    """Encode and encrypt a snapshot as file records, which must be written atomically."""
    chunks = split_snapshot_data(snapshot.data)
    head = SnapshotHeader(
        FORMAT,
        snapshot.index,
        snapshot.term,
        snapshot.membership,
        len(chunks),
        crc32(snapshot.data),
    )
    payloads = (_encode_head(head), *chunks)
    return tuple(
        encrypter.encrypt(payload, _context(b"snap", snapshot.index, at))
        for at, payload in enumerate(payloads)
    )


def read_snapshot(
    disk: Mapping[str, bytes], encrypter: Encrypter
) -> tuple[Snapshot | None, tuple[str, ...]]:
    """Read the newest snapshot from disk; also return the file names of older snapshots.

    Raises:
        StorageCorrupt: It is damaged, encrypted with another key, or not a snapshot.
    """
    names = sorted(file for file in disk if file.startswith(SNAPSHOT_DIRECTORY))
    if not names:
        return None, ()
    newest = names[-1]
    recovered = recover(disk[newest], newest)
    if recovered.torn_bytes or not recovered.records:
        raise StorageCorrupt("the snapshot is incomplete", newest)
    return _decode_snapshot_file(newest, recovered.records, encrypter), tuple(names[:-1])


def _decode_snapshot_file(name: str, records: Sequence[bytes], encrypter: Encrypter) -> Snapshot:
    digits = name.removeprefix(SNAPSHOT_DIRECTORY)
    if len(digits) != 16 or not (digits.isascii() and digits.isdigit()):
        raise StorageCorrupt("not a snapshot", name)
    index = int(digits)
    try:
        payloads = [
            encrypter.decrypt(record, _context(b"snap", index, at))
            for at, record in enumerate(records)
        ]
        head = _decode_head(payloads[0])
    except StorageCorrupt as error:
        raise StorageCorrupt(error.message, name) from None
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"not a snapshot's header: {error}", name) from None
    data = b"".join(payloads[1:])
    if head.format != FORMAT:
        raise StorageCorrupt(f"unknown format version {head.format}", name)
    if head.index != index:
        raise StorageCorrupt(f"the file contains the snapshot at index {head.index}", name)
    if (head.chunks, head.checksum) != (len(payloads) - 1, crc32(data)):
        raise StorageCorrupt("the snapshot is incomplete", name)
    return Snapshot(index, head.term, head.membership, data)


class SnapshotReceiver:
    """Assembles the snapshots that leaders send in chunks, on a separate stream.

        InstallSnapshot ──split_snapshot──> chunk, chunk … ──> SnapshotReceiver ──> InstallSnapshot

    Invariants:
        I1. A snapshot is received unchanged or not at all, although chunks may be lost, duplicated
            and reordered.
        I2. At most one snapshot of each sender is incomplete: the newest.

    Source: swarmkit manager/state/raft/transport/peer.go (sendProcessMessage streams large ones).
    """

    def __init__(self) -> None:
        self._by_source: dict[RaftID, IncomingSnapshot] = {}

    def add_chunk(self, chunk: SnapshotChunk) -> IncomingSnapshot | None:
        """Add a chunk; return the snapshot if this chunk completes it."""
        incoming = self._by_source.get(chunk.source)
        if incoming is None or _get_transfer_key(chunk) != _get_transfer_key(incoming.first):
            if incoming is not None:
                newest = incoming.first.term, incoming.first.index
                if (chunk.term, chunk.index) < newest:
                    return None
            incoming = self._by_source[chunk.source] = IncomingSnapshot(chunk)
        if chunk.offset not in incoming.chunks:
            incoming.chunks[chunk.offset] = chunk.data
            incoming.missing -= len(chunk.data)
        if incoming.missing > 0:
            return None
        del self._by_source[chunk.source]
        return incoming


def split_snapshot(message: InstallSnapshot, size: int = CHUNK_BYTES) -> list[SnapshotChunk]:
    """Split an `InstallSnapshot` message into chunks with at most `size` bytes of data."""
    index, term, membership, data = msgspec.structs.astuple(message.snapshot)
    sender = message.term, message.source, message.target
    common_fields = *sender, index, term, membership, len(data), crc32(data)
    offsets = range(0, len(data), size) or (0,)
    return [
        SnapshotChunk(*common_fields, offset, data[offset : offset + size]) for offset in offsets
    ]


class IncomingSnapshot:
    """The chunks of one snapshot that have arrived, in any order."""

    def __init__(self, first: SnapshotChunk) -> None:
        self.first = first
        self.chunks: dict[int, bytes] = {}
        self.missing = first.size
        """Number of bytes that have not arrived."""

    def message(self) -> InstallSnapshot | None:
        """Return the reassembled message, or None if the data has the wrong size or checksum."""
        first = self.first
        data = b"".join(self.chunks[at] for at in sorted(self.chunks))
        if len(data) != first.size or crc32(data) != first.checksum:
            return None
        snapshot = Snapshot(first.index, first.index_term, first.membership, data)
        return InstallSnapshot(first.term, first.source, first.target, snapshot)


def _get_transfer_key(chunk: SnapshotChunk) -> tuple[Term, RaftID, Index, Term, int, int]:
    return (chunk.term, chunk.source, chunk.index, chunk.index_term, chunk.size, chunk.checksum)


SNAPSHOTS_OWNER = "raft/snapshots"
SLICE = "snapshot"
"""Name of the timer that encodes the next slice."""
_NEVER = 1 << 62


class _SnapshotOrigin(Enum):
    """The reason for writing a snapshot file. The values appear in trace records."""

    OWN = "made"
    LEADER = "installed"
    REENCRYPTED = "re-encrypted"


class _SnapshotWrite(Value, frozen=True):
    """A snapshot's file that is being written."""

    snapshot: Snapshot
    origin: _SnapshotOrigin
    key: bytes


@dataclass(slots=True, eq=False, repr=False)
class _SnapshotInProgress:
    """A local snapshot that is still being serialized, or is waiting for log writes."""

    capture: Capture
    index: Index
    term: Term
    membership: Membership
    barrier: Token
    """The write to the log that must be durable before the snapshot is written."""
    data: bytes | None = None


class Snapshotter:
    """Decides when to make a snapshot, and writes it to the disk.

        entry applied ──interval──> capture ──slice, slice …──> encoded ──log durable up to there──┐
                                                                                                   v
        leader's snapshot, received and loaded ────────────────────────────────────> snap/… written
                                                                                                   │
        send it to followers · delete old entries, segments and snapshots <────────── durable ─────┘

    A member writes its own snapshot after all entries up to its index are durable in the log. A
    leader's snapshot replaces the log: later entries are held back until it is durable
    (`WriteAheadLog.defer_writes`), and then start a new log.

    Invariants:
        I1. Entries, segments and older snapshots are deleted only once a newer snapshot is durable.
        I2. A capture is taken right after the entry at its index is applied. A small one is encoded
            in the same step, a large one in slices, by timer.
        I3. A member makes at most one snapshot at a time; a leader's snapshot cancels it.
        I4. Older snapshots that the swarm's settings keep are deleted when their key is rotated,
            and at a restart.

    Source: swarmkit manager/state/raft/storage.go (triggerSnapshot), transport/peer.go (chunks).
    """

    def __init__(
        self,
        disk: Mapping[str, bytes],
        keys: DataKeyManager | NoEncryption,
        out: Outbox,
        timer: TimerKey,
        interval: int,
        keep: int,
    ) -> None:
        """Read the newest snapshot from the disk.

        Args:
            disk: The contents of the node's files, by name.
            keys: The keys that encrypt and decrypt snapshots.
            out: The outbox for disk writes and timers.
            timer: The key of the timer that starts the encoding of the next slice.
            interval: Number of entries between two snapshots; 0 for no snapshots.
            keep: Number of entries before a snapshot that stay in the log.

        Raises:
            StorageCorrupt: The snapshot is damaged, encrypted with another key, or not a snapshot.
        """
        self._out = out
        self._keys = keys
        self._timer = timer
        self._interval = interval
        self._keep = keep
        self._older = 0
        """Number of older snapshots to keep."""
        self._raw: RawNode
        self._wal: WriteAheadLog
        self.in_progress: _SnapshotInProgress | None = None
        """This member's snapshot that is being encoded, or waits for the log's writes."""
        self._writing: dict[Token, _SnapshotWrite] = {}
        self._files: dict[Index, str] = {}
        """The files of durable snapshots."""
        self._file_key = b""
        """The key that encrypts the newest file; empty if it was written before this boot."""
        self._awaited: Index = 0
        """Index of the newest snapshot from a leader."""
        self.installed: Snapshot | None = None
        """A leader's snapshot that is durable, so that the log can restart after it."""
        self.recovered, older = read_snapshot(disk, keys.encrypter)
        self.due = self._next_snapshot_index(0)
        """The index at which to make the next snapshot."""
        if self.recovered is not None:
            index = self.recovered.index
            self._files[index] = snapshot_file_name(index)
            self.due = self._next_snapshot_index(index)
        self._remove_files(older)

    def attach(self, raw: RawNode, wal: WriteAheadLog) -> None:
        """Connect the Raft node and the write-ahead log, which are created after this object."""
        self._raw = raw
        self._wal = wal
        if self.recovered is not None:
            raw.compact(self.recovered.index - self._keep)

    def update_settings(self, interval: int, keep: int, older: int) -> None:
        """Update the snapshot settings.

        Args:
            interval: The number of log entries between two snapshots.
            keep: The number of log entries to keep for slow followers.
            older: The number of older snapshots to keep.
        """
        if interval != self._interval:
            self._interval = interval
            self.due = self._next_snapshot_index(max(self._files, default=0))
        self._keep = keep
        self._older = older

    # ── own snapshots ────────────────────────────────────────────────────────────────────────

    def begin(self, index: Index, term: Term, membership: Membership, capture: Capture) -> None:
        """Start a snapshot of the state after the entry that was just applied."""
        assert self.in_progress is None
        self.due = self._next_snapshot_index(index)
        barrier = self._wal.barrier
        self.in_progress = _SnapshotInProgress(capture, index, term, membership, barrier)
        self.encode()

    @property
    def is_busy(self) -> bool:
        """True if a snapshot is being created or installed, so that no other can be started."""
        return self.in_progress is not None or bool(self._writing) or self._wal.is_deferring

    def encode(self) -> None:
        """Serialize the next part of the snapshot, and schedule the following part."""
        in_progress = self.in_progress
        if in_progress is None or in_progress.data is not None:
            return
        try:
            next(in_progress.capture)
            self._out.set_timer(self._timer, 0)
        except StopIteration as encoded:
            in_progress.data = encoded.value

    def write_if_ready(self) -> None:
        """Write the encoded snapshot if the log is durable up to its index."""
        in_progress = self.in_progress
        if (
            in_progress is None
            or in_progress.data is None
            or self._wal.is_pending(in_progress.barrier)
        ):
            return
        self.in_progress = None
        snapshot = Snapshot(
            in_progress.index, in_progress.term, in_progress.membership, in_progress.data
        )
        self._write_snapshot(snapshot, _SnapshotOrigin.OWN)

    # ── snapshots from a leader ──────────────────────────────────────────────────────────────

    def install(self, snapshot: Snapshot) -> None:
        """Persist a snapshot received from the leader, replacing the log and older snapshots."""
        self.in_progress = None
        self.installed = None
        self._awaited = snapshot.index
        self.due = self._next_snapshot_index(snapshot.index)
        self._wal.defer_writes(snapshot)
        self._write_snapshot(snapshot, _SnapshotOrigin.LEADER)

    # ── the disk ─────────────────────────────────────────────────────────────────────────────

    def on_write_completed(self, token: Token) -> None:
        """Handle a completed snapshot write by deleting obsolete files and log entries."""
        writing = self._writing.pop(token, None)
        if writing is None:
            return
        snapshot = writing.snapshot
        index = snapshot.index
        self._files[index] = snapshot_file_name(index)
        if index == max(self._files):
            self._file_key = writing.key
            self._on_newest_snapshot_durable(snapshot, writing.origin)
        older = sorted(at for at in self._files if at < max(self._files))
        kept = self._older if writing.origin is _SnapshotOrigin.OWN else 0
        self._remove_files([self._files.pop(at) for at in older[: max(0, len(older) - kept)]])

    def _on_newest_snapshot_durable(self, snapshot: Snapshot, origin: _SnapshotOrigin) -> None:
        if origin is _SnapshotOrigin.REENCRYPTED:
            return
        if origin is _SnapshotOrigin.LEADER and snapshot.index == self._awaited:
            self.installed = snapshot
        self._raw.keep_snapshot(snapshot)
        self._raw.compact(snapshot.index - self._keep)
        if origin is _SnapshotOrigin.OWN:
            self._remove_files(self._wal.drop_segments_before(snapshot.index - self._keep + 1))
        self._out.observe(
            SnapshotStored(
                index=snapshot.index,
                term=snapshot.term,
                action=origin.value,
                bytes=len(snapshot.data),
            )
        )

    @property
    def is_reencrypted(self) -> bool:
        """True if the newest snapshot uses the newest key, and no write is in progress."""
        return not self._writing and (not self._files or self._file_key == self._keys.newest)

    def reencrypt(self) -> None:
        """Write the newest snapshot again with the newest key, unless a write is in progress."""
        snapshot = self._raw.raft.snapshot
        if not self._writing and snapshot is not None:
            self._write_snapshot(snapshot, _SnapshotOrigin.REENCRYPTED)

    def _write_snapshot(self, snapshot: Snapshot, origin: _SnapshotOrigin) -> None:
        records = encode_snapshot_records(snapshot, self._keys.encrypter)
        file = snapshot_file_name(snapshot.index)
        token = self._out.write(file, WriteMode.REPLACE, records, SNAPSHOTS_OWNER)
        self._writing[token] = _SnapshotWrite(snapshot, origin, self._keys.newest)

    def _remove_files(self, files: Iterable[str]) -> None:
        """Delete obsolete files. The deletion may be lost in a crash."""
        for file in files:
            self._out.write(file, WriteMode.REMOVE, ())

    def _next_snapshot_index(self, index: Index) -> Index:
        return index + self._interval if self._interval else _NEVER
