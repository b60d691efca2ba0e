"""Without the extra `live` the commands say what is missing; without Docker they still run."""

from __future__ import annotations

import sys
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm

NEED_DOCKER = (
    "simswarm.worlds.live.docker",
    "simswarm.live.hosts.choice",
    "simswarm.live.hosts.start",
)


@pytest.fixture
def no_docker_package(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Make `import docker` fail, also in the modules that an earlier test may have imported."""
    monkeypatch.chdir(tmp_path)
    # If the package is found after all, the command must not start a swarm on a real engine.
    monkeypatch.setenv("DOCKER_HOST", "unix:///no/such.sock")
    modules = [import_module(name) for name in NEED_DOCKER]  # fails if a module has moved
    for module in modules:
        monkeypatch.delitem(sys.modules, module.__name__)
    monkeypatch.setitem(sys.modules, "docker", None)  # type: ignore[arg-type]


@pytest.mark.usefixtures("no_docker_package")
@pytest.mark.parametrize("words", [["up"], ["check", "leader-crash"], ["run", "leader-crash"]])
def test_without_the_docker_package_live_says_how_to_get_it(words: list[str], capsys: Any) -> None:
    assert simswarm(["live", *words]) == 6
    captured = capsys.readouterr()
    assert "needs the extra [live]" in captured.err + captured.out
    assert not Path(".simswarm").exists()


@pytest.mark.usefixtures("no_docker_package")
def test_check_needs_no_engine_where_none_is_asked_for(capsys: Any) -> None:
    assert simswarm(["live", "check", "leader-crash", "--engine", "none"]) == 0
    assert "containers in memory" in capsys.readouterr().out


def test_without_an_engine_nothing_is_started(monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///no/such.sock")
    assert simswarm(["live", "up"]) == 6
    assert "no Docker engine: /no/such.sock: No such file" in capsys.readouterr().err
