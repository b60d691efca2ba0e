"""A snapshot reads back as the state it was taken of, or is refused."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.manager.replica import decode_objects, encode_objects
from simswarm.swarm.pki.encryption import PLAIN, KeyEncrypter
from simswarm.swarm.raft.messages import Membership, Snapshot
from simswarm.swarm.raftmember.group import Capture
from simswarm.swarm.raftmember.snapshots import (
    CHUNK_BYTES,
    SnapshotHeader,
    encode_snapshot_records,
    read_snapshot,
    snapshot_file_name,
    split_snapshot_data,
)
from simswarm.swarm.store.tables import KINDS
from tests.swarm.manager.manager_group import ManagerGroup, create

MEMBERS = Membership((1, 2, 3))
NAME = snapshot_file_name(9)
SMALL = Snapshot(9, 2, MEMBERS, b"x" * 99)
LARGE = Snapshot(9, 2, MEMBERS, bytes(range(256)) * (CHUNK_BYTES // 200))


def encrypter(key: bytes = b"k" * 32) -> KeyEncrypter:
    return KeyEncrypter((key,), Entropy(1))


def encoded(capture: Capture) -> bytes:
    while True:
        try:
            next(capture)
        except StopIteration as end:
            return end.value


@pytest.fixture(scope="module")
def managers() -> ManagerGroup:
    made = ManagerGroup()
    for number in range(7):
        made.request("m1", create(f"service{number}"))
    made.advance(3 * SECOND)
    return made


@pytest.mark.parametrize("size", [1, 3, 200])
def test_mgr20_a_store_in_slices_is_the_same_store(managers, size):
    store = managers.manager("m1").store
    data = encoded(encode_objects(store.capture()[1], size))
    expected = [item for kind in KINDS.values() for item in store.find(kind)]
    assert list(decode_objects(data)) == expected


def test_all_managers_encode_the_same_bytes(managers):
    images = {
        encoded(encode_objects(managers.manager(name).store.capture()[1]))
        for name in managers.hosts
    }
    assert len(images) == 1


def test_the_store_may_continue_while_a_capture_is_encoded():
    managers = ManagerGroup()
    managers.request("m1", create("first"))
    store = managers.manager("m1").store
    encoder = encode_objects(store.capture()[1], 1)
    before = [item for kind in KINDS.values() for item in store.find(kind)]
    next(encoder)
    managers.request("m1", create("second"))
    assert list(decode_objects(encoded(encoder))) == before


def test_the_newest_snapshot_counts_and_older_files_are_named():
    by = encrypter()
    older = msgspec.structs.replace(SMALL, index=8)
    disk = {
        NAME: frame_file(encode_snapshot_records(SMALL, by)),
        snapshot_file_name(8): frame_file(encode_snapshot_records(older, by)),
        "wal/0000000000000001": b"",
    }
    assert read_snapshot(disk, by) == (SMALL, (snapshot_file_name(8),))
    assert read_snapshot({}, by) == (None, ())


@given(st.data())
def test_a_snapshot_that_is_cut_or_damaged_is_refused(data):
    content = frame_file(encode_snapshot_records(SMALL, encrypter()))
    if data.draw(st.booleans()):
        damaged = content[: data.draw(st.integers(0, len(content) - 1))]
    else:
        changed = bytearray(content)
        bit = data.draw(st.integers(0, 8 * len(content) - 1))
        changed[bit // 8] ^= 1 << bit % 8
        damaged = bytes(changed)
    with pytest.raises(StorageCorrupt):
        read_snapshot({NAME: damaged}, encrypter())


def test_moved_swapped_and_foreign_records_are_refused():
    records = encode_snapshot_records(SMALL, encrypter())
    larger = encode_snapshot_records(LARGE, encrypter())
    for name, some, by in (
        (snapshot_file_name(8), records, encrypter()),
        (NAME, (larger[0], larger[2], larger[1]), encrypter()),
        (NAME, larger[:2], encrypter()),
        (NAME, records, encrypter(b"o" * 32)),
        (NAME, records, PLAIN),
        ("snap/9", records, encrypter()),
    ):
        with pytest.raises(StorageCorrupt):
            read_snapshot({name: frame_file(some)}, by)


@pytest.mark.parametrize("field", ["format", "index", "chunks", "checksum"])
def test_every_field_of_a_header_is_validated(field):
    records = list(encode_snapshot_records(SMALL, PLAIN))
    head = msgspec.msgpack.decode(PLAIN.decrypt(records[0], b""), type=SnapshotHeader)
    changed = msgspec.structs.replace(head, **{field: getattr(head, field) + 1})
    records[0] = PLAIN.encrypt(msgspec.msgpack.encode(changed), b"")
    with pytest.raises(StorageCorrupt):
        read_snapshot({NAME: frame_file(tuple(records))}, PLAIN)


def test_a_large_snapshot_is_stored_in_chunks():
    records = encode_snapshot_records(LARGE, encrypter())
    assert len(records) == 1 + len(split_snapshot_data(LARGE.data)) > 2
    assert read_snapshot({NAME: frame_file(records)}, encrypter()) == (LARGE, ())


def test_an_object_of_an_unknown_kind_is_refused():
    with pytest.raises(StorageCorrupt, match="unknown kind"):
        decode_objects(frame_file((b"\x91\x92\x63\x01",)))


@pytest.mark.parametrize("data", [b"", b"\x02", frame_file((b"\x90",))[:-1]])
def test_incomplete_data_is_refused(data):
    with pytest.raises(StorageCorrupt):
        decode_objects(data)
