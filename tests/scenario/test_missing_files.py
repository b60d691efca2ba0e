"""The files that `missing_files` lists may be absent; any other absent file is an error."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.live.options import LiveOptions
from simswarm.live.support import check_live_support
from simswarm.scenario.loading.load import check, load_locked, load_scenario, read_scenario
from simswarm.scenario.loading.write import format_locked_scenario

SCENARIO = Path("scenario.yaml")
FILES = ("web.env", "./key.txt", "site.conf")
STACK = """\
version: "3.9"
services:
  web: {image: "web:1", env_file: web.env, secrets: [key], configs: [site]}
secrets: {key: {file: ./key.txt}}
configs: {site: {file: site.conf}}
"""


@pytest.fixture(autouse=True)
def in_folder_with_stack(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("stack.yml").write_text(STACK)
    declare_missing(FILES)


def declare_missing(files):
    SCENARIO.write_text(f"simswarm: 1\nstack: stack.yml\nmissing_files: [{', '.join(files)}]\n")


def test_the_verdict_names_the_absent_files(capsys):
    assert run(["run", str(SCENARIO)]) == 0
    assumed = capsys.readouterr().out.partition("assumed:")[2]
    assert all(file in assumed for file in FILES)


@pytest.mark.parametrize("forgotten", FILES)
def test_an_absent_file_that_is_not_listed_is_an_error(forgotten):
    declare_missing(file for file in FILES if file != forgotten)
    (error,) = [problem for problem in check(SCENARIO) if problem.is_error]
    assert forgotten.removeprefix("./") in error.message
    assert "missing_files" in error.hint
    assert run(["run", str(SCENARIO)]) == 2


def test_a_listed_file_that_exists_is_read():
    Path("web.env").write_text("MODE=fast\n")
    scenario = load_scenario(SCENARIO)
    (variable,) = scenario.services[0].task.container.env
    assert variable.startswith("MODE=")
    assert "web.env" not in scenario.absent_files


def test_a_listed_secret_that_is_empty_is_refused_as_in_docker():
    Path("key.txt").touch()
    assert [problem.code for problem in check(SCENARIO) if problem.is_error] == ["E164"]


def test_a_locked_scenario_remembers_which_files_were_absent():
    locked = load_locked(format_locked_scenario(load_scenario(SCENARIO)))
    assert set(locked.absent_files) == set(FILES)


def test_a_live_run_is_refused_only_while_a_file_is_absent():
    def list_errors():
        reading, _ = read_scenario(SCENARIO, {}, keep_secrets=True)
        problems = check_live_support(reading, LiveOptions())
        return [problem.message for problem in problems if problem.is_error]

    (error,) = list_errors()
    assert "web.env" in error
    for file in FILES:
        Path(file).write_text("A=1\n")
    assert list_errors() == []
