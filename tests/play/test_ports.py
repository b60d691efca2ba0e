"""Tests which ports accept connections: those of `docker run`, of idle tasks, and of workers."""

from __future__ import annotations

import pytest

from tests.play.scripts import SWARM, run_script

OWN = "docker run -d --name own -p 8080:80 nginx\n"
HELLO = "Hello from own on node1 (nginx:latest)\n"


def test_a_container_of_docker_run_responds_without_an_event() -> None:
    transcript = run_script(OWN + "curl localhost:8080\nssh node2 curl node1:8080")
    assert transcript.output("curl") == transcript.last.output == HELLO
    assert "request:" not in transcript.recording


@pytest.mark.parametrize(
    ("change", "host", "status"),
    [
        ("true", "node2", 7),
        ("docker stop own", "node1", 7),
        ("sim partition node1", "node1", 28),
        ("sim pause node1", "node1", 0),
        ("sim crash node1", "node1", 28),
    ],
)
def test_a_container_responds_only_where_it_is_reachable(
    change: str, host: str, status: int
) -> None:
    transcript = run_script(f"{OWN}{change}\nssh node3 curl {host}:8080")
    assert transcript.last.status == status


def test_two_containers_cannot_publish_the_same_port() -> None:
    transcript = run_script(
        OWN + "docker run -d -p 8080:80 redis\ndocker restart own\ncurl node1:8080"
    )
    assert "port is already allocated" in transcript.output("docker run")
    assert transcript.output("docker restart") == "own\n"
    assert transcript.last.output == HELLO


@pytest.mark.parametrize("start", ["docker run -d", "docker service create"])
@pytest.mark.parametrize(
    ("command", "status"),
    [
        ("sleep 1000", 7),
        ("ping docker.com", 7),
        ("sh -c 'while true; do sleep 1; done'", 7),
        ("sh -c 'sleep 1; httpd -f'", 0),
    ],
)
@pytest.mark.slow
def test_a_command_without_a_server_refuses_connections(
    start: str, command: str, status: int
) -> None:
    transcript = run_script(
        f"docker swarm init\n{start} -p 80:80 alpine {command}\nsleep 2\ncurl localhost"
    )
    assert transcript.last.status == status
    transcript.assert_replays()


def test_joining_through_a_worker_is_refused_at_once() -> None:
    init, join_node2, join_node3 = SWARM.splitlines()
    through_worker = join_node3.replace("node1:", "node2:")
    transcript = run_script(
        f"{init}\n{join_node2}\n{through_worker}\ndocker node promote node2\n{through_worker}"
    )
    assert "connection refused" in transcript.commands[2].output
    assert transcript.last.output == "This node joined a swarm as a worker.\n"
    transcript.assert_replays()
