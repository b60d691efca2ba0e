"""Random numbers for generated faults: each decision has its own stream, and durations have units
that a scenario file can express.

Not here: what is drawn (`forms.py`, `expand.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from simswarm.scenario.grammar.durations import Distribution
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, Duration, format_duration
from simswarm.worlds.sim.distributions import Draws, sampler

T = TypeVar("T")


class Dice:
    """A seeded stream of random choices."""

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy

    def fork(self, name: str) -> Dice:
        """Return an independent random stream."""
        return Dice(self._entropy.fork(name))

    def one_in(self, count: int) -> bool:
        """True with a probability of 1/count."""
        return self._entropy.integer(1, count) == 1

    def number(self, low: int, high: int) -> int:
        """Draw a number from this range."""
        return self._entropy.integer(low, high)

    def choice(self, options: Sequence[T]) -> T:
        """Draw one of these."""
        return self._entropy.choice(options)

    def sample(self, options: Sequence[T], count: int) -> list[T]:
        """Draw this number of elements; keep their order."""
        places = list(range(len(options)))
        self._entropy.shuffle(places)
        return [options[place] for place in sorted(places[:count])]

    def subset(self, options: Sequence[T]) -> list[T]:
        """Draw each of these with probability 1/2, but at least one; keep their order."""
        chosen = [option for option in options if self._entropy.integer(0, 1)]
        return chosen or [self.choice(options)]

    def weighted(self, options: Sequence[tuple[T, int]]) -> T:
        """Draw one of these, with a probability proportional to its weight."""
        at = self._entropy.integer(1, sum(weight for _, weight in options))
        for option, weight in options:
            at -= weight
            if at <= 0:
                return option
        raise AssertionError("weights are positive")

    def magnitude(self, low: int, high: int) -> int:
        """Draw a number on a logarithmic scale: 1 to 2, 2 to 4, 4 to 8 … times `low` are equally
        likely."""
        steps = (high // low).bit_length() - 1
        least = low << self._entropy.integer(0, max(0, steps - 1))
        return min(high, self._entropy.integer(least, 2 * least))

    def span(self, distribution: Distribution) -> Duration:
        """Draw a duration from a distribution of the file, in whole milliseconds, at least one."""
        drawn = Draws(self._entropy).duration(sampler(distribution))
        return max(1, drawn // MILLISECOND) * MILLISECOND

    def time(self, low: Duration, high: Duration) -> str:
        """Draw a duration on a logarithmic scale, in whole milliseconds, as a file contains it."""
        return format_duration(
            self.magnitude(low // MILLISECOND, high // MILLISECOND) * MILLISECOND
        )
