"""The write-ahead log: makes Raft's entries and hard state durable, in batches.

    wal/0000000000000001   header · batch · batch · batch …     full: never written again
    wal/0000000000000002   header · batch …                     the last one: it grows

    append(entries, hard state) ──> one record, encrypted ──> one Write to the last segment
                                                  └─ full, and no write in progress: new segment
    defer_until ──> append … (kept back) ──> restart ──> a segment: the log begins after a snapshot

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
    I4. Between `defer_until` and `restart`, no batch is written. Entries after a leader's snapshot
        are written in one write once the snapshot is durable.
    I5. The encryption of a record covers its segment's number and its position, so moved records
        are detected.
    I6. `read` returns what was written, in this order, up to some point in time: everything that
        was durable, and perhaps more.

Source: etcd server/storage/wal; swarmkit manager/state/raft/storage.go.
Not here: framing and torn tails (`base/records.py`), ciphers (`pki/`), keys (`keys.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping, Sequence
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
from simswarm.swarm.raftmember.keys import LOG_FOLDER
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
    """All decrypted records, without headers."""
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


def segment_name(number: SegmentNumber) -> str:
    """Return the name of a segment's file."""
    return f"{LOG_FOLDER}{number:016d}"


def is_segment(file: str) -> bool:
    """True if the file is a segment of the log."""
    return file.startswith(LOG_FOLDER)


class _Segment(Value, frozen=True):
    """A segment whose header was decoded, with its encrypted records."""

    head: SegmentHeader
    records: tuple[bytes, ...]
    torn_bytes: int


def read(disk: Mapping[str, bytes], encrypter: Encrypter = PLAIN, covered: Index = 0) -> StoredLog:
    """Read the log from a node's files; a snapshot covers entries up to `covered`.

    Raises:
        StorageCorrupt: the log is damaged in a way that no crash explains, encrypted with another
            key, or not a log.
    """
    numbers = sorted(_number(file) for file in disk if is_segment(file))
    if not numbers:
        return EMPTY
    needed: list[_Segment] = []
    for number in reversed(numbers):
        if needed and number != needed[-1].head.number - 1:
            break
        needed.append(_open(disk, number, encrypter, last=not needed))
        if needed[-1].head.starts:
            break
    needed.reverse()
    head = needed[0].head
    if head.next_index > covered + 1:
        name = segment_name(head.number - 1)
        what = f"{name}: the segment is missing"
        if head.starts:
            what = f"the log begins at {head.next_index}, but there is no snapshot up to there"
        raise StorageCorrupt(what)
    reader = _Reader(head)
    for segment in needed:
        reader.take(segment, encrypter)
    obsolete = tuple(segment_name(number) for number in numbers if number < head.number)
    return reader.result(needed, obsolete)


def _number(file: str) -> SegmentNumber:
    digits = file.removeprefix(LOG_FOLDER)
    if len(digits) != 16 or not (digits.isascii() and digits.isdigit()) or int(digits) == 0:
        raise StorageCorrupt(f"{file}: not a segment of the log")
    return int(digits)


def _open(
    disk: Mapping[str, bytes], number: SegmentNumber, encrypter: Encrypter, *, last: bool
) -> _Segment:
    name = segment_name(number)
    recovered = recover(disk[name], name)
    if not recovered.records:
        raise StorageCorrupt(f"{name}: the segment has no header")
    if recovered.torn_bytes and not last:
        raise StorageCorrupt(f"{name}: the segment's end is damaged")
    try:
        head = _decode_head(_decrypt(recovered.records[0], number, 0, encrypter))
    except (msgspec.DecodeError, ValueError) as error:
        raise StorageCorrupt(f"{name}: not a segment's header: {error}") from None
    if head.format != FORMAT:
        raise StorageCorrupt(f"{name}: unknown format version {head.format}")
    if head.number != number:
        raise StorageCorrupt(f"{name}: the file contains segment {head.number}")
    return _Segment(head, recovered.records, recovered.torn_bytes)


def _decrypt(record: bytes, number: SegmentNumber, at: int, encrypter: Encrypter) -> bytes:
    try:
        return encrypter.decrypt(record, record_context(number, at))
    except StorageCorrupt as error:
        where = f"{segment_name(number)}, record {at + 1}"
        raise StorageCorrupt(f"{where}: {error.message}") from None


class _Reader:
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
    def _next(self) -> Index:
        return self._first + len(self._entries)

    def take(self, segment: _Segment, encrypter: Encrypter) -> None:
        """Read the next segment."""
        head = segment.head
        self._name = segment_name(head.number)
        if (head.chain, head.next_index, head.hard_state) != (self._chain, self._next, self._hard):
            raise StorageCorrupt(f"{self._name}: records are missing before this segment")
        for at in range(1, len(segment.records)):
            batch = _decrypt(segment.records[at], head.number, at, encrypter)
            self._chain = crc32(batch, self._chain)
            self._batch(batch)

    def _batch(self, batch: bytes) -> None:
        try:
            payloads = _decode_batch(batch)
        except (msgspec.DecodeError, ValueError) as error:
            raise StorageCorrupt(f"{self._name}: not a batch of records: {error}") from None
        self._payloads += map(bytes, payloads)
        for record in codec.decode_records(batch):
            if type(record) is Entry:
                self._place(record)
            else:
                assert type(record) is HardState
                self._state(record)

    def _place(self, entry: Entry) -> None:
        index, following = entry.index, self._first + len(self._entries)
        if index == following:
            self._entries.append(entry)
            return
        committed = self._hard.commit if self._hard is not None else 0
        lowest = self._first if self._starts else 1
        if not lowest <= index <= following:
            what = f"entry {index} follows entry {following - 1}"
            raise StorageCorrupt(f"{self._name}: {what}")
        if index <= committed:
            what = f"entry {index} was committed, and written again"
            raise StorageCorrupt(f"{self._name}: {what}")
        # The first remaining segment may replace entries of a deleted one.
        self._first = min(self._first, index)
        del self._entries[index - self._first :]
        self._entries.append(entry)

    def _state(self, record: HardState) -> None:
        if self._hard is not None and record.term < self._hard.term:
            raise StorageCorrupt(f"{self._name}: the term falls to {record.term}")
        self._hard = record

    def result(self, needed: list[_Segment], obsolete: tuple[str, ...]) -> StoredLog:
        """Return the log. Call this after the last segment is read."""
        last = needed[-1]
        return StoredLog(
            self._hard,
            tuple(self._entries),
            tuple(self._payloads),
            tuple(segment.head for segment in needed),
            self._next,
            self._chain,
            last.records,
            last.torn_bytes,
            obsolete,
        )


LOG_OWNER = "raft/log"
WAL = "wal"
"""The file name under which checkers see the log: one file of unencrypted records."""
_REWRITTEN = 100
"""Entries per batch when the log is rewritten."""
_encode_head: Callable[[SegmentHeader], bytes] = msgspec.msgpack.Encoder().encode


EntryID: TypeAlias = tuple[Term, Index]
"""(term, index) of the last entry of a write, or of a snapshot."""


class Batch(Value, frozen=True):
    """One write in progress. `last`: its last entry, if it has any."""

    token: Token
    last: Entry | None
    payloads: tuple[bytes, ...] = ()
    """Its records before encryption."""
    obsolete: tuple[str, ...] = ()
    """Segments to delete once it is durable."""
    deferred: tuple[EntryID, ...] = ()
    """Snapshots and last entries of held-back batches that a restart of the log makes durable."""
    restarts: bool = False
    """True if this write restarts the log after a snapshot."""


class _DeferredBatches:
    """Batches kept back until a leader's snapshot is durable."""

    def __init__(self, snapshot: Snapshot, before: _DeferredBatches | None) -> None:
        """Take over the hard state and last entries of `before`, an older snapshot's batches."""
        self.first = snapshot.index + 1
        self.payloads: list[bytes] = []
        self.entries = 0
        """Number of entries in the log after the snapshot."""
        self.hard: HardState | None = None
        self.last_entries: list[EntryID] = []
        if before is not None:
            self.hard = before.hard
            self.last_entries += before.last_entries
        if self.hard is not None:
            self.payloads.append(codec.encode_record(self.hard))
        self.last_entries.append((snapshot.term, snapshot.index))

    def take(
        self, payloads: list[bytes], entries: Sequence[Entry], hard_state: HardState | None
    ) -> None:
        self.payloads += payloads
        if entries:
            last = entries[-1]
            self.entries = last.index + 1 - self.first
            self.last_entries.append((last.term, last.index))
        if hard_state is not None:
            self.hard = hard_state


class WriteAheadLog:
    """Writes batches, and tracks which are durable."""

    def __init__(
        self, out: Outbox, encrypter: Encrypter = PLAIN, limit: int = WAL_SEGMENT_BYTES
    ) -> None:
        """Start with an empty log. `limit` is the size in bytes at which a segment is full."""
        self._out = out
        self._encrypter = encrypter
        self._limit = limit
        self.under_way: deque[Batch] = deque()
        """The writes that aren't durable yet, oldest first."""
        self._heads: list[SegmentHeader] = []
        """Headers of the log's segments, oldest first."""
        self._number = 0
        self._file = ""
        """The last segment's file. It has `_count` records, with `_size` bytes in all."""
        self._count = 0
        self._size = limit
        self._chain = 0
        self._next: Index = 1
        self._hard: HardState | None = None
        self.deferred: _DeferredBatches | None = None
        """Batches kept back while a snapshot is being written."""

    @property
    def is_deferring(self) -> bool:
        """True while new batches are kept back."""
        return self.deferred is not None

    @property
    def barrier(self) -> Token:
        """Return the newest write that isn't durable yet; 0 if all are."""
        return self.under_way[-1].token if self.under_way else 0

    @property
    def segments(self) -> tuple[str, ...]:
        """Return the names of the log's files, oldest first."""
        return tuple(segment_name(head.number) for head in self._heads)

    def is_under_way(self, token: Token) -> bool:
        """True if this write or an earlier one isn't durable yet."""
        return bool(self.under_way) and self.under_way[0].token <= token

    def repair(self, stored: StoredLog) -> None:
        """Continue the log that was read from the disk.

        A torn tail is removed, because records appended after it could not be read again. Files
        that are not needed are deleted.
        """
        self._heads = list(stored.segments)
        self._chain, self._next, self._hard = stored.chain, stored.next_index, stored.hard_state
        if self._heads:
            self._number = self._heads[-1].number
            self._file = segment_name(self._number)
            self._count = len(stored.last)
            self._size = sum(map(len, stored.last))
        if stored.torn_bytes:
            token = self._out.write(self._file, WriteMode.REPLACE, stored.last, LOG_OWNER)
            self.under_way.append(Batch(token, None))
        self.remove(stored.obsolete)

    def append(self, entries: Sequence[Entry], hard_state: HardState | None) -> None:
        """Write a batch. An empty one is ignored."""
        if not entries and hard_state is None:
            return
        payloads = list(map(codec.encode_record, entries))
        if hard_state is not None:
            payloads.append(codec.encode_record(hard_state))
        if self.deferred is not None:
            self.deferred.take(payloads, entries, hard_state)
            return
        mode, records = WriteMode.APPEND, []
        if self._size >= self._limit and not self.under_way:
            mode = WriteMode.REPLACE
            records.append(self._begin(self._next, starts=not self._heads))
        if hard_state is not None:
            self._hard = hard_state
        last = None
        if entries:
            last = entries[-1]
            self._next = last.index + 1
        records.append(self._encrypt(payloads))
        token = self._out.write(self._file, mode, tuple(records), LOG_OWNER)
        self.under_way.append(Batch(token, last, tuple(payloads)))

    def defer_until(self, snapshot: Snapshot) -> None:
        """Keep back new batches until `restart`, because a leader's snapshot replaces the log."""
        self.deferred = _DeferredBatches(snapshot, self.deferred)

    def restart(self, snapshot: Snapshot) -> Token:
        """Restart the log after a snapshot, with the batches that were kept back.

        The snapshot must be durable, and no write in progress.
        """
        assert not self.under_way, "a segment begins when the one before it is durable"
        deferred, self.deferred = self.deferred, None
        obsolete = self.segments
        payloads: list[bytes] = []
        last_entries: tuple[EntryID, ...] = ()
        self._next = snapshot.index + 1
        if deferred is not None:
            payloads, last_entries = deferred.payloads, tuple(deferred.last_entries)
            self._hard = deferred.hard or self._hard
        self._chain = 0
        self._heads.clear()
        records = [self._begin(self._next, starts=True)]
        if payloads:
            records.append(self._encrypt(payloads))
        if deferred is not None:
            self._next += deferred.entries
        token = self._out.write(self._file, WriteMode.REPLACE, tuple(records), LOG_OWNER)
        shown = (codec.encode_beginning(snapshot.index, snapshot.term), *payloads)
        self.under_way.append(Batch(token, None, shown, obsolete, last_entries, restarts=True))
        return token

    def drop_before(self, index: Index) -> tuple[str, ...]:
        """Forget segments with only entries before `index`; return their files for deletion.

        Not to be called during a restart or rewrite, which make segments obsolete themselves.
        """
        heads = self._heads
        count = 0
        while count + 1 < len(heads) and heads[count + 1].next_index <= index:
            count += 1
        dropped = tuple(segment_name(head.number) for head in heads[:count])
        del heads[:count]
        return dropped

    def rewrite(self, entries: Sequence[Entry]) -> Token:
        """Rewrite the whole log as one segment, encrypted with the current key.

        `entries`: all entries of the log. No write may be in progress.
        """
        assert not self.under_way, "a segment begins when the one before it is durable"
        obsolete = self.segments
        first = entries[0].index if entries else self._next
        self._chain = 0
        self._heads.clear()
        payloads = [codec.encode_record(entry) for entry in entries]
        head = self._begin(first, starts=True)
        batches = range(0, len(payloads), _REWRITTEN)
        records = [head, *(self._encrypt(payloads[at : at + _REWRITTEN]) for at in batches)]
        token = self._out.write(self._file, WriteMode.REPLACE, tuple(records), LOG_OWNER)
        # No payloads: the entries stay the same, so checkers must not see them appended again.
        self.under_way.append(Batch(token, None, (), obsolete))
        return token

    def written(self, token: Token) -> Batch | None:
        """Return the batch whose write has finished; None if the write is not one of this log's."""
        if self.under_way and self.under_way[0].token == token:
            return self.under_way.popleft()
        assert all(batch.token != token for batch in self.under_way), "writes end in order"
        return None

    def remove(self, files: Sequence[str]) -> None:
        """Delete files that are not needed. After a crash they may still exist."""
        for file in files:
            self._out.write(file, WriteMode.REMOVE, ())

    def plaintext(self, write: Write) -> Write | None:
        """Return a write in progress as checkers see it, unencrypted; None if it is not one of this
        log's."""
        if write.owner == LOG_OWNER:
            for batch in reversed(self.under_way):
                if batch.token == write.token:
                    mode = WriteMode.REPLACE if batch.restarts else WriteMode.APPEND
                    return Write(WAL, mode, batch.payloads, write.token)
        return None

    def _begin(self, first: Index, *, starts: bool) -> bytes:
        """Start a new segment, and return its header as a record."""
        self._number += 1
        self._file = segment_name(self._number)
        head = SegmentHeader(FORMAT, self._number, starts, first, self._chain, self._hard)
        self._heads.append(head)
        record = self._encrypter.encrypt(_encode_head(head), record_context(self._number, 0))
        self._count, self._size = 1, len(record)
        return record

    def _encrypt(self, payloads: Sequence[bytes]) -> bytes:
        """Add a batch to the last segment, and return its record."""
        batch = encode_batch(payloads)
        record = self._encrypter.encrypt(batch, record_context(self._number, self._count))
        self._count += 1
        self._size += len(record)
        self._chain = crc32(batch, self._chain)
        return record
