"""Tests that a state from before a node's return has taken effect doesn't give a pass."""

import pytest

import simswarm

pytestmark = pytest.mark.slow

RESTART = "{at: 5s, crash: w2}, {id: back, at: 40s, restart: w2}"
RESUME = "{at: 5s, pause: w2}, {id: back, at: 40s, resume: w2}"
HEAL = "{at: 5s, partition: [[w2], [m1, w1]]}, {id: back, at: 40s, heal: all}"
JOIN = "{id: back, at: 40s, join: w3}"
ACTIVATE = "{at: 5s, drain: w2}, {id: back, at: 40s, activate: w2}"
SPREAD = "spread: {service: web, by: node, max_difference: 1, after: back, within: 40s}"


def run(events, expectation, *, deploy="{replicas: 6}", until="90s"):
    return simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: nginx, deploy: {deploy}}}}}}}
events: [{events}]
expect: [{{{expectation}}}]
until: {until}
""")


@pytest.mark.parametrize("events", [RESTART, RESUME, HEAL, JOIN, ACTIVATE])
@pytest.mark.parametrize("other", ["", "docker: node ls", "docker: node update --label-add a=b w1"])
def test_a_spread_that_leaves_out_the_returning_node_fails(events, other):
    if other:
        events += f", {{at: 40010ms, {other}}}"
    assert run(events, SPREAD).expectations[0].verdict == "fail"


def test_a_spread_is_measured_until_the_returned_node_has_its_tasks():
    events = RESTART + ", {at: 50s, docker: service update --force -d --update-parallelism 0 web}"
    (result,) = run(events, SPREAD).expectations
    assert result.verdict == "pass"
    assert result.measured > 10


def test_a_run_that_ends_while_the_node_boots_is_undecided():
    (result,) = run(RESTART, SPREAD, until="42s").expectations
    assert result.verdict == "undecided"
    assert "before Swarm knew the state of w2" in result.message


@pytest.mark.parametrize(
    ("condition", "verdict"),
    [
        ("services.web.min_per_node == 2", "fail"),
        ("services.web.running == 8", "fail"),
        ("services.web.running == 6", "pass"),
        ("services.web.running > services.web.healthy", "pass"),
        ("nodes.w2.up", "pass"),
    ],
)
def test_the_old_tasks_of_a_returned_node_do_not_give_a_pass(condition, verdict):
    assert run(RESTART, f"eventually: {condition}, after: back").expectations[0].verdict == verdict


@pytest.mark.parametrize("other", ["docker: node ls", "docker: service logs web", "note: hello"])
def test_an_event_that_only_observes_does_not_explain_the_end_of_a_state(other):
    events = (
        f"{{id: kill, at: 20s, container: {{target: web.1, exit: 1}}}}, {{at: 20001ms, {other}}}"
    )
    expectation = "eventually: services.web.running == 1, after: kill, within: 10s"
    done = run(events, expectation, deploy="{restart_policy: {condition: none}}")
    assert done.expectations[0].verdict == "fail"


def test_an_event_before_swarm_notices_a_crash_does_not_explain_the_end_of_a_state():
    events = "{id: loss, at: 20s, crash: w2}, {at: 22s, docker: node update --label-add a=b w1}"
    expectation = (
        "running: {service: web, at_least: 3, seen_by: managers, after: loss, within: 40s}"
    )
    assert run(events, expectation, deploy="{mode: global}").expectations[0].verdict == "fail"


def test_the_verdict_and_the_note_name_the_node_that_a_global_service_has_left():
    deploy = "{mode: global, restart_policy: {condition: none}}"
    done = run(RESTART, "converged: {after: back}", deploy=deploy)
    (result,) = done.expectations
    assert result.verdict == "fail"
    assert "web is not running on w2" in result.message
    assert any(
        note.startswith("web is running ") and "w2" in note for note in done.result["warnings"]
    )
