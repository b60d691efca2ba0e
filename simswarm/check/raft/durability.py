"""Checks that managers send votes and acknowledgements only for durable data.

A granted vote promises a durable term and vote; an acknowledged index promises durable entries up
to it. A message can name the write that it waits for (`after`). So its promise is kept if the data
is durable already, or belongs to a write no newer than `after`. When the driver sends a message
that has waited, that write must be complete.

Invariants:
    I1. Only messages with a promise are decoded; their tag shows which they are.

Source: PAPER 5.2, 5.3, figure 2 ("updated on stable storage before responding to RPCs").
Not here: whether disks keep what they report as durable (`sim/machine/disk.py` and its tests).
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence

from simswarm.check.invariant import Invariant
from simswarm.check.raft.safety import WAL, EntryHead, Heads, LogBegins, record_heads
from simswarm.swarm.base.effects import Send, Token, Write, WriteMode, Written
from simswarm.swarm.base.time import Instant
from simswarm.swarm.raft.messages import (
    AppendEntriesReply,
    HardState,
    Index,
    RequestVote,
    RequestVoteReply,
)
from simswarm.swarm.wire import codec

PROMISE_TAGS = codec.tags(RequestVote, RequestVoteReply, AppendEntriesReply)
"""Tags of messages that may contain a promise. A request for votes rests on the sender's own
vote."""


class FollowedDisk:
    """Records which write made each part of a manager's log file, and which writes are durable."""

    def __init__(self, heads: Heads) -> None:
        """Start with a log that has these records."""
        self.floor: Index = 0
        """Last index that the log's snapshot covers."""
        self.snapshot_token: Token = 0
        """The write that started the log with this snapshot, after the snapshot was durable."""
        self.entries: list[Token] = []
        """For each entry after the snapshot, the last write that contained it; ascending."""
        self.hard = HardState(0, 0, 0)
        self.hard_token: Token = 0
        self.pending: list[Token] = []
        self.durable: Token = 0
        """All writes of the log up to this token have succeeded."""
        self.take(heads, 0)

    def take(self, heads: Heads, token: Token) -> None:
        """Add records that this write contains (token 0: found at boot)."""
        for record in heads:
            if type(record) is HardState:
                self.hard, self.hard_token = record, token
            elif type(record) is EntryHead:
                place = record.index - self.floor - 1
                del self.entries[place if place > 0 else 0 :]
                if place >= 0:
                    self.entries.append(token)
            else:
                assert type(record) is LogBegins
                self.floor, self.snapshot_token = record.index, token
                self.entries.clear()


class DurableBeforeAcknowledged(Invariant):
    """Follows every manager's log file and checks the messages that it sends."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        super().__init__("durable before acknowledged", clock)
        self._disks: dict[str, FollowedDisk] = {}

    def durable(self, manager: str) -> Index:
        """Return the last durable index of a manager; of one that is down, the last one known."""
        disk = self._disks.get(manager)
        if disk is None:
            return 0
        if disk.entries and disk.entries[-1] <= disk.durable:
            return disk.floor + len(disk.entries)
        return disk.floor + bisect_right(disk.entries, disk.durable)

    def durable_token(self, manager: str) -> Token:
        """Return the last durable write of a manager's log."""
        disk = self._disks.get(manager)
        return 0 if disk is None else disk.durable

    def booted(self, manager: str, records: Sequence[bytes], heads: Heads | None = None) -> None:
        """Follow a manager that boots with these durable records. `heads`: their decoded heads, if
        known."""
        self._disks[manager] = FollowedDisk(record_heads(records) if heads is None else heads)

    def wrote(self, manager: str, write: Write, heads: Heads | None = None) -> None:
        """Record a write that a manager has requested. `heads`: the decoded heads of its records,
        if known."""
        disk = self._disks.get(manager)
        if disk is None or write.file != WAL:
            return
        if write.mode is not WriteMode.APPEND:
            disk.floor, disk.snapshot_token, disk.entries = 0, 0, []
        disk.take(record_heads(write.records) if heads is None else heads, write.token)
        disk.pending.append(write.token)

    def written(self, manager: str, written: Written) -> None:
        """Record the end of a write."""
        disk = self._disks.get(manager)
        if disk is None or written.token not in disk.pending:
            return
        disk.pending.remove(written.token)
        if written.error is None and written.token > disk.durable:
            disk.durable = written.token

    def sent(self, manager: str, send: Send) -> None:
        """Check a message that a manager sends, maybe after a write."""
        disk = self._disks.get(manager)
        if disk is None:
            return
        reply = codec.decode(send.frame)
        if type(reply) is not AppendEntriesReply:
            self._check_ballot(manager, disk, reply, max(disk.durable, send.after))
            return
        if reply.rejected:
            return
        self.checked += 1
        place = reply.index - disk.floor - 1
        if place >= len(disk.entries):
            self._early(manager, f"entry {reply.index}, which it never wrote")
            return
        written_by = disk.entries[place] if place >= 0 else disk.snapshot_token
        if written_by > disk.durable and written_by > send.after:
            self._early(manager, f"entry {reply.index} before it was durable")

    def _check_ballot(
        self, manager: str, disk: FollowedDisk, message: codec.Message, reached: Token
    ) -> None:
        if type(message) is RequestVoteReply and message.granted:
            self._vote(manager, disk, (message.term, message.target), reached)
        elif type(message) is RequestVote:
            self._vote(manager, disk, (message.term, message.source), reached)

    def _vote(
        self, manager: str, disk: FollowedDisk, vote: tuple[int, int], reached: Token
    ) -> None:
        self.checked += 1
        term = vote[0]
        if disk.hard.term > term and disk.hard_token <= reached:
            return  # after a restart under a new id it is no longer bound by that vote
        if (disk.hard.term, disk.hard.vote) != vote:
            self._early(manager, f"its vote in term {term}, which it never wrote")
        elif disk.hard_token > reached:
            self._early(manager, f"its vote in term {term} before it was durable")

    def _early(self, manager: str, what: str) -> None:
        self.fail(f"{manager} confirmed {what}")
