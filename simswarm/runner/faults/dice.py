"""Random choices for generated faults, with numbers from a seed or from hypothesis.

Every choice is made of whole numbers, so hypothesis can shrink it: towards the first option, the
smallest amount and the shortest time.

Not here: what is drawn (`forms.py`, `expand.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, TypeVar

from simswarm.swarm.base.time import MILLISECOND, Duration, format_duration

T = TypeVar("T")


class Numbers(Protocol):
    """A source of whole numbers: the `Entropy` of a seed, or the draws of a hypothesis test."""

    def integer(self, low: int, high: int) -> int:
        """Return a number with low <= n <= high."""

    def fork(self, name: str) -> Numbers:
        """Return the source for the decision of this name."""


class Dice:
    """A stream of random choices."""

    def __init__(self, numbers: Numbers) -> None:
        self._numbers = numbers

    def fork(self, name: str) -> Dice:
        """Return an independent random stream."""
        return Dice(self._numbers.fork(name))

    def one_in(self, count: int) -> bool:
        """True with a probability of 1/count."""
        return self._numbers.integer(1, count) == 1

    def number(self, low: int, high: int) -> int:
        """Draw a number from this range."""
        return self._numbers.integer(low, high)

    def choice(self, options: Sequence[T]) -> T:
        """Draw one of these."""
        return options[self.number(0, len(options) - 1)]

    def sample(self, options: Sequence[T], count: int) -> list[T]:
        """Draw this number of elements; keep their order."""
        places = list(range(len(options)))
        for last in range(len(places) - 1, 0, -1):
            other = self.number(0, last)
            places[last], places[other] = places[other], places[last]
        return [options[place] for place in sorted(places[:count])]

    def subset(self, options: Sequence[T]) -> list[T]:
        """Draw each of these with probability 1/2, but at least one; keep their order."""
        chosen = [option for option in options if self._numbers.integer(0, 1)]
        return chosen or [self.choice(options)]

    def weighted(self, options: Sequence[tuple[T, int]]) -> T:
        """Draw one of these, with a probability proportional to its weight."""
        at = self._numbers.integer(1, sum(weight for _, weight in options))
        for option, weight in options:
            at -= weight
            if at <= 0:
                return option
        raise AssertionError("weights are positive")

    def magnitude(self, low: int, high: int) -> int:
        """Draw a number on a logarithmic scale: 1 to 2, 2 to 4, 4 to 8 … times `low` are equally
        likely."""
        steps = (high // low).bit_length() - 1
        least = low << self._numbers.integer(0, max(0, steps - 1))
        return min(high, self._numbers.integer(least, 2 * least))

    def time(self, low: Duration, high: Duration) -> str:
        """Draw a duration on a logarithmic scale, in whole milliseconds, as a file contains it."""
        return format_duration(
            self.magnitude(low // MILLISECOND, high // MILLISECOND) * MILLISECOND
        )
