"""Tests for how the contents of secrets get into the playground, and back to its shell."""

from __future__ import annotations

import pytest

from tests.play.scripts import run_script

pytestmark = pytest.mark.slow

INIT = "docker swarm init\n"


def test_a_templated_config_shows_the_content_of_a_secret() -> None:
    transcript = run_script(
        f"""{INIT}printf hunter2 | docker secret create a -
printf 'longer than a placeholder' | docker secret create b -
echo '{{{{secret "a"}}}}, {{{{secret "b"}}}}.' | docker config create --template-driver golang c -
docker service create --secret a --secret b --config c nginx
docker exec $(docker ps -q) cat /c
"""
    )
    assert transcript.last.output == "hunter2, longer than a placeholder.\n"
    assert "hunter2" not in transcript.recording


def test_a_templated_secret_gets_a_notice() -> None:
    transcript = run_script(f"{INIT}echo x | docker secret create --template-driver golang a -\n")
    assert "Templates in secrets aren't expanded" in transcript.notices


def test_a_binary_secret_reaches_the_shell_unchanged() -> None:
    transcript = run_script(
        f"""{INIT}echo //6ACg== | base64 -d | docker secret create k -
docker service create --name t --secret k alpine sh -c 'cat /run/secrets/k; sleep 999'
docker exec $(docker ps -q) cat /run/secrets/k | base64
ssh node1 docker exec $(docker ps -q) cat /run/secrets/k | base64
docker logs $(docker ps -q) | base64
docker service logs --raw t | base64
"""
    )
    assert [command.output for command in transcript.commands[-4:]] == ["//6ACg==\n"] * 4


@pytest.mark.parametrize(("second", "collides"), [("pw13363", True), ("pw11120", False)])
def test_different_secrets_with_one_fingerprint_get_a_notice(second: str, collides: bool) -> None:
    transcript = run_script(
        f"{INIT}printf pw11120 | docker secret create a -\n"
        f"printf {second} | docker secret create b -\n"
    )
    assert ("same fingerprint" in transcript.notices) == collides


@pytest.mark.parametrize(
    "line",
    [
        "docker secret create a <(echo abc)",
        "echo abc | docker config create a /dev/stdin",
        "docker stack deploy -c <(echo abc) a",
        "docker service create --env-file <(echo A=1) nginx",
    ],
)
def test_reading_a_file_descriptor_by_its_path_is_reported_as_not_simulated(line: str) -> None:
    last = run_script(f"{INIT}{line}\n").last
    assert last.status != 0
    assert "not simulated" in last.output
