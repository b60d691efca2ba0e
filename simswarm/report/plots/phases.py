"""Plots the phases of convergence times: on one run's time axis, or as a sweep's stacked bars."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from statistics import fmean
from textwrap import fill
from typing import TYPE_CHECKING, Any, NamedTuple

from simswarm.report.phases import Phase, order_phases
from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import Cell, Drawing
from simswarm.report.plots.sample import Limit, Sample, compute_axis_maximum, draw_limits
from simswarm.report.plots.timeline import mark_events
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from matplotlib.axes import Axes

STYLES = {
    Phase.NO_QUORUM: ("#999999", ""),
    Phase.ELECTION: ("#0072B2", ""),
    Phase.DETECTION: ("#F5C766", ""),
    Phase.PLACEMENT: ("#CC79A7", "xxx"),
    Phase.STOP: ("#D55E00", "\\\\\\"),
    Phase.RESTART_DELAY: ("#6FD3B0", "///"),
    Phase.DISPATCH: ("#C49A6C", "//.."),
    Phase.PULL: ("#56B4E9", "..."),
    Phase.START: ("#111111", ""),
    Phase.HEALTH_CHECK: ("#F0E442", "---"),
    Phase.UPDATE_DELAY: ("#B7A6E0", "|||"),
    Phase.UPDATE_MONITOR: ("#A6D8C0", "++"),
    Phase.REGISTRATION: ("#F2B8C6", "oooo"),
    Phase.PAUSED: ("#E8E8E8", "xx"),
    Phase.OTHER: ("#FFFFFF", ""),
}
"""The colour and the hatching of each phase. Those without hatching differ in lightness."""
MIN_SECONDS = 0.05
"""A phase with less time in a run would read `0.0 s`, and gets no row."""


class Bar(NamedTuple):
    """The times of a group of runs, and the phases of each run. Censored runs come last."""

    label: str
    sample: Sample
    runs: Sequence[Mapping[str, float]]
    settings: Mapping[str, str]
    """The value of each setting that distinguishes the groups, by name."""


class _PhaseRow(NamedTuple):
    """The periods of one phase of one expectation."""

    label: str
    phase: Phase
    bars: list[tuple[float, float]]
    """The start and the length of each period, in seconds."""


def plot_run_phases(
    expectations: Sequence[Mapping[str, Any]],
    records: Iterable[TraceRecord],
    end: float,
    ax: Axes | None = None,
) -> Drawing:
    """Draw a row for each expectation's phase on the run's time axis, with the events and faults.

    Raises:
        InvalidSpec: The result's expectations have no periods.
    """
    measured = [entry for entry in expectations if entry.get("periods")]
    if not measured and any(entry.get("phases") for entry in expectations):
        raise InvalidSpec(
            "this run was saved without the times of its phases; "
            "run its scenario again with the same seed, and plot the new run"
        )
    if not measured:
        raise InvalidSpec("this run has no phases: no `converged` or `update` measured any time")
    rows = [row for entry in measured for row in _list_rows(entry, is_named=len(measured) > 1)]
    canvas = Canvas("What Swarm waited for", ax, height=1.2 + 0.3 * len(rows))
    mark_events(canvas, records, end)
    for position, row in enumerate(rows):
        canvas.axes.broken_barh(row.bars, (position - 0.35, 0.7), **_get_style(row.phase))
    labels = [row.label for row in rows]
    canvas.axes.set_yticks(range(len(rows)), labels, size=canvas.get_font_size(9))
    canvas.axes.set_ylim(len(rows) - 0.5, -0.5)
    columns = "expectation", "phase", "start", "end"
    data: list[dict[str, Cell]] = [
        dict(zip(columns, (entry["name"], *period), strict=True))
        for entry in measured
        for period in entry["periods"]
    ]
    return canvas.finish(columns, data)


def _list_rows(expectation: Mapping[str, Any], *, is_named: bool) -> list[_PhaseRow]:
    """Return a row for each phase of an expectation, in the order in which they happen."""
    periods = expectation["periods"]
    bars: dict[str, list[tuple[float, float]]] = {}
    for key, start, end in periods:
        bars.setdefault(key, []).append((start, end - start))
    totals = {key: sum(length for _, length in bars[key]) for key in order_phases(periods)}
    unfinished = periods[-1][0] if expectation["measured"] is None else None
    prefix = f"{expectation['name']}: " if is_named else ""
    rows = []
    for key in [key for key in totals if totals[key] >= MIN_SECONDS] or totals:
        phase = Phase[key.upper()]
        label = f"{prefix}{phase.label} {totals[key]:.1f} s"
        if key == unfinished:
            label += "\n(unfinished)"
        rows.append(_PhaseRow(label, phase, bars[key]))
    return rows


def _get_style(phase: Phase) -> dict[str, Any]:
    colour, hatch = STYLES[phase]
    return {"facecolor": colour, "hatch": hatch, "edgecolor": "#333333", "lw": 0.5}


def plot_phases(
    title: str,
    keys: Sequence[str],
    bars: Sequence[Bar],
    limits: Sequence[Limit] = (),
    *,
    notes: Sequence[str] = (),
    ax: Axes | None = None,
) -> Drawing:
    """Draw each group's mean as a stacked bar above its runs, with the phases in `keys` order."""
    labels = [_format_label(bar) for bar in bars]
    lines = max(4, *(len(label.splitlines()) + 1 for label in labels))
    canvas = Canvas(title, ax, height=1.1 + 0.2 * lines * len(bars))
    axes = canvas.axes
    means = [average_phases(bar.runs, keys) for bar in bars]
    longest = max(sum(mean.values()) for mean in means)  # Its text needs room to the right.
    slowest = compute_axis_maximum([bar.sample for bar in bars], limits)
    edge = max((1.25 if canvas.is_own_figure else 1.6) * longest, 1.05 * slowest) or 1.0
    for key in keys:  # The legend lists only what can be seen.
        if any(run.get(key, 0) >= edge / 500 for bar in bars for run in bar.runs):
            phase = Phase[key.upper()]
            axes.fill([], [], label=phase.label, **_get_style(phase))
    size = canvas.get_font_size(9)
    backdrop = {"color": axes.get_facecolor(), "pad": 0}  # hides the limit's line
    for position, (bar, mean) in enumerate(zip(bars, means, strict=True)):
        (end,) = _draw_bars(axes, keys, [mean], [position - 0.4, position - 0.2], edge)
        prefix = "mean " if canvas.is_own_figure else ""
        text = prefix + bar.sample.format_mean() if bar.runs else "not measured"
        axes.text(end + edge / 80, position - 0.3, text, va="center", size=size, bbox=backdrop)
        height = 0.53 / max(5, len(bar.runs))
        bounds = [position - 0.13 + height * index for index in range(len(bar.runs) + 1)]
        ends = _draw_bars(axes, keys, bar.runs, bounds, 0.98 * edge) if bar.runs else []
        for index in range(len(bar.sample.reached), len(ends)):
            axes.plot(ends[index], bounds[index] + height / 2, "k>", markersize=4)
    draw_limits(axes, limits, edge, is_vertical=True)
    if canvas.is_own_figure:
        axes.set_yticks(range(len(bars)), labels, size=size)
        canvas.notes.append("top bar: the mean · below it: each run, from fastest to slowest")
    else:
        _label_compactly(canvas, bars)
    axes.set(xlabel="time (s)", xlim=(0, edge), ylim=(len(bars) - 0.5, -0.5))
    canvas.notes += notes
    canvas.add_bottom_legend(columns=5)
    rows: list[dict[str, Any]] = [
        {"label": bar.label, "runs": len(bar.runs), "never_converged": len(bar.sample.waited)}
        | mean
        for bar, mean in zip(bars, means, strict=True)
    ]
    return canvas.finish(list(rows[0]), rows)


def _label_compactly(canvas: Canvas, bars: Sequence[Bar]) -> None:
    """Label each bar only with its values, because the caller's axes may be small."""
    axes = canvas.axes
    labels = [", ".join(bar.settings.values()) or bar.label for bar in bars]
    axes.set_yticks(range(len(bars)), [fill(label, 24) for label in labels])
    axes.set_ylabel(", ".join(bars[0].settings).replace("_", " "))
    counts = [len(bar.runs) for bar in bars]
    fewest, most = min(counts), max(counts)
    runs = plural(most, "run") if fewest == most else f"{fewest} to {most} runs"
    canvas.notes.append(f"top bar: the mean · below it: {runs}")
    if any(bar.sample.waited for bar in bars):
        axes.plot([], [], "k>", markersize=4, label="unfinished")


def average_phases(runs: Sequence[Mapping[str, float]], keys: Iterable[str]) -> dict[str, float]:
    """Return the mean seconds of each phase, which are 0 without any run."""
    return {key: fmean([run.get(key, 0.0) for run in runs] or [0.0]) for key in keys}


def _draw_bars(
    axes: Axes,
    keys: Sequence[str],
    runs: Sequence[Mapping[str, float]],
    bounds: Sequence[float],
    edge: float,
) -> list[float]:
    """Draw a stacked bar between each two `bounds`, up to `edge` seconds, and return the ends."""
    from matplotlib.patches import StepPatch

    # `Axes.stairs` takes seconds to derive limits from thousands of steps; the caller sets them.
    steps = partial(StepPatch, edges=bounds, orientation="horizontal")
    ends = [0.0] * len(runs)
    for key in keys:
        starts = ends
        ends = [min(edge, end + run.get(key, 0)) for end, run in zip(ends, runs, strict=True)]
        style = _get_style(Phase[key.upper()]) | {"lw": 0}
        bar = steps(ends, baseline=starts, **style)  # type: ignore[arg-type]  # a wrong stub
        axes.add_artist(bar)
    axes.add_artist(steps(ends, fill=False, color="#333333", lw=0.5, gid="outline"))
    if len(runs) <= 20:  # More lines would hide the bars.
        axes.hlines(bounds[1:], 0, ends, color="#333333", lw=0.3)
    return ends


def _format_label(bar: Bar) -> str:
    label = f"{fill(bar.label, 34)}\n{plural(len(bar.runs), 'run')}"
    return f"{label}, {len(bar.sample.waited)} unfinished (▶)" if bar.sample.waited else label
