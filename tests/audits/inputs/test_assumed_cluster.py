"""The nodes that an audit assumes fit the stack, without hiding a dependence on one node."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.services.profiles import build_profiles
from simswarm.cli.app import run
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.swarm.base.errors import ScenarioError
from tests.audits.audited import InProcess

STACK = Path("stack.yml")


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def read(services: dict, nodes: int | None = None, **sections) -> AuditInput:
    STACK.write_text(format_scenario_data({"services": services, **sections}))
    return read_audit_input([STACK], InputOptions(nodes=nodes))


def constrain(constraint: str, **deploy) -> dict:
    return {"image": "app:1", "deploy": {"placement": {"constraints": [constraint]}, **deploy}}


def list_nodes(services: dict, nodes: int | None = None) -> list[tuple[str, ...]]:
    return [profile.nodes for profile in build_profiles(read(services, nodes)).values()]


@pytest.mark.parametrize(("nodes", "roles"), [(1, (1, 0)), (2, (1, 1)), (3, (3, 0)), (7, (3, 4))])
def test_the_node_count_decides_the_roles(nodes, roles):
    crowded = {
        "image": "app:1",
        "deploy": {"replicas": 9, "placement": {"max_replicas_per_node": 1}},
    }
    cluster = read({"app": crowded}, nodes).scenario.cluster
    assert (cluster.managers, cluster.workers) == roles


@pytest.mark.parametrize("nodes", [0, -1, 101])
def test_a_node_count_out_of_range_is_refused(nodes):
    with pytest.raises(ScenarioError, match="from 1 to 100"):
        read({"app": {"image": "app:1"}}, nodes)


@pytest.mark.parametrize("other", ["--from-swarm", "--on on.yaml"])
def test_a_node_count_conflicts_with_a_described_cluster(capsys, other):
    read({"app": {"image": "app:1"}})
    Path("on.yaml").write_text("simswarm: 1\ncluster: {workers: 1}")
    assert run(f"audit stack.yml --nodes 2 {other}".split()) == 2
    assert "both specify a cluster" in capsys.readouterr().err


def test_a_single_node_gets_the_labels_the_host_name_and_the_size_that_the_stack_needs():
    resources = {"reservations": {"memory": "6g"}}
    services = {
        "a": constrain("node.hostname == db1", resources=resources),
        "b": constrain("node.labels.x == y", resources=resources, replicas=2),
        "c": constrain("node.hostname == w1"),
    }
    assert list_nodes(services, 1) == [("m1",)] * 3
    assert read(services, 1).scenario.cluster.node.memory >= 18 << 30


@pytest.mark.parametrize(
    ("count", "constraint"),
    [
        (8, "node.labels.shard == {}"),
        pytest.param(20, "node.labels.shard == {}", marks=pytest.mark.slow),
        (8, "node.hostname == host{}"),
        (3, "node.labels.member{} == true"),
    ],
)
def test_each_member_gets_a_node_of_its_own(count, constraint):
    nodes = list_nodes({f"s{index}": constrain(constraint.format(index)) for index in range(count)})
    assert {len(eligible) for eligible in nodes} == {1}
    assert len(set(nodes)) == count


@pytest.mark.parametrize(
    "services",
    [
        {"a": constrain("node.labels.tier == web", replicas=2)},
        {"a": constrain("node.labels.tier == web", mode="global")},
        {"a": constrain("node.labels.tier == web"), "b": constrain("node.labels.tier == web")},
    ],
)
def test_a_label_for_several_tasks_is_put_on_several_nodes(services):
    assert {len(eligible) for eligible in list_nodes(services)} == {3}


def test_an_external_default_network_is_assumed_to_exist():
    networks = {"default": {"external": True, "name": "backbone"}}
    cluster = read({"app": {"image": "app:1"}}, networks=networks).scenario.cluster
    assert "backbone" in cluster.existing.networks


def test_a_stack_without_long_running_services_passes():
    read({"job": {"image": "app:1", "deploy": {"replicas": 0}}})
    assert run(["audit", "stack.yml", "-j", "1"]) == 0


@pytest.mark.slow
def test_a_database_cannot_leave_its_data_behind_on_a_single_node():
    database = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    report = Auditor(InProcess()).audit(read({"db": database}, 1, volumes={"data": {}}))
    assert "data" not in {finding.severity for finding in report.findings}
    assert not report.unchecked


def test_a_role_that_no_counted_node_has_is_a_finding():
    report = Auditor(InProcess()).audit(read({"app": constrain("node.role == worker")}, 1))
    assert [finding.check for finding in report.findings] == ["never-starts"]


@pytest.mark.slow
def test_a_host_name_that_finds_no_free_node_is_not_checked():
    services = {name: constrain(f"node.hostname == {name}") for name in ("a", "b")}
    report = Auditor(InProcess()).audit(read(services, 1))
    assert "never-starts" not in {finding.check for finding in report.findings}
    assert report.unchecked[0].startswith("b, since it never runs")
