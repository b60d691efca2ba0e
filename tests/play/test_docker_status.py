"""Tests that a failed docker command has the exit status of Docker's client 28."""

from __future__ import annotations

import pytest

from simswarm.docker.errors import FROM_DAEMON
from simswarm.play.programs.docker_status import get_run_failure_status
from tests.play.scripts import run_script

STATUSES = {
    "docker run --name own nginx": 125,
    "docker container run --network missing nginx": 125,
    "docker run --bogus nginx": 125,
    "docker run -p abc nginx": 125,
    "docker run BAD": 125,
    "docker -H missing run nginx": 125,
    "docker run --entrypoint=-x nginx": 127,
    "docker run": 1,
    "docker run alpine false": 1,
    "docker start missing": 1,
    "docker service ls --bogus": 125,
    "docker service create --replicas x nginx": 125,
}


@pytest.mark.slow
def test_a_failure_of_docker_has_another_status_than_that_of_a_container() -> None:
    lines = {f"{command}; echo $?": status for command, status in STATUSES.items()}
    script = "\n".join(["docker swarm init", "docker run -d --name own nginx", *lines])
    transcript = run_script(script, nodes=["node1"])
    assert {line: int(transcript.output(line).split()[-1]) for line in lines} == lines


def test_a_program_that_is_not_executable_has_status_126() -> None:
    assert get_run_failure_status(f'{FROM_DAEMON}exec: "/etc": permission denied') == 126


@pytest.mark.slow
def test_docker_run_warns_about_a_flag_that_is_not_simulated() -> None:
    ignored, plain = (
        "docker run -d --restart always -m 1g nginx",
        "docker run -d --restart no nginx",
    )
    transcript = run_script(f"{ignored}\n{plain}", nodes=["node1"])
    assert "--restart is not simulated" in transcript.output(ignored)
    assert "--memory is not simulated" in transcript.output(ignored)
    assert "not simulated" not in transcript.output(plain)
