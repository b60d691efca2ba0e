"""The write-ahead log reads back its records, and refuses damage that no crash can cause."""

from __future__ import annotations

from hashlib import sha256

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Outbox, Write, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import HEADER, frame_file, recover
from simswarm.swarm.base.time import Now
from simswarm.swarm.pki.encryption import PLAIN, Encrypter, KeyEncrypter
from simswarm.swarm.raft import Entry, HardState
from simswarm.swarm.raftmember.wal import (
    EMPTY,
    WAL,
    SegmentHeader,
    WriteAheadLog,
    encode_batch,
    read,
    record_context,
    segment_file_name,
)
from simswarm.swarm.wire import codec
from tests.swarm.raftmember.manual_disk import ManualDisk

FIRST, SECOND = segment_file_name(1), segment_file_name(2)
KEY = b"k" * 32
Record = Entry | HardState


def encrypter(seed: int = 1, key: bytes = KEY) -> KeyEncrypter:
    return KeyEncrypter((key,), Entropy(seed))


def entry(term: int, index: int) -> Entry:
    return Entry(term, index, b"MARKER %d.%d" % (term, index))


class Log:
    """A log and its disk."""

    def __init__(
        self,
        disk: dict[str, bytes] | None = None,
        *,
        by: Encrypter = PLAIN,
        limit: int = 1 << 20,
    ) -> None:
        self.out = Outbox(codec.encode, Now(0, 0))
        self.disk = ManualDisk()
        for name, content in (disk or {}).items():
            self.disk.files[name] = list(recover(content, name).records)
        self.wal = WriteAheadLog(self.out, by, limit)
        if disk:
            self.wal.repair(read(disk, by))

    def append(self, *records: Record, end: bool = True) -> list[Write]:
        entries = [record for record in records if isinstance(record, Entry)]
        states = [record for record in records if isinstance(record, HardState)]
        self.wal.append(entries, states[-1] if states else None)
        writes = self.disk.take(self.out.drain())
        if end:
            self.complete_write()
        return writes

    def complete_write(self) -> None:
        while self.disk.waiting:
            batch = self.wal.on_write_completed(self.disk.complete_write().token)
            if batch is not None:
                self.wal.remove(batch.obsolete)
            self.disk.take(self.out.drain())

    @property
    def image(self) -> dict[str, bytes]:
        return self.disk.image()


def written(*batches: tuple[Record, ...], by: Encrypter = PLAIN, limit: int = 1 << 20) -> Log:
    log = Log(by=by, limit=limit)
    for batch in batches:
        log.append(*batch)
    return log


def three_segments(by: Encrypter = PLAIN) -> Log:
    return written(
        (entry(1, 1), HardState(1, 1, 0)),
        (entry(1, 2), HardState(1, 1, 1)),
        (entry(1, 3), HardState(1, 1, 2)),
        by=by,
        limit=1,
    )


def test_a_new_disk_is_an_empty_log():
    assert read({}) == EMPTY
    assert read({"tasks": b"\x01"}) == EMPTY


def test_a_later_entry_replaces_everything_from_its_index_on():
    log = written((entry(1, 1), entry(1, 2), entry(1, 3)), (entry(2, 2),))
    assert read(log.image).entries == (entry(1, 1), entry(2, 2))


def test_the_last_hard_state_counts():
    states = HardState(1, 2, 0), HardState(3, 0, 1)
    log = written((entry(1, 1), states[0]), (states[1],))
    assert read(log.image).hard_state == states[1]


@pytest.mark.parametrize(
    "batches",
    [
        ((entry(1, 2),),),
        ((entry(1, 1),), (entry(1, 3),)),
        ((entry(1, 0),),),
        ((entry(1, 1), HardState(1, 0, 1)), (entry(2, 1),)),
        ((HardState(3, 0, 0),), (HardState(2, 0, 0),)),
    ],
)
def test_inconsistent_records_are_refused(batches):
    with pytest.raises(StorageCorrupt):
        read(written(*batches).image)


@pytest.mark.parametrize("count", [1, 15, 16, 300])
def test_a_batch_of_any_size_reads_back(count):
    entries = tuple(entry(1, number + 1) for number in range(count))
    assert read(written(entries).image).entries == entries


def test_an_invalid_batch_is_refused():
    log = written((entry(1, 1),))
    log.disk.files[FIRST].append(PLAIN.encrypt(b"\x92\x63", b""))
    with pytest.raises(StorageCorrupt, match="not a batch"):
        read(log.image)


def test_a_record_of_an_unknown_kind_is_refused():
    log = written((entry(1, 1),))
    log.disk.files[FIRST].append(PLAIN.encrypt(b"\x91\x92\x63\x01", b""))
    with pytest.raises(StorageCorrupt, match="unknown kind"):
        read(log.image)


def test_a_batch_is_one_write_with_its_entries_first_after_the_segment_header():
    log = Log()
    (write,) = log.append(entry(1, 1), entry(1, 2), HardState(1, 2, 0), end=False)
    assert (write.file, write.mode) == (FIRST, WriteMode.REPLACE)
    clear = [PLAIN.decrypt(record, b"") for record in write.records]
    head = msgspec.msgpack.decode(clear[0], type=SegmentHeader)
    assert head == SegmentHeader(1, 1, True, 1, 0, None)
    payloads = read({FIRST: frame_file(write.records)}).payloads
    assert [type(codec.decode_records(b"\x91" + record)[0]) for record in payloads] == [
        Entry,
        Entry,
        HardState,
    ]
    assert clear[1] == encode_batch(payloads)
    assert log.wal.get_plaintext_write(write) == Write(WAL, WriteMode.APPEND, payloads, write.token)
    (write,) = log.append(entry(1, 3))
    assert (write.file, write.mode, len(write.records)) == (FIRST, WriteMode.APPEND, 1)
    assert log.wal.get_plaintext_write(write) is None, "it is not under way any more"


def test_an_empty_batch_writes_nothing():
    log = Log()
    assert log.append() == []
    assert log.wal.barrier == 0


def test_the_barrier_is_the_newest_write_in_flight():
    log = Log()
    (first,) = log.append(entry(1, 1), end=False)
    (second,) = log.append(HardState(1, 0, 0), end=False)
    assert log.wal.barrier == second.token
    assert log.wal.on_write_completed(99) is None
    batch = log.wal.on_write_completed(first.token)
    assert batch is not None
    assert batch.last == entry(1, 1)
    assert log.wal.barrier == second.token
    log.wal.on_write_completed(second.token)
    assert log.wal.barrier == 0


def test_a_torn_tail_is_replaced_by_the_complete_records():
    image = written((entry(1, 1),), (entry(1, 2),)).image
    image[FIRST] = image[FIRST][:-1]
    assert read(image).entries == (entry(1, 1),)
    log = Log(image)
    (write,) = log.disk.take(log.out.drain())
    assert write.mode is WriteMode.REPLACE
    assert log.wal.barrier == write.token
    log.append(entry(2, 2))
    assert read(log.image).entries == (entry(1, 1), entry(2, 2))


def test_an_intact_log_needs_no_repair():
    log = Log(three_segments().image)
    assert log.out.drain() == []


# ── segments ─────────────────────────────────────────────────────────────────────────────────


def test_a_full_segment_is_followed_by_one_that_refers_to_it():
    log = three_segments()
    assert list(log.image) == [segment_file_name(number) for number in (1, 2, 3)]
    assert log.wal.segments == tuple(log.image)
    on_disk = read(log.image)
    assert on_disk.entries == (entry(1, 1), entry(1, 2), entry(1, 3))
    assert [head.next_index for head in on_disk.segments] == [1, 2, 3]
    assert [head.hard_state for head in on_disk.segments] == [
        None, HardState(1, 1, 0), HardState(1, 1, 1),
    ]  # fmt: skip


def test_a_segment_begins_only_when_the_one_before_is_durable():
    log = Log(limit=1)
    writes = [log.append(entry(1, number), end=False)[0] for number in (1, 2, 3)]
    assert {write.file for write in writes} == {FIRST}
    log.complete_write()
    assert log.append(entry(1, 4))[0].file == SECOND


def test_a_log_continues_in_its_last_segment_after_a_boot():
    log = Log(three_segments().image, limit=1 << 20)
    (write,) = log.append(entry(1, 4))
    assert (write.file, write.mode) == (segment_file_name(3), WriteMode.APPEND)
    assert [one.index for one in read(log.image).entries] == [1, 2, 3, 4]


def test_only_the_end_of_the_last_segment_may_be_torn():
    whole = three_segments(encrypter()).image
    for name in whole:
        for size in range(len(whole[name])):
            image = {**whole, name: whole[name][:size]}
            if name != segment_file_name(3):
                with pytest.raises(StorageCorrupt):
                    read(image, encrypter())
                continue
            try:
                kept = read(image, encrypter()).payloads
            except StorageCorrupt:
                assert not recover(image[name], name).records, "no crash tears a head"
            else:
                assert kept == read(whole, encrypter()).payloads[: len(kept)]


@pytest.mark.parametrize("missing", [1, 2])
def test_a_missing_segment_is_refused(missing):
    image = three_segments().image
    del image[segment_file_name(missing)]
    with pytest.raises(
        StorageCorrupt, match=f"{segment_file_name(missing)}: the segment is missing"
    ):
        read(image)


def test_a_snapshot_stands_for_segments_that_are_gone():
    image = three_segments().image
    del image[FIRST]
    on_disk = read(image, covered=1)
    assert on_disk.entries == (entry(1, 2), entry(1, 3))
    assert on_disk.hard_state == HardState(1, 1, 2)


def test_remaining_segments_may_overwrite_entries_of_a_deleted_segment():
    log = written((entry(1, 1), entry(1, 2)), (entry(2, 2), entry(2, 3)), limit=1)
    image = log.image
    del image[FIRST]
    assert read(image, covered=2).entries == (entry(2, 2), entry(2, 3))


def test_records_missing_at_a_segments_end_are_noticed():
    for by in (PLAIN, encrypter()):
        log = three_segments(by)
        log.disk.files[SECOND].pop()
        with pytest.raises(StorageCorrupt, match="records are missing before"):
            read(log.image, by)


@pytest.mark.parametrize("name", ["wal/1", "wal/000000000000000x", "wal/0000000000000000", "wal/"])
def test_a_foreign_segment_is_refused(name):
    with pytest.raises(StorageCorrupt, match="not a segment"):
        read({name: HEADER})


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"format": 2}, "unknown format version 2"),
        ({"number": 7}, "the file contains segment 7"),
        ({"chain": 7}, "records are missing"),
        ({"next_index": 7}, "records are missing"),
        ({"hard_state": None}, "records are missing"),
    ],
)
def test_every_field_of_a_header_is_validated(change, said):
    log = three_segments()
    records = log.disk.files[SECOND]
    head = msgspec.msgpack.decode(PLAIN.decrypt(records[0], b""), type=SegmentHeader)
    changed = msgspec.structs.replace(head, **change)
    records[0] = PLAIN.encrypt(msgspec.msgpack.encode(changed), b"")
    with pytest.raises(StorageCorrupt, match=said):
        read(log.image)


def test_a_segment_without_a_header_is_refused():
    for image in (b"", HEADER, frame_file((PLAIN.encrypt(b"\x90", b""),))):
        with pytest.raises(StorageCorrupt, match="head"):
            read({FIRST: image})


def test_a_rewritten_log_starts_anew_and_the_old_segments_go():
    log = three_segments()
    entries = read(log.image).entries
    token = log.wal.rewrite(entries)
    (write,) = log.disk.take(log.out.drain())
    assert (write.token, write.file, write.mode) == (token, segment_file_name(4), WriteMode.REPLACE)
    assert log.wal.get_plaintext_write(write) == Write(WAL, WriteMode.APPEND, (), token)
    log.append(entry(1, 4), end=False)
    assert log.disk.complete_write() == write
    both = read(log.image)
    assert both.obsolete == tuple(segment_file_name(number) for number in (1, 2, 3))
    assert (both.entries, both.hard_state) == (entries, HardState(1, 1, 2))
    log.wal.remove(log.wal.on_write_completed(token).obsolete)
    log.disk.take(log.out.drain())
    log.complete_write()
    assert list(log.image) == [segment_file_name(4)]
    assert read(log.image).entries == (*entries, entry(1, 4))


# ── encrypted ───────────────────────────────────────────────────────────────────────────────────


def test_an_encrypted_disk_contains_no_plain_text():
    encrypted = b"".join(three_segments(encrypter()).image.values())
    assert b"MARKER" not in encrypted
    assert b"segment" not in encrypted
    assert b"MARKER" in b"".join(three_segments().image.values())


def test_another_key_is_refused_with_the_location():
    image = three_segments(encrypter()).image
    with pytest.raises(StorageCorrupt, match=f"{segment_file_name(3)}, record 1: .* another key"):
        read(image, encrypter(key=b"o" * 32))
    with pytest.raises(StorageCorrupt, match="there is no key"):
        read(image)


def test_moved_encrypted_records_are_detected():
    whole = three_segments(encrypter()).disk.files
    names = list(whole)
    for one, other in ((0, 1), (1, 2), (0, 2)):
        files = dict(whole)
        files[names[one]], files[names[other]] = files[names[other]], files[names[one]]
        with pytest.raises(StorageCorrupt):
            read({name: frame_file(tuple(records)) for name, records in files.items()}, encrypter())
    two = written((entry(1, 1),), (entry(1, 2),), by=encrypter()).disk.files[FIRST]
    for change in ([two[0], two[2], two[1]], [two[0], two[2]], [*two, two[1]]):
        files = {FIRST: change}
        with pytest.raises(StorageCorrupt):
            read({name: frame_file(tuple(records)) for name, records in files.items()}, encrypter())


def test_the_bytes_on_the_disk_are_fixed():
    """A changed format must be a decision: old disks would not be read any more."""
    image = three_segments(encrypter()).image
    assert image == three_segments(encrypter()).image
    content = b"".join(name.encode() + data for name, data in sorted(image.items()))
    assert sha256(content).hexdigest()[:16] == "80cdebdc2a628a56"


@st.composite
def batches(draw) -> list[tuple[Record, ...]]:
    """As Raft makes them, conflicts included."""
    terms: list[int] = []
    made: list[tuple[Record, ...]] = []
    term, commit = 1, 0
    for _ in range(draw(st.integers(1, 8))):
        term += draw(st.integers(0, 2))
        del terms[draw(st.integers(commit, len(terms))) :]
        entries: list[Record] = []
        for _ in range(draw(st.integers(0, 3))):
            terms.append(term)
            entries.append(entry(term, len(terms)))
        commit = draw(st.integers(commit, len(terms)))
        made.append((*entries, HardState(term, 0, commit)))
    return made


def end_some(log: Log, draw) -> None:
    """A crash: a prefix of what waits is durable, perhaps with part of a record behind it."""
    for _ in range(draw(st.integers(0, len(log.disk.waiting)))):
        log.disk.complete_write()


@given(st.data(), st.sampled_from([1, 200, 1 << 20]))
def test_a_log_that_is_crashed_or_damaged_is_a_prefix_of_itself_or_refused(data, limit):
    log, given_so_far, durable = Log(by=encrypter(), limit=limit), [], 0
    boots = 1
    for batch in data.draw(batches()):
        log.append(*batch, end=False)
        given_so_far += [codec.encode_record(record) for record in batch]
        if data.draw(st.booleans()):
            log.complete_write()
            durable = len(given_so_far)
        elif data.draw(st.integers(0, 3)) == 0:
            end_some(log, data.draw)
            image, torn = log.image, log.disk.waiting
            if torn and torn[0].mode is WriteMode.APPEND:
                rest = frame_file(torn[0].records)[1:]
                image[torn[0].file] += rest[: data.draw(st.integers(0, len(rest) - 1))]
            boots += 1
            kept = read(image, encrypter()).payloads
            assert len(kept) >= durable
            assert list(kept) == given_so_far[: len(kept)]
            # what was lost can't be written on top of: this history is over
            log = Log(image, by=encrypter(boots), limit=limit)
            log.disk.take(log.out.drain())
            log.complete_write()
            assert read(log.image, encrypter()).payloads == kept
            given_so_far, durable = list(kept), len(kept)
            break
    log.complete_write()
    image = log.image
    if not image:
        return
    name = data.draw(st.sampled_from(sorted(image)))
    content = bytearray(image[name])
    bit = data.draw(st.integers(0, 8 * len(content) - 1))
    content[bit // 8] ^= 1 << bit % 8
    try:
        kept = read({**image, name: bytes(content)}, encrypter()).payloads
    except StorageCorrupt:
        return
    assert list(kept) == given_so_far[: len(kept)]
    assert name == max(image), "damage before the last segment is refused"


def test_record_positions_have_a_fixed_size_and_are_unique():
    assert (
        len(
            {
                record_context(1, 2),
                record_context(2, 1),
                record_context(12, 0),
                record_context(1, 20),
            }
        )
        == 4
    )
