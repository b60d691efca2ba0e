"""The commands and flags of docker's client 20.10.24.

`tests/data/docker-commands.txt` has a line for each command: arguments, aliases and flags with the
types of their values. To write it again: `python -m tests.docker.client.real_client`.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import NamedTuple

from tests.paths import DATA

COMMANDS = DATA / "docker-commands.txt"
GROUPS = "swarm node service stack secret config network"
VERSION = "20.10.24"
OTHER_DOCKER = os.environ.get("SIMSWARM_DOCKER")
"""A folder with `docker` and `dockerd` of any version, to compare with in place of 20.10.24."""


class RealFlag(NamedTuple):
    """A flag: its name, its letter and the type of its value, empty for a switch."""

    name: str
    letter: str
    type: str


class RealCommand(NamedTuple):
    """A command, such as `node ls`."""

    name: str
    arguments: str
    aliases: tuple[str, ...]
    flags: tuple[RealFlag, ...]


@cache
def commands() -> dict[str, RealCommand]:
    """Return the recorded commands by name."""
    found = {}
    for line in COMMANDS.read_text().splitlines():
        usage, aliases, flags = (part.strip() for part in line.split(";"))
        group, name, *arguments = usage.split(" ")
        found[f"{group} {name}"] = RealCommand(
            f"{group} {name}",
            " ".join(arguments),
            tuple(aliases.split()),
            tuple(
                RealFlag(one[2], one[1] or "", one[3])
                for one in re.finditer(r"(?:-(\w),)?--([\w-]+)=?(\S*)", flags)
            ),
        )
    return found


def client() -> str | None:
    """Return the path of a client of the recorded version, if there is one."""
    for path in ("/usr/bin/docker", shutil.which("docker")):
        if path and Path(path).exists() and VERSION in _said(path, "--version"):
            return path
    return None


def version_of(program: str) -> str:
    """Return the version of `docker` or `dockerd`, without a distribution's suffix."""
    return str(re.findall(r"\d+\.\d+\.\d+", _said(program, "--version"))[0])


def described(docker: str) -> Iterator[str]:
    """Ask a client for the help of every command; yield the lines of the file."""
    for group in GROUPS.split():
        names = _said(docker, group, "--help").partition("Commands:\n")[2]
        for name in re.findall(r"^  ([a-z-]+) ", names, re.MULTILINE):
            text = _said(docker, group, name, "--help")
            usage = text.partition("Usage:  docker ")[2].partition("\n")[0]
            aliases = text.partition("Aliases:\n")[2].partition("\n")[0].split(",")
            others = " ".join(alias.strip() for alias in aliases if alias.strip() != name)
            flags = re.findall(r"^ {2}(-\w,)? +--([\w-]+)(?: (\S+))?(?: {2}|$)", text, re.MULTILINE)
            shown = (f"{a}--{b}={c}".removesuffix("=") for a, b, c in flags)
            yield f"{usage}; {others}; {' '.join(shown)}".rstrip()


def _said(docker: str, *words: str) -> str:
    return subprocess.run([docker, *words], capture_output=True, text=True, check=True).stdout


if __name__ == "__main__":
    real = client()
    if real is None:
        raise SystemExit(f"no docker client {VERSION} here")
    COMMANDS.write_text("\n".join(described(real)) + "\n")
