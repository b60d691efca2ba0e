"""The leader's view of one follower's replication progress, including flow control.

              acknowledged                         rejected, unreachable
    PROBE ────────────────────────> REPLICATE ────────────────────────────> PROBE
    one append, then wait for an    many appends in flight,
    append or heartbeat response    `next` runs ahead of `match`

              the next entry is compacted          acknowledged: it can continue with the log
    PROBE ────────────────────────> SNAPSHOT ─────────────────────────────> REPLICATE
                                    paused until the snapshot transfer is reported as
                                    finished or failed, or times out

A learner catches up in rounds. A round ends when the learner has everything that was in the log
when the round began; entries appended meanwhile belong to the next round. Short rounds mean that
little is missing.

    log        |====== round 1 ======|== round 2 ==|= 3 =|      caught up: the last round, and the
    at         begun                 begun         begun        present one so far, were short

Invariants:
    I1. 0 <= match < next.
    I2. match never falls while the leadership lasts.
    I3. At most `window` appends are in flight; each is identified by its last index, in order.
    I4. In SNAPSHOT no append is sent.

Source: etcd-io/raft tracker/progress.go, tracker/inflights.go, design.md; THESIS 4.2.1 (rounds).
"""

from __future__ import annotations

from collections import deque
from enum import IntEnum

from simswarm.swarm.raft.messages import Index

NEVER = -1
"""The value of `last_contact` for a follower that has not responded to this leader."""


class ProgressState(IntEnum):
    """The replication state of a follower, as in etcd's `tracker.StateType`."""

    PROBE = 0
    """The follower's last matching index is unknown; the leader sends one append at a time."""
    REPLICATE = 1
    """The logs match, and the leader pipelines appends."""
    SNAPSHOT = 2
    """A snapshot is in flight, and replication is paused."""


class Progress:
    """A member's replication progress, as tracked by the leader."""

    __slots__ = (
        "caught_up",
        "inflight",
        "last_contact",
        "match",
        "next",
        "paused",
        "read_round",
        "round_began",
        "round_end",
        "sent_commit",
        "snapshot",
        "snapshot_sent",
        "state",
        "window",
    )  # fmt: skip

    def __init__(self, next: Index, window: int) -> None:
        self.match: Index = 0
        """Highest index known to be durable on the member."""
        self.next: Index = next
        """Index of the first entry to send next."""
        self.state: ProgressState = ProgressState.PROBE
        self.paused = False
        """True if sending is paused: a probe or snapshot is in flight, or the window is full."""
        self.inflight: deque[Index] = deque()
        self.window = window
        self.sent_commit: Index = 0
        """The commit index last sent."""
        self.last_contact = NEVER
        """The leader's tick count when it last received a response from the member."""
        self.read_round = 0
        """The last round of `ReadProbe` messages that the member has responded to."""
        self.snapshot: Index = 0
        """In state SNAPSHOT, the index of the snapshot in flight."""
        self.snapshot_sent = 0
        """SNAPSHOT: the leader's tick count when the snapshot was sent."""
        self.round_end: Index = 0
        """Learners: last index of the log when the current round began."""
        self.round_began = 0
        """Learners: the leader's tick count when the current round began."""
        self.caught_up = False
        """For a learner, True if neither the last round nor the current one has timed out."""

    def become_probe(self) -> None:
        """Enter state PROBE, to find the last index at which the logs match."""
        self._enter_state(ProgressState.PROBE)
        self.sent_commit = min(self.sent_commit, self.match)

    def become_replicate(self) -> None:
        """Enter state REPLICATE and pipeline appends, because the logs match up to `match`."""
        self._enter_state(ProgressState.REPLICATE)

    def become_snapshot(self, index: Index, ticks: int) -> None:
        """Enter state SNAPSHOT, and pause while the snapshot at `index` is in flight."""
        self._enter_state(ProgressState.SNAPSHOT)
        self.paused = True
        self.snapshot = index
        self.snapshot_sent = ticks

    def _enter_state(self, state: ProgressState) -> None:
        self.state = state
        self.paused = False
        self.inflight.clear()
        self.next = self.match + 1

    def is_full(self) -> bool:
        """Return True if the maximum number of appends is in flight."""
        return len(self.inflight) >= self.window

    def on_sent(self, entries: int) -> None:
        """Record that an append request was sent; `entries` is the number of its entries."""
        if self.state is ProgressState.PROBE:
            # An empty probe may be repeated: it is cheap and carries the commit index.
            if entries:
                self.paused = True
            return
        if entries:
            self.next += entries
            self.inflight.append(self.next - 1)
        self.paused = len(self.inflight) >= self.window

    def on_acknowledged(self, index: Index) -> bool:
        """Record that the follower's log matches the leader's up to `index`.

        Return False if the acknowledgement is stale.
        """
        if index <= self.match:
            return False
        self.match = index
        if self.next <= index:
            self.next = index + 1
        self.paused = self.state is ProgressState.SNAPSHOT
        inflight = self.inflight
        while inflight and inflight[0] <= index:
            inflight.popleft()
        return True

    def on_rejected(self, index: Index, hint: Index) -> bool:
        """Handle a rejection: the logs don't match at `index`, but may match at `hint`.

        Returns False for a stale rejection, which changes nothing. A rejection is valid while
        replicating if `index` is above `match`, and while probing if it refers to the last probe.
        """
        if self.state is ProgressState.SNAPSHOT:
            return False
        if self.state is ProgressState.REPLICATE:
            if index <= self.match:
                return False
            self.become_probe()
            return True
        if index != self.next - 1:
            return False
        self.next = max(min(index, hint + 1), self.match + 1)
        self.sent_commit = min(self.sent_commit, self.next - 1)
        self.paused = False
        return True

    def begin_catch_up_round(self, last: Index, ticks: int) -> None:
        """Start a catch-up round, in which a learner must replicate the log up to index `last`."""
        self.round_end = last
        self.round_began = ticks

    def update_catch_up_round(self, last: Index, ticks: int, limit: int) -> None:
        """Check a learner's catch-up round, and start the next round if it is complete.

        The learner counts as caught up if it completed the round in fewer than `limit` ticks.

        A learner with short rounds is missing few entries, so as a voter it would delay commits
        by less than an election timeout (THESIS 4.2.1).
        """
        lasted = ticks - self.round_began
        if self.match >= self.round_end:
            self.caught_up = lasted < limit
            self.begin_catch_up_round(last, ticks)
        elif lasted >= limit:
            self.caught_up = False

    def can_advance_commit_index(self, committed: Index) -> bool:
        """Return True if sending the leader's commit index could advance the follower's."""
        return self.sent_commit < committed and self.sent_commit < self.next - 1

    def check_invariants(self) -> None:
        """Assert that the replication progress is consistent (invariants I1, I3 and I4)."""
        assert self.paused or self.state is not ProgressState.SNAPSHOT
        assert 0 <= self.match < self.next
        assert len(self.inflight) <= self.window
        assert not self.inflight or self.match < self.inflight[0]
        assert not self.inflight or self.inflight[-1] < self.next
