"""The fixes keep a reader with all of its data, and never trade data for another benefit."""

from dataclasses import replace

import pytest

from simswarm.audits import auditor
from simswarm.audits.experiments.kinds import Crash
from tests.audits.audited import audited, run_only

pytestmark = pytest.mark.slow

CLUSTER = {"managers": 1, "workers": 2}
DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}


@run_only(Crash)
def test_a_backup_of_two_services_gets_the_constraints_of_both(tmp_path):
    services = {
        "db": DB,
        "cache": {"image": "redis:7", "volumes": ["/srv/cache:/data"]},
        "backup": {"image": "shop/backup:1", "volumes": ["data:/a:ro", "/srv/cache:/b:ro"]},
    }
    report = audited(tmp_path, services, cluster=CLUSTER)
    constraints = {
        name: set(keys["deploy"]["placement"]["constraints"])
        for name, keys in report.changes.override.items()
    }
    assert constraints["backup"] == constraints["db"] | constraints["cache"]
    assert len(constraints["backup"]) == 2
    [entry] = [entry for entry in report.entries if entry.finding.key == ("data-left-behind", "db")]
    assert "backup also reads the data of cache" in " ".join(entry.fix.tradeoff)


def test_a_fix_that_puts_data_at_risk_is_withdrawn(tmp_path, monkeypatch):
    key = ("never-restarted", "db")
    build_proposals = auditor.build_proposals

    def add_a_second_writer(*arguments):
        proposals = build_proposals(*arguments)
        keys = {**proposals[key].keys, ("deploy", "replicas"): 2}
        return proposals | {key: replace(proposals[key], keys=keys)}

    monkeypatch.setattr(auditor, "build_proposals", add_a_second_writer)
    deploy = {
        "restart_policy": {"condition": "none"},
        "placement": {"constraints": ["node.hostname == w1"]},
    }
    report = audited(tmp_path, {"db": DB | {"deploy": deploy}}, cluster=CLUSTER)
    [entry] = [entry for entry in report.entries if entry.finding.key == key]
    assert entry.fix is None
    assert entry.advice.startswith("none found; with ")
    assert "replicas" not in str(report.changes.override)
