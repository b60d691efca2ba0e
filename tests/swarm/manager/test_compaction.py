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
from tests.swarm.manager.manager_group import ManagerGroup, create

TINY = RaftSettings(snapshot_interval=10, snapshot_keep=3, segment_bytes=600)


def filled(count: int = 25, size: int = 3, **settings) -> ManagerGroup:
    managers = ManagerGroup(size, raft=TINY, **settings)
    write(managers, 0, count)
    managers.advance(2 * SECOND)
    return managers


def write(managers: ManagerGroup, first: int, last: int) -> None:
    for number in range(first, last):
        assert isinstance(managers.request(managers.leader, create(f"s{number}")), ServiceResult)


def tables(managers: ManagerGroup, name: str):
    return [managers.manager(name).store.find(kind) for kind in KINDS.values()]


def snapshots(managers: ManagerGroup, name: str) -> list[str]:
    return sorted(file for file in managers[name].disk if is_snapshot(file))


def log_of(managers: ManagerGroup, name: str):
    return managers.manager(name).replica.consensus.raw.raft.log


def records(managers: ManagerGroup, name: str) -> list[tuple[str, int]]:
    return [(made["action"], made["index"]) for made in managers[name].records("raft.snapshot")]


def test_mgr15_every_manager_takes_snapshots_at_the_same_indexes_and_compacts_its_log():
    managers = filled()
    for name in managers.hosts:
        assert records(managers, name) == [("made", 10), ("made", 20)]
        assert snapshots(managers, name) == [snapshot_file_name(20)]
        assert log_of(managers, name).compacted_index == 17
        segments = [file for file in managers[name].disk if is_segment_file(file)]
        assert 1 < len(segments) < 10, "the first ones are gone"
        assert min(segments) != "wal/0000000000000001"
    data = {
        managers.manager(name).replica.consensus.raw.raft.snapshot.data for name in managers.hosts
    }
    assert len(data) == 1


def test_mgr15_a_manager_boots_from_its_snapshot_and_the_log_behind_it():
    managers = filled()
    for name in managers.hosts:
        managers.crash(name)
    for name in managers.hosts:
        managers.boot(name)
        assert managers.manager(name).store.index >= 20
    managers.advance(40 * SECOND)
    assert len(tables(managers, managers.leader)[1]) == 25
    write(managers, 25, 30)
    managers.advance(2 * SECOND)
    assert tables(managers, "m1") == tables(managers, "m2") == tables(managers, "m3")


def test_mgr15_a_follower_that_is_missing_compacted_entries_gets_the_leaders_snapshot():
    managers = ManagerGroup(raft=TINY)
    managers.crash("m3")
    write(managers, 0, 25)
    managers.boot("m3")
    managers.advance(5 * SECOND)
    assert records(managers, "m3") == [("installed", 20)]
    assert tables(managers, "m3") == tables(managers, "m1")
    assert log_of(managers, "m3").compacted_index == 20
    assert snapshots(managers, "m3") == [snapshot_file_name(20)]
    managers.crash("m3")
    managers.boot("m3")
    assert managers.manager("m3").store.index >= 20
    write(managers, 25, 40)
    managers.advance(2 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")
    assert [kind for kind, _ in records(managers, "m3")] == ["installed", "made", "made"]


def test_a_snapshot_is_sent_in_chunks_and_its_status_is_reported(monkeypatch):
    monkeypatch.setattr(snapshots_module.split_snapshot, "__defaults__", (100,))
    managers = ManagerGroup(raft=TINY)
    managers.crash("m3")
    write(managers, 0, 25)
    for name in ("m1", "m2"):
        monkeypatch.setattr(managers.manager(name).replica.consensus, "_chunk_bytes", 100)
    managers.boot("m3")
    managers.sent.clear()
    for _ in range(40):
        managers.wire.reverse()  # what is under way arrives backwards
        managers.advance(SECOND // 8)
    sent = [codec.decode(send.frame) for _, send in managers.sent]
    chunks = [message for message in sent if isinstance(message, SnapshotChunk)]
    assert len(chunks) > 5
    chunk = codec.tags(SnapshotChunk)
    channels = {
        send.channel.name for _, send in managers.sent if codec.peek_tag(send.frame) in chunk
    }
    assert channels == {"BULK"}
    assert any(isinstance(message, SnapshotStatus) and message.arrived for message in sent)
    assert tables(managers, "m3") == tables(managers, "m1")


def test_a_follower_that_dies_half_way_gets_the_snapshot_again():
    managers = ManagerGroup(raft=TINY)
    managers.crash("m3")
    before = log_of(managers, "m1").last_index
    write(managers, 0, 25)
    managers.boot("m3")
    managers["m3"].held = True
    managers.advance(3 * SECOND)
    assert managers.manager("m3").store.index >= 20, "it is loaded, and not durable yet"
    managers.crash("m3")
    managers.boot("m3")
    assert managers.manager("m3").store.index <= before
    managers["m3"].held = False
    managers.advance(5 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")


@pytest.mark.parametrize("kept", range(8))
def test_a_crash_at_any_write_of_an_installation_leaves_the_old_or_the_new_state(kept):
    managers = ManagerGroup(raft=TINY)
    write(managers, 0, 3)
    managers.advance(2 * SECOND)
    managers.crash("m3")
    write(managers, 3, 25)
    managers.boot("m3")
    before = managers.manager("m3").store.index
    managers["m3"].held = True
    for _ in range(kept):
        managers.advance(2 * SECOND)
        if managers["m3"].unsynced:
            managers._write(managers["m3"])
    managers.crash("m3")
    managers.boot("m3")
    index = managers.manager("m3").store.index
    assert index in (before, 4, 5) or index >= 20, index
    managers["m3"].held = False
    managers.advance(5 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")


def test_an_own_snapshot_waits_until_the_log_is_durable_up_to_it():
    managers = ManagerGroup(raft=TINY)
    write(managers, 0, 5)
    managers["m3"].held = True
    write(managers, 5, 12)
    managers.advance(2 * SECOND)
    waiting = managers["m3"].unsynced
    assert managers.manager("m3").store.index >= 10, "the others' majority has committed it"
    assert not any(is_snapshot(held.file) for held in waiting)
    while any(is_segment_file(held.file) for held in waiting):
        managers._write(managers["m3"])
    assert [held.file for held in waiting if is_snapshot(held.file)] == [snapshot_file_name(10)]


def test_a_large_state_is_encoded_by_timer_a_slice_at_a_time(monkeypatch):
    monkeypatch.setattr("simswarm.swarm.manager.replica.encode_objects.__defaults__", (4,))
    managers = filled(12)
    keys = [("raft", 0, "snapshot")]
    assert all(records(managers, name) == [("made", 10)] for name in managers.hosts)
    assert [tuple(key) for key in managers["m1"].timers if key.name == "snapshot"] in ([], keys)


@pytest.mark.parametrize("damage", ["cut", "changed", "gone", "another's"])
def test_a_snapshot_that_is_damaged_or_gone_is_refused(damage):
    managers = filled()
    managers.crash("m3")
    image = {name: frame_file(tuple(some)) for name, some in managers["m3"].disk.items()}
    name = snapshot_file_name(20)
    if damage == "cut":
        image[name] = image[name][:-1]
    elif damage == "changed":
        image[name] = image[name][:60] + bytes([image[name][60] ^ 1]) + image[name][61:]
    elif damage == "gone":
        del image[name]
    else:
        image[name] = frame_file(tuple(managers["m1"].disk[name]))
    managers["m3"].image = image
    with pytest.raises(StorageCorrupt):
        managers.boot("m3")


def test_a_rotation_of_the_data_key_re_encrypts_snapshot_and_log():
    managers = filled()
    old = {name: list(some) for name, some in managers["m2"].disk.items()}
    managers.step(
        "m2", lambda m: (m.replica.consensus.keys.rotate(), m.replica.consensus.process_ready())
    )
    managers.settle()
    assert not [file for file in managers["m2"].disk if is_segment_file(file) and file in old]
    assert managers["m2"].disk[snapshot_file_name(20)] != old[snapshot_file_name(20)]
    managers.crash("m2")
    managers.boot("m2")
    managers.advance(3 * SECOND)
    assert tables(managers, "m2") == tables(managers, managers.leader)
    assert snapshots(managers, "m2") == [snapshot_file_name(20)]


def test_keys_that_are_gone_beside_a_snapshot_are_refused():
    managers = filled()
    managers.crash("m3")
    managers["m3"].image = {
        snapshot_file_name(20): frame_file(tuple(managers["m3"].disk[snapshot_file_name(20)]))
    }
    with pytest.raises(StorageCorrupt, match="the file is missing"):
        managers.boot("m3")


def test_a_lone_manager_makes_snapshots_too():
    managers = filled(size=1)
    managers.crash("m1")
    managers.boot("m1")
    managers.advance(40 * SECOND)
    assert len(tables(managers, "m1")[1]) == 25


def test_a_leaders_snapshot_that_this_version_cant_read_stops_the_manager(monkeypatch):
    managers = ManagerGroup(raft=TINY)
    managers.crash("m3")
    write(managers, 0, 25)
    managers.boot("m3")

    def refuse(data: bytes) -> None:
        raise StorageCorrupt("snapshot with an object of an unknown kind")

    monkeypatch.setattr("simswarm.swarm.manager.replica.decode_objects", refuse)
    files = set(managers["m3"].disk)
    managers.advance(3 * SECOND)
    assert managers["m3"].halted == (
        "raft snapshot at 20: snapshot with an object of an unknown kind"
    )
    assert {file for file in managers["m3"].disk if is_snapshot(file)} <= files, "nothing is stored"
    monkeypatch.undo()
    managers.boot("m3")
    managers.advance(3 * SECOND)
    assert tables(managers, "m3") == tables(managers, "m1")


def test_a_snapshot_that_cant_be_written_stops_the_manager():
    managers = ManagerGroup(raft=TINY)
    write(managers, 0, 5)
    managers["m3"].held = True
    write(managers, 5, 12)
    managers.advance(2 * SECOND)
    waiting = managers["m3"].unsynced
    while not is_snapshot(waiting[0].file):
        managers._write(managers["m3"])
    managers["m3"].failing = "EIO"
    managers._write(managers["m3"])
    assert managers["m3"].halted == "raft snapshot: write or fsync failed: EIO"


def settle(managers: ManagerGroup, **settings: int) -> None:
    """Change settings of the whole swarm."""
    cluster = managers.request(managers.leader, GetCluster()).cluster
    spec = replace(cluster.spec, **settings)
    answer = managers.request(
        managers.leader, UpdateCluster(cluster.id, cluster.meta.version, spec)
    )
    assert isinstance(answer, ClusterResult), answer


def test_running_managers_follow_the_settings_of_the_swarm():
    managers = filled(12)
    made = snapshot_file_name(10)
    assert snapshots(managers, "m2") == [made]
    settle(managers, snapshot_interval=5, snapshot_keep=1, old_snapshots=2)
    write(managers, 12, 30)
    managers.advance(2 * SECOND)
    for name in managers.hosts:
        indexes = [index for _, index in records(managers, name)]
        assert [b - a for a, b in pairwise(indexes[1:])] == [5] * (len(indexes) - 2)
        assert snapshots(managers, name) == [snapshot_file_name(at) for at in indexes[-3:]]
        assert log_of(managers, name).compacted_index == indexes[-1] - 1
    settle(managers, snapshot_interval=0)
    before = len(records(managers, "m1"))
    write(managers, 30, 45)
    assert len(records(managers, "m1")) == before
