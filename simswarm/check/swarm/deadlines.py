"""Schedules the checks of invariants that require the leader to act within a time limit.

    on_committed ──> schedule(invariant, key, delay)     the leader steps (at least once a tick)
                 ──> cancel(invariant, key)                └──> run_due_checks ──> on_deadline(key)

Deadlines are extended while the leader can't make progress. Checks that aren't due by the end of a
run are skipped. `LeaderStallDetector` detects three reasons to extend a deadline:

    the leader takes a step    after a long pause: its process was stopped
    an entry is committed      long after it was written: there was no quorum, or the disks
                               or the network are slow
    the leader is new          it needs time for the work that its predecessor left

Invariants:
    I1. While nothing is due, a leader's step costs one comparison with `next`.
    I2. A check waits until all entries are committed that the leader had written when it was due:
        they may contain the expected change.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from heapq import heappop, heappush

from simswarm.check.invariant import Invariant, call_handler
from simswarm.check.raft.safety import EntryHeader, Heads, TrackedLog
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.raft.messages import Index

NEVER: Instant = 1 << 62


LONGEST_PAUSE: Duration = 3 * SECOND
"""The longest gap between two steps of the leader that doesn't count as a stall."""
SLOW_COMMIT: Duration = 500 * MILLISECOND
"""The commit latency above which the leader counts as stalled.

Commits usually take milliseconds, and one action of the leader may need several in sequence.
"""
CATCH_UP: Duration = 1500 * MILLISECOND
"""The time allowed for the leader's backlog after a stall. The scheduler batches for up to 1 s."""


class LeaderStallDetector:
    """Detects periods in which the Raft leader is paused or commits entries slowly."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self._clock = clock
        self.until: Instant = 0
        self._led_since: Instant = 0
        self._last_step_at: Instant = 0
        self._highest_index: Index = 0
        self._written: deque[tuple[Index, Instant]] = deque()
        """The last index of each write that extended the longest log, and its time."""

    def extend_deadline(self, deadline: Instant, time_limit: Duration) -> Instant:
        """Return `deadline`, postponed if the leader was recently elected or stalled.

        A new leader gets the full `time_limit`, counted from its election.
        """
        return max(deadline, self._led_since + time_limit, self.until + CATCH_UP)

    def on_leader_change(self) -> None:
        """Record that a manager has won an election."""
        self._led_since = self._clock()

    def on_leader_step(self) -> Instant:
        """Record leader activity, detecting a stall after a long gap; return the current time."""
        now = self._clock()
        if now - self._last_step_at > LONGEST_PAUSE:
            self.until = now
        self._last_step_at = now
        return now

    def on_write_requested(self, records: Heads) -> None:
        """Record a write to a manager's log."""
        for record in records[-2:]:
            if type(record) is EntryHeader and record.index > self._highest_index:
                self._highest_index = record.index
                self._written.append((record.index, self._clock()))

    def force_new_cluster(self, index: Index) -> None:
        """Discard the recorded writes, because the new cluster reuses the indexes after `index`."""
        self._highest_index = index
        self._written.clear()

    def on_committed(self, index: Index) -> None:
        written = self._written
        while written and written[0][0] < index:
            written.popleft()
        if written and (now := self._clock()) - written[0][1] > SLOW_COMMIT:
            self.until = now


class Deadlines:
    """A priority queue of the pending checks, ordered by deadline."""

    def __init__(self, clock: Callable[[], Instant], stalls: LeaderStallDetector) -> None:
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

    def schedule(self, invariant: Invariant, key: str, delay: Duration) -> None:
        """Schedule a call of `invariant.on_deadline(key)` after `delay`, unless one is pending."""
        if (invariant.name, key) not in self._expected:
            self._schedule_deadline_check(self._clock() + delay, invariant, key, delay)

    def cancel(self, invariant: Invariant, key: str) -> None:
        """Cancel a scheduled check."""
        self._expected.pop((invariant.name, key), None)

    def is_scheduled(self, invariant: Invariant, key: str) -> bool:
        """Return True if a deadline check is scheduled for this invariant and key."""
        return (invariant.name, key) in self._expected

    def on_leader_change(self) -> None:
        """Stop waiting for the previous leader's entries to be committed."""
        self._written = None

    def run_due_checks(self, log: TrackedLog) -> None:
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
            earliest_overdue = self._stalls.extend_deadline(due, within)
            if earliest_overdue > now:
                self._schedule_deadline_check(earliest_overdue, invariant, key, within)
                continue
            del self._expected[invariant.name, key]
            call_handler(invariant, invariant.on_deadline, key)
        self.next = self._heap[0][0] if self._heap else NEVER

    def _schedule_deadline_check(
        self, deadline: Instant, invariant: Invariant, key: str, time_limit: Duration
    ) -> None:
        self._count += 1
        self._expected[invariant.name, key] = self._count
        heappush(self._heap, (deadline, self._count, invariant, key, time_limit))
        self.next = self._heap[0][0]
