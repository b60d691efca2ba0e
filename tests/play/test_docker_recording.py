"""Tests that docker commands are recorded so that they replay, and read only in-memory data."""

from __future__ import annotations

import json
import os
import random
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.paths import ROOT
from tests.play.scripts import SWARM, run_script

INIT = "docker swarm init\n"
STACK = """\
services:
  app:
    image: alpine:${TAG}
    command: sh -c 'cat /run/secrets/key; sleep 999'
    environment: [DB_PASSWORD, "PRICE=$$5"]
    env_file: app.env
    secrets: [key]
    configs: [page]
secrets: {key: {file: ./key.txt}}
configs: {page: {file: ./page.txt}}
"""
FILES = {
    "shop/stack.yml": STACK,
    "shop/app.env": "MODE=fast\n",
    "shop/key.txt": "first-secret\n",
    "shop/page.txt": "hello\n",
}
AWKWARD_WORDS = [
    *("", " ", "a b", "'", '"', "\\", "a\nb", "\r", "\t", "é漢😀", "\u2028", "\x85", "\x7f", "#x"),
    *("$HOME", "${X}", "$$", "$(docker swarm join-token -q worker)", "{{.Node.ID}}", "{{"),
    *("a: b", "- x", "null", "010", "1e3", "*a", "&a", "%", "@worker", "--", "-", "--host", "="),
]


def test_a_stack_replays_with_the_variables_that_it_uses_and_without_its_secrets() -> None:
    transcript = run_script(
        f"{SWARM}export TAG=3.10 DB_PASSWORD=hunter2 UNUSED=private\n"
        "docker stack deploy -c shop/stack.yml shop\n"
        "TAG=3.20 docker stack deploy -c shop/stack.yml other\n"
        "docker stack config -c shop/stack.yml\n"
        "docker service ls --format '{{.Image}}'",
        files=FILES,
    )
    assert transcript.last.output.split() == ["alpine:3.20", "alpine:3.10"]
    assert "hunter2" in transcript.output("docker stack config")
    for private in ("hunter2", "UNUSED", "first-secret"):
        assert private not in transcript.recording
    transcript.assert_replays()


def test_secrets_and_configs_show_their_real_content_after_a_rewind() -> None:
    transcript = run_script(
        f"{INIT}cd shop; TAG=3 docker stack deploy -c stack.yml shop\n"
        "printf 'two\\nlines' | docker secret create k -\n"
        "docker service create --name b --secret k alpine sh -c 'cat /run/secrets/k; sleep 99'\n"
        "sleep 10\nsim rewind 5s\n"
        "docker service logs --raw shop_app\n"
        "docker service logs --raw b\n"
        "docker exec $(docker ps -qf name=shop_app) cat /run/secrets/key\n"
        "docker config inspect --pretty shop_page | grep hello",
        files=FILES,
    )
    outputs = [command.output for command in transcript.commands[-4:]]
    assert outputs == ["first-secret\n", "two\nlines\n", "first-secret\n", "hello\n"]
    transcript.assert_replays()


def test_unlocking_a_manager_replays() -> None:
    transcript = run_script(
        "docker swarm init --autolock\nKEY=$(docker swarm unlock-key -q)\n"
        "sim crash node1\nsim restart node1\nsleep 60\ndocker node ls\n"
        "echo $KEY | docker swarm unlock\nsleep 20\ndocker node ls -q"
    )
    assert "Swarm is encrypted" in transcript.commands[5].output
    assert transcript.last.status == 0
    transcript.assert_replays()


def test_awkward_arguments_reach_the_service_unchanged() -> None:
    words = shlex.join(word for word in AWKWARD_WORDS if "\r" not in word)
    transcript = run_script(
        f"{INIT}docker service create -d --name a alpine echo {words}\n"
        "docker service inspect -f '{{json .Spec.TaskTemplate.ContainerSpec.Args}}' a"
    )
    assert json.loads(transcript.last.output) == ["echo", *shlex.split(words)]
    transcript.assert_replays()


def build_random_script(seed: int) -> str:
    generator = random.Random(seed)
    templates = [
        "docker service create -d --name s{n} -e V -e A={w} --label {w} alpine echo {w}",
        "docker service create -d --name {w} --env-file {w} {w}",
        "docker service create -d --name s{n} --secret k{n} -p 80{n}:80 --reserve-cpu {n} nginx",
        "docker service update -d --env-add V --env-add API_TOKEN --args {w} s{n}",
        "docker service scale -d s{n}={n} {w}=1",
        "docker service rollback -d s{n}",
        "docker service rm s{n} {w}",
        "docker node update --label-add {w}={w} node{n}",
        "docker node promote node{n}",
        "docker node rm -f {w}",
        "docker network create -d overlay {w}",
        "docker pull {w}",
        "printf %s {w} | docker secret create k{n} -",
        "printf %s {w} | docker config create {w} -",
        "docker secret create k{n} {w}",
        "export V={w} TAG={n} API_TOKEN={w} DB_PASSWORD={w}",
        "docker stack deploy -c shop/stack.yml t{n}",
        "TAG={w} docker stack deploy -c shop/stack.yml {w}",
        "docker stack rm t{n}",
        "docker -H node{n} swarm leave",
        "docker swarm join-token --rotate worker",
        "docker node ls",
        "sim crash node{n}; sleep 1; sim restart node{n}",
        "sleep {n}",
        "sim rewind 1s",
    ]

    def fill(field: re.Match[str]) -> str:
        if field[1] == "n":
            return str(generator.randint(1, 3))
        return shlex.quote(generator.choice(AWKWARD_WORDS))

    lines = (re.sub(r"\{([nw])\}", fill, generator.choice(templates)) for _ in range(30))
    return f"{SWARM}sleep 30\n" + "\n".join(lines)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_random_session_replays(seed: int) -> None:
    run_script(build_random_script(seed), files=FILES).assert_replays()


_AUDITED_RUN = """\
import sys
from tests.play.scripts import run_script

def report(event, arguments):
    is_network = event in ("socket.connect", "socket.getaddrinfo", "subprocess.Popen")
    if is_network or (event in ("open", "os.listdir", "os.scandir") and "canary" in str(arguments)):
        print("AUDIT", event, arguments)

script = sys.stdin.read()
sys.addaudithook(report)
transcript = run_script(script)
print(transcript.text, transcript.recording)
"""


@pytest.mark.slow
def test_docker_reads_no_real_file_or_variable_and_opens_no_connection(tmp_path: Path) -> None:
    canary = tmp_path / "canary.yml"
    canary.write_text("services: {a: {image: LEAKED}}\n")
    stacks = [
        f"services: {{a: {{image: x, env_file: {canary}}}}}",
        f"services: {{a: {{extends: {{file: {canary}, service: a}}}}}}",
        f"{{include: [{canary}], services: {{a: {{image: x}}}}}}",
        f"{{services: {{a: {{image: x}}}}, secrets: {{s: {{file: {canary}}}}}}}",
        f"{{services: {{a: {{image: x}}}}, configs: {{c: {{file: ../..{canary}}}}}}}",
        'services: {a: {image: "x${REAL_VARIABLE}", environment: [REAL_VARIABLE]}}',
    ]
    lines = [
        f"docker swarm init --external-ca protocol=cfssl,url=https://127.0.0.1:9,cacert={canary}",
        *(
            f"echo '{s}' | docker stack {c}"
            for s in stacks
            for c in ("deploy -c - s", "config -c -")
        ),
        f"docker stack deploy -c {canary} s",
        f"docker stack config -c ../..{canary}",
        f"docker secret create s {canary}",
        f"docker config create c {canary}",
        f"docker service create -d --env-file {canary} nginx",
        f"docker service create -d --env-file {canary} --mode wrong nginx",
        f"docker service create -d --label-file {canary} nginx",
        f"docker service create -d -e REAL_VARIABLE --credential-spec file://{canary} nginx",
        f"docker swarm ca --rotate --ca-cert {canary} --ca-key {canary}",
        "docker service inspect $(docker service ls -q)",
        "echo finished",
    ]
    result = subprocess.run(
        [sys.executable, "-c", _AUDITED_RUN],
        input="\n".join(lines),
        env={**os.environ, "REAL_VARIABLE": "LEAKED"},
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=True,
    )
    assert "\nfinished\n" in result.stdout
    assert "AUDIT" not in result.stdout
    assert "LEAKED" not in result.stdout
