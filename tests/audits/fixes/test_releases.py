"""A health check is only suggested, and a rollback that the stack file asks for is allowed."""

from __future__ import annotations

import pytest

from simswarm.audits.fixes.changes import nest_keys
from tests.audits.audited import HEALTH, audited
from tests.audits.checks.test_limitations import DB, EDGE, PIN, UPLOADS, WEB, propose

START_FIRST = {"deploy": {"update_config": {"order": "start-first"}}}
LONG_MONITOR = {"deploy": {"update_config": {"monitor": "30s"}}}


def rolling_back(service, replicas=1, **update):
    update_config = {"failure_action": "rollback", **update}
    return service | {"deploy": PIN | {"replicas": replicas, "update_config": update_config}}


def test_a_broken_release_is_fixed_without_a_health_check(tmp_path):
    proposal = propose(tmp_path, WEB, "broken-release", "outage")
    rollback = {"failure_action": "rollback", "monitor": "30s"}
    assert nest_keys(proposal.keys) == {"deploy": {"update_config": rollback}}


def test_settings_that_need_a_health_check_are_only_suggested(tmp_path):
    proposal = propose(tmp_path, WEB, "deploy-loses-requests", "blip")
    assert not proposal.keys
    assert nest_keys(proposal.suggestion.keys) == START_FIRST
    assert "tasks.app" in proposal.suggestion.caveat
    assert proposal.suggestion.caveat in proposal.description


def test_the_same_settings_are_a_fix_for_a_service_that_has_a_health_check(tmp_path):
    proposal = propose(tmp_path, WEB | {"healthcheck": HEALTH}, "deploy-loses-requests", "blip")
    assert (nest_keys(proposal.keys), proposal.suggestion) == (START_FIRST, None)


def test_no_health_check_is_suggested_for_a_port_that_closes_with_its_task(tmp_path):
    service = EDGE | {"deploy": {"mode": "global"}}
    assert propose(tmp_path, service, "deploy-loses-requests", "blip").suggestion is None


def test_a_suggestion_names_the_version_that_its_keys_need(tmp_path):
    proposal = propose(tmp_path, WEB, "deploy-loses-requests", "blip", version="3.3")
    assert not proposal.keys
    assert nest_keys(proposal.suggestion.keys) == START_FIRST
    assert '"3.4"' in proposal.suggestion.prerequisite


@pytest.mark.parametrize(
    "service",
    [
        rolling_back(UPLOADS),
        rolling_back(UPLOADS, replicas=2),
        rolling_back(DB),
        rolling_back(DB, monitor="10s"),
    ],
)
def test_a_requested_rollback_gets_a_longer_monitor_despite_data(tmp_path, service):
    assert nest_keys(propose(tmp_path, service, "broken-release", "outage").keys) == LONG_MONITOR


@pytest.mark.slow
@pytest.mark.parametrize(
    "service",
    [rolling_back(UPLOADS, monitor="20s"), rolling_back(UPLOADS | {"healthcheck": HEALTH})],
)
def test_a_rollback_that_starts_needs_no_fix(tmp_path, service):
    report = audited(tmp_path, {"app": service}, cluster={"managers": 1, "workers": 0})
    (entry,) = (entry for entry in report.entries if entry.finding.check == "broken-release")
    assert (entry.finding.severity, entry.is_actionable) == ("blip", False)
    assert "rollback" not in entry.advice


def test_a_start_period_allows_for_a_known_start_time(tmp_path):
    service, images = (
        UPLOADS | {"healthcheck": HEALTH, "volumes": []},
        {"app:1": {"listen": "120s"}},
    )
    proposal = propose(tmp_path, service, "slow-start", "outage", images=images)
    assert nest_keys(proposal.keys) == {"healthcheck": {"start_period": "6m"}}
