"""Samples of durations, and plots of their distribution (ECDF).

If a run ended before a leader was elected, the duration is known only to be longer than the run.
Such values are right-censored: they count in every share, and the distribution function
(Kaplan-Meier) stays below 1.

Source: E. Kaplan, P. Meier, 1958; E. Wilson, 1927, for shares.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import accumulate
from math import exp, inf, lgamma, log, sqrt
from statistics import NormalDist

from simswarm.report.figure import Cell, Drawing, line_style, new_figure
from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import plural


class Sample(Value, frozen=True):
    """Durations in seconds: `reached` ones, and the time `waited` in runs that never got there."""

    reached: tuple[float, ...]
    waited: tuple[float, ...] = ()
    partial: int = 0
    """The number of runs that ended before the measurement did. None of them is in `reached`."""

    @property
    def size(self) -> int:
        """The number of all runs, censored ones included."""
        return len(self.reached) + len(self.waited)

    def curve(self) -> tuple[list[float], list[float]]:
        """Return the distribution function: times in seconds, each with a share between 0 and 1."""
        reached, censored = Counter(self.reached), Counter(self.waited)
        instants = sorted(reached.keys() | censored.keys())
        shares: list[float] = []
        # between two censored values, the function grows by the same step for every run
        start, at_risk, done = 0.0, self.size, 0
        for instant in instants:
            done += reached[instant]
            shares.append(start + (1 - start) * done / at_risk)
            if censored[instant]:
                start, at_risk, done = shares[-1], at_risk - done - censored[instant], 0
        return instants, shares

    def quantile(self, share: float) -> float | None:
        """Return the time by which this share of runs got there; None if too few did."""
        if not self.reached:
            return None
        instants, shares = self.curve()
        # a share of 0.9 of 10 runs must give the 9th, although 9/10 is not exact
        position = bisect_left(shares, share - 1e-12)
        return instants[position] if position < len(instants) else None

    def quantile_interval(self, share: float, confidence: float = 0.95) -> tuple[float, float]:
        """Return a confidence interval of a quantile, from order statistics; 0 < `share` < 1.

        It assumes no distribution. A censored run counts with the time that it waited for the lower
        end, and as infinite for the upper end. Too few runs give the ends 0 and infinity.
        """
        risk = (1 - confidence) / 2
        earliest = [0.0, *sorted(self.reached + self.waited)]
        latest = [inf] * (1 + len(self.waited)) + sorted(self.reached, reverse=True)
        return earliest[_rank(self.size, share, risk)], latest[_rank(self.size, 1 - share, risk)]

    @property
    def words(self) -> str:
        """Three quantiles, and the numbers of runs without a value, as one line."""
        quantiles = {percent: self.quantile(percent / 100) for percent in (50, 90, 99)}
        parts = [
            f"p{percent} {'-' if value is None else f'{value:.2f}'}"
            for percent, value in quantiles.items()
        ]
        parts.append(f"not reached: {len(self.waited)} of {self.size}")
        if self.partial:
            parts.append(f"partial: {plural(self.partial, 'run')} ended too early")
        return "  ".join(parts)


def _rank(size: int, share: float, risk: float) -> int:
    """Return the highest rank, counted from 1, whose value exceeds the true quantile with a
    probability of at most `risk`; 0 if there is none."""

    def binomial(count: int) -> float:
        ways = lgamma(size + 1) - lgamma(count + 1) - lgamma(size - count + 1)
        return exp(ways + count * log(share) + (size - count) * log(1 - share))

    return bisect_right(list(accumulate(map(binomial, range(size)))), risk)


def share_interval(count: int, total: int, confidence: float = 0.95) -> tuple[float, float]:
    """Return the interval of the true share if `count` of `total` were observed (Wilson)."""
    z = NormalDist().inv_cdf((1 + confidence) / 2)
    middle = count + z * z / 2
    reach = z * sqrt(count * (total - count) / total + z * z / 4)
    low = (middle - reach) / (total + z * z) if count else 0.0
    high = (middle + reach) / (total + z * z) if count < total else 1.0
    return low, high


SHARES = (0.01, 0.1, 0.5, 0.9, 0.99)


def ecdf(
    title: str, unit: str, samples: Mapping[str, Sample], limits: Sequence[float] = ()
) -> Drawing:
    """Plot one curve per sample; `samples` maps the text of the legend to data, in the order of the
    curves. `unit` is the title of the horizontal axis, on which `limits` are marked.

    Raises:
        ValueError: there is nothing to draw.
    """
    if not any(sample.reached for sample in samples.values()):
        raise ValueError("no run got there: there is nothing to draw")
    figure, axes = new_figure(title)
    rows: list[dict[str, Cell]] = []
    for number, (name, sample) in enumerate(samples.items()):
        if not sample.reached:
            continue
        instants, shares = sample.curve()
        colour, dash = line_style(number)
        never = f", {len(sample.waited)} never" if sample.waited else ""
        partial = f", {sample.partial} partial" if sample.partial else ""
        words = f"{name} ({plural(sample.size, 'run')}{never}{partial})"
        # later curves are thinner, so that equal ones don't hide each other
        width = 1.4 + 1.6 * (len(samples) - 1 - number) / len(samples)
        corners = [instants[0], *instants], [0, *shares]
        axes.step(
            *corners, where="post", color=colour, linestyle=dash, linewidth=width, label=words
        )
        rows += [
            {"sample": name, "seconds": float(instant), "share": float(share)}
            for instant, share in zip(instants, shares, strict=True)
        ]
    for limit in limits:
        axes.axvline(limit, color="black", linestyle="--", linewidth=1, label=f"limit {limit:g}")
    axes.set_xlabel(unit)
    axes.set_ylabel("share of runs with at most this value")
    axes.set_ylim(0, 1.02)
    axes.grid(alpha=0.3)
    legend = figure.legend(frameon=False, fontsize=9, loc="outside lower left")
    figure.set_figheight(figure.get_figheight() + 0.19 * len(legend.get_texts()))
    return Drawing(figure, ("sample", "seconds", "share"), rows)


def quantile_rows(samples: Mapping[str, Sample]) -> list[dict[str, Cell]]:
    """Return a row per sample: the number of runs, the censored ones, and quantiles in seconds."""
    rows: list[dict[str, Cell]] = []
    for name, sample in samples.items():
        row: dict[str, Cell] = {"sample": name, "runs": sample.size, "never": len(sample.waited)}
        if sample.partial:
            row["partial"] = sample.partial
        for share in SHARES:
            row[f"p{round(share * 100)}"] = sample.quantile(share)
        row["min"] = min(sample.reached, default=None)
        row["max"] = max(sample.reached, default=None)
        rows.append(row)
    return rows
