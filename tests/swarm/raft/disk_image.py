"""The durable state of a Raft member, without an encoding."""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.swarm.raft import Entry, HardState, Index, Snapshot, Term, after_snapshot

EMPTY_STATE = HardState(term=0, vote=0, commit=0)


@dataclass
class DiskImage:
    """The durable data on one member's disk."""

    hard_state: HardState = EMPTY_STATE
    entries: list[Entry] = field(default_factory=list)
    snapshot: Snapshot | None = None

    @property
    def snapshot_index(self) -> Index:
        return self.snapshot.index if self.snapshot else 0

    def has_entry(self, index: Index, term: Term | None) -> bool:
        """Return True if the entry is stored, or if the snapshot covers its index."""
        if index <= self.snapshot_index:
            return True
        at = index - self.entries[0].index if self.entries else -1
        return 0 <= at < len(self.entries) and self.entries[at].term == term

    def has_entries(self, entries: tuple[Entry, ...]) -> bool:
        """Return True if each of these consecutive entries is stored, or in the snapshot."""
        covered = self.snapshot_index
        if not entries or entries[-1].index <= covered:
            return True
        needed = entries[max(0, covered + 1 - entries[0].index) :]
        at = needed[0].index - self.entries[0].index if self.entries else 0
        return tuple(self.entries[at : at + len(needed)]) == needed

    def write(
        self,
        hard_state: HardState | None,
        entries: tuple[Entry, ...],
        snapshot: Snapshot | None = None,
    ) -> None:
        if snapshot is not None:
            self.entries = list(after_snapshot(self.entries, snapshot))
            self.snapshot = snapshot
        if hard_state is not None:
            self.hard_state = hard_state
        if entries:
            first = self.entries[0].index if self.entries else entries[0].index
            self.entries[entries[0].index - first :] = entries

    def compact(self, snapshot: Snapshot, keep: int) -> None:
        """Store a local snapshot, and drop all but the last `keep` entries that it covers."""
        if snapshot.index > self.snapshot_index:
            self.snapshot = snapshot
            self.entries = [e for e in self.entries if e.index > snapshot.index - keep]
