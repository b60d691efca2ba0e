"""Findings about how tasks start and end name the right cause, and spare one-off commands."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.experiments.kinds import Release, TaskExit
from simswarm.audits.experiments.planning import SLOW_START
from simswarm.audits.summary import summarize
from simswarm.scenario.one_shots import infer_one_shots
from tests.audits.audited import CAREFUL, HEALTH, audited
from tests.audits.probed import TWO_NODES, run_experiments, set_up, with_baseline

ON_FAILURE = {"image": "app:1", "deploy": {"restart_policy": {"condition": "on-failure"}}}
LOAD_DATA = "python manage.py loaddata prices.json"


def list_findings(folder, service, *experiments):
    setup = with_baseline(set_up(folder, {"app": service}, cluster=TWO_NODES))
    return run_experiments(setup, experiments)


@pytest.mark.parametrize("command", [LOAD_DATA, "./launch.sh", "gunicorn shop"])
@pytest.mark.parametrize(
    ("keys", "deploy", "is_server"),
    [
        ({}, {}, False),
        ({}, {"mode": "global"}, False),
        ({"healthcheck": {"disable": True}}, {}, False),
        ({"image": "postgres:16"}, {}, False),
        ({"ports": ["80:80"]}, {}, True),
        ({"healthcheck": HEALTH}, {}, True),
        ({}, {"replicas": 2}, True),
        ({}, {"labels": ["traefik.enable=true"]}, True),
    ],
)
def test_the_structure_of_a_service_shows_a_server_whatever_its_command(
    tmp_path, command, keys, deploy, is_server
):
    service = ON_FAILURE | keys | {"command": command, "deploy": ON_FAILURE["deploy"] | deploy}
    setup = set_up(tmp_path, {"migrate": service})
    assert setup.profiles["migrate"].may_run_once != is_server
    assert any(infer_one_shots(setup.audit_input.scenario)) != is_server


@pytest.mark.parametrize(
    "keys",
    [
        {"image": "postgres:16", "command": "postgres -c fsync=on"},
        {"image": "prom/node-exporter:v1.8.0", "command": "--path.rootfs=/host"},
        {"image": "nginx:1"},
    ],
)
def test_a_known_image_with_its_own_command_is_a_server(tmp_path, keys):
    assert not set_up(tmp_path, {"init": ON_FAILURE | keys}).profiles["init"].may_run_once


@pytest.mark.parametrize(("source", "is_skipped"), [("data", True), ("/srv/own", False)])
def test_a_command_with_data_is_skipped_only_if_a_server_owns_it(tmp_path, source, is_skipped):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    owner = ON_FAILURE | {"command": "./prepare", "volumes": [f"{source}:/data"]}
    setup = set_up(tmp_path, {"db": db, "owner": owner})
    assert infer_one_shots(setup.audit_input.scenario) == (("owner",) if is_skipped else (), ())


@pytest.mark.parametrize("policy", [{"condition": "none"}, {"delay": "24h"}])
def test_a_likely_one_shot_is_left_out_with_a_note(tmp_path, policy):
    services = {"app": {"image": "app:1", "deploy": {"restart_policy": policy}}}
    report = audited(tmp_path, services)
    assert (report.decide_verdict(), report.profiles) == ("pass", {})
    (note,) = report.verdict_notes
    assert "left out: app" in note
    declared = set_up(tmp_path, services, one_shot=[])
    assert infer_one_shots(declared.audit_input.scenario) == ((), ())


@pytest.mark.slow
def test_the_downtime_of_a_possible_server_fails_only_once_it_is_declared(tmp_path):
    services = {"app": ON_FAILURE | {"command": "python worker.py"}}
    report = audited(tmp_path, services, cluster=TWO_NODES)
    assert (report.decide_verdict(), report.decide_verdict(strict=True)) == ("pass", "fail")
    assert summarize(report).shown[0].risk.endswith("only if app is a server")
    assert report.changes.override == {}
    server = audited(tmp_path, services, cluster=TWO_NODES, one_shot=[])
    assert server.decide_verdict() == "fail"
    assert ("never-restarted", "app") in [
        entry.finding.key for entry in server.entries if entry.fix
    ]
    assert not audited(tmp_path, services, cluster=TWO_NODES, one_shot=["app"]).entries


@pytest.mark.slow
def test_exhausted_attempts_are_named_before_an_exit_with_0(tmp_path):
    policy = {"condition": "on-failure", "max_attempts": 3}
    service = {"image": "app:1", "deploy": {"restart_policy": policy}}
    (finding,) = list_findings(tmp_path, service, TaskExit("app"), TaskExit("app", 1, 4))
    assert "has failed 4 times" in finding.message
    assert finding.cause.index("max_attempts: 3") < finding.cause.index("on-failure")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("update", "start_period", "outcomes"),
    [
        (CAREFUL, "0s", ["is rolled back"]),
        ({"failure_action": "rollback"}, "0s", ["is rolled back"]),
        (CAREFUL, "60s", []),
    ],
)
def test_an_impatient_health_check_stops_a_slow_release(tmp_path, update, start_period, outcomes):
    health = {"test": "ready", "interval": "3s", "start_period": start_period}
    service = {"image": "app:1", "healthcheck": health, "deploy": {"update_config": update}}
    findings = list_findings(tmp_path, service, Release("app", "slow", SLOW_START))
    assert [finding.message for finding in findings] == [
        f"a good release of app {outcome} if it takes over 9 s to start" for outcome in outcomes
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    "image",
    [
        "library/nginx:1.27",
        "docker.io/library/nginx:1.27",
        "index.docker.io/library/nginx",
        f"docker.io/nginx:1.27@sha256:{'a' * 64}",
        f"registry.example:5000/nginx@sha256:{'a' * 64}",
    ],
)
def test_a_broken_release_is_found_under_any_spelling_of_the_image(tmp_path, image):
    (finding,) = list_findings(tmp_path, {"image": image}, Release("app", "broken"))
    assert (finding.severity, finding.check) == ("outage", "broken-release")


def test_the_scenario_of_a_missing_restart_passes_once_the_task_is_replaced(tmp_path):
    service = {"image": "app:1", "deploy": {"restart_policy": {"condition": "none"}}}
    findings = list_findings(tmp_path, service, TaskExit("app"))
    (scenario,) = (finding.scenario for finding in findings if finding.check == "never-restarted")
    assert simswarm.run(scenario).verdict == "fail"
    assert simswarm.run(scenario.replace("condition: none", "condition: any")).verdict == "pass"
