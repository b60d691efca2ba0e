"""A pass holds for each of its seeds, and every way to run a scenario gives the same verdict."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.runner.runner import ScenarioRunner
from simswarm.testing import simulate
from tests.laws.scenarios import Document, generate_scenario

pytestmark = pytest.mark.slow
NUMBERS = [pytest.param(n, marks=() if n in (2, 3) else pytest.mark.soak) for n in range(60)]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def generate_disturbed_release(random: Random) -> Document:
    """Return a scenario in which a reboot makes Swarm roll a release back with some seeds."""
    start_first = {"order": "start-first"}
    web = {
        "image": "shop/web:1",
        "healthcheck": {"test": "check", "interval": "2s", "start_period": "30s"},
        "deploy": {
            "replicas": random.randint(2, 3),
            "placement": {"constraints": ["node.role == worker"]},
            "update_config": start_first | {"failure_action": "rollback"},
            "rollback_config": start_first,
        },
    }
    crash = {"after": f"release + {random.randint(3, 8)}s", "crash": f"w{random.randint(1, 3)}"}
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 3},
        "stack": {"services": {"web": web}},
        "events": [
            {"id": "release", "at": "10s", "update": {"service": "web", "image": "shop/web:2"}},
            {"id": "crash", **crash, "for": "1m"},
        ],
        "expect": [{"converged": {"after": "crash", "within": "3m"}}],
    }


def generate_likely_pass(random: Random) -> Document:
    """Return a scenario without a seed, and with only those expectations that seed 1 meets."""
    scenario = generate_scenario(random)
    del scenario["seed"]
    results = simswarm.run(scenario).expectations
    passed = {result.name for result in results if result.verdict == "pass"}
    expect = [entry for entry in scenario["expect"] if entry["name"] in passed]
    return scenario | {"expect": expect or scenario["expect"]}


def save(scenario: Document) -> str:
    Path("drawn.swarm.yaml").write_text(json.dumps(scenario), encoding="utf-8")
    return "drawn.swarm.yaml"


def passes_simulate(file: str) -> bool:
    try:
        simulate(Path(file))
    except AssertionError:
        return False
    return True


@pytest.mark.parametrize("number", NUMBERS)
@pytest.mark.parametrize("generate", [generate_disturbed_release, generate_likely_pass])
def test_a_file_that_passes_also_passes_with_each_of_its_seeds(generate, number, capsys):
    scenario = generate(Random(number))
    run_command(["run", save(scenario), "--format", "json"])
    result = json.loads(capsys.readouterr().out)
    seeds = {*range(1, 6), *result["passed_seeds"], result["seed"]}
    verdicts = {seed: simswarm.run(scenario, seed).verdict for seed in seeds}
    if result["verdict"] == "pass":
        assert set(verdicts.values()) == {"pass"}
    assert {verdicts[seed] for seed in result["passed_seeds"]} <= {"pass"}


@pytest.mark.parametrize("number", NUMBERS)
def test_the_commands_agree_on_one_seed(number):
    random = Random(number)
    generate = generate_disturbed_release if number % 2 else generate_likely_pass
    scenario = generate(random) | {"seed": random.randint(1, 5)}
    file = save(scenario)
    (verdict,) = simswarm.sweep(Path(file), seeds=[scenario["seed"]], jobs=1)["verdict"]
    assert run_command(["run", file, "-q"]) == {"pass": 0, "fail": 1, "undecided": 3}[verdict]
    assert passes_simulate(file) == (verdict == "pass")
    test = subprocess.run([sys.executable, "-m", "pytest", file], capture_output=True, check=False)
    assert test.returncode == (0 if verdict == "pass" else 1), test.stdout
    # A hunt also demands a recovery, so it may object to a pass.
    seeds = "{0}..{0}".format(scenario["seed"])
    hunt = ["hunt", file, "--profile", "no-faults", "--seeds", seeds, "-j", "1", "-q"]
    assert verdict == "pass" or run_command([*hunt, "--shrink-for", "0s"]) != 0


def test_the_commands_agree_if_an_invariant_is_not_checked_to_the_end(monkeypatch):
    finish = ScenarioRunner.finish

    def stop_checker_and_finish(runner):
        runner.simulation.invariants[0].stopped = "it has reached a limit"
        return finish(runner)

    monkeypatch.setattr(ScenarioRunner, "finish", stop_checker_and_finish)
    file = save({"simswarm": 1, "seed": 1, "until": "1s", "expect": [{"at_end": "true"}]})
    assert run_command(["run", file, "-q"]) == 3
    assert not passes_simulate(file)
