"""Random choices for fault generation, backed by a seeded RNG or by hypothesis.

Every choice is derived from integers, so hypothesis can shrink it towards the first option, the
smallest amount and the shortest time.

`forms.py` and `expand.py` use these choices to build faults.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol, TypeVar

from simswarm.swarm.base.time import MILLISECOND, Duration, format_duration

T = TypeVar("T")


class IntegerSource(Protocol):
    """A source of random integers: a seeded `Entropy`, or the draws of a hypothesis test."""

    def integer(self, low: int, high: int) -> int:
        """Return a number with low <= n <= high."""

    def fork(self, name: str) -> IntegerSource:
        """Return an independent source for the named decision."""


class RandomStream:
    """A stream of random choices."""

    def __init__(self, numbers: IntegerSource) -> None:
        self._numbers = numbers

    def fork(self, name: str) -> RandomStream:
        """Return an independent random stream."""
        return RandomStream(self._numbers.fork(name))

    def one_in(self, count: int) -> bool:
        """Return True with a probability of 1/count."""
        return self._numbers.integer(1, count) == 1

    def number(self, low: int, high: int) -> int:
        """Return a random integer between `low` and `high`, inclusive."""
        return self._numbers.integer(low, high)

    def choice(self, options: Sequence[T]) -> T:
        """Return a random element of `options`."""
        return options[self.number(0, len(options) - 1)]

    def sample(self, options: Sequence[T], count: int) -> list[T]:
        """Return `count` random elements of `options`, in their original order."""
        places = list(range(len(options)))
        for last in range(len(places) - 1, 0, -1):
            other = self.number(0, last)
            places[last], places[other] = places[other], places[last]
        return [options[place] for place in sorted(places[:count])]

    def subset(self, options: Sequence[T]) -> list[T]:
        """Return a random non-empty subset of `options`, in their original order.

        Each option is drawn with probability 1/2.
        """
        chosen = [option for option in options if self._numbers.integer(0, 1)]
        return chosen or [self.choice(options)]

    def weighted(self, options: Sequence[tuple[T, int]]) -> T:
        """Return a random option, with a probability proportional to its weight."""
        at = self._numbers.integer(1, sum(weight for _, weight in options))
        for option, weight in options:
            at -= weight
            if at <= 0:
                return option
        raise AssertionError("weights are positive")

    def log_uniform(self, low: int, high: int) -> int:
        """Return a random integer between `low` and `high`, on a logarithmic scale.

        The ranges 1 to 2, 2 to 4, 4 to 8 … times `low` are equally likely.
        """
        steps = (high // low).bit_length() - 1
        least = low << self._numbers.integer(0, max(0, steps - 1))
        return min(high, self._numbers.integer(least, 2 * least))

    def time(self, low: Duration, high: Duration) -> str:
        """Return a log-uniform duration with millisecond resolution, as a string such as `40ms`."""
        return format_duration(
            self.log_uniform(low // MILLISECOND, high // MILLISECOND) * MILLISECOND
        )
