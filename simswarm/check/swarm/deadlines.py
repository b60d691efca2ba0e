"""Checks that are due at a certain time, even if nothing is committed then.

    on_committed ──> expect(invariant, key, within)      the leader steps (at least once a tick)
                 ──> cancel(invariant, key)                └──> judge ──> invariant.on_deadline(key)

Only a leader that was able to work can be late. What isn't due at the end of a run stays undecided.
`LeaderStalls` follows three signs that a leader can't work, or can't have done its work yet:

    it takes a step            after a long pause: its process was stopped
    an entry is committed      long after it was written: there was no quorum, or the disks
                               or the network are slow
    it has just been elected   it needs time for the work that its predecessor left

Invariants:
    I1. While nothing is due, a leader's step costs one comparison with `next`.
    I2. A check waits until all entries are committed that the leader had written when it was due:
        they may contain the expected change.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush

from simswarm.check.invariant import Invariant, notify
from simswarm.check.raft.safety import EntryHead, FollowedLog, Heads
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.raft.messages import Index

NEVER: Instant = 1 << 62


LONGEST_PAUSE: Duration = 3 * SECOND
"""A leader takes a step at every tick, so a longer pause means that it was stopped."""
SLOW_COMMIT: Duration = 500 * MILLISECOND
"""Entries are usually committed within milliseconds, and a leader's task may need several in
turn."""
CATCH_UP: Duration = 1500 * MILLISECOND
"""After a stall, the leader first does the work that has waited. The scheduler collects changes for
up to 1 s."""


class LeaderStalls:
    """Follows the steps of leaders, and the time from an entry's first write to its commit."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self._clock = clock
        self.until: Instant = 0
        self._led_since: Instant = 0
        self._stepped: Instant = 0
        self._newest: Index = 0
        self._written: deque[tuple[Index, Instant]] = deque()
        """The last index of each write that extended the longest log, and its time."""

    def earliest_overdue(self, due: Instant, within: Duration) -> Instant:
        """Return the earliest time at which the leader can be called late with work that was due at
        `due`, and that takes at most `within`."""
        return max(due, self._led_since + within, self.until + CATCH_UP)

    def leader_changed(self) -> None:
        """Record that a manager has won an election."""
        self._led_since = self._clock()

    def leader_stepped(self) -> Instant:
        """Record a step of the leader; return the time."""
        now = self._clock()
        if now - self._stepped > LONGEST_PAUSE:
            self.until = now
        self._stepped = now
        return now

    def wrote(self, records: Heads) -> None:
        """Record a write to a manager's log."""
        for record in records[-2:]:
            if type(record) is EntryHead and record.index > self._newest:
                self._newest = record.index
                self._written.append((record.index, self._clock()))

    def force_new_cluster(self, index: Index) -> None:
        """Forget the writes after this entry: a new cluster uses their indexes again."""
        self._newest = index
        self._written.clear()

    def committed(self, index: Index) -> None:
        written = self._written
        while written and written[0][0] < index:
            written.popleft()
        if written and (now := self._clock()) - written[0][1] > SLOW_COMMIT:
            self.until = now


class Deadlines:
    """All pending checks, ordered by time."""

    def __init__(self, clock: Callable[[], Instant], stalls: LeaderStalls) -> None:
        self._clock = clock
        self._stalls = stalls
        self._count = 0
        self._expected: dict[tuple[str, str], int] = {}
        """(Invariant, key) → number of its valid entry in the heap. Other entries are ignored."""
        self._heap: list[tuple[Instant, int, Invariant, str, Duration]] = []
        self._written: int | None = None
        """The index up to which the leader's log must be committed before the next check."""
        self.next: Instant = NEVER
        """The time of the next check."""

    def expect(self, invariant: Invariant, key: str, within: Duration) -> None:
        """Schedule a check after this time, unless it is already scheduled."""
        if (invariant.name, key) not in self._expected:
            self._push(self._clock() + within, invariant, key, within)

    def cancel(self, invariant: Invariant, key: str) -> None:
        """Cancel a scheduled check."""
        self._expected.pop((invariant.name, key), None)

    def expects(self, invariant: Invariant, key: str) -> bool:
        """Return True if this check is scheduled."""
        return (invariant.name, key) in self._expected

    def leader_changed(self) -> None:
        """Use the new leader's log from now on."""
        self._written = None

    def judge(self, log: FollowedLog) -> None:
        """Run all checks that are due. Called with the leader's log after each of its steps."""
        if self._written is None:
            self._written = log.last
        if log.commit < self._written:
            return
        self._written = None
        now = self._clock()
        while self._heap and self._heap[0][0] <= now:
            due, number, invariant, key, within = heappop(self._heap)
            if self._expected.get((invariant.name, key)) != number:
                continue
            earliest_overdue = self._stalls.earliest_overdue(due, within)
            if earliest_overdue > now:
                self._push(earliest_overdue, invariant, key, within)
                continue
            del self._expected[invariant.name, key]
            notify(invariant, invariant.on_deadline, key)
        self.next = self._heap[0][0] if self._heap else NEVER

    def _push(self, due: Instant, invariant: Invariant, key: str, within: Duration) -> None:
        self._count += 1
        self._expected[invariant.name, key] = self._count
        heappush(self._heap, (due, self._count, invariant, key, within))
        self.next = self._heap[0][0]
