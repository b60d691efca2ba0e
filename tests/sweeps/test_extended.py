"""More seeds or values run only what is new, and give the tables of a sweep that ran at once."""

from __future__ import annotations

import csv
import json
import re
from contextlib import suppress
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
from tests.searches import sample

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
    assert "2 finished runs are kept" in sweep("steps", 2, [2, 1])[2]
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


def extend(seeds, workers):
    run(["sweep", "shop.yaml", "-j1", "--out", "steps", "--seeds", seeds, "--grid", workers])


def list_saved_failures():
    """Return the seed and the workers of each bundle, and check that its name has its cell."""
    with Path("steps/runs.csv").open() as file:
        workers = {row["cell"]: int(row["cluster.workers"]) for row in csv.DictReader(file)}
    found = set()
    for path in Path("steps/failures").iterdir():
        cell, seed = re.findall(r"\d+", path.stem)
        assert Bundle(path).load_scenario().cluster.workers == workers[cell]
        found.add((int(seed), workers[cell]))
    return found


STEPS = [("1..2", "0,2"), ("3..3", "1,2"), ("1..3", "10"), ("3..3", "0"), ("1..2", "1")]


@pytest.mark.parametrize("order", sample([(2, 1, 4, 0, 3), (0, 1, 2, 3, 4), (4, 3, 2, 1, 0)]))
def test_only_further_seeds_and_values_need_to_be_named_in_any_order(sweep, order):
    sweep("once", 3, [0, 1, 2, 10])
    saved = set()
    for seeds, workers in (STEPS[step] for step in order):
        extend(seeds, f"cluster.workers={workers}")
        now = list_saved_failures() if Path("steps/failures").exists() else set()
        assert now >= saved
        saved = now
    assert count_runs("steps") == 12
    for name in ("runs.csv", "summary.csv"):
        assert Path("steps", name).read_text() == Path("once", name).read_text()


def test_the_advice_and_the_exit_code_cover_the_earlier_runs(sweep):
    sweep("out", 1, [1])
    code, output, _ = sweep("out", 1, [2])
    assert code == 1
    assert output.splitlines()[-1] == "every run passes with cluster.workers=2"


def test_the_paths_of_a_grid_may_change_their_order(sweep):
    workers, times = ("--grid", "cluster.workers=1,2"), ("--grid", "events.loss.at=1s,2s")
    sweep("steps", 1, [1], *workers, *times)
    assert "4 finished runs are kept" in sweep("steps", 1, [1], *times, *workers)[2]
    sweep("once", 1, [1], *times, *workers)
    assert Path("steps/runs.csv").read_text() == Path("once/runs.csv").read_text()
    assert len(list(Path("steps/failures").iterdir())) == 2
    assert list_saved_failures() == {(1, 1)}


@pytest.mark.parametrize("renames", range(4))
def test_no_bundle_is_lost_if_the_renumbering_is_killed(sweep, monkeypatch, renames):
    sweep("steps", 1, [0, 1])
    before = list_saved_failures()
    left = iter(range(renames))

    def rename(source, target):
        if next(left, None) is None:
            raise SystemExit(137)
        source.rename(target)

    with monkeypatch.context() as patch, suppress(SystemExit):
        patch.setattr(Path, "replace", rename)
        extend("1", "cluster.workers=1,0")
    extend("1", "cluster.workers=2")
    assert list_saved_failures() == before == {(1, 0), (1, 1)}


def test_another_strategy_is_refused_also_for_other_values(sweep):
    Path("mine.py").write_text("def pick(task, nodes):\n    return nodes[0]\n")
    sweep("out", 1, [2], "--strategy", "mine.py:pick")
    Path("mine.py").write_text("def pick(task, nodes):\n    return nodes[-1]\n")
    assert "contains runs of another" in sweep("out", 1, [3], "--strategy", "mine.py:pick")[2]


def test_a_figure_counts_its_undecided_runs(sweep):
    # The run ends before the deadline of the later crash.
    sweep("out", 2, [1], "--set", "until=60s", "--grid", "events.loss.at=1s,59s")
    assert run(["plot", "out", "--out", "figure.svg"]) == 0
    assert "2 of 4 runs undecided" in Path("figure.svg").read_text()
    grid = ("--grid", "events.loss.at=1s,59s", "--grid", "cluster.workers=1,2")
    sweep("grid", 2, [1], "--set", "until=60s", *grid)
    assert run(["plot", "grid", "--kind", "grid", "--out", "grid.svg"]) == 0
    assert "of 8 runs undecided" in Path("grid.svg").read_text()


def test_a_value_that_lacks_seeds_is_not_recommended(sweep):
    sweep("out", 2, [1])
    assert sweep("out", 1, [2])[1].splitlines()[-1] == (
        "no failure, but not every seed and setting was run, with cluster.workers=2"
    )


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
