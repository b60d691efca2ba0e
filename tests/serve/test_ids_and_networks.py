"""Responses contain no real process id and no invalid address, whatever the networks' names."""

import pytest

from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow
PID_MAX_LIMIT = 2**22
"""Linux assigns only lower process ids."""


def create_service(server, network, endpoint):
    """Run a service on a new overlay network, and return the id of its container."""
    server.post("/networks/create", {"Name": network, "Driver": "overlay"})
    task = {"ContainerSpec": {"Image": "app:1"}, "Networks": [{"Target": network}]}
    server.post("/services/create", {"Name": "web", "TaskTemplate": task, "EndpointSpec": endpoint})
    server.converge()
    return server.get("/containers/json")[0]["Id"]


def start_exec(server, container, *command):
    """Run a command in a container, and return the details of the exec instance."""
    id = server.post(f"/containers/{container}/exec", {"Cmd": command, "AttachStdout": True})["Id"]
    output = server.post(f"/exec/{id}/start", {})
    return server.get(f"/exec/{id}/json") | {"Output": output}


@pytest.mark.parametrize(("engine", "missing"), [("29", ""), ("28", "<nil>")])
def test_a_missing_virtual_ip_is_empty_since_engine_29(engine, missing):
    with served_in_thread(managers=1, workers=0, engine=engine) as server:
        create_service(server, "front", {"Mode": "dnsrr"})
        for network, service in (("ingress", ""), ("front", "web")):
            services = server.get(f"/networks/{network}?verbose=true")["Services"]
            assert services[service]["VIP"] == missing


def test_no_process_id_can_name_a_real_process():
    with served_in_thread(managers=1, workers=0) as server:
        container = create_service(server, "front", {})
        pid = server.get(f"/containers/{container}/json")["State"]["Pid"]
        assert server.get("/tasks")[0]["Status"]["ContainerStatus"]["PID"] == pid
        (process,) = server.get(f"/containers/{container}/top")["Processes"]
        assert int(process[1]) == pid
        exec_pid = start_exec(server, container, "true")["Pid"]
        assert min(pid, int(process[2]), exec_pid) >= PID_MAX_LIMIT


def test_names_resolve_on_an_ordinary_network_that_is_called_ingress():
    with served_in_thread(managers=1, workers=0, gossip=True) as server:
        server.ok("DELETE", "/networks/ingress")
        server.advance("3s")
        server.post("/networks/create", {"Name": "mesh", "Driver": "overlay", "Ingress": True})
        container = create_service(server, "ingress", {"Ports": [{"TargetPort": 80}]})
        networks = server.get(f"/containers/{container}/json")["NetworkSettings"]["Networks"]
        output = start_exec(server, container, "getent", "hosts", "tasks.web")["Output"]
        assert networks["ingress"]["IPAddress"].encode() in output
        assert networks["mesh"]["IPAddress"].encode() not in output


def test_the_manager_refuses_a_join_without_a_token():
    with served_in_thread(formed=False, names=["boss", "other"]) as server:
        server.post("/swarm/init", {"ListenAddr": "0.0.0.0"})
        body = {"ListenAddr": "0.0.0.0", "AdvertiseAddr": "other", "RemoteAddrs": ["boss:2377"]}
        message = server.send("POST", "/swarm/join", body, "other").body["message"]
        assert message.endswith("A valid join token is necessary to join this cluster")
