"""A sweep's figure shows each run, and phases appear in the order in which they happen."""

from itertools import product
from pathlib import Path

import pytest
from matplotlib import rc_context
from matplotlib.figure import Figure

import simswarm
from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv
from simswarm.sweeps.table import Table

STOP_FIRST = """
simswarm: 1
begin: converged
until: 40s
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {replicas: 1}}}}
events: [{id: it, at: 5s, update: {service: web, image: "web:2"}}]
expect: [{converged: {after: it}}]
"""


def build_table(*runs):
    """Return a table of runs with these phases. A run with `placement` never converged."""
    rows = []
    for phases in runs:
        column = "converged.waited" if "placement" in phases else "converged"
        row = {"cluster.workers": 2, "verdict": "pass", "notes": [], column: sum(phases.values())}
        rows.append(row | {f"converged.phase.{key}": time for key, time in phases.items()})
    return Table("it", ("cluster.workers",), ("converged",), rows, None)


MIXED = build_table({"placement": 20}, {"election": 10, "detection": 30}, {"election": 12})


def test_the_mean_of_phases_is_drawn_above_each_run():
    (axes,) = MIXED.plot(kind="phases").figure.axes
    outlines = [patch.get_data().values for patch in axes.patches if patch.get_gid() == "outline"]
    assert [list(ends) for ends in outlines] == [pytest.approx([24]), [12, 40, 20]]
    assert [text.get_text() for text in axes.texts] == ["mean > 24 s"]
    assert axes.get_yticklabels()[0].get_text() == "workers=2\n3 runs, 1 unfinished (▶)"
    assert [list(line.get_xdata()) for line in axes.lines] == [[20]]


def test_each_run_is_marked_at_the_x_of_its_median():
    figure = MIXED.plot(by="workers").figure
    marks = [mark for mark in figure.axes[0].collections if mark.get_gid() == "runs"]
    assert [mark.get_offsets().tolist() for mark in marks] == [[[2, 40], [2, 12]], [[2, 20]]]
    assert all(mark.get_offset_transform() == figure.axes[0].transData for mark in marks)
    notes = figure.legends[0].get_title().get_text()
    assert "3 runs per point" in notes
    assert "arrow: 1 run > 20 s" in notes


def test_a_sweep_orders_its_phases_as_most_runs_do():
    usual = {"registration": 3, "stop": 1}
    table = build_table({"stop": 1, "registration": 3}, usual, usual, {"election": 9, **usual})
    (legend,) = table.plot(kind="phases").figure.legends
    assert [text.get_text() for text in legend.get_texts()] == ["election", "registration", "stop"]


@pytest.mark.slow
def test_a_stop_first_update_lists_stop_before_start():
    done = simswarm.run(STOP_FIRST)
    (converged,) = done.expectations
    assert converged.periods[0][0] == "start"
    labels = [label.get_text() for label in done.plot("phases").figure.axes[0].get_yticklabels()]
    for names in (list(converged.phases), [label.split()[0] for label in labels]):
        assert names.index("stop") < names.index("start")


@pytest.mark.slow
def test_a_saved_sweep_keeps_the_order_and_prints_the_statistic_of_its_figure(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    Path("it.yaml").write_text(STOP_FIRST)
    run(["sweep", "it.yaml", "--seeds", "1..2", "-j", "1", "--grid", "cluster.workers=1,2"])
    capsys.readouterr()
    assert run(["plot", "last", "--kind", "phases", "--out", "it.csv"]) == 0
    text = capsys.readouterr().err
    assert "workers=1: 2 runs  mean " in text
    assert "p50" not in text
    phases = list(simswarm.run(STOP_FIRST).expectations[0].phases)
    assert [name for name in read_csv(Path("it.csv"))[0] if name in phases] == phases
    assert run(["plot", "last", "--by", "workers", "--out", "it.csv"]) == 0
    assert "workers=1: 2 runs  p10 " in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["constrained", None])
@pytest.mark.parametrize("font_size", [8, 10])
def test_four_bars_of_phases_fit_one_column_of_a_paper(layout, font_size):
    grid = ("cluster.managers", "cluster.raft.election_tick")
    phases = {"election": 10, "detection": 15, "restart_delay": 5, "pull": 3, "start": 1}
    rows = [
        dict(zip(grid, values, strict=True))
        | {"verdict": "pass", column: 34}
        | {f"converged.phase.{key}": time for key, time in phases.items()}
        for values in product((3, 5), (10, 20))
        for column in ("converged", "converged.waited")
    ]
    with rc_context({"font.size": font_size}):
        figure = Figure((3.3, 2.4), layout=layout)
        axes = figure.subplots()
        Table("it", grid, ("converged",), rows, None).plot(kind="phases", ax=axes)
        figure.draw_without_rendering()
    texts = [*axes.get_yticklabels(), *axes.texts, axes.yaxis.label, axes.get_legend()]
    boxes = [text.get_window_extent() for text in texts]
    for box in boxes:
        assert box.count_overlaps(boxes) == 1
        assert all(figure.bbox.contains(*corner) for corner in box.corners())
    assert axes.bbox.width > figure.bbox.width / 2
