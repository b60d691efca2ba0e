"""Checks that a leader skips a whole term with each rejected probe of a follower's log.

Otherwise the bug would surface only with long logs, as very slow probing.

Source: PAPER 5.3 (end); etcd-io/raft raft.go (stepLeader).
"""

from __future__ import annotations

from simswarm.hunt.raft.violations import Checks
from simswarm.swarm.raft import ProgressState, Raft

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
