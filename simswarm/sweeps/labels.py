"""Gives the settings of a sweep's grid short names, and the curves of its figures their styles."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from math import prod

from simswarm.report.plots.figure import COLOURS, DASHES, LineStyles
from simswarm.runner.results.journal import Row
from simswarm.swarm.base.words import join_names

MAX_CELLS_NAMED = 8
MIN_NAME_LENGTH = 4
"""A shorter key, such as `at`, `for` or an index, means nothing without the key before it."""


def shorten_path(path: str, paths: Sequence[str], width: int = 0) -> str:
    """Drop the first keys of a grid path that exceeds `width`, while the rest is unambiguous."""
    others = [f".{other}" for other in paths if other != path]
    while len(path) > width:
        rest = path.partition(".")[2]
        if len(rest) < MIN_NAME_LENGTH or any(other.endswith(f".{rest}") for other in others):
            break
        path = rest
    return path


def name_settings(grid: Sequence[str]) -> dict[str, str]:
    """Return a distinct name for each path: `loss`, or `web.replicas` beside `db.replicas`."""
    endings = {path: shorten_path(path, grid) for path in grid}
    names = {}
    for path, ending in endings.items():
        keys = ending.split(".")
        names[path] = f"{keys[0]}.{keys[-1]}" if len(keys) > 2 else ending
    return names if len(set(names.values())) == len(grid) else endings


def list_values(rows: Iterable[Row], path: str) -> list[str]:
    """Return the distinct values of a setting, in the order of the rows."""
    return list(dict.fromkeys(str(row[path]) for row in rows))


def describe_cells(cells: Sequence[Row], all_cells: Sequence[Row], names: Mapping[str, str]) -> str:
    """Return the words for some cells, such as `with workers=0 or 1`, or `of every cell`.

    Args:
        cells: A run of each of these cells, with its grid values.
        all_cells: A run of each cell of the sweep.
        names: The name of each grid path.
    """
    if len(cells) == len(all_cells):
        return "of every cell"
    values = {path: list_values(cells, path) for path in names}
    if len(cells) > 1 and len(cells) == prod(map(len, values.values())):
        limited = (path for path in names if values[path] != list_values(all_cells, path))
        settings = (f"{names[path]}={join_names(values[path], 'or')}" for path in limited)
        return f"of each cell with {' and '.join(settings)}"
    labels = [", ".join(f"{names[path]}={cell[path]}" for path in names) for cell in cells]
    if len(labels) > MAX_CELLS_NAMED + 1:
        labels[MAX_CELLS_NAMED:] = [f"{len(labels) - MAX_CELLS_NAMED:,} more cells"]
    return f"with {' and with '.join(labels)}"


def choose_line_styles(groups: Mapping[str, Sequence[Row]], paths: Sequence[str]) -> LineStyles:
    """Let the colour show the first of two settings, and the dashes the second.

    The settings swap if only then each curve has its own style. The result is empty unless exactly
    two of the paths vary, with few enough values.
    """
    values = {path: list_values((rows[0] for rows in groups.values()), path) for path in paths}
    varied = [path for path in paths if len(values[path]) > 1]
    if len(varied) != 2:
        return {}
    for first, second in (varied, varied[::-1]):
        if len(values[first]) <= len(COLOURS) and len(values[second]) <= len(DASHES):
            return {
                label: (
                    values[first].index(str(rows[0][first])),
                    values[second].index(str(rows[0][second])),
                )
                for label, rows in groups.items()
            }
    return {}
