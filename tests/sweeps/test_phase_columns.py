"""A sweep has a column for each phase, and plots the phases as stacked bars."""

from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.report.phases import Phase
from simswarm.report.plots.figure import read_csv
from simswarm.report.plots.phases import STYLES

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
until: 60s
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: web, deploy: {replicas: 2}}}}
events: [{id: it, at: 5s, crash: w1}]
expect: [{converged: {after: it}}]
"""


def test_the_columns_add_up_and_the_figure_counts_the_runs_that_never_converged():
    grid = {"events.it.crash": ["w1", "m1"]}
    table = simswarm.sweep(SCENARIO, seeds=1, grid=grid, measure=["term", "converged"], jobs=1)
    totals = sum(table[column] for column in table.columns if ".phase." in column)
    assert totals.tolist() == pytest.approx([table["converged"][0], 50])
    assert table["converged.phase.no_quorum"].tolist() == [0, 50]
    assert "converged.phase.update_delay" not in table
    (axes,) = table.plot(kind="phases").figure.axes
    assert axes.texts[1].get_text() == "mean > 50 s"
    with pytest.raises(ValueError, match=r"'term' has no phases; .*: converged$"):
        table.plot("term", kind="phases")


def test_the_command_plots_the_phases_of_the_latest_sweep(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("it.yaml").write_text(SCENARIO)
    assert run(["sweep", "--seeds", "1..2", "-j", "1", "it.yaml"]) == 0
    assert run(["plot", "last", "--kind", "phases", "--out", "it.csv"]) == 0
    (row,) = read_csv(Path("it.csv"))
    assert float(row["restart_delay"]) == pytest.approx(5, abs=0.05)


def test_each_phase_has_its_own_colour():
    assert len({STYLES[phase][0] for phase in Phase}) == len(Phase)
