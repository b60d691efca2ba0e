"""A pass of `simswarm run` shows its worst seed."""

from __future__ import annotations

import json
from pathlib import Path
from xml.etree import ElementTree

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.cli.seed_trial import SeedResult
from simswarm.cli.show import MAX_PASSES
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.seeds import SEEDS

OUTAGE = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "shop/web:1", deploy: {placement: {constraints: [node.role == worker]}}}
events:
  - {at: 10s, crash: w1}
expect:
  - {at_end: "true"}
  - {availability: {service: web, max_downtime: 30s}}
"""
"""Has downtime only if the seed places the task on w1, which seed 1 doesn't."""


@pytest.fixture
def cli(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, *options, code=0):
        Path("scenario.yaml").write_text(text)
        assert run_command(["run", "scenario.yaml", *options]) == code
        return capsys.readouterr().out

    return run


@pytest.fixture(scope="module")
def worst():
    outcomes = {seed: simswarm.run(OUTAGE, seed).expectations[1] for seed in SEEDS}
    return max(outcomes.items(), key=lambda item: item[1].measured)


@pytest.mark.parametrize("others", [0, MAX_PASSES])
def test_the_worst_seed_follows_its_expectation_even_in_a_short_report(cli, worst, others):
    seed, outcome = worst
    report = cli(OUTAGE + "  - {raft: {leader_changes: 0}}\n" * others, "-q")
    assert f"margin 30.0 s)\n        worst, with seed {seed}: {outcome.message}\n" in report
    assert report.count("worst") == 1


def test_the_result_has_the_worst_seed_and_its_bundle_still_verifies(cli, worst):
    seed, outcome = worst
    condition, outage = json.loads(cli(OUTAGE, "--format", "json"))["expectations"]
    assert "worst" not in condition
    assert outage["worst"] == {"seed": seed, "measured": outcome.measured, "margin": outcome.margin}
    assert run_command(["replay", "last", "--verify"]) == 0


def test_pipelines_get_the_worst_seed_without_a_failure(cli, worst):
    seed, outcome = worst
    line = f"worst, with seed {seed}: {outcome.message}"
    outputs = ElementTree.fromstring(cli(OUTAGE, "--format", "junit")).iter("system-out")
    assert [output.text.endswith(line) for output in outputs] == [False, True]
    (annotation,) = cli(OUTAGE, "--format", "github").splitlines()
    assert annotation.startswith("::notice ")
    assert annotation.endswith(line)


def test_an_undecided_seed_is_reported_instead_of_the_worst(cli):
    event = """{when: "time >= 1.0 && time < 5.0 && tasks['web.1'].node == 'w2'", note: spared}"""
    text = OUTAGE.replace("events:", f"events:\n  - {event}")
    result = json.loads(cli(text, "--format", "json", code=3))
    assert sorted([result["seed"], *result["passed_seeds"]]) == list(SEEDS)
    assert "worst" not in result["expectations"][1]


def test_a_failure_or_a_single_seed_has_no_worst_seed(cli):
    assert '"worst"' not in cli(OUTAGE.replace("30s", "1s"), "--format", "json", code=1)
    assert '"worst"' not in cli(OUTAGE, "--format", "json", "--seed", "1")


@pytest.mark.parametrize(
    ("reported", "other", "limit", "is_shown"),
    [
        pytest.param(0, 17, 600, True, id="an outage far below the limit"),
        pytest.param(27, 29, 30, True, id="slightly slower near the limit"),
        pytest.param(17, 19, 60, False, id="slightly slower"),
        pytest.param(0.1, 0.3, 60, False, id="jitter"),
        pytest.param(20, 19, 1, True, id="a replica fewer"),
        pytest.param(3, 3, 3, False, id="equally at the limit"),
        pytest.param(40, 42, 100, False, id="a few more requests"),
        pytest.param(0, 0.02, 0.1, True, id="a small percentage"),
    ],
)
def test_only_a_clearly_worse_seed_is_shown(reported, other, limit, is_shown):
    def build(value):
        return ExpectationResult("web", "availability", "pass", 0, value, abs(limit - value), "", 0)

    assert SeedResult(2, build(other)).is_clearly_worse_than(build(reported)) == is_shown
