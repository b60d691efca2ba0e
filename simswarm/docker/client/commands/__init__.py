"""Parse a docker command line into the command, the node it is given to, and its settings.

    [docker] [--host NODE] service scale web=3

Of the shell's own language only `--token $(docker swarm join-token -q worker)` is understood:
scripts need it, because they can't know the token.

A line that docker would refuse raises `UsageError` in docker's words; a command or flag that docker
knows and simswarm doesn't raises `Unsupported`.

Source: docker/cli cli/command; texts recorded from docker 20.10.24.
Not here: the parts of a command (`command.py`).
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from simswarm.docker.client.command import Command, Group, Syntax, suggestion
from simswarm.docker.client.commands import (
    image,
    network,
    node,
    secrets,
    service,
    stack,
    swarm,
    volume,
)
from simswarm.docker.client.commands.events import EVENTS
from simswarm.docker.client.commands.info import INFO
from simswarm.docker.client.older_clients import refuse_newer_syntax
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import Flag, FlagSet, Parsed, UsageError
from simswarm.swarm.base.errors import Unsupported

GROUPS = {
    group.name: group
    for group in (
        service.GROUP,
        node.GROUP,
        stack.GROUP,
        swarm.GROUP,
        network.GROUP,
        secrets.group("secret"),
        secrets.group("config"),
        volume.GROUP,
        image.GROUP,
        Group(
            "container",
            {},
            not_yet=(
                *("attach", "commit", "cp", "create", "diff", "exec", "export", "inspect", "kill"),
                *("logs", "ls", "pause", "port", "prune", "rename", "restart", "rm", "run"),
                *("start", "stats", "stop", "top", "unpause", "update", "wait"),
            ),
        ),
        Group("system", {"events": EVENTS, "info": INFO}, not_yet=("df", "prune")),
    )
}
"""All groups of docker's commands that concern a swarm."""
_ALONE = {"events": EVENTS, "info": INFO, "pull": image.PULL, "rmi": image.REMOVE, "tag": image.TAG}
"""Commands of one word."""
_NOT_YET_ALONE = (
    *("attach", "build", "builder", "commit", "context", "cp", "create", "diff", "exec", "export"),
    *("history", "images", "import", "inspect", "kill", "load", "login", "logout"),
    *("logs", "manifest", "pause", "plugin", "port", "ps", "push", "rename", "restart"),
    *("rm", "run", "save", "search", "start", "stats", "stop", "top", "trust"),
    *("unpause", "update", "version", "wait"),
)
_GLOBAL = FlagSet(Flag("host", shorthand="H"), interspersed=False)


class CommandLine(NamedTuple):
    """A command and the node it is given to; None: any manager."""

    host: str | None
    command: Command


def parse(line: str, versions: ClientChoice | None = None) -> CommandLine:
    """Read a command line.

    Args:
        line: The line.
        versions: The client and engine that must know its flags. None: those of any version will
            do, as for the lines of a scenario that was checked.

    Raises:
        UsageError: docker would refuse it without asking anybody.
        Unsupported: docker knows it, but it can't be run yet.
    """
    command_line, flags = _read(line)
    if versions is not None:
        refuse_newer_syntax(flags, versions)
    return command_line


@lru_cache(maxsize=64)
def _read(line: str) -> tuple[CommandLine, Parsed]:
    """Return the command and its flags. Remembered, because a scenario's lines are asked for at
    every stage of reading it and when they are carried out."""
    host, words = _words(line)
    name, syntax, rest = _syntax(words)
    flags = syntax.parse(name, rest)
    return CommandLine(host, syntax.make(flags)), flags


def _words(line: str) -> tuple[str | None, Sequence[str]]:
    """Return the value of `--host`, and the words after it."""
    try:
        words = shlex.split(swarm.TOKEN_ASKED_FOR.sub(r"@\1", line))
    except ValueError:
        raise UsageError("a quote is not closed") from None
    if words[:1] == ["docker"]:
        words = words[1:]
    parsed = _GLOBAL.parse(words)
    return parsed.last("host"), parsed.args


def _syntax(words: Sequence[str]) -> tuple[str, Syntax, Sequence[str]]:
    """Return the name and syntax of the command, and the words after its name."""
    if not words:
        raise UsageError("there is no command", "")
    first, name = words[0], words[1] if len(words) > 1 else ""
    if first in _ALONE:
        return first, _ALONE[first], words[1:]
    if first in _NOT_YET_ALONE:
        raise Unsupported(f"docker {first} is not supported yet")
    group = GROUPS.get(first)
    if group is None:
        hint = suggestion(first, [*GROUPS, *_ALONE, *_NOT_YET_ALONE])
        raise UsageError(f"'{first}' is not a docker command.{hint}", first)
    name = group.aliases.get(name, name)
    full = f"{first} {name}".strip()
    if name in group.commands:
        return full, group.commands[name], words[2:]
    if name in group.not_yet:
        raise Unsupported(f"docker {full} is not supported yet")
    raise UsageError(
        f"'docker {full}' is not a docker command.{suggestion(name, group.known)}", name
    )
