"""Decides which changes of a service's number of running tasks the story reports.

A count is lasting once it has held for `LASTING_TIME`. It is then reported together with the counts
that led to it, each at the time when it was reached. A detour that returns to an earlier count
without lasting, such as a quick restart, is left out.

Invariants:
    I1. Each change starts from the count at which the previous change ended.
    I2. Each change has a time at which the number of running tasks became its new count.
    I3. Any count between the two counts of a change has held for less than `BURST_TIME`.
"""

from __future__ import annotations

from dataclasses import dataclass

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant

LASTING_TIME: Duration = 10 * SECOND
"""The time after which a count is reported. It exceeds a restart with the default delay."""
BURST_TIME: Duration = 500 * MILLISECOND
"""A count that holds for less than this time is merged into the next change."""


@dataclass(frozen=True, slots=True)
class CountChange:
    """A change of the number of running tasks, which reached `after` at the time `t`."""

    t: Instant
    before: int
    after: int
    stopped: int
    """The number of `after` tasks that had stopped without the managers' knowledge."""


class RunningCount:
    """The number of running tasks of one service, and its changes that are not yet reported."""

    def __init__(self) -> None:
        self._count = 0
        self._since: Instant = 0
        self._changes: list[CountChange] = []

    def observe(self, t: Instant, count: int, stopped: int) -> None:
        """Record that `count` tasks run at the time `t`, of which `stopped` only seem to."""
        if count == self._count:
            return
        before = self._count
        if self._changes and t - self._changes[-1].t < BURST_TIME:
            before = self._changes.pop().before
        else:
            self._drop_detour()
        self._count, self._since = count, t
        if before != count:
            self._changes.append(CountChange(t, before, count, stopped))

    def _drop_detour(self) -> None:
        """Forget the changes since the current count last held."""
        for index, change in enumerate(self._changes):
            if change.before == self._count:
                del self._changes[index:]
                return

    def is_lasting(self, now: Instant) -> bool:
        """Return True if the current count has held for long enough to be reported."""
        return now - self._since >= LASTING_TIME

    def take_changes(self) -> list[CountChange]:
        """Return and forget the changes that lead from the last reported count to the current."""
        self._drop_detour()
        changes, self._changes = self._changes, []
        return changes
