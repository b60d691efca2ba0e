"""One step of a Raft member: its input, its state before and after, and the messages it sent."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Generic, TypeAlias, TypeVar

from simswarm.hunt.raft.steps.ledger import Ledger
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import (
    AppendEntries,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    Log,
    Membership,
    Raft,
    RaftConfig,
    RaftID,
    RaftMessage,
    RawNode,
    ReadProbe,
    Ready,
    Role,
    Term,
)

# Python 3.11 takes 100 ns to look up a member of an enum, and every step needs several.
FOLLOWER, PRECANDIDATE = Role.FOLLOWER, Role.PRECANDIDATE
CANDIDATE, LEADER = Role.CANDIDATE, Role.LEADER


class State(Value, frozen=True):
    """The part of a member's state that the rules speak of."""

    term: Term
    vote: RaftID
    role: Role
    leader: RaftID
    timer: int
    """The ticks since the election timer restarted."""
    timeout: int
    commit: Index
    applied: Index
    last_index: Index
    persisted: Index
    membership: Membership


def capture_state(raft: Raft) -> State:
    """Copy a member's state."""
    log = raft.log
    return State(
        raft.term,
        raft.vote,
        raft.role,
        raft.leader,
        raft.election_elapsed,
        raft.election_timeout,
        log.committed,
        log.applied,
        log.last_index,
        log.persisted,
        raft.membership,
    )


class Tick(Value, frozen=True):
    """The clock advances."""


class MissedTicks(Value, frozen=True):
    """The application reports a pause."""

    ticks: int


class Campaign(Value, frozen=True):
    """The application asks for an election."""


class Detachment(Value, frozen=True):
    """The application tells the member to step down, or to forget its leader."""


class Proposal(Value, frozen=True):
    """The application proposes a command or a membership change."""

    is_accepted: bool
    is_change: bool = False


class Transfer(Value, frozen=True):
    """The application asks for a leadership transfer."""

    target: RaftID
    is_accepted: bool


class Read(Value, frozen=True):
    """The application starts a linearizable read."""

    request: int


class CompletedWrite(Value, frozen=True):
    """The application reports that entries are durable."""


class DeliveryReport(Value, frozen=True):
    """The application reports that messages were lost, or that a snapshot has arrived."""


class Batch(Value, frozen=True):
    """The application takes the pending work. A leader builds its appends in this step."""

    ready: Ready


class Outdated(Value, frozen=True):
    """A message of an earlier term arrives."""

    message: RaftMessage
    is_counted: bool
    """True if it has changed the member's record of votes, contacts or followers."""


class Stray(Value, frozen=True):
    """A message arrives from a server outside the configuration, and needs no response."""

    message: RaftMessage


Input: TypeAlias = (
    RaftMessage
    | Outdated
    | Stray
    | Tick
    | MissedTicks
    | Campaign
    | Detachment
    | Proposal
    | Transfer
    | Read
    | CompletedWrite
    | DeliveryReport
    | Batch
)
"""The cause of a step. A bare message is neither outdated nor stray."""

LeaderMessage: TypeAlias = AppendEntries | LeaderHeartbeat | InstallSnapshot | ReadProbe
LEADER_MESSAGES = (AppendEntries, LeaderHeartbeat, InstallSnapshot, ReadProbe)

InputT_co = TypeVar("InputT_co", bound=Input, covariant=True)


class Step(Value, Generic[InputT_co], frozen=True):
    """One call to a member. It is valid only until the next call."""

    input: InputT_co
    before: State
    after: State
    sent: Sequence[RaftMessage]
    term: Term
    """The term in which the member handled the input: its own, or a higher one that it adopted."""
    is_campaign: bool
    """True if the member started an election or a pre-vote."""
    old_terms: Sequence[Term | None]
    """The terms that the log had at the indexes which the input names: an append's previous entry
    and its entries, or a snapshot's last entry. None stands for a missing entry.
    """
    id: RaftID
    config: RaftConfig
    log: Log
    """The log after the step."""
    node: RawNode
    ledger: Ledger
    """The record of all steps, including this one."""


def is_voter(membership: Membership, id: RaftID) -> bool:
    """Return True if a member has a vote in a configuration, or in either half of a joint one."""
    return id in membership.voters or id in membership.outgoing


def is_member(membership: Membership, id: RaftID) -> bool:
    """Return True if a server is a voter or a learner of a configuration."""
    return id in membership.voters or id in membership.outgoing or id in membership.learners


def describe_input(input: Input) -> str:
    """Name an input, such as `m2's RequestVote of term 3`."""
    match input:
        case Tick():
            return "a tick"
        case MissedTicks():
            return "a pause"
        case Campaign():
            return "a request to campaign"
        case Detachment():
            return "a request to give up its leader"
        case Proposal():
            return "a membership change" if input.is_change else "a proposal"
        case Transfer():
            return f"a request for a transfer to m{input.target}"
        case Read():
            return "a read"
        case CompletedWrite():
            return "a completed write"
        case DeliveryReport():
            return "a report on the delivery of its messages"
        case Batch():
            return "a batch of pending work"
        case Outdated() | Stray():
            return describe_input(input.message)
        case _:
            return f"m{input.source}'s {type(input).__name__} of term {input.term}"
