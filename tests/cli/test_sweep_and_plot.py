"""From `sweep --grid` to the next commands: repeating a run, and `plot last`."""

from __future__ import annotations

import json
import os
import shlex
import shutil
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.cli.bundles import open_bundle
from simswarm.cli.exits import InvalidUsage
from simswarm.cli.grid import read_grid
from simswarm.cli.latest import LAST_SWEEP, find_latest, remember_sweep
from simswarm.report.plots.figure import read_csv
from tests.sweeps.scenarios import SLOW_PULL


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("slow.yaml").write_text(SLOW_PULL)


def test_grid_values_may_contain_commas():
    options = ["cluster.zones=[a,b], [a]", "title='x,y',z"]
    assert read_grid(options) == {
        "cluster.zones": ["[a,b]", "[a]"],
        "title": ["'x,y'", "z"],
    }


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("cluster.managers", "expected PATH=A,B,C"),
        ("cluster.managers=3,", "a value is empty"),
        ("cluster.managers=3,3", "given twice"),
        ("cluster.managers=[3", "not valid YAML"),
        ("cluster.managers=3,many", "many"),
        ("cluster.manager=3,5", "did you mean 'managers'"),
        ("cluster.managers=3 --grid cluster.managers=5", "set twice"),
        ("seed=1,2", "--seeds"),
        ("env.DB_PASSWORD=hunter2,b", "secret"),
    ],
)
def test_a_wrong_grid_is_refused_before_the_first_run(options, message, capsys):
    assert run(["sweep", "slow.yaml", "--grid", *options.split()]) == 2
    error = capsys.readouterr().err
    assert "--grid" in error
    assert message in error
    assert "hunter2" not in error


@pytest.mark.slow
def test_the_printed_command_repeats_a_row_and_plot_takes_the_latest_result(capsys):
    sweep = shlex.split("sweep slow.yaml --seeds 1..1 -j1 --grid images.web.pull=1s,80s --out out")
    assert run([*sweep, "--format", "json"]) == 1
    (failure,) = json.loads(capsys.readouterr().out)["failures"]
    assert run([*shlex.split(failure["again"])[1:], "--format", "json"]) == 1
    result, row = json.loads(capsys.readouterr().out), read_csv(Path("out/runs.csv"))[1]
    assert result["digest"] == row["digest"]
    assert result["expectations"][0]["measured"] == pytest.approx(float(row["converged"]))
    assert run(["replay", "out/failures/cell1-seed1.swrun", "--verify"]) in (0, 1)
    assert find_latest(sweeps=True, runs=True) == Path(result["bundle"])
    assert find_latest(sweeps=True, runs=False) == Path("out")
    assert run(sweep) == 1
    assert run(["plot", "last"]) == 0
    assert Path("out/converged-ecdf.png").exists()


def test_last_is_a_run_that_was_saved_elsewhere():
    assert run(["run", "slow.yaml", "--until", "20s"]) == 1
    assert run(["run", "slow.yaml", "--until", "20s", "--out", "elsewhere"]) == 1
    (bundle,) = Path("elsewhere").iterdir()
    assert find_latest(sweeps=True, runs=True) == open_bundle("last").path == bundle


@pytest.mark.parametrize(
    ("option", "warning"),
    [("--grid=cluster.workers=0", "until is not varied"), ("--set=until=2s", "overrides until")],
)
@pytest.mark.slow
def test_a_conflict_with_the_scenarios_grid_is_reported(option, warning, capsys):
    Path("slow.yaml").write_text(SLOW_PULL + "sweep: {seeds: 1..1, grid: {until: [1s]}}")
    run(["sweep", "slow.yaml", "-j1", option])
    assert warning in capsys.readouterr().err


def test_the_record_of_a_copied_project_is_ignored():
    Path("out").mkdir()
    remember_sweep(Path("out"))
    shutil.copytree(LAST_SWEEP.parent, "copy" / LAST_SWEEP.parent)
    os.chdir("copy")
    Path("out").mkdir()
    with pytest.raises(InvalidUsage, match="found no sweep or run"):
        find_latest(sweeps=True, runs=True)


def test_a_huge_grid_is_refused_before_its_cells_are_loaded(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    values = ",".join(map(str, range(1, 102)))
    grid = [f"--grid=cluster.{key}={values}" for key in ("managers", "workers", "task_history")]
    assert run(["sweep", "leader-crash", *grid]) == 2
    assert "at most 10,000 cells" in capsys.readouterr().err
