"""The story says when tasks recover, and why a task isn't restarted."""

from collections import Counter

import pytest

import simswarm
from simswarm.report.story.story import Story

NO_RESTART = "restart_policy: {condition: none}"


def write_scenario(deploy: str, events: list[str], until: int) -> str:
    return f"""\
simswarm: 1
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: "web:1", deploy: {{{deploy}}}}}}}}}
events: [{", ".join(events)}]
until: {until}s
"""


def kill(at: int, target: str = "web.1") -> str:
    return f"{{at: {at}s, may_fail: true, container: {{target: {target}, exit: 137}}}}"


def list_missing_restarts(run) -> list[str]:
    return [line.text for line in run._story_lines() if "not restarted" in line.text]


@pytest.mark.slow
def test_each_task_that_is_not_restarted_is_reported_when_it_exits():
    events = [kill(20), kill(80, "web.2"), kill(80, "web.3")]
    story = simswarm.run(write_scenario(f"replicas: 3, {NO_RESTART}", events, 100)).story()
    assert [line.strip() for line in story if "not restarted" in line] == [
        "20.0s  web.1 is not restarted: the restart condition is none",
        "80.0s  2 web tasks are not restarted: the restart condition is none",
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "code", "reason"),
    [
        ("condition: none, max_attempts: 2", 1, "the restart condition is none"),
        ("condition: on-failure, max_attempts: 2", 0, "the restart condition is on-failure"),
        ("condition: on-failure, max_attempts: 2", 1, "max_attempts (2) is reached"),
        ("max_attempts: 1", 0, "max_attempts (1) is reached"),
    ],
)
def test_the_setting_that_prevents_a_restart_is_named(policy, code, reason):
    scenario = write_scenario(f"restart_policy: {{{policy}}}", [], 60)
    run = simswarm.run(f"{scenario}images: {{'web:1': {{exit: {{after: 2s, code: {code}}}}}}}")
    assert list_missing_restarts(run) == [f"web.1 is not restarted: {reason}"]


@pytest.mark.slow
def test_both_settings_are_named_if_the_restart_policy_is_unknown():
    run = simswarm.run(write_scenario(NO_RESTART, [kill(10)], 15))
    assert "web.1 is not restarted: the restart condition or max_attempts prevents it" in [
        line.text for line in Story().tell(run.trace)
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("mode", "count"), [("replicas: 3", 1), ("mode: global", 0)])
def test_a_replica_that_is_lost_with_its_node_is_not_restarted_either(mode, count):
    run = simswarm.run(write_scenario(f"{mode}, {NO_RESTART}", ["{at: 10s, crash: w1}"], 60))
    assert len(list_missing_restarts(run)) == count


@pytest.mark.slow
@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_tasks_that_an_update_or_a_scale_removes_need_no_restart(order):
    deploy = f"replicas: 3, {NO_RESTART}, update_config: {{order: {order}}}"
    events = ["{at: 10s, update: {service: web, image: 'web:2'}}", "{at: 50s, scale: {web: 1}}"]
    assert list_missing_restarts(simswarm.run(write_scenario(deploy, events, 70))) == []


@pytest.mark.slow
def test_a_one_shot_service_just_completes():
    story = simswarm.run(write_scenario(NO_RESTART, [], 30) + "one_shot: [web]")._story_lines()
    assert story[-2].text == "the web task is running"
    assert story[-1].text.startswith("web has completed on ")
    run = simswarm.run(write_scenario(NO_RESTART, [], 5) + "one_shot: [web]\nbegin: converged")
    assert run.story()[0].endswith(": web has completed")


@pytest.mark.slow
def test_recoveries_from_faults_are_told_after_failures_are_no_longer_shown():
    events = [*map(kill, range(20, 160, 20)), "{at: 170s, crash: w1}"]
    lines = simswarm.run(write_scenario("replicas: 3", events, 220))._story_lines()
    assert Counter(line.text for line in lines)["all 3 web tasks are running"] == 1 + len(events)


@pytest.mark.slow
def test_a_container_that_is_targeted_by_task_id_is_named_by_slot_and_node():
    records = simswarm.run(write_scenario("replicas: 1", [], 10)).trace
    task = [record for record in records if record.kind == "task.state"][-1]
    run = simswarm.run(write_scenario("replicas: 1", [kill(9, f"web.{task.get('task')}")], 10))
    sentence = f"container web.1 on {task.get('assigned')} exits with 137"
    assert sentence in [line.text for line in run._story_lines()]


@pytest.mark.slow
def test_tasks_that_were_not_restarted_are_reported_before_an_update_replaces_them():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
images: {"web:1": {exit: {after: 20s, code: 1}}}
stack: {services: {web: {image: "web:1", deploy: {restart_policy: {condition: none}}}}}
events: [{at: 40s, update: {service: web, image: "web:2"}}]
""")
    assert list_missing_restarts(run) == ["web.1 is not restarted: the restart condition is none"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("replicas", "until", "recoveries"), [(2, 60, 3), (2, 120, 3), (3, 120, 2), (6, 120, 1)]
)
def test_the_story_of_a_crash_loop_does_not_end_with_a_recovery(replicas, until, recoveries):
    images = 'images: {"web:1": {exit: {after: 10s, code: 137}}}'
    run = simswarm.run(write_scenario(f"replicas: {replicas}", [], until) + images)
    assert run.story()[-1].endswith("further failures are not shown")
    # Only the recoveries after the last failure that is shown are omitted.
    assert sum("tasks are running" in line for line in run.story()) == recoveries
