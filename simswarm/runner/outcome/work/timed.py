"""The base class of checks that demand work in time while the swarm is calm."""

from __future__ import annotations

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.disturbances import SWARM
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant

REACTION: Duration = 500 * MILLISECOND
"""The time in which a calm leader acts on a change. Its loops collect changes for 100 ms, and an
entry is committed within milliseconds."""


class TimedCheck(OutcomeCheck):
    """A check with deadlines. `on_deadline` is called at a step of the leader, once all that the
    leader has written is committed."""

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self.history = run.monitor.history
        self.disturbances = run.disturbances

    def calm_since(self, node: str = SWARM) -> Instant:
        """Return the time since which nothing has hindered the leader, or this node."""
        return max(self.disturbances.since(node), self.history.stalled_until)

    def look_again(self, key: str, after: Duration) -> None:
        """Set a deadline, in place of an earlier one with this key."""
        self.history.deadlines.cancel(self, key)
        self.history.deadlines.expect(self, key, after)
