"""Finds the command that the words of a docker command line select."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from simswarm.docker.client.command import Group, Syntax, suggest_similar_name
from simswarm.docker.client.help import format_client_help, format_command_help, format_group_help
from simswarm.docker.flags import Flag, FlagSet, HelpRequested, ParsedArguments, UsageError
from simswarm.swarm.base.errors import Unsupported

GLOBAL_FLAGS = FlagSet(
    Flag("host", shorthand="H", help="Node on which to run the command"),
    interspersed=False,
)
"""The flags that precede the name of a command."""

_READING_VERBS = ("config", "events", "info", "inspect", "logs", "ls", "ps", "services", "version")
_READING_UNLESS_ROTATING = ("swarm ca", "swarm join-token", "swarm unlock-key")


class Selection(NamedTuple):
    """The command that a command line selects, with its parsed flags and arguments."""

    name: str
    """The command's canonical words, such as `service ls`."""
    parsed: ParsedArguments
    syntax: Syntax
    host: str | None
    """The value of the global flag `--host`."""
    words: Sequence[str]
    """The words after the global flags."""

    @property
    def is_read_only(self) -> bool:
        """True if the command changes nothing in the swarm."""
        if self.name in _READING_UNLESS_ROTATING:
            return not self.parsed.is_set("rotate")
        return self.name.split()[-1] in _READING_VERBS


class Help(NamedTuple):
    """The text that a command line such as `docker swarm --help` prints."""

    text: str


class CommandTable(NamedTuple):
    """All commands of a docker client."""

    top_level: Group
    """The commands that belong to no group, such as `docker info`."""
    groups: Mapping[str, Group]

    def with_commands(self, commands: Mapping[tuple[str, ...], Syntax]) -> CommandTable:
        """Return a copy in which commands, given by their words, are added or replaced."""

        def extend(group: Group) -> Group:
            prefix = tuple(group.name.split())
            added = {
                words[-1]: syntax
                for words, syntax in commands.items()
                if words[:-1] == prefix and words[-1] not in group.aliases
            }
            return group._replace(commands={**group.commands, **added})

        groups = {name: extend(group) for name, group in self.groups.items()}
        return CommandTable(extend(self.top_level), groups)

    def select(self, arguments: Sequence[str]) -> Selection | Help:
        """Parse the words that follow `docker`.

        Raises:
            UsageError: The Docker CLI would refuse them.
            Unsupported: The command or a flag exists in Docker, but not in simswarm.
        """
        try:
            options = GLOBAL_FLAGS.parse(arguments)
        except HelpRequested:
            return self.select([])
        words = options.args
        match words:
            case ():
                return Help(format_client_help(self.top_level, self.groups, GLOBAL_FLAGS))
            case ("help", *topic):
                return self.select([*(word for word in topic if word != "help"), "--help"])
            case (first,) | (first, "--help" | "-h", *_) if first in self.groups:
                return Help(format_group_help(self.groups[first]))
        name, syntax = self._find_command(words)
        try:
            parsed = syntax.parse(name, words[len(name.split()) :])
        except HelpRequested:
            return Help(format_command_help(name, syntax))
        return Selection(name, parsed, syntax, options.last("host"), words)

    def _find_command(self, words: Sequence[str]) -> tuple[str, Syntax]:
        """Return the canonical name and the syntax of the command that the words start with."""
        if words[0] in self.groups:
            group = self.groups[words[0]]
            word = words[1]
        else:
            group = self.top_level
            word = words[0]
        word = group.aliases.get(word, word)
        name = f"{group.name} {word}".strip()
        if word in group.commands:
            return name, group.commands[word]
        if word in group.unimplemented_commands:
            feature = f"docker {name}"
            raise Unsupported(f"{feature} is not supported yet", feature=feature)
        if group is self.top_level:
            hint = suggest_similar_name(word, [*self.groups, *group.known])
            raise UsageError(f"'{word}' is not a docker command.{hint}", word)
        hint = suggest_similar_name(word, group.known)
        raise UsageError(f"'docker {name}' is not a docker command.{hint}", word)
