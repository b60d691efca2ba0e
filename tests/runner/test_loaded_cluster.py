"""`Cluster.load` steps through a scenario, and `finish` returns a run that replays."""

import random
from itertools import cycle

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, ScenarioError
from simswarm.swarm.base.time import SECOND

pytestmark = pytest.mark.slow

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: nginx, ports: ["80:80"], deploy: {replicas: 2}}}}
events: [{id: outage, at: 12500ms, crash: random(workers), for: 10s}]
expect: [{converged: {after: outage, within: 40s}}]
"""
TRAFFIC = {
    "begin": "converged",
    "traffic": [{"name": "users", "to": "web", "rate": "3/s"}],
    "applications": {"web": {"takes": "700ms"}},
    "expect": [{"availability": {"flow": "users", "min": "20%"}}],
}
NEMESIS = {"nemesis": {"between": "2s..20s", "every": "4s", "for": "3s"}}
VARIANTS = {
    "plain": {},
    "until": {"until": "25300ms"},
    "begin": {"begin": "converged"},
    "traffic": TRAFFIC,
    "traffic-until": TRAFFIC | {"until": "25s"},
    "nemesis": NEMESIS,
}


def assert_replays(swarm, run, folder):
    again, is_identical = swarm.replay(swarm.scenario())
    assert is_identical
    assert (again.digest, again.verdict) == (run.digest, run.verdict)
    assert run_command(["replay", str(run.save(folder=folder)), "--verify"]) == 0


@pytest.mark.parametrize("variant", VARIANTS)
def test_uneven_slices_give_the_result_of_a_whole_run(variant, tmp_path):
    swarm = simswarm.Cluster.load(SCENARIO, seed=5, set=VARIANTS[variant])
    assert swarm.now == 0
    for seconds in (0.001, 0.37, 11.9, 0.229, 3, 1e-9, 4.75):
        swarm.advance(seconds)
    run = swarm.finish()
    whole = simswarm.run(SCENARIO, seed=5, set=VARIANTS[variant])
    assert run.result | {"timing": None} == whole.result | {"timing": None}
    assert run.lock() == whole.lock()
    assert_replays(swarm, run, tmp_path)


@pytest.mark.parametrize("variant", ["plain", "traffic", "traffic-until", "nemesis"])
def test_endless_processes_run_to_the_end_of_a_run_that_replays(variant, tmp_path, monkeypatch):
    monkeypatch.setattr("simswarm.runner.rest.RestWait.grace", 10 * SECOND)
    settings = (
        VARIANTS[variant]
        if "traffic" in variant
        else VARIANTS[variant] | {"cluster.requests": True}
    )
    swarm = simswarm.Cluster.load(SCENARIO, set=settings)
    env = swarm.env
    rng = random.Random(1)
    sent = []

    def send_requests():
        while True:
            yield env.timeout(rng.expovariate(1))
            swarm.act(request={"node": "m1", "port": 80})
            sent.append(env.now)

    def scale():
        for replicas in cycle((3, 2)):
            yield env.timeout(5)
            swarm.act(scale={"web": replicas}, may_fail=True)

    env.process(send_requests())
    env.process(scale())
    swarm.advance("3s")
    run = swarm.finish()
    assert 25 <= run.until < 80
    assert run.until - 5 < sent[-1] < run.until
    assert_replays(swarm, run, tmp_path)


def test_a_failed_command_that_the_caller_has_seen_leaves_the_verdict_alone(tmp_path):
    swarm = simswarm.Cluster.load(SCENARIO)
    with pytest.raises(simswarm.CommandFailed):
        swarm.docker("service rm nothing")
    run = swarm.finish()
    assert run.verdict == "pass"
    assert_replays(swarm, run, tmp_path)


def test_a_failed_event_of_the_scenario_is_reported_by_the_verdict(tmp_path):
    events = [{"at": "1s", "docker": "config rm nothing"}]
    swarm = simswarm.Cluster.load(SCENARIO, set={"events": events, "expect": []})
    swarm.advance("5s")
    swarm.docker("service ls")
    run = swarm.finish()
    assert [premise.event for premise in run.unmet_premises] == [0]
    assert_replays(swarm, run, tmp_path)


@pytest.mark.parametrize("settings", [{}, {"until": "30s"}])
def test_a_run_that_was_advanced_past_its_end_replays(settings, tmp_path):
    swarm = simswarm.Cluster.load(SCENARIO, set=settings)
    swarm.advance("150s")
    run = swarm.finish()
    assert run.until == 150
    assert_replays(swarm, run, tmp_path)


def test_paths_are_relative_to_the_scenario_file(tmp_path):
    (tmp_path / "app").mkdir()
    (tmp_path / "app/stack.yml").write_text("services: {web: {image: nginx, env_file: web.env}}")
    (tmp_path / "app/web.env").write_text("COLOR=blue\n")
    (tmp_path / "a.yaml").write_text("simswarm: 1\nstack: app/stack.yml\nuntil: 9s\n")
    swarm = simswarm.Cluster.load(tmp_path / "a.yaml")
    swarm.advance("5s")
    assert "COLOR=" in swarm.docker("service inspect web")
    assert_replays(swarm, swarm.finish(), tmp_path)


def test_a_finished_swarm_can_only_be_read():
    swarm = simswarm.Cluster(managers=1, workers=0)
    run = swarm.finish()
    for change in (
        lambda: swarm.advance(1),
        lambda: swarm.crash("m1"),
        lambda: swarm.docker("info"),
    ):
        with pytest.raises(FailedPrecondition, match="has ended this run"):
            change()
    assert swarm.finish() is run
    assert swarm.digest == run.digest


def test_a_request_without_applications_is_refused():
    with pytest.raises(InvalidSpec, match="requests: on"):
        simswarm.Cluster.load(SCENARIO).act(request={"node": "m1", "port": 80})


def test_a_hunt_is_refused():
    with pytest.raises(ScenarioError, match="is a Raft-only hunt"):
        simswarm.Cluster.load("simswarm: 1\ncluster: {managers: 3, workers: 0}\nx-hunt: {}\n")
