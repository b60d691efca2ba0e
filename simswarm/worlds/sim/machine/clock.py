"""The two clocks of a node, with drift, skew and jumps.

    mono(t) = m₀ + (t − t₀) · (1 + drift)        for timers; affected by drift, never goes back
    wall(t) = t + epoch + skew + jumps           for timestamps; affected by skew and jumps

Without faults, both clocks run with simulated time. A change of drift starts a new straight line at
(t₀, m₀), so that `mono` doesn't jump.

Invariants:
    I1. `mono` never goes back.
    I2. A timer never fires before its deadline on `mono`: `instant(deadline)` is rounded up.

Not here: pauses (inputs wait, clocks continue), timers (`timers.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.time import Duration, Instant, Now
from simswarm.swarm.base.values import Value

BILLION = 1_000_000_000
WALL_EPOCH: Instant = 1_767_225_600 * BILLION
"""2026-01-01T00:00:00Z: the wall-clock time at which a simulation begins."""


class ClockModel(Value, frozen=True):
    """The errors of a clock."""

    skew: Duration = 0
    """The amount by which `wall` is ahead; may be negative."""
    drift: int = 0
    """The amount by which `mono` runs faster, in parts per billion; may be negative, above −10⁹."""


class Clock:
    """The clocks of one node."""

    def __init__(self, model: ClockModel) -> None:
        self._anchor: Instant = 0
        self._anchor_mono: Instant = 0
        self._mono_ahead: Duration = 0
        self._drift = 0
        self._wall_ahead = WALL_EPOCH + model.skew
        self._jumps: list[tuple[Instant, Duration]] = []
        self.set_drift(model.drift, 0)

    def now(self, t: Instant) -> Now:
        """Return the time of both clocks at a simulated instant."""
        return Now(self.mono(t) if self._drift else t + self._mono_ahead, t + self._wall_ahead)

    def wall(self, t: Instant) -> Instant:
        """Return the time that the wall clock showed at a simulated instant, before later jumps."""
        return t + self._wall_ahead - sum(by for at, by in self._jumps if at > t)

    def mono(self, t: Instant) -> Instant:
        """Return the time of the monotonic clock at a simulated instant."""
        passed = t - self._anchor
        return self._anchor_mono + passed + passed * self._drift // BILLION

    def instant(self, mono: Instant) -> Instant:
        """Return the first simulated instant at which the monotonic clock shows at least `mono`."""
        passed = mono - self._anchor_mono
        if self._drift:
            passed = -(-passed * BILLION // (BILLION + self._drift))
        return self._anchor + passed

    def set_drift(self, drift: int, t: Instant) -> None:
        """Run at another rate from now on; timers have to be rearmed."""
        assert drift > -BILLION, "a clock can't stand still or run backwards"
        self._anchor_mono = self.mono(t)
        self._anchor = t
        self._mono_ahead = self._anchor_mono - t
        self._drift = drift

    def jump(self, by: Duration, t: Instant) -> None:
        """Set the wall clock forward, or back if negative."""
        self._wall_ahead += by
        self._jumps.append((t, by))
