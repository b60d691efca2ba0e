"""Advice addresses the cause of a finding."""

from __future__ import annotations

import pytest

from tests.analysis.audit.audited import audited


def find_advice(report, check):
    (advice,) = (entry.advice for entry in report.entries if entry.finding.check == check)
    return advice


@pytest.mark.slow
def test_advice_names_the_replica_limit_and_the_missing_zone(tmp_path):
    deploy = {"replicas": 3, "placement": {"max_replicas_per_node": 1}}
    cluster = {"managers": 3, "workers": 0, "zones": ["a", "b"]}
    report = audited(tmp_path, {"api": {"image": "api:1", "deploy": deploy}}, cluster=cluster)
    assert "max_replicas_per_node" in find_advice(report, "no-room")
    assert "reservations" not in find_advice(report, "no-room")
    assert "a third zone is needed" in find_advice(report, "managers")
