"""The phases of one run are drawn on its time axis."""

from pathlib import Path

import pytest
from matplotlib.figure import Figure

import simswarm
from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
begin: converged
until: 40s
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: web, deploy: {replicas: 2}}}}
events: [{id: it, at: 5s, crash: w1}]
expect: [{name: one, converged: {after: it}}]
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def list_labels(axes):
    return [label.get_text() for label in axes.get_yticklabels()]


def test_the_command_writes_each_period():
    done = simswarm.run(SCENARIO)
    done.save("it.swrun")
    assert run(["plot", "it.swrun", "--kind", "phases", "--out", "it.csv"]) == 0
    rows = [
        [row["phase"], float(row["start"]), float(row["end"])] for row in read_csv(Path("it.csv"))
    ]
    assert rows == done.result["expectations"][0]["periods"]


def test_a_phase_has_a_row_with_its_total_and_begins_at_the_mark_of_its_fault():
    done = simswarm.run(SCENARIO)
    axes = Figure().subplots()
    done.plot("phases", ax=axes)
    seconds = done.expectations[0].phases["detection"]
    assert list_labels(axes)[:2] == [f"detection {seconds:.1f} s", "restart delay 5.0 s"]
    marks, detection, *_ = axes.collections
    assert marks.get_segments()[0][0][0] == detection.get_paths()[0].get_extents().x0 == 5
    assert "(1) 5.0 s: it: " in axes.get_legend().get_title().get_text()


def test_overlapping_expectations_each_show_the_seconds_of_their_report():
    both = SCENARIO.replace("expect: [", "expect: [{name: late, converged: {after: it + 10s}}, ")
    done = simswarm.run(both)
    labels = list_labels(done.plot("phases").figure.axes[0])
    for result in done.expectations:
        assert f"{result.name}: detection {result.phases['detection']:.1f} s" in labels


def test_a_run_has_no_metric_to_choose(capsys):
    simswarm.run(SCENARIO).save("it.swrun")
    assert run(["plot", "it.swrun", "--kind", "phases", "--metric", "one"]) == 2
    assert "--metric requires a sweep" in capsys.readouterr().err


def test_a_wait_that_never_ended_is_labelled():
    done = simswarm.run(SCENARIO, set={"events.it.crash": "m1"})
    assert list_labels(done.plot("phases").figure.axes[0])[-1].endswith("(unfinished)")


def test_a_bundle_without_periods_has_a_page_and_the_plot_says_what_to_do(capsys):
    done = simswarm.run(SCENARIO)
    for entry in done.result["expectations"]:
        del entry["periods"]
    done.save("old.swrun")
    assert run(["view", "old.swrun", "--out", "old.html"]) == 0
    assert run(["plot", "old.swrun", "--kind", "phases"]) == 2
    assert "run its scenario again" in " ".join(capsys.readouterr().err.split())
