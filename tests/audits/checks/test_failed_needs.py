"""A service that goes down because a service that it needs is down."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import Crash
from tests.audits.audited import audited, diagnosed, run_only

API = {
    "image": "api:1",
    "healthcheck": {"test": "curl -f localhost", "interval": "2s", "start_period": "60s"},
    "deploy": {"mode": "global"},
}


@pytest.mark.slow
@run_only(Crash)
def test_the_finding_names_the_dependency_instead_of_the_placement(tmp_path):
    report = diagnosed(
        tmp_path,
        {"api": API, "cache": {"image": "memcached:1"}},
        cluster={"managers": 3, "workers": 0},
        applications={"api": {"needs": {"cache": "unhealthy"}}},
    )

    entry = next(entry for entry in report.entries if entry.finding.key == ("single-node", "api"))
    assert "cache (applications.api.needs)" in entry.finding.cause
    assert entry.advice.startswith("make that service survive")


def audit_with_database(folder, api, effect, constraints=("node.hostname == m1",), audit=diagnosed):
    database = {
        "image": "postgres:16",
        "volumes": ["data:/var/lib/postgresql/data"],
        "deploy": {"placement": {"constraints": list(constraints)}},
    }
    report = audit(
        folder,
        {"api": api, "db": database},
        cluster={"managers": 3, "workers": 0},
        applications={"api": {"needs": {"db": effect}}},
    )
    assert not report.unchecked
    return {entry.finding.key: entry for entry in report.entries}


@pytest.mark.slow
@pytest.mark.parametrize("interval", ["2s", "90s"])
def test_a_service_that_turns_unhealthy_without_a_pinned_one_has_an_outage(tmp_path, interval):
    api = API | {"healthcheck": API["healthcheck"] | {"interval": interval}}

    entries = audit_with_database(tmp_path, api, "unhealthy")

    assert entries["single-node", "api"].finding.severity == "outage"
    for (_, service), entry in entries.items():
        if service == "api" and entry.finding.check in ("single-node", "patching"):
            assert "db (applications.api.needs)" in entry.finding.cause


@pytest.mark.slow
def test_a_task_that_cannot_restart_without_a_pinned_service_is_no_brief_downtime(tmp_path):
    entries = audit_with_database(tmp_path, {"image": "worker:1"}, "exit")

    assert entries["single-node", "api"].finding.severity == "outage"
    assert entries["single-node", "api"].advice.startswith("make that service survive")


@pytest.mark.slow
def test_a_pin_names_the_services_that_go_down_with_its_node(tmp_path):
    entries = audit_with_database(tmp_path, API, "unhealthy", constraints=(), audit=audited)

    assert "can also stop api" in entries["data-left-behind", "db"].fix.tradeoff[1]
