"""Unless the user has chosen a seed, a pass of `simswarm run` needs five."""

from __future__ import annotations

import json
import math
import shlex
import signal
from pathlib import Path
from xml.etree import ElementTree

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.cli import seeds
from simswarm.cli.app import run as run_command
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.errors import ScenarioError
from tests.searches import scale_examples
from tests.seed_scenarios import LUCKY, SOUND, SWARM, UNLUCKY_SEED, build_scenario


@pytest.fixture(autouse=True)
def scenario_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(seeds, "LONG_RUN_SECONDS", math.inf)  # also on a busy machine
    Path("lucky.yaml").write_text(LUCKY)
    Path("sound.yaml").write_text(SOUND)


@pytest.fixture
def cli(capsys):
    def run(*words):
        return run_command(["run", *words]), capsys.readouterr().out

    return run


def list_saved_seeds():
    return [Bundle(path).result["seed"] for path in Path(".simswarm/runs").glob("*.swrun")]


def test_the_first_failing_run_is_reported_as_if_its_seed_had_been_chosen(cli):
    code, report = cli("lucky.yaml")
    *lines, last = report.splitlines()
    assert code == 1
    assert f"1 of 1 expectation failed with seed {UNLUCKY_SEED}; seeds 1, 2 and 3 passed" in last
    assert list_saved_seeds() == [UNLUCKY_SEED]
    (again,) = (line for line in lines if line.startswith("  again"))
    code, repeated = cli(*shlex.split(again)[3:])
    assert (code, repeated.splitlines()[:-1]) == (1, lines)
    assert run_command(["replay", "last", "--verify"]) == 0


def test_a_pass_counts_its_seeds(cli):
    code, report = cli("sound.yaml")
    assert code == 0
    assert "PASS  1 of 1 expectation passed with 5 seeds " in report.splitlines()[-1]
    assert list_saved_seeds() == [1]


def test_every_format_names_the_seeds(cli):
    for format in ("json", "ndjson"):
        output = cli("lucky.yaml", "--format", format)[1]
        result = json.loads(output if format == "json" else output.splitlines()[-1])
        assert (result["seed"], result["passed_seeds"]) == (UNLUCKY_SEED, [1, 2, 3])
    named = f"(with seed {UNLUCKY_SEED}; seeds 1, 2 and 3 passed)"
    assert cli("lucky.yaml", "--format", "github")[1].partition("%0A")[0].endswith(named)
    case = ElementTree.fromstring(cli("lucky.yaml", "--format", "junit")[1]).find(".//testcase")
    assert case.get("name") == "elsewhere"
    assert case.find("failure").get("message").endswith(named)


@pytest.mark.parametrize(
    ("text", "options"),
    [
        (LUCKY, ["--seed", "1"]),
        (LUCKY, ["--set", "seed=1"]),
        (LUCKY, ["--until", "2s"]),
        (LUCKY, ["--fork-at", "1s"]),
        (LUCKY, ["--predict", "-q"]),
        pytest.param(LUCKY, ["--verify"], marks=pytest.mark.slow),
        (f"{LUCKY}seed: 1\n", []),
        (SWARM, []),
    ],
)
def test_a_chosen_seed_or_a_scenario_without_expectations_runs_once(cli, text, options):
    Path("once.yaml").write_text(text)
    code, output = cli("once.yaml", "--format", "json", *options)
    assert (code, json.loads(output)["passed_seeds"]) == (0, [1])


def test_a_saved_run_and_a_recording_keep_their_seed(cli):
    cli("lucky.yaml", "--seed", "1")
    Path("recording.yaml").write_text(simswarm.Cluster(managers=1, workers=0).scenario())
    assert "\nseed: 1\n" in Path("recording.yaml").read_text()
    assert json.loads(cli("last", "--format", "json")[1])["passed_seeds"] == [1]


def intercept(monkeypatch, method, seed, action):
    """Call `action` before a method of the runner that has a given seed."""
    original = getattr(ScenarioRunner, method)

    def intercepted(runner, *arguments):
        if runner.seed == seed:
            action()
        return original(runner, *arguments)

    monkeypatch.setattr(ScenarioRunner, method, intercepted)


@pytest.mark.parametrize(
    ("method", "seed", "conclusion", "saved"),
    [
        ("form", 3, "passed with 2 seeds (seeds 1 and 2) before Ctrl-C", 1),
        ("play", 3, "passed with 2 seeds (seeds 1 and 2) before Ctrl-C", 1),
        ("finish", 3, "passed with 3 seeds (seeds 1, 2 and 3) before Ctrl-C", 1),
        ("finish", UNLUCKY_SEED, f"failed with seed {UNLUCKY_SEED};", UNLUCKY_SEED),
    ],
)
def test_ctrl_c_loses_no_finished_run(cli, monkeypatch, method, seed, conclusion, saved):
    intercept(monkeypatch, method, seed, lambda: signal.raise_signal(signal.SIGINT))
    code, report = cli("lucky.yaml")
    assert code == 130
    assert conclusion in report.splitlines()[-1]
    assert list_saved_seeds() == [saved]


def test_an_error_follows_the_header_of_its_seed(cli, monkeypatch):
    def refuse():
        raise ScenarioError("the swarm didn't form")

    intercept(monkeypatch, "form", 2, refuse)
    code, report = cli("sound.yaml")
    assert code == 2
    assert report.splitlines()[0].endswith("seed 2")


@st.composite
def scenarios_that_depend_on_placement(draw):
    """Draw a scenario that fails if its task is on one node, and is undecided on another."""
    workers = draw(st.integers(2, 5))
    nodes = st.sampled_from(["m1", *(f"w{number + 1}" for number in range(workers))])
    return build_scenario(workers, draw(nodes), draw(nodes))


@pytest.mark.slow
@given(scenarios_that_depend_on_placement())
@example(build_scenario(5, "w5", "m1"))  # a later seed is undecided
@example(build_scenario(5, "w4", "m1"))  # a failure of the last seed, after an undecided one
@settings(
    max_examples=scale_examples(6), suppress_health_check=[HealthCheck.function_scoped_fixture]
)
def test_the_verdict_of_a_plain_run_follows_from_those_of_its_seeds(capsys, scenario):
    verdicts = {seed: simswarm.run(scenario, seed).verdict for seed in range(1, 6)}
    failed = [seed for seed in verdicts if verdicts[seed] == "fail"]
    open_seeds = [seed for seed in verdicts if verdicts[seed] == "undecided"]
    if verdicts[1] != "pass":
        reported = last = 1
    else:
        reported, last = (failed[0], failed[0]) if failed else (min(open_seeds, default=1), 5)
    tried = [verdicts[seed] for seed in range(1, last + 1)]
    Path("drawn.yaml").write_text(json.dumps(scenario))
    code = run_command(["run", "drawn.yaml", "--format", "json"])
    output, report = capsys.readouterr()
    result = json.loads(output)
    assert code == {"pass": 0, "fail": 1, "undecided": 3}[verdicts[reported]]
    assert result["seed"] == reported
    assert result["passed_seeds"] == [n for n, verdict in enumerate(tried, 1) if verdict == "pass"]
    undecided = sum(seed <= last and seed != reported for seed in open_seeds)
    assert (f"; {undecided} seed" in report.splitlines()[-1]) == (undecided > 0)
