"""A run whose digest differs from `x-digest` doesn't pass, unless options changed the run."""

from __future__ import annotations

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import check, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario
from simswarm.testing import simulate

SCENARIO = "simswarm: 1\nname: tiny\ncluster: {managers: 1, workers: 1}\nuntil: 2s\n"
WRONG = SCENARIO + "x-digest: sha256:0123\n"


@pytest.fixture
def file(tmp_path, monkeypatch) -> Path:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "t.yaml").write_text(WRONG)
    return tmp_path / "t.yaml"


def test_the_right_digest_passes(file, capsys):
    file.write_text(f"{SCENARIO}x-digest: {simswarm.run(SCENARIO).digest}\n")
    assert (run(["run", "t.yaml"]), run(["replay", "last"])) == (0, 0)
    assert capsys.readouterr().out.count("matches its x-digest") == 2


@pytest.mark.parametrize("options", ["", "--seed 1", "--until 2s", "--fork-at 1s"])
@pytest.mark.slow
def test_a_wrong_digest_exits_with_5_and_so_does_its_bundle(file, capsys, options):
    assert run(["run", "t.yaml", *options.split()]) == 5
    out = capsys.readouterr().out
    assert "x-digest is sha256:0123" in out
    assert "PASS" not in out
    assert (run(["replay", "last"]), run(["replay", "last", "--verify"])) == (5, 5)


@pytest.mark.parametrize(
    "options",
    ["--seed 2", "--until 1s", "--set cluster.workers=2", "--fork-at 1s --with 'crash: w1'"],
)
def test_a_changed_run_says_that_it_wasnt_compared(file, capsys, options):
    assert run(["run", "t.yaml", *shlex.split(options)]) == 0
    assert "x-digest wasn't compared" in capsys.readouterr().out
    assert run(["replay", "last"]) == 0


def test_view_says_that_it_shows_another_run(file, capsys):
    assert run(["view", "t.yaml", "--out", "page.html"]) == 0
    assert "not the recorded run" in capsys.readouterr().err


def test_the_digest_of_another_model_version_is_not_compared(file, capsys):
    file.write_text(WRONG + "x-model-version: 0\n")
    assert run(["run", "t.yaml"]) == 0
    assert "recorded by model version 0" in capsys.readouterr().out


def test_a_wrong_digest_does_not_pass_in_the_python_api():
    done = simswarm.run(load_scenario(WRONG))
    assert (done.verdict, done.result["recorded_digest"]["outcome"]) == ("undecided", "different")
    assert simswarm.run(WRONG, set={"cluster.workers": 2}).verdict == "pass"


def test_scenarios_that_are_derived_from_it_dont_inherit_the_digest():
    scenario = load_scenario(WRONG)
    assert "x-digest" not in format_locked_scenario(scenario) + format_scenario(scenario)


def test_a_hunt_cant_have_a_digest_that_nobody_compares():
    assert "x-digest" in check(WRONG + "x-hunt: {}\n")[0].message


@pytest.mark.slow
def test_a_pytest_item_fails(file):
    file.rename("test_t.swarm.yaml")
    done = subprocess.run([sys.executable, "-m", "pytest"], capture_output=True, text=True)
    assert (done.returncode, "x-digest is sha256:0123" in done.stdout) == (1, True)


def test_simulate_fails_its_test(file):
    with pytest.raises(AssertionError, match="x-digest is sha256:0123"):
        simulate(file)
