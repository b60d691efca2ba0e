"""Calls are always inferred, and without requests they affect only `availability`."""

from __future__ import annotations

import pytest

import simswarm

DATABASE_DOWN = """\
simswarm: 1
begin: converged
until: 30s
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "web:1", environment: {DB_HOST: db}, deploy: {replicas: 3}}
    db: {image: "postgres:16", deploy: {placement: {constraints: [node.hostname == w1]}}}
events: [{at: 10s, crash: w1}]
expect: [{availability: {service: web, max_downtime: 5s}}]
"""


@pytest.fixture(scope="module")
def plain():
    return simswarm.run(DATABASE_DOWN)


def test_a_service_is_down_while_its_inferred_dependency_is_down(plain):
    assert plain.verdict == "fail"
    assert "because db is down" in plain.expectations[0].message
    assert not plain.scenario.cluster.gossip


@pytest.mark.parametrize(
    "settings",
    [
        {"applications": {}},
        {"applications": {"db": {}}},
        {"applications": {"db": {"calls": [], "needs": {}}}},
        {"applications": {"web": {"takes": "10ms", "retries": 0, "resolve": "always"}}},
        {"traffic": []},
    ],
)
def test_empty_entries_and_defaults_change_nothing(plain, settings):
    run = simswarm.run(DATABASE_DOWN, set=settings)
    assert (run.digest, run.expectations) == (plain.digest, plain.expectations)


def test_inferred_calls_change_no_digest(plain):
    run = simswarm.run(DATABASE_DOWN, set={"applications": {"web": {"calls": []}}})
    assert (run.digest, run.verdict) == (plain.digest, "pass")


@pytest.mark.parametrize("written", [{"calls": ["db"]}, {"needs": {"db": "exit"}}])
def test_written_dependencies_turn_gossip_on(written):
    run = simswarm.run(DATABASE_DOWN, set={"applications": {"web": written}})
    assert run.scenario.cluster.gossip


def test_inferred_calls_are_reported_only_if_they_can_affect_the_verdict(plain):
    counted = simswarm.run(DATABASE_DOWN, set={"expect": [{"converged": {}}]})
    assert "applications.web.calls" in str(plain.remarks)
    assert "applications.web.calls" not in str(counted.remarks)


def test_calls_that_the_inference_limit_hides_make_a_pass_undecided():
    services = {"web": {"image": "web:1", "depends_on": ["db"]}, "db": {"image": "db:1"}}
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 0},
        "until": "20s",
        "events": [{"at": "1s", "deploy": {"services": services}}],
        "expect": [{"availability": {"service": "web", "max_downtime": "10s"}}],
    }
    assert simswarm.run(scenario).verdict == "pass"
    assert simswarm.run(scenario | {"x-inference-limit": 0}).verdict == "undecided"
