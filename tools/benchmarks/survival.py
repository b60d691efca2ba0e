"""Estimates the time to find a bug when some searches ended without a finding.

    spent   3.1 s found   0.4 s found   60 s not found (censored)   1.9 s found …

A search that was stopped gives only a lower bound. Omitting it, or counting its time as the time of
detection, would make the result too optimistic. Therefore:

- the mean is the maximum-likelihood estimate for a constant hazard per second (or per hunt): the
  total time divided by the number of findings, with the exact interval for such counts;
- the median and the shares are those of Kaplan and Meier. Unlike in a sweep, their assumption
  holds: a search is stopped by its budget, whatever it would have found next.

Source: Kaplan, Meier, "Nonparametric Estimation from Incomplete Observations" (1958); Lawless,
Statistical Models and Methods for Lifetime Data (exponential lifetimes with censoring); Clopper,
Pearson (1934).
"""

from __future__ import annotations

import math
import warnings
from collections.abc import Sequence
from dataclasses import dataclass

from simswarm.report.plots.sample import Sample

LEVEL = 0.95
_TAIL = (1 - LEVEL) / 2


@dataclass(frozen=True)
class Search:
    """One search: the time it took, and whether it found anything."""

    spent: float
    found: bool


@dataclass(frozen=True)
class Mean:
    """An estimated mean with its interval; without a finding, only a lower bound is known."""

    value: float
    low: float
    high: float


def mean(searches: Sequence[Search]) -> Mean:
    """Estimate the mean time or number of hunts to find a bug, assuming a constant rate."""
    from scipy.stats import chi2

    total = sum(search.spent for search in searches)
    found = sum(search.found for search in searches)
    # the upper end of the rate counts one finding more, as searches ended after a time, not after a
    # count
    low = 2 * total / float(chi2.ppf(1 - _TAIL, 2 * found + 2))
    if not found:
        low = 2 * total / float(chi2.ppf(LEVEL, 2))
        return Mean(math.inf, low, math.inf)
    return Mean(total / found, low, 2 * total / float(chi2.ppf(_TAIL, 2 * found)))


def median(searches: Sequence[Search]) -> float:
    """Return Kaplan and Meier's median; infinite if fewer than half of the searches found
    something."""
    from scipy.stats import CensoredData, ecdf

    times = sample(searches)
    if not times.reached:
        return math.inf
    curve = ecdf(CensoredData(uncensored=times.reached, right=times.waited)).cdf
    # The curve is a product of fractions, so it can miss one half by a rounding error.
    return float(min(curve.quantiles[curve.probabilities >= 0.5 - 1e-12], default=math.inf))


def sample(searches: Sequence[Search]) -> Sample:
    """Return the times of the findings, and the durations of the other searches."""
    return Sample(
        tuple(search.spent for search in searches if search.found),
        tuple(search.spent for search in searches if not search.found),
    )


def found_by(searches: Sequence[Search], time: float) -> tuple[float, float, float]:
    """Return the share of searches that have found something by this time, with its interval."""
    from scipy.stats import CensoredData, ecdf

    times = sample(searches)
    if not times.reached:
        return 0.0, *share_interval(0, times.size)
    left = ecdf(CensoredData(uncensored=times.reached, right=times.waited)).sf
    share = float(left.evaluate(time))
    if share in (0.0, 1.0):
        # if none or all are left, the curve's own interval has no width
        return 1 - share, *share_interval(round((1 - share) * times.size), times.size)
    with warnings.catch_warnings():
        # it has no width before the first finding either, but no such time is requested
        warnings.simplefilter("ignore", RuntimeWarning)
        band = left.confidence_interval(LEVEL, method="log-log")
    return 1 - share, 1 - float(band.high.evaluate(time)), 1 - float(band.low.evaluate(time))


def share_interval(hits: int, count: int) -> tuple[float, float]:
    """Return the exact interval of a share."""
    from scipy.stats import beta

    if count == 0:
        return 0.0, 1.0
    low = 0.0 if hits == 0 else float(beta.ppf(_TAIL, hits, count - hits + 1))
    high = 1.0 if hits == count else float(beta.ppf(1 - _TAIL, hits + 1, count - hits))
    return low, high


def upper_bound(hits: int, count: int) -> float:
    """Return the upper limit of a share with 95 % confidence; about 3/count without a hit."""
    from scipy.stats import beta

    return 1.0 if hits >= count else float(beta.ppf(LEVEL, hits + 1, count - hits))
