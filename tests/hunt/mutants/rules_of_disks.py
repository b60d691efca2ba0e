"""Rules that planted bugs of files and lost disks break (group D, M10, N10, R16)."""

from __future__ import annotations

from collections.abc import Iterator
from types import SimpleNamespace

from simswarm.hunt.raft.nemesis import Nemesis
from simswarm.hunt.raft.plan import Crash, Plan
from simswarm.swarm.base.effects import Halt, Outbox, Shutdown, TimerKey, Write, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame, frame_file
from simswarm.swarm.base.time import Now
from simswarm.swarm.pki.encryption import PLAIN
from simswarm.swarm.raft import Entry, HardState, Membership, Snapshot
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raftmember.consensus import REMOVED, Consensus
from simswarm.swarm.raftmember.keys import NoEncryption
from simswarm.swarm.raftmember.snapshots import Snapshotter, _SnapshotOrigin, read_snapshot
from simswarm.swarm.raftmember.wal import WriteAheadLog, read, segment_file_name
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.machine.files import File
from simswarm.worlds.sim.machine.spill_file import SpillFile
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import Group, member
from tests.swarm.raftmember.manual_disk import ManualDisk

FIRST, SECOND = segment_file_name(1), segment_file_name(2)


def entry(term, index):
    return Entry(term, index, b"%d.%d" % (term, index))


def write_batches(*batches, limit=1 << 20):
    """The files after these batches, all of them durable: (entries, hard state) each."""
    out, disk = Outbox(codec.encode, Now(0, 0)), ManualDisk()
    wal = WriteAheadLog(out, limit=limit)
    for entries, hard in batches:
        wal.append(entries, hard)
        disk.take(out.drain())
        while disk.waiting:
            wal.on_write_completed(disk.complete_write().token)
    return disk.files


def generate_crash_images(files: dict[str, list[bytes]]) -> Iterator[dict[str, bytes]]:
    """Yield every state in which a crash may leave a log that is one file; its header was written
    with the first batch."""
    records = files[FIRST]
    for kept in range(2, len(records) + 1):
        yield {FIRST: frame_file(tuple(records[:kept]))}


def image(files):
    return {name: frame_file(tuple(records)) for name, records in files.items()}


@rule("D05")
def has_every_wal_prefix_its_committed_entries():
    files = write_batches(([entry(1, 1)], HardState(1, 1, 0)), ([entry(1, 2)], HardState(1, 1, 2)))
    for disk in generate_crash_images(files):
        found = read(disk)
        Log(found.entries, found.hard_state.commit)
    return True


@rule("D08")
def is_corrupt_middle_record_refused():
    files = write_batches(*(([entry(1, n)], None) for n in range(1, 4)))
    damaged = bytearray(image(files)[FIRST])
    damaged[1 + len(frame(files[FIRST][0])) + 12] ^= 1
    try:
        read({FIRST: bytes(damaged)})
    except StorageCorrupt:
        return True
    return False


@rule("D09")
def is_torn_tail_truncated():
    files = write_batches(([entry(1, 1)], None))
    found = read({FIRST: image(files)[FIRST] + frame(b"half a record")[:-4]})
    return found.torn_bytes > 0 and len(found.entries) == 1


class _World:
    """A world in which every crash happens and nothing else does."""

    now = 0

    def __init__(self):
        self.env = SimpleNamespace(call_at=self.nothing, call_in=self.nothing)

    def nothing(self, *_):
        pass

    def crash(self, name, lose):
        return True


@rule("D11")
def is_member_marked_lost_after_disk_loss():
    nemesis = Nemesis(_World(), Plan())  # type: ignore[arg-type]
    nemesis._crash_member("m1", Crash(0, "m1", "disk", 10), "disk", "crash")
    return "m1" in nemesis.lost


@rule("M10")
def is_removed_member_never_restarted():
    later: list[object] = []
    world = _World()
    nemesis = Nemesis(world, Plan())  # type: ignore[arg-type]
    world.env.call_in = lambda *call: later.append(call)
    host = SimpleNamespace(name="m1", boot_number=1)
    nemesis.on_step(host, Shutdown(), [Halt(REMOVED)])  # type: ignore[arg-type]
    return "m1" in nemesis.removed and not later


@rule("N10")
def is_snapshot_write_atomic():
    out, disk = Outbox(codec.encode, Now(0, 0)), ManualDisk()
    snapshots = Snapshotter({}, NoEncryption(), out, TimerKey("manager", 1, "t"), 0, 0)
    snapshots._write_snapshot(Snapshot(5, 1, Membership((1,)), b"state"), _SnapshotOrigin.LEADER)
    disk.take(out.drain())
    while disk.waiting:
        disk.complete_write()
        read_snapshot(disk.image(), PLAIN)
    return True


@rule("D12")
def is_new_file_name_durable():
    file = File("x", SpillFile())
    file.apply(Write("x", WriteMode.REPLACE, (b"a",), 1))
    return not hasattr(file, "before")


@rule("D17")
def is_barrier_at_newest_write():
    out = Outbox(codec.encode, Now(0, 0))
    wal = WriteAheadLog(out)
    wal.append([entry(1, 1)], None)
    wal.append([entry(1, 2)], None)
    return wal.barrier == max(write.token for write in out.drain())


@rule("D18")
def has_new_segment_the_hard_state():
    files = write_batches(([entry(3, 1)], HardState(3, 2, 0)), ([entry(3, 2)], None), limit=1)
    del files[FIRST]
    return read(image(files), covered=1).hard_state == HardState(3, 2, 0)


@rule("D19")
def is_last_hard_state_recovered():
    files = write_batches(((), HardState(1, 1, 0)), ((), HardState(2, 3, 0)))
    return read(image(files)).hard_state == HardState(2, 3, 0)


@rule("D20")
def is_replaced_entry_dropped_on_recovery():
    files = write_batches(([entry(1, 1), entry(1, 2)], None), ([entry(2, 2)], None))
    return [found.term for found in read(image(files)).entries] == [1, 2]


def is_halted_by_write_error(node):
    reasons = []
    stub = SimpleNamespace(raw=node, halt=reasons.append)
    Consensus.on_write_error(stub, "fsync failed")  # type: ignore[arg-type]
    return bool(reasons)


@rule("D13")
def is_follower_halted_by_write_error():
    return is_halted_by_write_error(member())


@rule("R16")
def is_leader_halted_by_write_error():
    group = Group.of(3)
    group.elect(1)
    return is_halted_by_write_error(group[1])
