"""Provide secrets and configs to live containers, as files in memory.

    /dev/shm/simswarm-UID/SWARM/NODE/TASK/0  ──bind, read only──>  /run/secrets/password

Docker does the same with its own tmpfs. Nothing is written to a disk. A container's files are
deleted with the container, or at the latest with the host, which has its own /dev/shm.

Invariants:
    I1. Only the user who runs the nodes, and the owner that the service specifies, can read a file.
    I2. Everybody may write to /dev/shm, so a folder that another user has created there is never
        used.

Not here: the choice of files (`agent/container.py`).
"""

from __future__ import annotations

import contextlib
import os
import shutil
import stat
from collections.abc import Iterator, Sequence
from pathlib import Path

from simswarm.swarm.base.engine import ContainerFile
from simswarm.swarm.base.errors import Unavailable

MEMORY = Path("/dev/shm")


class MemoryFiles:
    """The files of one node's containers."""

    def __init__(self, swarm: str, node: str) -> None:
        self._folder = _home() / swarm / node

    def write(self, task: str, files: Sequence[ContainerFile]) -> Iterator[tuple[str, str]]:
        """Write the files for a task's container; yields (path on this machine, path inside it).

        Raises:
            Unavailable: this machine has no file system in memory, or the folder isn't ours.
        """
        if files:
            _create_home(_home())
        folder = self._folder / task
        for number, file in enumerate(files):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            path = folder / str(number)
            path.unlink(missing_ok=True)
            _write(path, file)
            yield str(path), file.path

    def delete(self, task: str) -> None:
        """Delete the files of a removed container."""
        shutil.rmtree(self._folder / task, ignore_errors=True)


def _home() -> Path:
    return MEMORY / f"simswarm-{os.getuid()}"


def _create_home(home: Path) -> None:
    """Create this user's folder, or check that nobody else can write to it.

    Raises:
        Unavailable: there is no safe folder.
    """
    with contextlib.suppress(FileExistsError):
        try:
            home.mkdir(mode=0o700)
        except FileNotFoundError:
            text = f"secrets need a file system in memory: there is no {MEMORY}"
            raise Unavailable(text) from None
    reason = _why_unsafe(home)
    if reason is not None:
        raise Unavailable(f"secrets can't be put into {home}: {reason}; remove it")
    home.chmod(0o700)  # In case others could read it.


def _why_unsafe(home: Path) -> str | None:
    """Return why others could change a folder's content; None if they can't."""
    found = home.lstat()
    if not stat.S_ISDIR(found.st_mode):
        return "it is not a folder"
    if found.st_uid != os.getuid():
        return "it belongs to another user"
    if found.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
        return "other users can write to it"
    return None


def _write(path: Path, file: ContainerFile) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with open(descriptor, "wb") as stream:
        stream.write(file.data)
        if file.uid.isdecimal() and file.gid.isdecimal():
            with contextlib.suppress(PermissionError):  # Only root can change a file's owner.
                os.fchown(stream.fileno(), int(file.uid), int(file.gid))
        os.fchmod(stream.fileno(), file.mode)
