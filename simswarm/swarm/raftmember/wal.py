"""The write-ahead log: makes Raft's entries and hard state durable, in batches.

    wal/0000000000000001   header · batch · batch · batch …     full: never written again
    wal/0000000000000002   header · batch …                     the last one: it grows

    append(entries, hard state) ──> one record, encrypted ──> one Write to the last segment
                                                  └─ full, and no write in progress: new segment
    defer_writes ──> append … (deferred) ──> restart ──> a segment: the log begins after a snapshot

A record is a *batch*: entries, then perhaps a hard state, encrypted as one MessagePack array.

A segment's *header* repeats the state before it: the hard state, the next index and a checksum of
all records so far (`chain`), so that a missing segment is noticed. When the log is read, an entry
at an index that is already taken replaces all entries from there on, and the last hard state
counts. A segment whose header has `starts` begins the log: older segments are not needed.

Invariants:
    I1. Writes finish in the order in which they were started. `barrier` is the last unfinished one:
        a message sent with `after=barrier` waits until all of them are durable. This requires that
        all writes in progress are to one file, so a full segment keeps growing while there are any.
    I2. A segment is started only when the one before it is durable to its end, and its header is
        written atomically with its first batch. So a crash can only tear the end of the last
        segment. Any other missing, torn or changed record is damage, which is refused and never
        repaired.
    I3. A torn tail is removed from the disk before anything is appended after it.
    I4. Between `defer_writes` and `restart`, no batch is written. Entries after a leader's snapshot
        are written in one write once the snapshot is durable.
    I5. The encryption of a record covers its segment's number and its position, so moved records
        are detected.
    I6. `read` returns what was written, in this order, up to some point in time: everything that
        was durable, and perhaps more.

Source: etcd server/storage/wal; swarmkit manager/state/raft/storage.go.

Record framing and torn-tail recovery are in `base/records.py`, ciphers in `pki/`, and key
management in `keys.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
from copy import copy
from struct import Struct
from typing import TypeAlias
from zlib import crc32

import msgspec

from simswarm.swarm.base.effects import Outbox, Token, Write, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import recover
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.defaults import WAL_SEGMENT_BYTES
from simswarm.swarm.pki.encryption import PLAIN, Encrypter
from simswarm.swarm.raft import Entry, HardState, Index, Snapshot, Term
from simswarm.swarm.raftmember.keys import LOG_DIRECTORY
from simswarm.swarm.wire import codec

FORMAT = 1
SegmentNumber: TypeAlias = int
_LENGTH = Struct(">I").pack
record_context = Struct("<QQ").pack
"""Encode a record's segment and its position there (0 is the header), for its encryption."""


class SegmentHeader(Value, frozen=True, tag="segment"):
    """The header of a segment: its first record."""

    format: int
    number: SegmentNumber
    starts: bool
    """True if the log begins with this segment, so that older ones are not needed."""
    next_index: Index
    """Index of the next entry."""
    chain: int
    """CRC-32 of all batches before this segment, from the start of the log."""
    hard_state: HardState | None


_decode_head = msgspec.msgpack.Decoder(SegmentHeader).decode


_decode_batch = msgspec.msgpack.Decoder(tuple[msgspec.Raw, ...]).decode


def encode_batch(payloads: Sequence[bytes]) -> bytes:
    """Join encoded records into one MessagePack array."""
    count = len(payloads)
    head = (0x90 | count).to_bytes() if count < 16 else b"\xdd" + _LENGTH(count)
    return head + b"".join(payloads)


class StoredLog(Value, frozen=True):
    """The log as read from the disk at boot."""

    hard_state: HardState | None = None
    entries: tuple[Entry, ...] = ()
    payloads: tuple[bytes, ...] = ()
    """All decrypted records, without segment headers."""
    segments: tuple[SegmentHeader, ...] = ()
    """The headers of the log's segments, oldest first."""
    next_index: Index = 1
    chain: int = 0
    last: tuple[bytes, ...] = ()
    """The encrypted records of the last segment."""
    torn_bytes: int = 0
    """Number of bytes of an incomplete record at the end of the last segment."""
    obsolete: tuple[str, ...] = ()
    """Segments that are not needed any more."""


EMPTY = StoredLog()


def segment_file_name(number: SegmentNumber) -> str:
    """Return the name of a segment's file."""
    return f"{LOG_DIRECTORY}{number:016d}"


def is_segment_file(file: str) -> bool:
    """Return True if the file is a segment of the log."""
    return file.startswith(LOG_DIRECTORY)


class _Segment(Value, frozen=True):
    """A segment whose header was decoded, with its encrypted records."""

    head: SegmentHeader
    records: tuple[bytes, ...]
    torn_bytes: int


def read(disk: Mapping[str, bytes], encrypter: Encrypter = PLAIN, covered: Index = 0) -> StoredLog:
    """Read the write-ahead log from a node's disk.

    `covered` is the index of the last entry that the newest snapshot includes.

    Raises:
        StorageCorrupt: The log is damaged in a way that no crash explains, encrypted with another
            key, or not a log.
    """
    numbers = sorted(_parse_segment_number(file) for file in disk if is_segment_file(file))
    if not numbers:
        return EMPTY
    needed: list[_Segment] = []
    for number in reversed(numbers):
        if needed and number != needed[-1].head.number - 1:
            break
        needed.append(_open_segment(disk, number, encrypter, last=not needed))
        if needed[-1].head.starts:
            break
    needed.reverse()
    head = needed[0].head
    if head.next_index > covered + 1:
        if head.starts:
            raise StorageCorrupt(
                f"the log begins at {head.next_index}, but there is no snapshot up to there"
            )
        raise StorageCorrupt("the segment is missing", segment_file_name(head.number - 1))
    reader = _LogReader(head)
    for segment in needed:
        reader.read_segment(segment, encrypter)
    obsolete = tuple(segment_file_name(number) for number in numbers if number < head.number)
    return reader.build_stored_log(needed, obsolete)


def _parse_segment_number(file: str) -> SegmentNumber:
    digits = file.removeprefix(LOG_DIRECTORY)
    if len(digits) != 16 or not (digits.isascii() and digits.isdigit()) or int(digits) == 0:
        raise StorageCorrupt("not a segment of the log", file)
    return int(digits)


def _open_segment(
    disk: Mapping[str, bytes], number: SegmentNumber, encrypter: Encrypter, *, last: bool
) -> _Segment:
    name = segment_file_name(number)
    recovered = recover(disk[name], name)
    if not recovered.records:
        raise StorageCorrupt("the segment has no header", name)
    if recovered.torn_bytes and not last:
        raise StorageCorrupt("the segment's end is damaged", name)
    try:
        head = _decode_head(_decrypt_segment_record(recovered.records[0], number, 0, encrypter))
    except (msgspec.DecodeError, ValueError) as error:
        raise StorageCorrupt(f"not a segment's header: {error}", name) from None
    if head.format != FORMAT:
        raise StorageCorrupt(f"unknown format version {head.format}", name)
    if head.number != number:
        raise StorageCorrupt(f"the file contains segment {head.number}", name)
    return _Segment(head, recovered.records, recovered.torn_bytes)


def _decrypt_segment_record(
    record: bytes, number: SegmentNumber, position: int, encrypter: Encrypter
) -> bytes:
    try:
        return encrypter.decrypt(record, record_context(number, position))
    except StorageCorrupt as error:
        where = f"{segment_file_name(number)}, record {position + 1}"
        raise StorageCorrupt(error.message, where) from None


class _LogReader:
    """Combines the records of all segments into one log, and checks them."""

    def __init__(self, head: SegmentHeader) -> None:
        self._first = head.next_index
        self._starts = head.starts
        self._chain = head.chain
        self._hard = head.hard_state
        self._entries: list[Entry] = []
        self._payloads: list[bytes] = []
        self._name = ""

    @property
    def _next_index(self) -> Index:
        return self._first + len(self._entries)

    def read_segment(self, segment: _Segment, encrypter: Encrypter) -> None:
        """Decrypt the next segment, verify its checksum chain, and add its records to the log."""
        head = segment.head
        self._name = segment_file_name(head.number)
        if (head.chain, head.next_index, head.hard_state) != (
            self._chain,
            self._next_index,
            self._hard,
        ):
            raise StorageCorrupt("records are missing before this segment", self._name)
        for at in range(1, len(segment.records)):
            batch = _decrypt_segment_record(segment.records[at], head.number, at, encrypter)
            self._chain = crc32(batch, self._chain)
            self._read_batch(batch)

    def _read_batch(self, batch: bytes) -> None:
        try:
            payloads = _decode_batch(batch)
        except (msgspec.DecodeError, ValueError) as error:
            raise StorageCorrupt(f"not a batch of records: {error}", self._name) from None
        self._payloads += map(bytes, payloads)
        for record in codec.decode_records(batch):
            if type(record) is Entry:
                self._add_entry(record)
            else:
                assert type(record) is HardState
                self._set_hard_state(record)

    def _add_entry(self, entry: Entry) -> None:
        index = entry.index
        next_index = self._first + len(self._entries)
        if index == next_index:
            self._entries.append(entry)
            return
        committed = self._hard.commit if self._hard is not None else 0
        lowest = self._first if self._starts else 1
        if not lowest <= index <= next_index:
            problem = f"entry {index} follows entry {next_index - 1}"
            raise StorageCorrupt(problem, self._name)
        if index <= committed:
            problem = f"entry {index} was committed, and written again"
            raise StorageCorrupt(problem, self._name)
        # The first remaining segment may replace entries of a deleted one.
        self._first = min(self._first, index)
        del self._entries[index - self._first :]
        self._entries.append(entry)

    def _set_hard_state(self, record: HardState) -> None:
        if self._hard is not None and record.term < self._hard.term:
            raise StorageCorrupt(f"the term falls to {record.term}", self._name)
        self._hard = record

    def build_stored_log(
        self, segments: list[_Segment], obsolete_files: tuple[str, ...]
    ) -> StoredLog:
        """Build the recovered log, after the last segment has been read."""
        last = segments[-1]
        return StoredLog(
            self._hard,
            tuple(self._entries),
            tuple(self._payloads),
            tuple(segment.head for segment in segments),
            self._next_index,
            self._chain,
            last.records,
            last.torn_bytes,
            obsolete_files,
        )


LOG_OWNER = "raft/log"
WAL = "wal"
"""The file name under which checkers see the log: one file of unencrypted records."""
_ENTRIES_PER_REWRITE_BATCH = 100
"""Entries per batch when the log is rewritten."""
_encode_head: Callable[[SegmentHeader], bytes] = msgspec.msgpack.Encoder().encode


EntryID: TypeAlias = tuple[Term, Index]
"""(term, index) of the last entry of a write, or of a snapshot."""


class Batch(Value, frozen=True):
    """A pending write to the log. `last` is its last entry, or None if it has no entries."""

    token: Token
    last: Entry | None
    payloads: tuple[bytes, ...] = ()
    """The batch's records before encryption."""
    obsolete: tuple[str, ...] = ()
    """The segments to delete once this batch is durable."""
    deferred: tuple[EntryID, ...] = ()
    """The (term, index) of each snapshot and deferred batch that this write makes durable."""
    restarts: bool = False
    """True if this write restarts the log after a snapshot."""


class _DeferredBatches:
    """The batches whose write is deferred until a leader's snapshot is durable."""

    def __init__(self, snapshot: Snapshot, before: _DeferredBatches | None) -> None:
        """Start deferring log writes until `snapshot` is durable.

        If writes were already deferred for an older snapshot (`before`), inherit their hard state
        and entry ids.
        """
        self.next_index = snapshot.index + 1
        self.payloads: list[bytes] = []
        self.hard: HardState | None = None
        self.last_entries: list[EntryID] = []
        if before is not None:
            self.hard = before.hard
            self.last_entries += before.last_entries
        if self.hard is not None:
            self.payloads.append(codec.encode_record(self.hard))
        self.last_entries.append((snapshot.term, snapshot.index))

    def add_batch(
        self, payloads: list[bytes], entries: Sequence[Entry], hard_state: HardState | None
    ) -> None:
        self.payloads += payloads
        if entries:
            last = entries[-1]
            self.next_index = last.index + 1
            self.last_entries.append((last.term, last.index))
        if hard_state is not None:
            self.hard = hard_state


class ClosingRecord(Value, frozen=True):
    """A record with the hard state, which is valid only at this position of this segment."""

    file: str
    position: int
    record: bytes


class WriteAheadLog:
    """Writes Raft entries and hard state to segment files, and tracks which writes are durable."""

    def __init__(
        self, out: Outbox, encrypter: Encrypter = PLAIN, limit: int = WAL_SEGMENT_BYTES
    ) -> None:
        """Start with an empty log. `limit` is the size in bytes at which a segment is full."""
        self._out = out
        self._encrypter = encrypter
        self._limit = limit
        self.pending_writes: deque[Batch] = deque()
        """The writes that aren't durable yet, oldest first."""
        self._heads: list[SegmentHeader] = []
        """Headers of the log's segments, oldest first."""
        self._segment_number = 0
        self._file = ""
        """The last segment's file. It has `_count` records, with `_size` bytes in all."""
        self._count = 0
        self._size = limit
        self._chain = 0
        self._next_index: Index = 1
        self._hard: HardState | None = None
        self.deferred: _DeferredBatches | None = None
        """The batches that are deferred while a snapshot is being written."""

    @property
    def is_deferring(self) -> bool:
        """True while new batches are deferred."""
        return self.deferred is not None

    @property
    def barrier(self) -> Token:
        """The token of the latest write that isn't durable yet, or 0 if all writes are durable."""
        return self.pending_writes[-1].token if self.pending_writes else 0

    @property
    def segments(self) -> tuple[str, ...]:
        """The names of the log's files, oldest first."""
        return tuple(segment_file_name(head.number) for head in self._heads)

    def is_pending(self, token: Token) -> bool:
        """Return True if this write or an earlier one isn't durable yet."""
        return bool(self.pending_writes) and self.pending_writes[0].token <= token

    def repair(self, stored: StoredLog) -> None:
        """Resume writing to the log that was recovered from disk.

        A torn tail is removed, because records appended after it could not be read again. Files
        that are not needed are deleted.
        """
        self._heads = list(stored.segments)
        self._chain = stored.chain
        self._next_index = stored.next_index
        self._hard = stored.hard_state
        if self._heads:
            self._segment_number = self._heads[-1].number
            self._file = segment_file_name(self._segment_number)
            self._count = len(stored.last)
            self._size = sum(map(len, stored.last))
        if stored.torn_bytes:
            token = self._out.write(self._file, WriteMode.REPLACE, stored.last, LOG_OWNER)
            self.pending_writes.append(Batch(token, None))
        self.remove(stored.obsolete)

    def append(self, entries: Sequence[Entry], hard_state: HardState | None) -> None:
        """Write entries and hard state as one batch; do nothing if there are neither."""
        if not entries and hard_state is None:
            return
        payloads = list(map(codec.encode_record, entries))
        if hard_state is not None:
            payloads.append(codec.encode_record(hard_state))
        if self.deferred is not None:
            self.deferred.add_batch(payloads, entries, hard_state)
            return
        mode = WriteMode.APPEND
        records = []
        if self._size >= self._limit and not self.pending_writes:
            mode = WriteMode.REPLACE
            records.append(self._start_new_segment(self._next_index, starts=not self._heads))
        if hard_state is not None:
            self._hard = hard_state
        last = None
        if entries:
            last = entries[-1]
            self._next_index = last.index + 1
        records.append(self._encrypt_batch(payloads))
        token = self._out.write(self._file, mode, tuple(records), LOG_OWNER)
        self.pending_writes.append(Batch(token, last, tuple(payloads)))

    def build_closing_record(self, hard_state: HardState) -> ClosingRecord | None:
        """Return the record that would store `hard_state` next, without changing the log.

        Return None while the segments lack committed entries, because a snapshot is installed.
        """
        if self.is_deferring:
            return None
        batch = encode_batch([codec.encode_record(hard_state)])
        context = record_context(self._segment_number, self._count)
        return ClosingRecord(self._file, self._count, copy(self._encrypter).encrypt(batch, context))

    def defer_writes(self, snapshot: Snapshot) -> None:
        """Buffer new writes until `restart` is called, while a snapshot is being installed."""
        self.deferred = _DeferredBatches(snapshot, self.deferred)

    def restart(self, snapshot: Snapshot) -> Token:
        """Start a new log after an installed snapshot, and write the deferred batches to it.

        The snapshot must be durable, and no write in progress.
        """
        deferred = self.deferred
        self.deferred = None
        obsolete = self.segments
        payloads: list[bytes] = []
        last_entries: tuple[EntryID, ...] = ()
        self._next_index = snapshot.index + 1
        records = [self._start_new_segment(self._next_index, starts=True)]
        if deferred is not None:
            payloads = deferred.payloads
            last_entries = tuple(deferred.last_entries)
            # Only now: the header has the state before the batch, which may span several terms.
            self._hard = deferred.hard or self._hard
            self._next_index = deferred.next_index
        if payloads:
            records.append(self._encrypt_batch(payloads))
        token = self._out.write(self._file, WriteMode.REPLACE, tuple(records), LOG_OWNER)
        plaintext = (codec.encode_log_start(snapshot.index, snapshot.term), *payloads)
        self.pending_writes.append(
            Batch(token, None, plaintext, obsolete, last_entries, restarts=True)
        )
        return token

    def drop_segments_before(self, index: Index) -> tuple[str, ...]:
        """Drop the segments that end before `index`, and return their file names for deletion.

        Not to be called during a restart or rewrite, which make segments obsolete themselves.
        """
        heads = self._heads
        count = 0
        while count + 1 < len(heads) and heads[count + 1].next_index <= index:
            count += 1
        dropped = tuple(segment_file_name(head.number) for head in heads[:count])
        del heads[:count]
        return dropped

    def rewrite(self, entries: Sequence[Entry]) -> Token:
        """Rewrite the whole log as one segment, encrypted with the current key.

        `entries`: all entries of the log. No write may be in progress.
        """
        obsolete = self.segments
        first = entries[0].index if entries else self._next_index
        payloads = [codec.encode_record(entry) for entry in entries]
        records = [self._start_new_segment(first, starts=True)]
        for at in range(0, len(payloads), _ENTRIES_PER_REWRITE_BATCH):
            batch = payloads[at : at + _ENTRIES_PER_REWRITE_BATCH]
            records.append(self._encrypt_batch(batch))
        token = self._out.write(self._file, WriteMode.REPLACE, tuple(records), LOG_OWNER)
        # No payloads: the entries stay the same, so checkers must not see them appended again.
        self.pending_writes.append(Batch(token, None, (), obsolete))
        return token

    def on_write_completed(self, token: Token) -> Batch | None:
        """Remove and return the batch of a completed write, or None if the token is unknown."""
        if self.pending_writes and self.pending_writes[0].token == token:
            return self.pending_writes.popleft()
        assert all(batch.token != token for batch in self.pending_writes), (
            "writes must complete in order"
        )
        return None

    def remove(self, files: Sequence[str]) -> None:
        """Delete obsolete segment files. The deletion may be lost in a crash."""
        for file in files:
            self._out.write(file, WriteMode.REMOVE, ())

    def get_plaintext_write(self, write: Write) -> Write | None:
        """Return an unencrypted copy of a pending log write, for invariant checkers.

        Return None if `write` is not a pending write to this log.
        """
        if write.owner == LOG_OWNER:
            for batch in reversed(self.pending_writes):
                if batch.token == write.token:
                    mode = WriteMode.REPLACE if batch.restarts else WriteMode.APPEND
                    return Write(WAL, mode, batch.payloads, write.token)
        return None

    def _start_new_segment(self, first: Index, *, starts: bool) -> bytes:
        """Start a new segment, and return its header as a record."""
        assert not self.pending_writes, "cannot start a segment while writes are pending"
        if starts:
            self._chain = 0
            self._heads.clear()
        self._segment_number += 1
        self._file = segment_file_name(self._segment_number)
        head = SegmentHeader(FORMAT, self._segment_number, starts, first, self._chain, self._hard)
        self._heads.append(head)
        record = self._encrypter.encrypt(
            _encode_head(head), record_context(self._segment_number, 0)
        )
        self._count = 1
        self._size = len(record)
        return record

    def _encrypt_batch(self, payloads: Sequence[bytes]) -> bytes:
        """Encrypt a batch as the next record of the current segment, and return the record."""
        batch = encode_batch(payloads)
        record = self._encrypter.encrypt(batch, record_context(self._segment_number, self._count))
        self._count += 1
        self._size += len(record)
        self._chain = crc32(batch, self._chain)
        return record
