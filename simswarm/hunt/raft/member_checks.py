"""Per-member Raft checks: reactions to leader messages, vote requests and election timeouts.

    members follow the leader they hear   in its term; candidates, too
    live leaders keep their followers     a member that has just heard its leader grants no
                                          pre-vote, and doesn't enter a new term because of a
                                          request for votes, unless the leader has asked the sender
                                          to start an election
    pre-votes are answered                in any term: a refused member must learn of a larger term,
                                          or it retries indefinitely
    elections follow a pre-vote           that a quorum has granted, unless the leader has asked for
                                          the election
    election timeouts start elections     on a member that hears no leader. Only a leader's message,
                                          a vote given, a new term or a new role restart the timeout
    few probes per term                   a leader skips a whole term with each rejected probe

These bugs are visible in a single step. Without the checks they would surface only occasionally: as
a group that has no leader or keeps deposing a healthy one, or as very slow probing of long logs.

Invariants:
    I1. The checks read members and never change them; a step costs O(1).
    I2. Ambiguous cases are not reported, such as a new term or a member that can't be elected.

Source: PAPER 5.2, 5.3 (end), section 6; THESIS 4.2.3, 9.6; etcd-io/raft raft.go (stepLeader).
Votes are checked in `ballots.py`, and the eventual election of a leader in `recovery.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from simswarm.check.raft.rules import TrackedMember, is_quorum
from simswarm.check.raft.safety import TrackedLog
from simswarm.hunt.raft.leader_checks import LeaderChecker
from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import raft_id
from simswarm.hunt.raft.violations import Checks
from simswarm.swarm.base.effects import Deliver, Effect, Input, Send, SetTimer
from simswarm.swarm.raft import ProgressState, Raft, RequestVote, Role
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    AppendEntries,
    LeaderHeartbeat,
    Membership,
    PreVote,
    PreVoteReply,
    ReadProbe,
    TimeoutNow,
)
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.codec import decode_term, peek_tag, tags
from simswarm.swarm.wire.consensus import SnapshotChunk

_VOTE_REQUEST, _PRE_VOTE, _PRE_VOTE_REPLY, _SNAPSHOT, _TIMEOUT_NOW = tags(
    RequestVote, PreVote, PreVoteReply, SnapshotChunk, TimeoutNow
)
_LEADER_MESSAGES = tags(RequestVote, AppendEntries, LeaderHeartbeat, ReadProbe)
"""Tags of requests for votes, and of messages that only leaders send."""
_NEVER = -1
MEMBER_RULES = (
    "members follow the leader they hear",
    "live leaders keep their followers",
    "pre-votes are answered",
    "elections follow a pre-vote",
    "election timeouts start elections",
    "few probes per term",
)


class ElectionTimeoutChecker:
    """Checks how one member reacts to leader messages, vote requests and election timeouts."""

    def __init__(self, name: str, checks: Checks) -> None:
        self._name = name
        self._require = checks.require
        self._since = 0
        """The tick at which the member's election timer was last reset."""
        self._heard = _NEVER
        """The tick at which the member last received a message from its leader."""
        self._leader = NO_LEADER
        self._term = 0
        self._ticks = 0
        self._pre_votes: set[tuple[int, int]] = set()
        """The term and the sender of each pre-vote that the member has got as a pre-candidate."""

    def on_boot(self, raft: Raft) -> None:
        """Reset the tracked election timer and leader after the member has (re)started."""
        self._since = 0
        self._heard = _NEVER
        self._leader = raft.leader
        self._term = raft.term
        self._ticks = raft.ticks
        self._pre_votes.clear()

    def check(self, raft: Raft, input: Input, tag: int, effects: Sequence[Effect]) -> None:
        """Check the election invariants after the member has handled one input.

        `tag` is the type of the received message, or 0 if the input is not a message.

        Raises:
            InvariantViolated: the member broke a rule.
        """
        ticks = raft.ticks
        if raft.config.pre_vote:
            self._check_pre_votes(raft, input, tag)
        if type(input) is Deliver:
            if tag in _LEADER_MESSAGES:
                self._on_leader_message(raft, input, tag, effects)
            elif tag == _PRE_VOTE:
                self._on_pre_vote(raft, input, effects)
            elif tag == _SNAPSHOT and raft.leader == raft_id(input.source):
                self._since = ticks
        elif ticks not in (0, self._ticks) and raft.role is not Role.LEADER and _can_campaign(raft):
            waited = ticks - self._since
            timeout = raft.election_timeout
            text = "{} started no election after {} ticks without a leader; its timeout is {}"
            rule = "election timeouts start elections"
            self._require(rule, waited < timeout, text, self._name, waited, timeout)
        if not ticks:
            self._since = 0
        if raft.leader == NO_LEADER:
            self._heard = _NEVER
        self._leader = raft.leader
        self._term = raft.term
        self._ticks = ticks

    def _check_pre_votes(self, raft: Raft, input: Input, tag: int) -> None:
        """Check that a quorum has granted the pre-vote for an election that the member begins."""
        if type(input) is Deliver and tag == _PRE_VOTE_REPLY:
            reply = codec.decode(input.frame)
            if isinstance(reply, PreVoteReply) and reply.granted:
                self._pre_votes.add((reply.term, reply.source))
        if raft.term > self._term and raft.vote == raft.id and tag != _TIMEOUT_NOW:
            voters = [raft.id, *(id for term, id in sorted(self._pre_votes) if term == raft.term)]
            holds = is_quorum(raft.membership, voters)
            text = "{} started an election in term {} without the pre-votes of a quorum"
            self._require("elections follow a pre-vote", holds, text, self._name, raft.term)
        if raft.role is not Role.PRECANDIDATE:
            self._pre_votes.clear()

    def _on_leader_message(
        self, raft: Raft, delivery: Deliver, tag: int, effects: Sequence[Effect]
    ) -> None:
        source = raft_id(delivery.source)
        term = decode_term(delivery.frame)
        if tag == _VOTE_REQUEST:
            if raft.vote == source and term == raft.term:
                self._since = raft.ticks
            if term > self._term and self._has_live_leader(raft, effects):
                request = codec.decode(delivery.frame)
                holds = term != raft.term or (isinstance(request, RequestVote) and request.transfer)
                text = "{} abandoned its live leader m{} for term {} of the candidate m{}"
                rule = "live leaders keep their followers"
                self._require(rule, holds, text, self._name, self._leader, term, source)
        elif term == raft.term and raft.role is not Role.LEADER:
            follows = raft.leader == source
            if follows:
                self._since = raft.ticks
                self._heard = raft.ticks if raft.election_elapsed == 0 else self._heard
            if source in raft.peers:
                text = (
                    "{} received a message from m{}, the leader of term {}, but doesn't follow it"
                )
                rule = "members follow the leader they hear"
                self._require(rule, follows, text, self._name, source, term)

    def _on_pre_vote(self, raft: Raft, delivery: Deliver, effects: Sequence[Effect]) -> None:
        if raft.messages or raft.term_unwritten or raft_id(delivery.source) not in raft.peers:
            return  # its replies wait for keys or the disk; non-members may get another reply
        replies = [
            codec.decode(effect.frame)
            for effect in effects
            if type(effect) is Send and peek_tag(effect.frame) == _PRE_VOTE_REPLY
        ]
        text = "{} did not respond to the pre-vote request of {} in term {}"
        term = decode_term(delivery.frame)
        details = self._name, delivery.source, term
        self._require("pre-votes are answered", bool(replies), text, *details)
        if term > self._term and self._has_live_leader(raft, effects):
            holds = not any(isinstance(reply, PreVoteReply) and reply.granted for reply in replies)
            text = "{} granted {} a pre-vote for term {}, although its leader m{} is live"
            self._require("live leaders keep their followers", holds, text, *details, self._leader)

    def _has_live_leader(self, raft: Raft, effects: Sequence[Effect]) -> bool:
        """Return True if CheckQuorum is on and the member leads or recently heard from a leader."""
        # With leases, an overdue tick comes first in the same step, and may end the lease.
        has_ticked = raft.uses_leases and any(type(effect) is SetTimer for effect in effects)
        if not raft.config.check_quorum or self._leader == NO_LEADER or has_ticked:
            return False
        heard = self._heard != _NEVER and self._ticks - self._heard < raft.config.election_ticks
        return heard or self._leader == raft.id


def _can_campaign(raft: Raft) -> bool:
    log = raft.log
    return raft.is_voter and log.applied == log.committed and raft.pending_snapshot is None


MAX_REJECTIONS = 4
"""The maximum number of rejected appends per log term while a leader probes a follower.

One rejection finds the term and one finds its end. Both may recur after the follower has lost
unsynced entries in a crash.
"""


class _FollowerProgress:
    """The progress of one follower, as its leader sees it."""

    def __init__(self, next_index: int) -> None:
        self.next = next_index
        self.match = -1
        self.term = 0
        """The term of the leader's entry at which the follower was probed."""
        self.rejections = 0


class ProbeChecker:
    """Checks that a leader finds the end of a follower's log with few rejected appends."""

    def __init__(self, checks: Checks) -> None:
        self._require = checks.require
        self._followers: dict[tuple[int, int, int], _FollowerProgress] = {}
        """(Term, leader, follower) → the follower's progress."""

    def check(self, name: str, raft: Raft, peer: int) -> None:
        """Check a leader's count of rejected appends after an AppendEntries response.

        Raises:
            InvariantViolated: The leader backtracks one entry at a time.
        """
        progress = raft.progress.get(peer)
        if progress is None:
            return
        key = (raft.term, raft.id, peer)
        tracked = self._followers.get(key)
        if tracked is None:
            tracked = self._followers[key] = _FollowerProgress(progress.next)
        elif (
            progress.state is ProgressState.PROBE
            and progress.next < tracked.next
            and progress.match == tracked.match
        ):
            self._count_rejection(name, raft, tracked)
        if progress.state is not ProgressState.PROBE or progress.match != tracked.match:
            tracked.rejections = 0
        tracked.next = progress.next
        tracked.match = progress.match

    def _count_rejection(self, name: str, raft: Raft, follower: _FollowerProgress) -> None:
        term = raft.log.term_at(follower.next - 1) or 0
        follower.rejections = follower.rejections + 1 if term == follower.term else 1
        follower.term = term
        holds = follower.rejections <= MAX_REJECTIONS
        text = (
            "too many probes: appends from leader {} were rejected {} times at entries of term {}"
        )
        self._require("few probes per term", holds, text, name, follower.rejections, term)


@dataclass(slots=True, eq=False, repr=False)
class MemberState:
    """A member's state after its last step, kept to detect what the next step changes."""

    name: str
    election: ElectionTimeoutChecker
    leadership: LeaderChecker
    node: HuntNode = field(init=False)
    raft: Raft = field(init=False)
    log: Log = field(init=False)
    followed: TrackedLog = field(init=False)
    member: TrackedMember = field(init=False)
    led: int = 0
    """The term in which the member was the leader after its last step, or 0 if it wasn't."""
    pending: int = 0
    transferee: int = 0
    config: Membership = field(init=False)
    snapshot: object = None
    kept: int = 0
    """The number of log entries that were durable when the member last crashed."""
