"""The audit says what a service that fits on no node lacks."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.auditor import Auditor
from simswarm.cli.app import run
from tests.analysis.audit.audited import InProcess, audited, subject_of
from tests.analysis.audit.probed import TWO_NODES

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
    report = Auditor(InProcess()).audit(*versions)
    (entry,) = (entry for entry in report.entries if entry.finding.check == "update-stuck")
    assert entry.advice == "add a node for the tasks, or lower what they need"


def test_a_service_without_a_node_names_the_missing_label(tmp_path):
    placement = {"constraints": ["node.role == worker", "node.labels.db == true"]}
    services = {"app": {"image": "app:1", "deploy": {"placement": placement}}}
    (finding,) = audited(tmp_path, services, cluster=TWO_NODES).findings
    assert finding.cause == "no node of the cluster satisfies 'node.labels.db == true'"


def test_fixes_for_a_described_cluster_name_the_labels_to_add(tmp_path, monkeypatch, capsys):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    subject_of(tmp_path, {"db": db}, cluster=TWO_NODES)
    monkeypatch.chdir(tmp_path)
    run(["audit", "stack.yml", "--on", "on.yaml", "--fix", "fixes.yml", "--jobs", "1"])
    assert ': "true"    # on the node of db' in "".join(capsys.readouterr())
