"""The real docker client on a live swarm of either kind."""

from __future__ import annotations

import asyncio
import re
import socket
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.docker.api.errors import ApiError
from simswarm.live.api.forwarding import fetch_engine_info
from simswarm.live.story import watch_records
from simswarm.live.supervisor.following import ObservationLostError
from simswarm.live.supervisor.processes import find_api_processes
from simswarm.live.supervisor.state import DEFAULT_ROOT, StateFolder
from simswarm.swarm.base.time import SECOND
from tests.live.clients import (
    Swarm,
    assert_ends_normally,
    fetch,
    is_open,
    responds,
    wait_until,
    watching,
)

STACK = """
version: "3.8"
services:
  web:
    image: nobody/has-this:1
    secrets: [word]
    deploy: {replicas: 2}
secrets: {word: {file: ./word}}
"""
SESSION = """
docker node ls --format '{{.Hostname}} {{.Status}}' | sort
docker stack deploy --resolve-image never -c stack.yml shop >/dev/null
docker service update --quiet --update-monitor 1s --image nobody/has-this:2 shop_web
docker service ls --format '{{.Name}} {{.Replicas}} {{.Image}}'
docker exec "$(docker ps --quiet | head -n 1)" /.stub/bin/busybox cat /run/secrets/word
docker service create --cap-add SYS_ADMIN nobody/has-this:1 2>&1 | grep -o 'privileged access'
docker service logs shop_web >/dev/null
docker stack rm shop >/dev/null 2>&1
docker service ls --quiet
"""


@pytest.fixture(scope="module", params=["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def swarm(request: Any, machine: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Swarm]:
    swarm = Swarm(request.param, tmp_path_factory.mktemp("swarm"))
    root = swarm.folder / DEFAULT_ROOT
    size = ["--managers", "1", "--workers", "1", "--tick", "200ms"]
    assert simswarm(["live", "up", "--swarm", swarm.kind, *size, "--dir", str(root)]) == 0
    label = StateFolder("default", root).load().label
    yield swarm
    assert simswarm(["live", "down", "--dir", str(root)]) == 0
    assert find_api_processes(label) == {}


@pytest.mark.live
def test_the_docker_client_deploys_a_stack(swarm: Swarm) -> None:
    (swarm.folder / "stack.yml").write_text(STACK)
    (swarm.folder / "word").write_text("swordfish\n")
    session = swarm.run_script(SESSION)
    assert session.stdout.splitlines() == [
        "m1 Ready",
        "w1 Ready",
        "shop_web",
        "shop_web 2/2 nobody/has-this:2",
        "swordfish",
        "privileged access",
    ], session.stderr
    assert "a stub runs in place of each image that your engine lacks" in session.stderr
    assert "simswarm: a stub runs in place of nobody/has-this:2," in session.stderr


@pytest.mark.live
def test_published_ports_are_open_on_loopback_for_as_long_as_their_service(swarm: Swarm) -> None:
    # Docker's routing mesh needs IPVS, which not every kernel has.
    mode = "ingress" if swarm.kind == "simswarm" else "host"
    with socket.create_server(("127.0.0.1", 0)) as other_program:
        taken = other_program.getsockname()[1]
        with socket.create_server(("127.0.0.1", 0)) as unused:
            free = unused.getsockname()[1]
        created = swarm.run_script(
            "docker service create --detach --name site --constraint node.role==worker "
            f"-p published={free},target=80,mode={mode} -p published={taken},target=81,mode=host "
            "nobody/has-this:1"
        )
    (moved,) = map(
        int, re.findall(r"simswarm: port \d+ of site is open at .*:(\d+)", created.stderr)
    )
    listed = swarm.run_script("").stderr
    assert f"port {free} of site is open at 127.0.0.1:{free}\n" in listed
    assert f"port {taken} of site is open at 127.0.0.1:{moved}, because" in listed
    greeting = b"Hello from site.1 on w1 (nobody/has-this:1)\n"
    for port in (free, moved):
        wait_until(partial(responds, port))
        assert fetch(port).startswith(greeting)
    assert fetch(free, 50_000_000) == greeting.ljust(50_000_000, b".")
    with ThreadPoolExecutor(50) as clients:
        assert set(clients.map(fetch, [free] * 50)) == {greeting.ljust(100, b".")}
    assert not is_open(free, "127.0.0.2")
    swarm.run_script("docker service rm site")
    wait_until(lambda: not is_open(free) and not is_open(moved))


@pytest.mark.live
def test_watch_ends_normally_with_the_swarm(swarm: Swarm) -> None:
    # This must be the last test that uses the swarm.
    with watching(swarm.folder) as watch:
        assert simswarm(["live", "down", "--keep", "--dir", str(swarm.folder / DEFAULT_ROOT)]) == 0
        assert_ends_normally(watch)


def test_watch_fails_if_a_host_is_lost_without_a_takedown(tmp_path: Path) -> None:
    world = Mock(state=StateFolder("default", tmp_path), now=0, trace=[])
    world.state.create("none")
    world.run.side_effect = ObservationLostError("connection lost")
    with pytest.raises(ObservationLostError):
        list(watch_records(world, SECOND))


def test_a_swarm_without_hosts_has_no_engine_api(tmp_path: Path, capsys: Any) -> None:
    StateFolder("default", tmp_path).create("none")
    assert simswarm(["live", "env", "--dir", str(tmp_path)]) == 6
    printed = capsys.readouterr()
    assert "`simswarm serve` provides a simulated Engine API" in printed.err
    assert printed.out == "false\n", "`eval` must fail, so that no deploy follows it"


HEAD = b"HTTP/1.0 %d Status\r\nContent-Type: application/json\r\n\r\n"


def request_info(response):
    client, engine = socket.socketpair()
    with client, engine:
        engine.sendall(response)
        engine.shutdown(socket.SHUT_WR)
        host = SimpleNamespace(name="m1", open_channel=lambda name: client)
        return asyncio.run(fetch_engine_info(host))


def test_the_response_is_decoded():
    assert request_info(HEAD % 200 + b'{"Name": "m1"}\n') == {"Name": "m1"}


@pytest.mark.parametrize(
    ("response", "status", "message"),
    [
        (b"", 503, "The host of m1 is powered off"),
        (HEAD % 200 + b'{"Na', 503, "The host of m1 is powered off"),
        (HEAD % 500 + b'{"message": "no space"}\n', 500, "no space"),
    ],
)
def test_a_missing_truncated_or_failed_response_is_an_error(response, status, message):
    with pytest.raises(ApiError) as raised:
        request_info(response)
    assert raised.value.status == status
    assert raised.value.message.startswith(message)
