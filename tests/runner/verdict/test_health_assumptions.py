"""Runs in which the command of a health check can't be interpreted."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.assumptions import HEALTH_CHECK
from simswarm.scenario.loading.load import load_scenario

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
cluster: {{managers: 1, workers: 0}}
images: {{"web:1": {image}}}
stack:
  services:
    web: {{image: "web:1", healthcheck: {{test: "{test}", interval: 3s, retries: 3}}}}
until: 20s
expect: [{{at_end: services.web.desired == 1}}]
"""


@pytest.fixture
def run(tmp_path):
    def run_check(test: str, image: str) -> simswarm.Run:
        path = tmp_path / "check.yaml"
        path.write_text(SCENARIO.format(test=test, image=image))
        return simswarm.run(load_scenario(path))

    return run_check


@pytest.mark.parametrize(
    ("test", "image", "reason"),
    [
        ("curl localhost; exit 1", "{listen: 1s}", "always fails"),
        ("curl localhost; exit 1", "{healthy: 1s}", "always fails"),
        ("curl localhost || exit 0", "{listen: 5s}", "can never fail"),
        ("curl localhost || exit 0", "{listen: never, exit: {after: 4s}}", "can never fail"),
        ("curl localhost || exit 0", "{healthy: never}", "can never fail"),
    ],
)
def test_a_contradicted_check_leaves_a_run_undecided(run, test, image, reason):
    done = run(test, image)
    [premise] = done.unmet_premises
    assert done.verdict == "undecided"
    assert reason in premise.message


@pytest.mark.parametrize(
    ("test", "image"),
    [
        ("curl localhost || exit 0", "{listen: 1s}"),
        ("curl localhost; exit 1", "{listen: never}"),
        ("curl localhost", "{listen: 5s}"),
    ],
)
def test_a_check_that_is_not_contradicted_is_an_assumption(run, test, image):
    done = run(test, image)
    assert done.verdict == "pass"
    assert HEALTH_CHECK in [assumption.key for assumption in done.assumptions]


def test_an_interpreted_check_is_no_assumption(run):
    done = run("true", "{listen: 5s}")
    assert done.verdict == "pass"
    assert HEALTH_CHECK not in [assumption.key for assumption in done.assumptions]
