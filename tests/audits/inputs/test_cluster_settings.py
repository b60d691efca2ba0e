"""`audit` puts a stack on the same nodes as `run` and `init`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_scenario

STACK, ON = Path("stack.yml"), Path("on.yaml")
DEMANDING = """\
version: "3.9"
services:
  web: {image: "web:1", deploy: {replicas: 7, placement: {max_replicas_per_node: 1}}}
  db:
    image: db:1
    deploy:
      placement: {constraints: [node.hostname == db01]}
      resources:
        reservations:
          memory: 20G
          generic_resources: [{discrete_resource_spec: {kind: gpu, value: 2}}]
"""


@pytest.fixture(autouse=True)
def in_directory_with_stack(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    STACK.write_text(DEMANDING)


def test_run_init_and_audit_choose_the_same_nodes_and_say_so(capsys):
    Path("bare.yaml").write_text(
        "simswarm: 1\nstack: stack.yml\nexpect: [converged: {within: 20s}]"
    )
    audit_input = read_audit_input([STACK], InputOptions())
    reports = [" ".join(map(str, audit_input.assumptions))]
    assert run(["run", "bare.yaml", "--seed", "1", "-v"]) == 0
    reports.append("".join(capsys.readouterr()))
    for report in reports:
        assert "cluster.workers=7" in report
        assert "cluster.node.memory=32g" in report
    assert run(["init", "stack.yml"]) == 0
    scenarios = [audit_input.scenario, load_scenario("scenario.yaml")]
    expected = load_scenario("bare.yaml").cluster.machines
    assert [scenario.cluster.machines for scenario in scenarios] == [expected] * 2


def test_a_known_cluster_that_equals_the_default_does_not_grow():
    ON.write_text("simswarm: 1\ncluster: {managers: 3, workers: 3}")
    assert (
        read_audit_input([STACK], InputOptions(on=ON)).scenario.cluster == load_scenario(ON).cluster
    )


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["{}", "{managers: 3, workers: 3}"])
def test_the_experiments_of_an_audit_keep_a_cluster_that_equals_the_default(cluster, capsys):
    STACK.write_text(DEMANDING.partition("  db:")[0])
    ON.write_text(f"simswarm: 1\ncluster: {cluster}")
    assert run(["audit", "stack.yml", "--on", "on.yaml", "-j", "1", "--format", "json"]) == 1
    findings = json.loads(capsys.readouterr().out)["findings"]
    (saved,) = [finding["scenario"] for finding in findings if finding["check"] == "no-room"]
    assert load_scenario(saved).cluster.workers == 3


def test_audit_adds_the_node_that_a_constraint_names_as_a_run_does():
    STACK.write_text(DEMANDING.replace("db01", "w9"))
    expected = load_scenario("simswarm: 1\nstack: stack.yml\n").cluster
    assert expected.workers == 9
    assert read_audit_input([STACK], InputOptions()).scenario.cluster.machines == expected.machines


def test_the_nodes_assumed_for_the_stack_of_on_are_not_inherited():
    ON.write_text("simswarm: 1\nstack: stack.yml")
    small = Path("small.yml")
    small.write_text('version: "3.9"\nservices: {web: {image: "web:1"}}')
    assert read_audit_input([small], InputOptions(on=ON)).scenario.cluster.workers == 3
