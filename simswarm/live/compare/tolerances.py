"""States how far a real value may lie outside the simulated interval and still agree with it.

A machine makes things late, hardly ever early, so there is more room above than below. Each bound
also gets a share of its own value, because a long time is a chain of steps that are each late.
`docs/how-to/validate.md` has the reasons for the numbers.
"""

from __future__ import annotations

from dataclasses import dataclass

POLL = 2.0
"""Maximum number of seconds between two polls on a busy machine."""
BLUR = 0.5
"""Precision in seconds: polling every 0.2 s on a busy machine."""
SHARE = 0.1
ROUNDING = 1e-6


@dataclass(frozen=True)
class Tolerance:
    """The room around an interval: absolute in the value's unit, plus a share of each bound."""

    below: float = 0.0
    above: float = 0.0
    share: float = 0.0

    def widen(self, low: float, high: float) -> tuple[float, float]:
        """Return the lowest and the highest value that agree with an interval."""
        return low - self.below - self.share * abs(low), high + self.above + self.share * abs(high)

    def allows(self, value: float, low: float, high: float) -> bool:
        """Return True if a value agrees with an interval."""
        lowest, highest = self.widen(low, high)
        return lowest - ROUNDING <= value <= highest + ROUNDING


EXACT = Tolerance()
TIMER = Tolerance(BLUR, 2 * BLUR, SHARE)
"""For seconds that managers wait. On a busy machine both ends may be seen `BLUR` late."""
WORK = Tolerance(BLUR, TIMER.above + 1.0, SHARE)
"""For seconds that may include the start of a container, which is about 1 s slower on a busy
machine than the simulation assumes (`start took` in `results/fidelity.md`)."""
LATENCY = Tolerance(0.05, 0.05, SHARE)
"""For the seconds that a request takes. A live process counts as slow only after 50 ms."""


def request_tolerance(per_second: float) -> Tolerance:
    """Return the tolerance for failed requests: an outage may be as much longer or shorter as a
    timer, and `per_second` more requests fail in each second of it."""
    return Tolerance(TIMER.below * per_second, TIMER.above * per_second, SHARE)
