"""A state that passes must last: until Swarm is idle, and a leftover until its deadline."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.expectations.checker import ExpectationResult

pytestmark = pytest.mark.slow

LEFTOVER = "(a state from before the event must last, even for `eventually`)"
MOMENT = "(`eventually` checks a moment)"
RELEASE = "{id: it, at: 2s, update: {service: web, image: 'web:2'}}"
BAD_RELEASE = "{id: it, at: 2s, update: {service: web, image: 'web:2'}, may_fail: true}"
LABEL = "docker: node update --label-add unused=1 m1"
ON_WORKERS = "placement: {constraints: [node.role == worker]}"
RECOVERIES = [
    "running: {service: web, at_least: 2, %s}",
    "spread: {service: web, by: node, max_difference: 2, %s}",
    "placement: {service: web, only: workers, %s}",
]
"""Expectations that hold for two replicas on the two workers, but not without any task."""
ALL_KINDS = [
    *RECOVERIES,
    "converged: {service: web, %s}",
    "eventually: services.web.healthy == 2, %s",
]


def check(expectation: str, *events: str, **settings: str) -> ExpectationResult:
    (result,) = play(expectation, *events, **settings).expectations
    return result


def play(
    expectation: str, *events: str, deploy: str = ON_WORKERS, image: str = "", rest: str = ""
) -> simswarm.Run:
    """Check an expectation about two replicas. `image` is the behavior of the release `web:2`."""
    return simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: "web:1", deploy: {{replicas: 2, {deploy}}}}}}}}}
copy: {{services: {{web: {{tasks: [w1, w2]}}}}}}
images: {{"web:2": {{{image}}}}}
events: [{", ".join(events)}]
expect: [{{{expectation}}}]
{rest}
""")


# ── a recovery ───────────────────────────────────────────────────────────────────────────────

SLOW_ROLLOUT = f"{ON_WORKERS}, update_config: {{delay: 20s, failure_action: continue}}"


@pytest.mark.parametrize("kind", RECOVERIES)
@pytest.mark.parametrize(("image", "verdict"), [("start: fail", "fail"), ("", "pass")])
def test_a_state_must_outlast_a_rollout_that_ends_after_the_deadline(kind, image, verdict):
    deploy = SLOW_ROLLOUT.replace("delay", "order: start-first, delay")
    result = check(kind % "after: it, within: 1s", RELEASE, deploy=deploy, image=image)
    assert result.verdict == verdict


def test_a_task_that_moves_after_the_deadline_ends_a_placement():
    placement = "placement: {service: web, only: workers, after: it, within: 5s}"
    assert check(placement, "{id: it, at: 2s, crash: w1}", deploy="").verdict == "fail"


def test_the_time_is_the_start_of_the_period_that_lasted():
    running = "running: {service: web, exactly: 2, after: it, within: 1m}"
    result = check(running, RELEASE, deploy=SLOW_ROLLOUT)
    assert result.verdict == "pass"
    assert 20 < result.measured < 30  # Two tasks also run during the delay between the batches.


def test_a_brief_state_fails_as_a_recovery_and_passes_as_a_moment():
    keys = "after: it, within: 10s"
    running = f"running: {{service: web, image: 'web:2', exactly: 1, {keys}}}"
    result = check(running, RELEASE, deploy=SLOW_ROLLOUT)
    assert result.verdict == "fail"
    assert f"; it held from 6.0 s only until 29.9 s {MOMENT}" in result.message
    moment = f"eventually: \"services.web.images['web:2'] == 1\", {keys}"
    assert check(moment, RELEASE, deploy=SLOW_ROLLOUT).verdict == "pass"


def test_a_failure_does_not_offer_eventually_for_a_state_that_came_too_late():
    running = "running: {service: web, image: 'web:2', exactly: 1, after: it, within: 1s}"
    result = check(running, RELEASE, deploy=SLOW_ROLLOUT)
    assert "; it held from 6.0 s only until 29.9 s; seen by" in result.message


def test_a_count_does_not_pass_between_the_exits_of_a_crash_loop():
    running = "running: {service: web, image: 'web:2', at_least: 1, after: it, within: 30s}"
    assert check(running, RELEASE, image="exit: {after: 2s, code: 1}").verdict == "fail"


def test_a_crash_loop_does_not_keep_swarm_busy():
    running = "running: {service: web, at_least: 1, after: it, within: 1m}"
    crash = "{at: 40s, crash: workers}"
    assert check(running, RELEASE, crash, image="start: fail").verdict == "pass"


def test_an_old_task_that_stops_beside_a_crash_loop_keeps_swarm_busy():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: "web:1"
      stop_grace_period: 90s
      deploy: {update_config: {order: start-first, failure_action: continue}}
images: {"web:1": {sigterm: ignore}, "web:2": {start: fail}}
events: [{id: it, at: 2s, update: {service: web, image: "web:2"}}]
expect: [running: {service: web, at_least: 1, after: it, within: 3s}]
""")
    assert run.verdict == "fail"


def test_swarm_is_not_idle_while_an_isolated_leader_runs_the_only_task():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 0}
stack: {services: {web: {image: "web:1"}}}
copy: {services: {web: {tasks: [m1]}}}
events: [{id: it, at: 2s, partition: [[m1]]}]
expect: [running: {service: web, at_most: 1, after: it, within: 1s}]
""")
    assert run.verdict == "fail"


def test_a_task_that_is_starting_keeps_swarm_busy():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1"}}}
images: {"web:1": {pull: 20s}}
events: [{id: it, at: 2s, scale: {web: 2}}]
expect: [running: {service: web, exactly: 1, after: it, within: 5s}]
""")
    assert run.verdict == "fail"


# ── later events ─────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("kind", ALL_KINDS)
def test_an_event_excuses_nothing_while_swarm_works_on_the_first(kind):
    deploy = f"{ON_WORKERS}, update_config: {{parallelism: 0}}"
    expectation = kind % "after: it, within: 30s"
    result = check(
        expectation, RELEASE, f"{{at: 3s, {LABEL}}}", deploy=deploy, image="pull: 5s, start: fail"
    )
    assert result.verdict == "fail"


@pytest.mark.parametrize("kind", ALL_KINDS)
def test_an_event_that_finds_swarm_idle_may_end_a_leftover(kind):
    events = f"{{id: it, at: 2s, {LABEL}}}", "{at: 10s, crash: workers}"
    result = check(kind % "after: it, within: 30s", *events)
    assert (result.verdict, result.measured) == ("pass", 0)


@pytest.mark.parametrize(("duration", "verdict"), [("5s", "pass"), ("200ms", "fail")])
def test_the_end_of_a_for_may_end_a_state_if_swarm_is_idle(duration, verdict):
    running = "running: {service: web, at_most: 1, after: it, within: 10s}"
    (result,) = simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: "web:1", deploy: {{mode: global}}}}}}}}
events: [{{id: it, at: 2s, drain: w1, for: {duration}}}]
expect: [{{{running}}}]
""").expectations
    assert result.verdict == verdict


# ── a state from before the event ────────────────────────────────────────────────────────────


def check_dependent_service(expectation: str, within: str) -> ExpectationResult:
    """Check a service that an outage of its database ends 15 s later, without a restart."""
    (result,) = simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2}}
stack:
  services:
    web:
      image: "web:1"
      healthcheck: {{test: [CMD, check], interval: 5s, retries: 4}}
      deploy:
        replicas: 2
        restart_policy: {{condition: none}}
        placement: {{constraints: [node.hostname == w2]}}
    db: {{image: "db:1", deploy: {{placement: {{constraints: [node.hostname == w1]}}}}}}
applications: {{web: {{needs: {{db: unhealthy}}}}}}
events: [{{id: it, at: 2s, crash: w1}}]
expect: [{{{expectation % f"after: it, within: {within}"}}}]
""").expectations
    return result


@pytest.mark.parametrize("kind", [ALL_KINDS[0], *ALL_KINDS[2:]])
def test_a_leftover_must_last_until_the_deadline(kind):
    result = check_dependent_service(kind, "1m")
    assert result.verdict == "fail"
    assert "; it held from 0.0 s only until " in result.message
    assert LEFTOVER in result.message


@pytest.mark.parametrize("kind", RECOVERIES)
def test_a_leftover_before_the_first_crash_of_a_release_leaves_the_run_undecided(kind):
    deploy = f"{ON_WORKERS}, update_config: {{order: start-first, parallelism: 0}}"
    image = "exit: {after: 40s, code: 1}"
    run = play(kind % "after: it, within: 5s", RELEASE, deploy=deploy, image=image)
    assert run.verdict == "undecided"
    assert run.unmet_premises[0].message == "the release of web crashes: a new task exited with 1"


@pytest.mark.parametrize("kind", RECOVERIES)
@pytest.mark.parametrize("code", [0, 1])
@pytest.mark.parametrize("restart", ["condition: none", "delay: 30s"])
def test_a_leftover_that_ends_after_its_deadline_does_not_pass(kind, code, restart):
    update = "update_config: {order: start-first, parallelism: 0}"
    settings = {
        "deploy": f"{ON_WORKERS}, {update}, restart_policy: {{{restart}}}",
        "image": f"exit: {{after: 40s, code: {code}}}",
        "rest": "until: 90s",
    }
    assert check(kind % "after: it, within: 1m", BAD_RELEASE, **settings).verdict == "fail"
    run = play(kind % "after: it, within: 5s", BAD_RELEASE, **settings)
    (result,) = run.expectations
    assert (run.verdict, result.verdict) == ("undecided", "undecided")
    assert result.message.startswith("the state from before the event held only until 4")
    assert result.message.endswith("although no later event fired; set a longer `within`")


@pytest.mark.parametrize("kind", RECOVERIES)
def test_a_leftover_passes_if_a_later_event_ends_it(kind):
    events = RELEASE, "{at: 1m, scale: {web: 0}}"
    deploy = f"{ON_WORKERS}, update_config: {{order: start-first, parallelism: 0}}"
    assert check(kind % "after: it, within: 5s", *events, deploy=deploy).verdict == "pass"


def test_a_leftover_passes_if_the_end_of_a_fault_ends_it():
    run = simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 1}}
stack: {{services: {{web: {{image: "web:1", deploy: {{mode: global}}}}}}}}
events: [{{at: 1s, drain: w1, for: 1m}}, {{id: it, at: 30s, {LABEL}}}]
expect:
  - placement: {{service: web, never: w1, after: it, within: 5s}}
  - placement: {{service: web, never: w1, during: end}}
""")
    assert [result.verdict for result in run.expectations] == ["pass", "fail"]


@pytest.mark.parametrize("kind", [RECOVERIES[0], RECOVERIES[2]])
def test_a_leftover_passes_if_a_dependency_ends_it_after_the_deadline(kind):
    assert check_dependent_service(kind, "10s").verdict == "pass"


@pytest.mark.parametrize(("crash_at", "verdict"), [("25s", "pass"), ("15s", "fail")])
def test_only_an_event_after_the_deadline_confirms_a_state_in_a_monitoring_period(
    crash_at, verdict
):
    running = "running: {service: web, image: 'web:2', exactly: 2, after: it, within: 20s}"
    deploy = f"{ON_WORKERS}, update_config: {{monitor: 1m}}"
    assert (
        check(running, RELEASE, f"{{at: {crash_at}, crash: w1}}", deploy=deploy).verdict == verdict
    )


def test_a_later_event_confirms_a_canary_but_no_state_that_the_update_has_yet_to_end():
    deploy = f"{ON_WORKERS}, update_config: {{delay: 10m}}"
    events = RELEASE, "{at: 1m, update: {service: web, image: 'web:3'}}"
    running = "running: {service: web, image: '%s', at_least: 1, after: it, within: 20s}"
    assert check(running % "web:2", *events, deploy=deploy).verdict == "pass"
    assert check(running % "web:1", *events, deploy=deploy).verdict == "fail"


def test_a_pass_of_converged_is_undecided_if_the_run_ends_unconverged():
    result = check_dependent_service("converged: {service: web, %s}", "10s")
    assert result.verdict == "undecided"
    assert result.message.startswith("converged at 2.0 s, but not at the end of the run (web 0/2")


def test_a_clean_shutdown_delays_convergence():
    shutdown = "{id: it, at: 2s, crash: {target: w1, graceful: true}}"
    result = check("converged: {after: it, within: 10s}", shutdown)
    assert result.verdict == "fail"
    assert result.measured > 15


def test_the_return_of_a_node_without_tasks_does_not_withdraw_a_convergence():
    events = "{at: 1s, join: w3}", "{id: it, at: 10s, crash: w3, for: 30s}"
    result = check("converged: {after: it, within: 2m}", *events)
    assert (result.verdict, result.measured) == ("pass", 0)


@pytest.mark.parametrize(("code", "verdict"), [(0, "pass"), (1, "undecided")])
def test_a_periodic_service_may_be_between_two_runs_at_the_end(code, verdict):
    deploy = "update_config: {parallelism: 0}, restart_policy: {delay: 1m}"
    image = f"exit: {{after: 20s, code: {code}}}"
    result = check("converged: {after: it}", RELEASE, deploy=deploy, image=image, rest="until: 40s")
    assert result.verdict == verdict


@pytest.mark.parametrize(("within", "verdict"), [("10s", "pass"), ("40s", "fail")])
def test_a_leftover_of_eventually_need_not_outlast_a_rollout(within, verdict):
    moment = f"eventually: services.web.healthy >= 1, after: it, within: {within}"
    assert check(moment, RELEASE, deploy=SLOW_ROLLOUT, image="start: fail").verdict == verdict


# ── the end of the run ───────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("kind", RECOVERIES)
def test_a_run_that_ends_during_the_rollout_is_undecided(kind):
    deploy = SLOW_ROLLOUT.replace("delay", "order: start-first, delay")
    result = check(kind % "after: it, within: 10s", RELEASE, deploy=deploy, rest="until: 20s")
    assert (result.verdict, result.partial, result.waited) == ("undecided", True, None)
    assert result.message.startswith("the run ended before Swarm had finished its work on web")


def test_a_state_that_outlasts_a_blocked_update_passes():
    update = "{id: it, at: 2s, update: {service: web, reservations: {memory: 999g}}}"
    running = "running: {service: web, at_least: 2, after: it, within: 10s}"
    assert check(running, update, deploy="update_config: {order: start-first}").verdict == "pass"


def test_a_state_that_holds_does_not_prolong_the_run_to_its_deadline():
    result = simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1}}
stack: {{services: {{web: {{image: "web:1"}}}}}}
events: [{{id: it, at: 2s, {LABEL}}}]
expect: [running: {{service: web, exactly: 1, after: it, within: 1h}}]
""").result
    assert result["verdict"] == "pass"
    assert result["simulated_seconds"] < 15
