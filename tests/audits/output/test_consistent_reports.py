"""A report names the actual cause, and its parts don't contradict each other."""

from __future__ import annotations

import pytest

from simswarm.audits.experiments.kinds import Crash
from tests.audits.audited import audited, run_only

pytestmark = pytest.mark.slow
TWO_NODES = {"managers": 1, "workers": 1}
DB = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}


def find_entry(report, check):
    (entry,) = [entry for entry in report.entries if entry.finding.check == check]
    return entry


def test_tasks_with_a_data_finding_are_not_assumed_to_be_independent(tmp_path):
    app = {"image": "app:1", "ports": ["80:80"], "volumes": ["data:/data"]}
    cluster = {"managers": 1, "workers": 2}
    report = audited(tmp_path, {"app": app | {"deploy": {"replicas": 2}}}, cluster=cluster)
    assert find_entry(report, "data-left-behind")
    assert not any("each other's files" in line for line in report.assumptions)


def test_requests_that_fail_without_a_fault_have_a_cause(tmp_path):
    app = {"image": "app:1", "ports": [{"target": 80, "published": 80, "mode": "host"}]}
    app["deploy"] = {"mode": "global"}
    stack, traffic = {"services": {"app": app}}, [{"to": "app", "rate": "5/s"}]
    report = audited(tmp_path, {"app": app}, cluster=TWO_NODES, stack=stack, traffic=traffic)
    (line,) = [line for line in report.unchecked if "before the fault" in line]
    assert line.endswith("publishes no port in ingress mode; use via: host")


@pytest.mark.parametrize(("label", "is_own"), [("db-data-17df7ccb04", True), ("tier", False)])
def test_a_label_on_two_nodes_is_the_cause_of_a_data_loss(tmp_path, label, is_own):
    constraint = f"node.labels.{label} == true"
    db = DB | {"deploy": {"placement": {"constraints": [constraint]}}}
    nodes = {name: {"labels": {label: "true"}} for name in ("w1", "w2")}
    report = audited(tmp_path, {"db": db}, cluster={"managers": 1, "workers": 2, "nodes": nodes})
    entry = find_entry(report, "data-left-behind")
    assert entry.finding.cause.startswith(f"{constraint} matches 2 nodes (w1, w2)")
    # Other services may depend on a label that the audit hasn't proposed.
    assert entry.advice.startswith(f"remove the label {label}") == is_own
    assert (entry.fix is None) == is_own


def test_a_fix_that_restarts_a_database_comes_together_with_stop_first(tmp_path):
    deploy = {"update_config": {"order": "start-first"}, "restart_policy": {"max_attempts": 1}}
    report = audited(
        tmp_path, {"db": DB | {"deploy": deploy}}, cluster={"managers": 1, "workers": 0}
    )
    assert find_entry(report, "never-restarted").fix.changes.override["db"]["deploy"] == {
        "update_config": {"order": "stop-first"},
        "restart_policy": {"max_attempts": 0},
    }


@run_only(Crash)
def test_a_lost_quorum_is_not_blamed_on_the_node_of_each_member(tmp_path):
    services = {
        f"etcd{number}": {
            "image": "quay.io/coreos/etcd:v3.5.0",
            "command": "etcd --data-dir /data --initial-cluster etcd1=a,etcd2=b,etcd3=c",
            "volumes": [f"/srv/etcd{number}:/data"],
            "deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}},
        }
        for number, node in enumerate(("m1", "m2", "m2"), start=1)
    }
    report = audited(tmp_path, services, cluster={"managers": 3, "workers": 0})
    (advice,) = {entry.advice for entry in report.entries if entry.finding.check == "patching"}
    assert advice.startswith("most quorum members can fail together")
