"""The messages that Raft peers exchange, and the state that they persist.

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
    """The type of a log entry."""

    NORMAL = 0
    """A command for the state machine, or a no-op."""
    CONFIG = 1
    """A membership change."""


class Entry(Value, frozen=True, tag=20):
    """An entry of the Raft log.

    Attributes:
        term: The term of the leader that created the entry.
        index: The position in the log, starting at 1.
        data: The payload. It is empty for a no-op, such as the first entry of a leader's term.
        kind: The type of the entry.
    """

    term: Term
    index: Index
    data: bytes
    kind: EntryKind = EntryKind.NORMAL


class HardState(Value, frozen=True, tag=21):
    """The state that must be persisted before any message that depends on it is sent.

    Attributes:
        term: The current term.
        vote: The id of the candidate that this member voted for in `term`, or 0.
        commit: The highest index known to be committed.
    """

    term: Term
    vote: RaftID
    commit: Index


class PeerMessage(Value, frozen=True):
    """Base class of Raft messages, with the sender's term, the sender and the receiver."""

    term: Term
    source: RaftID
    target: RaftID


class RequestVote(PeerMessage, frozen=True, tag=22):
    """A candidate's request for a vote, with the index and term of its last log entry."""

    last_index: Index
    last_term: Term
    transfer: bool = False
    """True for a leadership transfer: followers vote even though they have an active leader."""


class RequestVoteReply(PeerMessage, frozen=True, tag=23):
    """The response to `RequestVote`; `granted` is True if the sender votes for the candidate."""

    granted: bool


class AppendEntries(PeerMessage, frozen=True, tag=24):
    """A leader's request to append entries to a follower's log.

    Attributes:
        previous_index: The index of the entry that precedes `entries`.
        previous_term: The term of that entry. The follower rejects the request unless it matches.
        commit: The leader's commit index.
        entries: The entries to append; may be empty.
    """

    previous_index: Index
    previous_term: Term
    commit: Index
    entries: tuple[Entry, ...] = ()


class AppendEntriesReply(PeerMessage, frozen=True, tag=25):
    """A follower's response to `AppendEntries` or `InstallSnapshot`.

    Attributes:
        index: The last index known to match the leader's log or, in a rejection, the
            `previous_index` that didn't match.
        rejected: True if the logs don't match at `index`, or the leader's term is stale.
        hint_index: In a rejection, the highest index at which the logs may match.
        hint_term: The follower's term at `hint_index`.
    """

    index: Index
    rejected: bool = False
    hint_index: Index = 0
    hint_term: Term = 0


class LeaderHeartbeat(PeerMessage, frozen=True, tag=26):
    """A leader's heartbeat; `commit` is the index up to which the follower may commit."""

    commit: Index


class LeaderHeartbeatReply(PeerMessage, frozen=True, tag=27):
    """A follower's response to a heartbeat, which confirms that it still follows the leader."""


class PreVote(PeerMessage, frozen=True, tag=28):
    """A pre-vote request: asks if the receiver would vote for the sender in `term`.

    Neither the sender nor the receiver changes its term.
    """

    last_index: Index
    last_term: Term


class PreVoteReply(PeerMessage, frozen=True, tag=29):
    """The response to a `PreVote` request.

    `term` is the requested term if the pre-vote is granted, and otherwise the responder's current
    term.
    """

    granted: bool


class TimeoutNow(PeerMessage, frozen=True, tag=30):
    """A leader's request that an up-to-date follower start an election immediately."""


class Membership(Value, frozen=True):
    """The configuration of a Raft group: its voters and learners.

    The configuration is joint while `outgoing` is not empty. Elections and commits then require a
    majority of both `voters` and `outgoing`.
    """

    voters: tuple[RaftID, ...] = ()
    """The ids of the voters; in a joint configuration, the incoming voters."""
    outgoing: tuple[RaftID, ...] = ()
    """The voters of the old configuration; empty unless the configuration is joint."""
    learners: tuple[RaftID, ...] = ()
    """Members that get the log but have no vote."""
    learners_next: tuple[RaftID, ...] = ()
    """Voters of the outgoing half that become learners when the joint configuration ends."""
    auto_leave: bool = False
    """True if the leader leaves the joint configuration automatically."""


class Snapshot(Value, frozen=True, tag=31):
    """A snapshot of the state machine, which replaces the log up to and including `index`."""

    index: Index
    """The index of the last entry that the snapshot covers."""
    term: Term
    """The term of the last entry that the snapshot covers."""
    membership: Membership
    """The Raft configuration as of the last entry that the snapshot covers."""
    data: bytes
    """The serialized state machine, including client sessions."""


class InstallSnapshot(PeerMessage, frozen=True, tag=32):
    """A leader's snapshot for a follower that needs entries the leader has compacted."""

    snapshot: Snapshot


class ReadProbe(PeerMessage, frozen=True, tag=33):
    """A leader's request that followers confirm its leadership, for linearizable reads.

    The `round` counter restarts in each term.
    """

    round: int


class ReadProbeReply(PeerMessage, frozen=True, tag=34):
    """A follower's confirmation that it still followed the leader when the probe arrived."""

    round: int


class ReadRequest(PeerMessage, frozen=True, tag=35):
    """A follower's request for a read index; `request` is the follower's id for the read."""

    request: int


class ReadReply(PeerMessage, frozen=True, tag=36):
    """The response to `ReadRequest`; `index` is the read index, or 0 from a non-leader."""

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
