"""More seeds or values run only what is new, and give the tables of a sweep that ran at once."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree

import pytest

from simswarm.cli.app import run
from simswarm.files.problems import Place
from simswarm.parallel.user_function import pack_function
from simswarm.report.pipeline import CiOutcome, format_github_annotations, format_junit_xml
from simswarm.runner.results.bundle import Bundle
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.values import replace

pytestmark = pytest.mark.slow

SCENARIO = """simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {placement: {constraints: [node.role==worker]}}}}}
events: [{id: loss, at: 1s, crash: "running(web)"}]
expect: [{converged: {after: loss, within: 40s}}]
"""


@pytest.fixture
def sweep(tmp_path, monkeypatch, capsys):
    def sweep(out, seeds, workers, *options):
        Path("shop.yaml").write_text(
            SCENARIO + f"sweep: {{seeds: 1..{seeds}, grid: {{cluster.workers: {workers}}}}}"
        )
        code = run(["sweep", "shop.yaml", "--out", out, "-j1", *options])
        output = capsys.readouterr()
        return code, output.out, output.err

    monkeypatch.chdir(tmp_path)
    return sweep


def count_runs(folder):
    return len(Path(folder, "journal.ndjson").read_text().splitlines()) - 1


def test_an_extended_sweep_equals_one_that_ran_at_once(sweep):
    sweep("steps", 1, [1, 3])
    assert "1 finished run is kept" in sweep("steps", 2, [2, 1])[2]
    assert count_runs("steps") == 5  # The run with three workers is kept.
    _, output, errors = sweep("steps", 2, [3, 2, 1])
    assert "5 finished runs are kept" in errors
    assert output.splitlines()[-1] == "every run passes with cluster.workers=3 or 2"
    assert count_runs("steps") == 6
    sweep("once", 2, [3, 2, 1])
    for name in ("runs.csv", "summary.csv"):
        assert Path("steps", name).read_text() == Path("once", name).read_text()
    [failure] = Path("steps/failures").glob("*.swrun")
    assert failure.name == "cell2-seed1.swrun"
    assert Bundle(failure).load_scenario().cluster.workers == 1


@pytest.mark.parametrize(
    "options",
    [
        ("--set", "cluster.managers=3"),
        ("--strategy", "mine.py:first"),
        ("--grid", "cluster.managers=1"),
    ],
)
def test_runs_of_another_sweep_are_never_mixed_in(sweep, options):
    sweep("out", 1, [2])
    Path("mine.py").write_text("def first(task, nodes):\n    return nodes[0]\n")
    before = Path("out/journal.ndjson").read_text()
    assert "contains runs of another" in sweep("out", 1, [2, 3], *options)[2]
    assert Path("out/journal.ndjson").read_text() == before


def test_a_note_is_reported_once_with_its_cells(sweep):
    output = sweep("out", 1, [1], "--grid", "cluster.workers=1,2", "--grid", "events.loss.at=1s,2s")
    [note] = [note for note in " ".join(output[1].split()).split("note ") if "unsched" in note]
    assert "in 1 run of each cell with cluster.workers=1" in note


@pytest.mark.parametrize("command", ["run", "sweep"])
def test_a_junit_failure_has_its_cause_and_the_command_that_repeats_it(sweep, capsys, command):
    sweep("out", 1, [1])
    run([command, "shop.yaml", "--format", "junit"])
    message = ElementTree.fromstring(capsys.readouterr().out).find(".//failure").text
    assert "no suitable node" in message
    assert "\nhint: " in message
    again = message.splitlines()[-1].removeprefix("again: simswarm ")
    assert run([*again.split(), "--format", "json"]) == 1
    assert json.loads(capsys.readouterr().out)["seed"] == 1


def test_junit_numbers_repeated_names():
    report = ElementTree.fromstring(format_junit_xml("s", [CiOutcome("a", "failed")] * 2))
    assert [case.get("name") for case in report.iter("testcase")] == ["a", "a (2)"]


def test_annotations_name_files_relative_to_the_workspace(tmp_path, monkeypatch):
    (tmp_path / "deploy").mkdir()
    monkeypatch.chdir(tmp_path / "deploy")
    outcome = CiOutcome("a", "failed", place=Place("stack.yml", 3, 1))
    [annotation] = format_github_annotations([outcome], str(tmp_path))
    assert "file=deploy/stack.yml," in annotation


def test_a_function_is_not_loaded_by_another_python():
    packed = replace(pack_function(lambda run: 1, "the measure 'a'"), python="3.4")
    with pytest.raises(FailedPrecondition, match=r"the measure 'a' needs 3\.4"):
        packed.load()
