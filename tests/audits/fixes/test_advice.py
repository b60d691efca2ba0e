"""Advice addresses the cause of a finding."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import Crash
from tests.audits.audited import diagnosed, run_only


def find_advice(report, check):
    (advice,) = (entry.advice for entry in report.entries if entry.finding.check == check)
    return advice


@pytest.mark.slow
@run_only(Crash)
def test_advice_names_the_replica_limit_and_the_missing_zone(tmp_path):
    deploy = {"replicas": 3, "placement": {"max_replicas_per_node": 1}}
    cluster = {"managers": 3, "workers": 0, "zones": ["a", "b"]}
    report = diagnosed(tmp_path, {"api": {"image": "api:1", "deploy": deploy}}, cluster=cluster)
    assert "max_replicas_per_node" in find_advice(report, "no-room")
    assert "reservations" not in find_advice(report, "no-room")
    assert "a third zone is needed" in find_advice(report, "managers")


def on(constraint: str) -> dict:
    return {"deploy": {"placement": {"constraints": [constraint]}}}


DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}


@pytest.mark.slow
def test_a_reader_with_data_of_its_own_is_sent_to_the_writer(tmp_path):
    backup = {"image": "backup:1", "volumes": ["data:/source:ro", "/mnt/backups:/archive"]}
    services = {"db": DB | on("node.hostname == w1"), "backup": backup}
    report = diagnosed(tmp_path, services, cluster={"managers": 1, "workers": 1})
    advice = find_advice(report, "data-left-behind")
    assert advice.startswith("give it the same placement constraints as db, but first copy")
    assert advice.endswith("the data that it reads: volume data")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("constraint", "is_warned"), [("node.role == manager", True), ("node.hostname == m1", False)]
)
@run_only(Crash)
def test_advice_to_add_managers_names_the_services_that_it_unpins(tmp_path, constraint, is_warned):
    report = diagnosed(tmp_path, {"db": DB | on(constraint)}, cluster={"managers": 1, "workers": 2})
    assert ("first pin db" in find_advice(report, "managers")) == is_warned
