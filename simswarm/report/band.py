"""Plots a measurement against a parameter: the median of the runs, in a 10th-90th percentile band.

A quantile has no value if it depends on a censored run. The line or the band then has a gap. The
numbers of censored runs (`> 55 s`) and of runs without a value are shown above the plot, where they
hide no data.

Categories have no order, so no line or band joins them. A value that the band joins to no neighbor
gets a range mark instead.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise
from math import ceil, inf, isnan, log, nan
from typing import TYPE_CHECKING

from simswarm.report.figure import Cell, Drawing, get_line_style, new_figure, wrap_legend_labels
from simswarm.report.sample import (
    ALL_RUNS,
    Limit,
    Sample,
    build_censoring_notes,
    compute_axis_maximum,
)
from simswarm.swarm.base.time import SECOND, parse_duration

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

Curve = Mapping[str, Sample]
"""Maps each value of the swept parameter (as a string) to the measurements for that value."""
COUNTS = ("sample", "value", "runs", "censored", "partial", "unmeasured")
QUANTILES = ("p10", "p50", "p90", "p50_low", "p50_high", "p10_above", "p50_above", "p90_above")
LEGEND_TITLE = "point: median · bar: its 95 % interval · shaded: 10 to 90 % of runs"
RANGE_MARK_WIDTH = 14
"""The width of the mark that replaces the band at an isolated value, in points."""
MIN_RUNS_FOR_INTERVAL = 6
"""With fewer runs, even their whole range contains the median with a probability below 95 %."""
NOTE_HEIGHT = 11
"""The height of a line of notes above the plot, in points."""
NOTE_FONT_SIZE = 8
LOG_RATIO = 30
"""The axis is logarithmic if the largest value is at least this multiple of the smallest."""
AXIS_WIDTH = 420
"""A lower bound for the distance between the first and the last tick, in points."""
AXIS_MARGINS = 70
"""The total room for labels to the left of the first tick and to the right of the last."""
LABEL_GAP = 4
"""The smallest gap between two horizontal tick labels, in points."""
MAX_VERTICAL_LABELS = 30


def plot_percentile_band(
    title: str,
    parameter: str,
    unit: str,
    curves: Mapping[str, Curve],
    limits: Sequence[Limit] = (),
    *,
    is_categorical: bool = False,
) -> Drawing:
    """Plot a median line and a percentile band for each curve.

    Args:
        title: The title of the figure.
        parameter: The label of the horizontal axis.
        unit: The label of the vertical axis.
        curves: Maps each legend label to its data.
        limits: Values to mark with horizontal lines.
        is_categorical: If True, the values are not joined, even if they are numbers.
    """
    figure, axes = new_figure(title)
    values = list(dict.fromkeys(value for curve in curves.values() for value in curve))
    scale = None if is_categorical else _place_on_scale(values)
    if scale is not None and _do_labels_fit(scale):
        places = scale
    else:
        places = {value: float(place) for place, value in enumerate(scale or values)}
        parameter += " (not to scale)" if scale else ""
    samples = [sample for curve in curves.values() for sample in curve.values()]
    top = 1.15 * compute_axis_maximum(samples, limits) or 1.0
    rows: list[dict[str, Cell]] = []
    note_lines = 0
    for number, (name, curve) in enumerate(curves.items()):
        points = {places[value]: curve[value] for value in places if value in curve}
        _draw_ranges(axes, number, points, is_ordered=scale is not None)
        _draw_medians(axes, name, number, points, top, is_ordered=scale is not None)
        for notes_on_line in _arrange_notes(points, places):
            _annotate_unknown_runs(axes, number, notes_on_line, note_lines)
            note_lines += 1
        rows += [_build_csv_row(name, value, curve[value]) for value in places if value in curve]
    axes.set_title(title, loc="left", fontsize=11, pad=6 + NOTE_HEIGHT * note_lines)
    for limit in limits:
        axes.axhline(limit.value, color="black", linestyle="--", linewidth=1, label=limit.label)
    _draw_x_axis(figure, axes, parameter, places)
    axes.set(ylabel=unit, ylim=(0, top))
    axes.grid(alpha=0.3)
    notes = build_censoring_notes(samples)
    if any(0 < sample.size < MIN_RUNS_FOR_INTERVAL for sample in samples):
        notes.append(
            f"no bar: the interval needs at least {MIN_RUNS_FOR_INTERVAL} runs; use more seeds"
        )
    figure.legend(
        *axes.get_legend_handles_labels(),
        title="\n".join([LEGEND_TITLE, *notes]),
        title_fontsize=9,
        alignment="left",
        frameon=False,
        fontsize=9,
        loc="outside lower left",
    )
    figure.set_figheight(
        figure.get_figheight() + 0.19 * (wrap_legend_labels(figure) + len(notes) + note_lines)
    )
    return Drawing(figure, (*COUNTS, *QUANTILES), rows)


def _draw_x_axis(figure: Figure, axes: Axes, parameter: str, places: Mapping[str, float]) -> None:
    label = parameter
    if _is_logarithmic(places):
        axes.set_xscale("log")
        axes.minorticks_off()
        label += " (logarithmic scale)"
    # Matplotlib would otherwise fit the axis to the values that have measurements.
    axes.update_datalim([(position, 0) for position in places.values()])
    if _do_labels_fit(places):
        axes.set_xticks(list(places.values()), list(places))
    else:
        step = ceil(len(places) / MAX_VERTICAL_LABELS)
        axes.set_xticks(list(places.values())[::step], list(places)[::step], rotation=90)
        figure.set_figheight(figure.get_figheight() + max(map(_measure_label, places)) / 72)
    axes.set(xlabel=label, xmargin=0.08)


def _is_logarithmic(places: Mapping[str, float]) -> bool:
    return 0 < LOG_RATIO * min(places.values()) <= max(places.values())


def _do_labels_fit(places: Mapping[str, float]) -> bool:
    """Return True if horizontal labels at these ascending positions don't overlap."""
    positions = list(places.values())
    if _is_logarithmic(places):
        positions = [log(position) for position in positions]
    widths = [_measure_label(label) for label in places]
    # The outer labels may extend beyond the axis, which then becomes shorter.
    available = min(AXIS_WIDTH, AXIS_WIDTH + AXIS_MARGINS - (widths[0] + widths[-1]) / 2)
    for (left, left_width), (right, right_width) in pairwise(zip(positions, widths, strict=True)):
        distance = available * (right - left) / (positions[-1] - positions[0])
        if distance < (left_width + right_width) / 2 + LABEL_GAP:
            return False
    return True


def _measure_label(label: str, font_size: float | None = None) -> float:
    """Return the width of a label in points, by default in the font size of a tick label."""
    from matplotlib.font_manager import FontProperties
    from matplotlib.textpath import text_to_path

    font = FontProperties(size=font_size)
    width, _, _ = text_to_path.get_text_width_height_descent(label, font, ismath=False)
    return width


def _compute_quantiles(points: Mapping[float, Sample], share: float) -> list[float]:
    """Return a quantile of each sample, or NaN where it is censored."""
    quantiles = [sample.quantile(share) for sample in points.values()]
    return [nan if value is None else value for value in quantiles]


def _draw_ranges(
    axes: Axes, number: int, points: Mapping[float, Sample], *, is_ordered: bool
) -> None:
    """Shade the 10th to 90th percentile: as a band between neighbors, and otherwise as a mark."""
    colour, _ = get_line_style(number)
    lows, highs = _compute_quantiles(points, 0.1), _compute_quantiles(points, 0.9)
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
    axes: Axes,
    name: str,
    number: int,
    points: Mapping[float, Sample],
    top: float,
    *,
    is_ordered: bool,
) -> None:
    colour, dash = get_line_style(number)
    axes.plot(
        list(points),
        _compute_quantiles(points, 0.5),
        color=colour,
        linestyle=dash if is_ordered else "none",
        marker="o",
        label=None if name == ALL_RUNS else name,
    )
    for position, sample in points.items():
        if sample.size >= MIN_RUNS_FOR_INTERVAL:
            low, high = sample.quantile_interval(0.5)
            axes.vlines(position, min(low, top), min(high, top), color=colour, linewidth=1.2)


def _arrange_notes(
    points: Mapping[float, Sample], places: Mapping[str, float]
) -> list[dict[float, str]]:
    """Return a curve's notes by position, spread over as many lines as avoid an overlap."""
    transform = log if _is_logarithmic(places) else float
    extent = transform(max(places.values())) - transform(min(places.values())) or 1.0
    lines: list[dict[float, str]] = []
    right_edges: list[float] = []
    for position, sample in points.items():
        note = ", ".join(sample.describe_unknown())
        if not note:
            continue
        center = AXIS_WIDTH * transform(position) / extent
        half_width = (_measure_label(note, NOTE_FONT_SIZE) + LABEL_GAP) / 2
        free = (line for line, edge in enumerate(right_edges) if edge <= center - half_width)
        line = next(free, len(lines))
        if line == len(lines):
            lines.append({})
            right_edges.append(-inf)
        lines[line][position] = note
        right_edges[line] = center + half_width
    return lines


def _annotate_unknown_runs(axes: Axes, number: int, notes: Mapping[float, str], line: int) -> None:
    """Write a curve's numbers of runs without an exact value on a line above the plot."""
    colour, _ = get_line_style(number)
    for position, note in notes.items():
        axes.annotate(
            note,
            (position, 1),
            (0, 2 + NOTE_HEIGHT * line),
            xycoords=("data", "axes fraction"),
            textcoords="offset points",
            color=colour,
            fontsize=NOTE_FONT_SIZE,
            ha="center",
            va="bottom",
        )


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
    try:
        places = {value: _parse_number(value) for value in values}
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
