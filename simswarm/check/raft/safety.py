"""Checks the four promises of Raft over all managers.

    election safety        at most one leader per term
    log matching           logs with the same entry at an index are equal up to there
    leader completeness    a committed entry is in the log of every later leader
    state machine safety   all managers commit and apply the same entry at each index

Each manager's log is followed by its writes, as a chain of 64-bit hashes: `chain[i]` covers entry i
and `chain[i-1]`. So two logs are equal up to i if their chains are equal at i, and every check is
one comparison.

A log that begins with a snapshot (`LogBegins`) takes its chain from the committed entries, because
snapshots contain nothing else.

Invariants:
    I1. O(new entries) per step; O(1) if nothing was written, committed or won.
    I2. A reboot rebuilds the chain from the disk: entries that the disk has lost are not Raft's
        fault.
    I3. A log that begins after the last known committed entry isn't checked until it gets a new
        snapshot. (The records of a live run may arrive in another order than they were written.)

Source: PAPER figure 3. Not here: durability (`durability.py`).
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Sequence
from hashlib import blake2b
from typing import Any

import msgspec

from simswarm.check.invariant import Invariant
from simswarm.swarm.base.effects import Write, WriteMode
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import HardState, Index, Term
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.store import Change

WAL = "wal"


class EntryHead(Value, frozen=True, tag=20):
    """The beginning of an `Entry`, without its data, which may be long."""

    term: Term
    index: Index


class LogBegins(Value, frozen=True, tag=31):
    """The beginning of a `Snapshot`, which replaces all entries up to its index."""

    index: Index
    term: Term


# msgspec accepts a union type as a value; mypy has no way to say that
_heads: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(EntryHead | HardState | LogBegins)


Heads = Sequence[EntryHead | HardState | LogBegins]


def record_heads(records: Sequence[bytes]) -> Heads:
    """Decode the records of a log file, without the data of entries."""
    return list(map(_heads.decode, records))


_encode = msgspec.msgpack.Encoder().encode


class FollowedLog:
    """One manager's log as written, and the last known state of its Raft."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.floor: Index = 0
        """The log begins after this index."""
        self.base = 0
        """The chain at the floor."""
        self.known = True
        """False if the chain at the floor is unknown."""
        self.chain: list[int] = []
        """The chain of the entries after the floor."""
        self.commit: Index = 0
        self.led_term: Term = 0

    @property
    def last(self) -> Index:
        return self.floor + len(self.chain)

    def at(self, index: Index) -> int | None:
        """Return the chain at an index; None if the log has no such entry."""
        if index > self.floor:
            place = index - self.floor - 1
            return self.chain[place] if place < len(self.chain) else None
        return self.base if index == self.floor else None


class RaftSafety:
    """Follows all logs and owns the four invariants."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self.election = Invariant("election safety", clock)
        self.matching = Invariant("log matching", clock)
        self.completeness = Invariant("leader completeness", clock)
        self.machines = Invariant("state machine safety", clock)
        self.committed_lost = 0
        """Number of committed entries that a later leader or commit lacks."""
        self._logs: dict[str, FollowedLog] = {}
        self._seen: dict[tuple[Index, Term], int] = {}
        """(Index, term) → the chain of the first log that had this entry."""
        self._committed: list[int] = []
        """The chain of the committed entries."""
        self._commit_terms: list[tuple[Term, Index]] = []
        """The last index that each term committed; terms ascending."""
        self._leaders: dict[Term, str] = {}
        self._applied: dict[Index, int] = {}
        """Index → the hash of the changes that the first manager applied."""

    @property
    def invariants(self) -> tuple[Invariant, ...]:
        return (self.election, self.matching, self.completeness, self.machines)

    def elections(self) -> int:
        """Return the number of terms that had a leader."""
        return len(self._leaders)

    def most_wins(self) -> int:
        """Return the highest number of terms that a single manager has led."""
        return max(Counter(self._leaders.values()).values(), default=0)

    @property
    def committed(self) -> Index:
        """The highest index that any manager has committed."""
        return len(self._committed)

    def agrees(self, manager: str, index: Index) -> bool:
        """Return True if a manager's log contains the committed entries up to `index`."""
        log = self._logs.get(manager)
        if log is None or log.last < index:
            return False
        return index <= log.floor or log.at(index) == self._committed[index - 1]

    def force_new_cluster(self, manager: str, index: Index) -> None:
        """Let this manager's log count alone, up to `index`. Later committed entries are lost, as
        only the other managers had them."""
        self.committed_lost += max(0, len(self._committed) - index)
        self._logs = {name: log for name, log in self._logs.items() if name == manager}
        del self._committed[index:]
        self._commit_terms = [(0, len(self._committed))]
        self._seen = {key: value for key, value in self._seen.items() if key[0] <= index}
        self._applied = {at: value for at, value in self._applied.items() if at <= index}
        # old leaders count for the statistics, but not for the terms to come
        self._leaders = {-place: name for place, name in enumerate(self._leaders.values(), 1)}

    def booted(
        self, manager: str, records: Sequence[bytes], heads: Heads | None = None
    ) -> FollowedLog:
        """Follow a manager that boots with these log records; return its log. `heads`: the decoded
        records, if known."""
        log = FollowedLog(manager)
        self._logs[manager] = log
        valid, valid_heads = _valid_records(
            records, record_heads(records) if heads is None else heads
        )
        self._append(log, valid, valid_heads)
        return log

    def wrote(self, manager: str, write: Write, heads: Heads | None = None) -> None:
        """Record a write that a manager has requested. `heads`: the decoded records, if known."""
        log = self._logs.get(manager)
        if log is None or write.file != WAL:
            return
        if write.mode is not WriteMode.APPEND:
            log.floor, log.base, log.known, log.chain = 0, 0, True, []
        self._append(log, write.records, heads)

    def stepped(self, manager: str, raft: Raft) -> None:
        """Check a manager's commit index and leadership after a step."""
        self.follow(manager, raft.log.committed, raft.term, leads=raft.role is Role.LEADER)

    def follow(self, manager: str, commit: Index, term: Term, *, leads: bool) -> None:
        """Check a manager's commit index, and its log if it has won an election."""
        log = self._logs.get(manager)
        if log is None:
            return
        if commit != log.commit:
            self._advance(log, commit, term)
        if leads and term != log.led_term:
            log.led_term = term
            self._elected(log, term)

    def on_applied(self, manager: str, changes: Sequence[Change], index: int) -> None:
        """Compare the changes of an applied entry with those that the first manager applied."""
        self.machines.checked += 1
        applied = _hash_changes(changes)
        if applied != self._applied.setdefault(index, applied):
            message = f"{manager} applied other changes at index {index} than the first manager"
            self.machines.fail(message)

    def _append(
        self, log: FollowedLog, records: Sequence[bytes], heads: Heads | None = None
    ) -> None:
        chain = log.chain
        if heads is None:
            heads = record_heads(records)
        for payload, entry in zip(records, heads, strict=True):
            if type(entry) is not EntryHead:
                if type(entry) is LogBegins:
                    self._begin(log, entry)
                continue
            place = entry.index - log.floor - 1
            if place > len(chain):
                self.matching.fail(f"{log.name} wrote entry {entry.index} to a log of {log.last}")
                return
            if place < 0:
                # The entry is part of the snapshot; the write has replaced everything after it.
                chain.clear()
                continue
            del chain[place:]
            value = _hash(b"%d " % (chain[-1] if chain else log.base) + payload)
            if log.known:
                self._match(log, entry, value)
            chain.append(value)

    def _match(self, log: FollowedLog, entry: EntryHead, value: int) -> None:
        self.matching.checked += 1
        first = self._seen.setdefault((entry.index, entry.term), value)
        if first != value:
            self.matching.fail(
                f"{log.name}'s log differs from another with the same entry "
                f"{entry.index} of term {entry.term}"
            )

    def _begin(self, log: FollowedLog, start: LogBegins) -> None:
        """Continue the log after a snapshot."""
        index = start.index
        log.chain.clear()
        log.floor = index
        log.known = index <= len(self._committed)
        log.base = self._committed[index - 1] if log.known else 0
        if not log.known:
            return
        self.machines.checked += 1
        if self._seen.get((index, start.term), log.base) != log.base:
            message = f"{log.name} has a snapshot up to entry {index} of term {start.term}"
            self.machines.fail(f"{message}, and another entry is committed there")

    def _advance(self, log: FollowedLog, commit: Index, term: Term) -> None:
        """Check a commit index that has changed, or was read from disk."""
        log.commit = commit
        if not log.known:
            return
        self.machines.checked += 1
        committed = self._committed
        if commit > log.floor + len(log.chain):
            self.machines.fail(f"{log.name} committed up to {commit}, its log ends at {log.last}")
            return
        known = commit if commit < len(committed) else len(committed)
        if known > log.floor and log.at(known) != committed[known - 1]:
            index = _first_difference(log, committed, known)
            self.committed_lost += known - index + 1
            message = f"{log.name} committed another entry {index} than was committed before"
            self.machines.fail(message)
            return
        if commit > len(committed):
            committed.extend(log.chain[len(committed) - log.floor : commit - log.floor])
            if self._commit_terms and self._commit_terms[-1][0] >= term:
                self._commit_terms[-1] = (self._commit_terms[-1][0], commit)
            else:
                self._commit_terms.append((term, commit))

    def _elected(self, log: FollowedLog, term: Term) -> None:
        self.election.checked += 1
        other = self._leaders.setdefault(term, log.name)
        if other != log.name:
            self.election.fail(f"{log.name} and {other} both lead term {term}")
        if not log.known:
            return
        self.completeness.checked += 1
        before = bisect_left(self._commit_terms, (term, 0))
        upto = self._commit_terms[before - 1][1] if before else 0
        if upto <= log.last and (upto <= log.floor or log.at(upto) == self._committed[upto - 1]):
            return
        index = _first_difference(log, self._committed, upto)
        self.committed_lost += upto - index + 1
        message = f"{log.name} leads term {term} without entry {index}, which was committed"
        self.completeness.fail(message)


def _valid_records(records: Sequence[bytes], heads: Heads) -> tuple[list[bytes], Heads]:
    """Return the valid records of a log and their heads. Entries that were replaced later are left
    out: they may have followed entries other than those in the present snapshot."""
    payloads: list[bytes] = []
    valid: list[EntryHead | LogBegins] = []
    for payload, head in zip(records, heads, strict=True):
        if type(head) is EntryHead:
            while valid and valid[-1].index >= head.index and type(valid[-1]) is EntryHead:
                del payloads[-1], valid[-1]
            payloads.append(payload)
            valid.append(head)
        elif type(head) is LogBegins:
            payloads, valid = [payload], [head]
    return payloads, valid


def _hash(content: bytes) -> int:
    return int.from_bytes(blake2b(content, digest_size=8).digest(), "little")


def _hash_changes(changes: Sequence[Change]) -> int:
    return _hash(_encode([(type(change).__name__, change.object) for change in changes]))


def _first_difference(log: FollowedLog, committed: Sequence[int], upto: Index) -> Index:
    """Return the first index at which a log differs from the committed entries, or one of them
    ends."""
    for index in range(log.floor + 1, upto + 1):
        if index > len(committed) or log.at(index) != committed[index - 1]:
            return index
    return upto
