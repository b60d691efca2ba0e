"""A sweep ends with its answer, and its figures compare cells without flattering any."""

from __future__ import annotations

import csv
from itertools import combinations, product
from math import inf

import pytest
from hypothesis import given
from hypothesis import strategies as st
from matplotlib.figure import Figure
from matplotlib.text import Text

from simswarm.report.plots.figure import read_csv, write_csv
from simswarm.report.plots.tradeoff import Point, find_pareto_front
from simswarm.sweeps.comparisons import describe_passing_values
from simswarm.sweeps.table import KINDS, Table


def build_table(grid, result, name="shop", seeds=(1, 2, 3)):
    """Return a table in which `result(*values, seed)` gives the columns of each run."""
    rows = [
        {"cell": cell, **dict(zip(grid, values, strict=True)), "seed": seed, "verdict": "pass"}
        | {"time": 1.0, "lost": 0.0}
        | result(*values, seed)
        for cell, values in enumerate(product(*grid.values()))
        for seed in seeds
    ]
    return Table(name, tuple(grid), ("time", "lost"), rows, None)


def get_caption(drawing):
    legend = (drawing.figure.legends or [drawing.figure.axes[0].get_legend()])[0]
    return legend.get_title().get_text()


GRID = {"workers": ["1", "2", "3"], "zone": ["a", "b"]}


@pytest.mark.parametrize(
    ("others", "answer"),
    [
        (["1a", "1b"], "every run passes with workers=2 or 3"),
        (["1a"], "every run passes with workers=2 or 3; also with zone=b"),
        (["1a", "2b", "3a"], "no single value is enough for every run to pass"),
        ([], None),
    ],
)
@pytest.mark.parametrize("verdict", ["fail", "undecided", "bug"])
def test_the_answer_names_the_values_with_which_every_run_passes(others, answer, verdict):
    table = build_table(
        GRID, lambda n, zone, seed: {"verdict": verdict} if n + zone in others and seed == 2 else {}
    )
    assert describe_passing_values(table._rows, table.grid) == answer


@pytest.mark.slow
def test_a_square_shows_the_worst_cell_of_the_other_settings():
    def result(workers, zone, size, seed):
        is_bad = (workers, zone, size) == ("2", "b", "big") and seed > 1
        return {"verdict": "fail", "time": None, "time.waited": 55.0} if is_bad else {"time": seed}

    table = build_table(GRID | {"size": ["small", "big"]}, result)
    passes = table.plot(kind="grid")
    assert [row["passed"] for row in passes.rows] == [3, 3, 3, 1, 3, 3]
    assert "the worst cell over all values of size" in get_caption(passes)
    medians = table.plot("time", kind="grid", by=["workers", "zone"])
    texts = [text.get_text() for text in medians.figure.axes[0].texts]
    assert texts == ["2", "2", "2", "> 55*", "2", "2"]


@given(st.lists(st.tuples(*[st.sampled_from([0, 1, 2, 3, inf])] * 2), max_size=12))
def test_the_front_has_exactly_the_known_points_that_no_other_beats(costs):
    points = [Point(str(n), cost, True, {}) for n, cost in enumerate(costs)]
    known = [cost for cost in costs if inf not in cost]
    unbeaten = [
        a for a in known if not any(b != a and b[0] <= a[0] and b[1] <= a[1] for b in known)
    ]
    assert [point.costs for point in find_pareto_front(points)] == sorted(unbeaten)


@pytest.mark.slow
def test_a_time_that_was_never_reached_or_measured_is_not_a_good_one():
    results = {
        "stuck": {"time": None, "time.waited": 0.5, "verdict": "fail"},
        "unmeasured": {"time": None},
        "quick": {"time": 2.0, "lost": 9.0, "verdict": "fail"},
        "careful": {"time": 8.0},
        "worse": {"time": 9.0, "lost": 1.0},
    }
    table = build_table({"kind": list(results)}, lambda kind, _: results[kind])
    drawing = table.plot(["time", "lost"], kind="tradeoff")
    assert [row["label"] for row in drawing.rows if row["unbeaten"]] == [
        "kind=quick",
        "kind=careful",
    ]
    marks = {line.get_marker(): list(line.get_xdata()) for line in drawing.figure.axes[0].lines}
    assert marks["X"] == [2]
    assert len(marks["^"]) == 2
    assert min(marks["^"]) > 9


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"kind": "tradeoff", "metric": "time"}, "needs two different metrics"),
        ({"kind": "tradeoff", "metric": ["time", "time"]}, "needs two different metrics"),
        ({"kind": "grid", "by": ["zone", "zone"]}, "needs two different settings"),
        ({"metric": ["time", "lost"]}, "only the kind tradeoff"),
        ({"by": ["zone", "workers"]}, "only the kind grid"),
    ],
)
def test_arguments_that_do_not_fit_the_kind_are_refused(arguments, error):
    with pytest.raises(ValueError, match=error):
        build_table(GRID, lambda *_: {}).plot(**arguments)


def build_large_table(size, prefix):
    def result(x, y, seed):
        x, y = int(x.removeprefix(prefix)), int(y.removeprefix(prefix))
        notes = [f"the update of service{x} was rolled back", "web ended with unschedulable tasks"]
        times = {"time": 1.0 + x + y / 20, "time.phase.start": 1.0 + x + y / 20}
        return times | {"lost": 1e3 / (1 + x + y), "notes": notes}

    values = [f"{prefix}{number}" for number in range(size)]
    return build_table({f"{prefix}x": values, f"{prefix}y": values}, result, name=prefix * 2 or "a")


def plot(table, kind, ax=None):
    metric = ["time", "lost"] if kind == "tradeoff" else "time"
    return table.plot(metric, kind=kind, by=table.grid[0] if kind == "band" else None, ax=ax)


def list_text_boxes(figure):
    figure.draw_without_rendering()
    (axes,) = figure.axes
    texts = [*axes.texts, axes.xaxis.label, axes.yaxis.label, axes._left_title]
    for axis in (axes.xaxis, axes.yaxis):
        low, high = axis.get_view_interval()
        ticks = zip(axis.get_ticklocs(), axis.get_ticklabels(), strict=True)
        texts += [label for place, label in ticks if low <= place <= high]
    texts += [text for legend in figure.legends for text in legend.findobj(Text)]
    return [(text.get_text(), text.get_window_extent()) for text in texts if text.get_text()]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["grid", "tradeoff"])
@pytest.mark.parametrize("size", [2, 12])
@pytest.mark.parametrize("prefix", ["", "registry.example/a-team/a-rather-long-name-of-an-image:"])
def test_no_text_overlaps_or_is_cut_off(kind, size, prefix):
    figure = plot(build_large_table(size, prefix), kind).figure
    boxes = list_text_boxes(figure)
    page = figure.bbox.padded(1)
    assert [
        t for t, box in boxes if not (page.contains(*box.min) and page.contains(*box.max))
    ] == []
    pairs = combinations(boxes, 2)
    assert [(a, b) for (a, one), (b, other) in pairs if one.padded(-0.5).overlaps(other)] == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("has_axes", [False, True])
def test_a_caption_is_short_and_names_stay_text(kind, has_axes):
    ax = Figure(layout="constrained").subplots() if has_axes else None
    drawing = plot(build_large_table(3, "$5 %^ $"), kind, ax)
    drawing.figure.draw_without_rendering()  # As mathematics, the names would be invalid.
    assert len(get_caption(drawing).splitlines()) <= 3
    assert "unschedulable" not in get_caption(drawing)


@pytest.mark.slow
def test_the_callers_own_mathematics_stays():
    ax = Figure().subplots()
    ax.plot([1], [1], label=r"$\alpha$")
    title = ax.set_title(r"$\beta$")
    plot(build_large_table(2, "$"), "tradeoff", ax)
    assert title.get_parse_math()
    assert ax.get_legend().get_texts()[0].get_text() == r"$\alpha$"


def test_no_csv_cell_is_a_formula_and_all_are_read_back(tmp_path):
    formulas = ["=1+1", "+a", "-2+3", "@SUM(1)", "\t=1", "'=1"]
    others = ["-1.5", "-3%", "1e-09", "it's", "'quoted'", "zone=a"]
    path = tmp_path / "runs.csv"
    write_csv(path, ["=name"], [{"=name": text} for text in (*formulas, *others, -2)])
    written = [cell for (cell,) in csv.reader(path.read_text().splitlines())]
    assert written == [*(f"'{text}" for text in ("=name", *formulas)), *others, "-2"]
    assert [row["=name"] for row in read_csv(path)] == [*formulas, *others, "-2"]
