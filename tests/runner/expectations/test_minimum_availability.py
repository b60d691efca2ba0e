"""`availability` takes a number of tasks, and explains a failure during the first deploy."""

from __future__ import annotations

import pytest

import simswarm

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {api: {image: api, deploy: {replicas: 3}}}}
events: [{id: outage, at: 10s, crash: w1}]
until: 15s
"""


@pytest.mark.parametrize(("minimum", "verdict"), [(2, "pass"), (3, "fail")])
def test_the_minimum_may_be_a_number_of_tasks(minimum, verdict):
    expect = f"begin: converged\nexpect: [availability: {{service: api, min: {minimum}}}]"
    (result,) = simswarm.run(SCENARIO + expect).expectations
    assert (result.verdict, result.measured) == (verdict, 2)
    assert result.message == f"2 healthy tasks at 10.0 s (at least {minimum}, margin {2 - minimum})"


@pytest.mark.parametrize(
    ("expectation", "has_hint"),
    [
        ("availability: {service: api, min: 50%}", True),
        ("availability: {service: api, min: 2}", True),
        ("availability: {service: api, max_downtime: 1s}", True),
        ("always: services.api.running >= 2", True),
        ("availability: {service: api, min: 3, during: outage}", False),
        ("always: time > 5", False),
    ],
)
def test_only_a_failure_in_the_first_deploy_suggests_beginning_later(expectation, has_hint):
    (result,) = simswarm.run(f"{SCENARIO}expect:\n- {expectation}").expectations
    assert result.verdict == "fail"
    assert ("begin: converged" in result.message) == has_hint
