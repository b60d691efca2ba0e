"""Convert simulated times to the timestamps that are reported to API clients.

A simulated instant is reported as the real time at which the simulation reached it. Timestamps are
therefore comparable with the client's own clock at any speed, but the differences between them are
real durations, not simulated durations.

Invariants:
    I1. An instant always maps to the same timestamp.
    I2. A later instant never maps to an earlier timestamp. The exception is an instant that the
        simulation hasn't reached yet, which only a node with a fast clock can produce; it keeps its
        offset from the current time.
"""

from __future__ import annotations

import time
from array import array
from bisect import bisect_left
from collections.abc import Callable

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant

TOLERANCE: Duration = 5 * MILLISECOND
MAX_SEGMENT_DURATION: Duration = SECOND
"""The maximum real duration of a merged interpolation segment.

Within this duration, a point that deviates from the line by less than `TOLERANCE` is dropped.
"""


class Timestamps:
    """A piecewise linear mapping from simulated wall-clock time to real time."""

    def __init__(self, wall: Instant, clock: Callable[[], Instant] = time.time_ns) -> None:
        """Create a mapping in which the simulated time `wall` corresponds to the current real time.

        Earlier simulated times keep their offset from `wall`.
        """
        self._clock = clock
        self._walls = array("q", [wall])
        self._reals = array("q", [clock()])
        self._is_last_fixed = True
        self._ahead: dict[Instant, Instant] = {}
        self.is_used = False
        """True once any timestamp has been converted for a client."""

    def record_progress(self, wall: Instant) -> None:
        """Record that the simulation has reached `wall` at the current real time."""
        if wall <= self._walls[-1]:
            return
        real = max(self._clock(), self._reals[-1] + 1)
        if not self._is_last_fixed and self._is_last_point_collinear(wall, real):
            self._walls.pop()
            self._reals.pop()
        self._walls.append(wall)
        self._reals.append(real)
        self._is_last_fixed = False

    def resume(self, wall: Instant) -> None:
        """Ensure that simulated times after `wall` don't map to real times in the past."""
        if self._walls[-1] > wall:  # the simulation hasn't moved since the last call
            self._walls.pop()
            self._reals.pop()
        self._is_last_fixed = True
        self.record_progress(wall + 1)
        self._is_last_fixed = True

    def _is_last_point_collinear(self, wall: Instant, real: Instant) -> bool:
        span = real - self._reals[-2]
        on_line = span * (self._walls[-1] - self._walls[-2]) // (wall - self._walls[-2])
        return (
            span < MAX_SEGMENT_DURATION
            and abs(self._reals[-2] + on_line - self._reals[-1]) < TOLERANCE
        )

    def to_client_time(self, wall: Instant) -> Instant:
        """Convert a time on the nodes' wall clocks to real time, in nanoseconds since 1970."""
        walls = self._walls
        reals = self._reals
        self.is_used = True
        if wall > walls[-1] or wall in self._ahead:
            return self._ahead.setdefault(wall, self._clock() + wall - walls[-1])
        end = bisect_left(walls, wall)
        if end == 0:
            return max(0, reals[0] + wall - walls[0])
        if end == len(walls) - 1:
            self._is_last_fixed = True
        passed = wall - walls[end - 1]
        length = walls[end] - walls[end - 1]
        return reals[end - 1] - (reals[end - 1] - reals[end]) * passed // length
