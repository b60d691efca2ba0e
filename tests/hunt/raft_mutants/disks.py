"""Planted bugs in Raft's persistence: write ordering, durability and recovery (group D).

`@bug` replaces the functions listed in `changes` with the decorated function, which receives the
original as its first argument. `caught_by` lists the invariants that should detect the bug.

Source: the report linked from each bug; https://www.usenix.org/conference/osdi14/technical-sessions/
presentation/pillai; etcd server/storage/wal.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from simswarm.hunt.mutants.examples import PREMATURE_DURABILITY, UNCHECKED
from simswarm.hunt.mutants.patch import Patch, bug, patched_bug
from simswarm.hunt.raft.nemesis import Nemesis
from simswarm.hunt.raft.plan import raft_id
from simswarm.swarm.base import records
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import HEADER, RecoveredRecords, recover
from simswarm.swarm.raft import Entry, HardState, Role, leader
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.rawnode import RawNode
from simswarm.swarm.raftmember.consensus import Consensus
from simswarm.swarm.raftmember.wal import WriteAheadLog
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.disk import Disk
from simswarm.worlds.sim.machine.files import File

WRONG_STATES = ("applied entries match the log", "linearizable", "state machine safety")


@bug(
    "D04",
    "a delayed write of truncated entries marks their replacements as durable",
    caught_by=(*PREMATURE_DURABILITY, "state machine safety"),
    changes="swarm.raft.log.Log._truncate",
    also=UNCHECKED,
    rule="a completed write makes only its own entries durable",
    report="https://github.com/etcd-io/raft/blob/main/testdata/"
    "async_storage_writes_append_aba_race.txt",
)
def _mark_replacement_entries_durable(original: Any, log: Log, index: int) -> None:
    under_way = [(write, write.durable_index) for write in log._writes]
    original(log, index)
    for write, proves in under_way:
        write.durable_index = proves


@bug(
    "D07",
    "a restarted member skips entries that are committed but not yet applied",
    caught_by=WRONG_STATES,
    changes="swarm.raft.rawnode.RawNode.__init__",
    rule="PAPER 5.3: lastApplied is volatile, entries are applied in order",
    report="https://github.com/MartinKalema/horizontal-scaling-convex/issues/145",
)
def _skip_unapplied_entries_on_restart(
    original: Any, node: RawNode, *args: Any, **kwargs: Any
) -> None:
    original(node, *args, **kwargs)
    log = node.raft.log
    log.applied = log.committed


@bug(
    "D13",
    "a failed write counts as written",
    caught_by=PREMATURE_DURABILITY,
    changes="swarm.raftmember.consensus.Consensus.on_write_error",
    rule="after a failed fsync the content of the disk is unknown: stop",
    report="https://www.usenix.org/conference/atc20/presentation/rebello",
)
def _treat_failed_write_as_durable(_: Any, member: Consensus, error: str) -> None:
    raft = member.raw.raft
    raft.log.persisted = raft.log.submitted_index
    if raft.role is Role.LEADER:
        leader.on_persisted(raft)


bug(
    "R16",
    "a leader keeps running after its own write failed",
    caught_by=(*PREMATURE_DURABILITY, "no impossible state (StorageCorrupt)", "log matching"),
    changes="swarm.raftmember.consensus.Consensus.on_write_error",
    rule="PAPER fig. 2: the log is on stable storage",
    report="https://github.com/cowsql/raft/pull/101",
)(lambda original, member, error: member.raw.raft.role is Role.LEADER or original(member, error))


def _clamp_submitted_index(original: Any, log: Log) -> Any:
    log.submitted_index = min(log.submitted_index, log.last_index)
    return original(log)


@bug(
    "D15",
    "entries that replace others are not written",
    caught_by=(
        "followers store what matches",
        *PREMATURE_DURABILITY,
        "log matching",
        "state machine safety",
    ),
    changes="swarm.raft.log.Log._truncate",
    also={**UNCHECKED, "swarm.raft.log.Log.take_unwritten": _clamp_submitted_index},
    rule="a write at an index replaces all stored entries from there on",
)
def _skip_writing_replacement_entries(original: Any, log: Log, index: int) -> None:
    submitted = log.submitted_index
    original(log, index)
    log.submitted_index = log.persisted = submitted


UNREADABLE = ("no impossible state (StorageCorrupt)",)
DATA_LOSS = (
    "committed entries are durable",
    "durable before acknowledged",
    "one vote per term",
    "terms never decrease",
    "leader completeness",
    "state machine safety",
    "no conflict with committed entries",
    "durable data is read back",
    "applied entries match the log",
    *UNREADABLE,
)


@bug(
    "D05",
    "the commit index goes to the disk before its entries",
    caught_by=(*UNREADABLE, *DATA_LOSS),
    changes="swarm.raftmember.wal.WriteAheadLog.append",
    rule="a persisted commit index refers only to persisted entries",
    report="https://github.com/qdrant/qdrant/pull/1172",
)
def _write_commit_index_before_entries(
    original: Any, wal: WriteAheadLog, entries: Sequence[Entry], hard: HardState | None
) -> None:
    original(wal, (), hard)
    original(wal, entries, None)


@bug(
    "D08",
    "an unreadable record is taken for the end of the log",
    caught_by=DATA_LOSS,
    changes="swarm.raftmember.wal.recover",
    rule="damage in the middle of a log is refused",
    report="https://github.com/eBay/NuRaft/issues/185",
)
def _treat_corruption_as_end_of_log(_: Any, contents: bytes, name: str) -> RecoveredRecords:
    try:
        return recover(contents, name)
    except StorageCorrupt:
        good: list[bytes] = []
        position = len(HEADER)
        while (payload := records._read_payload_at(contents, position)) is not None:
            good.append(payload)
            position += records._FRAME.size + len(payload)
        return RecoveredRecords(tuple(good), len(contents) - position)


@bug(
    "D09",
    "a torn last record prevents startup",
    caught_by=UNREADABLE,
    changes="swarm.raftmember.wal.recover",
    rule="an incomplete record at the end of a log is cut off",
    report="https://github.com/moby/swarmkit/pull/2959",
)
def _fail_startup_on_torn_record(_: Any, contents: bytes, name: str) -> RecoveredRecords:
    found = recover(contents, name)
    if found.torn_bytes:
        raise StorageCorrupt(f"{name}: short record")
    return found


@bug(
    "D11",
    "a member rejoins with an empty disk under its old id",
    caught_by=DATA_LOSS,
    changes="hunt.raft.nemesis.Nemesis._crash_member",
    rule="a member id is never used again",
    report="https://github.com/moby/moby/issues/29180",
)
def _restart_member_with_empty_disk(original: Any, nemesis: Nemesis, *args: object) -> None:
    before = list(nemesis.lost)
    original(nemesis, *args)
    for name in [name for name in nemesis.lost if name not in before]:
        del nemesis.lost[name]


@bug(
    "M10",
    "a removed member starts again with an empty disk under its old id",
    caught_by=DATA_LOSS,
    changes="hunt.raft.nemesis.Nemesis.on_step",
    rule="a removed member needs a new id to join again",
    report="https://github.com/moby/swarmkit/issues/1991",
)
def _restart_removed_member_with_empty_disk(
    original: Any, nemesis: Nemesis, host: Host, *args: Any
) -> None:
    def restart_empty(name: str) -> None:
        nemesis.operator._removed.pop(raft_id(name), None)
        nemesis.world.restart(name)
        nemesis.world.crash(name, "disk")
        nemesis.world.restart(name)

    before = len(nemesis.removed)
    original(nemesis, host, *args)
    if len(nemesis.removed) > before:
        nemesis._schedule_after(nemesis.plan.max_election_timeout, restart_empty, host.name)


@patched_bug(
    "D12",
    "the directory is not synced, so a power loss deletes a new file",
    caught_by=DATA_LOSS,
    changes="worlds.sim.machine.files.File.apply",
    rule="the directory is synced after a file is created or replaced",
    report="https://www.usenix.org/conference/osdi14/technical-sessions/presentation/pillai",
)
def _lose_new_files_on_power_loss(patch: Patch) -> None:
    apply, load, crash = File.apply, Disk.load, Disk.crash

    def record_new_file(file: Any, write: Write) -> None:
        if not hasattr(file, "before") and (write.mode is not WriteMode.APPEND or not file.exists):
            file.before = file.exists, file.records.copy(), dict(file.damaged)
        apply(file, write)

    def forget_new_files(disk: Disk) -> dict[str, bytes]:
        for file in disk._files.values():
            vars(file).pop("before", None)
        return load(disk)

    def lose(disk: Disk, lost: Any) -> None:
        for file in disk._files.values() if lost == "unsynced" else ():
            before = vars(file).pop("before", None)
            if before is not None and disk._draws.draw_bool(500_000):
                file.exists, file.records, file.damaged = before
                file.pending.clear()
        crash(disk, lost)

    patch.attribute(File, "apply", record_new_file)
    patch.attribute(Disk, "load", forget_new_files)
    patch.attribute(Disk, "crash", lose)


bug(
    "D17",
    "a message waits for the oldest pending write instead of its own",
    caught_by=DATA_LOSS,
    changes="swarm.raftmember.wal.WriteAheadLog.barrier",
    rule="PAPER fig. 2: persistent before responding",
)(lambda _, wal: wal.pending_writes[0].token if wal.pending_writes else 0)


def _read_hard_state_from_segment_header(
    original: Any, reader: Any, segment: Any, encrypter: Any
) -> None:
    reader._hard = segment.head.hard_state
    original(reader, segment, encrypter)


@bug(
    "D18",
    "a new segment forgets term and vote",
    caught_by=DATA_LOSS,
    changes="swarm.raftmember.wal.WriteAheadLog._start_new_segment",
    also={"swarm.raftmember.wal._LogReader.read_segment": _read_hard_state_from_segment_header},
    rule="a segment begins with term and vote, because older segments are deleted",
    report="https://github.com/etcd-io/etcd/blob/main/server/storage/wal/wal.go",
)
def _omit_vote_from_new_segment(
    original: Any, wal: WriteAheadLog, *args: Any, **kwargs: Any
) -> Any:
    hard, wal._hard = wal._hard, None
    record = original(wal, *args, **kwargs)
    wal._hard = hard
    return record


bug(
    "D19",
    "recovery uses the first hard state in the log instead of the last",
    caught_by=DATA_LOSS,
    changes="swarm.raftmember.wal._LogReader._set_hard_state",
    rule="PAPER fig. 2: currentTerm and votedFor as they were last written",
)(lambda original, reader, record: original(reader, record) if reader._hard is None else None)


bug(
    "D20",
    "entries that were replaced come back after a restart",
    caught_by=DATA_LOSS,
    changes="swarm.raftmember.wal._LogReader._add_entry",
    rule="an entry replaces all stored entries from its index on",
)(
    lambda original, reader, entry: (
        original(reader, entry) if entry.index == reader._next_index else None
    )
)
