"""The note about expectations that passed before the first fault."""

import pytest

import simswarm


@pytest.mark.parametrize(
    ("event", "settings", "has_note"),
    [
        ("crash: w1", "{}", True),
        ("crash: w1", "{after: 1s}", False),
        ("scale: {web: 2}", "{}", False),
    ],
)
def test_only_a_pass_before_a_fault_and_without_after_gets_a_note(event, settings, has_note):
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: nginx}}}}}}
until: 21s
events: [{{at: 20s, {event}}}]
expect: [converged: {settings}]
""")
    assert any("before the first fault" in note for note in run.result["warnings"]) == has_note


@pytest.mark.parametrize("seen_by", ["both", "managers", "engines"])
def test_a_count_from_before_a_crash_does_not_pass_and_its_return_is_measured(seen_by):
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: nginx, deploy: {{replicas: 2}}}}}}}}
begin: converged
events: [{{id: loss, at: 1s, crash: w1}}]
expect: [running: {{service: web, at_least: 2, after: loss, within: 40s, seen_by: {seen_by}}}]
""")
    assert run.verdict == "pass"
    shortage = run.result["impact"]["web"]["seconds_too_few"]
    assert run.expectations[0].measured == pytest.approx(shortage, abs=0.2)


@pytest.mark.parametrize(("code", "verdict"), [(0, "pass"), (1, "fail")])
def test_the_state_before_a_command_does_not_satisfy_a_check_after_it(code, verdict):
    job = "{mode: replicated-job, restart_policy: {condition: none}}"
    run = simswarm.run(
        "simswarm: 1\n"
        "begin: converged\n"
        "cluster: {managers: 1, workers: 0}\n"
        f"stack: {{services: {{job: {{image: 'job:1', deploy: {job}}}}}}}\n"
        "images:\n"
        "  job:1: {exit: {after: 1s, code: 0}}\n"
        f"  job:2: {{exit: {{after: 2s, code: {code}}}}}\n"
        "events: [{id: night, at: 2s, update: {service: job, image: 'job:2'}}]\n"
        "expect: [{eventually: services.job.completed == 1, after: night, within: 10s}]\n"
    )
    (result,) = run.expectations
    assert result.verdict == verdict
    assert result.measured != 0


@pytest.mark.parametrize(("condition", "verdict"), [("none", "fail"), ("any", "pass")])
def test_a_state_that_a_fault_ends_permanently_does_not_pass(condition, verdict):
    deploy = f"{{restart_policy: {{condition: {condition}}}}}"
    run = simswarm.run(
        "simswarm: 1\n"
        "begin: converged\n"
        "cluster: {managers: 1, workers: 0}\n"
        f"stack: {{services: {{web: {{image: 'web:1', deploy: {deploy}}}}}}}\n"
        "events: [{id: kill, at: 1s, container: {target: web.1, exit: 137}}]\n"
        "expect: [{eventually: services.web.running == 1, after: kill, within: 10s}]\n"
        "until: 12s\n"
    )
    assert run.verdict == verdict


def test_a_count_that_is_already_true_at_a_later_fault_must_outlast_its_detection():
    run = simswarm.run("""\
simswarm: 1
cluster: {managers: 1, workers: 2}
stack: {services: {web: {image: nginx, deploy: {replicas: 3}}}}
begin: converged
events: [{at: 1s, crash: w1}, {id: second, at: 2s, crash: w2}]
expect: [running: {service: web, at_least: 3, seen_by: managers, after: second, within: 5s}]
""")
    assert run.verdict == "fail"


@pytest.mark.parametrize(
    ("condition", "after", "within", "verdict"),
    [
        ("services.web.running == 3", "loss + 2s", "5s", "fail"),
        ("services.web.running == 3", "10s", "5s", "fail"),
        ("services.web.healthy == 2", "loss + 2s", "1m", "pass"),
    ],
)
def test_only_a_state_from_before_the_fault_is_a_leftover(condition, after, within, verdict):
    run = simswarm.run(f"""\
simswarm: 1
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: nginx, deploy: {{replicas: 3}}}}}}}}
events: [{{id: loss, at: 10s, crash: w1}}]
expect: [{{eventually: {condition}, after: {after}, within: {within}}}]
""")
    assert run.verdict == verdict
