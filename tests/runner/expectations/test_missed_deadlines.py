"""A missed `update` or `converged` deadline says what Swarm is waiting for."""

import re

import pytest

import simswarm
from simswarm.cli.show import print_checks, print_run_story
from simswarm.runner.state.view import ClusterView
from tests.paths import DATA

pytestmark = pytest.mark.slow

STUCK = DATA / "stuck-update.yaml"
LOST = "update awaits lost task"
CRASH = "{at: 9s, crash: w2}"


def release(config="parallelism: 3", at=10):
    update = f"service: web, image: 'web:2', update_config: {{{config}}}"
    return f"{{id: release, at: {at}s, update: {{{update}}}}}"


def docker(command, at, id=None):
    return f"{{{f'id: {id}, ' if id else ''}at: {at}s, docker: '{command}'}}"


def run(*events, web="deploy: {replicas: 3}", images="", within=40, service="web", seed=1):
    scenario = f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: 'web:1', {web}}}}}}}
images: {{{images}}}
events: [{", ".join(events)}]
expect:
  - update: {{service: {service}, state: completed, after: release, within: {within}s}}
  - converged: {{after: release, within: {within}s}}
"""
    return simswarm.run(scenario, seed=seed)


def list_waits_in_story(result):
    return [line for line in result.story() if "the update of web waits" in line]


def test_the_report_names_the_lost_task_its_node_and_the_quirk(capsys):
    result = simswarm.run(STUCK, seed=1)
    print_run_story(result._story_lines(), result._records)
    print_checks(result)
    output = capsys.readouterr().out
    (task,) = re.findall(
        r"\ds  ! the update of web waits for (web.\d), which was sent to w2 and never started\n",
        output,
    )
    wait = f"waits for {task} on w2, which is down"
    assert f"web completed  still updating: {wait}\n" in output
    assert f"\n        known Docker behavior: {LOST}" in output
    assert "hint  The cause is a Docker quirk: update awaits lost task.\n" in output
    assert result.expectations[1].message.endswith(f"within 120 s; {wait}")
    assert [entry["quirks"] for entry in result.result["expectations"]] == [[LOST], [LOST]]


HEALTH_CHECK = "healthcheck: {test: [CMD, check], interval: 5s, start_period: 10m}"
CRASH_LOOP = "'web:2': {exit: {code: 1, after: 1s}}"
UPDATE_WAITS = {
    "undetected crash": (
        (CRASH, release()),
        {"within": 5},
        r"web.\d on w2, which is down \(not yet detected\)",
        (),
    ),
    "undetected partition": (
        ("{at: 9s, partition: [[w2], [m1, w1]]}", release()),
        {"within": 5},
        r"web.\d on w2, which can't reach the leader",
        (),
    ),
    "partition": (
        ("{at: 9s, partition: [[w2], [m1, w1]]}", release()),
        {},
        r"web.\d on w2, which is down \(it can't reach the leader\)",
        (LOST,),
    ),
    "global service": (
        (CRASH, release()),
        {"web": "deploy: {mode: global}"},
        "web.w2 on w2, which is down",
        (LOST,),
    ),
    "no suitable node": (
        (docker("service update -d --constraint-add node.labels.a==b web", 10, "release"),),
        {},
        r"web.\d, which is pending \(no suitable node .*",
        (),
    ),
    "slow pull": (
        (release(),),
        {"images": "'web:2': {pull: 5m}"},
        r"web.\d, which is preparing on \w+ \(the node is fetching its image.*",
        (),
    ),
    "health check": (
        (release(),),
        {"web": HEALTH_CHECK, "images": "'web:2': {healthy: 5m}"},
        r"web.1, which is starting on \w+ \(its health check hasn't passed\)",
        (),
    ),
    "slow stop": (
        (release(),),
        {"web": "stop_grace_period: 5m", "images": "'web:1': {stop: 4m}"},
        r"the old task of web.1, which is still stopping on \w+",
        (),
    ),
    "old task on a node that was already down": (
        (CRASH, docker("service update -d --force --update-parallelism 3 web", 10), release(at=30)),
        {"web": "stop_grace_period: 5m, deploy: {replicas: 3}", "images": "'web:1': {stop: 30s}"},
        r"the old task of web.\d, whose end no node reports",
        ("update awaits silent tasks",),
    ),
    "monitor": ((release("monitor: 5m"),), {}, "the end of web's monitoring period", ()),
    "pause": (
        (release("parallelism: 1"),),
        {"images": CRASH_LOOP},
        r"an operator to resume or roll back web; web.\d has failed on \w+ \(.*exit \(1\)\)",
        (),
    ),
    "global rollback without nodes": (
        (
            docker("service update -d --force web", 2),
            "{at: 3s, drain: [m1, w1, w2]}",
            docker("service rollback -d web", 10, "release"),
        ),
        {"web": "deploy: {mode: global}"},
        "an updater for web, which Swarm hasn't started",
        ("global update without tasks",),
    ),
}


@pytest.mark.parametrize("case", UPDATE_WAITS)
def test_both_expectations_say_what_an_update_waits_for(case):
    events, options, subject, quirks = UPDATE_WAITS[case]
    for result in run(*events, **options).expectations:
        assert re.search(f"(waits|missed while waiting) for {subject}$", result.message), (
            result.message
        )
        assert result.quirks == quirks


JOB = "service create -d --name job --mode replicated-job --replicas 3 job"
SERVICE_WAITS = {
    "crash loop": (
        (release("failure_action: continue, parallelism: 3"),),
        {"images": CRASH_LOOP},
        r"web.\d, which .*; the previous task has failed on \w+ \(.*exit \(1\)\)",
        (),
    ),
    "no restart": (
        ("{id: release, at: 9s, crash: w2}",),
        {"web": "deploy: {replicas: 3, restart_policy: {condition: none}}"},
        r"web.\d on w2, which is down; Swarm doesn't restart it",
        (),
    ),
    "surplus task": (
        ("{id: release, at: 10s, scale: {web: 2}}",),
        {"web": "stop_grace_period: 5m, deploy: {replicas: 3}", "images": "'web:1': {stop: 4m}"},
        r"the old task of web.3, which is still stopping on \w+",
        (),
    ),
    "job on a lost node": (
        (docker(JOB, 10, "release"), "{at: 20s, crash: w2}"),
        {"images": "job: {exit: {code: 0, after: 20s}}"},
        r"job.\d on w2, which is down",
        ("jobs ignore nodes",),
    ),
    "new ports": (
        (
            docker(
                "service update -d --constraint-add node.hostname!=x --publish-add 80:80 web",
                10,
                "release",
            ),
        ),
        {},
        "the tasks of web to get its new ports",
        ("new placement hides new ports",),
    ),
}


@pytest.mark.parametrize("case", SERVICE_WAITS)
def test_converged_says_what_a_service_waits_for(case):
    events, options, subject, quirks = SERVICE_WAITS[case]
    result = run(*events, **options).expectations[1]
    assert re.search(f"(waits|missed while waiting) for {subject}$", result.message), result.message
    assert result.quirks == quirks


def test_a_lost_task_that_the_update_does_not_watch_is_not_blamed():
    # The replacement of a task on w1 is sent to w2, which has died in the meantime.
    crashes = "{at: 20s, crash: w1}", "{at: 26s, crash: w2}"
    result = run(release("parallelism: 1, delay: 5m"), *crashes, web="deploy: {replicas: 6}")
    assert any(
        (task["image"], task["state"], task["desired_state"]) == ("web:2", "assigned", "shutdown")
        for task in result.result["services"]["web"]["tasks"]
    )
    update = result.expectations[0]
    assert update.message == "still updating: waits for the end of web's update delay"
    assert (update.quirks, list_waits_in_story(result)) == ((), [])


def test_the_rollback_status_of_a_job_is_blamed_only_for_the_update():
    commands = docker(JOB, 1), docker("service update -d --force job", 5)
    rollback = docker("service rollback -d job", 10, "release")
    images = "job: {exit: {code: 0, after: 5m}}"
    update, converged = run(*commands, rollback, images=images, service="job").expectations
    assert update.quirks == ("rollback of job never ends",)
    assert (converged.verdict, converged.quirks) == ("fail", ())


def test_an_identical_spec_does_not_end_the_wait():
    update = run(CRASH, release(), docker("service update -d web", 30)).expectations[0]
    assert update.quirks == (LOST, "same spec keeps the old update")


def test_a_late_convergence_says_what_delayed_it():
    converged = run("{at: 9s, crash: w2, for: 60s}", release()).expectations[1]
    assert converged.measured > 40
    assert re.search(r"; missed while waiting for web.\d on w2, which is down$", converged.message)


def test_the_story_has_one_line_for_several_lost_tasks():
    result = run(CRASH, release("parallelism: 0"), web="deploy: {replicas: 9}")
    assert len(list_waits_in_story(result)) == 1


def test_a_leader_that_cannot_be_inspected_leaves_the_ordinary_causes(monkeypatch):
    monkeypatch.setattr(ClusterView, "find_simulated_node", lambda self, name: None)
    slow = run(release(), images="'web:2': {pull: 5m}").expectations[0]
    assert "missed while waiting for web.1, which is preparing" in slow.message
    lost = run(CRASH, release()).expectations[0]
    assert (lost.message, lost.quirks) == ("updating instead of completed within 40 s", ())
