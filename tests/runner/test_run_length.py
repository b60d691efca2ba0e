"""A run without `until` ends when the swarm is at rest."""

from statistics import median

import pytest

import simswarm
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.time import SECOND

RELEASE = {"id": "it", "at": "10s", "update": {"service": "web", "image": "web:2"}}
CRASH = {"id": "it", "at": "10s", "crash": "w1"}
CONVERGED = {"converged": {"after": "it"}}
AVAILABLE = {"availability": {"service": "web", "min": 1}}


def run(*events, expect=(CONVERGED,), deploy=None, web=None, new=None, cluster=None, **keys):
    """Run `web` on three nodes. `new` is the behavior of the image of `RELEASE`."""
    service = {"image": "web:1", "deploy": {"replicas": 3, **(deploy or {})}, **(web or {})}
    return simswarm.run(
        {
            "simswarm": 1,
            "begin": "converged",
            "cluster": {"managers": 1, "workers": 2, **(cluster or {})},
            "stack": {"services": {"web": service}},
            "images": {"web:2": new or {}},
            "events": list(events),
            "expect": list(expect),
            **keys,
        }
    )


def get_end(done):
    return done.result["simulated_seconds"]


SLOW_WORK = {
    "update delay": (RELEASE, {"deploy": {"update_config": {"delay": "90s"}}}),
    "monitor": (RELEASE, {"deploy": {"update_config": {"monitor": "3m"}}}),
    "pull": (RELEASE, {"new": {"pull": "2m"}}),
    "health check": (RELEASE, {"new": {"healthy": "2m"}}),
    "stop": (RELEASE, {"web": {"stop_grace_period": "3m", "command": "sleep infinity"}}),
    "restart delay": (CRASH, {"deploy": {"restart_policy": {"delay": "12m"}}}),
    "heartbeat": (CRASH, {"cluster": {"dispatcher_heartbeat": "1m"}}),
    "election": (
        CRASH | {"crash": "leader"},
        {"cluster": {"managers": 3, "raft": {"election_tick": 90}}},
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("work", SLOW_WORK)
def test_a_run_waits_for_slow_work(work):
    event, options = SLOW_WORK[work]
    (result,) = run(event, **options).expectations
    assert result.verdict == "pass"
    assert result.measured > 80


STUCK = {
    "no suitable node": (
        [CRASH],
        {"deploy": {"placement": {"constraints": ["node.hostname == w1"]}}},
    ),
    "lost quorum": ([CRASH | {"crash": ["m2", "m3"]}], {"cluster": {"managers": 3}}),
    "paused update": (
        [RELEASE],
        {"new": {"pull": "missing"}, "deploy": {"restart_policy": {"condition": "none"}}},
    ),
    "blocked update": (
        [{"at": "9s", "crash": "w2"}, RELEASE],
        {"deploy": {"update_config": {"parallelism": 3}}},
    ),
    "distant restart": ([CRASH], {"deploy": {"restart_policy": {"delay": "24h"}}}),
}


@pytest.mark.slow
@pytest.mark.parametrize("within", [{}, {"within": "70s"}])
@pytest.mark.parametrize("cause", STUCK)
def test_a_stuck_swarm_fails_after_a_minute(cause, within):
    events, options = STUCK[cause]
    done = run(*events, expect=[{"converged": {"after": "it", **within}}], **options)
    assert done.verdict == "fail"
    assert 70 <= get_end(done) <= 95  # Swarm needs up to 25 s to get stuck.


@pytest.mark.parametrize(
    "new",
    [
        {"exit": {"after": "30s", "code": 1}},
        {"memory": {"from": "1g", "to": "20g", "over": "10m"}},
    ],
)
@pytest.mark.slow
def test_a_run_waits_for_the_first_crash_and_its_restart(new):
    deploy = {"replicas": 1, "update_config": {"order": "start-first"}}
    done = run(RELEASE, expect=[AVAILABLE], deploy=deploy, new=new)
    assert done.verdict == "fail"
    assert 5 < get_end(done) - done.expectations[0].at < 15


def test_a_distant_crash_prolongs_nothing():
    done = run(RELEASE, new={"exit": {"after": "2h", "code": 1}})
    assert done.verdict == "pass"
    assert get_end(done) < 40


@pytest.mark.slow
def test_a_run_follows_a_release_that_never_becomes_healthy():
    deploy = {"update_config": {"failure_action": "continue"}}
    assert (
        run(RELEASE, expect=[AVAILABLE], deploy=deploy, new={"healthy": "never"}).verdict == "fail"
    )


@pytest.mark.slow
@pytest.mark.parametrize(("attempts", "verdict"), [(4, "pass"), (1000, "fail")])
def test_a_crash_loop_may_use_up_its_attempts_for_ten_minutes(attempts, verdict):
    done = run(
        {**RELEASE, "may_fail": True},
        expect=[{"at_end": "services.web.tasks == 0"}],
        deploy={"replicas": 1, "restart_policy": {"max_attempts": attempts}},
        new={"exit": {"after": "30s", "code": 1}},
    )
    assert done.verdict == verdict
    assert get_end(done) < 12 * 60


def test_a_run_continues_until_requests_succeed():
    done = run(
        RELEASE,
        expect=[{"at_end": "flows.users.last_error == '' && flows.users.failed_requests > 80"}],
        deploy={"replicas": 1},
        web={"ports": ["80:80"]},
        new={"listen": "40s"},
        traffic=[{"name": "users", "to": "web", "rate": "2/s"}],
    )
    assert done.verdict == "pass"


@pytest.mark.slow
def test_the_limit_leaves_undecided_only_what_a_longer_run_could_change():
    expectations = [
        (CONVERGED, "undecided"),
        (AVAILABLE, "undecided"),
        ({"at_end": "!services.web.updating"}, "undecided"),
        ({"converged": {"after": "it", "within": "30s"}}, "fail"),
        ({"availability": {"service": "web", "min": 3}}, "fail"),
        ({"availability": {"service": "web", "min": 1, "during": "0s..30s"}}, "pass"),
    ]
    deploy = {"update_config": {"delay": "20m"}}
    done = run(RELEASE, expect=[entry for entry, _ in expectations], deploy=deploy)
    assert [result.verdict for result in done.expectations] == [word for _, word in expectations]
    for result in done.expectations[:3]:
        assert "the update of web was still under way after 30m; set `until`" in result.message


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "managers"),
    [
        ({"slow": {"target": "w1", "service_time": "8s"}}, 1),
        ({"slow": {"target": "w1", "service_time": "30s"}, "for": "6s"}, 1),
        ({"slow": {"target": "m3", "service_time": "1s"}}, 3),
    ],
    ids=["missed heartbeat", "step that outlasts the fault", "growing queue"],
)
def test_a_run_waits_until_a_slow_node_is_detected(event, managers):
    ready = {"always": "nodes.all(name, nodes[name].status == 'ready')"}
    done = run({"at": "1s", **event}, expect=[ready], cluster={"managers": managers, "workers": 1})
    assert done.verdict == "fail"


def test_a_node_that_is_no_longer_slow_prolongs_nothing():
    slow = {"at": "1s", "slow": {"target": "w1", "service_time": "100ms"}, "for": "1s"}
    assert get_end(run(slow, expect=[AVAILABLE])) < 15


def test_the_end_after_a_slow_step_does_not_depend_on_summaries():
    slow = {"at": "1s", "slow": {"target": "w1", "service_time": "3s"}, "for": "1s"}
    scenario = run(slow, expect=[AVAILABLE]).scenario
    plain, summarized = (
        ScenarioRunner(scenario, RunOptions(keeps_summaries=keeps)).run() for keeps in (False, True)
    )
    assert get_end(plain) == get_end(summarized)
    assert plain.digest == summarized.digest


def test_an_endless_fault_prolongs_nothing():
    kill = {"every": "4s", "container": {"target": "web.1", "exit": 1}, "may_fail": True}
    assert get_end(run(kill, expect=[AVAILABLE])) < 70


LATE_EFFECTS = {
    "long stop on a returned node": (
        [{"at": "10s", "partition": [["w1"]], "for": "95s"}],
        {"web": {"stop_grace_period": "90s", "command": "sleep infinity"}},
    ),
    "stop on a node whose loss is undetected": (
        [CRASH, {"at": "11s", "drain": "w1"}],
        {"cluster": {"dispatcher_heartbeat": "1m"}},
    ),
    "restart that a new leader has forgotten": (
        [RELEASE, {"at": "40s", "crash": "leader"}],
        {
            "deploy": {"restart_policy": {"max_attempts": 2}},
            "new": {"pull": "missing"},
            "cluster": {"managers": 3},
        },
    ),
    "start-first task on a lost node": (
        [{"at": "39s", "crash": "w2", "for": "30s"}, RELEASE | {"at": "40s"}],
        {
            "deploy": {"replicas": 4, "update_config": {"order": "start-first", "parallelism": 4}},
            "new": {"pull": "80s"},
            "copy": {"services": {"web": {"tasks": ["m1", "m1", "w1", "w1"]}}},
        },
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("effect", LATE_EFFECTS)
def test_the_late_effect_of_a_fault_violates_no_invariant(effect):
    events, options = LATE_EFFECTS[effect]
    assert run(*events, expect=[], until="5m", **options).verdict == "pass"


@pytest.mark.slow
def test_seeds_sample_the_phase_of_a_long_heartbeat():
    def measure(at):
        cluster = {"dispatcher_heartbeat": "60s"}
        runs = (run(CRASH | {"at": at}, cluster=cluster, seed=seed) for seed in range(30))
        return median(done.expectations[0].measured for done in runs)

    # With a fixed phase, the two medians would be half a period apart.
    assert abs(measure("5s") - measure("35s")) < 15


@pytest.mark.slow
def test_a_leader_that_has_just_booted_gets_the_whole_heartbeat_timeout():
    reboot = {"at": "11s", "crash": "m1", "for": "10s"}
    cluster = {"dispatcher_heartbeat": "20s", "node": {"boot": "30s"}}
    assert run(CRASH, reboot, cluster=cluster).verdict == "pass"


@pytest.mark.slow
def test_a_crash_loop_ends_at_the_same_time_if_a_caller_steps_into_it(monkeypatch):
    monkeypatch.setattr("simswarm.runner.rest.LOOP_LIMIT", 60 * SECOND)
    whole = run(
        RELEASE,
        expect=(),
        deploy={"update_config": {"failure_action": "continue"}},
        new={"exit": {"after": "1s", "code": 1}},
    )
    runner = ScenarioRunner(whole.scenario, RunOptions())
    runner.form()
    runner.advance(int(get_end(whole) - 10) * SECOND + 1)
    runner.play()
    assert runner.finish().digest == whole.digest
