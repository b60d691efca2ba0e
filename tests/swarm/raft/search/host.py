"""One Raft member from its start to its crash, with its disk and its application's state."""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field

from simswarm.hunt.raft.steps.checked_node import CheckedNode
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import (
    Entropy,
    Entry,
    Index,
    Membership,
    RaftConfig,
    Ready,
    Role,
    Term,
)
from tests.swarm.raft.disk_image import DiskImage
from tests.swarm.raft.search.network import Packet


@dataclass(slots=True)
class Write:
    """A batch that is not durable yet, and the packets that must wait for it."""

    batch: Ready
    waiting: list[Packet] = field(default_factory=list)


class Read(Value, frozen=True):
    """The circumstances in which a linearizable read began."""

    commit: Index
    """The highest index that any member had committed."""
    is_forwarded: bool


class MemberState(Value, frozen=True):
    """The part of a member's state that `state_laws` compares from step to step."""

    term: Term
    role: Role
    membership: Membership
    commit: Index
    applied: Index
    compacted: Index
    entries: tuple[Entry, ...]

    def has_entry(self, entry: Entry) -> bool:
        """Return True if the log contains the entry, or if its index is compacted."""
        at = entry.index - self.compacted - 1
        return at < 0 or (at < len(self.entries) and self.entries[at] == entry)


class Host:
    """A member that has started from a disk. Only the disk survives a crash."""

    def __init__(self, config: RaftConfig, entropy: Entropy, disk: DiskImage) -> None:
        self.id = config.id
        self.disk = disk
        self.node = CheckedNode(
            config,
            entropy,
            hard_state=disk.hard_state,
            entries=disk.entries,
            snapshot=disk.snapshot,
        )
        self.raft = self.node.raft
        self.writes: deque[Write] = deque()
        self.reads: dict[int, Read] = {}
        """The pending reads, by the step in which they began, which is also their request id."""
        self.applied = disk.snapshot_index
        """The index of the last entry in the state machine."""
        self.checked = MemberState(
            term=disk.hard_state.term,
            role=Role.FOLLOWER,
            membership=Membership(),
            commit=self.applied,
            applied=self.applied,
            compacted=0,
            entries=(),
        )
        """The state at the last check or, before the first check, what the disk guarantees."""

    def __str__(self) -> str:
        return f"m{self.id}"

    @property
    def is_leader(self) -> bool:
        return self.raft.role is Role.LEADER

    def capture_state(self) -> MemberState:
        raft = self.raft
        log = raft.log
        return MemberState(
            raft.term,
            raft.role,
            raft.membership,
            log.committed,
            log.applied,
            log.compacted_index,
            log.entries(),
        )


def encode_state_machine(applied: Index) -> bytes:
    """Return a snapshot's data. All members apply the same entries, so the index is enough."""
    return b"state at %d" % applied
