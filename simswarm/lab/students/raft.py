"""An example student Raft implementation, and three variants that each have a classic bug.

Messages are dictionaries in JSON; a message of kind `x` goes to the method `on_x`. Each record on
the disk is a change of the log, or a new term with its vote. This module doesn't import simswarm.

To find the mistakes yourself, stop reading at the end of `Raft`.
"""

from __future__ import annotations

import json
from random import Random
from typing import Any

HEARTBEAT_TICKS = 3
ELECTION_TICKS = (10, 20)


class Raft:
    """A correct implementation of a Raft member, without snapshots or membership changes."""

    def __init__(
        self, me: str, others: tuple[str, ...], saved: tuple[bytes, ...], random: Random
    ) -> None:
        self.me = me
        self.others = others
        self.random = random
        self.outbox: list[tuple[str, bytes, bool]] = []
        self.records: list[bytes] = []
        self.decided: list[tuple[int, int, bytes]] = []
        self.log: list[tuple[int, str]] = []
        self.term = 0
        self.voted_for = ""
        for record in saved:
            self.replay(json.loads(record))
        self.commit = 0
        self.role = "follower"
        self.leader = ""
        self.votes: dict[str, bool] = {}
        self.next: dict[str, int] = {}
        self.match: dict[str, int] = {}
        self.heartbeat = 0
        self.reset_election_timer()

    # ── the disk ─────────────────────────────────────────────────────────────────────────────

    def replay(self, record: Any) -> None:
        """Restore Raft state from one persisted record after a restart."""
        if "cut" in record:
            del self.log[record["cut"] :]
        elif "now" in record:
            self.term = record["now"]
            self.voted_for = record["vote"]
        else:
            self.log.append((record["term"], record["command"]))
            self.term = max(self.term, record["term"])

    def persist(self, record: Any) -> None:
        """Queue a record for the disk. Later messages with `wait=True` wait until it is durable."""
        self.records.append(json.dumps(record).encode())

    def truncate(self, length: int) -> None:
        """Remove the entries after the first `length`."""
        del self.log[length:]
        self.persist({"cut": length})

    def add(self, term: int, command: str) -> None:
        """Append an entry to the log, and persist it."""
        self.log.append((term, command))
        self.persist({"term": term, "command": command})

    def new_term(self, term: int, vote: str) -> None:
        """Set and persist the current term and vote."""
        self.term = term
        self.voted_for = vote
        self.persist({"now": term, "vote": vote})

    # ── messages ─────────────────────────────────────────────────────────────────────────────

    def send(self, to: str, kind: str, *, wait: bool = False, **fields: Any) -> None:
        """Send a message to a peer; if `wait` is True, only after earlier writes are durable."""
        message = {"kind": kind, "term": self.term, **fields}
        self.outbox.append((to, json.dumps(message).encode(), wait))

    def receive(self, sender: str, message: bytes) -> None:
        """Dispatch an incoming Raft message to the handler for its type."""
        fields = json.loads(message)
        if fields["term"] > self.term:
            self.new_term(fields["term"], "")
            self.follow("")
        getattr(self, "on_" + fields["kind"])(sender, fields)

    # ── elections ────────────────────────────────────────────────────────────────────────────

    def tick(self) -> None:
        """Advance the timers by one tick, and send heartbeats or start an election when due."""
        if self.role == "leader":
            self.heartbeat += 1
            if self.heartbeat >= HEARTBEAT_TICKS:
                self.heartbeat = 0
                self.replicate()
            return
        self.countdown -= 1
        if self.countdown <= 0:
            self.campaign()

    def reset_election_timer(self) -> None:
        """Restart the election timeout."""
        self.countdown = self.random.randint(*ELECTION_TICKS)

    def follow(self, leader: str) -> None:
        """Become a follower of `leader`, which is an empty string if the leader is unknown."""
        self.role = "follower"
        self.leader = leader

    def campaign(self) -> None:
        """Start an election."""
        self.reset_election_timer()
        self.role = "candidate"
        self.leader = ""
        self.votes = {}
        self.new_term(self.term + 1, self.me)
        last = self.log[-1][0] if self.log else 0
        for other in self.others:
            self.send(other, "vote_for_me", wait=True, last=last, length=len(self.log))
        self.send(self.me, "vote", wait=True, granted=True)

    def on_vote_for_me(self, sender: str, fields: Any) -> None:
        """Handle a RequestVote message."""
        mine = (self.log[-1][0] if self.log else 0, len(self.log))
        granted = (
            fields["term"] == self.term
            and self.voted_for in ("", sender)
            and (fields["last"], fields["length"]) >= mine
        )
        if granted:
            self.new_term(self.term, sender)
            self.reset_election_timer()
        self.send(sender, "vote", wait=True, granted=granted)

    def on_vote(self, sender: str, fields: Any) -> None:
        """Handle a RequestVote response, and become leader on receiving a majority of the votes."""
        if self.role != "candidate" or fields["term"] != self.term or not fields["granted"]:
            return
        self.votes[sender] = True
        if self.is_majority(len(self.votes)):
            self.role = "leader"
            self.leader = self.me
            self.heartbeat = 0
            self.next = dict.fromkeys(self.others, len(self.log) + 1)
            self.match = dict.fromkeys([self.me, *self.others], 0)
            self.replicate()

    def is_majority(self, count: int) -> bool:
        """Return True if `count` members are a majority of the cluster."""
        return 2 * count > len(self.others) + 1

    # ── the log ──────────────────────────────────────────────────────────────────────────────

    def propose(self, command: bytes) -> int | None:
        """Append a command to the log and return its index, or None if this isn't the leader."""
        if self.role != "leader":
            return None
        self.add(self.term, command.hex())
        self.replicate()
        return len(self.log)

    def replicate(self) -> None:
        """Send each follower the entries that it is missing."""
        for other in self.others:
            before = self.next[other] - 1
            self.send(
                other,
                "append",
                before=before,
                before_term=self.log[before - 1][0] if before else 0,
                entries=self.log[before:],
                commit=self.commit,
            )
        self.send(self.me, "appended", wait=True, ok=True, length=len(self.log))

    def on_append(self, sender: str, fields: Any) -> None:
        """Handle an AppendEntries message, which may be an empty heartbeat."""
        if fields["term"] < self.term:
            self.send(sender, "appended", wait=True, ok=False, length=0)
            return
        self.follow(sender)
        self.reset_election_timer()
        before = fields["before"]
        fits = before <= len(self.log)
        if not fits or (before and self.log[before - 1][0] != fields["before_term"]):
            self.send(sender, "appended", ok=False, length=min(len(self.log), before - 1))
            return
        self.merge_entries(before, [(term, command) for term, command in fields["entries"]])
        length = before + len(fields["entries"])
        self.commit_up_to(min(fields["commit"], length))
        self.acknowledge(sender, length)

    def merge_entries(self, before: int, entries: list[tuple[int, str]]) -> None:
        """Append the leader's entries after index `before`, truncating the log at a conflict."""
        for position, (term, command) in enumerate(entries, before):
            if position < len(self.log) and self.log[position][0] != term:
                self.truncate(position)
            if position == len(self.log):
                self.add(term, command)

    def acknowledge(self, leader: str, length: int) -> None:
        """Acknowledge the first `length` entries to the leader, once they are on disk."""
        self.send(leader, "appended", wait=True, ok=True, length=length)

    def on_appended(self, sender: str, fields: Any) -> None:
        """Handle a response to AppendEntries, and advance the commit index if possible."""
        if self.role != "leader" or fields["term"] != self.term:
            return
        if not fields["ok"]:
            self.next[sender] = max(self.match[sender], fields["length"]) + 1
            return
        self.match[sender] = max(self.match[sender], fields["length"])
        if sender in self.next:
            self.next[sender] = max(self.next[sender], self.match[sender] + 1)
        for length in range(len(self.log), self.commit, -1):
            holders = sum(match >= length for match in self.match.values())
            if self.is_majority(holders) and self.log[length - 1][0] == self.term:
                self.commit_up_to(length)
                break

    def commit_up_to(self, length: int) -> None:
        """Advance the commit index to `length`, and deliver the newly committed entries."""
        while self.commit < length:
            term, command = self.log[self.commit]
            self.commit += 1
            self.decided.append((self.commit, term, bytes.fromhex(command)))


class Ada(Raft):
    """A buggy Raft that persists its log, but not its term or vote.

    A restarted member may vote twice in one term, so two candidates can win the election.
    """

    def new_term(self, term: int, vote: str) -> None:
        """Set the current term and vote in memory only."""
        self.term = term
        self.voted_for = vote


class Ben(Raft):
    """A buggy Raft that truncates its log at the end of every AppendEntries message.

    A delayed or duplicated message then removes entries that were already acknowledged.
    """

    def merge_entries(self, before: int, entries: list[tuple[int, str]]) -> None:
        """Replace all entries after index `before` with the leader's entries."""
        if self.log[before:] != entries:
            self.truncate(before)
            for term, command in entries:
                self.add(term, command)


class Cleo(Raft):
    """A buggy Raft that acknowledges entries before they are on disk.

    The leader counts them as replicated, although a power loss can still remove them.
    """

    def acknowledge(self, leader: str, length: int) -> None:
        """Acknowledge the first `length` entries to the leader immediately."""
        self.send(leader, "appended", ok=True, length=length)
