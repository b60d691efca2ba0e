"""The README, the tutorial, the page on deploys and the docs index match the program."""

from __future__ import annotations

import math
import re
import runpy
import shlex

import pytest
import yaml
from typer.core import TyperGroup
from typer.main import get_command

import simswarm
from simswarm.cli.app import app, run
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import get_shipped_directory
from tests.console_examples import (
    FAILURE,
    check_example,
    check_output,
    find_examples,
    run_shell_script,
)
from tests.searches import sample
from tests.seed_scenarios import LUCKY
from tools import pictures
from tools.pictures import ROOT, write_examples

DOCS = ROOT / "docs"
README_SWEEP = [
    example
    for example in find_examples(ROOT / "README.md")
    if example.command.startswith(("simswarm sweep ", "simswarm plot "))
]
"""These have their own test: only the guide to sweeps quotes what decides their exit codes."""
MARKING_COMMAND = "sh mark.sh"
"""A command of the teaching guide that needs submissions, so it has its own test."""
TESTING_GUIDE = DOCS / "how-to/testing.md"
PASSING_SEARCHES = [
    example
    for example in find_examples(TESTING_GUIDE)
    if example.command.startswith("pytest ") and not FAILURE.search(example.output)
]
"""The guide's property tests that expect to find nothing. They have their own test too."""


@pytest.mark.quotes
@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        "README.md",
        "docs/tutorial.md",
        "docs/how-to/replay.md",
        pytest.param("docs/how-to/testing.md", marks=pytest.mark.soak),  # many pytest sessions
        pytest.param("docs/how-to/deploy.md", marks=pytest.mark.soak),  # five seeds for each pass
        "docs/how-to/restore.md",
        "docs/how-to/playground.md",
        "docs/how-to/teaching.md",
    ],
)
def test_the_commands_of_a_page_print_what_it_quotes(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    write_examples(ROOT / name, tmp_path)
    page = (ROOT / name).read_text()
    examples = find_examples(ROOT / name)
    assert len(examples) == page.count("\n$ ") > 0
    for example in examples:
        # tests/live/test_readme.py runs those that need Docker.
        has_own_test = (
            example in (*README_SWEEP, *PASSING_SEARCHES) or example.command == MARKING_COMMAND
        )
        if not example.needs_docker and not has_own_test:
            check_example(example)
    assert "`simswarm view last`" in page
    assert run(["view", "last", "--out", "run.html"]) == 0


@pytest.mark.quotes
@pytest.mark.slow
@pytest.mark.parametrize(
    "example", sample(PASSING_SEARCHES, first=1), ids=lambda example: example.command
)
def test_a_property_test_of_the_guide_passes(example, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_examples(TESTING_GUIDE, tmp_path)
    check_example(example)


@pytest.mark.quotes
@pytest.mark.soak
def test_the_guide_to_hunts_prints_what_it_quotes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    page = DOCS / "how-to/hunting.md"
    write_examples(page, tmp_path)
    hunt_example, run_example = find_examples(page)
    check_example(hunt_example)
    check_example(run_example)


@pytest.mark.quotes
@pytest.mark.slow
def test_the_guide_to_strategies_prints_what_it_quotes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    page = DOCS / "how-to/strategies.md"
    write_examples(page, tmp_path)
    run_example, explain_example = find_examples(page)
    check_example(run_example)
    check_example(explain_example)


@pytest.mark.quotes
@pytest.mark.slow
def test_the_sweep_of_the_readme_prints_what_it_and_the_guide_quote(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    page = DOCS / "how-to/sweep.md"
    write_examples(page, tmp_path)
    in_guide = {example.command: example for example in find_examples(page)}
    assert README_SWEEP
    for example in README_SWEEP:
        check_output(example, check_example(in_guide[example.command]))


@pytest.mark.quotes
@pytest.mark.soak
def test_the_sweeps_print_what_their_guide_quotes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("simswarm.cli.progress.LINE_PERIOD", math.inf)
    page = DOCS / "how-to/sweep.md"
    write_examples(page, tmp_path)
    examples = find_examples(page)
    assert len(examples) == page.read_text().count("\n$ ") > 0
    for example in examples:
        check_example(example)
    assert (tmp_path / "loss.pdf").read_bytes().startswith(b"%PDF")


def test_the_guide_to_sweeps_has_the_readmes_scenario_and_valid_grids(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    page = DOCS / "how-to/sweep.md"
    write_examples(page, tmp_path)
    scenario = (tmp_path / "outage.yaml").read_text()
    assert f"{scenario}```" in (ROOT / "README.md").read_text()
    grids = re.findall(r"`--grid (\S+)=(\S+)`", page.read_text())
    assert grids
    for path, values in grids:
        for value in values.split(","):
            load_scenario("outage.yaml", {path: yaml.safe_load(value)})


@pytest.mark.quotes
@pytest.mark.soak
def test_the_recipes_for_experiments_print_what_their_guide_quotes(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    page = DOCS / "how-to/experiments.md"
    write_examples(page, tmp_path)
    examples = find_examples(page)
    assert len(examples) == page.read_text().count("```python") > 0
    for example in examples:
        runpy.run_path(example.command.removeprefix("python "), run_name="__main__")
        check_output(example, capsys.readouterr().out)


@pytest.mark.parametrize("name", ["live.md", "validate.md"])
def test_the_commands_that_need_docker_have_valid_command_lines(name):
    """Only parse the commands; `tests/live` runs each kind of them with a smaller scenario."""
    page = (DOCS / "how-to" / name).read_text()
    code = "".join(page.split("```")[1::2])
    lines = re.findall(r'^(?:\$ |eval "\$\()?simswarm ([^)\n]+)', code, re.MULTILINE)
    assert lines
    for line in lines:
        command, arguments = get_command(app), shlex.split(line)
        while isinstance(command, TyperGroup):
            command = command.get_command(None, arguments.pop(0))
        command.make_context("simswarm", arguments)


def test_the_tutorial_quotes_the_scenario_that_init_writes(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_examples(DOCS / "tutorial.md", tmp_path)
    assert run(["init", "stack.yml"]) == 0
    _, _, rest = (DOCS / "tutorial.md").read_text().partition("# from scenario.yaml\n")
    quoted = set(rest.partition("```")[0].splitlines())
    assert quoted
    assert quoted <= set((tmp_path / "scenario.yaml").read_text().splitlines())


def test_each_of_the_eight_questions_has_its_own_lesson():
    page = (DOCS / "how-to" / "teaching.md").read_text()
    questions = re.findall(r"^\| .*\? \| `\S+` \| `(\S+)` \|$", page, re.MULTILINE)
    lessons = {
        load_scenario(path).name for path in get_shipped_directory().glob("teaching/[0-9]*.yaml")
    }
    assert len(set(questions)) == 8
    assert set(questions) <= lessons


@pytest.fixture
def submissions(tmp_path, monkeypatch):
    """The folder of the submissions, beside the files of the teaching guide."""
    monkeypatch.chdir(tmp_path)
    write_examples(DOCS / "how-to/teaching.md", tmp_path)
    (tmp_path / "handed-in").mkdir()
    return tmp_path / "handed-in"


@pytest.mark.quotes
@pytest.mark.slow
def test_the_teaching_guide_marks_the_submissions_after_an_invalid_one(submissions):
    wrong = (submissions.parent / "stack.yml").read_text()
    solved = wrong.replace("rollback}", "rollback, order: start-first}")
    (submissions / "Alice Adams.yml").write_text(wrong)
    (submissions / "Bob Brown.yml").write_text(solved.replace("ports:", "port:"))
    (submissions / "Carol Clark.yml").write_text(solved)
    examples = find_examples(DOCS / "how-to/teaching.md")
    check_example(next(example for example in examples if example.command == MARKING_COMMAND))
    report = (submissions / "Bob Brown.yml.log").read_text()
    assert re.search(r"Bob Brown\.yml:\d+:\d+: .* port is not allowed", report)


@pytest.mark.slow
def test_the_teaching_guide_fails_a_submission_that_passes_only_with_lucky_seeds(submissions):
    (submissions / "O'Neil #2.yml").write_text('services: {db: {image: "db:1"}}')
    (submissions.parent / "exercise.yaml").write_text(LUCKY)
    assert run_shell_script("mark.sh").stdout == "handed-in/O'Neil #2.yml,1\n"


def test_the_index_or_the_api_overview_links_to_every_page():
    linked = {
        (index.parent / target).resolve()
        for index in (DOCS / "README.md", DOCS / "reference/api.md")
        for target in re.findall(r"\]\(([^)#]+)", index.read_text())
        if index.name == "README.md" or target.startswith("api/")
    }
    assert set(DOCS.rglob("*.md")) - linked == {DOCS / "README.md"}


@pytest.mark.soak  # It draws every picture of the documentation.
def test_without_a_browser_the_pictures_of_the_viewer_are_kept(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(pictures, "PICTURES", tmp_path)
    monkeypatch.setenv("PATH", "")
    monkeypatch.setattr("sys.argv", ["pictures"])
    sweep = simswarm.sweep
    monkeypatch.setattr(
        simswarm, "sweep", lambda name, seeds=None, grid=None: sweep(name, seeds=1, grid=grid)
    )
    kept = [tmp_path / "viewer.png", tmp_path / "calls.png", tmp_path / "playground.png"]
    kept += [tmp_path / f"gallery-{name}.png" for name in pictures.PICTURED_DEMOS]
    for path in kept:
        path.write_bytes(b"committed")
    pictures.main()
    assert {path.read_bytes() for path in kept} == {b"committed"}
    assert "the screenshots are kept" in capsys.readouterr().out
    committed = {path.name for path in (DOCS / "pictures").iterdir()}
    assert {path.name for path in tmp_path.iterdir()} == committed
