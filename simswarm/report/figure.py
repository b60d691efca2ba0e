"""The style of figures; saves them as PNG and SVG, with their data as CSV.

The colours are those of Okabe and Ito, which are distinct with any colour vision; lines also differ
in dashes. Matplotlib's date stamps and random ids are off, so that the same data gives the same
file.
"""

from __future__ import annotations

import csv
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from io import BytesIO, StringIO, TextIOWrapper
from pathlib import Path
from typing import TYPE_CHECKING

from simswarm.files.userfiles import open_file, refuse_inputs, replacing, write_file

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

COLOURS = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000")
DASHES = ("-", "--", "-.", ":")
FAULT = "#D55E00"


@dataclass(frozen=True, repr=False)
class Drawing:
    """A figure and its data."""

    figure: Figure
    columns: Sequence[str]
    rows: Iterable[Mapping[str, Cell]]
    input_files: Sequence[Path] = ()
    """The files that the figure was made from, which `save` refuses to overwrite."""

    def save(self, out: str | Path) -> tuple[Path, Path, Path]:
        """Save the figure as .png, .svg and .csv, and return the three paths."""
        # Only these suffixes are replaced: `shop.v1` and `shop.v2` are different figures.
        out = Path(out)
        stem = out.with_suffix("") if out.suffix in (".png", ".svg", ".csv") else out
        paths = (Path(f"{stem}.png"), Path(f"{stem}.svg"), Path(f"{stem}.csv"))
        refuse_inputs(*paths, inputs=self.input_files)
        with replacing(paths[0]) as file:
            self.figure.savefig(file, format="png", dpi=144, metadata={"Software": None})
        with replacing(paths[1]) as file:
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
    """Return an empty figure of 8 × `height` inches and the first of its stacked panels."""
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


def line_style(number: int) -> tuple[str, str]:
    """Return the colour and dash pattern of the n-th line."""
    return COLOURS[number % len(COLOURS)], DASHES[number % len(DASHES)]


Cell = str | int | float | bool | None


def write_csv(path: Path, columns: Sequence[str], rows: Iterable[Mapping[str, Cell]]) -> None:
    """Write rows with these columns; an absent or None cell is empty."""
    text = StringIO()
    writer = csv.DictWriter(text, columns, extrasaction="ignore", lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    write_file(path, text.getvalue())


def read_csv(path: Path) -> list[dict[str, str]]:
    """Return the rows as text; an empty cell is an empty string."""
    with TextIOWrapper(open_file(path), newline="", encoding="utf-8") as file:
        return list(csv.DictReader(file))
