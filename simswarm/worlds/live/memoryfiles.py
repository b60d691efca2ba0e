"""Provide secrets and configs to live containers, as files in memory.

    /dev/shm/simswarm-UID/SWARM/NODE/TASK/0  ──bind, read only──>  /run/secrets/password

Docker does the same with its own tmpfs. Nothing is written to a disk. A container's files are
deleted with the container, or at the latest with the host, which has its own /dev/shm.

Invariants:
    I1. Only the user who runs the nodes, and the owner that the service specifies, can read a file.
    I2. /dev/shm is world-writable, so a directory that another user has created there is never
        used.

The files for a container are selected in `agent/container.py`.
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
    """The secret and config files of one node's containers, stored in tmpfs."""

    def __init__(self, swarm: str, node: str) -> None:
        self._folder = _get_user_directory() / swarm / node

    def write(self, task: str, files: Sequence[ContainerFile]) -> Iterator[tuple[str, str]]:
        """Write the files for a task's container; yields (path on this machine, path inside it).

        Raises:
            Unavailable: /dev/shm does not exist, or this user's directory in it is unsafe.
        """
        if files:
            _create_user_directory(_get_user_directory())
        folder = self._folder / task
        for number, file in enumerate(files):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            path = folder / str(number)
            path.unlink(missing_ok=True)
            _write_file(path, file)
            yield str(path), file.path

    def delete(self, task: str) -> None:
        """Delete the files of a removed container."""
        shutil.rmtree(self._folder / task, ignore_errors=True)


def _get_user_directory() -> Path:
    return MEMORY / f"simswarm-{os.getuid()}"


def _create_user_directory(home: Path) -> None:
    """Create this user's directory, or verify that no other user can write to the existing one.

    Raises:
        Unavailable: The directory cannot be created, or is unsafe.
    """
    with contextlib.suppress(FileExistsError):
        try:
            home.mkdir(mode=0o700)
        except FileNotFoundError:
            text = f"secrets require an in-memory file system, but {MEMORY} does not exist"
            raise Unavailable(text) from None
    reason = _explain_unsafe_directory(home)
    if reason is not None:
        raise Unavailable(f"can't store secrets in {home}: {reason}; remove it")
    home.chmod(0o700)  # In case others could read it.


def _explain_unsafe_directory(home: Path) -> str | None:
    """Return the reason why other users could modify a directory, or None if it is safe."""
    status = home.lstat()
    if not stat.S_ISDIR(status.st_mode):
        return "the path is not a directory"
    if status.st_uid != os.getuid():
        return "the directory belongs to another user"
    if status.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
        return "the directory is writable by other users"
    return None


def _write_file(path: Path, file: ContainerFile) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with open(descriptor, "wb") as stream:
        stream.write(file.data)
        if file.uid.isdecimal() and file.gid.isdecimal():
            with contextlib.suppress(PermissionError):  # Only root can change a file's owner.
                os.fchown(stream.fileno(), int(file.uid), int(file.gid))
        os.fchmod(stream.fileno(), file.mode)
