"""Plots a measurement against a parameter: the median of the runs, in a 10th-90th percentile band.

A quantile has no value if it depends on a censored run. The line or the band then has a gap.
Arrows mark the censored runs (`> 55 s`), and crosses the runs without a value.

Categories have no order, so no line or band joins them. A value that the band joins to no neighbor
gets a range mark instead.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from math import ceil, inf, isnan, log, nan
from typing import TYPE_CHECKING

from simswarm.report.plots.canvas import Canvas, measure_text
from simswarm.report.plots.figure import Cell, Drawing, LineStyles
from simswarm.report.plots.sample import (
    ALL_RUNS,
    Limit,
    Sample,
    compute_axis_maximum,
    draw_limits,
    format_bound,
)
from simswarm.swarm.base.time import SECOND, parse_duration
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from matplotlib.axes import Axes

Curve = Mapping[str, Sample]
"""Maps each value of the swept parameter (as a string) to the measurements for that value."""
COUNTS = ("sample", "value", "runs", "censored", "partial", "unmeasured")
QUANTILES = ("p10", "p50", "p90", "p50_low", "p50_high", "p10_above", "p50_above", "p90_above")
LEGEND_TITLE = "point: median · bar: its 95 % interval · shaded: 10 to 90 % of runs"
MARKERS = {"-": "o", "--": "s", "-.": "^", ":": "D"}
"""The marker for each dash pattern, which keeps curves of one colour apart where no line is."""
RANGE_MARK_WIDTH = 14
"""The width of the mark that replaces the band at an isolated value, in points."""
MIN_RUNS_FOR_INTERVAL = 6
"""With fewer runs, even their whole range contains the median with a probability below 95 %."""
LOG_RATIO = 30
"""The axis is logarithmic if the largest value is at least this multiple of the smallest."""
AXIS_WIDTH = 420
"""A lower bound for the distance between the first and the last tick, in points."""
AXIS_MARGINS = 70
"""The total room for labels to the left of the first tick and to the right of the last."""
LABEL_GAP = 4
"""The smallest gap between two horizontal tick labels, in points."""
VERTICAL_LABEL_WIDTH = 14
"""The room that a vertical tick label needs, in points."""


def plot_percentile_band(
    title: str,
    parameter: str,
    unit: str,
    curves: Mapping[str, Curve],
    limits: Sequence[Limit] = (),
    *,
    is_categorical: bool = False,
    styles: LineStyles | None = None,
    notes: Sequence[str] = (),
    ax: Axes | None = None,
) -> Drawing:
    """Plot a median line and a percentile band for each curve.

    Args:
        title: The title of the figure.
        parameter: The label of the horizontal axis.
        unit: The label of the vertical axis.
        curves: Maps each legend label to its data.
        limits: Values to mark with horizontal lines.
        is_categorical: If True, the values are not joined, even if they are numbers.
        styles: The styles of the curves. By default, each has its own colour.
        notes: Further parts of the caption.
        ax: The axes to draw on, instead of a new figure.
    """
    canvas = Canvas(title, ax)
    axes = canvas.axes
    values = list(dict.fromkeys(value for curve in curves.values() for value in curve))
    scale = None if is_categorical else _place_on_scale(values)
    if scale is not None and _do_labels_fit(canvas, scale):
        places = scale
    else:
        places = {value: float(place) for place, value in enumerate(scale or values)}
        parameter += " (not to scale)" if scale else ""
    samples = [sample for curve in curves.values() for sample in curve.values()]
    top = 1.15 * compute_axis_maximum(samples, limits) or 1.0
    bottom = 1.15 * min([0.0, *(value for sample in samples for value in sample.reached)])
    if canvas.is_own_figure:
        canvas.notes += [LEGEND_TITLE, _describe_runs(samples)]
    rows: list[dict[str, Cell]] = []
    for number, (name, curve) in enumerate(curves.items()):
        points = {places[value]: curve[value] for value in places if value in curve}
        colour, dash = canvas.choose_line_style(*(styles[name] if styles else (number, number)))
        line = (colour, "none" if scale is None else dash, MARKERS[dash])
        _draw_ranges(axes, colour, points, is_ordered=scale is not None)
        _draw_medians(axes, name, line, points, top)
        _draw_runs(axes, line, points, top)
        rows += [_build_csv_row(name, value, curve[value]) for value in places if value in curve]
    draw_limits(axes, limits, top, is_vertical=False)
    # Unlike fixed limits, data limits leave room for other plots on the same or on shared axes.
    axes.update_datalim([(position, y) for position in places.values() for y in (bottom, top)])
    axes.set(ylabel=unit, ymargin=0)
    _draw_x_axis(canvas, parameter, places)
    canvas.add_grid()
    canvas.notes += [*_describe_unknown_runs(samples), *notes]
    if canvas.is_own_figure and any(0 < sample.size < MIN_RUNS_FOR_INTERVAL for sample in samples):
        canvas.notes.append(f"no bar: fewer than {MIN_RUNS_FOR_INTERVAL} runs")
    canvas.add_bottom_legend()
    return canvas.finish((*COUNTS, *QUANTILES), rows)


def _draw_x_axis(canvas: Canvas, parameter: str, places: Mapping[str, float]) -> None:
    axes = canvas.axes
    label = parameter
    if _is_logarithmic(places):
        axes.set_xscale("log")
        axes.xaxis.minorticks_off()
        label += " (logarithmic scale)"
    if _do_labels_fit(canvas, places):
        axes.set_xticks(list(places.values()), list(places))
    else:
        step = ceil(len(places) * VERTICAL_LABEL_WIDTH / _get_axis_width(canvas))
        axes.set_xticks(list(places.values())[::step], list(places)[::step], rotation=90)
        canvas.grow(max(map(_measure_label, places)) / 72)
    axes.set(xlabel=label, xmargin=0.08)


def _is_logarithmic(places: Mapping[str, float]) -> bool:
    return 0 < LOG_RATIO * min(places.values()) <= max(places.values())


def _get_axis_width(canvas: Canvas) -> float:
    """Return the distance between the first and the last tick in points, without the margins."""
    return AXIS_WIDTH if canvas.is_own_figure else 0.85 * canvas.width


def _do_labels_fit(canvas: Canvas, places: Mapping[str, float]) -> bool:
    """Return True if horizontal labels at these ascending positions don't overlap."""
    positions = list(places.values())
    if _is_logarithmic(places):
        positions = [log(position) for position in positions]
    widths = [_measure_label(label) for label in places]
    # The outer labels may extend beyond the axis, which then becomes shorter.
    available = _get_axis_width(canvas) + min(0, AXIS_MARGINS - (widths[0] + widths[-1]) / 2)
    for (left, left_width), (right, right_width) in pairwise(zip(positions, widths, strict=True)):
        distance = available * (right - left) / (positions[-1] - positions[0])
        if distance < (left_width + right_width) / 2 + LABEL_GAP:
            return False
    return True


def _measure_label(label: str) -> float:
    """Return the width of a tick label in points."""
    from matplotlib import rcParams
    from matplotlib.font_manager import FontProperties

    return measure_text(label, FontProperties(size=rcParams["xtick.labelsize"]))


def _compute_quantiles(points: Mapping[float, Sample], share: float) -> list[float]:
    """Return a quantile of each sample, or NaN where it is censored."""
    quantiles = [sample.quantile(share) for sample in points.values()]
    return [nan if value is None else value for value in quantiles]


def _draw_ranges(
    axes: Axes, colour: str, points: Mapping[float, Sample], *, is_ordered: bool
) -> None:
    """Shade the 10th to 90th percentile: as a band between neighbors, and otherwise as a mark."""
    lows = _compute_quantiles(points, 0.1)
    highs = _compute_quantiles(points, 0.9)
    if is_ordered:
        axes.fill_between(list(points), lows, highs, color=colour, alpha=0.15, lw=0)
    known = {
        index for index, high in enumerate(highs) if not isnan(high) and not isnan(lows[index])
    }
    for index, position in enumerate(points):
        is_in_band = is_ordered and (index - 1 in known or index + 1 in known)
        if index in known and not is_in_band:
            axes.vlines(
                position,
                lows[index],
                highs[index],
                color=colour,
                alpha=0.15,
                linewidth=RANGE_MARK_WIDTH,
                gid="range",
            )


def _draw_medians(
    axes: Axes, name: str, style: tuple[str, str, str], points: Mapping[float, Sample], top: float
) -> None:
    colour, dash, marker = style
    axes.plot(
        list(points),
        _compute_quantiles(points, 0.5),
        color=colour,
        linestyle=dash,
        marker=marker,
        label=None if name == ALL_RUNS else name,
    )
    for position, sample in points.items():
        if sample.size >= MIN_RUNS_FOR_INTERVAL:
            low, high = sample.quantile_interval(0.5)
            axes.vlines(position, min(low, top), min(high, top), color=colour, linewidth=1.2)


def _draw_runs(
    axes: Axes, style: tuple[str, str, str], points: Mapping[float, Sample], top: float
) -> None:
    """Mark each run. A censored run gets an arrow, and one without a value a cross at the top."""
    colour, _, marker = style
    draw = partial(axes.scatter, color=colour, lw=0, clip_on=False, gid="runs")
    reached = [(x, value) for x, sample in points.items() for value in sample.reached]
    waited = [
        (x, min(bound, 0.96 * top)) for x, sample in points.items() for bound in sample.waited
    ]
    missing = [(x, top) for x, sample in points.items() if sample.partial or sample.unmeasured]
    marks = (reached, 12, marker, 0.45), (waited, 90, r"$\uparrow$", 1), (missing, 40, "X", 1)
    for places, size, shape, alpha in marks:
        if places:
            draw([x for x, _ in places], [y for _, y in places], size, marker=shape, alpha=alpha)


def _describe_runs(samples: Sequence[Sample]) -> str:
    sizes = sorted(sample.size for sample in samples)
    fewest = f"{sizes[0]} to " if sizes[0] < sizes[-1] else ""
    return f"{fewest}{plural(sizes[-1], 'run')} per point · small mark: one run"


def _describe_unknown_runs(samples: Sequence[Sample]) -> Iterator[str]:
    """Yield the meaning of the arrows and crosses, with the numbers of their runs."""
    if waited := [bound for sample in samples for bound in sample.waited]:
        yield f"arrow: {plural(len(waited), 'run')} {format_bound(min(waited))}"
    if missing := sum(sample.partial + sample.unmeasured for sample in samples):
        yield f"cross: {plural(missing, 'run')} without a value"


def _build_csv_row(name: str, value: str, sample: Sample) -> dict[str, Cell]:
    counts = (name, value, sample.size, len(sample.waited), sample.partial, sample.unmeasured)
    row: dict[str, Cell] = dict(zip(COUNTS, counts, strict=True))
    row |= sample.quantile_columns((10, 50, 90))
    if sample.size < MIN_RUNS_FOR_INTERVAL:
        return row | {"p50_low": None, "p50_high": None}
    low, high = sample.quantile_interval(0.5)
    return row | {"p50_low": low, "p50_high": None if high == inf else high}


def _place_on_scale(values: Sequence[str]) -> dict[str, float] | None:
    """Return the position of each value on the horizontal axis, from left to right.

    The result is None unless the values are distinct numbers, percentages or durations.
    """
    # 5% is at 5, as in a table's column, so that the caller can add its own data to the axes.
    in_percent = all(value.endswith("%") or value == "0" for value in values)
    try:
        places = {
            value: _parse_number(value.removesuffix("%") if in_percent else value)
            for value in values
        }
    except ValueError:
        return None
    if len(set(places.values())) < len(places):
        return None
    return dict(sorted(places.items(), key=lambda item: item[1]))


def _parse_number(text: str) -> float:
    if text.endswith("%"):
        return float(text.removesuffix("%")) / 100
    try:
        return float(text)
    except ValueError:
        return parse_duration(text) / SECOND
