"""Plots two settings against each other, with a labelled square for each pair of values.

A darker square is worse. Only lightness and text carry meaning, so the figure works in greyscale.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import ceil
from textwrap import fill
from typing import TYPE_CHECKING, NamedTuple

from simswarm.report.plots.canvas import Canvas
from simswarm.report.plots.figure import Cell, Drawing

if TYPE_CHECKING:
    from matplotlib.axes import Axes

CHARACTER_WIDTH = 0.66
"""The width of a digit, as a share of the font size."""
LINE_HEIGHT = 1.3
MIN_FONT_SIZE = 4.5
LABEL_WIDTH = 28
"""The number of characters on a line of a tick label."""
MAX_LABELS = 24
"""On a longer axis, only every n-th value has a label."""


class Square(NamedTuple):
    """The result for one pair of values."""

    text: str
    darkness: float
    """From 0 for the best result to 1 for the worst."""
    data: Mapping[str, Cell]
    """The square's row in the figure's data."""


def plot_grid(
    title: str,
    settings: tuple[str, str],
    squares: Mapping[tuple[str, str], Square],
    key: Mapping[str, float],
    *,
    notes: Sequence[str] = (),
    ax: Axes | None = None,
) -> Drawing:
    """Draw a square for each pair of values.

    Args:
        title: The title of the figure.
        settings: The labels of the horizontal and of the vertical axis.
        squares: The squares by their horizontal and vertical value, in the order of the axes.
        key: The entries of the legend, each with its darkness.
        notes: The caption.
        ax: The axes to draw on, instead of a new figure.
    """
    from matplotlib import colormaps, rcParams

    columns, rows = (list(dict.fromkeys(values)) for values in zip(*squares, strict=True))
    canvas = Canvas(title, ax, height=1.8 + 0.45 * min(len(rows), MAX_LABELS))
    axes = canvas.axes

    def shade(darkness: float) -> tuple[float, float, float, float]:
        return colormaps["Blues"](0.08 + 0.85 * darkness)

    colours = [[(1.0, 1.0, 1.0, 1.0)] * len(columns) for _ in rows]
    for (column, row), square in squares.items():
        colours[rows.index(row)][columns.index(column)] = shade(square.darkness)
    is_small = max(len(columns), len(rows)) <= MAX_LABELS
    axes.pcolormesh(colours, edgecolors="white", lw=1 if is_small else 0)
    for label, darkness in key.items():
        axes.fill([], [], facecolor=shade(darkness), edgecolor="#333333", lw=0.5, label=label)
    axes.set(xlim=(0, len(columns)), ylim=(0, len(rows)))
    axes.set(xlabel=fill(settings[0], 60), ylabel=fill(settings[1], 20 + 4 * len(rows)))
    _label_values(canvas, columns, rows)
    canvas.notes += notes
    canvas.add_bottom_legend(columns=len(key))
    data = [square.data for square in squares.values()]
    drawing = canvas.finish(list(data[0]), data)

    # Only now is it known how much room the labels and the legend leave for the squares.
    width, height = canvas.measure_axes()
    width, height = width / len(columns), height / len(rows)
    longest = max(len(square.text) for square in squares.values())
    size = min(rcParams["font.size"], width / CHARACTER_WIDTH / (longest + 0.5), height / 1.4)
    for (column, row), square in squares.items() if size >= MIN_FONT_SIZE else ():
        place = columns.index(column) + 0.5, rows.index(row) + 0.5
        colour = "white" if square.darkness > 0.62 else "black"
        axes.text(*place, square.text, size=size, color=colour, ha="center", va="center")
    for axis, room in ((axes.xaxis, width), (axes.yaxis, height)):
        labels = axis.get_ticklabels()
        lines = max(label.get_text().count("\n") + 1 for label in labels)
        if is_small and (axis is axes.yaxis or labels[0].get_rotation()):
            axis.set_tick_params(
                labelsize=min(float(labels[0].get_fontsize()), room / LINE_HEIGHT / lines)
            )
    return drawing


def _label_values(canvas: Canvas, columns: Sequence[str], rows: Sequence[str]) -> None:
    """Label both axes. The horizontal one gets vertical labels if others might touch."""
    from matplotlib import rcParams

    size = canvas.get_font_size(9) or rcParams["font.size"]
    axes = canvas.axes
    widths = []
    for axis, values in ((axes.xaxis, columns), (axes.yaxis, rows)):
        places = range(0, len(values), ceil(len(values) / MAX_LABELS))
        labels = [_wrap_value(values[place]) for place in places]
        axis.set_ticks([place + 0.5 for place in places], labels, size=size)
        characters = max(len(line) for label in labels for line in label.split("\n"))
        widths.append(CHARACTER_WIDTH * size * characters)
    axes.tick_params(length=0)
    if min(len(columns), MAX_LABELS) * (widths[0] + 4) > 0.9 * canvas.width - widths[1]:
        axes.tick_params("x", labelrotation=90)
        canvas.grow(widths[0] / 72)


def _wrap_value(value: str) -> str:
    """Break a value into a few lines. A very long one loses its middle."""
    if len(value) > 2 * LABEL_WIDTH:
        value = f"{value[: LABEL_WIDTH - 1]}…{value[-LABEL_WIDTH:]}"
    return fill(value, LABEL_WIDTH, break_on_hyphens=False)
