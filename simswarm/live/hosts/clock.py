"""Convert timestamps from a remote machine's clocks to the supervisor's monotonic clock.

    sent ──────> the machine reads its clock ──────> received

The reading happened between `sent` and `received`, so each round trip bounds the offset from both
sides. The bounds of many round trips are intersected, and older ones widen by the possible drift.
All hosts of a machine share its kernel's clock, so the order of their records is exact.

Source: F. Cristian, Probabilistic clock synchronization (1989).
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.base.time import Duration, Instant, Now

DRIFT_DIVISOR = 10_000
"""The reciprocal of the maximum assumed drift rate between two clocks."""


class _ClockOffsetBounds(NamedTuple):
    low: Duration
    high: Duration
    at: Instant


class MachineClock:
    """The offset of a machine's monotonic clock from the supervisor's. Times are in nanoseconds."""

    def __init__(self) -> None:
        self._bounds: _ClockOffsetBounds | None = None
        self._offset: Duration = 0
        self._wall_offset: Duration = 0

    def add_reading(self, sent: Instant, reading: Now, received: Instant) -> None:
        """Refine the offset estimate with a clock reading taken during one round trip."""
        low, high = reading.mono - received, reading.mono - sent
        if self._bounds is not None:
            drift = abs(received - self._bounds.at) // DRIFT_DIVISOR
            known_low = self._bounds.low - drift
            known_high = self._bounds.high + drift
            if known_low <= high and low <= known_high:  # Otherwise a machine was suspended.
                low, high = max(low, known_low), min(high, known_high)
        self._bounds = _ClockOffsetBounds(low, high, received)
        # A machine that is the supervisor's own keeps its offset of exactly 0.
        if not low <= self._offset <= high:
            self._offset = (low + high) // 2
        self._wall_offset = reading.wall - reading.mono

    @property
    def precision(self) -> Duration:
        """The largest possible error of a translated time."""
        assert self._bounds is not None, "no clock reading yet; connect to the host first"
        return max(self._bounds.high - self._offset, self._offset - self._bounds.low)

    def convert_monotonic_time(self, at: Instant) -> Instant:
        """Convert a time on the machine's monotonic clock to the supervisor's monotonic clock."""
        return at - self._offset

    def convert_wall_time(self, at: Instant) -> Instant:
        """Convert a time on the machine's wall clock to the supervisor's monotonic clock."""
        return self.convert_monotonic_time(at - self._wall_offset)
