"""The base class of checks that enforce deadlines while the swarm is quiescent."""

from __future__ import annotations

from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.disturbances import SWARM

REACTION_TIME: Duration = 500 * MILLISECOND
"""The time within which a fault-free leader acts on a change. Its control loops batch changes for
100 ms, and a log entry is committed within milliseconds.
"""


class TimedCheck(OutcomeCheck):
    """Base class for checks with deadlines.

    `on_deadline` is called during a step of the leader, once all its writes are committed.
    """

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self.history = run.monitor.history
        self.disturbances = run.disturbances

    def quiescent_since(self, node: str = SWARM) -> Instant:
        """Return the time since which no fault or stall has affected the leader or this node."""
        return max(self.disturbances.quiescent_since(node), self.history.stalled_until)

    def reset_deadline(self, key: str, after: Duration) -> None:
        """Schedule the deadline `key` to expire after a delay, replacing any earlier deadline."""
        self.history.deadlines.cancel(self, key)
        self.history.deadlines.schedule(self, key, after)
