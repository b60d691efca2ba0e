"""`init --from-swarm` on responses of a real engine 20.10.24, with credentials removed."""

import json
from copy import deepcopy
from pathlib import Path

import pytest
import yaml

import simswarm
from simswarm.live.from_swarm.snapshot import Snapshot, read_swarm
from simswarm.live.from_swarm.swarm_copy import SwarmCopy
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from tests.serve.served import served_in_thread


@pytest.fixture
def folder(tmp_path):
    """A copy of the recorded swarm, with its manager active and a worker in another subnet."""
    snapshot = Snapshot(**json.loads(Path(__file__).with_name("real-swarm.json").read_text()))
    snapshot.nodes[0]["Spec"]["Availability"] = "active"
    worker = deepcopy(snapshot.nodes[0]) | {"ID": "other", "ManagerStatus": {}}
    worker["Spec"]["Role"], worker["Status"]["Addr"] = "worker", "192.0.2.1"
    worker["Description"]["Hostname"] = "other"
    snapshot.nodes.append(worker)
    for service in snapshot.services:
        if service["Spec"]["Name"] == "ip":
            service["Spec"]["Mode"] = {"Global": {}}
    for name, content in SwarmCopy(snapshot, with_env=True, with_configs=False).files().items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(content)
    return tmp_path


def test_constraints_select_the_same_nodes_and_all_network_drivers_work(folder):
    services = simswarm.run(folder / "scenario.yaml").result["services"]
    assert [task["node"] for task in services["ip"]["tasks"]] == ["m1"]
    expected = {"gone": 0, "mac": 1, "brs": 1, "bridged": 1, "hostnet": 2, "full": 3}
    assert {name: services[name]["running"] for name in expected} == expected


@pytest.mark.parametrize(("pool", "is_kept"), [("10.0.0.0/8", False), ("10.40.0.0/16", True)])
def test_a_subnet_is_kept_unless_it_is_from_the_pool(pool, is_kept):
    snapshot = Snapshot(**json.loads(Path(__file__).with_name("real-swarm.json").read_text()))
    snapshot.swarm.update(DefaultAddrPool=[pool], SubnetSize=24)
    back = next(network for network in snapshot.networks if network["Name"] == "back")
    back["IPAM"]["Config"] = [{"Subnet": "10.0.5.0/24"}]
    files = SwarmCopy(snapshot, with_env=False, with_configs=False).files()
    assert (b"10.0.5.0/24" in files["stack.yml"]) == is_kept


def test_yaml_1_1_reads_the_same_words(folder):
    service = yaml.safe_load((folder / "stack.yml").read_text())["services"]["full"]
    assert service["command"][2] == service["environment"]["Y"] == "yes"
    assert service["deploy"]["labels"]["on"] == "off"


@pytest.mark.slow
def test_a_served_copy_has_the_same_arguments_and_volume_names(folder):
    with served_in_thread(folder / "scenario.yaml") as server:
        server.advance("30s")
        container = server.get("/services/full")["Spec"]["TaskTemplate"]["ContainerSpec"]
    assert container["Args"] == ["redis", "--appendonly", "yes", "$A"]
    assert "v-{{.Task.Slot}}" in [mount.get("Source") for mount in container["Mounts"]]


def copy_served_swarm(tmp_path, monkeypatch):
    """Serve `real.yaml` for 45 s, write its copy beside it, and return the snapshot."""
    with served_in_thread(tmp_path / "real.yaml") as server:
        server.advance("45s")
        monkeypatch.setenv("DOCKER_HOST", server.host())
        snapshot = read_swarm(None)
    for name, content in SwarmCopy(snapshot, with_env=False, with_configs=False).files().items():
        (tmp_path / name).write_bytes(content)
    return snapshot


@pytest.mark.slow
def test_only_a_changed_value_restarts_tasks_and_all_keep_their_nodes(tmp_path, monkeypatch):
    stack = "services: {a: {image: 'a:1', environment: {V: %s}, deploy: {replicas: 2}}}"
    (tmp_path / "old.yml").write_text(stack % "one")
    (tmp_path / "new.yml").write_text(stack % "two")
    head = "simswarm: 1\ncluster: {managers: 1, workers: 3}\nseed: 7\n"
    events = "events: [{at: 0s, crash: w1}, {at: 0s, drain: w2}, {at: 30s, deploy: {s: old.yml}}]"
    (tmp_path / "real.yaml").write_text(head + events)
    snapshot = copy_served_swarm(tmp_path, monkeypatch)
    hosts = {node["ID"]: node["Description"]["Hostname"] for node in snapshot.nodes}

    def deployed(file):
        events = [{"at": "1s", "docker": f"stack deploy -c {file} s"}]
        scenario = load_scenario(tmp_path / "scenario.yaml", {"events": events})
        runner = ScenarioRunner(scenario)
        assert runner.run().verdict == "pass"
        known = runner.simulation.view.committed
        assert known.find_node("w1").is_down
        assert known.find_node("w2").node.spec.availability.name == "DRAIN"
        tasks = known.services_by_name["s_a"].tasks.values()
        return sorted((task.slot, known.node_name(task.node_id)) for task in tasks)

    assert deployed("old.yml") == sorted((t["Slot"], hosts[t["NodeID"]]) for t in snapshot.tasks)
    assert len(deployed("new.yml")) == 4


@pytest.mark.parametrize(("step", "verdict"), [("start", "pass"), ("create", "fail")])
def test_a_new_image_is_assumed_to_fix_a_start_but_not_a_rejection(step, verdict):
    done = simswarm.run(f"""simswarm: 1
cluster: {{managers: 1, workers: 0}}
stack: {{services: {{a: {{image: 'a:1'}}}}}}
copy: {{services: {{a: {{tasks: [], {step}: fail}}}}}}
events: [{{at: 10s, update: {{service: a, image: 'a:2'}}}}]
expect: [{{at_end: services.a.running == 1}}]
until: 40s""")
    assert done.verdict == verdict
    assert any("the copy assumes" in note for note in done.result["warnings"]) == (step == "start")


def test_a_task_error_is_copied_without_the_password_that_it_quotes():
    snapshot = Snapshot(**json.loads(Path(__file__).with_name("real-swarm.json").read_text()))
    service = next(item for item in snapshot.services if item["Spec"]["Name"] == "full")
    template, now = service["Spec"]["TaskTemplate"], service["CreatedAt"]
    template["ContainerSpec"]["Env"] = ["DB_PASSWORD=hunter2"]
    task = {"ID": "t", "ServiceID": service["ID"], "Spec": template, "DesiredState": "shutdown"}
    task |= {"Version": {"Index": 1}, "CreatedAt": now, "UpdatedAt": now, "Slot": 1}
    task["Status"] = {"State": "rejected", "Err": "invalid value hunter2", "Timestamp": now}
    snapshot = snapshot._replace(tasks=[task], now=now)
    copy = SwarmCopy(snapshot, with_env=False, with_configs=False)
    text = b"".join(copy.files().values()).decode() + "".join(copy.notes)
    assert "invalid value fd5b2c" in text
    assert "hunter2" not in text


def test_the_availability_of_a_node_is_copied_to_the_cluster():
    snapshot = Snapshot(**json.loads(Path(__file__).with_name("real-swarm.json").read_text()))
    snapshot.nodes[0]["Spec"]["Availability"] = "drain"
    files = SwarmCopy(snapshot, with_env=False, with_configs=False).files()
    scenario = yaml.safe_load(files["scenario.yaml"])
    assert scenario["cluster"]["nodes"]["m1"]["availability"] == "drain"
    assert "availability" not in scenario["copy"]["nodes"]["m1"]


@pytest.mark.parametrize(("node_update", "is_measured"), [("00:04", True), ("02:59", False)])
def test_a_start_is_measured_only_if_the_node_has_not_changed_since(node_update, is_measured):
    snapshot = Snapshot(**json.loads(Path(__file__).with_name("real-swarm.json").read_text()))
    service = next(item for item in snapshot.services if item["Spec"]["Name"] == "bridged")
    node, time = snapshot.nodes[0], "2030-01-01T00:%sZ"
    node["UpdatedAt"] = time % node_update
    task = {"ID": "t", "ServiceID": service["ID"], "NodeID": node["ID"], "Slot": 1}
    task |= {"Spec": service["Spec"]["TaskTemplate"], "DesiredState": "running"}
    task |= {"Version": {"Index": 1}, "CreatedAt": time % "00:00", "UpdatedAt": time % "03:00"}
    task["Status"] = {"State": "running", "Timestamp": time % "03:00"}
    snapshot = snapshot._replace(tasks=[task], now=time % "05:00")
    text = SwarmCopy(snapshot, with_env=False, with_configs=False).files()["scenario.yaml"].decode()
    assert ("start" in yaml.safe_load(text)["copy"]["services"]["bridged"]) == is_measured
    assert ("its nodes have changed" in text) != is_measured


@pytest.mark.slow
def test_a_copy_with_a_finished_migration_converges(tmp_path, monkeypatch):
    (tmp_path / "real.yaml").write_text("""simswarm: 1
cluster: {managers: 1, workers: 0}
stack:
  services:
    web: {image: "app:1"}
    migrate: {image: "app:1", deploy: {restart_policy: {condition: on-failure}}}
one_shot: [migrate]""")
    copy_served_swarm(tmp_path, monkeypatch)
    expect = [{"converged": {"within": "30s"}}]
    assert simswarm.run(tmp_path / "scenario.yaml", set={"expect": expect}).verdict == "pass"


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["28", "29"])
def test_a_new_image_repairs_a_copied_service_whose_image_is_missing(engine, tmp_path, monkeypatch):
    (tmp_path / "real.yaml").write_text(f"""simswarm: 1
cluster: {{managers: 1, workers: 0, engine: "{engine}"}}
images: {{"app:1": {{pull: missing}}}}
events: [{{at: 0s, docker: "service create -d --name web app:1"}}]""")
    copy_served_swarm(tmp_path, monkeypatch)
    repair = {
        "events": [{"at": "1s", "update": {"service": "web", "image": "app:2"}}],
        "expect": [{"at_end": "services.web.running == 1"}],
        "until": "30s",
    }
    assert simswarm.run(tmp_path / "scenario.yaml", set=repair).verdict == "pass"
