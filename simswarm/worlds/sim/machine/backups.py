"""Copies a manager's swarm directory as a stopped dockerd leaves it."""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.raft.messages import HardState, RaftID
from simswarm.swarm.raftmember.consensus import Consensus
from simswarm.swarm.raftmember.wal import ClosingRecord
from simswarm.worlds.sim.machine.disk import Disk
from simswarm.worlds.sim.machine.files import File


class MemberState(NamedTuple):
    """The state of a Raft member at one moment."""

    raft_id: RaftID
    hard_state: HardState
    is_only_voter: bool
    closing_record: ClosingRecord | None


class Backup(NamedTuple):
    """The files of a manager, and the state of the Raft member that wrote them."""

    files: tuple[File, ...]
    member: MemberState


def read_member_state(consensus: Consensus) -> MemberState:
    """Return the current state of a running Raft member, without changing the member."""
    raft = consensus.raw.raft
    hard_state = HardState(raft.term, raft.vote, raft.log.committed)
    return MemberState(
        raft_id=raft.id,
        hard_state=hard_state,
        is_only_voter=raft.is_voter and not raft.voter_peers,
        closing_record=consensus.wal.build_closing_record(hard_state),
    )


def take_backup(disk: Disk, member: MemberState) -> Backup:
    """Copy a manager's files, and complete the copy of its log with the commit index.

    The log stores the commit index only along with later entries. Without the closing record,
    `--force-new-cluster` would discard the last change before the backup as uncommitted.
    """
    files = disk.copy()
    if (closing := member.closing_record) is not None:
        for file in files:
            # A segment of another length lacks writes, so the commit index may be beyond its end.
            if file.name == closing.file and len(file.records) == closing.position:
                file.apply(Write(file.name, WriteMode.APPEND, (closing.record,), 0))
    return Backup(tuple(files), member)
