"""Reports explain what a convergence time or a task count depends on."""

import pytest

from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web:
      image: web:1
      deploy: {replicas: 3, update_config: {parallelism: 3, monitor: 5s}}
events:
  - {id: drain, at: 1s, drain: w1}
  - {at: 20s, update: {service: web, image: "web:2"}}
expect:
  - converged: {after: drain, within: 15s}
"""
LONG_MONITOR = {"stack.services.web.deploy.update_config.monitor": "30s"}


@pytest.fixture
def run(tmp_path):
    file = tmp_path / "s.yaml"
    file.write_text(SCENARIO)
    return lambda settings: play(load_scenario(file, settings))


def test_a_count_of_current_tasks_is_explained_outside_the_trace(run):
    finished = run(LONG_MONITOR)
    remark = "web has 3 running, but only 0 with the current spec"
    assert remark in finished.result["expectations"][-1]["message"]
    assert not any(remark in record.get("message", "") for record in finished.trace)


def test_a_sweep_notes_an_interrupted_stable_period(run):
    [note] = describe_run(run(LONG_MONITOR))
    assert "the effects of another event" in note
    assert describe_run(run({})) == []


def test_the_moment_after_an_election_is_no_interrupted_stable_period(run):
    crash = {"id": "drain", "at": "5s", "crash": "leader"}
    finished = run({"cluster.managers": 3, "cluster.network.latency": "10ms", "events": [crash]})
    assert not any("another event" in note for note in describe_run(finished))
