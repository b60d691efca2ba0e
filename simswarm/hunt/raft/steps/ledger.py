"""The record of what one member has been told and has sent, taken from its steps alone.

The rules rely on this record instead of the member's own bookkeeping, which may be the bug. Like
that bookkeeping, it is lost in a crash.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple, TypeAlias

from simswarm.check.raft.rules import is_quorum
from simswarm.swarm.raft import (
    Index,
    Membership,
    RaftID,
    Term,
)

ReadKey: TypeAlias = tuple[RaftID, int]
"""The member on which a read began, and the read's id there."""


@dataclass(slots=True)
class Poll:
    """An election or a pre-vote that the member has started."""

    term: Term = 0
    """The term for which it asks."""
    responses: dict[RaftID, bool] = field(default_factory=dict)
    """The first response of each member, including its own vote."""

    @property
    def supporters(self) -> list[RaftID]:
        """The members that have granted their vote."""
        return [id for id, is_granted in self.responses.items() if is_granted]

    def is_lost(self, membership: Membership) -> bool:
        """Return True if the members that haven't refused are no quorum."""
        voters = membership.voters + membership.outgoing
        return not is_quorum(membership, [id for id in voters if self.responses.get(id, True)])


@dataclass(slots=True)
class Follower:
    """A leader's exchanges with another member. Times are the leader's ticks."""

    heard: int
    """The time of its last response, or else the time since which the leader knows it."""
    heartbeat_sent: int
    acknowledged: Index = 0
    round: int = 0
    """The latest round of read probes to which it has responded."""


class UnconfirmedRead(NamedTuple):
    """A read that waits for a quorum's responses."""

    earlier_round: int
    """The last round of probes that began before the read arrived."""
    lowest_index: Index


@dataclass(slots=True)
class Leadership:
    """A leader's received and sent messages in its term. Times are ticks since its victory."""

    term: Term = 0
    first_index: Index = 0
    """The index of the first entry of its term."""
    ticks: int = 0
    missed_ticks: int = 0
    followers: dict[RaftID, Follower] = field(default_factory=dict)
    transferee: RaftID = 0
    """The target of the latest transfer."""
    transfer_lasts_until: int = 0
    transfer_is_over_at: int = 0
    """Between these two times, the leader may or may not have given up the transfer."""
    has_sent_timeout_now: bool = False
    rounds: dict[int, int] = field(default_factory=dict)
    """The time at which each round of read probes began, including missed ticks."""
    last_round: int = 0
    last_round_of_old_members: int = 0
    unconfirmed_reads: dict[ReadKey, UnconfirmedRead] = field(default_factory=dict)


class Ledger:
    """The record of one member since its start."""

    def __init__(self) -> None:
        self.silence = 0
        """The ticks since the last message from a leader, or since the start."""
        self.pre_vote = Poll()
        self.election = Poll()
        self.leadership = Leadership()
        """The latest leadership, which may have ended."""
        self.confirmed_reads: dict[ReadKey, Index] = {}
        """The reads that may be served, each with its lowest valid index."""
