"""A leader's record of one follower: what it holds, what to send next, and how fast.

              acknowledged                         rejected, unreachable
    PROBE ────────────────────────> REPLICATE ────────────────────────────> PROBE
    one append, then wait for an    many appends under way,
    answer or a heartbeat's answer  `next` runs ahead of `match`

              what it needs next is compacted      acknowledged: it can continue with the log
    PROBE ────────────────────────> SNAPSHOT ─────────────────────────────> REPLICATE
                                    nothing more until it is told that the snapshot arrived or
                                    failed, or until a timeout

A learner catches up in rounds. A round ends when the learner has everything that was in the log
when the round began; entries appended meanwhile belong to the next round. Short rounds mean that
little is missing.

    log        |====== round 1 ======|== round 2 ==|= 3 =|      caught up: the last round, and the
    at         begun                 begun         begun        present one so far, were short

Invariants:
    I1. 0 <= match < next.
    I2. match never falls while the leadership lasts.
    I3. At most `window` appends are under way; each is named by its last index, in order.
    I4. In SNAPSHOT no append is sent.

Source: etcd-io/raft tracker/progress.go, tracker/inflights.go, design.md; THESIS 4.2.1 (rounds).
"""

from __future__ import annotations

from collections import deque
from enum import IntEnum

from simswarm.swarm.raft.messages import Index

NEVER = -1
"""`heard` of a follower that has not answered this leader."""


class ProgressState(IntEnum):
    """A leader's way of sending to a follower, as etcd names it."""

    PROBE = 0
    REPLICATE = 1
    SNAPSHOT = 2


class Progress:
    """A leader's knowledge of one member. For the leader itself only `match` is used."""

    __slots__ = (
        "caught_up", "heard", "inflight", "match", "next", "paused", "read_round", "round_began",
        "round_end", "sent_commit", "snapshot", "snapshot_sent", "state", "window",
    )  # fmt: skip

    def __init__(self, next: Index, window: int) -> None:
        self.match: Index = 0
        """Highest index known to be durable on the member."""
        self.next: Index = next
        """Index of the first entry to send next."""
        self.state: ProgressState = ProgressState.PROBE
        self.paused = False
        """Send nothing before the next answer: a probe is under way, or the window is full."""
        self.inflight: deque[Index] = deque()
        self.window = window
        self.sent_commit: Index = 0
        """The commit index last sent."""
        self.heard = NEVER
        """The leader's tick count when it last heard from the member."""
        self.read_round = 0
        """The last round of `ReadProbe` messages, for linearizable reads, that it has answered."""
        self.snapshot: Index = 0
        """SNAPSHOT: index of the snapshot under way."""
        self.snapshot_sent = 0
        """SNAPSHOT: the leader's tick count when the snapshot was sent."""
        self.round_end: Index = 0
        """Learners: last index of the log when the current round began."""
        self.round_began = 0
        """Learners: the leader's tick count when the current round began."""
        self.caught_up = False
        """Learners: the last round was short, and the current one isn't long yet."""

    def become_probe(self) -> None:
        """Find out again where the logs agree."""
        self._enter(ProgressState.PROBE)
        self.sent_commit = min(self.sent_commit, self.match)

    def become_replicate(self) -> None:
        """Stream entries: the logs agree up to `match`."""
        self._enter(ProgressState.REPLICATE)

    def become_snapshot(self, index: Index, ticks: int) -> None:
        """Stop sending while a snapshot up to `index` is under way."""
        self._enter(ProgressState.SNAPSHOT)
        self.paused = True
        self.snapshot = index
        self.snapshot_sent = ticks

    def _enter(self, state: ProgressState) -> None:
        self.state = state
        self.paused = False
        self.inflight.clear()
        self.next = self.match + 1

    def is_full(self) -> bool:
        """True if the maximum number of appends is under way."""
        return len(self.inflight) >= self.window

    def on_sent(self, entries: int) -> None:
        """Note that an append with this number of entries was sent."""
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
        """Note that the follower holds everything up to `index`; False if that was known."""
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
        replicating if `index` is above `match`, and while probing if it answers the last probe.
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

    def begin_round(self, last: Index, ticks: int) -> None:
        """Start a learner's next round: it has to reach `last`, the current end of the log."""
        self.round_end = last
        self.round_began = ticks

    def update_round(self, last: Index, ticks: int, limit: int) -> None:
        """End a learner's round if it has caught up, and note if that took less than `limit` ticks.

        A learner with short rounds lacks few entries, so as a voter it would delay commits by less
        than an election timeout (THESIS 4.2.1).
        """
        lasted = ticks - self.round_began
        if self.match >= self.round_end:
            self.caught_up = lasted < limit
            self.begin_round(last, ticks)
        elif lasted >= limit:
            self.caught_up = False

    def can_learn_commit(self, committed: Index) -> bool:
        """True if sending the commit index now can raise the follower's."""
        return self.sent_commit < committed and self.sent_commit < self.next - 1

    def check_invariants(self) -> None:
        """Assert I1, I3 and I4."""
        assert self.paused or self.state is not ProgressState.SNAPSHOT
        assert 0 <= self.match < self.next
        assert len(self.inflight) <= self.window
        assert not self.inflight or self.match < self.inflight[0]
        assert not self.inflight or self.inflight[-1] < self.next
