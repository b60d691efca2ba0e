"""`simswarm.sweep` returns numpy columns, in which runs without a value stay visible."""

from __future__ import annotations

import subprocess
import sys
from math import inf

import numpy as np
import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv
from simswarm.report.plots.sample import Sample
from simswarm.swarm.base.errors import ScenarioError
from simswarm.sweeps.labels import name_settings
from simswarm.sweeps.table import Table

SCENARIO = """
simswarm: 1
name: election
until: 12s
cluster: {managers: 3, workers: 0}
events: [{id: crash, at: 1s, crash: leader}]
expect: [{leader_elected: {after: crash, within: 10s}}]
"""
TICK = "cluster.raft.election_tick"


def table_of(cells):
    """Return a table with the measure `up`, from the results of each value of `loss`."""
    results = {"never": {"up.waited": 60.0}, "partial": {"up.partial": True}}
    rows = [
        {"cell": cell, "loss": loss, "seed": seed, "verdict": "fail" if up in results else "pass"}
        | results.get(up, {"up": up})
        for cell, (loss, values) in enumerate(cells.items())
        for seed, up in enumerate(values, 1)
    ]
    return Table("made-up", ("loss",), ("up",), rows, None)


def test_an_interval_contains_a_negative_quantile():
    assert table_of({"1%": [-2.0, -1.0]}).interval("up") == (-inf, inf)


def test_pandas_gets_one_row_per_run():
    pandas = pytest.importorskip("pandas")
    table = table_of({"10%": [1.0, "never"], "5%": ["partial"]})
    frame = pandas.DataFrame(table)
    assert tuple(frame.columns) == table.columns
    assert frame["loss"].tolist() == [10, 10, 5]
    np.testing.assert_array_equal(frame["up"], [1, inf, np.nan])
    kinds = [frame[name].dtype.kind for name in ("seed", "up", "up.waited", "up.censored")]
    assert kinds == ["i", "f", "f", "b"]
    assert "up" in table


@pytest.mark.parametrize(
    ("path", "values", "column"),
    [
        ("cluster.network.loss", ["10%", "0.5%"], [10, 0.5]),
        ("events.crash.at", ["1m30s", "500ms"], [90, 0.5]),
        ("events.crash.at", ["10m", "2m"], [600, 120]),
        ("stack.services.web.deploy.resources.limits.memory", ["256m", "64m"], ["256m", "64m"]),
        ("stack.services.web.environment.HEAP", ["256m", "64m"], ["256m", "64m"]),
        ("expect.0.availability.min", ["2", "50%"], ["2", "50%"]),
    ],
)
def test_durations_and_percentages_of_a_grid_are_numbers(path, values, column):
    stack = {"services": {"web": {"image": "nginx"}}}
    events = [{"id": "crash", "at": "1s", "crash": "leader"}]
    scenario = simswarm.load_scenario({"simswarm": 1, "stack": stack, "events": events})
    rows = [{path: value, "verdict": "pass"} for value in values]
    table = Table("made-up", (path,), (), rows, scenario)
    assert table[path].tolist() == list(table.by(path)) == column
    assert f"{name_settings([path])[path]}={values[1]}: 1 pass" in repr(
        table[table[path] == column[1]]
    )


def test_censored_runs_are_infinite_and_count_in_quantiles():
    table = table_of({"1%": [1.0, 2.0, "never", "never"]})
    assert table["up"].tolist() == [1, 2, inf, inf]
    assert table["up.censored"].tolist() == [False, False, True, True]
    assert (table.quantile("up"), table.quantile("up", 0.6)) == (2, inf)
    assert table.pass_interval() == pytest.approx((0.15, 0.85), abs=0.001)
    assert "2 of 4 runs > 60 s" in repr(table)
    assert {len(table[name]) for name in table.columns} == {4}


def test_a_quantile_refuses_runs_without_a_value_until_they_are_left_out():
    table = table_of({"1%": [1.0, 2.0, 3.0, "partial"]})
    assert table["up.partial"].tolist() == [False, False, False, True]
    for statistic in (table.quantile, table.interval):
        with pytest.raises(ValueError, match="1 of 4 runs have no value of 'up'"):
            statistic("up")
    assert table[~np.isnan(table["up"])].quantile("up") == 2
    assert "partial: 1 run ended too early" in repr(table)


def test_the_interval_of_a_quantile_has_the_ranks_of_the_binomial_distribution():
    hundred = Sample(tuple(map(float, range(1, 101))))
    assert hundred.quantile_interval(0.5) == (40, 61)
    assert hundred.quantile_interval(0.9) == (84, 96)
    assert Sample(hundred.reached[:5]).quantile_interval(0.5) == (0, inf)
    assert Sample(hundred.reached[:6]).quantile_interval(0.5) == (1, 6)
    assert Sample(hundred.reached[:55], (70.0,) * 45).quantile_interval(0.5) == (40, inf)


def test_an_unknown_name_gets_the_nearest_one():
    table = table_of({"1%": [1.0]})
    with pytest.raises(KeyError, match="no column 'sed'; did you mean 'seed'"):
        table["sed"]
    with pytest.raises(ValueError, match="no measure 'down'; this sweep has up"):
        table.quantile("down")
    with pytest.raises(ValueError, match="the grid varies loss, not 'size'"):
        table.plot(by="size")
    with pytest.raises(ValueError, match="between 0 and 1"):
        table.quantile("up", 90)


def test_a_band_is_to_scale_and_counts_the_runs_that_it_cant_show():
    table = table_of({"10%": [5.0, "never", "never"], "0": [1.0, 2.0, 3.0], "1%": [4.0, "partial"]})
    drawing = table.plot(by="loss")
    (axes,) = drawing.figure.axes
    assert axes.get_xticks().tolist() == [0, 1, 10]
    assert [(row["p10"], row["p50"], row["p90"]) for row in drawing.rows] == [
        (1, 2, 3),
        (4, 4, 4),
        (5, None, None),
    ]
    notes = drawing.figure.legends[0].get_title().get_text().replace("\n", " ")
    assert "arrow: 2 runs > 60 s · cross: 1 run without a value" in notes
    assert axes.collections[0].get_paths()[0].vertices.max(axis=0).tolist() == [1, 4]


@pytest.mark.parametrize(
    ("arguments", "error", "words"),
    [
        ({"seeds": []}, ValueError, "expected a number of seeds"),
        ({"seeds": [1.5]}, ValueError, "expected a number of seeds"),
        ({"seeds": "b..a"}, ValueError, "expected a number of seeds"),
        ({"grid": {TICK: 3}}, ValueError, "needs a list of values"),
        ({"grid": {TICK: [3, 3]}}, ValueError, "has duplicate values"),
        ({"grid": {"env.DB_PASSWORD": ["a", "b"]}}, ScenarioError, "seems to be a secret"),
        ({"grid": {"cluster.manager": [3]}}, ScenarioError, "managers"),
        ({"grid": {"cluster.managers": [0]}}, ScenarioError, "^the argument 'grid': "),
    ],
)
def test_wrong_arguments_are_refused_before_the_first_run(arguments, error, words):
    with pytest.raises(error, match=words):
        simswarm.sweep(SCENARIO, **arguments)


@pytest.mark.slow
def test_a_script_needs_no_guard_and_leaves_no_files(tmp_path):
    call = f"simswarm.sweep({SCENARIO!r}, seeds=2, grid={{{TICK!r}: [3, 30]}}, jobs=2)"
    script = tmp_path / "script.py"
    script.write_text(
        f"import simswarm\nprint('once')\nprint({call}['leader_elected.censored'].tolist())\n"
    )
    done = subprocess.run([sys.executable, script], cwd=tmp_path, capture_output=True, text=True)
    assert (done.stdout, done.stderr) == ("once\n[False, False, True, True]\n", "")
    assert list(tmp_path.iterdir()) == [script]


@pytest.mark.slow
def test_the_command_plots_a_directory_as_python_plots_its_table(tmp_path):
    folder = tmp_path / "sweep"
    table = simswarm.sweep(SCENARIO, np.arange(1, 3), {TICK: np.array([3, 30])}, jobs=1, out=folder)
    assert table[TICK].tolist() == [3, 3, 30, 30]
    assert table["digest"][1] == simswarm.run(SCENARIO, 2, {TICK: 3}).digest
    table.plot(by=TICK).save(tmp_path / "python")
    assert run(["plot", str(folder), "--by", TICK]) == 0
    rows = read_csv(folder / "leader_elected-band.csv")
    assert rows == read_csv(tmp_path / "python.csv")
    assert [row["censored"] for row in rows] == ["0", "2"]
    assert run(["plot", str(folder), "--by", TICK, "--kind", "ecdf"]) == 0
    assert (folder / "leader_elected-ecdf.png").exists()
    assert run(["plot", str(folder), "--kind", "band"]) == 2
    assert run(["plot", str(folder), "--by", "nosuch"]) == 2
