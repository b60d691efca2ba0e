"""A state from before a fault doesn't pass for a recovery."""

import pytest

import simswarm

CRASH = "{id: e, at: 20s, crash: w1}"
SCALE = "{id: e, at: 20s, scale: {web: 3}}"


@pytest.mark.parametrize(
    ("begin", "events", "expect", "verdict"),
    [
        ("converged", CRASH, "converged: {within: 2m}", "undecided"),
        ("converged", SCALE, "converged: {within: 2m}", "undecided"),
        ("converged", CRASH, "running: {service: web, exactly: 2, within: 5s}", "undecided"),
        ("converged", CRASH, "{eventually: services.web.running == 2}", "undecided"),
        ("converged", CRASH, "leader_elected: {within: 5s}", "undecided"),
        ("converged", CRASH, "converged: {after: 0s}", "pass"),
        ("converged", CRASH, "converged: {after: e}", "pass"),
        ("converged", CRASH, "converged: {}, converged: {after: e}", "pass"),
        ("converged", CRASH, "converged: {}, converged: {service: db, after: e}", "undecided"),
        ("converged", CRASH, "converged: {within: 15s}, raft: {leader_changes: 0}", "undecided"),
        ("null", CRASH, "converged: {within: 15s}, raft: {leader_changes: 0}", "pass"),
        ("null", CRASH, "converged: {within: 2m}, raft: {leader_changes: 0}", "undecided"),
        ("null", CRASH, "converged: {within: 15s}", "undecided"),
        ("null", "", "converged: {within: 15s}", "pass"),
    ],
)
def test_a_deadline_without_after_must_not_pass_before_its_event(begin, events, expect, verdict):
    run = simswarm.run(f"""\
simswarm: 1
{"begin: converged" if begin == "converged" else ""}
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: nginx, deploy: {{replicas: 2}}}}, db: {{image: db}}}}}}
events: [{events}]
expect: [{expect}]
""")
    assert run.verdict == verdict
    assert verdict == "pass" or "add `after: ID`" in run.unmet_premises[0].message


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


@pytest.mark.parametrize("later", ["", ", {at: 20s, label: {m1: {unused: 'yes'}}}"])
def test_a_spread_that_a_rollout_of_constraints_ends_fails_whatever_happens_meanwhile(later):
    deploy = "{replicas: 8, update_config: {parallelism: 1, delay: 40s}}"
    update = "{service: web, constraints: [node.hostname != w3, node.hostname != w2]}"
    run = simswarm.run(f"""\
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 3}}
stack: {{services: {{web: {{image: 'web:1', deploy: {deploy}}}}}}}
events: [{{id: pin, at: 1s, update: {update}}}{later}]
expect: [spread: {{service: web, by: node, max_difference: 2, after: pin, within: 5s}}]
""")
    assert run.verdict == "fail"
