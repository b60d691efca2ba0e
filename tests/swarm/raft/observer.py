"""A global observer that checks every member and disk of a Raft group after each event.

The names I1 … I18 are those of the usual list of consensus invariants. The observer's state
survives crashes, so it remembers every commit, vote and acknowledgement.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from simswarm.swarm.raft import (
    AppendEntriesReply,
    Entry,
    EntryKind,
    HardState,
    RaftMessage,
    RawNode,
    RequestVote,
    RequestVoteReply,
    Role,
)
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.log import after_snapshot
from simswarm.swarm.raft.messages import Membership, Snapshot
from simswarm.swarm.raft.quorum import majority
from simswarm.swarm.raft.raft import Raft


class InvariantViolation(AssertionError):
    """A violation of one of Raft's invariants."""


def require(holds: bool, what: str) -> None:
    if not holds:
        raise InvariantViolation(what)


@dataclass
class DiskImage:
    """The durable data on one member's disk."""

    hard_state: HardState | None = None
    entries: list[Entry] = field(default_factory=list)
    snapshot: Snapshot | None = None

    @property
    def snapshot_index(self) -> int:
        return self.snapshot.index if self.snapshot else 0

    def has_entry(self, index: int, term: int) -> bool:
        if index <= self.snapshot_index:
            return True
        at = index - self.entries[0].index if self.entries else -1
        return 0 <= at < len(self.entries) and self.entries[at].term == term

    def list_entries_after(self, index: int) -> tuple[Entry, ...]:
        return tuple(entry for entry in self.entries if entry.index > index)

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


@dataclass
class _MemberState:
    """One member's state at its last event since its restart."""

    commit: int = 0
    applied: int = 0
    role: Role = Role.FOLLOWER
    term: int = 0
    log: tuple[Entry, ...] = ()


class Observer:
    """A checker that compares each event with the history of the whole group."""

    def __init__(self, images: Mapping[int, DiskImage], founders: Iterable[int]) -> None:
        self.images = images
        self.configs = [(0, Membership(tuple(sorted(founders))))]
        """The configuration after each committed change, and the change's index."""
        self.states = [b""]
        """The state of the state machine after each entry."""
        self.leaders: dict[int, int] = {}
        self.logs_at_win: dict[int, tuple[Entry, ...]] = {}
        self.entries: dict[tuple[int, int], tuple[bytes, int]] = {}
        self.committed: list[tuple[Entry, int]] = []
        """The committed entries in order, each with the term of the leader that committed it."""
        self.applied: list[Entry] = []
        self.votes: dict[tuple[int, int], int] = {}
        self.promised_terms: dict[int, int] = {}
        """The highest term in which each member sent a vote or an acknowledgement."""
        self._last: dict[int, _MemberState] = {}
        self._next: dict[int, int] = {}
        """Member → index of the entry that it must apply next; a restart begins at the snapshot."""

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def on_boot(self, id: int, node: RawNode) -> None:
        raft = node.raft
        covered = self.images[id].snapshot_index
        require(raft.term >= self.promised_terms.get(id, 0), f"I7 member {id} forgot its term")
        vote = self.votes.get((raft.term, id))
        require(vote in (None, raft.vote), f"I7 member {id} forgot its vote")
        self._last[id] = _MemberState(raft.commit, raft.applied, raft.role, raft.term)
        self._next[id] = covered + 1

    def on_event(self, id: int, node: RawNode) -> None:
        """Check a member's state after an event."""
        raft, last = node.raft, self._last[id]
        log = self.history(raft)
        self._check_membership(id, raft, log)
        self._check_leadership(id, node, log, last)
        if log != last.log:
            # Until a sole voter's term is durable, its entries of that term exist only in memory.
            known = [e for e in log if not raft.term_unwritten or e.term < raft.term]
            self._check_matching(tuple(known))
        require(raft.commit >= last.commit, f"I6 commit of {id} fell")
        require(raft.applied >= last.applied, f"I6 applied of {id} fell")
        require(raft.applied <= raft.commit <= len(log), f"I6 order of indexes at {id}")
        require(raft.term >= last.term, f"I7 term of {id} fell")
        if raft.commit > last.commit:
            self._check_commit(id, node, log, last)
        self._last[id] = _MemberState(raft.commit, raft.applied, raft.role, raft.term, log)

    def on_apply(self, id: int, entry: Entry) -> None:
        require(entry.index == self._next[id], f"I5 {id} skipped to {entry.index}")
        self._next[id] += 1
        if entry.index <= len(self.applied):
            require(
                self.applied[entry.index - 1] == entry, f"I5 {id} applied another {entry.index}"
            )
        else:
            self.applied.append(entry)
            digest = hashlib.sha256(self.states[-1] + repr(entry).encode()).digest()
            self.states.append(digest)

    def on_snapshot(self, id: int, snapshot: Snapshot) -> None:
        """Check a snapshot that a member has created or is about to load."""
        index = snapshot.index
        require(index < len(self.states), f"I16 snapshot of {id} is ahead of everybody")
        require(
            self.states[index] == snapshot.data, f"I16 snapshot of {id} at {index} is no replay"
        )
        require(self.config_at(index) == snapshot.membership, f"I16 membership of {id} at {index}")
        entry, _ = self.committed[index - 1]
        require(entry.term == snapshot.term, f"I16 term of the snapshot of {id} at {index}")

    def on_load(self, id: int, snapshot: Snapshot) -> None:
        """Check and record that a member restores its state machine from a snapshot."""
        self.on_snapshot(id, snapshot)
        require(snapshot.index >= self._next[id], f"I6 {id} goes back to {snapshot.index}")
        self._next[id] = snapshot.index + 1

    def state_at(self, index: int) -> bytes:
        return self.states[index]

    def config_at(self, index: int) -> Membership:
        return [config for at, config in self.configs if at <= index][-1]

    def history(self, raft: Raft) -> tuple[Entry, ...]:
        """Return a member's complete log, including the compacted entries."""
        floor = raft.log.compacted_index
        if not floor:
            return raft.log.entries()
        require(floor <= len(self.committed), f"I6 {raft.id} compacted what is not committed")
        before = tuple(entry for entry, _ in self.committed[:floor])
        require(before[-1].term == raft.log.compacted_term, f"I3 {raft.id} forgot a term")
        return before + raft.log.entries()

    def on_send(self, message: RaftMessage, log: tuple[Entry, ...]) -> None:
        """Check that a vote or an acknowledgement is durable before it is sent.

        `log` is the sender's log at the time when the message was created.
        """
        image = self.images[message.source]
        stored = image.hard_state or HardState(0, 0, 0)
        if isinstance(message, RequestVote):
            self._promise_vote(stored, message.term, message.source, message.source)
        elif isinstance(message, RequestVoteReply) and message.granted:
            self._promise_vote(stored, message.term, message.source, message.target)
        elif isinstance(message, AppendEntriesReply) and not message.rejected:
            require(
                stored.term >= message.term, f"I8 {message.source} acknowledged before its term"
            )
            proved = log[: message.index]
            stored = image.list_entries_after(image.snapshot_index)[
                : max(0, message.index - image.snapshot_index)
            ]
            require(
                stored == proved[image.snapshot_index :],
                f"I8 {message.source} acknowledged {message.index} before it was durable",
            )
            self._remember_term(message.source, message.term)

    # ── checks ───────────────────────────────────────────────────────────────────────────────

    def _check_membership(self, id: int, raft: Raft, log: tuple[Entry, ...]) -> None:
        if raft.commit <= len(self.committed):
            config = self.config_at(raft.applied)
            require(raft.membership == config, f"I16 {id} has another membership at {raft.applied}")
        open = [e.index for e in log[raft.commit :] if e.kind is EntryKind.CONFIG]
        require(len(open) <= 1, f"I11 two changes are under way at {id}: {open}")

    def _promise_vote(self, stored: HardState, term: int, voter: int, candidate: int) -> None:
        durable = stored.term > term or (stored.term == term and stored.vote == candidate)
        require(durable, f"I8 vote of {voter} in term {term} left before it was durable")
        given = self.votes.setdefault((term, voter), candidate)
        require(given == candidate, f"I7 {voter} voted for {given} and {candidate} in {term}")
        self._remember_term(voter, term)

    def _remember_term(self, id: int, term: int) -> None:
        self.promised_terms[id] = max(self.promised_terms.get(id, 0), term)

    def _check_leadership(
        self, id: int, node: RawNode, log: tuple[Entry, ...], last: _MemberState
    ) -> None:
        raft = node.raft
        if raft.role is not Role.LEADER:
            return
        first = self.leaders.setdefault(raft.term, id)
        require(first == id, f"I1 {first} and {id} lead term {raft.term}")
        if last.role is Role.LEADER and last.term == raft.term:
            require(log[: len(last.log)] == last.log, f"I2 leader {id} changed its log")
            return
        self.logs_at_win[raft.term] = log
        newer = [index for index, _ in self.configs if index > raft.applied]
        require(len(newer) <= 1, f"I11 {id} won in a membership {len(newer)} changes old")
        for entry, term in self.committed:
            if term < raft.term:
                require(
                    _has_entry(log, entry), f"I4 leader {id} of {raft.term} lacks {entry.index}"
                )

    def _check_matching(self, log: tuple[Entry, ...]) -> None:
        before = 0
        for entry in log:
            fact = (entry.data, before)
            known = self.entries.setdefault((entry.term, entry.index), fact)
            require(known == fact, f"I3 two histories end in term {entry.term} index {entry.index}")
            before = entry.term

    def _check_commit(
        self, id: int, node: RawNode, log: tuple[Entry, ...], last: _MemberState
    ) -> None:
        raft = node.raft
        for index in range(last.commit + 1, raft.commit + 1):
            entry = log[index - 1]
            if index <= len(self.committed):
                known = self.committed[index - 1][0]
                require(known == entry, f"I5 {id} committed another entry at {index}")
                continue
            require(raft.role is Role.LEADER, f"I6 {id} committed {index} before any leader")
            self.committed.append((entry, raft.term))
            if entry.kind is EntryKind.CONFIG:
                change = members.decode_change(entry.data)
                self.configs.append((index, members.change(self.configs[-1][1], change)))
            for term, log_at_win in self.logs_at_win.items():
                if term > raft.term:
                    require(_has_entry(log_at_win, entry), f"I4 leader of {term} lacks {index}")
        if raft.role is Role.LEADER and last.role is Role.LEADER:
            newest = log[raft.commit - 1]
            require(newest.term == raft.term, f"I10 leader {id} counted an entry of {newest.term}")
            for half in (raft.membership.voters, raft.membership.outgoing):
                holding = [self.images[m].has_entry(newest.index, newest.term) for m in half]
                durable = holding.count(True)
                enough = not half or durable >= majority(len(half))
                require(enough, f"I9 {newest.index} is on {durable} of {len(half)} disks")


def _has_entry(log: tuple[Entry, ...], entry: Entry) -> bool:
    return len(log) >= entry.index and log[entry.index - 1] == entry
