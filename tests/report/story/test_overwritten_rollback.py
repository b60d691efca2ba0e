"""An update that was rolled back is reported as such, even if Swarm then sets `completed`."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 3}
stack:
  services:
    web:
      image: shop:1
      ports: ["8080:80"]
      deploy:
        replicas: 3
        placement: {constraints: [node.role==worker]}
        update_config: {failure_action: rollback, order: start-first}
begin: converged
images: {"shop:2": {exit: {after: 1s, code: 1}}}
traffic: [{to: web, rate: 1/s}]
events:
  - {at: 10s, update: {service: web, image: "shop:2"}}
  - {at: 40s, update: {service: web, image: "shop:3"}}
"""


@pytest.fixture(scope="module")
def rolled_back():
    run = simswarm.run(SCENARIO + "until: 35s", seed=1)
    assert run.result["services"]["web"]["update_state"] == "completed"
    return run


def test_the_story_does_not_call_the_update_complete(rolled_back):
    story = "\n".join(line.text for line in Story().tell(rolled_back.trace))
    assert "update of web is complete" not in story
    assert "web stays rolled back" in story


def test_a_sweep_counts_the_rollback(rolled_back):
    assert describe_run(rolled_back) == [
        "event 2 (update) didn't go as written",  # The run ends before it.
        "the update of web was rolled back",
    ]


def test_the_update_is_not_expected_to_be_complete():
    expect = "expect: [update: {service: web, state: completed}]\n"
    (result,) = simswarm.run(f"{SCENARIO}{expect}until: 35s", seed=1).expectations
    assert result.verdict == "fail"
    assert result.message.startswith("rollback_completed instead of completed")


def test_a_later_update_has_its_own_outcome():
    run = simswarm.run(SCENARIO + "until: 90s", seed=1)
    assert run.result["services"]["web"]["update_outcome"] == "completed"
