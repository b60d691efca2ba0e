"""Tests that the ports of `docker run` conflict with those of the swarm, in either order."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.play.scripts import run_script

pytestmark = pytest.mark.slow

CONTAINER = "docker run -d --name own -p 90:80 nginx\n"
TASK = "docker service create -d --name web -p mode=host,published=90,target=80 nginx; sleep 10\n"
LIST_TASKS = "docker service ps --no-trunc web"
ALLOCATED = "Bind for 0.0.0.0:90 failed: port is already allocated"


def test_a_host_mode_task_fails_until_the_container_releases_its_port() -> None:
    script = f"docker swarm init\n{CONTAINER}{TASK}{LIST_TASKS}\ndocker stop own; sleep 10\n"
    transcript = run_script(f"{script}curl localhost:90", nodes=["node1"])
    assert ALLOCATED in transcript.output(LIST_TASKS)
    assert transcript.last.output == "Hello from web.1 on node1 (nginx:latest)\n"
    transcript.assert_replays()


@pytest.mark.parametrize(
    "between",
    ["docker rm -f own", "sleep 9; sim rewind 3s", "sim crash node1; sim restart node1; sim wait"],
)
def test_a_container_that_is_gone_leaves_its_port_free(between: str) -> None:
    script = f"docker swarm init\n{CONTAINER}{between}\n{TASK}curl localhost:90"
    transcript = run_script(script, nodes=["node1"])
    assert transcript.last.output == "Hello from web.1 on node1 (nginx:latest)\n"
    transcript.assert_replays()


def test_a_saved_session_continues_without_the_ports_of_its_containers(tmp_path: Path) -> None:
    path = tmp_path / "saved.yaml"
    path.write_text(run_script(f"docker swarm init\n{CONTAINER}", nodes=["node1"]).recording)
    transcript = run_script(f"{TASK}curl localhost:90", file=str(path))
    assert transcript.last.output == "Hello from web.1 on node1 (nginx:latest)\n"
    assert transcript.notices == ""


@pytest.mark.parametrize(
    ("service", "error"),
    [(TASK, ALLOCATED), (TASK.replace("mode=host,", ""), "bind: address already in use")],
)
def test_a_container_cannot_publish_a_port_of_the_swarm(service: str, error: str) -> None:
    transcript = run_script(f"docker swarm init\n{service}{CONTAINER}", nodes=["node1"])
    assert error in transcript.last.output


def test_tcp_and_udp_ports_do_not_conflict() -> None:
    udp = CONTAINER.replace(":80", ":80/udp")
    script = f"docker swarm init\n{udp}{TASK}docker restart own\ncurl localhost:90"
    transcript = run_script(script, nodes=["node1"])
    assert transcript.output("docker restart") == "own\n"
    assert transcript.last.output == "Hello from web.1 on node1 (nginx:latest)\n"
