"""The log of one member: entries, and how far they are durable, committed and applied.

    compacted ....... applied ....... committed ................ last
    compacted .............. persisted ........ submitted ...... last
                             durable            given to the disk

Entries up to `compacted_index` are gone: a snapshot replaces them, and only the last one's term is
kept. Entries after `submitted_index` wait for the next `Ready`. The log remembers the writes under
way in order, because a conflict may overwrite entries before their write has ended. Such a write
proves nothing about the entries that replaced them, even if a third write restores the first ones.

Invariants:
    I1. compacted <= applied <= committed <= last;  persisted <= submitted <= last.
    I2. Entry i is stored at index i; terms never fall along the log.
    I3. Entries at or below `committed` are never removed, except by a snapshot of them.

Source: PAPER 5.3; THESIS 5; etcd-io/raft log.go, log_unstable.go,
testdata/async_storage_writes_*.txt.
Not here: the content of snapshots, and when to take one (`rawnode`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from msgspec import Struct

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.raft.messages import Entry, EntryKind, Index, Snapshot, Term


class Log:
    """The entries after `compacted_index`, up to `last_index`."""

    __slots__ = (
        "_entries", "_writes", "applied", "committed", "compacted_index", "compacted_term",
        "last_index", "persisted", "submitted_index",
    )  # fmt: skip

    def __init__(
        self,
        entries: Sequence[Entry] = (),
        committed: Index = 0,
        applied: Index = 0,
        snapshot: Snapshot | None = None,
    ) -> None:
        """Restore a log from disk: all of `entries` and `snapshot` is durable.

        With a snapshot, the entries may begin anywhere up to the one after it.

        Raises:
            StorageCorrupt: a gap in the indexes, a term that falls, or a log that ends before its
                commit index.
        """
        self.compacted_index: Index = 0
        """Index of the last compacted entry; 0 if there is none."""
        self.compacted_term: Term = 0
        if snapshot is not None:
            entries = self._begin_with(snapshot, entries)
            committed = max(committed, snapshot.index)
            applied = max(applied, snapshot.index)
        self._entries = list(entries)
        _check_order(self._entries, self.compacted_index, self.compacted_term)
        last = self.compacted_index + len(self._entries)
        if max(committed, applied) > last:
            needed = max(committed, applied)
            raise StorageCorrupt(f"the log ends at {last}, but {needed} was committed in it")
        self.committed: Index = max(applied, committed)
        self.applied: Index = applied
        self.persisted: Index = last
        self.submitted_index: Index = last
        self.last_index: Index = last
        """Index of the last entry; `compacted_index` if the log is empty."""
        self._writes: deque[_WriteUnderWay] = deque()

    def _begin_with(self, snapshot: Snapshot, entries: Sequence[Entry]) -> Sequence[Entry]:
        first = entries[0].index if entries else snapshot.index + 1
        if first > snapshot.index:
            self.compacted_index, self.compacted_term = snapshot.index, snapshot.term
            return entries
        if not after_snapshot(entries, snapshot):
            raise StorageCorrupt(f"the log does not agree with the snapshot at {snapshot.index}")
        if first == 1:
            return entries
        # Keep older entries for slow followers. The first one only gives the term before the rest.
        self.compacted_index, self.compacted_term = first, entries[0].term
        return entries[1:]

    @property
    def last_term(self) -> Term:
        """Term of the last entry; 0 for an empty log."""
        return self._entries[-1].term if self._entries else self.compacted_term

    def term_at(self, index: Index) -> Term | None:
        """Return the term at an index: 0 at index 0, None if the entry is missing or compacted."""
        compacted = self.compacted_index
        if index <= compacted:
            return self.compacted_term if index == compacted else None
        return self._entries[index - compacted - 1].term if index <= self.last_index else None

    def entry(self, index: Index) -> Entry:
        """Return the entry at an index that exists."""
        assert self.compacted_index < index <= self.last_index
        return self._entries[index - self.compacted_index - 1]

    def entries(self, first: Index | None = None, last: Index | None = None) -> tuple[Entry, ...]:
        """Return the entries first .. last (default: all)."""
        start = 0 if first is None else first - self.compacted_index - 1
        assert start >= 0
        return tuple(
            self._entries[start : None if last is None else max(0, last - self.compacted_index)]
        )

    def batch(self, first: Index, max_bytes: int) -> tuple[Entry, ...]:
        """Return the entries from `first` on that fit in `max_bytes`, but at least one if any."""
        entries = self._entries
        if first > self.last_index:
            return ()
        start = first - self.compacted_index - 1
        room = max_bytes - len(entries[start].data)
        for end in range(start + 1, len(entries)):
            room -= len(entries[end].data)
            if room < 0:
                return tuple(entries[start:end])
        return tuple(entries[start:])

    def is_up_to_date(self, last_index: Index, last_term: Term) -> bool:
        """True if a log with this end is at least as up to date as this one (PAPER 5.4.1)."""
        own = self.last_term
        return last_term > own or (last_term == own and last_index >= self.last_index)

    def last_up_to_term(self, index: Index, term: Term) -> Index:
        """Return the largest index <= `index` whose term is <= `term`; 0 if there is none.

        Terms never fall along a log, so all entries after it differ from a log that has `term`
        there: a probe can skip a whole term at a time. Returns the index itself if it is compacted,
        because those terms are no longer known.
        """
        compacted, entries = self.compacted_index, self._entries
        index = max(0, min(index, self.last_index))
        while index > compacted and entries[index - compacted - 1].term > term:
            index -= 1
        return index

    def has_config(self, after: Index, last: Index) -> bool:
        """True if an entry in after + 1 .. last changes the configuration."""
        compacted = self.compacted_index
        return any(
            entry.kind is EntryKind.CONFIG
            for entry in self._entries[after - compacted : last - compacted]
        )

    def commit_proven_changes(self) -> None:
        """Commit all changes of configuration but the last: the log proves them committed.

        A leader appends a change only after it has applied the previous one. Without this rule, a
        member that lost its commit index in a crash could vote and campaign in a configuration that
        is several changes old, whose majorities need not overlap with the current ones.
        """
        changes = [entry.index for entry in self._entries if entry.kind is EntryKind.CONFIG]
        if len(changes) > 1:
            self.commit_to(changes[-2])

    def append(self, entry: Entry) -> None:
        """Add a leader's new entry at the end."""
        assert entry.index == self.last_index + 1
        self._entries.append(entry)
        self.last_index += 1

    def merge(self, entries: Sequence[Entry]) -> None:
        """Merge a leader's entries into the log; the entry before the first is known to match.

        Only a real conflict (same index, different term) removes entries: an old or duplicated
        message must not (PAPER figure 2, AppendEntries 3 and 4).
        """
        own, compacted = self._entries, self.compacted_index
        for position, entry in enumerate(entries):
            index = entry.index
            if index <= self.last_index and own[index - compacted - 1].term != entry.term:
                self._truncate(index)
            if index > self.last_index:
                own.extend(entries[position:])
                self.last_index = compacted + len(own)
                return

    def _truncate(self, index: Index) -> None:
        """Remove the entries from `index` on."""
        assert index > self.committed, "a committed entry is never removed"
        del self._entries[index - self.compacted_index - 1 :]
        kept = self.last_index = index - 1
        self.submitted_index = min(self.submitted_index, kept)
        self.persisted = min(self.persisted, kept)
        for write in self._writes:
            write.proves = min(write.proves, kept)

    def remove_uncommitted(self) -> None:
        """Remove the entries that are not known to be committed."""
        if self.last_index > self.committed:
            self._truncate(self.committed + 1)

    def commit_to(self, index: Index) -> bool:
        """Raise the commit index; False if it is already that high."""
        if index <= self.committed:
            return False
        assert index <= self.last_index, "only what is here can be committed here"
        self.committed = index
        return True

    def take_committed(self, max_bytes: int = 0) -> tuple[Entry, ...]:
        """Return the entries that are committed but not applied, and count them as applied.

        With a limit, return only as many as fit, but at least one if there is one.
        """
        first, last = self.applied + 1, self.committed
        if max_bytes:
            last = min(self.applied + len(self.batch(first, max_bytes)), last)
        self.applied = last
        return self.entries(first, last)

    def take_unwritten(self) -> tuple[Entry, ...]:
        """Return the entries not given to the disk yet, and count them as being written."""
        if self.submitted_index == self.last_index:
            return ()
        unwritten = self.entries(self.submitted_index + 1)
        last = self.submitted_index = self.last_index
        self._writes.append(_WriteUnderWay(unwritten[-1].term, last, last))
        return unwritten

    def compact(self, index: Index) -> None:
        """Remove the entries up to `index`; a snapshot replaces them."""
        assert self.compacted_index <= index <= self.applied, (
            "only what is applied is in a snapshot"
        )
        self.compacted_term = self.term_at(index) or 0
        del self._entries[: index - self.compacted_index]
        self.compacted_index = index

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the whole log by a leader's snapshot that conflicts with it."""
        assert snapshot.index > self.committed
        # Committed entries are contained in the snapshot. The others conflicted with the leader's
        # log, and writes of them that are still under way prove nothing about the new log.
        self.persisted = min(self.persisted, self.committed)
        for write in self._writes:
            write.proves = min(write.proves, self.committed)
        self._entries.clear()
        self.compacted_index, self.compacted_term = snapshot.index, snapshot.term
        self.committed = self.applied = self.last_index = self.submitted_index = snapshot.index

    def submit_snapshot(self, snapshot: Snapshot) -> None:
        """Note that a snapshot is being written; its write proves everything up to its index."""
        self._writes.append(_WriteUnderWay(snapshot.term, snapshot.index, snapshot.index))

    def on_persisted(self, term: Term, index: Index) -> None:
        """Note that the write that ended with this entry, and all writes before it, are durable."""
        while True:
            assert self._writes, "a write is acknowledged once, in order, by its last entry"
            write = self._writes.popleft()
            if write.proves > self.persisted:
                self.persisted = write.proves
            if write.index == index and write.term == term:
                return

    def check_invariants(self) -> None:
        """Assert I1, and I2 at the end of the log; `check_order` checks all of it."""
        last, entries = self.last_index, self._entries
        assert last == self.compacted_index + len(entries)
        assert self.compacted_index <= self.applied <= self.committed <= last
        assert self.persisted <= self.submitted_index <= last
        assert not entries or entries[-1].index == last

    def check_order(self) -> None:
        """Assert I2 for the whole log."""
        _check_order(self._entries, self.compacted_index, self.compacted_term)


class _WriteUnderWay(Struct, gc=False):
    """A write: its last entry, and the highest index that its completion still proves durable."""

    term: Term
    index: Index
    proves: Index


def after_snapshot(entries: Sequence[Entry], snapshot: Snapshot) -> Sequence[Entry]:
    """Return the stored entries that remain valid when this snapshot is stored after them.

    All of them if they agree with it at its index, otherwise none.
    """
    for entry in entries:
        if entry.index == snapshot.index:
            return entries if entry.term == snapshot.term else ()
    return ()


def _check_order(entries: Sequence[Entry], compacted: Index = 0, term: Term = 0) -> None:
    for index, entry in enumerate(entries, compacted + 1):
        if entry.index != index:
            raise StorageCorrupt(f"log entry {entry.index} stands at index {index}")
        if entry.term < term:
            raise StorageCorrupt(f"log entry {index} has term {entry.term} after term {term}")
        term = entry.term
