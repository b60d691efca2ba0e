"""Hunts that place tasks with a user's function."""

import json
import re
import shlex
from pathlib import Path

import pytest

from simswarm.cli.app import run as cli
from tests.strategy_files import CODE, SCENARIO, write_files

HUNT = ["hunt", "s.yaml", "--profile", "process", "--seeds", "9", "-j", "1", "--format", "json"]
LONGER = SCENARIO.replace("10s", "60s")


@pytest.fixture(autouse=True)
def _in_own_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.slow
def test_a_counterexample_keeps_the_function_and_names_its_option(capsys):
    write_files(LONGER + "expect: [{always: services.web.running > 0, during: 10s..60s}]")
    assert cli([*HUNT, "--strategy", "mine.py:last", "--shrink-for", "3s"]) == 1
    found = json.loads(capsys.readouterr().out)
    text = Path(found["file"]).read_text()
    assert found["runs_to_shrink"] > 1
    assert "function: last" in text
    words = shlex.split(re.search(r"Reproduce: simswarm (.*)  \(", text)[1])
    assert words == ["run", found["file"], "--strategy", "mine.py:last"]
    assert cli([*words, "--format", "json"]) == 1
    assert json.loads(capsys.readouterr().out)["digest"] == found["digest"]


@pytest.mark.slow
def test_shrinking_a_bundle_runs_its_variants_with_the_function(capsys):
    write_files(SCENARIO + "events: [{at: 1s, note: idle}]\nexpect: [{at_end: 'false'}]")
    assert cli(["run", "s.yaml", "--strategy", "mine.py:last"]) == 1
    assert cli(["shrink", "last", "--strategy", "mine.py:last", "--out", "small.yaml"]) == 0
    assert "idle" not in Path("small.yaml").read_text()
    assert "again  simswarm run small.yaml --strategy mine.py:last" in capsys.readouterr().err


@pytest.mark.slow
def test_a_function_that_fails_only_after_a_fault_is_no_finding(capsys):
    write_files(LONGER, "def third(task, nodes):\n    return nodes[2]\n")
    assert cli([*HUNT, "--strategy", "mine.py:third"]) == 2
    error = json.loads(capsys.readouterr().out)["error"]
    assert 'mine.py", line 2' in error
    assert "IndexError" in error


@pytest.mark.slow
def test_an_edited_function_gets_a_new_journal():
    for code in (CODE, CODE, CODE.replace("-1", "0")):
        write_files(code=code)
        cli([*HUNT, "--seeds", "1", "--profile", "no-faults", "--strategy", "mine.py:last"])
    assert len(list(Path(".simswarm/hunts").glob("*/journal.ndjson"))) == 2


def test_a_hunt_of_the_managers_has_no_strategy(capsys):
    assert cli(["hunt", "--strategy", "mine.py:last"]) == 2
    assert "--strategy requires a scenario FILE" in capsys.readouterr().err
