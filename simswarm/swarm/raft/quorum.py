"""Majorities: pure functions that decide elections and commits.

    matches  [9, 4, 7, 7, 2]  sorted  2 4 7 7 9      three of five hold 7: committed up to 7
                                          ^ element n - majority

Invariants:
    I1. Two majorities of the same voters share at least one voter.

In a joint configuration both majorities must agree; an empty half restricts nothing.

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
    """Return the largest index that a majority holds; `matches` has one index per voter."""
    ordered = sorted(matches)
    return ordered[-majority(len(ordered))]


def vote_result(granted: int, refused: int, voters: int) -> VoteResult:
    """Decide an election by the numbers of distinct voters that granted and refused."""
    needed = majority(voters)
    if granted >= needed:
        return VoteResult.WON
    if voters - refused < needed:
        return VoteResult.LOST
    return VoteResult.PENDING


def tally(votes: Mapping[RaftID, bool], membership: Membership) -> VoteResult:
    """Decide an election: only voters count; in a joint configuration both halves must agree."""
    result = _tally(votes, membership.voters)
    if not membership.outgoing or result is VoteResult.LOST:
        return result
    other = _tally(votes, membership.outgoing)
    return result if other is VoteResult.WON else other


def _tally(votes: Mapping[RaftID, bool], voters: tuple[RaftID, ...]) -> VoteResult:
    answers = [votes[voter] for voter in voters if voter in votes]
    granted = sum(answers)
    return vote_result(granted, len(answers) - granted, len(voters))
