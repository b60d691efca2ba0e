"""Simulates a node's wall clock and monotonic clock, with drift, skew and jumps.

    mono(t) = m₀ + (t − t₀) · (1 + drift)        for timers; affected by drift, never goes back
    wall(t) = t + epoch + skew + jumps           for timestamps; affected by skew and jumps

Without faults, both clocks run with simulated time. A change of drift starts a new straight line at
(t₀, m₀), so that `mono` doesn't jump.

Invariants:
    I1. `mono` never goes back.
    I2. A timer never fires before its deadline on `mono`: `instant(deadline)` is rounded up.

Both clocks keep running while a node is paused. Timers are implemented in `timers.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.time import Duration, Instant, Now
from simswarm.swarm.base.values import Value

BILLION = 1_000_000_000
WALL_EPOCH: Instant = 1_767_225_600 * BILLION
"""2026-01-01T00:00:00Z: the wall-clock time at which a simulation begins."""


class ClockModel(Value, frozen=True):
    """The initial skew and drift of a node's clocks."""

    skew: Duration = 0
    """The offset by which the wall clock is ahead of the true time; may be negative."""
    drift: int = 0
    """The rate error of the monotonic clock, in parts per billion. Positive values make the clock
    run fast. It must be greater than −10⁹.
    """


class Clock:
    """The monotonic clock and the wall clock of one node."""

    def __init__(self, model: ClockModel) -> None:
        self._anchor: Instant = 0
        self._anchor_mono: Instant = 0
        self._mono_ahead: Duration = 0
        self._drift = 0
        self._wall_ahead = WALL_EPOCH + model.skew
        self._jumps: list[tuple[Instant, Duration]] = []
        self.set_drift(model.drift, 0)

    def now(self, t: Instant) -> Now:
        """Return the readings of the monotonic clock and the wall clock at simulated time `t`."""
        return Now(self.mono(t) if self._drift else t + self._mono_ahead, t + self._wall_ahead)

    def wall(self, t: Instant) -> Instant:
        """Return the time that the wall clock showed at a simulated instant, before later jumps."""
        return t + self._wall_ahead - sum(by for at, by in self._jumps if at > t)

    def mono(self, t: Instant) -> Instant:
        """Return the time of the monotonic clock at a simulated instant."""
        elapsed = t - self._anchor
        return self._anchor_mono + elapsed + elapsed * self._drift // BILLION

    def to_simulated_time(self, mono: Instant) -> Instant:
        """Return the earliest simulated time at which the monotonic clock reaches `mono`."""
        elapsed = mono - self._anchor_mono
        if self._drift:
            elapsed = -(-elapsed * BILLION // (BILLION + self._drift))
        return self._anchor + elapsed

    def set_drift(self, drift: int, t: Instant) -> None:
        """Change the monotonic clock's drift from time `t` on. The caller must rearm the timers."""
        assert drift > -BILLION, "the drift must be above -100 %, so that the clock advances"
        self._anchor_mono = self.mono(t)
        self._anchor = t
        self._mono_ahead = self._anchor_mono - t
        self._drift = drift

    def jump(self, by: Duration, t: Instant) -> None:
        """Step the wall clock forward by the given duration, or backward if it is negative."""
        self._wall_ahead += by
        self._jumps.append((t, by))
