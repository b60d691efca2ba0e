"""Samples of durations, and plots of their distribution (ECDF).

If a run ended before a leader was elected, the duration is known only to be longer than the run.
Such values are right-censored: they count in every share, and the distribution function
(Kaplan-Meier) stays below 1.

Source: E. Kaplan, P. Meier, 1958; E. Wilson, 1927, for shares.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import accumulate
from math import ceil, exp, floor, inf, lgamma, log, sqrt
from statistics import NormalDist

from simswarm.report.figure import Cell, Drawing, line_style, new_figure
from simswarm.swarm.base.values import Value
from simswarm.swarm.base.words import plural


class Sample(Value, frozen=True):
    """Durations in seconds: those that were `reached`, and lower bounds (`waited`) of the rest."""

    reached: tuple[float, ...]
    waited: tuple[float, ...] = ()
    partial: int = 0
    """The number of runs that ended before the measurement did. None of them is in `reached`."""
    unmeasured: int = 0
    """The number of runs with nothing to measure, such as those whose fault never happened."""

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

    def quantile_bound(self, share: float) -> float | None:
        """Return a lower bound of a quantile that is censored; None for any other quantile."""
        if not self.waited or self.quantile(share) is not None:
            return None
        return sorted(self.reached + self.waited)[ceil(share * self.size - 1e-9) - 1]

    def format_quantile(self, share: float, digits: int = 2) -> str:
        """Return a quantile as `12.34`, as `> 55 s` if it is censored, or `-` without any run."""
        if (bound := self.quantile_bound(share)) is not None:
            return format_bound(bound)
        value = self.quantile(share)
        return "-" if value is None else f"{value:.{digits}f}"

    def quantile_columns(self, percents: Iterable[int]) -> dict[str, float | None]:
        """Return two numeric columns per quantile: `p90` if it is known, else `p90_above`."""
        columns = {}
        for percent in percents:
            columns[f"p{percent}"] = self.quantile(percent / 100)
            columns[f"p{percent}_above"] = self.quantile_bound(percent / 100)
        return columns

    def describe_unknown(self) -> list[str]:
        """Count the runs without an exact value, for a figure: `2 runs > 55 s`, `1 partial`."""
        counts = {"partial": self.partial, "not measured": self.unmeasured}
        parts = [f"{count} {label}" for label, count in counts.items() if count]
        if self.waited:
            parts.insert(0, f"{plural(len(self.waited), 'run')} {format_bound(min(self.waited))}")
        return parts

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
        parts = [f"p{percent} {self.format_quantile(percent / 100)}" for percent in (50, 90, 99)]
        if self.waited:
            runs = plural(self.size, "run")
            parts.append(f"({len(self.waited)} of {runs} {format_bound(min(self.waited))})")
        if self.unmeasured:
            parts.append(f"nothing to measure in {plural(self.unmeasured, 'run')}")
        if self.partial:
            parts.append(f"partial: {plural(self.partial, 'run')} ended too early")
        return "  ".join(parts)


def format_bound(seconds: float) -> str:
    """Return a lower bound as `> 55 s`, rounded down so that it remains true."""
    return f"> {floor(seconds * 10) / 10:.10g} s"


def censoring_notes(samples: Iterable[Sample]) -> list[str]:
    """Return the line that explains `> N s` if any of the samples is censored, else no line."""
    if not any(sample.waited for sample in samples):
        return []
    return ["> N s: still unknown when the run ended; set a later `until` to measure longer"]


def largest_shown(samples: Sequence[Sample], limits: Sequence[float]) -> float:
    """Return the largest value that a figure's axis must include.

    Lower bounds far beyond all known values are left out, because they would squeeze the known
    values into a corner.
    """
    known = [value for sample in samples for value in sample.reached]
    bounds = [value for sample in samples for value in sample.waited]
    if any(known):
        farthest = 2 * max(known)
        bounds = [bound for bound in bounds if bound <= farthest]
    return max([*known, *bounds, *limits], default=0.0)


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


def ecdf(
    title: str, unit: str, samples: Mapping[str, Sample], limits: Sequence[float] = ()
) -> Drawing:
    """Plot one curve per sample; `samples` maps the text of the legend to data, in the order of the
    curves. `unit` is the title of the horizontal axis, on which `limits` are marked. A curve
    with censored runs ends in an arrowhead, and is not drawn beyond their lower bounds.

    Raises:
        ValueError: there is nothing to draw.
    """
    if not any(sample.size for sample in samples.values()):
        raise ValueError("no run has a value: there is nothing to draw")
    figure, axes = new_figure(title)
    edge = 1.1 * largest_shown(list(samples.values()), limits)
    rows: list[dict[str, Cell]] = []
    for number, (name, sample) in enumerate(samples.items()):
        instants, shares = sample.curve()
        colour, dash = line_style(number)
        words = f"{name} ({', '.join([plural(sample.size, 'run'), *sample.describe_unknown()])})"
        # later curves are thinner, so that equal ones don't hide each other
        width = 1.4 + 1.6 * (len(samples) - 1 - number) / len(samples)
        first = instants[0] if sample.reached else 0.0
        corners = [first, *(min(instant, edge) for instant in instants)], [0, *shares]
        axes.step(
            *corners, where="post", color=colour, linestyle=dash, linewidth=width, label=words
        )
        if sample.waited and shares[-1] < 1:
            axes.plot(corners[0][-1], shares[-1], ">", color=colour)
        censored = Counter(sample.waited)
        rows += [
            {"sample": name, "seconds": instant, "share": share, "censored": censored[instant]}
            for instant, share in zip(instants, shares, strict=True)
        ]
    for limit in limits:
        axes.axvline(limit, color="black", linestyle="--", linewidth=1, label=f"limit {limit:g}")
    axes.set_xlabel(unit)
    axes.set_ylabel("share of runs with at most this value")
    axes.set_ylim(-0.02, 1.02)
    axes.grid(alpha=0.3)
    legend = figure.legend(
        title="".join(censoring_notes(samples.values())),
        title_fontsize=9,
        alignment="left",
        frameon=False,
        fontsize=9,
        loc="outside lower left",
    )
    figure.set_figheight(figure.get_figheight() + 0.19 * len(legend.get_texts()))
    return Drawing(figure, ("sample", "seconds", "share", "censored"), rows)


def quantile_rows(samples: Mapping[str, Sample]) -> list[dict[str, Cell]]:
    """Return a row per sample: the number of runs, the censored ones, and quantiles in seconds."""
    rows: list[dict[str, Cell]] = []
    for name, sample in samples.items():
        row: dict[str, Cell] = {"sample": name, "runs": sample.size, "censored": len(sample.waited)}
        if sample.partial:
            row["partial"] = sample.partial
        for percent in (1, 10, 50, 90, 99):
            row[f"p{percent}"] = sample.quantile(percent / 100)
        row["min"] = min(sample.reached, default=None)
        row["max"] = sample.quantile(1.0)
        rows.append(row)
    return rows
