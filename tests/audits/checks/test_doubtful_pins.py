"""A service that only seems to stay with its data doesn't pass."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.audits.checks.doubtful_pins import describe_doubtful_pins
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.versions import read_versions
from simswarm.cli.app import run
from simswarm.scenario.loading.stack_arguments import StackArgument
from simswarm.scenario.loading.write import format_scenario_data
from tests.audits.audited import share_runs
from tests.serve.served import served

LINUX, WINDOWS = "node.platform.os == linux", "node.platform.os == windows"
COPY = {
    "simswarm": 1,
    "cluster": {"managers": 1, "workers": 1},
    "copy": {"nodes": {"m1": {"id": "aaa"}, "w1": {"id": "bbb"}}},
}


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_stack(name: str, *constraints: str, **others: dict) -> Path:
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    db["deploy"] = {"placement": {"constraints": list(constraints)}}
    stack = {"version": "3.9", "services": {"db": db, **others}, "volumes": {"data": {}}}
    Path(name).write_text(format_scenario_data(stack))
    return Path(name)


def on(constraint: str) -> dict:
    return {"image": "app:1", "deploy": {"placement": {"constraints": [constraint]}}}


def list_doubts(file: Path, options: InputOptions, name: str = "") -> list[str]:
    versions = read_versions([StackArgument((file,), name)], None, options)
    return list(describe_doubtful_pins(build_setup(versions.current), ()))


@pytest.mark.parametrize(
    ("constraints", "nodes", "is_doubtful"),
    [
        ([LINUX], 2, True),
        ([LINUX], 6, False),
        ([LINUX, "node.role == manager"], 2, False),
        ([LINUX, "node.labels.db == true"], 3, False),
    ],
)
def test_a_platform_on_one_assumed_node_is_no_pin(constraints, nodes, is_doubtful):
    file = write_stack("stack.yml", *constraints, app=on(WINDOWS))
    assert bool(list_doubts(file, InputOptions(nodes=nodes))) == is_doubtful


@pytest.mark.slow
def test_an_audit_is_undecided_if_platforms_hide_a_data_finding():
    write_stack("stack.yml", LINUX, app=on(WINDOWS))
    report = simswarm.audit("stack.yml", nodes=2, jobs=1)
    assert report.decide_verdict(fail_on="data") == "undecided"
    assert "whether db keeps its data" in report.unchecked[0]


@pytest.mark.parametrize(
    ("constraint", "name", "is_doubtful"),
    [
        ("node.hostname == m1", "", True),
        ("node.hostname == w1", "", False),
        ("node.id == aaa", "", True),
        ("node.id == bbb", "", False),
        ("node.hostname == m1", "shop", True),
        ("node.hostname == m1", "wiki", False),
    ],
)
def test_a_pin_must_allow_the_node_of_the_running_task(constraint, name, is_doubtful):
    Path("on.yaml").write_text(format_scenario_data(COPY))
    options = InputOptions(on=Path("on.yaml"), task_hosts={"db": "w1", "shop_db": "w1"})
    assert bool(list_doubts(write_stack("stack.yml", constraint), options, name)) == is_doubtful


@pytest.mark.slow
def test_a_new_pin_is_checked_against_the_running_swarm(capsys, monkeypatch):
    def audit(host: str, *options: str) -> tuple[int, dict]:
        write_stack("stack.yml", f"node.hostname == {host}")
        words = ["audit", "stack.yml", "--from-swarm", "--fail-on", "data", "-j", "1", *options]
        code = run([*words, "--format", "json"])
        return code, json.loads(capsys.readouterr().out)

    share_runs(monkeypatch)
    write_stack("old.yml")
    nodes = "{managers: 1, workers: 1, nodes: {m1: {hostname: alpha}, w1: {hostname: beta}}}"
    Path("swarm.yaml").write_text(f"simswarm: 1\nstack: old.yml\ncluster: {nodes}\n")
    with served("swarm.yaml") as server:
        server.converge()
        (task,) = server.get("/tasks")
        host = server.get(f"/nodes/{task['NodeID']}")["Description"]["Hostname"]
        (other,) = {"alpha", "beta"} - {host}
        monkeypatch.setenv("DOCKER_HOST", server.host())
        assert audit(host, "--against", "old.yml")[0] == 0
        assert audit(other)[0] == 3
        code, report = audit(other, "--against", "old.yml")
    assert (code, report["unchecked"]) == (1, [])
    assert report["findings"][0]["check"] == "data-left-behind"
    assert simswarm.run(report["findings"][0]["scenario"]).verdict == "fail"


@pytest.mark.parametrize(
    ("nodes", "is_doubtful"), [(["m1"], True), (["w1"], False), (["m1", "w1"], False)]
)
@pytest.mark.parametrize("name", ["", "shop"])
def test_a_pin_must_allow_a_node_with_the_existing_volume(name, nodes, is_doubtful):
    cluster = {"managers": 1, "workers": 1, "existing": {"volumes": {"data": nodes}}}
    Path("on.yaml").write_text(format_scenario_data({"simswarm": 1, "cluster": cluster}))
    file = write_stack("stack.yml", "node.hostname == w1")
    assert bool(list_doubts(file, InputOptions(on=Path("on.yaml")), name)) == is_doubtful


@pytest.mark.slow
@pytest.mark.parametrize(
    ("labeled", "verdict"), [((), "undecided"), (("w1",), "pass"), (("w1", "w2"), "fail")]
)
def test_a_global_database_is_judged_by_the_known_nodes_with_its_label(labeled, verdict):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    db["deploy"] = {"mode": "global", "placement": {"constraints": ["node.labels.db == yes"]}}
    file = write_stack("stack.yml", db=db)
    nodes = {name: {"labels": {"db": "yes"}} for name in labeled}
    cluster = {"simswarm": 1, "cluster": {"managers": 3, "workers": 2, "nodes": nodes}}
    Path("cluster.yaml").write_text(format_scenario_data(cluster))
    report = simswarm.audit(file, on="cluster.yaml" if labeled else None)
    assert report.to_json()["verdict"] == verdict
