"""Snapshots replace the log on disk, in memory, and on followers that lag behind."""

from __future__ import annotations

from itertools import pairwise

import pytest

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import RaftSettings
from simswarm.swarm.raftmember import snapshots as snapshots_module
from simswarm.swarm.raftmember.snapshots import is_snapshot, snapshot_file_name
from simswarm.swarm.raftmember.wal import is_segment_file
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import SnapshotChunk, SnapshotStatus
from simswarm.swarm.wire.control import ClusterResult, GetCluster, ServiceResult, UpdateCluster
from tests.swarm.manager.manager_group import Trio, create

TINY = RaftSettings(snapshot_interval=10, snapshot_keep=3, segment_bytes=600)


def filled(count: int = 25, size: int = 3, **settings) -> Trio:
    trio = Trio(size, raft=TINY, **settings)
    write(trio, 0, count)
    trio.advance(2 * SECOND)
    return trio


def write(trio: Trio, first: int, last: int) -> None:
    for number in range(first, last):
        assert isinstance(trio.ask(trio.leader, create(f"s{number}")), ServiceResult)


def tables(trio: Trio, name: str):
    return [trio.manager(name).store.find(kind) for kind in KINDS.values()]


def snapshots(trio: Trio, name: str) -> list[str]:
    return sorted(file for file in trio[name].disk if is_snapshot(file))


def log_of(trio: Trio, name: str):
    return trio.manager(name).replica.consensus.raw.raft.log


def records(trio: Trio, name: str) -> list[tuple[str, int]]:
    return [(made["action"], made["index"]) for made in trio[name].records("raft.snapshot")]


def test_mgr15_every_manager_takes_snapshots_at_the_same_indexes_and_compacts_its_log():
    trio = filled()
    for name in trio.hosts:
        assert records(trio, name) == [("made", 10), ("made", 20)]
        assert snapshots(trio, name) == [snapshot_file_name(20)]
        assert log_of(trio, name).compacted_index == 17
        segments = [file for file in trio[name].disk if is_segment_file(file)]
        assert 1 < len(segments) < 10, "the first ones are gone"
        assert min(segments) != "wal/0000000000000001"
    data = {trio.manager(name).replica.consensus.raw.raft.snapshot.data for name in trio.hosts}
    assert len(data) == 1


def test_mgr15_a_manager_boots_from_its_snapshot_and_the_log_behind_it():
    trio = filled()
    for name in trio.hosts:
        trio.crash(name)
    for name in trio.hosts:
        trio.boot(name)
        assert trio.manager(name).store.index >= 20
    trio.advance(40 * SECOND)
    assert len(tables(trio, trio.leader)[1]) == 25
    write(trio, 25, 30)
    trio.advance(2 * SECOND)
    assert tables(trio, "m1") == tables(trio, "m2") == tables(trio, "m3")


def test_mgr15_a_follower_that_is_missing_compacted_entries_gets_the_leaders_snapshot():
    trio = Trio(raft=TINY)
    trio.crash("m3")
    write(trio, 0, 25)
    trio.boot("m3")
    trio.advance(5 * SECOND)
    assert records(trio, "m3") == [("installed", 20)]
    assert tables(trio, "m3") == tables(trio, "m1")
    assert log_of(trio, "m3").compacted_index == 20
    assert snapshots(trio, "m3") == [snapshot_file_name(20)]
    trio.crash("m3")
    trio.boot("m3")
    assert trio.manager("m3").store.index >= 20
    write(trio, 25, 40)
    trio.advance(2 * SECOND)
    assert tables(trio, "m3") == tables(trio, "m1")
    assert [kind for kind, _ in records(trio, "m3")] == ["installed", "made", "made"]


def test_a_snapshot_is_sent_in_chunks_and_its_status_is_reported(monkeypatch):
    monkeypatch.setattr(snapshots_module.split_snapshot, "__defaults__", (100,))
    trio = Trio(raft=TINY)
    trio.crash("m3")
    write(trio, 0, 25)
    for name in ("m1", "m2"):
        monkeypatch.setattr(trio.manager(name).replica.consensus, "_chunk_bytes", 100)
    trio.boot("m3")
    trio.sent.clear()
    for _ in range(40):
        trio.wire.reverse()  # what is under way arrives backwards
        trio.advance(SECOND // 8)
    sent = [codec.decode(send.frame) for _, send in trio.sent]
    chunks = [message for message in sent if isinstance(message, SnapshotChunk)]
    assert len(chunks) > 5
    chunk = codec.tags(SnapshotChunk)
    channels = {send.channel.name for _, send in trio.sent if codec.peek_tag(send.frame) in chunk}
    assert channels == {"BULK"}
    assert any(isinstance(message, SnapshotStatus) and message.arrived for message in sent)
    assert tables(trio, "m3") == tables(trio, "m1")


def test_a_follower_that_dies_half_way_gets_the_snapshot_again():
    trio = Trio(raft=TINY)
    trio.crash("m3")
    before = log_of(trio, "m1").last_index
    write(trio, 0, 25)
    trio.boot("m3")
    trio["m3"].held = True
    trio.advance(3 * SECOND)
    assert trio.manager("m3").store.index >= 20, "it is loaded, and not durable yet"
    trio.crash("m3")
    trio.boot("m3")
    assert trio.manager("m3").store.index <= before
    trio["m3"].held = False
    trio.advance(5 * SECOND)
    assert tables(trio, "m3") == tables(trio, "m1")


@pytest.mark.parametrize("kept", range(8))
def test_a_crash_at_any_write_of_an_installation_leaves_the_old_or_the_new_state(kept):
    trio = Trio(raft=TINY)
    write(trio, 0, 3)
    trio.advance(2 * SECOND)
    trio.crash("m3")
    write(trio, 3, 25)
    trio.boot("m3")
    before = trio.manager("m3").store.index
    trio["m3"].held = True
    for _ in range(kept):
        trio.advance(2 * SECOND)
        if trio["m3"].unsynced:
            trio._write(trio["m3"])
    trio.crash("m3")
    trio.boot("m3")
    index = trio.manager("m3").store.index
    assert index in (before, 4, 5) or index >= 20, index
    trio["m3"].held = False
    trio.advance(5 * SECOND)
    assert tables(trio, "m3") == tables(trio, "m1")


def test_an_own_snapshot_waits_until_the_log_is_durable_up_to_it():
    trio = Trio(raft=TINY)
    write(trio, 0, 5)
    trio["m3"].held = True
    write(trio, 5, 12)
    trio.advance(2 * SECOND)
    waiting = trio["m3"].unsynced
    assert trio.manager("m3").store.index >= 10, "the others' majority has committed it"
    assert not any(is_snapshot(held.file) for held in waiting)
    while any(is_segment_file(held.file) for held in waiting):
        trio._write(trio["m3"])
    assert [held.file for held in waiting if is_snapshot(held.file)] == [snapshot_file_name(10)]


def test_a_large_state_is_encoded_by_timer_a_slice_at_a_time(monkeypatch):
    monkeypatch.setattr("simswarm.swarm.manager.replica.encode_objects.__defaults__", (4,))
    trio = filled(12)
    keys = [("raft", 0, "snapshot")]
    assert all(records(trio, name) == [("made", 10)] for name in trio.hosts)
    assert [tuple(key) for key in trio["m1"].timers if key.name == "snapshot"] in ([], keys)


@pytest.mark.parametrize("damage", ["cut", "changed", "gone", "another's"])
def test_a_snapshot_that_is_damaged_or_gone_is_refused(damage):
    trio = filled()
    trio.crash("m3")
    image = {name: frame_file(tuple(some)) for name, some in trio["m3"].disk.items()}
    name = snapshot_file_name(20)
    if damage == "cut":
        image[name] = image[name][:-1]
    elif damage == "changed":
        image[name] = image[name][:60] + bytes([image[name][60] ^ 1]) + image[name][61:]
    elif damage == "gone":
        del image[name]
    else:
        image[name] = frame_file(tuple(trio["m1"].disk[name]))
    trio["m3"].image = image
    with pytest.raises(StorageCorrupt):
        trio.boot("m3")


def test_a_rotation_of_the_data_key_re_encrypts_snapshot_and_log():
    trio = filled()
    old = {name: list(some) for name, some in trio["m2"].disk.items()}
    trio.step(
        "m2", lambda m: (m.replica.consensus.keys.rotate(), m.replica.consensus.process_ready())
    )
    trio.settle()
    assert not [file for file in trio["m2"].disk if is_segment_file(file) and file in old]
    assert trio["m2"].disk[snapshot_file_name(20)] != old[snapshot_file_name(20)]
    trio.crash("m2")
    trio.boot("m2")
    trio.advance(3 * SECOND)
    assert tables(trio, "m2") == tables(trio, trio.leader)
    assert snapshots(trio, "m2") == [snapshot_file_name(20)]


def test_keys_that_are_gone_beside_a_snapshot_are_refused():
    trio = filled()
    trio.crash("m3")
    trio["m3"].image = {
        snapshot_file_name(20): frame_file(tuple(trio["m3"].disk[snapshot_file_name(20)]))
    }
    with pytest.raises(StorageCorrupt, match="the file is missing"):
        trio.boot("m3")


def test_a_lone_manager_makes_snapshots_too():
    trio = filled(size=1)
    trio.crash("m1")
    trio.boot("m1")
    trio.advance(40 * SECOND)
    assert len(tables(trio, "m1")[1]) == 25


def test_a_leaders_snapshot_that_this_version_cant_read_stops_the_manager(monkeypatch):
    trio = Trio(raft=TINY)
    trio.crash("m3")
    write(trio, 0, 25)
    trio.boot("m3")

    def refuse(data: bytes) -> None:
        raise StorageCorrupt("snapshot with an object of an unknown kind")

    monkeypatch.setattr("simswarm.swarm.manager.replica.decode_objects", refuse)
    files = set(trio["m3"].disk)
    trio.advance(3 * SECOND)
    assert trio["m3"].halted == ("raft snapshot at 20: snapshot with an object of an unknown kind")
    assert {file for file in trio["m3"].disk if is_snapshot(file)} <= files, "nothing is stored"
    monkeypatch.undo()
    trio.boot("m3")
    trio.advance(3 * SECOND)
    assert tables(trio, "m3") == tables(trio, "m1")


def test_a_snapshot_that_cant_be_written_stops_the_manager():
    trio = Trio(raft=TINY)
    write(trio, 0, 5)
    trio["m3"].held = True
    write(trio, 5, 12)
    trio.advance(2 * SECOND)
    waiting = trio["m3"].unsynced
    while not is_snapshot(waiting[0].file):
        trio._write(trio["m3"])
    trio["m3"].failing = "EIO"
    trio._write(trio["m3"])
    assert trio["m3"].halted == "raft snapshot: write or fsync failed: EIO"


def settle(trio: Trio, **settings: int) -> None:
    """Change settings of the whole swarm."""
    cluster = trio.ask(trio.leader, GetCluster()).cluster
    spec = replace(cluster.spec, **settings)
    answer = trio.ask(trio.leader, UpdateCluster(cluster.id, cluster.meta.version, spec))
    assert isinstance(answer, ClusterResult), answer


def test_running_managers_follow_the_settings_of_the_swarm():
    trio = filled(12)
    made = snapshot_file_name(10)
    assert snapshots(trio, "m2") == [made]
    settle(trio, snapshot_interval=5, snapshot_keep=1, old_snapshots=2)
    write(trio, 12, 30)
    trio.advance(2 * SECOND)
    for name in trio.hosts:
        indexes = [index for _, index in records(trio, name)]
        assert [b - a for a, b in pairwise(indexes[1:])] == [5] * (len(indexes) - 2)
        assert snapshots(trio, name) == [snapshot_file_name(at) for at in indexes[-3:]]
        assert log_of(trio, name).compacted_index == indexes[-1] - 1
    settle(trio, snapshot_interval=0)
    before = len(records(trio, "m1"))
    write(trio, 30, 45)
    assert len(records(trio, "m1")) == before
