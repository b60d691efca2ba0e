"""Tolerances for comparing a measured value with the interval of simulated values.

Machine load delays events but hardly ever speeds them up, so the upper margin is larger than the
lower one. Each bound is also widened by a fraction of its value, because a long duration is a chain
of steps that are each delayed. `docs/reference/live.md` lists the numbers.
"""

from __future__ import annotations

from dataclasses import dataclass

POLL = 2.0
"""Maximum number of seconds between two polls on a busy machine."""
TIME_PRECISION = 0.5
"""Precision in seconds: polling every 0.2 s on a busy machine."""
SHARE = 0.1
ROUNDING = 1e-6


@dataclass(frozen=True)
class Tolerance:
    """The margins around an interval: absolute amounts, plus a fraction of each bound."""

    below: float = 0.0
    above: float = 0.0
    share: float = 0.0

    def widen(self, low: float, high: float) -> tuple[float, float]:
        """Return the interval from `low` to `high`, widened by this tolerance."""
        return low - self.below - self.share * abs(low), high + self.above + self.share * abs(high)

    def allows(self, value: float, low: float, high: float) -> bool:
        """Return True if `value` is between `low` and `high`, within this tolerance."""
        lowest, highest = self.widen(low, high)
        return lowest - ROUNDING <= value <= highest + ROUNDING


EXACT = Tolerance()
TIMER = Tolerance(TIME_PRECISION, 2 * TIME_PRECISION, SHARE)
"""The tolerance for measured manager timeouts, whose start and end may be observed late."""
WORK = Tolerance(TIME_PRECISION, TIMER.above + 1.0, SHARE)
"""The tolerance for durations that may include starting a container.

On a busy machine, a start is about 1 s slower than the simulation assumes (see `start took` in
`results/fidelity.md`).
"""
LATENCY = Tolerance(0.05, 0.05, SHARE)
"""The tolerance for request latency. A live process is considered slow only after 50 ms."""


def build_request_tolerance(per_second: float) -> Tolerance:
    """Return the tolerance for the number of failed requests at a given request rate.

    An outage's duration may deviate as much as a timer, and `per_second` requests fail in each
    second of it.
    """
    return Tolerance(TIMER.below * per_second, TIMER.above * per_second, SHARE)
