"""Plots one measure against another, and numbers the points of the Pareto front."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from math import inf, isfinite
from textwrap import fill
from typing import TYPE_CHECKING, NamedTuple

from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import Cell, Drawing

if TYPE_CHECKING:
    from matplotlib.axes import Axes

MAX_LISTED = 30
"""The number of points of the front that the legend names."""
NUMBER_SIZE = (42, 16)
"""The width and the height that a label such as `10–12` needs, in points."""
KINDS = {
    "o": "every run passed",
    "X": "a run didn't pass",
    "^": "at the edge: never reached, or no value",
}
"""The meaning of each marker."""


class Point(NamedTuple):
    """The medians of one cell."""

    label: str
    costs: tuple[float, float]
    """The medians, with a sign that makes less better; infinite if one isn't known."""
    has_passed: bool
    data: Mapping[str, Cell]
    """The point's row in the figure's data."""

    @property
    def marker(self) -> str:
        """The point's key in `KINDS`."""
        return "^" if inf in self.costs else "o" if self.has_passed else "X"


def find_pareto_front(points: Sequence[Point]) -> list[Point]:
    """Return the points with known costs that no other equals in one and beats in the other."""
    known = sorted((point for point in points if inf not in point.costs), key=lambda p: p.costs)
    front: list[Point] = []
    for point in known:
        if not front or point.costs[1] < front[-1].costs[1] or point.costs == front[-1].costs:
            front.append(point)
    return front


def plot_tradeoff(
    title: str,
    measures: Sequence[tuple[str, int]],
    points: Sequence[Point],
    *,
    notes: Sequence[str] = (),
    ax: Axes | None = None,
) -> Drawing:
    """Draw a point for each cell.

    Args:
        title: The title of the figure.
        measures: The label of each axis, and the sign that turns its costs back into values.
        points: The cells.
        notes: The caption.
        ax: The axes to draw on, instead of a new figure.
    """
    canvas = Canvas(title, ax)
    axes = canvas.axes
    (x_label, x_sign), (y_label, y_sign) = measures
    x_edge, y_edge = (_find_edge([point.costs[index] for point in points]) for index in (0, 1))

    def locate(point: Point) -> tuple[float, float]:
        return x_sign * min(point.costs[0], x_edge), y_sign * min(point.costs[1], y_edge)

    for number, (marker, meaning) in enumerate(KINDS.items()):
        if places := [locate(point) for point in points if point.marker == marker]:
            colour, _ = canvas.choose_line_style(number)
            axes.plot(*zip(*places, strict=True), marker, color=colour, alpha=0.8, label=meaning)
    front = find_pareto_front(points)
    line = [locate(point) for point in front]
    axes.plot([x for x, _ in line], [y for _, y in line], color="grey", lw=0.8, zorder=1)
    for number, point in enumerate(front[:MAX_LISTED], 1):
        axes.plot([], [], " ", label=f"{number}: {point.label}")
    axes.set(xlabel=fill(x_label, 60), ylabel=fill(y_label, 36), xmargin=0.12, ymargin=0.14)
    canvas.add_grid()
    canvas.notes += notes
    if len(front) > MAX_LISTED:
        canvas.notes.append(f"the line has {len(front) - MAX_LISTED} more cells")
    canvas.add_bottom_legend()
    best = {point.label for point in front}
    rows = [{**point.data, "unbeaten": point.label in best} for point in points]
    drawing = canvas.finish(list(rows[0]), rows)
    _number_points(canvas, line[:MAX_LISTED], (-x_sign, -y_sign))
    return drawing


def _find_edge(costs: Sequence[float]) -> float:
    """Return the place for an unknown cost, which is clearly beyond all known ones."""
    known = list(filter(isfinite, costs)) or [0.0]
    return max(known) + (0.2 * (max(known) - min(known) or abs(known[0])) or 1)


def _number_points(
    canvas: Canvas, places: Sequence[tuple[float, float]], side: tuple[int, int]
) -> None:
    """Write the numbers on the side of the front that has no points. Close points share a label."""
    axes = canvas.axes
    spans = (high - low for low, high in (axes.get_xlim(), axes.get_ylim()))
    x_gap, y_gap = (
        abs(span) * size / room
        for span, size, room in zip(spans, NUMBER_SIZE, canvas.measure_axes(), strict=True)
    )
    anchors = list(places[:1])
    for x, y in places[1:]:
        is_close = abs(x - anchors[-1][0]) < x_gap and abs(y - anchors[-1][1]) < y_gap
        anchors.append(anchors[-1] if is_close else (x, y))
    for anchor, group in groupby(enumerate(anchors, 1), key=lambda pair: pair[1]):
        first, *others = (number for number, _ in group)
        axes.annotate(
            f"{first}–{others[-1]}" if others else str(first),
            anchor,
            (3 * side[0], 3 * side[1]),
            textcoords="offset points",
            ha="right" if side[0] < 0 else "left",
            va="top" if side[1] < 0 else "bottom",
            size=canvas.get_font_size(9),
        )
