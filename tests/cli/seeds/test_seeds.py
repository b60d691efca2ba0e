"""A number of seeds is a count in every command and function, and is refused in a file."""

from __future__ import annotations

import pytest

import simswarm
from simswarm import lab
from simswarm.cli.app import run
from simswarm.files.problems import ScenarioErrors
from simswarm.report.plots.figure import read_csv

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1"}}}
expect: [{converged: {within: 30s}}]
"""


@pytest.fixture(autouse=True)
def scenario_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "web.yaml").write_text(SCENARIO)


@pytest.mark.slow
@pytest.mark.parametrize(("text", "seeds"), [("3", [1, 2, 3]), ("7..7", [7])])
def test_a_sweep_reads_a_number_as_a_count(text, seeds, tmp_path):
    assert run(["sweep", "web.yaml", "--seeds", text, "-j", "1", "--out", "out"]) == 0
    assert [int(row["seed"]) for row in read_csv(next(tmp_path.rglob("runs.csv")))] == seeds
    assert list(simswarm.sweep(SCENARIO, seeds=text, jobs=1)["seed"]) == seeds


@pytest.mark.slow
def test_the_lab_reads_a_string_as_a_count():
    node = lab.adapt_raft(lab.VERSIONS["ada-corrected"])
    assert lab.hunt(node, seeds="2", members=1, profile="no-faults").runs == 2


@pytest.mark.parametrize("command", ["sweep", "hunt", "validate"])
@pytest.mark.parametrize(
    ("text", "message"),
    [("0", "at least one seed"), ("5..1", "at least one seed"), ("many", "N or A..B")],
)
def test_all_commands_refuse_the_same_seeds(command, text, message, capsys):
    assert run([command, "web.yaml", "--seeds", text]) == 2
    assert f"--seeds {text}: expected {message}" in capsys.readouterr().err


@pytest.mark.parametrize("number", ["10", "'10'"])
def test_a_bare_number_in_a_file_is_refused_with_both_forms(number):
    with pytest.raises(ScenarioErrors) as raised:
        simswarm.load_scenario(f"{SCENARIO}sweep: {{seeds: {number}}}\n")
    (problem,) = raised.value.problems
    assert (problem.line, problem.column) == (5, 16)
    assert problem.hint == "write 1..10 for a count, or 10..10 for only that seed"
