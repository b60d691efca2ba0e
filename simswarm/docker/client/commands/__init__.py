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
from functools import lru_cache
from typing import NamedTuple

from simswarm.docker.client.command import Command, CommandContext, Group
from simswarm.docker.client.command_table import CommandTable, Help, Selection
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
from simswarm.docker.client.commands.descriptions import add_descriptions
from simswarm.docker.client.commands.events import EVENTS
from simswarm.docker.client.commands.info import INFO
from simswarm.docker.client.older_clients import refuse_newer_syntax
from simswarm.docker.client.script import Conversation, run_all
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.flags import UsageError

GROUPS = {
    group.name: add_descriptions(group)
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
            aliases={"list": "ls", "ps": "ls", "remove": "rm"},
            unimplemented_commands=(
                "attach", "commit", "cp", "create", "diff", "exec", "export", "inspect", "kill",
                "logs", "ls", "pause", "port", "prune", "rename", "restart", "rm", "run",
                "start", "stats", "stop", "top", "unpause", "update", "wait",
            ),
        ),
        Group("system", {"events": EVENTS, "info": INFO}, unimplemented_commands=("df", "prune")),
    )
}  # fmt: skip
"""The Docker command groups that are relevant to a swarm, by name."""
_TOP_LEVEL = Group(
    "",
    {"events": EVENTS, "info": INFO, "pull": image.PULL, "rmi": image.REMOVE, "tag": image.TAG},
    unimplemented_commands=(
        "attach", "bake", "build", "builder", "buildx", "checkpoint", "commit", "compose",
        "context", "cp", "create", "diff", "exec", "export", "history", "images", "import",
        "inspect", "kill", "load", "login", "logout", "logs", "manifest", "pause", "plugin",
        "port", "ps", "push", "rename", "restart", "rm", "run", "save", "search", "start",
        "stats", "stop", "top", "trust", "unpause", "update", "version", "wait",
    ),
)  # fmt: skip
COMMANDS = CommandTable(add_descriptions(_TOP_LEVEL), GROUPS)


class HelpCommand(NamedTuple):
    """A command that prints a help text, without contacting a node."""

    text: str

    def start(self, context: CommandContext) -> Conversation:
        """Return the text."""
        return Conversation(run_all(self.text))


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
    command_line, selection = _parse_line_cached(line)
    if versions is not None and selection is not None:
        refuse_newer_syntax(selection.parsed, versions)
    return command_line


def is_read_only(line: str) -> bool:
    """Return True if a command line that `parse` accepts changes nothing in the swarm."""
    _, selection = _parse_line_cached(line)
    return selection is None or selection.is_read_only


def split_words(line: str) -> list[str]:
    """Return the words of a command line after `docker`, or raise `UsageError`."""
    try:
        words = shlex.split(swarm.TOKEN_SUBSTITUTION.sub(r"@\1", line))
    except ValueError:
        raise UsageError("the command line has an unclosed quote") from None
    if not words:
        raise UsageError("expected a docker command, found none", "")
    return words[1:] if words[0] == "docker" else words


def join_words(words: list[str]) -> str:
    """Return a command line that the client splits into exactly these words."""
    # The client expands `$(docker swarm join-token …)` even inside quotes.
    return shlex.join(words).replace("$(docker", "$''(docker")


@lru_cache(maxsize=64)
def _parse_line_cached(line: str) -> tuple[CommandLine, Selection | None]:
    """Return the parsed command and its selection, which is None for a request for help.

    The result is cached, because a scenario's command lines are parsed at every stage of loading
    and again when they run.
    """
    selection = COMMANDS.select(split_words(line))
    if isinstance(selection, Help):
        return CommandLine(None, HelpCommand(selection.text)), None
    return CommandLine(selection.host, selection.syntax.make(selection.parsed)), selection
