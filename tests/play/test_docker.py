"""Tests `docker` in the playground: nodes, errors, reads, waiting and streams."""

from __future__ import annotations

import asyncio
import io
import re

import pytest

from simswarm.play import terminal
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.programs.docker import PLAYGROUND_COMMANDS
from simswarm.play.programs.docker_daemon import NO_DAEMON
from simswarm.swarm.base.time import MINUTE
from tests.play.scripts import SWARM, Transcript, run_script

CONVERGED = re.compile(r"^verify: Service (\w{25}) converged$", re.MULTILINE)
INIT = "docker swarm init\n"
CREATE_SHELL = "docker service create -d --name a alpine sh -c"


def measure_last_command(script: str) -> tuple[Transcript, float]:
    """Run a script, and return the simulated seconds that its last command took."""
    transcript = run_script(f"{script}\ntrue")
    command, marker = transcript.commands[-2:]
    del transcript.commands[-1]
    return transcript, (marker.started - command.started) / 1e9


@pytest.mark.parametrize(
    ("line", "status", "message"),
    [
        ("docker servce ls", 1, "'servce' is not a docker command. Did you mean 'service'?"),
        ("docker service ls --al", 125, "unknown flag: --al\nSee 'docker service ls --help'."),
        ("docker service scale web", 1, "invalid scale specifier 'web'."),
        ("docker service ls", 1, "Error response from daemon: This node is not a swarm manager."),
        ("docker stack deploy -c x.yml s", 1, "open x.yml: no such file or directory"),
        ("docker -H ssh://node9 info", 1, "no such host: ssh://node9"),
        ("docker swarm unlock", 1, "| docker swarm unlock"),
        ("docker build .", 127, "simswarm: not simulated: docker build\n"),
        ("docker compose up", 127, "simswarm: not simulated: docker compose\n"),
        ("docker pull -a nginx", 127, "simswarm: not simulated: --all-tags of docker pull\n"),
    ],
)
def test_a_refused_command_explains_why_and_is_not_recorded(
    line: str, status: int, message: str
) -> None:
    transcript = run_script(line)
    assert message in transcript.last.output
    assert transcript.last.status == status
    assert "events:" not in transcript.recording


def test_reads_and_help_change_neither_the_recording_nor_the_digest() -> None:
    setup = f"{SWARM}docker service create -d --name web nginx\nsleep 5\n"
    reads = """\
docker node ls
docker info
docker service ps web
docker service logs web
docker swarm join-token worker
docker swarm ca
docker stack ls
docker events --since 1m --until 0s
docker swarm init --help
"""
    transcript = run_script(setup + reads)
    assert {command.status for command in transcript.commands} == {0}
    assert transcript.recording == run_script(setup).recording


def test_a_worker_refuses_reads_and_writes_as_docker_does() -> None:
    transcript = run_script(f"{SWARM}ssh node2\ndocker node ls\ndocker service create nginx")
    for command in transcript.commands[-2:]:
        assert command.status == 1
        assert command.output.startswith("Error response from daemon: This node is not a swarm man")
    transcript.assert_replays()


def test_a_read_fails_without_a_quorum() -> None:
    transcript = run_script(
        f"{SWARM}docker node promote node2\nsleep 5\nsim crash node2\nsleep 30\ndocker node ls"
    )
    assert transcript.last.status == 1
    assert "The swarm does not have a leader" in transcript.last.output
    transcript.assert_replays()


@pytest.mark.parametrize(
    "prefix",
    [
        "docker -H node2",
        "docker --host ssh://root@node2",
        "DOCKER_HOST=tcp://$(ssh node2 hostname -i):2375 docker",
    ],
)
def test_a_command_can_name_another_node(prefix: str) -> None:
    transcript = run_script(f"{prefix} swarm init")
    assert "--host node2 swarm init" in transcript.recording


def test_a_crashed_node_has_no_daemon_but_prints_help() -> None:
    transcript = run_script("sim crash node1\ndocker swarm init\ndocker ps\ndocker swarm --help")
    error = f"{NO_DAEMON}\nsimswarm: node1 is down; `sim restart node1` starts it\n"
    assert [command.output for command in transcript.commands[1:3]] == [error] * 2
    assert transcript.last.status == 0
    assert transcript.last.output.startswith("Usage:  docker swarm COMMAND")


def test_a_command_on_a_paused_node_times_out() -> None:
    transcript, seconds = measure_last_command("sim pause node1\ndocker info")
    assert (transcript.last.status, seconds) == (1, 10)
    assert "node1 is paused" in transcript.last.output


def test_every_command_and_flag_has_a_description() -> None:
    top_level, groups = PLAYGROUND_COMMANDS
    missing = [
        f"{group.name} {name} {flag}"
        for group in (top_level, *groups.values())
        for name, syntax in group.commands.items()
        for flag, text in [
            ("", syntax.summary),
            *((f.name, f.help) for f in syntax.flags.by_name.values() if f.supported),
        ]
        if not text
    ]
    assert missing == []


@pytest.mark.parametrize(
    ("options", "tasks"),
    [
        ("--replicas 3 nginx", "3/3"),
        ("--replicas 0 nginx", "0/0"),
        ("--mode global nginx", "3/3"),
        ("--mode replicated-job --replicas 2 alpine true", "0/2 (2/2 completed)"),
        ("--mode global-job alpine true", "0/0 (3/3 completed)"),
    ],
)
@pytest.mark.slow
def test_create_waits_for_its_own_service_only(options: str, tasks: str) -> None:
    transcript = run_script(
        f"{SWARM}docker service create -d --name stuck --constraint node.id==x nginx\n"
        f"docker service create --name web {options}\n"
        "docker service ls -f name=web --format '{{.Replicas}}'"
    )
    id, verdict = transcript.output("docker service create").splitlines()
    assert verdict == f"verify: Service {id} converged"
    assert transcript.last.output == f"{tasks}\n"


def test_update_rollback_and_scale_wait_unless_detached_and_are_silent_if_quiet() -> None:
    transcript = run_script(
        f"{INIT}docker service create -q --name web nginx:1\n"
        "docker service update --image nginx:2 web\n"
        "docker service rollback web\n"
        "docker service scale web=2 other=1\n"
        "docker service scale -d web=3"
    )
    results = [(c.status, len(CONVERGED.findall(c.output))) for c in transcript.commands[1:]]
    assert results == [(0, 0), (0, 1), (0, 1), (1, 1), (0, 0)]


@pytest.mark.parametrize(
    ("options", "reason"),
    [("--constraint node.id==x nginx", "no suitable node"), ("alpine false", "non-zero exit (1)")],
)
@pytest.mark.slow
def test_a_script_stops_waiting_after_two_minutes(options: str, reason: str) -> None:
    transcript, seconds = measure_last_command(f"{INIT}docker service create {options}")
    assert transcript.last.status == 124
    assert reason in transcript.last.output
    assert 120 <= seconds < 121


def test_a_paused_update_fails_the_command() -> None:
    transcript = run_script(
        f"{INIT}docker service create --name web --update-failure-action pause alpine sleep 1h\n"
        "docker service update --args false web"
    )
    assert transcript.last.status == 1
    assert "service update paused: " in transcript.last.output


def test_an_update_that_is_rolled_back_succeeds_as_in_docker() -> None:
    transcript = run_script(
        f"{INIT}docker service create --name web --update-failure-action rollback alpine sleep 1h\n"
        "docker service update --args false web\ndocker service update -q --args false web"
    )
    *_, update, quiet = transcript.commands
    assert (update.status, quiet.status) == (0, 0)
    assert update.output.count("rollback: update rolled back due to failure") == 1
    assert CONVERGED.search(update.output)
    assert "rollback" not in quiet.output


def test_stack_deploy_waits_only_if_asked_to() -> None:
    transcript = run_script(
        f"{INIT}docker stack deploy -c s.yml a\ndocker stack deploy --detach=false -c - b < s.yml",
        files={"s.yml": "services: {web: {image: nginx}, db: {image: redis}}"},
    )
    assert [len(CONVERGED.findall(c.output)) for c in transcript.commands[1:]] == [0, 2]


def test_following_logs_prints_new_lines_and_ends_after_ten_seconds() -> None:
    transcript, seconds = measure_last_command(
        f"{INIT}{CREATE_SHELL} 'echo x; sleep 3; echo y; sleep 99'\ndocker service logs --raw -f a"
    )
    assert (transcript.last.output, transcript.last.status, seconds) == ("x\ny\n", 0, 10)


def test_logs_since_uses_simulated_time() -> None:
    transcript = run_script(
        f"{INIT}{CREATE_SHELL} 'echo x; sleep 30; echo y; sleep 99'\n"
        "sleep 40\ndocker service logs --raw --since 20s a"
    )
    assert transcript.last.output == "y\n"


def test_events_prints_the_changes_of_ten_seconds() -> None:
    transcript, seconds = measure_last_command(
        f"{INIT}sleep 1\ndocker service create -d --name old nginx\n"
        "sim event '{at: 5s, docker: service rm old}'\n"
        "docker events --format '{{.Type}} {{.Action}}'"
    )
    assert (transcript.last.output, transcript.last.status, seconds) == ("service remove\n", 0, 10)


def test_a_command_leaves_stdin_alone_unless_it_reads_it() -> None:
    transcript = run_script(
        f"{INIT}printf 'a\\nb\\n' | while read n; do docker network create -d overlay $n; done"
    )
    assert len(transcript.last.output.splitlines()) == 2


def test_at_a_keyboard_a_stuck_service_is_reported_once_and_awaited_until_ctrl_c() -> None:
    output = io.StringIO()

    async def run() -> int:
        async with Playground(load_start_scenario(), speed=1000) as playground:
            prompt = terminal.Terminal(playground, output, output, is_interactive=True).prompt
            line = f"{INIT}docker service create --constraint node.id==x nginx"
            command = asyncio.create_task(prompt.execute(line))
            # At this speed, a slow machine spends simulated minutes on starting the command.
            while "Ctrl-C" not in output.getvalue() and playground.session.now < 60 * MINUTE:
                await playground.session.sleep(MINUTE)
            await playground.session.sleep(3 * MINUTE)
            prompt.interrupt()
            return await command

    assert asyncio.run(run()) == 130
    assert output.getvalue().count("no suitable node") == 1
    assert "Ctrl-C" in output.getvalue()
