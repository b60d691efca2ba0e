"""Reports name the tasks that are running but missing from DNS and the load balancer."""

from __future__ import annotations

import pytest
import yaml

import simswarm
from simswarm.report.task_path.text import explain_task_path
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow

UNBOUND_TASKS = "running tasks were missing from DNS and the load balancer at the end"
SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    t:
      image: t:1
      networks: [default]
      healthcheck: {test: [CMD, /hc], interval: 5s, start_period: 90s}
      deploy: {placement: {constraints: [node.role==worker]}, update_config: {order: start-first}}
images: {"t:2": {listen: 30s}}
until: 150s
expect:
  - availability: {service: t, max_downtime: 10s}
  - availability: {service: t, min: 1, during: 140s..end}
events:
"""
INTERRUPTED_START = """
  - {at: 1s, update: {service: t, image: "t:2"}}
  - {at: 6s, crash: {target: m1, graceful: true}, for: 2s}
"""


@pytest.fixture(scope="module")
def run():
    return simswarm.run(SCENARIO + INTERRUPTED_START)


def test_a_downtime_names_the_cause_that_lasted_longest(run):
    assert "missing from DNS and the load balancer" in run.expectations[0].message


def test_min_does_not_count_an_unbound_task_and_the_run_notes_it(run):
    assert run.expectations[1].verdict == "fail"
    (note,) = (note for note in run.result["warnings"] if note.startswith(UNBOUND_TASKS))
    assert "(t.1)" in note
    assert "service update --force t" in note
    assert UNBOUND_TASKS in describe_run(run)


def test_a_forced_update_removes_the_note():
    remedy = "  - {at: 60s, docker: service update --detach --force t}"
    run = simswarm.run(SCENARIO + INTERRUPTED_START + remedy)
    assert list(run.trace.records("task.unbound"))
    assert UNBOUND_TASKS not in describe_run(run)


def test_the_path_of_the_task_mentions_the_interrupted_start(run):
    assert any("moby#35508" in line for line in explain_task_path(run.trace, "t.1"))


def test_a_crash_is_a_different_cause_for_shrinking(run):
    crashed = simswarm.run(SCENARIO + "  - {at: 1s, crash: w1}").expectations[0]
    assert crashed.verdict == run.expectations[0].verdict == "fail"
    assert crashed.cause != run.expectations[0].cause


def run_with(ports, expectation):
    scenario = yaml.safe_load(SCENARIO + INTERRUPTED_START)
    scenario["stack"]["services"]["t"]["ports"] = ports
    return simswarm.run(scenario | {"expect": [expectation]})


@pytest.mark.parametrize(
    "expectation",
    [
        {"converged": {"after": "20s"}},
        {"update": {"service": "t", "state": "completed", "after": "1s"}},
        {"running": {"service": "t", "at_least": 1, "during": "140s..end"}},
    ],
)
def test_no_run_passes_by_counting_an_unbound_task_that_has_clients(expectation):
    (premise,) = run_with(["80:80"], expectation).unmet_premises
    assert "seen_by: managers" in premise.message
    assert run_with([], expectation).verdict == "pass"


def test_the_managers_count_an_unbound_task():
    counted = {"service": "t", "at_least": 1, "during": "140s..end", "seen_by": "managers"}
    assert run_with(["80:80"], {"running": counted}).verdict == "pass"


@pytest.mark.parametrize(("ports", "verdict"), [(["80:80"], "fail"), ([], "pass")])
def test_min_does_not_count_tasks_that_clients_cannot_reach(ports, verdict):
    web = {"image": "web:1", "ports": ports, "deploy": {"mode": "global"}}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 3},
        "stack": {"services": {"web": web}},
        "events": [{"id": "cut", "at": "1s", "partition": [["w1"]], "for": "5s"}],
        "expect": [{"availability": {"service": "web", "min": 4, "during": "cut"}}],
    }
    assert simswarm.run(scenario).verdict == verdict
