"""Tests that the playground responds to a beginner's mistakes as Docker does, or explains them."""

from __future__ import annotations

import asyncio
import io

import pytest

from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal
from tests.play.scripts import run_script

INIT = "docker swarm init\n"
DEPLOY = f"{INIT}docker stack deploy -c s.yml s\n"


@pytest.mark.parametrize(
    ("arguments", "exits"),
    [
        ("alpine", True),
        ("library/debian:12", True),
        ("ubuntu bash", True),
        ("nginx /bin/sh", True),
        ("-t alpine", False),
        ("-t ubuntu bash", False),
        ("alpine ping docker.com", False),
        ("nginx", False),
    ],
)
@pytest.mark.slow
def test_only_a_shell_without_a_terminal_restarts_forever(arguments: str, exits: bool) -> None:
    transcript = run_script(
        f"{INIT}docker service create -d --name a {arguments}\nsleep 20\ndocker service ps a"
    )
    assert (transcript.last.output.count("Complete") > 1) == exits
    transcript.assert_replays()


def test_an_image_that_exits_makes_an_update_roll_back() -> None:
    transcript = run_script(
        f"{INIT}docker service create --name web --replicas 2 "
        "--update-failure-action rollback shop:1\n"
        """sim event '{image: {"shop:2": {exit: {after: 1s, code: 1}}}}'\n"""
        "docker service update --image shop:2 web\n"
        "docker service inspect -f '{{.UpdateStatus.State}}' web"
    )
    assert transcript.last.output.startswith("rollback_")


def test_the_hint_after_forcing_a_new_cluster_with_autolock_recovers_the_manager() -> None:
    transcript = run_script(
        "docker swarm init --autolock\nKEY=$(docker swarm unlock-key -q)\n"
        "docker swarm init --force-new-cluster\nsystemctl restart docker\n"
        "echo $KEY | docker swarm unlock\nsleep 20\ndocker node ls"
    )
    assert "`systemctl restart docker`" in transcript.output("docker swarm init --force")
    assert "Leader" in transcript.last.output


def test_at_a_keyboard_unlock_asks_for_one_line_and_keeps_it_out_of_the_history() -> None:
    async def run() -> None:
        async with Playground(load_start_scenario()) as playground:
            output = io.StringIO()
            prompt = Terminal(playground, output, output, is_interactive=True).prompt
            await prompt.execute("docker swarm init --autolock; docker swarm unlock-key -q")
            key = playground.history[-1].output.split()[-1]
            assert await prompt.execute("docker swarm unlock") == 1
            assert "swarm is not locked" in playground.history[-1].output

            await prompt.execute("systemctl restart docker; docker swarm unlock")
            assert prompt.label == "Enter unlock key: "
            prompt.interrupt()
            assert prompt.label == "node1$ "

            await prompt.execute("ssh node2")
            for answer, status in (("it's wrong", 1), (key, 0)):
                await prompt.execute("ssh node1 docker swarm unlock")
                assert prompt.is_complete(answer)
                assert await prompt.execute(answer) == status
                assert prompt.label == "node2$ "
            assert playground.history[-1].line == "docker swarm unlock"

    asyncio.run(run())


def test_listing_a_volume_says_which_files_exist() -> None:
    transcript = run_script("docker run -v data:/v alpine ls /v")
    assert "volumes have no content" in transcript.last.output


@pytest.mark.parametrize(("setting", "warns"), [("env_file: e", True), ("user: me", False)])
def test_deploying_an_env_file_announces_the_fingerprints(setting: str, warns: bool) -> None:
    files = {"s.yml": f"services: {{a: {{image: nginx, {setting}}}}}", "e": "A=1\n"}
    assert ("fingerprints" in run_script(DEPLOY, files=files).notices) == warns


@pytest.mark.parametrize(
    ("stack", "hint"),
    [
        ("services:\n  a:\n    image: nginx\n    replicas: 3\n", "under the service's 'deploy:'"),
        ("services:\n\ta:\n\t\timage: nginx\n", "not with tabs"),
    ],
)
def test_a_mistake_in_a_stack_file_gets_a_specific_hint(stack: str, hint: str) -> None:
    assert hint in run_script(DEPLOY, files={"s.yml": stack}).last.output


@pytest.mark.parametrize(
    ("line", "hint"), [("simswarm run a.yaml", "your own machine"), ("ip addr", "hostname -i")]
)
def test_a_missing_program_points_to_its_replacement(line: str, hint: str) -> None:
    assert hint in run_script(line).last.output
