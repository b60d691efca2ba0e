"""Keeps periodic summaries of a swarm's state, with which a bundle's reader seeks in the run."""

from __future__ import annotations

from simswarm.runner.results.result import serialize_view
from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Duration, Instant

FIRST_PERIOD: Duration = 10 * SECOND
MAX_SUMMARIES = 64


class StateSummaries:
    """A bounded number of summaries, whose period grows with the length of the run."""

    def __init__(self, view: ClusterView, *, is_enabled: bool) -> None:
        self._view = view
        self._period = FIRST_PERIOD
        self.saved: list[JsonObject] = []
        self.next_due: Instant | None = 0 if is_enabled else None
        """The time of the next summary, or None if the run keeps no summaries."""

    def save(self, now: Instant) -> None:
        """Store a summary of the swarm's state; if there are too many, drop every second one."""
        if self.next_due is None:
            return
        self._view.now = now
        self.saved.append(serialize_view(self._view))
        if len(self.saved) > MAX_SUMMARIES:
            self.saved = self.saved[::2]
            self._period *= 2
        self.next_due = now + self._period
