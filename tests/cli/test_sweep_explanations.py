"""`sweep` and `plot` explain unused settings and failures, and accept the paths that users try."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.sweep import plan
from simswarm.sweeps.table import Table

REPLICAS = "services.api.deploy.replicas"
PARALLELISM = "stack.services.api.deploy.update_config.parallelism"
SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: ./stack.yml
events: [{id: roll, at: 1s, deploy: ./next.yml}]
expect:
  - {converged: {after: roll, within: 1m}}
  - {name: quick, converged: {after: roll, within: 1s}}
"""


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    for name, tag in (("stack.yml", 1), ("next.yml", 2)):
        (tmp_path / name).write_text(f'version: "3.9"\nservices: {{api: {{image: "api:{tag}"}}}}')
    (tmp_path / "s.yaml").write_text(SCENARIO)
    return tmp_path / "s.yaml"


def build_table(grid, cells):
    rows = [
        {**dict(zip(grid, values, strict=True)), "seed": 1, "verdict": "pass", "up": time}
        for *values, time in cells
    ]
    return Table("made-up", grid, ("up",), rows, None)


def test_a_sweep_warns_of_a_deploy_that_replaces_a_varied_setting(file):
    scenario, grid = load_scenario(file), {f"stack.{REPLICAS}": [1, 2]}
    (note,) = plan(scenario, [1], grid).notes
    assert f"vary events.roll.deploy.stack.{REPLICAS}" in note
    assert not plan(scenario, [1], grid | {f"events.roll.deploy.{REPLICAS}": [3]}).notes
    named = load_scenario(
        file, {"stack": {"shop": "./stack.yml"}, "events.roll.deploy": {"shop": "./next.yml"}}
    )
    assert plan(named, [1], {f"stack.shop.{REPLICAS}": [1, 2]}).notes
    other_stack = load_scenario(file, {"events.roll.deploy": {"shop": "./next.yml"}})
    assert not plan(other_stack, [1], grid).notes


@pytest.mark.parametrize("deploy", ["./next.yml", {"shop": "./next.yml"}, {"stack": "./next.yml"}])
def test_a_path_into_a_deploy_may_omit_stack(file, deploy):
    settings = {"events.roll.deploy": deploy, f"events.roll.deploy.{REPLICAS}": 3}
    assert load_scenario(file, settings).events[0].action.stack.services[0].mode.replicas == 3


@pytest.mark.slow
def test_sweep_and_plot_name_unused_images_and_failed_expectations(file, capsys):
    out = file.parent / "out"
    grid = ["--grid=images.api:2.listen=2s,20s", "--grid=images.apy:2.pull=1s"]
    run(["sweep", str(file), "--seeds=1..1", "-j1", f"--out={out}", *grid])
    swept = "".join(capsys.readouterr())
    assert re.search(r"quick\n.* no: ", swept)
    assert [row["not_passed"] for row in read_csv(out / "runs.csv")] == ["quick", "quick"]
    run(["plot", str(out), "--by=listen"])
    for text in (swept, capsys.readouterr().err):
        assert "no service runs the image" in text


def test_a_range_in_a_grid_gets_a_hint(file, capsys):
    run(["sweep", str(file), f"--grid=stack.{REPLICAS}=2..4"])
    assert "2,3,4" in capsys.readouterr().err


def test_a_suffix_selects_a_grid_path_only_if_it_is_unique():
    table = build_table(("web.replicas", "db.replicas", "db.cpus"), [(1, 1, 1, 5.0)])
    assert table.resolve_path("cpus") == "db.cpus"
    assert table.resolve_path("replicas") is table.resolve_path("pus") is None


@pytest.mark.slow
@pytest.mark.parametrize("by", [None, "last"])
def test_long_legend_labels_stay_inside_the_figure(by):
    grid = (PARALLELISM, f"{PARALLELISM}2", f"{PARALLELISM}3", "last")
    figure = build_table(grid, [(1, 1, 1, 1, 5.0), (1, 1, 1, 2, 9.0)]).plot(by=by).figure
    figure.canvas.draw()
    assert figure.legends[0].get_window_extent().x1 <= figure.bbox.x1


@pytest.mark.slow
@pytest.mark.parametrize(("path", "style"), [(PARALLELISM, "None"), ("cluster.workers", "-")])
def test_no_line_joins_a_zero_that_means_unlimited(path, style):
    figure = build_table((path,), [(0, 5.0), (1, 20.0), (2, 10.0)]).plot(by=path).figure
    assert figure.axes[0].lines[0].get_linestyle() == style


def test_a_semicolon_does_not_split_the_name_of_a_failed_expectation(tmp_path, capsys):
    file = tmp_path / "scenario.yaml"
    file.write_text(
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"
        "expect: [{name: 'one; two', always: 'false'}]\n"
    )
    run(["sweep", str(file), "--seeds=1..1", "-j1", f"--out={tmp_path / 'out'}"])
    assert "pass    one; two\n0 of 1  no\n" in "".join(capsys.readouterr())
