"""Random durations: distributions that are drawn with integers and precomputed tables.

A distribution is an immutable value that a file or profile specifies; its sampler converts one
uniform 32-bit integer into a duration. Curved distributions are quantile tables with 256 cells,
with linear interpolation:

    duration                    x[255] ╭─ x[256]   the ends are the 0.05 % and 99.95 % quantiles:
            x[1] ──╴╴╴──── x[254] ────╯           the tails are cut there, so that no single draw
       x[0] ─╯                                     can stall a run
             0         uniform integer       2³²

Invariants:
    I1. The same integer gives the same duration on every Python version and platform: tables are
        computed with `decimal`, whose functions are correctly rounded in software, never with libm.
    I2. A larger integer never gives a shorter duration.

The uniform integers come from `Draws`, which reads a named `Entropy` stream.
"""

from __future__ import annotations

from decimal import Context, Decimal
from functools import lru_cache
from itertools import pairwise
from struct import Struct
from typing import Protocol

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Duration, format_duration
from simswarm.swarm.base.values import Value

U32 = 1 << 32
"""The exclusive upper bound of the random 32-bit integers that samplers consume."""
MILLION = 1_000_000
"""Probabilities are integers in parts per million."""
_CELLS = 256
_CELL_BITS = 24
_FRACTION = (1 << _CELL_BITS) - 1
_DECIMAL = Context(prec=28)
# fmt: off
_NORMAL = (
    0, 9792, 19584, 29379, 39176, 48977, 58783, 68594, 78412, 88238, 98072, 107916, 117770,
    127635, 137513, 147405, 157311, 167232, 177170, 187125, 197099, 207093, 217107, 227143,
    237202, 247285, 257394, 267528, 277690, 287881, 298102, 308355, 318639, 328958, 339312,
    349702, 360130, 370597, 381105, 391656, 402250, 412890, 423576, 434311, 445097, 455934,
    466825, 477772, 488776, 499840, 510966, 522155, 533410, 544733, 556126, 567591, 579132,
    590751, 602449, 614231, 626099, 638056, 650104, 662248, 674490, 686834, 699283, 711842,
    724514, 737304, 750215, 763253, 776422, 789727, 803173, 816765, 830511, 844415, 858484,
    872726, 887147, 901754, 916557, 931563, 946782, 962223, 977898, 993816, 1009990, 1026433,
    1043158, 1060180, 1077516, 1095181, 1113194, 1131577, 1150349, 1169537, 1189164, 1209261,
    1229859, 1250992, 1272699, 1295022, 1318011, 1341718, 1366204, 1391537, 1417797, 1445073,
    1473468, 1503103, 1534121, 1566689, 1601009, 1637325, 1675940, 1717228, 1761670, 1809892,
    1862732, 1921351, 1987428, 2063528, 2153875, 2266227, 2417559, 2660067, 3290527,
)
# fmt: on
"""Quantiles of the standard normal distribution in millionths, at 128/256 … 255/256 and 0.9995."""
_NORMAL_P99 = 2_326_348
"""The 99 % quantile of the standard normal distribution, in millionths."""


class Fixed(Value, frozen=True, tag="fixed"):
    """A constant duration."""

    value: Duration


class Uniform(Value, frozen=True, tag="uniform"):
    """A duration that is uniformly distributed between `low` and `high`."""

    low: Duration
    high: Duration


class Quantiles(Value, frozen=True, tag="quantiles"):
    """A log-normally distributed duration, specified by its median and its 99 % quantile."""

    p50: Duration
    p99: Duration


Distribution = Fixed | Uniform | Quantiles


def format_distribution(distribution: Distribution) -> str:
    """Format a distribution for the trace, for example as `20ms` or `20ms..50ms`."""
    match distribution:
        case Fixed(value):
            return format_duration(value)
        case Uniform(low, high):
            return f"{format_duration(low)}..{format_duration(high)}"
        case Quantiles(p50, p99):
            return f"p50 {format_duration(p50)}, p99 {format_duration(p99)}"


class Sampler(Protocol):
    """Converts uniform integers into durations of one distribution."""

    minimum: Duration
    """The shortest possible duration."""
    constant: bool
    """True if the sampler always returns `minimum`, and therefore needs no random number."""

    def at(self, u: int) -> Duration:
        """Map a uniform random integer in [0, U32) to a duration (inverse transform sampling)."""
        ...


class LinearSampler:
    """Samples a constant or uniform distribution."""

    __slots__ = ("_span", "constant", "minimum")

    def __init__(self, low: Duration, high: Duration) -> None:
        assert 0 <= low <= high, "a duration range must satisfy 0 <= low <= high"
        self.minimum = low
        self.constant = low == high
        self._span = high - low + 1

    def at(self, u: int) -> Duration:
        return self.minimum + (self._span * u >> 32)


class TableSampler:
    """Samples a distribution given by a quantile table."""

    __slots__ = ("_cells", "constant", "minimum")

    def __init__(self, table: tuple[Duration, ...]) -> None:
        assert len(table) == _CELLS + 1, "the quantile table must have _CELLS + 1 entries"
        self.minimum = table[0]
        self.constant = False
        self._cells = [(low, high - low) for low, high in pairwise(table)]

    def at(self, u: int) -> Duration:
        low, width = self._cells[u >> _CELL_BITS]
        return low + (width * (u & _FRACTION) >> _CELL_BITS)


@lru_cache(maxsize=256)
def sampler(distribution: Distribution) -> Sampler:
    """Return the sampler of a distribution.

    Raises:
        AssertionError: a range that is empty or begins below 0, or a p99 below its p50.
    """
    match distribution:
        case Fixed(value):
            return LinearSampler(value, value)
        case Uniform(low, high):
            return LinearSampler(low, high)
        case Quantiles(p50, p99):
            assert 0 < p50 <= p99, "the quantiles must satisfy 0 < p50 <= p99"
            return TableSampler(_build_log_normal_table(p50, p99))


def _build_log_normal_table(p50: Duration, p99: Duration) -> tuple[Duration, ...]:
    """Return the quantile table x(z) = p50 · (p99/p50)^(z/z99), for the normal quantiles z."""
    growth = _DECIMAL.ln(_DECIMAL.divide(Decimal(p99), Decimal(p50)))
    scores = [-score for score in reversed(_NORMAL)] + list(_NORMAL[1:])
    points = []
    for score in scores:
        exponent = _DECIMAL.divide(_DECIMAL.multiply(growth, Decimal(score)), Decimal(_NORMAL_P99))
        points.append(int(_DECIMAL.multiply(Decimal(p50), _DECIMAL.exp(exponent))))
    return tuple(points)


class Draws:
    """A buffered random number generator that produces uniform 32-bit integers."""

    __slots__ = ("_batch", "_entropy")

    _BATCH = Struct("<16I")

    def __init__(self, entropy: Entropy) -> None:
        self._entropy = entropy
        self._batch: list[int] = []

    def next(self) -> int:
        """Return the next integer in [0, U32)."""
        if not self._batch:
            self._refill_random_buffer()
        return self._batch.pop()

    def duration(self, source: Sampler) -> Duration:
        """Draw a duration from `source`. A constant distribution consumes no random number."""
        if source.constant:
            return source.minimum
        if not self._batch:
            self._refill_random_buffer()
        return source.at(self._batch.pop())

    def _refill_random_buffer(self) -> None:
        self._batch += self._BATCH.unpack(self._entropy.bytes(self._BATCH.size))

    def draw_bool(self, parts: int) -> bool:
        """Return True with the probability `parts`, given in parts per million."""
        return parts > 0 and self.next() * MILLION < parts * U32


def build_uniform_distribution(middle: Duration, deviation: Duration) -> Distribution:
    """Return a uniform distribution over `middle` ± `deviation`, with a lower bound of 0.

    This corresponds to `tc netem delay`.
    """
    if deviation == 0:
        return Fixed(middle)
    return Uniform(max(0, middle - deviation), middle + deviation)
