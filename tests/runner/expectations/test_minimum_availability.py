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
    assert result.message == f"2 serving tasks at 10.0 s (at least {minimum}, margin {2 - minimum})"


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


SINGLE = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {api: {image: api}}}
until: 8s
"""


@pytest.mark.parametrize("action", ["remove: api", "scale: {api: 0}"])
def test_a_percentage_counts_at_least_one_desired_task(action):
    (result,) = simswarm.run(
        f"{SINGLE}events: [{{at: 1s, {action}}}]\n"
        "expect: [availability: {service: api, min: 50%}]"
    ).expectations
    assert (result.verdict, result.measured) == ("fail", 0)
    assert "with the service removed or scaled to 0" in result.message


@pytest.mark.parametrize(("name", "verdict"), [("later", "fail"), ("latre", "undecided")])
def test_a_percentage_fails_before_a_service_exists_unless_it_never_does(name, verdict):
    (result,) = simswarm.run(
        f"{SINGLE}events: [{{at: 2s, docker: service create -d --name later api}}]\n"
        f"expect: [availability: {{service: {name}, min: 100%, during: 0s..1s}}]"
    ).expectations
    assert result.verdict == verdict


GLOBAL = """\
simswarm: 1
begin: converged
cluster: {managers: %(managers)s, workers: 2}
stack: {services: {agent: {image: agent, deploy: {mode: global, %(deploy)s}}}}
events: [%(events)s]
expect:
  - availability: {service: agent, min: 100%%, during: %(during)s}
  - converged: {after: 30s}
until: 40s
"""
EXIT = "{at: 2s, container: {target: agent.w1, exit: 0}}"
LABELLED = "placement: {constraints: [node.labels.off != yes]}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("deploy", "events", "share", "convergence"),
    [
        ("restart_policy: {condition: none}", EXIT, 66.7, "fail"),
        ("restart_policy: {condition: on-failure}", EXIT, 66.7, "fail"),
        ("restart_policy: {max_attempts: 1}", f"{EXIT}, {EXIT.replace('2s', '15s')}", 66.7, "fail"),
        ("restart_policy: {condition: none}", "{at: 2s, crash: w1}", 100, "pass"),
        ("restart_policy: {condition: none}", "{at: 2s, drain: w1}", 100, "pass"),
        ("", f"{{at: 1s, pause_node: w1}}, {EXIT}", 100, "pass"),
        (LABELLED, "{at: 2s, docker: node update --label-add off=yes w1}", 100, "pass"),
        ("placement: {constraints: [node.hostname == w1]}", "{at: 2s, crash: w1}", 0, "pass"),
    ],
)
def test_a_global_service_is_desired_on_its_eligible_nodes(deploy, events, share, convergence):
    keys = {"managers": 1, "deploy": deploy, "events": events, "during": "30s..end"}
    minimum, converged = simswarm.run(GLOBAL % keys).expectations
    assert (round(minimum.measured, 1), converged.verdict) == (share, convergence)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "share"), [("pause_node: w2", 80), ("crash: {target: leader}", 60)], ids=str
)
def test_a_node_that_is_paused_or_unknown_is_still_eligible(event, share):
    deploy = "restart_policy: {condition: none}"
    events = f"{EXIT}, {{at: 3s, {event}}}"
    run = simswarm.run(
        GLOBAL % {"managers": 3, "deploy": deploy, "events": events, "during": "0s..end"}
    )
    counts = [record.desired for record in run.trace if record.kind == "service.desired"]
    assert run.expectations[0].measured == share
    assert counts == [5]


@pytest.mark.parametrize(
    ("image", "verdict", "found"),
    [
        ("{listen: 45s}", "fail", "0 serving tasks"),
        ("{command: [sleep, infinity]}", "pass", "2 healthy tasks"),
    ],
)
def test_containers_count_once_they_listen_unless_the_service_never_does(image, verdict, found):
    (result,) = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{api: {{image: "api:1", deploy: {{replicas: 2}}}}}}}}
images: {{"api:1": {image}}}
expect: [availability: {{service: api, min: 2, during: 10s..end}}]
until: 1m
""").expectations
    assert result.verdict == verdict
    assert result.message.startswith(found)
