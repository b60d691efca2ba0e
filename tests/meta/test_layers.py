"""The layers hold, and the contracts catch a planted breach with file and line."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]


def lint(folder: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [str(Path(sys.executable).parent / "lint-imports"), "--no-cache"],
        cwd=folder, capture_output=True, text=True, check=False,
    )  # fmt: skip


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    shutil.copytree(ROOT / "simswarm", tmp_path / "simswarm")
    shutil.copy(ROOT / "pyproject.toml", tmp_path)
    return tmp_path


def test_all_contracts_are_kept():
    result = lint(ROOT)
    assert result.returncode == 0, result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "line", "named"),
    [
        ("swarm/raft/log.py", "import random", "simswarm.swarm.raft.log"),
        ("swarm/manager/replica.py", "import time", "simswarm.swarm.manager.replica"),
        (
            "swarm/manager/manager.py",
            "import simswarm.swarm.agent.agent",
            "simswarm.swarm.manager.manager",
        ),
        (
            "swarm/wire/codec.py",
            "import simswarm.swarm.manager.replica",
            "simswarm.swarm.wire.codec",
        ),
        ("worlds/sim/network/network.py", "import simpy", "simswarm.worlds.sim.network.network"),
        ("worlds/live/driver.py", "import cryptography", "simswarm.worlds.live.driver"),
        ("swarm/pki/encryption.py", "import secrets", "simswarm.swarm.pki.encryption"),
        ("newcomer/__init__.py", "", "simswarm.newcomer"),
    ],
)
def test_a_planted_breach_is_reported(copy, file, line, named):
    path = copy / "simswarm" / file
    path.parent.mkdir(exist_ok=True)
    text = path.read_text() if path.exists() else '"""New."""\n'
    path.write_text(f"{text}\n{line}\n")
    result = lint(copy)
    assert result.returncode == 1
    assert named in result.stdout or named.split(".")[-1] in result.stdout


IO = [
    "ctypes", "fcntl", "glob", "http", "io", "locale", "mmap", "pathlib", "platform", "shutil",
    "signal", "sys",
]  # fmt: skip


@pytest.mark.slow
def test_every_module_that_does_io_is_reported_with_file_and_line(copy):
    path = copy / "simswarm/swarm/manager/routing.py"
    text = path.read_text()
    path.write_text(text + "".join(f"import {module}\n" for module in IO))
    first = text.count("\n") + 1
    result = lint(copy)
    assert result.returncode == 1
    for line, module in enumerate(IO, first):
        assert f"simswarm.swarm.manager.routing -> {module} (l.{line})" in result.stdout
