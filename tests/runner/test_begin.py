"""`begin: converged`: time 0 is when the stacks are ready."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.check.invariant import Invariant
from simswarm.report.facts.history import RunHistory
from simswarm.report.plots.timeline import build_event_labels
from simswarm.runner.fork import fork_scenario
from simswarm.runner.interactive import NotConverged
from simswarm.runner.results.bundle import Bundle, find_first_difference
from simswarm.runner.runner import ScenarioRunner, play
from simswarm.runner.seek import replay_until
from simswarm.runner.state.readiness import describe_missed_join
from simswarm.scenario.loading.load import load_scenario
from simswarm.serve.session import Session
from simswarm.swarm.base.errors import FailedPrecondition, ScenarioError
from simswarm.swarm.base.time import SECOND
from tests.explained import explain_task

NOWHERE = "deploy: {placement: {constraints: [node.labels.ssd == true]}}"


def text(service: str = "", image: str = "{}", more: str = "", cluster: str = "") -> str:
    return f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 1, client: 28, {cluster}}}
stack: {{services: {{web: {{image: "web:1", {service}}}}}}}
images: {{"web:1": {image}}}
{more}
"""


def test_the_first_deploy_lies_before_time_0_and_is_no_outage():
    expect = "expect: [{availability: {service: web, max_downtime: 0s}}]"
    done = simswarm.run(text(image="{listen: 5m}", more=expect))
    assert done.verdict == "pass"
    (task,) = done.result["services"]["web"]["tasks"]
    (listens,) = done.trace.records("engine.listen")
    assert task["created"] < task["started"] < -299
    assert -SECOND < listens.t_ns < 0
    assert done.result["raft"]["leader_changes"][0]["at"] < task["created"]
    assert [record.t_ns for record in done.trace] == sorted(record.t_ns for record in done.trace)
    assert done.story() == ["    0.0s  swarm has converged, leader m1: web is running 1 task"]


def test_no_request_fails_on_any_node_and_the_tables_are_right_at_time_0():
    more = """
until: 3s
traffic: [{to: web, rate: 50/s}]
expect:
  - {availability: {service: web, failed_requests: 0}}
  - {always: "nodes.w1.gossip_mismatch == '' && nodes.m1.gossip_mismatch == ''"}
"""
    done = simswarm.run(text('ports: ["80:80"]', "{listen: 0s}", more))
    assert [expectation.verdict for expectation in done.expectations] == ["pass", "pass"]


@pytest.mark.parametrize(
    ("service", "image", "opening"),
    [
        ("", "{listen: never}", "web is running 1 task"),
        ("deploy: {replicas: 0}", "{}", "web is running 0 tasks"),
        (
            "deploy: {mode: global, restart_policy: {condition: none}}",
            "{}",
            "web is running 2 tasks",
        ),
        ("deploy: {mode: global-job}", "{exit: 20s}", "web is done"),
        ("deploy: {mode: replicated-job}", "{exit: 20m}", "web is done"),
        (
            "deploy: {restart_policy: {condition: on-failure}}",
            "{exit: 1s}",
            "web is running 0 tasks",
        ),
    ],
)
@pytest.mark.slow
def test_the_run_begins_when_the_stacks_count_as_ready(service, image, opening):
    done = simswarm.run(text(service, image, "until: 1s"))
    assert done.verdict == "pass"
    assert done.story()[0].endswith(opening)
    assert not [record for record in done.trace.records("engine.container") if record.t_ns >= 0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "image", "reason"),
    [
        (NOWHERE, "{}", "web is running 0 of 1 task: web.1 is pending (no suitable node"),
        ("", "{exit: {after: 1s, code: 3}}", "web"),
        ("deploy: {mode: replicated-job}", "{}", "web is not complete"),
    ],
)
def test_a_swarm_that_never_converges_fails_the_run(service, image, reason):
    more = "until: 5s\nevents: [{at: 1s, crash: w1}]\nexpect: [{always: 'raft.members == 1'}]"
    done = simswarm.run(text(service, image, more))
    assert done.verdict == "fail"
    begin, own = done.expectations
    assert (begin.name, begin.verdict, own.verdict) == ("begin", "fail", "undecided")
    assert begin.message.startswith("not converged after 5m")
    assert reason in begin.message
    assert not done.trace.records("event")
    assert simswarm.run(done.lock()).digest == done.digest


def test_a_missing_external_network_is_the_reason():
    more = "networks: [edge]}}, networks: {edge: {external: true"
    message = simswarm.run(text(more)).expectations[0].message
    assert "the stack was not deployed" in message
    assert "edge" in message


def test_never_makes_no_allowance_for_the_first_deploy():
    done = simswarm.run(text(more="until: 2s\nexpect: [{never: services.web.running < 2}]"))
    assert (done.verdict, done.expectations[0].at_ns) == ("fail", 0)


def test_explain_repeats_a_decision_from_before_time_0():
    found = explain_task(load_scenario(text()), "web.1", SECOND)
    assert found.decided < found.since < 0
    assert found.decision is not None
    assert [candidate.node for candidate in found.decision.candidates if candidate.chosen] == [
        found.node
    ]


def test_a_run_that_never_began_can_be_shown_at_any_time():
    runner = replay_until(load_scenario(text(NOWHERE)), 7 * SECOND)
    assert (runner.end, runner.world.t) == (7 * SECOND, 7 * SECOND + 1)


def test_a_fork_is_the_same_run_up_to_its_moment():
    scenario = load_scenario(text(more="until: 9s"))
    runs = play(scenario), play(fork_scenario(scenario, 5 * SECOND, ["scale: {web: 2}"]))
    plain, fork = ([record for record in run.trace if record.t_ns < 5 * SECOND] for run in runs)
    assert plain == fork
    assert runs[0].digest != runs[1].digest


def test_the_first_difference_is_not_merely_another_time_0(tmp_path):
    runs = (simswarm.run(text(image=f"{{listen: {n}s}}", more="until: 1s")) for n in (2, 9))
    a, b = (Bundle(run.save(folder=tmp_path)) for run in runs)
    assert find_first_difference(a, b)["a"]["kind"] == "engine.listen"


def test_violations_are_dated_from_time_0_while_the_clock_runs_on():
    times = iter((3, 12))
    invariant = Invariant("rule", lambda: next(times))
    invariant.fail("early")
    invariant.move_origin(10)
    invariant.fail("late")
    assert [violation.at_ns for violation in invariant.violations] == [-7, 2]


def test_progress_is_reported_while_it_waits_and_can_end_the_wait():
    def progress(now, end):
        assert end == 0
        if now > 30 * SECOND:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        ScenarioRunner(load_scenario(text(NOWHERE))).form(progress)


@pytest.mark.slow
def test_a_cluster_can_begin_converged():
    stack = {"services": {"web": {"image": "web:1"}}}
    swarm = simswarm.Cluster(1, 0, stack=stack, begin="converged")
    assert (swarm.now, swarm.services["web"]["running"]) == (0, 1)
    with pytest.raises(NotConverged, match="manifest unknown"):
        simswarm.Cluster(
            1, 0, stack=stack, begin="converged", images={"web:1": {"pull": "missing"}}
        )


def test_serve_refuses_a_swarm_that_never_converges():
    with pytest.raises(FailedPrecondition, match=r"web\.1 is pending"):
        Session(load_scenario(text(NOWHERE)), 1)


def test_a_swarm_that_is_not_formed_is_refused():
    with pytest.raises(ScenarioError, match="requires a swarm that is already formed"):
        load_scenario("simswarm: 1\nbegin: converged\ncluster: {formed: false}\n")


def test_plots_name_a_deploy_by_its_id():
    event = "events: [{id: v2, at: 1s, deploy: {stack: {services: {web: {image: 'web:2'}}}}}]"
    records = simswarm.run(text(more=f"until: 2s\n{event}")).trace
    assert build_event_labels(records, RunHistory(records)) == [(1.0, "v2: stack deploy")]


@pytest.mark.slow
def test_time_0_waits_until_every_node_knows_who_is_on_each_network(monkeypatch):
    scenario = """
simswarm: 1
begin: converged
cluster: {leader: m1}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}, api: {image: "api:1"}}}
applications: {web: {calls: [api]}}
until: 1ms
"""

    def hole_at_time_0(seed: int) -> str:
        runner = ScenarioRunner(load_scenario(scenario, {"seed": seed}))
        runner.run()
        return describe_missed_join(runner.simulation.view)

    with monkeypatch.context() as patched:
        patched.setattr("simswarm.runner.startup.describe_missed_join", lambda view: "")
        seed = next(filter(hole_at_time_0, range(9, 100)))  # Seed 9 has a hole.
    assert hole_at_time_0(seed) == ""
