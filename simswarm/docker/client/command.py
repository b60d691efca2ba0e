"""Defines the types that parse a docker command line and run the command.

    words ──Syntax──> Command ──start(context)──> Conversation ──> requests to a manager … Done

A script is a generator that yields requests to a manager and receives their results (`script.py`).

Each group of docker's commands (`service`, `node`, `secret`, …) is a module of `commands/` with one
`Group`. To add a command, write its script there and add its `Syntax` to the `Group`. A command has
a class of its own only if other packages read its fields. Its help texts are in
`commands/descriptions.py`.

The groups are listed in `commands/__init__.py`.

Source: docker/cli cli/command.
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from simswarm.docker.addresses import NodeAddresses
from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.client.pinning import DigestLookup
from simswarm.docker.client.script import Conversation, Script, conversation
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.compose.model import Config
from simswarm.docker.flags import FlagSet, ParsedArguments, UsageError
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Network


class LocalImages(Protocol):
    """A node's image store. Methods return the lines to print, or raise `SimswarmError`."""

    def pull(self, name: str) -> list[str]:
        """Pull an image."""
        ...

    def tag(self, source: str, target: str) -> None:
        """Tag an image."""
        ...

    def remove(self, name: str, *, force: bool) -> list[str]:
        """Remove a tag, a digest or an image."""
        ...

    def prune(self, *, with_tagged: bool) -> list[str]:
        """Remove the images that no container uses."""
        ...


class CommandContext(Protocol):
    """The environment in which the Docker CLI runs: clock, files, variables and join tokens."""

    @property
    def now(self) -> Instant:
        """The wall-clock time, used for relative times such as "2 minutes ago"."""
        ...

    @property
    def versions(self) -> ClientChoice:
        """The versions of the client and of the engine."""
        ...

    @property
    def addresses(self) -> NodeAddresses:
        """The IP addresses of the machines."""
        ...

    @property
    def has_swarm(self) -> bool:
        """True if a swarm has been created and still has at least one manager."""
        ...

    @property
    def local_networks(self) -> LocalNetworks:
        """The mutable mapping of local networks on the node that the CLI is connected to."""
        ...

    @property
    def local_images(self) -> LocalImages:
        """The image store of the node that the CLI is connected to.

        Raises:
            Refusal: The node is down.
        """
        ...

    @property
    def registry(self) -> DigestLookup | None:
        """The registry used to resolve image digests, or None if images are not pinned."""
        ...

    def network_copies(self) -> Sequence[Network]:
        """Return the node's local copies of swarm-scoped networks.

        A local copy can still exist after `docker network rm` has removed the network from the
        swarm.
        """
        ...

    def list_local_volumes(self) -> Sequence[JsonObject]:
        """Return the volumes of the node that the CLI is connected to, as Engine API JSON."""
        ...

    def get_join_token(self, role: str) -> str:
        """Return the join token for `role` (`worker` or `manager`); empty if no swarm exists."""
        ...

    def read_argument_file(self, *paths: str) -> bytes:
        """Read a file, or stdin (`-`). Only `--env-file` passes several paths.

        Raises:
            NotFound: The file cannot be read. The message is the operating system's.
        """
        ...

    def get_env_variable(self, name: str) -> str | None:
        """Return a variable of the client's environment, or None if it is not set."""
        ...

    def load_stack(self, paths: Sequence[str]) -> Config:
        """Read a stack file, or several that are merged.

        Raises:
            UsageError: A file cannot be read.
            StackRefusal: docker's client refuses the stack before it sends a request.
        """
        ...


class Command(Protocol):
    """A parsed docker command, ready to run."""

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        ...


class NonTerminationReason(NamedTuple):
    """The error message and hint for a command that would never terminate on its own."""

    text: str
    hint: str


@runtime_checkable
class FollowableCommand(Protocol):
    """A command that can stream output until it is stopped: `service logs` or `events`."""

    @property
    def non_termination_reason(self) -> NonTerminationReason | None:
        """The reason why the command never terminates, or None if it terminates on its own."""
        ...

    def follow(self, now: Instant, lines: list[str]) -> Conversation:
        """Start the command, and append its output to `lines` as it is produced.

        Args:
            now: The wall-clock time.
            lines: The list to which each line is appended as soon as it is printed.
        """
        ...


ScriptFunction: TypeAlias = Callable[[ParsedArguments, CommandContext], Script[str] | Conversation]


class ScriptedCommand(NamedTuple):
    """A command implemented by a script function that takes the parsed flags and arguments."""

    script: ScriptFunction
    parsed: ParsedArguments

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the command's script."""
        return (yield from self.script(self.parsed, context))


def make_script_factory(script: ScriptFunction) -> Callable[[ParsedArguments], Command]:
    """Return a factory that builds a `ScriptedCommand` from a parsed command line.

    The factory does not validate flag values; `script` does so when it runs.
    """
    return lambda parsed: ScriptedCommand(script, parsed)


class Syntax(NamedTuple):
    """The syntax of a docker command: its flags, and its minimum and maximum argument counts.

    A `max_args` of None means that there is no upper limit.
    """

    make: Callable[[ParsedArguments], Command]
    """The factory that builds the command. It may raise `UsageError` or `Unsupported`."""
    flags: FlagSet = FlagSet()
    min_args: int = 0
    max_args: int | None = 0
    summary: str = ""
    """The one-line description that `--help` prints."""
    operands: str = ""
    """The positional arguments in the usage line, such as `SERVICE [SERVICE...]`."""

    def parse(self, name: str, words: Sequence[str]) -> ParsedArguments:
        """Parse the flags and arguments that follow the command's name.

        Raises:
            UsageError: The Docker CLI would refuse them.
            Unsupported: A flag exists in Docker, but simswarm does not support it.
            HelpRequested: The words contain `--help`.
        """
        parsed = self.flags.parse(words)
        self._check_argument_count(name, len(parsed.args))
        for flag in parsed.given:
            if not parsed.flags[flag].supported:
                feature = f"--{flag} of docker {name}"
                raise Unsupported(f"{feature} is not supported yet", feature=feature)
        return parsed

    def _check_argument_count(self, name: str, count: int) -> None:
        min_args = self.min_args
        max_args = self.max_args
        if min_args <= count and (max_args is None or count <= max_args):
            return
        if max_args == 0:
            raise UsageError(f'"docker {name}" accepts no arguments.')
        qualifier = "exactly" if min_args == max_args else "at least"
        number = f"{min_args} argument{'' if min_args == 1 else 's'}"
        if max_args is not None and max_args != min_args:
            number = f"{min_args} and at most {max_args} arguments"
        raise UsageError(f'"docker {name}" requires {qualifier} {number}.')


class Group(NamedTuple):
    """A group of docker subcommands with the same first word, such as `docker service`."""

    name: str
    commands: Mapping[str, Syntax]
    aliases: Mapping[str, str] = {}
    """Maps each alias of a subcommand to the subcommand's canonical name."""
    unimplemented_commands: tuple[str, ...] = ()
    """The Docker subcommands that simswarm does not implement."""
    summary: str = ""
    """The one-line description that `--help` prints."""

    @property
    def known(self) -> tuple[str, ...]:
        """All subcommand names and aliases, for "Did you mean" hints."""
        return (*self.commands, *self.unimplemented_commands, *self.aliases)


def suggest_similar_name(name: str, known: Sequence[str]) -> str:
    """Return a "Did you mean" hint with the closest known name; empty if no name is similar."""
    matches = difflib.get_close_matches(name, known, n=1)
    return f" Did you mean '{matches[0]}'?" if matches else ""
