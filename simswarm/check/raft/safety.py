"""Checks the four safety properties of Raft across all managers.

    election safety        at most one leader per term
    log matching           logs with the same entry at an index are equal up to there
    leader completeness    a committed entry is in the log of every later leader
    state machine safety   all managers commit and apply the same entry at each index

Each manager's log is mirrored from its writes as a 64-bit hash chain: `chain[i]` covers entry i
and `chain[i-1]`. Two logs are equal up to i if their chains are equal at i, and every check is
one comparison.

A log that begins with a snapshot (`SnapshotHeader`) takes its chain from the committed entries,
because snapshots contain nothing else.

Invariants:
    I1. O(new entries) per step; O(1) for a step without a write, a commit or an election.
    I2. A reboot rebuilds the chain from the disk: entries that the disk has lost are not Raft's
        fault.
    I3. A log that begins after the last known committed entry isn't checked until it gets a new
        snapshot. (The records of a live run may arrive in another order than they were written.)

Source: PAPER figure 3. Durability is checked in `durability.py`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Any

import msgspec

from simswarm.check.invariant import CannotCheck, Invariant
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import HardState, Index, Term
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.store import Change

WAL = "wal"


class EntryHeader(Value, frozen=True, tag=20):
    """The header of an `Entry` record, which is decoded without the potentially large payload."""

    term: Term
    index: Index


class SnapshotHeader(Value, frozen=True, tag=31):
    """The header of a `Snapshot` record, which replaces all entries up to its index."""

    index: Index
    term: Term


# msgspec accepts a union type as a value; mypy has no way to say that
_head_decoder: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(
    EntryHeader | HardState | SnapshotHeader
)


Heads = Sequence[EntryHeader | HardState | SnapshotHeader]


def decode_record_headers(records: Sequence[bytes]) -> Heads:
    """Decode only the headers of write-ahead log records, skipping the entry payloads."""
    return list(map(_head_decoder.decode, records))


_encode = msgspec.msgpack.Encoder().encode


class TrackedLog:
    """A hash chain that mirrors one manager's log, with its last known commit index."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.floor: Index = 0
        """The last index that the snapshot covers. The log begins after this index."""
        self.base = 0
        """The chain hash at index `floor`."""
        self.known = True
        """False if the chain hash at index `floor` is unknown."""
        self.chain: list[int] = []
        """The chain hashes of the entries after index `floor`."""
        self.commit: Index = 0
        self.led_term: Term = 0

    @property
    def last(self) -> Index:
        return self.floor + len(self.chain)

    def at(self, index: Index) -> int | None:
        """Return the chain hash at an index, or None if the log has no such entry."""
        if index > self.floor:
            offset = index - self.floor - 1
            return self.chain[offset] if offset < len(self.chain) else None
        return self.base if index == self.floor else None


class RaftSafety:
    """Tracks the logs of all managers, and checks the four safety properties of Raft."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self.election = Invariant("election safety", clock)
        self.matching = Invariant("log matching", clock)
        self.completeness = Invariant("leader completeness", clock)
        self.machines = Invariant("state machine safety", clock)
        self._lost: set[tuple[Index, int]] = set()
        """The indexes and chain hashes of the committed entries that were lost or overwritten."""
        self._logs: dict[str, TrackedLog] = {}
        self._entry_hashes: dict[tuple[Index, Term], int] = {}
        """(Index, term) → the chain hash in the first log that contained this entry."""
        self._committed: list[int] = []
        """The chain hashes of the committed entries."""
        self._commit_terms: list[tuple[Term, Index]] = []
        """The last index that each term committed; terms ascending."""
        self._leaders: dict[Term, str] = {}
        self._applied: dict[Index, int] = {}
        """Index → the hash of the changes that the first manager applied."""

    @property
    def invariants(self) -> tuple[Invariant, ...]:
        return (self.election, self.matching, self.completeness, self.machines)

    @property
    def committed_lost(self) -> int:
        """The number of distinct committed entries that were later lost or overwritten."""
        return len(self._lost)

    @property
    def diverged_at(self) -> Instant | None:
        """The time from which the managers disagree on the committed log, or None if they agree."""
        violations = [*self.completeness.violations, *self.machines.violations]
        return min((violation.at_ns for violation in violations), default=None)

    def count_elections(self) -> int:
        """Return the number of terms that had a leader."""
        return len(self._leaders)

    def max_elections_won(self) -> int:
        """Return the highest number of terms that a single manager has led."""
        return max(Counter(self._leaders.values()).values(), default=0)

    @property
    def committed(self) -> Index:
        """The highest log index that any manager has committed."""
        return len(self._committed)

    def has_committed_prefix(self, manager: str, index: Index) -> bool:
        """Return True if a manager's log contains the committed entries up to `index`.

        Raises:
            CannotCheck: The entry's commit violated state machine safety, so it wasn't recorded.
        """
        log = self._logs.get(manager)
        if log is None or log.last < index:
            return False
        if index <= log.floor:
            return True
        if index > self.committed and self.machines.violations:
            raise CannotCheck("the managers no longer agree on the committed log")
        return log.at(index) == self._committed[index - 1]

    def force_new_cluster(self, manager: str, index: Index) -> None:
        """Handle `--force-new-cluster`: keep only this manager's log, up to `index`.

        Later committed entries are counted as lost, because only the other managers had them.
        """
        self._record_lost_entries(index + 1, len(self._committed))
        self._logs = {name: log for name, log in self._logs.items() if name == manager}
        del self._committed[index:]
        self._commit_terms = [(0, len(self._committed))]
        self._entry_hashes = {
            key: value for key, value in self._entry_hashes.items() if key[0] <= index
        }
        self._applied = {at: value for at, value in self._applied.items() if at <= index}
        # Negative keys keep old leaders in the statistics without conflicting with future terms.
        self._leaders = {-offset: name for offset, name in enumerate(self._leaders.values(), 1)}

    def on_boot(
        self, manager: str, records: Sequence[bytes], heads: Heads | None = None
    ) -> TrackedLog:
        """Start tracking a manager that boots with these log records, and return its tracked log.

        Pass `heads` if the record headers are already decoded.
        """
        log = TrackedLog(manager)
        self._logs[manager] = log
        valid, valid_heads = _filter_valid_records(
            records, decode_record_headers(records) if heads is None else heads
        )
        self._append_records(log, valid, valid_heads)
        return log

    def on_write_requested(self, manager: str, write: Write, heads: Heads) -> None:
        """Record a write that a manager has requested, whose records have the headers `heads`."""
        log = self._logs.get(manager)
        if log is None or write.file != WAL:
            return
        if write.mode is not WriteMode.APPEND:
            log.floor = 0
            log.base = 0
            log.known = True
            log.chain = []
        self._append_records(log, write.records, heads)

    def on_step(self, manager: str, raft: Raft) -> None:
        """Check a manager's commit index and leadership after a step."""
        self.check_commit_and_leadership(
            manager, raft.log.committed, raft.term, leads=raft.role is Role.LEADER
        )

    def check_commit_and_leadership(
        self, manager: str, commit: Index, term: Term, *, leads: bool
    ) -> None:
        """Check a manager's new commit index and, if it was just elected, leader completeness."""
        log = self._logs.get(manager)
        if log is None:
            return
        if commit != log.commit:
            self._check_commit(log, commit, term)
        if leads and term != log.led_term:
            log.led_term = term
            self._check_election(log, term)

    def on_applied(self, manager: str, changes: Sequence[Change], index: int) -> None:
        """Check that a manager applied the same changes at this log index as all other managers."""
        self.machines.checked += 1
        applied = _hash_changes(changes)
        if applied != self._applied.setdefault(index, applied):
            message = f"{manager} and another manager applied different changes at index {index}"
            self.machines.fail(message)

    def _append_records(self, log: TrackedLog, records: Sequence[bytes], heads: Heads) -> None:
        chain = log.chain
        for payload, entry in zip(records, heads, strict=True):
            if type(entry) is not EntryHeader:
                if type(entry) is SnapshotHeader:
                    self._reset_to_snapshot(log, entry)
                continue
            offset = entry.index - log.floor - 1
            if offset > len(chain):
                message = f"{log.name} wrote entry {entry.index}, but its log ends at {log.last}"
                self.matching.fail(message, entry.index)
                return
            if offset < 0:
                # The entry is part of the snapshot; the write has replaced everything after it.
                chain.clear()
                continue
            del chain[offset:]
            value = _hash_bytes(b"%d " % (chain[-1] if chain else log.base) + payload)
            if log.known:
                self._check_log_matching(log, entry, value)
            chain.append(value)

    def _check_log_matching(self, log: TrackedLog, entry: EntryHeader, value: int) -> None:
        self.matching.checked += 1
        first = self._entry_hashes.setdefault((entry.index, entry.term), value)
        if first != value:
            self.matching.fail(
                f"{log.name}'s log diverges from another log, although both contain entry "
                f"{entry.index} of term {entry.term}",
                entry.index,
            )

    def _reset_to_snapshot(self, log: TrackedLog, start: SnapshotHeader) -> None:
        """Reset a tracked log to a snapshot, and check it against the committed entries."""
        index = start.index
        log.chain.clear()
        log.floor = index
        log.known = index <= len(self._committed)
        log.base = self._committed[index - 1] if log.known else 0
        if not log.known:
            return
        self.machines.checked += 1
        if self._entry_hashes.get((index, start.term), log.base) != log.base:
            message = f"{log.name} has a snapshot up to entry {index} of term {start.term}"
            self.machines.fail(
                f"{message}, but a different entry is committed at that index", index
            )

    def _check_commit(self, log: TrackedLog, commit: Index, term: Term) -> None:
        """Check that a manager's new commit index agrees with the entries already committed."""
        log.commit = commit
        if not log.known:
            return
        self.machines.checked += 1
        committed = self._committed
        if commit > log.floor + len(log.chain):
            self.machines.fail(
                f"{log.name} committed up to {commit}, but its log ends at {log.last}"
            )
            return
        known = min(commit, len(committed))
        if known > log.floor and log.at(known) != committed[known - 1]:
            index = _find_first_difference(log, committed, known)
            self._record_lost_entries(index, known)
            message = f"{log.name} overwrote the committed entry {index} with a different entry"
            self.machines.fail(message, index)
            return
        if commit > len(committed):
            committed.extend(log.chain[len(committed) - log.floor : commit - log.floor])
            if self._commit_terms and self._commit_terms[-1][0] >= term:
                self._commit_terms[-1] = (self._commit_terms[-1][0], commit)
            else:
                self._commit_terms.append((term, commit))

    def _record_lost_entries(self, first: Index, last: Index) -> None:
        """Record the loss of the committed entries from `first` up to and including `last`."""
        self._lost.update(enumerate(self._committed[first - 1 : last], first))

    def _check_election(self, log: TrackedLog, term: Term) -> None:
        self.election.checked += 1
        other = self._leaders.setdefault(term, log.name)
        if other != log.name:
            self.election.fail(f"{log.name} and {other} were both elected leader in term {term}")
        if not log.known:
            return
        self.completeness.checked += 1
        before = bisect_left(self._commit_terms, (term, 0))
        upto = self._commit_terms[before - 1][1] if before else 0
        if upto <= log.last and (upto <= log.floor or log.at(upto) == self._committed[upto - 1]):
            return
        index = _find_first_difference(log, self._committed, upto)
        self._record_lost_entries(index, upto)
        message = f"{log.name} became leader in term {term} without the committed entry {index}"
        self.completeness.fail(message, index)


def _filter_valid_records(records: Sequence[bytes], heads: Heads) -> tuple[list[bytes], Heads]:
    """Return the log records that were not overwritten later, and their headers.

    Overwritten entries are omitted because their predecessors may differ from the entries that the
    current snapshot covers.
    """
    payloads: list[bytes] = []
    valid: list[EntryHeader | SnapshotHeader] = []
    for payload, head in zip(records, heads, strict=True):
        if type(head) is EntryHeader:
            while valid and valid[-1].index >= head.index and type(valid[-1]) is EntryHeader:
                del payloads[-1], valid[-1]
            payloads.append(payload)
            valid.append(head)
        elif type(head) is SnapshotHeader:
            payloads = [payload]
            valid = [head]
    return payloads, valid


def _hash_bytes(content: bytes) -> int:
    return int.from_bytes(blake2b(content, digest_size=8).digest(), "little")


def _hash_changes(changes: Sequence[Change]) -> int:
    return _hash_bytes(_encode([(type(change).__name__, change.object) for change in changes]))


def _find_first_difference(
    log: TrackedLog, committed_hashes: Sequence[int], last_index: Index
) -> Index:
    """Return the first index at which a manager's log diverges from the committed log."""
    for index in range(log.floor + 1, last_index + 1):
        if index > len(committed_hashes) or log.at(index) != committed_hashes[index - 1]:
            return index
    return last_index
