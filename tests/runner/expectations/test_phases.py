"""A convergence time has phases, and a missed deadline names the setting that shortens them."""

import pytest

import simswarm
from simswarm.cli.show import print_checks
from simswarm.runner.state.view import ClusterView

pytestmark = pytest.mark.slow

WEB = "stack.services.web"
CRASH = "crash: w1"
RELEASE = "update: {service: web, image: 'web:2'}"
CHECK = {f"{WEB}.healthcheck": {"test": ["CMD", "check"], "interval": "5s"}}
ON_WORKERS = "placement: {constraints: [node.role==worker]}"
DELAY = f"{WEB}.deploy.restart_policy.delay"
UPDATE = f"{WEB}.deploy.update_config"


def run(event, settings=None, *, within=20, deploy="replicas: 2", managers=1, until=None):
    scenario = f"""
simswarm: 1
begin: converged
cluster: {{managers: {managers}, workers: 1}}
stack: {{services: {{web: {{image: 'web:1', deploy: {{{deploy}}}}}}}}}
events: [{{id: it, at: 1s, {event}}}]
expect: [{{converged: {{after: it, within: {within}s}}}}]
"""
    return simswarm.run(scenario, 1, settings, until=until)


def find_hint(result):
    return next((remark.message for remark in result.remarks if remark.code == "slow-phase"), None)


@pytest.mark.parametrize(
    ("event", "settings", "phases", "advice"),
    [
        (CRASH, {DELAY: "40s"}, {"restart_delay": 40}, "`restart_policy.delay` of web (now 40s)"),
        (
            RELEASE,
            {f"{WEB}.healthcheck": {"test": ["CMD", "check"], "interval": "30s"}},
            {"health_check": 2 * 30},
            "`healthcheck.interval` of web (now 30s)",
        ),
        (
            RELEASE,
            {**CHECK, 'images["web:2"].listen': "14s"},
            {"health_check": 2 * 15},
            '`images["web:2"].listen` (now 14s)',
        ),
        (
            RELEASE,
            {f"{UPDATE}.delay": "8s"},
            {"update_delay": 2 * 8, "update_monitor": 8 + 1},
            "`update_config.delay` of web (now 8s)",
        ),
        (RELEASE, {f"{UPDATE}.monitor": "1m"}, {"update_monitor": 60}, "`update_config.monitor`"),
    ],
)
def test_a_setting_determines_its_phase_and_is_named(event, settings, phases, advice):
    result = run(event, settings)
    measured = result.result["expectations"][0]["phases"]
    assert {key: measured[key] for key in phases} == pytest.approx(phases, abs=0.05)
    assert advice in find_hint(result)


@pytest.mark.parametrize("heartbeat", [5, 10])
def test_a_global_service_waits_six_heartbeats_for_a_lost_leader(heartbeat, capsys):
    settings = {"cluster.dispatcher_heartbeat": f"{heartbeat}s"}
    result = run("crash: leader", settings, within=30, deploy="mode: global", managers=3)
    (converged,) = result.expectations
    assert converged.phases["detection"] == pytest.approx(6 * heartbeat, abs=6 * 0.5)
    assert converged.message.endswith("web.m1 on m1, which is down (not yet detected)")
    assert f"`cluster.dispatcher_heartbeat` (now {heartbeat}s)" in find_hint(result)
    line = "election {election:.1f} s + detection {detection:.1f} s".format(**converged.phases)
    print_checks(result)
    assert f"\n        {line} = the whole {converged.measured:.1f} s\n" in capsys.readouterr().out
    assert line in result.view().html


def test_a_pull_during_the_restart_delay_costs_nothing():
    result = run("crash: running(web)", {"cluster.workers": 2}, deploy=ON_WORKERS)
    assert any(record.t > 1 for record in result.trace.records("worker.pull"))
    assert list(result.expectations[0].phases) == ["detection", "restart_delay", "start"]


def test_an_assumed_time_is_called_an_assumption():
    hint = find_hint(run("scale: {web: 2}", within=1, deploy="replicas: 1"))
    assert 'an assumption: measure it, and set `images["web:1"].pull` (now 2s)' in hint


def test_no_setting_is_ordered_if_no_phase_can_save_the_deadline():
    assert find_hint(run(CRASH, within=1)).startswith("No single setting")


def test_a_crash_loop_has_phases_but_no_hint():
    settings = {'images["web:2"].exit': {"code": 1, "after": "1s"}}
    result = run(RELEASE, settings | {f"{UPDATE}.failure_action": "continue"}, until=60)
    (converged,) = result.expectations
    assert sum(converged.phases.values()) == pytest.approx(converged.waited)
    assert converged.phases["restart_delay"] > converged.waited / 2
    assert find_hint(result) is None


def test_a_task_without_a_node_gets_the_reason_of_the_scheduler():
    result = run("drain: w1", deploy=ON_WORKERS)
    assert "on placement" in find_hint(result)
    assert "no suitable node" in find_hint(result)


def test_a_slow_creation_is_not_a_pull_and_is_named():
    result = run("scale: {web: 2}", {'images["web:1"].create': "30s"}, deploy="replicas: 1")
    phases = result.expectations[0].phases
    assert (phases["pull"], phases["start"]) == pytest.approx((2, 30.5), abs=0.2)
    assert '`images["web:1"].create` (now 30s)' in find_hint(result)


def test_a_late_report_is_not_a_pull():
    link = {"from": "w1", "to": "m1", "oneway": True, "latency": "3s"}
    events = [{"at": "0s", "link": link}, {"id": "it", "at": "1s", "scale": {"web": 1}}]
    result = run(CRASH, {"events": events}, within=4, deploy=f"replicas: 0, {ON_WORKERS}")
    (converged,) = result.expectations
    assert converged.phases["pull"] == pytest.approx(2)
    assert converged.message.endswith("(the node's next report hasn't arrived)")
    assert find_hint(result) is None


def test_a_locked_manager_is_no_quorum():
    events = [
        {"at": "0s", "docker": "swarm update --autolock"},
        {"id": "it", "at": "1s", "crash": "m1", "for": "1s"},
    ]
    result = run(CRASH, {"events": events}, until=30)
    assert list(result.expectations[0].phases) == ["no_quorum"]
    assert find_hint(result) is None


@pytest.mark.parametrize(("memory", "phase"), [("1g", "registration"), ("9g", "placement")])
def test_a_task_waits_for_a_node_to_register_only_if_it_has_room(memory, phase):
    events = [
        {"at": "0s", "crash": "w1", "for": "20s"},
        {"at": "19s", "scale": {"web": 1}},
        {"at": "20s", "link": {"from": "w1", "to": "m1", "latency": "1s"}},
        {"id": "it", "at": "25.5s", "docker": "node ls"},
    ]
    deploy = f"replicas: 0, {ON_WORKERS}, resources: {{reservations: {{memory: {memory}}}}}"
    result = run(CRASH, {"events": events}, within=1, deploy=deploy, until=35)
    first, start, end = result.expectations[0].periods[0]
    assert (first, end - start > 0.5) == (phase, True)
    assert ("Add a suitable node" in (find_hint(result) or "")) == (phase == "placement")


def test_the_moment_after_an_election_is_not_called_a_convergence():
    event = "partition: [[m1], [m2, m3, w1]]"
    (converged,) = run(event, deploy="replicas: 4", managers=3).expectations
    assert converged.verdict == "fail"
    assert "first converged" not in converged.message


def test_the_timers_of_an_updater_that_cannot_be_inspected_are_other(monkeypatch):
    monkeypatch.setattr(ClusterView, "find_simulated_node", lambda self, name: None)
    phases = run(RELEASE, CHECK).expectations[0].phases
    assert (phases["health_check"], phases["other"]) == pytest.approx((10, 5), abs=0.05)


@pytest.mark.parametrize("event", [CRASH, RELEASE])
def test_grouping_many_tasks_leaves_the_phases_as_they_are(event, monkeypatch):
    deploy = "replicas: 24, update_config: {parallelism: 12}"
    grouped = run(event, CHECK, deploy=deploy).expectations[0].phases
    monkeypatch.setattr("simswarm.runner.progress.waits.FEW_TASKS", 100)
    assert run(event, CHECK, deploy=deploy).expectations[0].phases == pytest.approx(
        grouped, abs=0.1
    )
