"""Defines the common style of figures, and saves them as PDF, PNG or SVG, and their data as CSV.

The colours are the colour-blind-safe palette of Okabe and Ito, and lines also differ in their dash
patterns. Matplotlib's timestamps and random ids are disabled, so that the same data always produces
the same file.
"""

from __future__ import annotations

import csv
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from io import BytesIO, StringIO, TextIOWrapper
from itertools import zip_longest
from pathlib import Path
from textwrap import fill
from typing import TYPE_CHECKING, Any

from simswarm.files.userfiles import (
    open_file,
    refuse_overwriting_inputs,
    replace_atomically,
    write_file,
)
from simswarm.swarm.base.errors import InvalidSpec

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

COLOURS = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000")
DASHES = ("-", "--", "-.", ":")
FAULT = "#D55E00"
TITLE_WIDTH = 66
LineStyles = Mapping[str, tuple[int, int]]
"""Maps the label of each curve to the number of its colour, and that of its dash pattern."""
_METADATA: dict[str, dict[str, None]] = {
    ".pdf": {"CreationDate": None, "Creator": None, "Producer": None},
    ".png": {"Software": None},
    ".svg": {"Date": None, "Creator": None},
}
"""For each image format, the metadata to omit because it changes with the time or the version."""
_SAVE_SETTINGS: Any = {"svg.hashsalt": "simswarm", "pdf.fonttype": 42}
"""Reproducible IDs, and TrueType fonts, because publishers reject Matplotlib's Type 3 fonts."""


@dataclass(frozen=True, repr=False)
class Drawing:
    """A Matplotlib figure together with the table of data that it shows."""

    figure: Figure
    columns: Sequence[str]
    rows: Iterable[Mapping[str, Cell]]
    input_files: Sequence[Path] = ()
    """The source files of the figure's data. `save` refuses to overwrite them."""
    is_own_figure: bool = True
    """False if the plot was drawn on the caller's axes, with `ax=`."""

    def save(self, out: str | Path) -> tuple[Path, ...]:
        """Save the figure in the format that the file's suffix names.

        Args:
            out: A path that ends in `.pdf`, `.png` or `.svg`, or in `.csv` for the figure's data.
                A path without a suffix gives three files: PNG, SVG and CSV.

        Returns:
            The paths of the files.

        Raises:
            InvalidSpec: The suffix is unknown.
        """
        return self.write_files(list_figure_files(Path(out)))

    def write_files(self, paths: tuple[Path, ...]) -> tuple[Path, ...]:
        """Write each file in the format of its suffix, and return the paths.

        Args:
            paths: Paths with known suffixes.

        :meta private:
        """
        from matplotlib import rc_context

        refuse_overwriting_inputs(*paths, inputs=self.input_files)
        dpi = 144 if self.is_own_figure else None
        for path in paths:
            suffix = path.suffix.lower()
            if suffix == ".csv":
                write_csv(path, self.columns, self.rows)
                continue
            with replace_atomically(path) as file, rc_context(_SAVE_SETTINGS):
                self.figure.savefig(file, format=suffix[1:], dpi=dpi, metadata=_METADATA[suffix])
        return paths

    def __repr__(self) -> str:
        return "<Drawing; save('figure.pdf') writes it as PDF>"

    def _repr_png_(self) -> bytes | None:
        """Return the PNG that notebooks show. They show the caller's own figure anyway."""
        if not self.is_own_figure:
            return None
        image = BytesIO()
        self.figure.savefig(image, format="png", dpi=96, metadata={"Software": None})
        return image.getvalue()


def list_figure_files(out: Path) -> tuple[Path, ...]:
    """Return the files that `Drawing.save` writes; raise InvalidSpec for an unknown suffix."""
    if not out.suffix:
        return list_default_files(out)
    if out.suffix.lower() not in (*_METADATA, ".csv"):
        raise InvalidSpec(
            f"{out}: can't save a figure as '{out.suffix}'; end the name in .pdf, .png, .svg or "
            ".csv, or use a name without a dot to get PNG, SVG and CSV"
        )
    return (out,)


def list_default_files(stem: Path) -> tuple[Path, ...]:
    """Return the paths of a figure's PNG, SVG and CSV files. The stem may contain dots."""
    return tuple(Path(f"{stem}{suffix}") for suffix in (".png", ".svg", ".csv"))


def new_figure(title: str, *, height: float = 4.0, panels: int = 1) -> tuple[Figure, Axes]:
    """Create a figure with `panels` stacked subplots, and return it with the top subplot's axes."""
    from matplotlib.backends.backend_agg import FigureCanvasAgg
    from matplotlib.figure import Figure

    figure = Figure(figsize=(8.0, height), layout="constrained")
    FigureCanvasAgg(figure)
    figure.subplots(panels, sharex=True)
    for panel in figure.axes:
        panel.spines[["top", "right"]].set_visible(False)
    axes = figure.axes[0]
    axes.set_title(fill(title, TITLE_WIDTH), loc="left", fontsize=11)
    return figure, axes


def get_line_style(number: int) -> tuple[str, str]:
    """Return the colour and dash pattern of the n-th line."""
    return COLOURS[number % len(COLOURS)], DASHES[number % len(DASHES)]


Cell = str | int | float | bool | None
_FORMULA = re.compile(r"(?![-+]?\d+(\.\d+)?(e[-+]?\d+)?%?$)'*[-=+@\t\r]")
"""Matches a text that a spreadsheet would evaluate, also behind apostrophes, but no number."""


def write_csv(path: Path, columns: Sequence[str], rows: Iterable[Mapping[str, Cell]]) -> None:
    """Write rows to a CSV file. Missing cells are empty, and a formula gets an apostrophe."""
    text = StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(map(_escape_formula, columns))
    writer.writerows([_escape_formula(row.get(column)) for column in columns] for row in rows)
    write_file(path, text.getvalue())


def read_csv(path: Path) -> list[dict[str, str]]:
    """Return the rows of a file of `write_csv`, with all values as strings."""
    with TextIOWrapper(open_file(path), newline="", encoding="utf-8") as file:
        rows = [list(map(_unescape_formula, row)) for row in csv.reader(file) if row]
    return [dict(zip_longest(rows[0], row, fillvalue="")) for row in rows[1:]]


def _escape_formula(cell: Cell) -> Cell:
    return f"'{cell}" if isinstance(cell, str) and _FORMULA.match(cell) else cell


def _unescape_formula(text: str) -> str:
    return text[1:] if text.startswith("'") and _FORMULA.match(text, 1) else text
