"""Checks that managers send votes and acknowledgements only for durable data.

A granted vote requires a durable term and vote. An acknowledged index requires durable entries up
to that index. A message can name a write that it waits for (`after`), and the driver sends it only
when that write is complete. A message is therefore valid if its data is already durable, or belongs
to a write no newer than `after`.

Invariants:
    I1. Only votes, vote requests and append responses are decoded; their tags identify them.

Source: PAPER 5.2, 5.3, figure 2 ("updated on stable storage before responding to RPCs").

The durability of the simulated disks is covered by `sim/machine/disk.py` and its tests.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Sequence

from simswarm.check.invariant import Invariant
from simswarm.check.raft.ballots import Ballot, find_ballot
from simswarm.check.raft.safety import (
    WAL,
    EntryHeader,
    Heads,
    SnapshotHeader,
    decode_record_headers,
)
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
"""Tags of the messages that require durable state. A vote request implies a self-vote."""


class TrackedDisk:
    """Tracks which parts of a manager's Raft log have been durably written to disk."""

    def __init__(self, heads: Heads) -> None:
        """Initialize the state from the log records that were on disk at boot."""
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
        self.add_records(heads, 0)

    def add_records(self, heads: Heads, token: Token) -> None:
        """Record that the disk write identified by `token` contains these log records.

        Records that were read from disk at boot have token 0.
        """
        for record in heads:
            if type(record) is HardState:
                self.hard = record
                self.hard_token = token
            elif type(record) is EntryHeader:
                offset = record.index - self.floor - 1
                del self.entries[offset if offset > 0 else 0 :]
                if offset >= 0:
                    self.entries.append(token)
            else:
                assert type(record) is SnapshotHeader
                self.floor = record.index
                self.snapshot_token = token
                self.entries.clear()


class DurableBeforeAcknowledged(Invariant):
    """Invariant: a manager persists a vote or log entry before it sends the response."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        super().__init__("durable before acknowledged", clock)
        self._disks: dict[str, TrackedDisk] = {}

    def get_durable_index(self, manager: str) -> Index:
        """Return the last log index that a manager is known to have persisted."""
        disk = self._disks.get(manager)
        if disk is None:
            return 0
        if disk.entries and disk.entries[-1] <= disk.durable:
            return disk.floor + len(disk.entries)
        return disk.floor + bisect_right(disk.entries, disk.durable)

    def get_durable_token(self, manager: str) -> Token:
        """Return the id (token) of the last write to a manager's log that is durable."""
        disk = self._disks.get(manager)
        return 0 if disk is None else disk.durable

    def on_boot(self, manager: str, records: Sequence[bytes], heads: Heads | None = None) -> None:
        """Start tracking a manager that boots with these durable records.

        Pass `heads` if the record headers are already decoded.
        """
        self._disks[manager] = TrackedDisk(
            decode_record_headers(records) if heads is None else heads
        )

    def on_write_requested(self, manager: str, write: Write, heads: Heads) -> None:
        """Record a write that a manager has requested, whose records have the headers `heads`."""
        disk = self._disks.get(manager)
        if disk is None or write.file != WAL:
            return
        if write.mode is not WriteMode.APPEND:
            disk.floor = 0
            disk.snapshot_token = 0
            disk.entries = []
        disk.add_records(heads, write.token)
        disk.pending.append(write.token)

    def on_write_completed(self, manager: str, write_result: Written) -> None:
        """Record the completion or failure of a write."""
        disk = self._disks.get(manager)
        if disk is None or write_result.token not in disk.pending:
            return
        disk.pending.remove(write_result.token)
        if write_result.error is None and write_result.token > disk.durable:
            disk.durable = write_result.token

    def on_send(self, manager: str, send: Send) -> None:
        """Check that an outgoing vote or acknowledgement refers only to durable data."""
        disk = self._disks.get(manager)
        if disk is None:
            return
        reply = codec.decode(send.frame)
        if type(reply) is not AppendEntriesReply:
            if ballot := find_ballot(reply, send.after):
                self._check_vote(manager, disk, ballot)
            return
        if reply.rejected:
            return
        self.checked += 1
        offset = reply.index - disk.floor - 1
        if offset >= len(disk.entries):
            self.fail(
                f"{manager} acknowledged entry {reply.index}, which it never wrote", reply.index
            )
            return
        written_by = disk.entries[offset] if offset >= 0 else disk.snapshot_token
        if written_by > disk.durable and written_by > send.after:
            self.fail(
                f"{manager} acknowledged entry {reply.index} before it was durable", reply.index
            )

    def _check_vote(self, manager: str, disk: TrackedDisk, ballot: Ballot) -> None:
        self.checked += 1
        term = ballot.term
        durable_token = max(disk.durable, ballot.after)
        if disk.hard.term > term and disk.hard_token <= durable_token:
            return  # after a restart under a new id it is no longer bound by that vote
        if (disk.hard.term, disk.hard.vote) != (term, ballot.candidate):
            self.fail(f"{manager} sent its vote in term {term}, which it never wrote")
        elif disk.hard_token > durable_token:
            self.fail(f"{manager} sent its vote in term {term} before it was durable")
