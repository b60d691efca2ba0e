"""Defines the common style of figures, and saves them as PNG and SVG with their data as CSV.

The colours are the colour-blind-safe palette of Okabe and Ito, and lines also differ in their dash
patterns. Matplotlib's timestamps and random ids are disabled, so that the same data always produces
the same file.
"""

from __future__ import annotations

import csv
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path
from textwrap import wrap
from typing import TYPE_CHECKING

from simswarm.files.userfiles import (
    open_file,
    refuse_overwriting_inputs,
    replace_atomically,
    write_file,
)

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

COLOURS = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000")
DASHES = ("-", "--", "-.", ":")
FAULT = "#D55E00"
MAX_NOTES = 20
LABEL_WIDTH = 100
"""The number of characters that fit on a line of a legend's label."""


@dataclass(frozen=True, repr=False)
class Drawing:
    """A Matplotlib figure together with the table of data that it shows."""

    figure: Figure
    columns: Sequence[str]
    rows: Iterable[Mapping[str, Cell]]
    input_files: Sequence[Path] = ()
    """The source files of the figure's data. `save` refuses to overwrite them."""

    def save(self, out: str | Path) -> tuple[Path, Path, Path]:
        """Save the figure as .png, .svg and .csv, and return the three paths."""
        # Only these suffixes are replaced: `shop.v1` and `shop.v2` are different figures.
        out = Path(out)
        stem = out.with_suffix("") if out.suffix in (".png", ".svg", ".csv") else out
        paths = (Path(f"{stem}.png"), Path(f"{stem}.svg"), Path(f"{stem}.csv"))
        refuse_overwriting_inputs(*paths, inputs=self.input_files)
        with replace_atomically(paths[0]) as file:
            self.figure.savefig(file, format="png", dpi=144, metadata={"Software": None})
        with replace_atomically(paths[1]) as file:
            self.figure.savefig(file, format="svg", metadata={"Date": None, "Creator": None})
        write_csv(paths[2], self.columns, self.rows)
        return paths

    def __repr__(self) -> str:
        return "<Drawing; save('figure') writes it as PNG, SVG and CSV>"

    def _repr_png_(self) -> bytes:
        """Return the PNG that notebooks show."""
        image = BytesIO()
        self.figure.savefig(image, format="png", dpi=96, metadata={"Software": None})
        return image.getvalue()


def new_figure(title: str, *, height: float = 4.0, panels: int = 1) -> tuple[Figure, Axes]:
    """Create a figure with `panels` stacked subplots, and return it with the top subplot's axes."""
    import matplotlib as mpl
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure

    mpl.rcParams["svg.hashsalt"] = "simswarm"
    figure = Figure(figsize=(8.0, height), layout="constrained")
    FigureCanvasAgg(figure)
    figure.subplots(panels, sharex=True)
    for panel in figure.axes:
        panel.spines[["top", "right"]].set_visible(False)
    axes = figure.axes[0]
    axes.set_title(title, loc="left", fontsize=11)
    return figure, axes


def wrap_legend_labels(figure: Figure) -> int:
    """Wrap the labels of a figure's legend to its width, and return their total number of lines."""
    line_count = 0
    for label in figure.legends[0].get_texts():
        lines = wrap(label.get_text(), LABEL_WIDTH, break_on_hyphens=False)
        label.set_text("\n".join(lines))
        line_count += len(lines)
    return line_count


def add_legend_notes(figure: Figure, notes: Sequence[str]) -> None:
    """Add notes to the title of the legend below a figure, and make the figure taller to fit."""
    if not notes:
        return
    listed = list(notes[:MAX_NOTES])
    if len(notes) > len(listed):
        listed.append(f"and {len(notes) - len(listed)} more")
    lines = [line for note in listed for line in wrap(note, 100, max_lines=4)]
    legend = figure.legends[0]
    legend.set_title("\n".join([*legend.get_title().get_text().splitlines(), *lines]))
    legend.get_title().set_parse_math(False)
    figure.set_figheight(figure.get_figheight() + 0.16 * len(lines))


def get_line_style(number: int) -> tuple[str, str]:
    """Return the colour and dash pattern of the n-th line."""
    return COLOURS[number % len(COLOURS)], DASHES[number % len(DASHES)]


Cell = str | int | float | bool | None


def write_csv(path: Path, columns: Sequence[str], rows: Iterable[Mapping[str, Cell]]) -> None:
    """Write rows to a CSV file. Cells that are missing or None are left empty."""
    text = StringIO()
    writer = csv.DictWriter(text, columns, extrasaction="ignore", lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    write_file(path, text.getvalue())


def read_csv(path: Path) -> list[dict[str, str]]:
    """Return the rows of a CSV file, with all values as strings."""
    with TextIOWrapper(open_file(path), newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file))
