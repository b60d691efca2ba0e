"""Provides the axes that a plot draws on, and arranges the plot's legend and notes around them.

A plot draws either on a new figure, which grows to fit its text, or on axes of the caller. There,
fonts and colours come from the caller's rcParams, the text is wrapped to the room that the axes
have, and nothing else in the figure changes. In both cases the legend is outside the axes, where it
hides no data.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from math import ceil
from textwrap import wrap
from typing import TYPE_CHECKING

from simswarm.report.plots.figure import Cell, Drawing, get_line_style, new_figure
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.font_manager import FontProperties
    from matplotlib.transforms import Bbox

LABEL_WIDTH = 100
"""The number of characters that fit on a line of the legend of a new figure."""
MAX_CAPTION_LINES = 3
PADDING = 3
"""The gap around the text of the caller's axes, in points."""


class Canvas:
    """The axes of one plot: `ax` if it is given, or else the stacked panels of a new figure."""

    def __init__(
        self, title: str, ax: Axes | None, *, height: float = 4.0, panels: int = 1
    ) -> None:
        from matplotlib.axes import Axes
        from matplotlib.text import Text

        if ax is not None and not isinstance(ax, Axes):
            raise TypeError(
                f"ax: expected one Matplotlib Axes, found {type(ax).__name__}; "
                "if `subplots` returned several, pass one of them, such as ax=axes[0]"
            )
        self.is_own_figure = ax is None
        self.axes = new_figure(title, height=height, panels=panels)[1] if ax is None else ax
        self.figure = self.axes.figure.figure  # The caller's axes may be in a subfigure.
        self.panels = self.figure.axes if ax is None else [ax]
        self.notes: list[str] = []
        """The parts of the caption, with which the legend begins, the most important first."""
        self._callers_texts = set() if ax is None else set(map(Text.get_text, ax.findobj(Text)))
        self._callers_handles = self.axes.get_legend_handles_labels()[0]
        self._cycle_colours: dict[int, str] = {}

    @property
    def width(self) -> float:
        """The width of the axes in points, before any layout engine adjusts it."""
        return float(self.axes.bbox.width * 72 / self.figure.dpi)

    def get_font_size(self, points: float) -> float | None:
        """Return `points` for a new figure, and None (the caller's font size) otherwise."""
        return points if self.is_own_figure else None

    def choose_line_style(self, number: int, dashes: int | None = None) -> tuple[str, str]:
        """Return the n-th colour, and the n-th dash pattern unless `dashes` selects another."""
        from matplotlib.colors import to_hex

        colour, dash = get_line_style(number)
        if dashes is not None:
            _, dash = get_line_style(dashes)
        if not self.is_own_figure and number not in self._cycle_colours:
            # Matplotlib has no public way to take the next colour of a cycle, except to draw.
            (line,) = self.axes.plot([], [])
            self._cycle_colours[number] = to_hex(line.get_color())
            line.remove()
        return self._cycle_colours.get(number, colour), dash

    def grow(self, inches: float) -> None:
        """Make a new figure taller. The caller's figure keeps its size."""
        if self.is_own_figure:
            self.figure.set_figheight(self.figure.get_figheight() + inches)

    def show_times_until(self, end: float) -> None:
        """Let the x axis reach from 0 to `end`, or further if an earlier plot on it needs that."""
        if not self.axes.get_autoscalex_on():  # This includes the axes that share the x axis.
            end = max(end, self.axes.get_xlim()[1])
        self.axes.set_xlim(0, end)

    def add_grid(self) -> None:
        """Add grid lines to a new figure. The caller's axes keep their style."""
        if self.is_own_figure:
            self.axes.grid(alpha=0.3)

    def add_side_legend(self, axes: Axes, title: str | None = None) -> None:
        """Put a legend to the right of a panel of a new figure."""
        if self.is_own_figure:
            axes.legend(
                title=title,
                alignment="left",
                frameon=False,
                fontsize=8,
                loc="upper left",
                bbox_to_anchor=(1, 1),
            )

    def add_bottom_legend(self, columns: int | None = None) -> None:
        """Put a legend with the notes below a new figure, and make the figure taller to fit.

        Without `columns`, the entries are curves, which get two columns if they are many and short.
        """
        if not self.is_own_figure:
            return
        handles, labels = self.axes.get_legend_handles_labels()
        entries = [wrap(label, LABEL_WIDTH, break_on_hyphens=False) for label in labels]
        notes = _fit_caption(self.notes, lambda text: wrap(text, LABEL_WIDTH))
        handle_length = 4 if columns is None else 2  # Dash patterns need room to differ.
        if columns is None:
            is_short = all(len(label) <= 0.45 * LABEL_WIDTH for label in labels)
            columns = 2 if is_short and len(labels) > 4 else 1
        self.figure.legend(
            handles,
            ["\n".join(lines) for lines in entries],
            title="\n".join(notes),
            title_fontsize=9,
            alignment="left",
            frameon=False,
            fontsize=9,
            ncols=columns,
            handlelength=handle_length,
            loc="outside lower left",
        )
        self.grow(0.19 * ceil(sum(map(len, entries)) / columns) + 0.16 * len(notes))

    def finish(self, columns: Sequence[str], rows: Iterable[Mapping[str, Cell]]) -> Drawing:
        """Return the drawing with its data. The caller's axes get their legend now."""
        self._keep_dollar_signs()
        if not self.is_own_figure:
            _fit_text(self.axes, self.notes)
        return Drawing(self.figure, columns, rows, is_own_figure=self.is_own_figure)

    def _keep_dollar_signs(self) -> None:
        """Keep Matplotlib from setting a name as mathematics, which the caller's text may be."""
        from matplotlib.text import Text

        for text in (self.figure if self.is_own_figure else self.axes).findobj(Text):
            if "$" in text.get_text() and text.get_text() not in self._callers_texts:
                text.set_parse_math(False)
        for handle, label in zip(*self.axes.get_legend_handles_labels(), strict=True):
            if handle not in self._callers_handles:  # Escapes also hold in later legends.
                handle.set_label(label.replace("$", r"\$"))

    def measure_axes(self) -> tuple[float, float]:
        """Return the width and the height of the axes in points, after the figure's layout."""
        if (engine := self.figure.get_layout_engine()) is not None:
            engine.execute(self.figure)
        return self.width, float(self.axes.bbox.height * 72 / self.figure.dpi)


def _fit_text(axes: Axes, notes: Sequence[str]) -> None:
    """Wrap the labels of the caller's axes to the room that they have, and add a legend below."""
    points = 72 / axes.figure.dpi
    cell = _find_cell(axes)
    labels = [(label, label.get_text()) for label in (axes.xaxis.label, axes.yaxis.label)]
    # Each label takes room from the other one, so the second pass corrects the first.
    for _ in range(2):
        left, below = _measure_margins(axes)
        width, height = axes.bbox.width * points + left, axes.bbox.height * points
        if cell is not None:
            width = min(width, cell.width * points - 2 * PADDING)
        below += _add_legend_below(axes, notes, width)
        if cell is not None:
            height = min(height, cell.height * points - below - 2 * PADDING)
            if (grid := axes.get_gridspec()) is not None and grid.ncols > 1:
                # A layout engine also shortens these axes for the legend of a neighbor in the row.
                height = min(height, cell.height * points / 2)
        for (label, text), room in zip(labels, (width - left, height), strict=True):
            label.set_text(_wrap_to_width(text, room, label.get_fontproperties()))
    _add_legend_below(axes, notes, width)
    if cell is not None and axes.figure.figure.get_layout_engine() is None:
        _shrink_into(axes, cell)


def _find_cell(axes: Axes) -> Bbox | None:
    """Return the pixels that a subplot and its text may use, or None if it has a fixed position.

    The gap between two subplots belongs to the upper one, or to the right one.
    """
    from matplotlib.transforms import Bbox

    if (own_spec := axes.get_subplotspec()) is None:
        return None
    spec = own_spec.get_topmost_subplotspec()
    _, tops, _, rights = spec.get_gridspec().get_grid_positions(axes.figure.figure)
    xs = [0, *rights[:-1], 1]
    ys = [1, *tops[1:], 0]
    columns = spec.colspan
    rows = spec.rowspan
    cell = Bbox.from_extents(xs[columns.start], ys[rows.stop], xs[columns.stop], ys[rows.start])
    return cell.transformed(axes.figure.transSubfigure).padded(-PADDING * axes.figure.dpi / 72)


def _measure_margins(axes: Axes) -> tuple[float, float]:
    """Return the room that ticks and labels take to the left of the axes and below, in points."""
    points = 72 / axes.figure.dpi
    y_axis = axes.yaxis.get_tightbbox()
    x_axis = axes.xaxis.get_tightbbox()
    left = max(axes.bbox.x0 - y_axis.x0, 0) if y_axis and axes.axison else 0
    below = max(axes.bbox.y0 - x_axis.y0, 0) if x_axis and axes.axison else 0
    return left * points, below * points + PADDING


def _add_legend_below(axes: Axes, notes: Sequence[str], width: float) -> float:
    """Give the axes a legend of at most `width` points below them, and return its height."""
    from matplotlib import rcParams
    from matplotlib.font_manager import FontProperties
    from matplotlib.transforms import offset_copy

    handles, labels = axes.get_legend_handles_labels()
    if not handles and not notes:
        return 0.0
    left, below = _measure_margins(axes)
    font = FontProperties(size=rcParams["legend.fontsize"])
    handle_width = 2.5 * font.get_size_in_points()
    widest = handle_width + max((measure_text(label, font) for label in labels), default=0)
    legend = axes.legend(
        handles,
        [_wrap_to_width(label, width - handle_width, font) for label in labels],
        title="\n".join(
            _fit_caption(notes, lambda text: _wrap_to_width(text, width, font).splitlines())
        ),
        title_fontsize=rcParams["legend.title_fontsize"] or font.get_size_in_points(),
        ncols=max(1, int(width / (widest + font.get_size_in_points()))),
        alignment="left",
        frameon=False,
        loc="upper left",
        bbox_to_anchor=(0, 0),
        bbox_transform=offset_copy(axes.transAxes, axes.figure.figure, -left, -below, "points"),
        borderpad=0,
        borderaxespad=0,
        labelspacing=0.2,
        columnspacing=1,
        handlelength=2,
        handletextpad=0.5,
    )
    legend.get_title().set_parse_math(False)
    return float(legend.get_window_extent().height * 72 / axes.figure.dpi)


def _shrink_into(axes: Axes, cell: Bbox) -> None:
    """Make room for the text inside the cell, as a layout engine would, but move no other axes."""
    box = axes.bbox
    used = axes.get_tightbbox() or axes.bbox
    spec = axes.get_subplotspec()
    left = max(cell.x0 - used.x0, 0)
    bottom = max(cell.y0 - used.y0, 0)
    if spec is not None and (left or bottom) and left < box.width and bottom < box.height:
        # Unlike `set_position`, a nested grid survives a later `tight_layout`.
        widths = (left, box.width - left)
        heights = (box.height - bottom, bottom)
        grid = spec.subgridspec(
            2, 2, wspace=0, hspace=0, width_ratios=widths, height_ratios=heights
        )
        axes.set_subplotspec(grid[0, 1])


def _fit_caption(notes: Sequence[str], wrap_text: Callable[[str], list[str]]) -> list[str]:
    """Return the lines of a caption with as many notes as fit, which counts the other notes."""
    lines = [line for note in notes for line in wrap_text(note)]
    for shown in range(len(notes), 0, -1):
        if len(lines) <= MAX_CAPTION_LINES:
            break
        rest = [plural(len(notes) - shown, "more note")] if shown < len(notes) else []
        lines = wrap_text(" · ".join([*notes[:shown], *rest]))
    if len(lines) > MAX_CAPTION_LINES:
        lines[MAX_CAPTION_LINES - 1 :] = [lines[MAX_CAPTION_LINES - 1][:-2] + "…"]
    return lines


def _wrap_to_width(text: str, width: float, font: FontProperties) -> str:
    """Break a text into lines of `width` points, at spaces and at the dots of a setting's path.

    A number stays on the same line as its unit.
    """
    lines = [""]
    for word in re.split(r"(?<=\D )|(?<=[a-z]\.)(?=[a-z])", text.replace("\n", " ")):
        if lines[-1] and measure_text((lines[-1] + word).rstrip(), font) > width:
            lines.append("")
        lines[-1] += word
    return "\n".join(line.rstrip() for line in lines)


def measure_text(text: str, font: FontProperties) -> float:
    """Return the width of a line of text in points."""
    from matplotlib.textpath import text_to_path

    width, _, _ = text_to_path.get_text_width_height_descent(text, font, ismath=False)
    return float(width)
