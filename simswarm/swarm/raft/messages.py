"""The messages between Raft peers, and the values that they store.

Source: PAPER figure 2; etcd-io/raft raftpb for the hints on rejection.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

from simswarm.swarm.base.values import Value

Term: TypeAlias = int
Index: TypeAlias = int
RaftID: TypeAlias = int

NO_LEADER: RaftID = 0


class EntryKind(IntEnum):
    """The purpose of an entry's data."""

    NORMAL = 0
    CONFIG = 1
    """A membership change."""


class Entry(Value, frozen=True, tag=20):
    """One slot of the log. Empty data: the no-op at the start of a leader's term."""

    term: Term
    index: Index
    data: bytes
    kind: EntryKind = EntryKind.NORMAL


class HardState(Value, frozen=True, tag=21):
    """State that must be durable before a message that depends on it is sent."""

    term: Term
    vote: RaftID
    commit: Index


class PeerMessage(Value, frozen=True):
    """The first fields of every message: the sender's term, the sender and the receiver."""

    term: Term
    source: RaftID
    target: RaftID


class RequestVote(PeerMessage, frozen=True, tag=22):
    """A candidate asks for a vote."""

    last_index: Index
    last_term: Term
    transfer: bool = False
    """The leader asked for this election: followers vote although they hear a leader."""


class RequestVoteReply(PeerMessage, frozen=True, tag=23):
    """The answer to a vote request."""

    granted: bool


class AppendEntries(PeerMessage, frozen=True, tag=24):
    """A leader replicates entries that follow (previous_index, previous_term)."""

    previous_index: Index
    previous_term: Term
    commit: Index
    entries: tuple[Entry, ...] = ()


class AppendEntriesReply(PeerMessage, frozen=True, tag=25):
    """A follower acknowledges `index`, or rejects it and hints where the logs may match."""

    index: Index
    rejected: bool = False
    hint_index: Index = 0
    hint_term: Term = 0


class LeaderHeartbeat(PeerMessage, frozen=True, tag=26):
    """A leader reports that it is alive, and its commit index."""

    commit: Index


class LeaderHeartbeatReply(PeerMessage, frozen=True, tag=27):
    """A follower confirms that it still follows the leader."""


class PreVote(PeerMessage, frozen=True, tag=28):
    """Ask for a vote in `term` without entering that term. No member's term changes."""

    last_index: Index
    last_term: Term


class PreVoteReply(PeerMessage, frozen=True, tag=29):
    """The answer. If granted, `term` is the requested term; if refused, the sender's own."""

    granted: bool


class TimeoutNow(PeerMessage, frozen=True, tag=30):
    """The leader asks a follower that has the whole log to start an election at once."""


class Membership(Value, frozen=True):
    """The members of the group. Joint while `outgoing` isn't empty: both majorities decide."""

    voters: tuple[RaftID, ...] = ()
    outgoing: tuple[RaftID, ...] = ()
    """The voters before the change that is under way."""
    learners: tuple[RaftID, ...] = ()
    """Members that get the log but have no vote."""
    learners_next: tuple[RaftID, ...] = ()
    """Voters of the outgoing half that become learners when the joint configuration ends."""
    auto_leave: bool = False
    """The leader leaves the joint configuration automatically."""


class Snapshot(Value, frozen=True, tag=31):
    """The state after entry `index`; replaces the log up to there."""

    index: Index
    term: Term
    membership: Membership
    data: bytes
    """The owner's state machine, including client sessions."""


class InstallSnapshot(PeerMessage, frozen=True, tag=32):
    """A leader sends a snapshot to a follower that needs compacted entries."""

    snapshot: Snapshot


class ReadProbe(PeerMessage, frozen=True, tag=33):
    """A leader asks which members still follow it. Rounds are numbered within a term."""

    round: int


class ReadProbeReply(PeerMessage, frozen=True, tag=34):
    """The sender still followed the leader when the probe arrived."""

    round: int


class ReadRequest(PeerMessage, frozen=True, tag=35):
    """A follower asks its leader for a read index; `request` is the follower's own number."""

    request: int


class ReadReply(PeerMessage, frozen=True, tag=36):
    """The read index, or 0 if the receiver of the request isn't the leader."""

    request: int
    index: Index


RaftMessage = (
    RequestVote
    | RequestVoteReply
    | AppendEntries
    | AppendEntriesReply
    | LeaderHeartbeat
    | LeaderHeartbeatReply
    | PreVote
    | PreVoteReply
    | TimeoutNow
    | InstallSnapshot
    | ReadProbe
    | ReadProbeReply
    | ReadRequest
    | ReadReply
)
