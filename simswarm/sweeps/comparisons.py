"""Compares the cells of a sweep: which values always pass, and the figures `grid` and `tradeoff`.

Invariant: a median that is unknown, or that would leave out runs without a value, is worse than
every known one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from math import inf, isfinite
from typing import TYPE_CHECKING

from simswarm.report.plots.figure import Cell, Drawing
from simswarm.report.plots.grid import Square, plot_grid
from simswarm.report.plots.sample import format_number
from simswarm.report.plots.tradeoff import Point, plot_tradeoff
from simswarm.runner.results.journal import Row
from simswarm.swarm.base.words import join_names, plural
from simswarm.sweeps.axes import Axis
from simswarm.sweeps.labels import list_values, name_settings
from simswarm.sweeps.sweep import sample

if TYPE_CHECKING:
    from matplotlib.axes import Axes

WORST_KNOWN = 0.6
"""The darkness of the worst median, which must differ from that of an unknown one."""
Cells = Mapping[str, Sequence[Row]]
"""Maps the label of each cell to its runs."""


def describe_passing_values(rows: Sequence[Row], paths: Sequence[str]) -> str | None:
    """Return the answer of a sweep, or None unless some of its cells' runs passed and some not."""
    others = [row for row in rows if row["verdict"] != "pass"]
    varied = [path for path in paths if len(list_values(rows, path)) > 1]
    if not varied or len(others) in (0, len(rows)):
        return None
    answers, gaps = [], []
    for path in varied:
        unsafe = set(list_values(others, path))
        passing = [value for value in list_values(rows, path) if value not in unsafe]
        # A sweep that was extended may have spared a value the runs in which the others fail.
        counts = Counter(str(row[path]) for row in rows)
        needed = len({(row["seed"], *(row[key] for key in varied if key != path)) for row in rows})
        if safe := [value for value in passing if counts[value] >= needed]:
            answers.append(f"{path}={join_names(safe, 'or')}")
        if untested := [value for value in passing if value not in safe]:
            gaps.append(f"{path}={join_names(untested, 'or')}")
    parts = [f"every run passes with {'; also with '.join(answers)}"] if answers else []
    if gaps:
        parts.append(
            f"no failure, but not every seed and setting was run, with {'; also with '.join(gaps)}"
        )
    return "; ".join(parts) or "no single value is enough for every run to pass"


def describe_undecided_runs(rows: Sequence[Row]) -> list[str]:
    """Return the note by which a figure counts its undecided runs, if it has any."""
    undecided = sum(row.get("verdict") == "undecided" for row in rows)
    return [f"{undecided} of {plural(len(rows), 'run')} undecided"] if undecided else []


def draw_grid(
    name: str,
    cells: Cells,
    grid: Sequence[str],
    paths: Sequence[str],
    measure: tuple[str, Axis] | None,
    ax: Axes | None,
) -> Drawing:
    """Draw the passes, or the medians of a measure, for each pair of values of two paths.

    Args:
        name: The name of the scenario.
        cells: The runs.
        grid: All paths of the sweep.
        paths: The paths on the horizontal and the vertical axis.
        measure: The name and the axis of the measure, or None for the passes.
        ax: The axes to draw on, instead of a new figure.
    """
    x, y = paths
    groups: dict[tuple[str, str], list[Sequence[Row]]] = {}
    for rows in cells.values():
        groups.setdefault((str(rows[0][x]), str(rows[0][y])), []).append(rows)
    if measure is None:
        squares = {pair: _count_worst_passes(group) for pair, group in groups.items()}
        key = {"every run passed": 0.0, "no run passed": 1.0}
        notes = ["each square: the runs that passed, of all runs"]
    else:
        squares, key = _compare_medians(groups, *measure)
        notes = [f"each square: the median of {measure[1].title}"]
        if any("*" in square.text for square in squares.values()):
            notes.append("*: a run didn't pass")
        if any("?" in square.text for square in squares.values()):
            notes.append("?: a run has no value")
    notes += describe_undecided_runs([row for rows in cells.values() for row in rows])
    names = name_settings(grid)
    first_runs = [rows[0] for rows in cells.values()]
    others = [
        names[path] for path in grid if path not in paths and len(list_values(first_runs, path)) > 1
    ]
    if others:
        notes.insert(1, f"the worst cell over all values of {', '.join(others)}")
    labelled = {
        pair: square._replace(data={x: pair[0], y: pair[1], **square.data})
        for pair, square in squares.items()
    }
    title = f"{name}: {measure[0] if measure else 'passes'}"
    return plot_grid(title, (names[x], names[y]), labelled, key, notes=notes, ax=ax)


def _count_passes(rows: Sequence[Row]) -> int:
    return sum(row["verdict"] == "pass" for row in rows)


def _count_worst_passes(cells: Sequence[Sequence[Row]]) -> Square:
    rows = min(cells, key=lambda rows: _count_passes(rows) / len(rows))
    passed = _count_passes(rows)
    # One failure among many runs must stand out from none.
    darkness = 0 if passed == len(rows) else 1 - 0.7 * passed / len(rows)
    return Square(f"{passed}/{len(rows)}", darkness, {"runs": len(rows), "passed": passed})


def _compute_cost(rows: Sequence[Row], measure: str, axis: Axis) -> float:
    """Return a cell's median, with a sign that makes less better; infinity if it isn't known."""
    values = sample(rows, measure)
    median = values.quantile(0.5)
    return inf if median is None or values.size < len(rows) else axis.sign * median


def _compare_medians(
    groups: Mapping[tuple[str, str], Sequence[Sequence[Row]]], measure: str, axis: Axis
) -> tuple[dict[tuple[str, str], Square], dict[str, float]]:
    """Return the square of each group's worst cell, and the entries of the legend."""
    worst = {
        pair: max(cells, key=lambda rows: _compute_cost(rows, measure, axis))
        for pair, cells in groups.items()
    }
    costs = {pair: _compute_cost(rows, measure, axis) for pair, rows in worst.items()}
    known = list(filter(isfinite, costs.values())) or [0.0]
    low, high = min(known), max(known)
    squares = {}
    for pair, rows in worst.items():
        values = sample(rows, measure)
        text = values.format_brief_quantile(0.5)
        text += "?" * (values.size < len(rows))
        text += "*" * any(_count_passes(cell) < len(cell) for cell in groups[pair])
        counts = {"runs": len(rows), "passed": _count_passes(rows), "measured": values.size}
        darkness = min(1, WORST_KNOWN * (costs[pair] - low) / (high - low or 1))
        squares[pair] = Square(text, darkness, {**counts, **values.quantile_columns([50])})
    best, last = (format_number(axis.sign * cost) + axis.spaced_symbol for cost in (low, high))
    key = {f"best: {best}": 0.0, f"worst: {last}": WORST_KNOWN} if min(costs.values()) < inf else {}
    return squares, key | ({"never reached, or no value": 1.0} if inf in costs.values() else {})


def draw_tradeoff(
    name: str, cells: Cells, measures: Mapping[str, Axis], notes: Sequence[str], ax: Axes | None
) -> Drawing:
    """Draw the medians of two measures against each other, with a point for each cell."""
    points = []
    for label, rows in cells.items():
        data: dict[str, Cell] = {"label": label, "runs": len(rows), "passed": _count_passes(rows)}
        for measure in measures:
            medians = sample(rows, measure).quantile_columns([50])
            data |= {f"{measure}.{column}": value for column, value in medians.items()}
        x, y = (_compute_cost(rows, measure, axis) for measure, axis in measures.items())
        points.append(Point(label, (x, y), data["passed"] == len(rows), data))
    titles = [axis.title for axis in measures.values()]
    if titles[0] == titles[1]:
        titles = [f"{measure}: {axis.title}" for measure, axis in measures.items()]
    signs = [axis.sign for axis in measures.values()]
    key = "each point: the medians of one cell · numbered: no other cell beats it in both"
    title = f"{name}: {' and '.join(measures)}"
    labels = list(zip(titles, signs, strict=True))
    return plot_tradeoff(title, labels, points, notes=[key, *notes], ax=ax)
