"""The Raft log of one member, with its persisted, committed and applied indexes.

    compacted ....... applied ....... committed ................ last
    compacted .............. persisted ........ submitted ...... last
                             durable            given to the disk

Entries up to `compacted_index` are gone: a snapshot replaces them, and only the last one's term is
kept. Entries after `submitted_index` wait for the next `Ready`. The log tracks pending writes in
order, because a conflict may overwrite entries before their write completes. Such a write doesn't
make the replacement entries durable, even if a third write restores the original entries (the ABA
problem).

Invariants:
    I1. compacted <= applied <= committed <= last;  persisted <= submitted <= last.
    I2. Entry i is stored at index i; terms never decrease along the log.
    I3. Entries at or below `committed` are never removed, except by a snapshot of them.

Source: PAPER 5.3; THESIS 5; etcd-io/raft log.go, log_unstable.go,
testdata/async_storage_writes_*.txt.

The application defines the content of snapshots, and decides when to take one (`rawnode.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from msgspec import Struct

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.raft.messages import Entry, EntryKind, Index, Snapshot, Term


class Log:
    """An in-memory Raft log: the entries after `compacted_index`, up to `last_index`."""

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
        """Create a log from durable state.

        Args:
            entries: The stored entries, from index 1 on. With a snapshot, they may begin at any
                index up to the one after the snapshot's.
            committed: The stored commit index.
            applied: The last index that the state machine already contains.
            snapshot: The latest stored snapshot, if there is one.

        Raises:
            StorageCorrupt: The indexes have a gap, a term decreases, the entries conflict with the
                snapshot, or the log ends before `committed` or `applied`.
        """
        self.compacted_index: Index = 0
        """Index of the last compacted entry; 0 if there is none."""
        self.compacted_term: Term = 0
        """Term of the last compacted entry; 0 if there is none."""
        if snapshot is not None:
            entries = self._start_from_snapshot(snapshot, entries)
            committed = max(committed, snapshot.index)
            applied = max(applied, snapshot.index)
        self._entries = list(entries)
        _check_entry_order(self._entries, self.compacted_index, self.compacted_term)
        last = self.compacted_index + len(self._entries)
        if max(committed, applied) > last:
            needed = max(committed, applied)
            raise StorageCorrupt(f"the log ends at {last}, but {needed} was committed in it")
        self.committed: Index = max(applied, committed)
        """The highest index known to be committed."""
        self.applied: Index = applied
        """The highest index returned to the application to be applied."""
        self.persisted: Index = last
        """The highest index that is durable on this member."""
        self.submitted_index: Index = last
        """The highest index returned to the application to be written."""
        self.last_index: Index = last
        """Index of the last entry; `compacted_index` if the log is empty."""
        self._writes: deque[_PendingWrite] = deque()

    def _start_from_snapshot(self, snapshot: Snapshot, entries: Sequence[Entry]) -> Sequence[Entry]:
        first = entries[0].index if entries else snapshot.index + 1
        if first > snapshot.index:
            self.compacted_index = snapshot.index
            self.compacted_term = snapshot.term
            return entries
        if not after_snapshot(entries, snapshot):
            raise StorageCorrupt(f"the log does not agree with the snapshot at {snapshot.index}")
        if first == 1:
            return entries
        # Keep older entries for slow followers. The first one only gives the term before the rest.
        self.compacted_index = first
        self.compacted_term = entries[0].term
        return entries[1:]

    @property
    def last_term(self) -> Term:
        """Term of the last entry; 0 for an empty log."""
        return self._entries[-1].term if self._entries else self.compacted_term

    def term_at(self, index: Index) -> Term | None:
        """Return an entry's term, or None if the entry doesn't exist or its term was compacted.

        Args:
            index: The entry's index. The term at `compacted_index` is retained; at index 0 it is 0.
        """
        compacted = self.compacted_index
        if index <= compacted:
            return self.compacted_term if index == compacted else None
        return self._entries[index - compacted - 1].term if index <= self.last_index else None

    def entry(self, index: Index) -> Entry:
        """Return the entry at an index.

        Args:
            index: An index above `compacted_index`, and at most `last_index`.
        """
        assert self.compacted_index < index <= self.last_index
        return self._entries[index - self.compacted_index - 1]

    def entries(self, first: Index | None = None, last: Index | None = None) -> tuple[Entry, ...]:
        """Return a range of entries, including both ends.

        Args:
            first: The first index, above `compacted_index`; None for the start of the log.
            last: The last index; None for the end of the log.
        """
        start = 0 if first is None else first - self.compacted_index - 1
        assert start >= 0
        return tuple(
            self._entries[start : None if last is None else max(0, last - self.compacted_index)]
        )

    def batch(self, first: Index, max_bytes: int) -> tuple[Entry, ...]:
        """Return consecutive entries up to a size limit, but at least one if any exists.

        Args:
            first: The index of the first entry, above `compacted_index`.
            max_bytes: The limit on the total size of the entries' data.
        """
        entries = self._entries
        if first > self.last_index:
            return ()
        start = first - self.compacted_index - 1
        remaining_bytes = max_bytes - len(entries[start].data)
        for end in range(start + 1, len(entries)):
            remaining_bytes -= len(entries[end].data)
            if remaining_bytes < 0:
                return tuple(entries[start:end])
        return tuple(entries[start:])

    def is_up_to_date(self, last_index: Index, last_term: Term) -> bool:
        """Return True if a candidate's log is at least as up to date as this one (PAPER 5.4.1).

        Args:
            last_index: The index of the candidate's last entry.
            last_term: The term of the candidate's last entry.
        """
        own = self.last_term
        return last_term > own or (last_term == own and last_index >= self.last_index)

    def find_last_index_up_to_term(self, index: Index, term: Term) -> Index:
        """Return the highest index <= `index` whose term is <= `term`, or 0 if there is none.

        Terms never decrease along a log, so all later entries conflict with a log that has `term`
        at `index`. This lets a probe skip a whole term at a time (etcd's `findConflictByTerm`). The
        search stops at the first compacted index, because older terms are unknown.

        Args:
            index: The index at which to start searching backward.
            term: The other log's term at `index`.
        """
        compacted = self.compacted_index
        entries = self._entries
        index = max(0, min(index, self.last_index))
        while index > compacted and entries[index - compacted - 1].term > term:
            index -= 1
        return index

    def has_config(self, after: Index, last: Index) -> bool:
        """Return True if a range of entries contains a configuration change.

        Args:
            after: The index before the first entry of the range.
            last: The last index of the range.
        """
        compacted = self.compacted_index
        return any(
            entry.kind is EntryKind.CONFIG
            for entry in self._entries[after - compacted : last - compacted]
        )

    def commit_proven_changes(self) -> None:
        """Advance the commit index to the second-to-last configuration change in the log.

        A leader appends a change only after it has applied the previous one. Without this rule, a
        member that lost its commit index in a crash could vote and campaign in a configuration that
        is several changes old, whose majorities need not overlap with the current ones.
        """
        changes = [entry.index for entry in self._entries if entry.kind is EntryKind.CONFIG]
        if len(changes) > 1:
            self.commit_to(changes[-2])

    def append(self, entry: Entry) -> None:
        """Append a new entry to a leader's log.

        Args:
            entry: The entry. Its index must be `last_index + 1`.
        """
        assert entry.index == self.last_index + 1
        self._entries.append(entry)
        self.last_index += 1

    def merge(self, entries: Sequence[Entry]) -> None:
        """Merge a leader's entries into a follower's log.

        Only a conflict (same index, different term) truncates the log. A stale or duplicated
        message must not (PAPER figure 2, AppendEntries 3 and 4).

        Args:
            entries: Consecutive entries. The caller must have checked that the entry before the
                first one matches the leader's.
        """
        own = self._entries
        compacted = self.compacted_index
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
        assert index > self.committed, "cannot remove a committed entry"
        del self._entries[index - self.compacted_index - 1 :]
        kept = self.last_index = index - 1
        self.submitted_index = min(self.submitted_index, kept)
        self.persisted = min(self.persisted, kept)
        for write in self._writes:
            write.durable_index = min(write.durable_index, kept)

    def remove_uncommitted(self) -> None:
        """Remove the entries that are not known to be committed."""
        if self.last_index > self.committed:
            self._truncate(self.committed + 1)

    def commit_to(self, index: Index) -> bool:
        """Advance the commit index. It never decreases.

        Args:
            index: The new commit index, at most `last_index`.

        Returns:
            True if the commit index has changed.
        """
        if index <= self.committed:
            return False
        assert index <= self.last_index, "cannot commit beyond the last index"
        self.committed = index
        return True

    def take_committed(self, max_bytes: int = 0) -> tuple[Entry, ...]:
        """Return the committed entries that are not applied yet, and mark them as applied.

        Args:
            max_bytes: The limit on the total size of the entries' data, or 0 for no limit. The
                first entry is returned even if it exceeds the limit.
        """
        first, last = self.applied + 1, self.committed
        if max_bytes:
            last = min(self.applied + len(self.batch(first, max_bytes)), last)
        self.applied = last
        return self.entries(first, last)

    def take_unwritten(self) -> tuple[Entry, ...]:
        """Return the entries that still have to be written, and record their write as pending."""
        if self.submitted_index == self.last_index:
            return ()
        unwritten = self.entries(self.submitted_index + 1)
        last = self.submitted_index = self.last_index
        self._writes.append(_PendingWrite(unwritten[-1].term, last, last))
        return unwritten

    def compact(self, index: Index) -> None:
        """Discard the entries that a snapshot covers.

        Args:
            index: The last index to discard, between `compacted_index` and `applied`.
        """
        assert self.compacted_index <= index <= self.applied, (
            "cannot compact beyond the applied index"
        )
        self.compacted_term = self.term_at(index) or 0
        del self._entries[: index - self.compacted_index]
        self.compacted_index = index

    def restore(self, snapshot: Snapshot) -> None:
        """Replace the entire log with a snapshot from the leader that the log doesn't match.

        Args:
            snapshot: The snapshot. Its index must be above the commit index.
        """
        assert snapshot.index > self.committed
        # Committed entries are contained in the snapshot. The others conflicted with the leader's
        # log, so their pending writes don't make any part of the new log durable.
        self.persisted = min(self.persisted, self.committed)
        for write in self._writes:
            write.durable_index = min(write.durable_index, self.committed)
        self._entries.clear()
        self.compacted_index = snapshot.index
        self.compacted_term = snapshot.term
        self.committed = self.applied = self.last_index = self.submitted_index = snapshot.index

    def submit_snapshot(self, snapshot: Snapshot) -> None:
        """Record a pending snapshot write, which will make the log durable up to its index.

        Args:
            snapshot: The snapshot that is being written.
        """
        self._writes.append(_PendingWrite(snapshot.term, snapshot.index, snapshot.index))

    def on_persisted(self, term: Term, index: Index) -> None:
        """Record that a pending write, and all writes before it, are durable.

        Args:
            term: The term of the write's last entry, or of its snapshot.
            index: The index of that entry or snapshot.
        """
        while True:
            assert self._writes, (
                "an entry was reported as persisted without a matching pending write"
            )
            write = self._writes.popleft()
            if write.durable_index > self.persisted:
                self.persisted = write.durable_index
            if write.index == index and write.term == term:
                return

    def check_invariants(self) -> None:
        """Assert that the log's indexes are consistent, in constant time."""
        last = self.last_index
        entries = self._entries
        assert last == self.compacted_index + len(entries)
        assert self.compacted_index <= self.applied <= self.committed <= last
        assert self.persisted <= self.submitted_index <= last
        assert not entries or entries[-1].index == last

    def check_order(self) -> None:
        """Check that all indexes are consecutive and that terms never decrease."""
        _check_entry_order(self._entries, self.compacted_index, self.compacted_term)


class _PendingWrite(Struct, gc=False):
    """A log write that is not durable yet, with its last entry and the index it makes durable."""

    term: Term
    index: Index
    durable_index: Index


def after_snapshot(entries: Sequence[Entry], snapshot: Snapshot) -> Sequence[Entry]:
    """Return the stored log entries that remain valid after a snapshot is installed.

    Args:
        entries: The entries that were stored before the snapshot.
        snapshot: The snapshot.

    Returns:
        All entries if one of them has the snapshot's index and term; otherwise none.
    """
    for entry in entries:
        if entry.index == snapshot.index:
            return entries if entry.term == snapshot.term else ()
    return ()


def _check_entry_order(entries: Sequence[Entry], compacted: Index = 0, term: Term = 0) -> None:
    for index, entry in enumerate(entries, compacted + 1):
        if entry.index != index:
            raise StorageCorrupt(f"log entry {entry.index} stands at index {index}")
        if entry.term < term:
            raise StorageCorrupt(f"log entry {index} has term {entry.term} after term {term}")
        term = entry.term
