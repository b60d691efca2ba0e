"""A service that goes down because a service that it needs is down."""

from __future__ import annotations

import pytest

from tests.analysis.audit.audited import audited

API = {
    "image": "api:1",
    "ports": ["80:80"],
    "healthcheck": {"test": "curl -f localhost", "interval": "2s", "start_period": "60s"},
    "deploy": {"mode": "global"},
}


@pytest.mark.slow
def test_the_finding_names_the_dependency_instead_of_the_placement(tmp_path):
    report = audited(
        tmp_path,
        {"api": API, "cache": {"image": "memcached:1"}},
        cluster={"managers": 3, "workers": 0},
        applications={"api": {"needs": {"cache": "unhealthy"}}},
    )

    entry = next(entry for entry in report.entries if entry.finding.key == ("single-node", "api"))
    assert "cache (applications.api.needs)" in entry.finding.cause
    assert entry.advice.startswith("make that service survive")
