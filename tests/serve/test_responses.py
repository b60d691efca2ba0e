"""Requests that are missing from the recordings get the responses of a real engine 20.10.24."""

import json
import time
from urllib.parse import quote

import pytest

from tests.serve.served import served_in_thread

FILE = {"Name": "/etc/app/a.conf", "UID": "0", "GID": "33", "Mode": 0o440}
PORT = {"TargetPort": 53, "PublishedPort": 5353, "Protocol": "udp", "PublishMode": "host"}


def spec(name="new", container=(), task=(), **more):
    template = {"ContainerSpec": {"Image": "app", **dict(container)}, **dict(task)}
    return {"Name": name, "TaskTemplate": template, **more}


def filters(**values):
    return "?filters=" + quote(json.dumps({key: [value] for key, value in values.items()}))


@pytest.fixture(scope="module")
def server():
    with served_in_thread(managers=1, workers=0) as running:
        running.post(
            "/networks/create", {"Name": "near", "IPAM": {"Config": [{"Subnet": "10.77.0.0/16"}]}}
        )
        for name in ("Key", "other"):
            running.post("/secrets/create", {"Name": name, "Data": "eA=="})
        id = running.post("/configs/create", {"Name": "conf", "Data": "YT0xCg=="})["ID"]
        container = {
            "Args": ["sh", "-c", "echo hi; sleep 1d"],
            "Configs": [{"ConfigID": id, "ConfigName": "conf", "File": FILE}],
        }
        more = {"Labels": {"a": "b"}, "EndpointSpec": {"Ports": [PORT]}}
        running.post("/services/create", spec("Web", container, **more))
        running.converge()
        yield running


@pytest.fixture
def container(server):
    return server.get("/containers/json")[0]


@pytest.mark.parametrize(
    ("body", "status", "text"),
    [
        (spec(task={"Networks": [{"Target": "near"}]}), 403, "near cannot be used with services"),
        (spec(task={"Networks": [{"Target": "none"}]}), 404, "predefined swarm network"),
        (spec(task={"RestartPolicy": {"Condition": "ANY"}}), 400, "invalid RestartCondition"),
        (spec(task={"Runtime": "plugin"}), 400, "mismatched Runtime"),
        (
            spec(container={"Configs": [{"File": FILE, "Runtime": {}}]}),
            400,
            "both File and Runtime",
        ),
        (spec(container={"Privileges": {"CredentialSpec": {}}}), 400, "must either provide"),
        (spec(container={"Privileges": {"CredentialSpec": {"Config": "x"}}}), 400, "RuntimeTarget"),
    ],
)
@pytest.mark.slow
def test_an_invalid_service_is_refused(server, body, status, text):
    answer = server.send("POST", "/services/create", body)
    assert answer.status == status
    assert text in answer.body["message"]


@pytest.mark.parametrize(
    ("body", "query", "status", "text"),
    [
        (spec(""), "", 501, "renaming services is not supported"),
        (spec("Web", Networks=[{"Target": "host"}]), "", 501, "must be migrated to TaskSpec"),
        (spec("Web"), "&registryAuthFrom=previous-spec", 500, "does not have a previous spec"),
    ],
)
def test_an_invalid_update_is_refused(server, body, query, status, text):
    version = server.get("/services/Web")["Version"]["Index"]
    answer = server.send("POST", f"/services/Web/update?version={version}{query}", body)
    assert answer.status == status
    assert text in answer.body["message"]


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("GET", "/services/web", None, 404),
        ("GET", "/nodes/M1", None, 404),
        ("GET", "/secrets/KEY", None, 200),
        ("GET", "/services/Web/logs?stdout=1&tail=x", None, 500),
        ("GET", "/containers/json" + filters(status="up"), None, 400),
        ("GET", "/containers/json" + filters(name="(.*)*x"), None, 200),
        ("POST", "/secrets/create", {"Name": "s", "Data": "eA==", "Driver": {}}, 400),
        ("POST", "/configs/create", {"Name": "bytes", "Data": [1, 2]}, 201),
        ("POST", "/networks/create", {"Name": "default", "Driver": "overlay"}, 403),
        (
            "POST",
            "/networks/create",
            {"Name": "n", "IPAM": {"Config": [{"Subnet": "10.77.1.0/24"}]}},
            403,
        ),
        ("POST", "/networks/prune" + filters(until="24h"), None, 200),
    ],
)
def test_a_request_gets_the_status_of_dockerd(server, method, path, body, status):
    assert server.send(method, path, body).status == status


@pytest.mark.parametrize(
    ("path", "given", "count"),
    [
        ("/services", {"label": "a="}, 1),
        ("/nodes", {"role": "MANAGER"}, 1),
        ("/tasks", {"desired-state": "RUNNING"}, 1),
        ("/secrets", {"names": "key", "name": "ot"}, 2),
        ("/containers/json", {"name": r"^Web\.\d"}, 1),
        ("/containers/json", {"name": r"^Web\.2"}, 0),
        ("/networks", {"name": "^n.ar$"}, 1),
    ],
)
def test_filters_match_as_in_dockerd(server, path, given, count):
    assert len(server.get(path + filters(**given))) == count


def test_an_old_client_cannot_set_newer_fields(server):
    body = spec("old", {"Sysctls": {"a": "1"}, "CapabilityAdd": ["CAP_KILL"]})
    server.post("/v1.40/services/create", body | {"Mode": {"Replicated": {"Replicas": 0}}})
    shown = server.get("/services/old")["Spec"]["TaskTemplate"]["ContainerSpec"]
    server.ok("DELETE", "/services/old")
    assert ("Sysctls" in shown, "CapabilityAdd" in shown) == (True, False)


def test_a_negative_size_of_a_tmpfs_is_shown_as_it_was_sent(server):
    mount = {"Type": "tmpfs", "Target": "/t", "TmpfsOptions": {"SizeBytes": -1}}
    server.post(
        "/services/create", spec("tmp", {"Mounts": [mount]}, Mode={"Replicated": {"Replicas": 0}})
    )
    shown = server.get("/services/tmp")["Spec"]["TaskTemplate"]["ContainerSpec"]
    server.ok("DELETE", "/services/tmp")
    assert shown["Mounts"] == [mount]


def test_a_container_shows_its_ports_limits_its_logs_and_survives_sighup(server, container):
    path = f"/containers/{container['Id']}"
    assert {(port["PublicPort"], port["Type"]) for port in container["Ports"]} == {(5353, "udp")}
    assert server.get(f"{path}/logs?stdout=1").endswith(b"hi\n")
    assert server.get(f"{path}/logs?stdout=1&until=1") is None
    server.post(f"{path}/kill?signal=SIGHUP")
    assert server.get(f"{path}/json")["State"]["Running"]


def test_ls_shows_the_owner_mode_and_size_of_a_config(server, container):
    body = {"Cmd": ["ls", "-l", "/etc/app"], "AttachStdout": True}
    id = server.post(f"/containers/{container['Id']}/exec", body)["Id"]
    words = server.post(f"/exec/{id}/start", {})[8:].decode().split()
    assert words[:7] + words[-1:] == ["total", "4", "-r--r-----", "1", "root", "33", "4", "a.conf"]


def test_a_detached_command_runs_while_time_passes(server, container):
    body = {"Cmd": ["sh", "-c", "sleep 2; exit 3"]}
    id = server.post(f"/containers/{container['Id']}/exec", body)["Id"]
    server.post(f"/exec/{id}/start", {"Detach": True})
    assert server.get(f"/exec/{id}/json")["Running"]
    for _ in range(4):
        server.advance("1s")
    assert server.get(f"/exec/{id}/json")["ExitCode"] == 3


def test_a_client_that_waits_for_a_removal_sees_no_stopped_task(server):
    """`docker stack rm --detach=false` never ends if it sees one in too few polls."""
    server.inject(image={"slow": {"stop": "100ms..3s"}})
    mode = {"Replicated": {"Replicas": 10}}
    server.post("/services/create", spec("gone", {"Image": "slow"}, Labels={"gone": ""}, Mode=mode))
    server.converge()
    server.ok("DELETE", "/services/gone")
    polls = [server.get("/tasks" + filters(label="gone")) for _ in range(10)]
    assert {task["Status"]["State"] for tasks in polls for task in tasks} == {"running"}
    assert polls[-1] == []


def run(server, name, image, *args, **host_config):
    """Create a container, and return the answer to its start."""
    body = {"Image": image, "Cmd": args, "HostConfig": host_config}
    server.post(f"/containers/create?name={name}", body)
    return server.send("POST", f"/containers/{name}/start")


def test_a_container_that_cannot_attach_to_its_network_ends_with_128(server):
    server.post("/networks/create", {"Name": "closed", "Driver": "overlay"})
    assert run(server, "outsider", "app", NetworkMode="closed").status == 500
    assert server.post("/containers/outsider/wait")["StatusCode"] == 128


@pytest.mark.slow
def test_a_local_network_reports_its_events(server):
    server.post("/networks/create", {"Name": "brief"})
    run(server, "guest", "app", NetworkMode="brief")
    server.ok("DELETE", "/containers/guest?force=1")
    server.ok("DELETE", "/networks/brief")
    lines = server.get(f"/events{filters(network='brief')}&until={time.time() + 1:.0f}")
    actions = [json.loads(line)["Action"] for line in lines.splitlines()]
    assert actions == ["create", "connect", "disconnect", "destroy"]


@pytest.fixture(scope="module")
def small(tmp_path_factory):
    """A swarm of its own, whose images declare their programs."""
    file = tmp_path_factory.mktemp("small") / "scenario.yaml"
    images = "{job: {command: [sleep, 5]}, tool: {entrypoint: [echo], command: [hello]}}"
    file.write_text(f"simswarm: 1\ncluster: {{managers: 1, workers: 1}}\nimages: {images}\n")
    with served_in_thread(file) as running:
        yield running


@pytest.mark.parametrize(
    ("name", "container", "state", "code", "output"),
    [
        ("default", {"Image": "tool"}, "complete", 0, b"hello\n"),
        ("option", {"Image": "tool", "Args": ["--x"]}, "complete", 0, b"--x\n"),
        ("own", {"Image": "tool", "Command": ["echo"]}, "complete", 0, b"\n"),
        ("timed", {"Image": "job"}, "complete", 0, b""),
        ("no-program", {"Image": "job", "Args": ["--x"]}, "failed", 127, b""),
        ("unknown", {"Image": "other", "Args": ["--x"]}, "running", 0, None),
    ],
)
@pytest.mark.slow
def test_a_container_runs_the_program_of_its_image(small, name, container, state, code, output):
    small.post("/services/create", spec(name, container, {"RestartPolicy": {"Condition": "none"}}))
    small.advance("10s")
    (status,) = (task["Status"] for task in small.get("/tasks" + filters(service=name)))
    assert (status["State"], status["ContainerStatus"]["ExitCode"]) == (state, code)
    if output:
        assert small.get(f"/services/{name}/logs?stdout=1")[8:] == output


def test_a_worker_takes_part_in_an_overlay_while_its_container_runs(small):
    small.post("/networks/create", {"Name": "open", "Driver": "overlay", "Attachable": True})
    body = {"Image": "app", "HostConfig": {"NetworkMode": "open"}}
    small.post("/containers/create?name=guest", body, "w1")
    small.post("/containers/guest/start", node="w1")
    shown = small.get("/networks/open", "w1")
    members = {item["Name"]: item["IPv4Address"] for item in shown["Containers"].values()}
    assert (members.keys(), len({*members.values()})) == ({"guest", "open-endpoint"}, 2)
    assert [peer["IP"] for peer in shown["Peers"]] == ["10.20.0.12"]
    small.ok("DELETE", "/containers/guest?force=1", node="w1")
    assert small.send("GET", "/networks/open", node="w1").status == 404
    small.ok("DELETE", "/networks/open")


def test_the_gateway_bridge_is_pruned_only_without_an_ingress_network(small):
    small.advance("2s")
    assert small.send("DELETE", "/networks/docker_gwbridge").status == 403
    assert small.post("/networks/prune") == {"NetworksDeleted": None}
    small.ok("DELETE", "/networks/ingress")
    assert small.post("/networks/prune") == {"NetworksDeleted": ["docker_gwbridge"]}
    assert small.send("GET", "/networks/docker_gwbridge").status == 404


@pytest.mark.slow
def test_a_restarted_node_is_pending_until_it_has_had_a_session(small):
    def state():
        return small.get("/info", "w1")["Swarm"]["LocalNodeState"]

    small.inject(crash="m1")
    small.advance("1m")
    assert state() == "active"
    small.inject(crash="w1")
    small.inject(restart="w1")
    small.advance("10s")
    assert state() == "pending"
    small.inject(restart="m1")
    small.advance("1m")
    assert state() == "active"
