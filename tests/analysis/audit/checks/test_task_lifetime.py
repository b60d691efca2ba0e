"""Findings about how tasks start and end name the right cause, and spare one-off commands."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.experiments.kinds import Release, TaskExit
from simswarm.analysis.audit.experiments.planning import SLOW_START
from simswarm.analysis.audit.services.exclusions import find_likely_one_shots
from tests.analysis.audit.audited import CAREFUL
from tests.analysis.audit.probed import TWO_NODES, run_experiments, set_up, with_baseline

ON_FAILURE = {"image": "app:1", "deploy": {"restart_policy": {"condition": "on-failure"}}}
LOAD_DATA = "python manage.py loaddata prices.json"


def list_findings(folder, service, *experiments):
    setup = with_baseline(set_up(folder, {"app": service}, cluster=TWO_NODES))
    return run_experiments(setup, experiments)


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        (LOAD_DATA, True),
        ("alembic upgrade head", True),
        ("sh -c 'wait-for db && pg_restore -d shop /dump'", True),
        ("python import_data.py", True),
        ("python consumer.py --queue import", False),
        ("./load-balancer --import rules", False),
        ("start --import-realm", False),
        ("sh -c 'alembic upgrade head && python app.py'", False),
        ("sh -c 'while true; do sleep 1d; pg_dump shop'", False),
        ("python -c 'import shop; shop.run()'", False),
    ],
)
def test_only_a_well_known_one_off_command_is_skipped(tmp_path, command, expected):
    setup = set_up(tmp_path, {"app": ON_FAILURE | {"command": command}})
    assert bool(find_likely_one_shots(setup.audit_input)) == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "expected"),
    [(LOAD_DATA, set()), ("python consumer.py", {"never-restarted", "broken-release"})],
)
def test_a_one_off_command_with_data_is_not_expected_to_stay_up(tmp_path, command, expected):
    service = ON_FAILURE | {"command": command, "volumes": ["data:/files"]}
    findings = list_findings(tmp_path, service, TaskExit("app"), Release("app", "broken"))
    assert {finding.check for finding in findings if finding.severity == "outage"} == expected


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
