"""The state that one daemon has beside the store: copies of networks, and errors of its swarm."""

import pytest

from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def server():
    with served_in_thread(managers=1, workers=1) as running:
        yield running


def names(server, node):
    return [one["Name"] for one in server.get("/networks", node) if one["Scope"] == "swarm"]


def test_a_removed_network_stays_where_its_container_runs(server):
    front = {"Name": "front", "Driver": "overlay", "CheckDuplicate": True}
    id = server.post("/networks/create", front)["Id"]
    assert names(server, "w1") == ["ingress"]
    task = {"ContainerSpec": {"Image": "app:1"}, "Networks": [{"Target": "front"}]}
    spec = {"Name": "web", "TaskTemplate": task, "Mode": {"Global": {}}}
    server.post("/services/create", spec)
    server.converge()
    server.ok("DELETE", "/services/web")
    server.ok("DELETE", "/networks/front")
    assert "front" in names(server, "m1")
    assert "front" in names(server, "w1")
    assert len(server.get("/networks/front")["Containers"]) == 2  # the task and the load balancer
    assert server.send("POST", "/networks/create", front).status == 409
    assert server.send("DELETE", "/networks/front").body == {"message": f"network {id} not found"}
    assert (
        server.send("POST", "/services/create", spec).body["message"] == "network front not found"
    )
    server.advance("5s")
    assert names(server, "m1") == names(server, "w1") == ["ingress"]


def test_a_forced_new_cluster_takes_its_options_and_a_damaged_one_can_be_left(server):
    spec = {"Orchestration": {"TaskHistoryRetentionLimit": 9}, "Labels": {"a": "b"}}
    spec["EncryptionConfig"] = {"AutoLockManagers": True}
    server.post("/swarm/init", {"ListenAddr": "0.0.0.0", "ForceNewCluster": True, "Spec": spec})
    assert spec.items() <= server.get("/swarm")["Spec"].items()
    key = server.get("/swarm/unlockkey")
    server.advance("2s")
    server.inject(disk={"target": "m1", "corrupt": "50%"})
    server.inject(crash="m1", **{"for": "1s"})
    server.advance("10s")
    assert "could not be started" in server.send("POST", "/swarm/unlock", key).body["message"]
    swarm = server.get("/info")["Swarm"]
    assert (swarm["LocalNodeState"], swarm["NodeID"]) == ("error", "")
    assert "irreparable WAL error" in swarm["Error"]
    server.post("/swarm/leave")
    server.post("/swarm/init", {"ListenAddr": "0.0.0.0"})
    assert len(server.get("/nodes")) == 1
