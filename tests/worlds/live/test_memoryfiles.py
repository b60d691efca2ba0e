"""Secrets of live containers are stored in a directory that no other user can have prepared."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

import pytest

from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live import memoryfiles
from simswarm.worlds.live.memoryfiles import MemoryFiles

SECRET = ContainerFile("/run/secrets/password", b"swordfish", "0", "0", 0o400)


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The folder of this user, not made yet, in a folder for all."""
    monkeypatch.setattr(memoryfiles, "MEMORY", tmp_path)
    return tmp_path / f"simswarm-{os.getuid()}"


def write() -> list[tuple[str, str]]:
    return list(MemoryFiles("swarm", "w1").write("task", [SECRET]))


def test_files_are_private_until_the_container_is_removed(home: Path) -> None:
    ((path, target),) = write()
    assert Path(path).read_bytes() == b"swordfish"
    assert target == "/run/secrets/password"
    assert home.stat().st_mode & 0o777 == 0o700
    files = MemoryFiles("swarm", "w1")
    files.delete("another")
    assert Path(path).exists()
    files.delete("task")
    assert not Path(path).parent.exists()
    files.delete("task")


def test_a_directory_that_others_can_look_into_is_closed(home: Path) -> None:
    home.mkdir(mode=0o755)
    write()
    assert home.stat().st_mode & 0o777 == 0o700


def writable(home: Path) -> None:
    home.mkdir()
    home.chmod(0o777)


def link(home: Path) -> None:
    (home.parent / "elsewhere").mkdir(mode=0o700)
    home.symlink_to(home.parent / "elsewhere")


def somebody_elses(home: Path) -> None:
    if os.getuid() != 0:
        pytest.skip("only root can give a folder away")
    home.mkdir(mode=0o700)
    os.chown(home, 12345, 12345)


@pytest.mark.parametrize("prepare", [writable, link, somebody_elses])
def test_a_directory_that_another_user_prepared_is_refused_and_not_changed(
    home: Path, prepare: Callable[[Path], None]
) -> None:
    prepare(home)
    kept = home / "swarm" / "kept"
    kept.mkdir(parents=True)
    with pytest.raises(Unavailable, match="remove it"):
        write()
    assert kept.exists()
