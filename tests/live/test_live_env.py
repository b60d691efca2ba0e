"""The real docker client on a live swarm of either kind."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.supervisor.processes import find_api_processes
from simswarm.live.supervisor.state import StateFolder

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
eval "$("$PYTHON" -m simswarm live env)"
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


@pytest.mark.live
@pytest.mark.slow
@pytest.mark.parametrize("kind", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_the_docker_client_deploys_a_stack(
    machine: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "stack.yml").write_text(STACK)
    (tmp_path / "word").write_text("swordfish\n")
    size = ["--managers", "1", "--workers", "1", "--tick", "200ms"]
    assert simswarm(["live", "up", "--swarm", kind, *size]) == 0
    label = StateFolder("default").load().label
    try:
        variables = os.environ | {"PYTHON": sys.executable}
        session = subprocess.run(
            ["sh", "-ec", SESSION], env=variables, capture_output=True, text=True, timeout=300
        )
    finally:
        assert simswarm(["live", "down"]) == 0
    assert session.stdout.splitlines() == [
        "m1 Ready",
        "w1 Ready",
        "shop_web",
        "shop_web 2/2 nobody/has-this:2",
        "swordfish",
        "privileged access",
    ], session.stderr
    assert session.returncode == 0, session.stderr
    assert find_api_processes(label) == {}


def test_a_swarm_without_hosts_has_no_engine_api(tmp_path: Path, capsys: Any) -> None:
    StateFolder("default", tmp_path).create("none")
    assert simswarm(["live", "env", "--dir", str(tmp_path)]) == 6
    printed = capsys.readouterr()
    assert "`simswarm serve` provides a simulated Engine API" in printed.err
    assert printed.out == "false\n", "`eval` must fail, so that no deploy follows it"
