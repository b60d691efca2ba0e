"""Parses a docker command line into a command and the node on which it runs.

    [docker] [--host NODE] service scale web=3

The only shell syntax supported is `--token $(docker swarm join-token -q worker)`. Scripts need it
because the token is not known in advance.

A line that Docker would refuse raises `UsageError` with Docker's message. A command or flag that
exists in Docker but not in simswarm raises `Unsupported`. The types that make up a command are
defined in `command.py`.

Source: docker/cli cli/command; messages recorded from docker 20.10.24.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from simswarm.docker.client.command import Command, Group, Syntax, suggest_similar_name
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
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments, UsageError
from simswarm.swarm.base.errors import Unsupported

GROUPS = {
    group.name: group
    for group in (
        service.GROUP,
        node.GROUP,
        stack.GROUP,
        swarm.GROUP,
        network.GROUP,
        secrets.build_command_group("secret"),
        secrets.build_command_group("config"),
        volume.GROUP,
        image.GROUP,
        Group(
            "container",
            {},
            unimplemented_commands=(
                *("attach", "commit", "cp", "create", "diff", "exec", "export", "inspect", "kill"),
                *("logs", "ls", "pause", "port", "prune", "rename", "restart", "rm", "run"),
                *("start", "stats", "stop", "top", "unpause", "update", "wait"),
            ),
        ),
        Group("system", {"events": EVENTS, "info": INFO}, unimplemented_commands=("df", "prune")),
    )
}
"""The Docker command groups that are relevant to a swarm, by name."""
_TOP_LEVEL = {
    "events": EVENTS,
    "info": INFO,
    "pull": image.PULL,
    "rmi": image.REMOVE,
    "tag": image.TAG,
}
"""The top-level commands, which belong to no group."""
_UNSUPPORTED_TOP_LEVEL = (
    *("attach", "build", "builder", "commit", "context", "cp", "create", "diff", "exec", "export"),
    *("history", "images", "import", "inspect", "kill", "load", "login", "logout"),
    *("logs", "manifest", "pause", "plugin", "port", "ps", "push", "rename", "restart"),
    *("rm", "run", "save", "search", "start", "stats", "stop", "top", "trust"),
    *("unpause", "update", "version", "wait"),
)
_GLOBAL = FlagSet(Flag("host", shorthand="H"), interspersed=False)


class CommandLine(NamedTuple):
    """A parsed command and the node on which it runs. If `host` is None, any manager is used."""

    host: str | None
    command: Command


def parse(line: str, versions: ClientChoice | None = None) -> CommandLine:
    """Parse a docker command line.

    Args:
        line: The command line, with or without the leading `docker`.
        versions: The client and engine versions that must support its flags. If None, flags of any
            version are accepted, as for a scenario that has already been validated.

    Raises:
        UsageError: The Docker CLI would refuse the line without contacting the daemon.
        Unsupported: The line is valid in Docker, but simswarm does not support it.
    """
    command_line, flags = _parse_line_cached(line)
    if versions is not None:
        refuse_newer_syntax(flags, versions)
    return command_line


@lru_cache(maxsize=64)
def _parse_line_cached(line: str) -> tuple[CommandLine, ParsedArguments]:
    """Return the parsed command and its flags.

    The result is cached, because a scenario's command lines are parsed at every stage of loading
    and again when they run.
    """
    host, words = _split_words(line)
    name, syntax, rest = _find_command_syntax(words)
    flags = syntax.parse(name, rest)
    return CommandLine(host, syntax.make(flags)), flags


def _split_words(line: str) -> tuple[str | None, Sequence[str]]:
    """Split a docker command line into the value of `--host` and the remaining words."""
    try:
        words = shlex.split(swarm.TOKEN_SUBSTITUTION.sub(r"@\1", line))
    except ValueError:
        raise UsageError("the command line has an unclosed quote") from None
    if words[:1] == ["docker"]:
        words = words[1:]
    parsed = _GLOBAL.parse(words)
    return parsed.last("host"), parsed.args


def _find_command_syntax(words: Sequence[str]) -> tuple[str, Syntax, Sequence[str]]:
    """Look up a docker subcommand, and return its name, its syntax and its remaining arguments."""
    if not words:
        raise UsageError("expected a docker command, found none", "")
    first, name = words[0], words[1] if len(words) > 1 else ""
    if first in _TOP_LEVEL:
        return first, _TOP_LEVEL[first], words[1:]
    if first in _UNSUPPORTED_TOP_LEVEL:
        raise Unsupported(f"docker {first} is not supported yet")
    group = GROUPS.get(first)
    if group is None:
        hint = suggest_similar_name(first, [*GROUPS, *_TOP_LEVEL, *_UNSUPPORTED_TOP_LEVEL])
        raise UsageError(f"'{first}' is not a docker command.{hint}", first)
    name = group.aliases.get(name, name)
    full = f"{first} {name}".strip()
    if name in group.commands:
        return full, group.commands[name], words[2:]
    if name in group.unimplemented_commands:
        raise Unsupported(f"docker {full} is not supported yet")
    raise UsageError(
        f"'docker {full}' is not a docker command.{suggest_similar_name(name, group.known)}", name
    )
