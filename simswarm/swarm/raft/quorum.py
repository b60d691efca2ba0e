"""Quorum arithmetic: pure functions that decide elections and compute the commit index.

    matches  [9, 4, 7, 7, 2]  sorted  2 4 7 7 9      three of five hold 7: committed up to 7
                                          ^ element n - majority

Invariants:
    I1. Two majorities of the same voters share at least one voter.

In a joint configuration both majorities must agree; an empty outgoing set is ignored.

Source: PAPER 5.2, 5.3; THESIS 3.6, 4.3; etcd-io/raft quorum/.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import IntEnum

from simswarm.swarm.raft.messages import Index, Membership, RaftID


class VoteResult(IntEnum):
    """The state of an election."""

    PENDING = 0
    WON = 1
    LOST = 2


def majority(voters: int) -> int:
    """Return the smallest number of voters that is more than half."""
    return voters // 2 + 1


def committed_index(matches: Iterable[Index]) -> Index:
    """Return the highest index stored on a majority; `matches` has one index per voter."""
    ordered = sorted(matches)
    return ordered[-majority(len(ordered))]


def vote_result(granted: int, refused: int, voters: int) -> VoteResult:
    """Return the result of an election, given the numbers of granted and refused votes."""
    needed = majority(voters)
    if granted >= needed:
        return VoteResult.WON
    if voters - refused < needed:
        return VoteResult.LOST
    return VoteResult.PENDING


def tally(votes: Mapping[RaftID, bool], membership: Membership) -> VoteResult:
    """Return the result of an election. A joint configuration requires both majorities."""
    result = _tally_voter_set(votes, membership.voters)
    if not membership.outgoing or result is VoteResult.LOST:
        return result
    other = _tally_voter_set(votes, membership.outgoing)
    return result if other is VoteResult.WON else other


def _tally_voter_set(votes: Mapping[RaftID, bool], voters: tuple[RaftID, ...]) -> VoteResult:
    cast_votes = [votes[voter] for voter in voters if voter in votes]
    granted = sum(cast_votes)
    return vote_result(granted, len(cast_votes) - granted, len(voters))
