"""`explain` reproduces the scheduler's decisions."""

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_scenario
from tests.explained import explain_task
from tests.paths import ROOT

FIDELITY = ROOT / "scenarios" / "fidelity"


@pytest.mark.slow
@pytest.mark.parametrize("name", ["k-placement-pref", "q-unschedulable"])
def test_every_placement_explained_is_the_one_that_was_made(name: str) -> None:
    scenario = load_scenario(FIDELITY / f"{name}.yaml", runnable=True)
    placed = [
        one
        for one in simswarm.run(scenario, until="40s").trace.records("task.state")
        if one.get("to") == "assigned"
    ]
    assert len(placed) > 5
    for record in placed[::3]:
        found = explain_task(scenario, str(record.get("task")), record.t_ns + 1)
        assert found.decision is not None
        assert found.node == record.get("assigned")
        chosen = [candidate.node for candidate in found.decision.candidates if candidate.chosen]
        assert chosen == [record.get("assigned")]


@pytest.mark.slow
def test_a_placement_is_explained_while_a_deposed_leader_is_paused(tmp_path: Path) -> None:
    file = tmp_path / "paused.yaml"
    file.write_text(
        "simswarm: 1\ncluster: {managers: 3, workers: 0}\nuntil: 45s\n"
        "stack: {services: {web: {image: 'web:1'}}}\n"
        "events: [{at: 1s, pause: leader}, {at: 40s, scale: {web: 2}}]\n"
    )
    found = explain_task(load_scenario(file, runnable=True), "web.2", 45 * 10**9)
    assert found.decision is not None
    assert [each.node for each in found.decision.candidates if each.chosen] == [found.node]


@pytest.mark.slow
def test_waiting_task_is_explained_filter_by_filter(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = str(FIDELITY / "q-unschedulable.yaml")
    bundle = tmp_path / "q.swrun"
    simswarm.run(file, until="30s").save(bundle)
    assert run(["--format", "json", "explain", str(bundle), "task", "maxone.7", "--at", "20s"]) == 0
    found = json.loads(capsys.readouterr().out)
    assert found["state"] == "pending"
    answers = {node["node"]: node["filters"] for node in found["decided"]["nodes"]}
    assert answers["w3"]["ready"] is False  # drained
    assert answers["m1"] == {"ready": True, "max replicas": False}
    assert found["error"] == found["decided"]["reason"]
    assert run(["explain", str(bundle), "task", "maxone.99"]) == 2


@pytest.mark.slow
def test_a_task_that_a_rollback_replaced_names_the_task_that_still_runs() -> None:
    scenario = load_scenario(
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nbegin: converged\nuntil: 30s\n"
        "images: {'web:2': {exit: {after: 0s, code: 1}, healthy: never}}\n"
        "events: [{at: 1s, update: {service: web, image: 'web:2'}}]\n"
        "stack: {services: {web: {image: 'web:1', healthcheck: {test: [CMD, ok], interval: 1s},\n"
        "  deploy: {update_config: {order: start-first, failure_action: rollback}}}}}\n",
        runnable=True,
    )
    found = explain_task(scenario, "web.1", 30 * 10**9)
    assert found.state != "running"
    assert [other.state for other in found.others] == ["running"]


@pytest.mark.parametrize(("seconds", "is_gone"), [(1, False), (3, True)])
def test_a_running_task_on_a_crashed_node_is_marked_as_gone(seconds: int, is_gone: bool) -> None:
    scenario = load_scenario(
        "simswarm: 1\ncluster: {managers: 1, workers: 1}\nbegin: converged\nuntil: 5s\n"
        "stack: {services: {web: {image: 'web:1', deploy: {mode: global}}}}\n"
        "events: [{at: 2s, crash: w1}]\n",
        runnable=True,
    )
    found = explain_task(scenario, "web.w1", seconds * 10**9)
    assert (found.state, found.is_container_gone) == ("running", is_gone)


BESIDE_A_GLOBAL_SERVICE = """
simswarm: 1
cluster: {managers: 1, workers: 2, node: {memory: 4g}}
stack:
  services:
    agent:
      image: agent:1
      deploy:
        mode: global
        placement: {constraints: [node.role == worker]}
        resources: {reservations: {memory: 3g}}
    web:
      image: web:1
      deploy:
        placement: {preferences: [{spread: zone}]}
        resources: {reservations: {memory: 2g}}
until: 5s
"""


def test_a_decision_counts_the_global_tasks_that_were_confirmed_before_it() -> None:
    scenario = load_scenario(BESIDE_A_GLOBAL_SERVICE, runnable=True)

    decision = explain_task(scenario, "web.1", 4 * 10**9).decision

    assert decision is not None
    assert [(node.node, node.chosen) for node in decision.candidates if node.fits] == [("m1", True)]


def test_an_ignored_preference_is_noted_and_has_no_column(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("s.yaml").write_text(BESIDE_A_GLOBAL_SERVICE)
    run(["run", "s.yaml"])
    assert "Swarm ignores the preference 'spread: zone'" in capsys.readouterr().out

    assert run(["explain", "last", "task", "web.1"]) == 0
    assert "zone" not in capsys.readouterr().out


@pytest.mark.slow
def test_every_rejecting_filter_is_shown_with_the_amounts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    deploy = {
        "placement": {"constraints": ["node.hostname == w1"]},
        "resources": {"reservations": {"cpus": "0.5", "memory": "3G"}},
    }
    nodes = {"m1": {"cpus": 1, "memory": "2GiB"}, "w1": {"cpus": 2, "memory": "4GiB"}}
    scenario = {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": 1, "nodes": nodes},
        "stack": {"services": {"db": {"image": "db", "deploy": deploy | {"replicas": 2}}}},
        "until": "5s",
    }
    command = ["explain", str(simswarm.run(scenario).save(folder=tmp_path)), "task", "db.2"]
    assert run(command) == 0
    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    assert "the task requests 0.5 CPUs, 3GiB" in lines
    assert "m1 yes NO (1 CPU, 2GiB free) yes NO 0 0 0" in lines
    assert "w1 yes NO (1.5 CPUs, 1GiB free) yes yes 0 1 1" in lines
    assert run([*command, "--format", "json"]) == 0
    decided = json.loads(capsys.readouterr().out)["decided"]
    assert decided["requested"] == {"cpus": 0.5, "memory_bytes": 3 * 2**30}
    assert decided["nodes"][1]["free"] == {"cpus": 1.5, "memory_bytes": 2**30}
