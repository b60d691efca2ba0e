"""Checks further rules of Raft over all managers, from which the four promises follow.

    leader append-only                  a leader never shortens its log within its term
    log indexes never decrease          commit and applied index of a running manager; applied <=
                                        commit <= last; a leader commits each entry first
    one vote per term                   of a manager, also across crashes, by the votes it has sent
    committed entries are durable       on a majority of the voters, and of both halves of a joint
                                        configuration
    commits need a current-term entry   a leader counts replicas of entries of its own term only
    quorums overlap                     any two majorities that can decide share a voter
    snapshots match the log             all managers' snapshots of one index are equal
    follower progress is correct        entries that a leader takes for replicated are on the
                                        follower's disk, and it said so in this term

All managers have the same state at the same index, because every entry causes the same changes on
each of them (`safety.py`), and snapshots are equal.

Invariants:
    I1. O(1) per step; a look at each member when votes are sent, snapshots made or entries
        committed.

Source: PAPER figures 2 and 3; THESIS 4, 5; raft.tla (QuorumLogInv, CommittedIsDurable).
Not here: the four promises (`safety.py`), durability of messages (`durability.py`).
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import lru_cache
from hashlib import blake2b

from simswarm.check.invariant import Invariant
from simswarm.check.raft.ballots import Ballots
from simswarm.check.raft.durability import PROMISE_TAGS, DurableBeforeAcknowledged
from simswarm.check.raft.safety import Heads, RaftSafety
from simswarm.swarm.base.effects import Send, Write, Written
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    EntryKind,
    Index,
    Membership,
    RaftID,
    RequestVote,
    RequestVoteReply,
    Term,
)
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role
from simswarm.swarm.wire import codec

BALLOTS = codec.tags(RequestVote, RequestVoteReply)
"""Tags of votes and of requests for votes; a request implies the sender's vote for itself."""


RULES = (
    "leader append-only",
    "log indexes never decrease",
    "one vote per term",
    "committed entries are durable",
    "commits need a current-term entry",
    "quorums overlap",
    "snapshots match the log",
    "follower progress is correct",
)


class FollowedMember:
    """The last known state of a running manager."""

    def __init__(self, name: str, raft: Raft) -> None:
        self.name = name
        self.raft = raft
        self.commit: Index = raft.commit
        self.applied: Index = raft.applied
        self.led: Term = 0
        """The term in which it leads; 0 if it doesn't."""
        self.last: Index = 0
        """The last index of its log while it leads."""
        self.matches: dict[str, Index] = {}
        """The match index of each follower, while it leads."""
        self.membership: Membership | None = None
        self.snapshot: object = None


class RaftRules:
    """Follows all managers, owns these invariants, and passes writes and messages on to the checks
    of safety and durability. Runs of whole swarms and hunts both use it."""

    def __init__(
        self,
        safety: RaftSafety,
        durability: DurableBeforeAcknowledged,
        ballots: Ballots | None = None,
    ) -> None:
        """`ballots`: the record of votes, if the caller checks more about them."""
        self._rules = {name: Invariant(name, durability.clock) for name in RULES}
        self._progress = self._rules["follower progress is correct"]
        self._safety = safety
        self._durability = durability
        self._members: dict[str, FollowedMember] = {}
        """The running managers."""
        self._names: dict[RaftID, str] = {}
        self._ids: dict[str, RaftID] = {}
        self._newest: tuple[Index, Membership | None, str] = (0, None, "")
        """The highest applied index, the configuration there, and the manager that reached it."""
        self._committed: Index = 0
        """The highest index that a leader has committed."""
        self._is_forced = False
        """True after `--force-new-cluster`, until the removal of all other members is committed."""
        self._ballots = ballots or Ballots(self._voted_twice, self._name)
        self._snapshots: dict[Index, tuple[bytes, str]] = {}
        """Index → the first snapshot at this index, and its manager."""
        self._lost_disk: dict[str, None] = {}
        """Managers that have lost their disk: what others know about their log is no longer
        true."""

    @property
    def invariants(self) -> tuple[Invariant, ...]:
        """All invariants, in the order of the results."""
        return tuple(self._rules.values())

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def booted(self, name: str, raft: Raft, kept: Index) -> FollowedMember:
        """Follow a manager that starts; `kept` entries were durable when it was last up."""
        member = self._members[name] = FollowedMember(name, raft)
        self._names[raft.id], self._ids[name] = name, raft.id
        self._ballots.crashed(name)
        if self._durability.durable(name) < kept:
            self._lost_disk[name] = None
        self.observe(member)
        return member

    def force_new_cluster(self, name: str, index: Index) -> None:
        """Let this manager continue alone from `index` on (`RaftSafety.force_new_cluster`)."""
        self._members = {other: member for other, member in self._members.items() if other == name}
        self._newest = (0, None, "")
        self._committed = index
        self._is_forced = any(member.raft.peers for member in self._members.values())
        self._snapshots = {at: kept for at, kept in self._snapshots.items() if at <= index}

    def crashed(self, name: str) -> None:
        """Forget votes that a manager had not sent when it crashed."""
        self._members.pop(name, None)
        self._ballots.crashed(name)

    def sent(self, name: str, send: Send) -> None:
        """Check a message that a manager sends."""
        tag = codec.tag_of(send.frame)
        if tag in PROMISE_TAGS:
            self._durability.sent(name, send)
            if tag in BALLOTS:
                self._rules["one vote per term"].checked += 1
                self._ballots.sent(name, send, self._durability.durable_token(name))

    def wrote(self, name: str, write: Write, heads: Heads) -> None:
        """Check a write to a manager's log; `heads` are its decoded records."""
        self._safety.wrote(name, write, heads)
        self._durability.wrote(name, write, heads)

    def written(self, name: str, result: Written) -> None:
        """Record the end of a write, and count the votes that have waited for it."""
        self._durability.written(name, result)
        self._ballots.written(name, self._durability.durable_token(name))

    def observe(self, member: FollowedMember) -> None:
        """Check a manager after a step."""
        raft = member.raft
        log = raft.log
        led = member.led
        if raft.role is not Role.LEADER:
            member.led = 0
        elif led != raft.term:
            member.led, member.last = raft.term, log.last_index
            member.matches.clear()
        elif log.last_index != member.last:
            self._rules["leader append-only"].checked += 1
            if log.last_index < member.last:
                what = f"{member.name} leads term {raft.term} and shortens its log"
                self._broken("leader append-only", f"{what} from {member.last} to {log.last_index}")
            member.last = log.last_index
        if log.committed != member.commit or log.applied != member.applied:
            self._moved(member, led or member.led)
        if raft.membership is not member.membership:
            self._configured(member)
        if raft.snapshot is not member.snapshot:
            self._snapshot(member)

    def acknowledged(self, member: FollowedMember, source: str, reply_term: Term) -> None:
        """Check what a leader has just learned about a follower's log from a reply of this term."""
        raft = member.raft
        seen = raft.progress.get(self._ids.get(source, 0))
        if seen is None or source in self._lost_disk:
            return
        self._progress.checked += 1
        if reply_term != raft.term and seen.match > member.matches.get(source, 0):
            self._wrong_match(member, source, seen.match, f", which said so in term {reply_term}")
        member.matches[source] = seen.match
        other = self._members.get(source)
        if other is None or other.raft.term != raft.term:
            return
        durable = self._durability.durable(source)
        if seen.match > durable:
            self._wrong_match(member, source, seen.match, f"; its disk holds {durable}")
        if seen.match >= seen.next or len(seen.inflight) > raft.config.max_inflight:
            what = f"{member.name} has {len(seen.inflight)} appends under way to {source}"
            self._progress.fail(f"{what}, match {seen.match}, next {seen.next}")

    # ── rules ────────────────────────────────────────────────────────────────────────────────

    def _broken(self, rule: str, message: str) -> None:
        self._rules[rule].fail(message)

    def _wrong_match(self, member: FollowedMember, source: str, match: Index, why: str) -> None:
        self._progress.fail(f"{member.name} takes {match} entries for replicated on {source}{why}")

    def _voted_twice(self, _: str, message: str) -> None:
        self._broken("one vote per term", message)

    def _moved(self, member: FollowedMember, led: Term) -> None:
        """`led`: the term in which the manager led in this step, or 0."""
        log = member.raft.log
        self._rules["log indexes never decrease"].checked += 1
        if log.committed < member.commit or log.applied < member.applied:
            what = (
                f"{member.name} goes back from {member.commit} committed, {member.applied} applied"
            )
            self._broken("log indexes never decrease", f"{what} to {log.committed}, {log.applied}")
        if not log.applied <= log.committed <= log.last_index:
            what = f"{member.name} has applied {log.applied}, committed {log.committed}"
            self._broken("log indexes never decrease", f"{what} of {log.last_index} entries")
        applied, member.commit, member.applied = member.applied, log.committed, log.applied
        if log.committed > self._committed:
            self._committed = log.committed
            self._advanced(member, led, applied)

    def _advanced(self, member: FollowedMember, led: Term, applied: Index) -> None:
        """Check entries that were committed for the first time. `applied`: the index that the
        manager had applied before this step."""
        raft, index = member.raft, self._committed
        if self._is_forced:
            self._is_forced = False
            return
        if led == 0:
            what = f"{member.name} commits entry {index}, which no leader has committed"
            self._broken("log indexes never decrease", what)
            return
        self._rules["commits need a current-term entry"].checked += 1
        if (of := raft.log.term_at(index)) != led:
            what = f"{member.name}, leader of term {led}, committed entry {index}"
            self._broken("commits need a current-term entry", f"{what} of term {of}")
        self._rules["committed entries are durable"].checked += 1
        now, before = raft.membership, member.membership or raft.membership
        is_held = is_quorum(before, self._holders(before, index))
        if not is_held and before is not now and is_quorum(now, self._holders(now, index)):
            # a change is in force when it is applied: the configuration before it has committed the
            # entries up to the change, and the new one those behind it
            change = _first_change(raft.log, applied)
            is_held = is_quorum(before, self._holders(before, change))
        if not is_held:
            where = ", ".join(map(self._name, self._holders(before, index))) or "nobody"
            what = f"{member.name} committed entry {index}; it is durable on {where}"
            self._broken("committed entries are durable", what)

    def _holders(self, membership: Membership, index: Index) -> list[RaftID]:
        """Return the voters that have the committed entries up to this one on their disks."""
        holders = []
        for id in membership.voters + membership.outgoing:
            name = self._names.get(id, "")
            is_durable = self._durability.durable(name) >= index
            if is_durable and self._safety.agrees(name, index) and id not in holders:
                holders.append(id)
        return holders

    def _configured(self, member: FollowedMember) -> None:
        """Check the configuration that a member uses now. One that is behind all others only
        repeats old decisions, and its configuration may share no voter with the present one."""
        mine = member.membership = member.raft.membership
        at = member.raft.log.applied
        upto, newest, other = self._newest
        if at < upto:
            return
        self._newest = (at, mine, member.name)
        if newest is None:
            return
        self._rules["quorums overlap"].checked += 1
        if not quorums_overlap(mine, newest):
            what = f"{member.name} decides in {mine.voters}, {other} in {newest.voters}"
            self._broken("quorums overlap", what)

    def _snapshot(self, member: FollowedMember) -> None:
        snapshot = member.raft.snapshot
        member.snapshot = snapshot
        if snapshot is None:
            return
        self._rules["snapshots match the log"].checked += 1
        digest = blake2b(snapshot.data, digest_size=16).digest()
        first, other = self._snapshots.setdefault(snapshot.index, (digest, member.name))
        if digest != first:
            what = f"{member.name}'s snapshot of entry {snapshot.index} differs from {other}'s"
            self._broken("snapshots match the log", what)

    def _name(self, raft_id: RaftID) -> str:
        return self._names.get(raft_id, f"raft {raft_id}")


def _first_change(log: Log, applied: Index) -> Index:
    """Return the first membership change after an entry; 0 if the log begins later."""
    if log.compacted_index > applied:
        return 0
    found = log.entries(applied + 1, log.applied)
    return next((entry.index for entry in found if entry.kind is EntryKind.CONFIG), log.applied)


def halves(config: Membership) -> tuple[tuple[int, ...], ...]:
    """Return the sets of voters of which each needs a majority: two in a joint configuration."""
    return (config.voters, config.outgoing) if config.outgoing else (config.voters,)


def is_quorum(config: Membership, members: Collection[int]) -> bool:
    """Return True if these members are a majority of each configuration that is in force."""
    present = frozenset(members)
    return all(2 * len(present.intersection(half)) > len(half) for half in halves(config))


@lru_cache(maxsize=4096)
def quorums_overlap(first: Membership, other: Membership) -> bool:
    """Return True if each majority of one configuration overlaps each majority of the other."""
    if first == other:
        return True
    everybody = sorted({*first.voters, *first.outgoing, *other.voters, *other.outgoing})
    bit = {voter: 1 << place for place, voter in enumerate(everybody)}
    mine = [sum(bit[voter] for voter in half) for half in halves(first)]
    yours = [sum(bit[voter] for voter in half) for half in halves(other)]
    # if two that don't meet exist, then so does one whose complement is the other
    return not any(
        _is_quorum(chosen, mine) and _is_quorum(~chosen, yours)
        for chosen in range(1 << len(everybody))
    )


def config_text(config: Membership) -> str:
    """Return a configuration as text."""
    parts = [" ".join(f"m{voter}" for voter in half) for half in halves(config)]
    learners = "".join(f" +m{learner}" for learner in config.learners)
    return "{" + " | ".join(parts) + learners + "}"


def _is_quorum(chosen: int, masks: Sequence[int]) -> bool:
    return all(2 * (chosen & half).bit_count() > half.bit_count() for half in masks)
