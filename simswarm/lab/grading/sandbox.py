"""Copies a hand-in, and makes a `Program` of it that sees only the copy and the system's software.

Not here: the system calls that isolate it (`launcher.py`), the choice of software (`software.py`).
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Self

import msgspec

from simswarm.interpreter import python_command
from simswarm.lab.child import MAX_MEMORY
from simswarm.lab.grading.software import (
    LAB_FILES,
    find_hidden_paths,
    find_visible_paths,
)
from simswarm.lab.programs import Program
from simswarm.swarm.base.errors import FailedPrecondition

MAX_BYTES = 64 << 20
MAX_THREADS = 64
"""Threads and processes of a program. A Python class gets none beside its own."""
HOST = "simswarm.lab.grading.host"
LIBRARY = "/library"
"""The place where the launcher mounts the Python packages of an isolated submission."""
_PACKAGE = Path(__file__).resolve().parents[2]
_LAUNCHER = Path(__file__).with_name("launcher.py")


@dataclass(frozen=True)
class HandIn:
    """A student's file or folder."""

    path: Path
    file: str
    """The file to run, relative to the copy."""
    node_class: str = ""
    """Empty for a program."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read `FILE:CLASS`, `FOLDER:MODULE.CLASS`, or the path of a program.

        Raises:
            FailedPrecondition: it is none of these, or is a link, or too large.
        """
        location, name = text.rsplit(":", 1) if ":" in text else (text, "")
        path, (module, _, node_class) = Path(location), name.rpartition(".")
        if path.is_symlink():
            raise FailedPrecondition(f"{path} is a link, which might lead to somebody else's work")
        if not (path.is_file() or path.is_dir()):
            raise FailedPrecondition(f"there is no file {path}")
        if sum(part.lstat().st_size for part in (path, *path.rglob("*"))) > MAX_BYTES:
            raise FailedPrecondition(f"{path} is larger than {MAX_BYTES >> 20} MiB")
        if path.is_dir():
            if not module:
                raise FailedPrecondition(f"name the module and the class: {path}:raft.MyRaft")
            return cls(path, f"{module}.py", node_class)
        if not name and not os.access(path, os.X_OK):
            raise FailedPrecondition(f"{path} isn't executable; for a class write {path}:MyRaft")
        return cls(path, path.name, name)


class Sandbox:
    """The surroundings of one hand-in, built in an empty `folder`."""

    def __init__(self, handin: HandIn, folder: Path) -> None:
        self._handin = handin
        self._root, self._copy = folder / "root", folder / "handin"
        self._library = folder / "library"
        self._visible = find_visible_paths()
        _fill_library(self._library)
        self._root.mkdir()
        self._copy.mkdir()
        if handin.path.is_dir():
            shutil.copytree(handin.path, self._copy, symlinks=True, dirs_exist_ok=True)
        else:
            shutil.copyfile(handin.path, self._copy / handin.file)
        for path in (self._copy, *self._copy.rglob("*"), *self._library.rglob("*")):
            if not path.is_symlink():
                path.chmod(0o755)

    def why_not_isolated(self, secrets: Iterable[Path]) -> str:
        """Return the reason why the hand-in can't be kept from the machine and from these files;
        empty if it can."""
        if sys.platform != "linux":
            return "isolation needs Linux"
        for secret in (*secrets, self._handin.path.resolve().parent):
            for shown in (*self._visible, self._handin.path):
                if secret.resolve().is_relative_to(shown.resolve()):
                    return f"it could read {secret}, which is inside {shown}"
        # none of the hand-in's code runs here, so a failure is never the student's
        command = self._launch(
            python_command("-S", "-c", f"import {HOST}, simswarm.lab"), isolated=True
        )
        probe = subprocess.run(
            command, env=_environment(LIBRARY), capture_output=True, text=True, check=False
        )
        if probe.returncode:
            return probe.stderr.strip().rpartition("\n")[2] or f"exit code {probe.returncode}"
        return ""

    def program(self, *, isolated: bool) -> Program:
        """Return the hand-in as a stand-in for a node's class."""
        file, node_class = f"./{self._handin.file}", self._handin.node_class
        # -S keeps installed packages off the import path, even without isolation.
        command = python_command("-S", "-m", HOST, file, node_class) if node_class else [file]
        name = node_class or f"lab.program({file!r})"
        environment = _environment(LIBRARY if isolated else str(self._library))
        return Program(self._launch(command, isolated=isolated), name, environment)

    def _launch(self, command: list[str], *, isolated: bool) -> list[str]:
        is_python = bool(self._handin.node_class)
        if isolated and os.path.isabs(command[0]):
            # `../venv/bin/python` leads through a directory that the sandbox doesn't have.
            command = [os.path.normpath(command[0]), *command[1:]]
        settings = {
            "command": command,
            "isolated": isolated,
            "root": str(self._root),
            "handin": str(self._copy),
            "visible": [str(path) for path in self._visible],
            "hidden": [str(path) for path in find_hidden_paths(self._visible)] if isolated else [],
            "libraries": [str(path) for path in self._library.iterdir()],
            "processes": 1 if is_python else MAX_THREADS,
            # other runtimes reserve far more addresses than they use
            "memory_limit": "RLIMIT_AS" if is_python else "RLIMIT_DATA",
            "memory": MAX_MEMORY if is_python else 2 * MAX_MEMORY,
        }
        return python_command("-I", "-S", str(_LAUNCHER), json.dumps(settings))


def _fill_library(directory: Path) -> None:
    """Create the only directory of Python packages that a submission can import from."""
    for name in LAB_FILES:
        copy = directory / "simswarm" / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(_PACKAGE / name, copy)
    # A copy of the C extension wouldn't load if the temporary directory is mounted `noexec`.
    (directory / "msgspec").symlink_to(Path(msgspec.__file__).parent)


def _environment(library: str) -> dict[str, str]:
    return {
        "PATH": "/usr/local/bin:/usr/bin:/bin",
        "PYTHONPATH": library,
        "PYTHONHASHSEED": "0",
        "PYTHONUTF8": "1",
        # otherwise runtimes start a thread per core, and the limit would depend on the machine
        "OMP_NUM_THREADS": "1",
        "GOMAXPROCS": "1",
    }
