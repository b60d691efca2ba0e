"""`ssh://` engines, with a fake `ssh`. `tests/live/test_two_machines.py` uses the real one."""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from simswarm.live.from_swarm.snapshot import read_swarm
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.docker import connect

Install = Callable[[str], None]
ENGINE = r"""
while read -r line; do
  if [ ${#line} = 1 ]; then
    printf 'HTTP/1.1 200 OK\r\nContent-Length: 21\r\n\r\n{"ApiVersion":"1.41"}'
  fi
done
"""
"""Responds to each request, at the empty line that ends it."""


@pytest.fixture
def install_ssh(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Install:
    """Return a function that puts a script on the PATH as `ssh`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def install(script: str) -> None:
        Path("ssh").write_text(f'#!/bin/sh\necho $$ >> pids; echo "$@" > arguments\n{script}')
        Path("ssh").chmod(0o755)

    return install


@pytest.mark.parametrize(
    ("url", "arguments"),
    [
        ("ssh://Lab_1", "-- Lab_1 docker"),
        ("ssh://me@lab:2222/", "-l me -p 2222 -- lab docker"),
        ("ssh://me%40corp@[::1]/run/d.sock", "-l me@corp -- ::1 docker --host unix:///run/d.sock"),
        ("ssh://lab/a;b", "-- lab docker --host 'unix:///a;b'"),
    ],
)
def test_an_engine_is_reached_as_by_the_docker_client(
    install_ssh: Install, url: str, arguments: str
) -> None:
    install_ssh(ENGINE)
    with closing(connect({"DOCKER_HOST": url})) as client:
        assert client.api_version == "1.41"
    assert Path("arguments").read_text().endswith(f" -T {arguments} system dial-stdio\n")


@pytest.mark.parametrize(
    "address", ["-oProxyCommand=id", "-F@lab", "me@-v", "a$(id)", "a%20b", "me:hunter2@lab", ""]
)
def test_an_address_cannot_inject_options_or_commands(install_ssh: Install, address: str) -> None:
    install_ssh(ENGINE)
    with pytest.raises(Unavailable, match="invalid SSH address: write ssh://") as refusal:
        connect({"DOCKER_HOST": f"ssh://{address}"})
    assert "hunter2" not in refusal.value.message
    assert not Path("pids").exists()


def test_requests_share_one_ssh_outside_the_terminal_session(install_ssh: Install) -> None:
    install_ssh(ENGINE)
    with closing(connect({"DOCKER_HOST": "ssh://lab"})) as client:
        client.info()
        client.inspect_image("a")
        pid = int(Path("pids").read_text())
        assert os.getsid(pid) != os.getsid(0)
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)


def test_an_ssh_that_does_not_respond_is_ended(install_ssh: Install) -> None:
    install_ssh("exec sleep 60")
    with pytest.raises(Unavailable, match=re.escape("no response within 0.2 s")):
        connect({"DOCKER_HOST": "ssh://lab"}, 0.2)
    with pytest.raises(ProcessLookupError):
        os.kill(int(Path("pids").read_text()), 0)


def test_the_error_of_ssh_is_reported(
    install_ssh: Install, monkeypatch: pytest.MonkeyPatch
) -> None:
    install_ssh("yes banner | head -20000 >&2; echo 'Permission denied (publickey).' >&2; exit 255")
    monkeypatch.setenv("DOCKER_HOST", "ssh://lab")
    with pytest.raises(Unavailable, match=r"ssh failed: .* Permission denied \(publickey\)\.$"):
        read_swarm(None)


def test_a_missing_ssh_has_a_hint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(Unavailable, match="needs an OpenSSH client"):
        connect({"DOCKER_HOST": "ssh://lab"})
