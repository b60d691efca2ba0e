"""Keys are written first, and a crash during a rotation leaves a readable disk."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import FailedPrecondition, StorageCorrupt
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Service
from simswarm.swarm.pki.datakeys import WrongKey, decode_keys, format_unlock_key
from simswarm.swarm.pki.encryption import KeyEncrypter
from simswarm.swarm.raft import Entry, HardState
from simswarm.swarm.raftmember.keys import KEYS_FILE, DataKeyManager
from simswarm.swarm.raftmember.wal import WriteAheadLog, is_segment_file, read
from simswarm.swarm.wire import codec
from tests.swarm.manager.manager_group import ManagerGroup, create
from tests.swarm.raftmember.manual_disk import ManualDisk

UNLOCK, OTHER = b"u" * 32, b"o" * 32
ENTRIES = tuple(Entry(1, number, b"MARKER %d" % number) for number in range(1, 7))


class Machine:
    """Keys and log of one manager, driven as its replica drives them."""

    def __init__(self, files: dict[str, list[bytes]], unlock: bytes, boot: int) -> None:
        self.disk = ManualDisk()
        self.disk.files = files
        self.out = Outbox(codec.encode, Now(0, 0))
        disk = self.disk.image()
        self.keys = DataKeyManager(disk, unlock, self.out, Entropy(boot))
        self.image = read(disk, self.keys.encrypter)
        self.wal = WriteAheadLog(self.out, self.keys.encrypter, 60)
        self.wal.repair(self.image)

    def run(self, writes: int | None = None) -> int:
        """End so many writes (None: all), as long as there are any; returns how many."""
        ended = 0
        while writes is None or ended < writes:
            if self.keys.usable and self.keys.rewrite_due and not self.wal.barrier:
                self.keys.on_log_rewrite_started(self.wal.rewrite(self.entries))
            self.disk.take(self.out.drain())
            if not self.disk.waiting:
                break
            token = self.disk.complete_write().token
            ended += 1
            batch = self.wal.on_write_completed(token)
            if batch is None:
                self.keys.on_write_completed(token)
            elif batch.obsolete:
                self.keys.on_log_write_completed(token)
                self.wal.remove(batch.obsolete)
        return ended

    @property
    def entries(self) -> tuple[Entry, ...]:
        return read(self.disk.image(), self.keys.encrypter).entries


def filled(unlock: bytes = b"") -> dict[str, list[bytes]]:
    machine = Machine({}, unlock, 1)
    machine.run()
    for entry in ENTRIES:
        machine.wal.append((entry,), HardState(1, 1, entry.index))
        machine.run()
    return machine.disk.files


def copied(files: dict[str, list[bytes]]) -> dict[str, list[bytes]]:
    return {name: list(records) for name, records in files.items()}


def current(files: dict[str, list[bytes]], unlock: bytes = b"") -> bytes:
    keys = decode_keys(files[KEYS_FILE][0], unlock)
    assert not keys.pending
    return keys.current


def test_keys_are_durable_before_anything_is_encrypted():
    machine = Machine({}, b"", 1)
    assert not machine.keys.usable
    machine.run(1)
    assert machine.keys.usable
    assert list(machine.disk.files) == [KEYS_FILE]


@pytest.mark.parametrize("unlock", [b"", UNLOCK])
def test_mgr16_a_rotation_of_the_data_key_survives_a_crash_at_every_write(unlock):
    before = filled(unlock)
    old = current(before, unlock)
    whole = Machine(copied(before), unlock, 2)
    whole.keys.rotate()
    steps = whole.run()
    assert steps > 6, "keys, log, keys, and the old segments"
    for crash in range(steps + 1):
        machine = Machine(copied(before), unlock, 2)
        machine.keys.rotate()
        machine.run(crash)
        again = Machine(machine.disk.files, unlock, 3)
        assert again.image.entries == ENTRIES, crash
        assert again.image.hard_state == HardState(1, 1, 6), crash
        again.run()
        if crash == 0:
            continue  # the rotation had not begun
        after = again.disk.files
        assert current(after, unlock) != old
        reader = KeyEncrypter((current(after, unlock),), Entropy(9))
        assert read(again.disk.image(), reader).entries == ENTRIES, "all of it with the new key"
        assert len(list(filter(is_segment_file, after))) == 1


def test_mgr16_new_records_are_encrypted_with_the_pending_key_once_it_is_durable():
    machine = Machine(filled(), b"", 2)
    keys = machine.keys.encrypter.keys
    machine.keys.rotate()
    assert machine.keys.encrypter.keys == keys
    machine.run(1)
    assert machine.keys.encrypter.keys[0] == keys[0]
    assert len(machine.keys.encrypter.keys) == 2
    machine.run()
    assert keys[0] not in machine.keys.encrypter.keys


def test_mgr16_a_second_rotation_starts_when_the_first_has_ended():
    machine = Machine(filled(), b"", 2)
    for _ in range(2):
        machine.keys.rotate()
        machine.keys.rotate()
        old = machine.keys.encrypter.keys[0]
        machine.run()
        assert old not in machine.keys.encrypter.keys
    assert machine.entries == ENTRIES


def test_mgr23_locking_encrypts_the_data_key_and_re_encrypts_everything():
    files = filled()
    open_key = current(files)
    assert open_key in files[KEYS_FILE][0]
    machine = Machine(files, b"", 2)
    machine.keys.lock(UNLOCK, 5)
    machine.run()
    with pytest.raises(WrongKey, match="locked"):
        Machine(copied(files), b"", 3)
    with pytest.raises(WrongKey, match="not its unlock key"):
        Machine(copied(files), OTHER, 3)
    assert current(files, UNLOCK) != open_key
    assert Machine(copied(files), UNLOCK, 3).image.entries == ENTRIES
    again = Machine(files, UNLOCK, 3)
    with pytest.raises(FailedPrecondition):
        again.keys.lock(OTHER, 5)
    data_key = current(files, UNLOCK)
    again.keys.lock(OTHER, 6)
    assert again.run() == 1, "another lock is one write"
    assert current(files, OTHER) == data_key


def test_mgr24_locking_during_a_rotation_leaves_no_key_that_was_unencrypted():
    before = filled()
    begun = Machine(copied(before), b"", 2)
    begun.keys.rotate()
    begun.run(1)
    clear = decode_keys(begun.disk.files[KEYS_FILE][0], b"")
    assert clear.pending
    steps = 1
    for crash in range(100):
        machine = Machine(copied(begun.disk.files), b"", 3)
        machine.keys.lock(UNLOCK, 5)
        steps = machine.run(crash)
        locked = UNLOCK if crash else b""  # the lock itself may not be durable yet
        again = Machine(machine.disk.files, locked, 4)
        again.keys.lock(UNLOCK, 5)
        again.run()
        assert current(again.disk.files, UNLOCK) not in clear.readable, crash
        assert again.entries == ENTRIES
        if steps < crash:
            break
    assert steps > 10, "two rotations"


def test_a_key_file_that_is_missing_or_damaged_is_refused():
    files = filled()
    for records in ([], [b"x"], files[KEYS_FILE] * 2):
        with pytest.raises(StorageCorrupt, match="keys: "):
            Machine({**files, KEYS_FILE: records}, b"", 2)
    rest = {name: records for name, records in files.items() if name != KEYS_FILE}
    with pytest.raises(StorageCorrupt, match="missing"):
        Machine(rest, b"", 2)
    content = frame_file(tuple(files[KEYS_FILE]))
    for size in range(len(content)):
        disk = {KEYS_FILE: content[:size]}
        with pytest.raises(StorageCorrupt):
            DataKeyManager(disk, b"", Outbox(codec.encode, Now(0, 0)), Entropy(1))


# ── in a manager ─────────────────────────────────────────────────────────────────────────────


def test_each_manager_has_its_own_keys_and_encrypts_everything():
    managers = ManagerGroup()
    managers.request("m1", create("a-service-that-nobody-may-read"))
    managers.advance(2 * SECOND)
    disks = [b"".join(host.read_disk().values()) for host in managers.hosts.values()]
    assert not any(b"nobody-may-read" in disk for disk in disks)
    assert len({current(host.disk) for host in managers.hosts.values()}) == 3


def test_mgr16_a_manager_rotates_its_key_and_boots_from_the_new_files():
    managers = ManagerGroup()
    for host in managers.hosts.values():
        host.config = replace(host.config, raft=replace(host.config.raft, segment_bytes=500))
        managers.crash(host.name)
        managers.boot(host.name)
    managers.advance(30 * SECOND)
    for number in range(5):
        managers.request("m1", create(f"before{number}"))
    leader, old = managers.leader, current(managers[managers.leader].disk)
    managers.step(leader, lambda m: m.replica.consensus.keys.rotate())
    managers.request("m1", create("during"))
    managers.advance(2 * SECOND)
    assert current(managers[leader].disk) != old
    managers.request("m1", create("after"))
    managers.crash(leader)
    managers.boot(leader)
    managers.advance(60 * SECOND)
    names = {service.spec.name for service in managers.manager(leader).store.find(Service)}
    assert names == {*(f"before{number}" for number in range(5)), "during", "after"}


def test_a_locked_manager_boots_with_its_unlock_key_alone():
    managers = ManagerGroup()
    host = managers["m2"]
    managers.step("m2", lambda m: m.replica.consensus.keys.lock(UNLOCK, 3))
    managers.advance(2 * SECOND)
    managers.crash("m2")
    with pytest.raises(WrongKey):
        managers.boot("m2")
    host.config = replace(host.config, unlock_key=format_unlock_key(UNLOCK))
    managers.boot("m2")
    managers.advance(2 * SECOND)
    assert managers.manager("m2").replica.consensus.raw.raft.commit > 0
