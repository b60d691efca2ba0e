"""The audit says what a service that fits on no node lacks."""

from __future__ import annotations

import pytest

from simswarm.cli.app import run
from tests.audits.audited import diagnose, diagnosed, subject_of
from tests.audits.probed import TWO_NODES

pytestmark = pytest.mark.slow


def test_a_task_that_is_too_large_for_any_node_is_not_advised_to_stop_first(tmp_path):
    versions = []
    for memory in ("10G", "1G"):
        deploy = {
            "resources": {"reservations": {"memory": memory}},
            "update_config": {"order": "start-first"},
        }
        (folder := tmp_path / memory).mkdir()
        cluster = {"managers": 1, "workers": 0, "node": {"memory": "4g"}}
        versions.append(
            subject_of(folder, {"app": {"image": "app:1", "deploy": deploy}}, cluster=cluster)
        )
    report = diagnose(*versions)
    (entry,) = (entry for entry in report.entries if entry.finding.check == "update-stuck")
    assert entry.advice == "add an eligible node, or lower what the tasks need"


def test_a_service_without_a_node_names_the_missing_label(tmp_path):
    placement = {"constraints": ["node.role == worker", "node.labels.db == true"]}
    services = {"app": {"image": "app:1", "deploy": {"placement": placement}}}
    (finding,) = diagnosed(tmp_path, services, cluster=TWO_NODES).findings
    assert finding.cause == "no node of the cluster satisfies 'node.labels.db == true'"


def test_fixes_for_a_described_cluster_name_the_labels_to_add(tmp_path, monkeypatch, capsys):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    subject_of(tmp_path, {"db": db}, cluster=TWO_NODES)
    monkeypatch.chdir(tmp_path)
    run(["audit", "stack.yml", "--on", "on.yaml", "--fix", "fixes.yml", "--jobs", "1"])
    assert ': "true"    # on the node of db' in "".join(capsys.readouterr())


def pinned_database(memory, **deploy):
    return {
        "image": "postgres:16",
        "volumes": ["data:/var/lib/postgresql/data"],
        "deploy": {
            "placement": {"constraints": ["node.hostname == m1"]},
            "resources": {"reservations": {"memory": memory}},
            **deploy,
        },
    }


@pytest.mark.parametrize(
    ("services", "advice"),
    [
        (
            {"db": pinned_database("3G", update_config={"order": "start-first"})},
            "use order: stop-first; with room for both tasks, they can damage the data",
        ),
        ({"store": pinned_database("3G")}, "remove db (docker service rm)"),
        ({"db": pinned_database("5G")}, "make room on the node with its data"),
    ],
)
def test_the_advice_for_a_stuck_database_keeps_its_data_safe(tmp_path, services, advice):
    cluster = {"managers": 1, "workers": 0, "node": {"memory": "4g"}}
    versions = []
    for name, version in (("new", services), ("old", {"db": pinned_database("3G")})):
        (folder := tmp_path / name).mkdir()
        versions.append(subject_of(folder, version, cluster=cluster))

    report = diagnose(*versions)

    (entry,) = (entry for entry in report.entries if entry.finding.check == "update-stuck")
    assert entry.advice.startswith(advice)


def test_a_service_that_fits_on_one_node_gets_findings_about_its_size(tmp_path):
    deploy = {"resources": {"reservations": {"memory": "3G"}}}
    cluster = {
        "managers": 3,
        "workers": 1,
        "node": {"memory": "2g"},
        "nodes": {"w1": {"memory": "8g"}},
    }
    health = {"test": "ready", "interval": "5s", "start_period": "60s"}
    app = {"image": "app:1", "ports": ["80:80"], "healthcheck": health, "deploy": deploy}

    report = diagnosed(tmp_path, {"app": app}, cluster=cluster)

    entries = {entry.finding.check: entry for entry in report.entries}
    assert "single-replica" not in entries  # No manager can run it, so none can take it down.
    assert entries["no-room"].finding.message.endswith("it is down until that node returns")
    assert entries["patching"].advice.endswith("lower the service's reservations")
