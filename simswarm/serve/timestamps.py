"""Converts simulated times to the timestamps that clients see.

A simulated instant is shown as the real time at which the simulation passed it. So timestamps can
be compared with the client's own clock at any speed, but the spans between them are real too.

Invariants:
    I1. An instant is always shown as the same timestamp.
    I2. A later instant is never shown as an earlier timestamp. Only a node whose clock is ahead
        can have instants that the simulation hasn't passed; those keep their distance instead.
"""

from __future__ import annotations

import time
from array import array
from bisect import bisect_left
from collections.abc import Callable

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant

TOLERANCE: Duration = 5 * MILLISECOND
LONGEST_LINE: Duration = SECOND
"""Within this span of real time, a point that is within `TOLERANCE` of a line is left out."""


class Timestamps:
    """Pairs of a simulated wall-clock time and a real time, with straight lines between them."""

    def __init__(self, wall: Instant, clock: Callable[[], Instant] = time.time_ns) -> None:
        """Begin with `wall` as the present. Earlier instants keep their distance from it."""
        self._clock = clock
        self._walls, self._reals = array("q", [wall]), array("q", [clock()])
        self._is_last_fixed = True
        self._ahead: dict[Instant, Instant] = {}
        self.is_used = False
        """True once a timestamp has been shown."""

    def follow(self, wall: Instant) -> None:
        """Note that the simulation has just reached an instant."""
        if wall <= self._walls[-1]:
            return
        real = max(self._clock(), self._reals[-1] + 1)
        if not self._is_last_fixed and self._is_last_in_line(wall, real):
            self._walls.pop()
            self._reals.pop()
        self._walls.append(wall)
        self._reals.append(real)
        self._is_last_fixed = False

    def resume(self, wall: Instant) -> None:
        """Note that everything after an instant happens after the real present."""
        if self._walls[-1] > wall:  # the simulation hasn't moved since the last call
            self._walls.pop()
            self._reals.pop()
        self._is_last_fixed = True
        self.follow(wall + 1)
        self._is_last_fixed = True

    def _is_last_in_line(self, wall: Instant, real: Instant) -> bool:
        span = real - self._reals[-2]
        on_line = span * (self._walls[-1] - self._walls[-2]) // (wall - self._walls[-2])
        return span < LONGEST_LINE and abs(self._reals[-2] + on_line - self._reals[-1]) < TOLERANCE

    def shown(self, wall: Instant) -> Instant:
        """Return the timestamp of a time of the nodes' wall clocks, in nanoseconds since 1970."""
        walls, reals = self._walls, self._reals
        self.is_used = True
        if wall > walls[-1] or wall in self._ahead:
            return self._ahead.setdefault(wall, self._clock() + wall - walls[-1])
        end = bisect_left(walls, wall)
        if end == 0:
            return max(0, reals[0] + wall - walls[0])
        if end == len(walls) - 1:
            self._is_last_fixed = True
        passed, length = wall - walls[end - 1], walls[end] - walls[end - 1]
        return reals[end - 1] - (reals[end - 1] - reals[end]) * passed // length
