"""Runs in which the command of a health check is ignored."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.assumptions import HEALTH_CHECK
from simswarm.scenario.loading.load import load_scenario

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
cluster: {{managers: 1, workers: 0, commands: {commands}}}
images: {{"web:1": {image}}}
stack:
  services:
    web: {{image: "web:1", healthcheck: {{test: "{test}", interval: 3s, retries: 3}}}}
until: 20s
expect: [{{at_end: services.web.desired == 1}}]
"""


@pytest.fixture
def run(tmp_path):
    def run_check(test: str, image: str, commands: str = "off") -> simswarm.Run:
        path = tmp_path / "check.yaml"
        path.write_text(SCENARIO.format(test=test, image=image, commands=commands))
        return simswarm.run(load_scenario(path))

    return run_check


@pytest.mark.parametrize(
    ("test", "image", "commands", "reason"),
    [
        ("exit 1", "{listen: 1s}", "off", "always fails"),
        ("exit 1", "{healthy: 1s}", "off", "always fails"),
        ("true", "{listen: 5s}", "off", "can never fail"),
        ("true", "{listen: never, exit: {after: 4s}}", "off", "can never fail"),
        ("curl localhost || exit 0", "{listen: never}", "on", "can never fail"),
        ("curl localhost || exit 0", "{healthy: never}", "off", "can never fail"),
    ],
)
def test_a_contradicted_check_leaves_a_run_undecided(run, test, image, commands, reason):
    done = run(test, image, commands)
    [premise] = done.unmet_premises
    assert done.verdict == "undecided"
    assert reason in premise.message
    assert ("cluster.commands" in premise.message) == ("curl" not in test)


@pytest.mark.parametrize(
    ("test", "image", "commands"),
    [
        ("true", "{listen: 1s}", "off"),
        ("true", "{healthy: never}", "off"),
        ("exit 1", "{listen: never}", "off"),
        ("curl localhost", "{listen: 5s}", "on"),
    ],
)
def test_a_check_that_is_not_contradicted_is_an_assumption(run, test, image, commands):
    done = run(test, image, commands)
    assert done.verdict == "pass"
    assert HEALTH_CHECK in [assumption.key for assumption in done.assumptions]


def test_an_interpreted_check_is_no_assumption(run):
    done = run("true", "{listen: 5s}", "on")
    assert done.verdict == "pass"
    assert HEALTH_CHECK not in [assumption.key for assumption in done.assumptions]
