"""Third-party clients against a served swarm: docker's client and docker-py."""

from contextlib import closing
from pathlib import Path

import docker
import pytest

import simswarm
from simswarm.cli.app import run
from tests.serve.served import client_of, served, served_in_thread

STACKS = sorted(Path(__file__).with_name("stacks").glob("*.yml"))


@pytest.fixture
def sh(server, client):
    def output(line):
        done = server.shell(client, line)
        assert done.returncode == 0, done.stderr
        return done.stdout

    return output


@pytest.mark.slow
@pytest.mark.parametrize("stack", STACKS, ids=lambda path: path.stem)
def test_a_stack_converges_survives_a_second_deploy_and_is_removed(server, sh, stack):
    networks = sh("docker network ls -q")
    sh(f"docker stack deploy -c '{stack}' app")
    server.converge()
    counts = [service["ServiceStatus"] for service in server.get("/services?status=1")]
    assert len(counts) == stack.read_text().count("image:")
    assert all(0 < count["RunningTasks"] == count["DesiredTasks"] for count in counts)
    tasks = sh("docker stack ps -q app")
    sh(f"docker stack deploy -c '{stack}' app")
    server.converge()
    assert sh("docker stack ps -q app") == tasks
    sh("docker stack rm app")
    assert server.advance("30s")["violations"] == []
    for path in ("/services", "/tasks", "/secrets", "/configs", "/containers/json?all=1"):
        assert server.get(path) == []
    assert sh("docker network ls -q") == networks


@pytest.mark.slow
def test_create_shows_progress_and_exec_sees_secrets(server, sh, client):
    sh("printf hunter2 | docker secret create pw -")
    flags = "--name web --mode global --secret pw --update-monitor 1ms"
    assert "6 out of 6 tasks" in sh(
        f"docker service create {flags} app sh -c 'cat /run/secrets/pw; sleep 1d'"
    )
    assert sh("docker service logs --raw web") == "hunter2\n" * 6
    container = sh("docker ps -q").strip()
    assert (
        sh(f"docker exec {container} sh -c 'ls /run/secrets; cat /run/secrets/pw'") == "pw\nhunter2"
    )
    assert sh(f"echo input | docker exec -i {container} cat") == "input\n"
    assert sh(f"docker exec -u 70 -w /run {container} sh -c 'whoami; pwd'") == "70\n/run\n"
    unknown = server.shell(client, f"docker exec {container} curl web")
    assert (unknown.returncode, "does not simulate" in unknown.stderr) == (126, True)
    sh(f"docker kill {container}")
    server.converge()
    assert "non-zero exit (137)" in sh("docker service ps --no-trunc web")
    sh("docker service rm web && docker secret rm pw")
    server.advance("30s")


def test_docker_py_follows_a_pull(server):
    with closing(docker.APIClient(server.host())) as api:
        parts = list(api.pull("followed:1", stream=True, decode=True))
    assert parts[-1] == {"status": "Status: Downloaded newer image for followed:1"}


@pytest.mark.simswarm(
    managers=1, workers=2, nodes={"m1": {"platform": "arm64"}, "w1": {"platform": "arm/v7"}}
)
def test_a_resolved_image_runs_on_every_platform(docker_swarm, client):
    server = client_of(docker_swarm)
    assert server.shell(client, "docker service create -d --mode global app").returncode == 0
    server.converge()
    assert [task["Status"]["State"] for task in server.get("/tasks")] == ["running"] * 3
    assert server.get("/version")["Arch"] == "arm64"


@pytest.mark.slow
def test_run_needs_an_attachable_network(server, sh, client):
    sh("docker network create -d overlay shut; docker network create -d overlay --attachable open")
    done = server.shell(
        client, "docker run --rm --network open app sh -c 'sleep 9; echo a; exit 3'"
    )
    assert (done.returncode, done.stdout) == (3, "a\n")
    done = server.shell(client, "docker run --rm --network shut app true")
    assert (done.returncode, "not manually attachable" in done.stderr) == (125, True)
    assert sh("docker ps -aq; docker network rm shut open") == "shut\nopen\n"


@pytest.mark.slow
def test_docker_py_creates_swarms_again_and_again(tmp_path):
    with (
        served("--no-swarm", "--record", tmp_path / "session.yaml") as server,
        closing(docker.DockerClient(server.host("m1"))) as manager,
        closing(docker.DockerClient(server.host("w1"))) as worker,
    ):
        for _ in range(3):
            manager.swarm.init(snapshot_interval=5000)
            assert manager.swarm.attrs["Spec"]["Raft"]["SnapshotInterval"] == 5000
            address = manager.info()["Swarm"]["NodeAddr"]
            worker.swarm.join([address], manager.swarm.attrs["JoinTokens"]["Worker"])
            manager.nodes.get("m1").update({"Role": "manager", "Availability": "drain"})
            config = manager.configs.create(name="settings", data=b"\xff")
            manager.networks.create("back", driver="overlay")
            files = [docker.types.ConfigReference(config.id, "settings")]
            service = manager.services.create(
                "app",
                name="web",
                networks=["back"],
                configs=files,
                mode={"Replicated": {"Replicas": 2}},
            )
            assert server.converge()["violations"] == []
            assert [
                task["Status"]["State"] for task in service.tasks({"desired-state": "running"})
            ] == ["running"] * 2
            assert (len(manager.containers.list()), len(worker.containers.list())) == (0, 2)
            assert manager.configs.get("settings").attrs["Spec"]["Data"] == "/w=="
            worker.swarm.leave()
            manager.swarm.leave(force=True)
        digest = server.get("/simswarm/status")["digest"]
    again = simswarm.run(tmp_path / "session.yaml")
    assert (again.digest, again.verdict) == (digest, "undecided")
    assert again.result["invariants"][0]["stopped"] == "m1 has created a second swarm"
    started = [record for record in again.trace if record.get("to", None) == "running"]
    assert len(started) == 6


def test_a_node_with_a_swarm_of_its_own_has_no_network_of_the_old_one(docker_swarm):
    server = client_of(docker_swarm)
    old = server.get("/networks/ingress")["Id"]
    server.post("/swarm/leave?force=1")
    server.post("/swarm/init", {"ListenAddr": "0.0.0.0"})
    assert server.get("/networks/ingress")["Id"] != old


@pytest.mark.slow
def test_a_node_that_has_left_forgets_its_unlock_key():
    with served_in_thread(formed=False, node={"boot": "0s"}) as server:
        for autolock in (True, False):
            server.post("/swarm/init", {"ListenAddr": "0.0.0.0", "AutoLockManagers": autolock})
            server.inject(crash="m1")
            server.inject(restart="m1")
            state = server.get("/info")["Swarm"]["LocalNodeState"]
            assert state == ("locked" if autolock else "active")
            assert server.send("POST", "/swarm/unlock", {"UnlockKey": "wrong"}).status in (400, 409)
            server.post("/swarm/leave?force=1")


@pytest.mark.slow
def test_a_copy_of_a_swarm_runs_the_same_services(client, tmp_path, monkeypatch, capsys):
    with served_in_thread(zones=["a", "b"], nodes={"w2": {"cpus": 1.5}}) as server:
        server.inject(drain="w3")
        server.inject(promote="w1")  # so it is m4 in the copy
        lines = [f"docker stack deploy -c '{stack}' {stack.stem}" for stack in STACKS]
        lines += ["docker service create -d --name idle --replicas 0 app"]
        lines += [f"docker context create mine --docker host={server.host()}"]
        server.advance("30s")
        assert server.shell(client, " && ".join(lines)).returncode == 0
        server.converge()
        services, calls = (
            server.get("/services?status=1"),
            server.get("/simswarm/save").count(b"call:"),
        )
        monkeypatch.setenv("DOCKER_CONFIG", str(server.folder / ".docker"))
        assert run(["init", str(tmp_path), "--from-swarm", "--context", "mine"]) == 0
        monkeypatch.setenv("DOCKER_HOST", server.host())
        assert (
            run(["init", str(tmp_path / "all"), "--from-swarm", "--with-env", "--with-configs"])
            == 0
        )
        assert server.get("/simswarm/save").count(b"call:") == calls
        monkeypatch.setenv("DOCKER_HOST", server.host("w2"))
        assert run(["init", str(tmp_path / "none"), "--from-swarm"]) == 6
        assert "not a swarm manager" in capsys.readouterr().err
    assert "not-for-the-copy" not in (tmp_path / "stack.yml").read_text()
    assert "not-for-the-copy" in (tmp_path / "all/stack.yml").read_text()
    assert (tmp_path / "all/configs/monitoring_settings").read_text() == "example content\n"
    assert run(["check", str(tmp_path / "scenario.yaml"), str(tmp_path / "all/scenario.yaml")]) == 0
    copy = simswarm.run(tmp_path / "scenario.yaml")
    assert {name: service["running"] for name, service in copy.result["services"].items()} == {
        service["Spec"]["Name"]: service["ServiceStatus"]["RunningTasks"] for service in services
    }
    assert copy.result["services"]["blog_db"]["tasks"][0]["node"] == "w2"
    node = copy.scenario.cluster.nodes["w2"]
    assert (node.cpus, node.labels["zone"]) == (1_500_000_000, "b")


@pytest.mark.slow
def test_init_writes_an_example_that_passes_and_overwrites_nothing(tmp_path):
    assert run(["init", str(tmp_path)]) == 0
    assert simswarm.run(tmp_path / "scenario.yaml").verdict == "pass"
    assert run(["init", str(tmp_path)]) == 2
