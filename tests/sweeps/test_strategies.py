"""Sweeps that place tasks with a user's function."""

import json
import shlex
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run as cli
from simswarm.runner.results.bundle import Bundle
from simswarm.sweeps.sweep import plan
from tests.strategy_files import CODE, MISTAKES, SCENARIO, write_files

PATH = "cluster.strategy"
SWEEP = ["sweep", "s.yaml", "--seeds", "1..2", "-j", "1", "--format", "json"]


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_files()


def choose(index):
    return lambda task, nodes: nodes[index]


def random(task, nodes):
    return nodes[1]


@pytest.mark.slow
@pytest.mark.parametrize("jobs", [1, 2])
def test_each_cell_runs_its_own_function_even_if_names_are_equal(jobs):
    values = ["random", random, choose(0), choose(-1)]
    table = simswarm.sweep(SCENARIO, seeds=[3], grid={PATH: values}, jobs=jobs)
    assert table[PATH].tolist() == ["random", "random (2)", "<lambda> (3)", "<lambda> (4)"]
    digests = [simswarm.run(SCENARIO, 3, strategy=value).digest for value in values]
    assert table["digest"].tolist() == digests
    assert len(set(digests)) == 4


@pytest.mark.slow
def test_a_sweep_resumes_only_with_the_same_function():
    def sweep(seeds, index):
        return simswarm.sweep(SCENARIO, seeds, strategy=choose(index), jobs=1, out="out")

    sweep(1, 0)
    assert sweep(2, 0)["digest"][1] == simswarm.run(SCENARIO, 2, strategy=choose(0)).digest
    with pytest.raises(simswarm.FailedPrecondition, match="contains runs of another"):
        sweep(3, 1)


def test_a_function_that_the_scenario_holds_replaces_the_strategies_of_its_own_grid():
    text = SCENARIO + "sweep: {seeds: 1..2, grid: {cluster.strategy: [spread, binpack]}}"
    (cell,) = plan(simswarm.load_scenario(text, {PATH: random})).cells
    assert cell.strategy.load().choose(None, "abc") == "b"


@pytest.mark.parametrize("strategy", [random, "binpack"])
def test_a_strategy_that_the_grid_would_replace_is_refused(strategy):
    with pytest.raises(simswarm.ScenarioError, match="would replace the strategy"):
        simswarm.sweep(SCENARIO, 1, {PATH: ["spread", "random"]}, strategy=strategy)


def test_a_function_is_refused_as_the_value_of_another_path():
    with pytest.raises(ValueError, match=r"'cluster\.workers' has a function"):
        simswarm.sweep(SCENARIO, 1, {"cluster.workers": [1, random]})


@pytest.mark.slow
def test_the_printed_commands_and_the_bundles_repeat_the_failed_runs(capsys):
    write_files(SCENARIO + "expect: [{at_end: 'false'}]")
    command = [*SWEEP, "--grid", f"{PATH}=binpack,last", "--strategy", "mine.py:last"]
    assert cli(command) == 1
    result = json.loads(capsys.readouterr().out)
    assert [failure["again"] for failure in result["failures"]] == [
        "simswarm run s.yaml --set cluster.strategy=binpack --seed 1",
        "simswarm run s.yaml --strategy mine.py:last --seed 1",
    ]
    assert cli([*shlex.split(result["failures"][1]["again"])[1:], "--format", "json"]) == 1
    digest = json.loads(capsys.readouterr().out)["digest"]
    assert digest in Path(result["folder"], "runs.csv").read_text()
    bundle = Bundle(Path(result["folder"], "failures/cell1-seed1.swrun"))
    assert bundle.result["digest"] == digest
    assert "function: last" in bundle.lock
    write_files(SCENARIO + "expect: [{at_end: 'false'}]", CODE.replace("-1", "0"))
    cli(command)
    assert json.loads(capsys.readouterr().out)["folder"] != result["folder"]


@pytest.mark.slow
@pytest.mark.parametrize(("name", "texts"), MISTAKES)
def test_a_faulty_function_ends_the_sweep_with_the_users_line(name, texts, capsys):
    assert cli([*SWEEP, "--strategy", f"mine.py:{name}", "--out", "out"]) == 2
    error = json.loads(capsys.readouterr().out)["error"]
    assert [text for text in ("seed 1", *texts) if text not in error] == []
    assert "bug" not in Path("out/journal.ndjson").read_text()
