"""Defines the types that parse a docker command line and run the command.

    words ──Syntax──> Command ──start(context)──> Conversation ──> requests to a manager … Done

A script is a generator that yields requests to a manager and receives their results (`script.py`).

Each group of docker's commands (`service`, `node`, `secret`, …) is a module of `commands/` with one
`Group`. To add a command, write its script there and add its `Syntax` to the `Group`. A command has
a class of its own only if other packages read its fields.

Source: docker/cli cli/command. Not here: the list of groups (`commands/__init__.py`).
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, Protocol, TypeAlias, runtime_checkable

from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.client.pinning import DigestLookup
from simswarm.docker.client.script import Conversation, Script, conversation
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.compose.model import Config
from simswarm.docker.flags import FlagSet, Parsed, UsageError
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.objects import Network


class LocalImages(Protocol):
    """The images of one node. Changes return the lines to print, or raise `SimswarmError`."""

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
    """The environment of docker's client: a clock, files, and the tokens that scripts look up."""

    @property
    def now(self) -> Instant:
        """The wall clock: lists show how long ago something happened."""
        ...

    @property
    def versions(self) -> ClientChoice:
        """The versions of the client and of the engine."""
        ...

    @property
    def has_swarm(self) -> bool:
        """True if a simulated machine has created a swarm, and not all managers have left it."""
        ...

    @property
    def local_networks(self) -> LocalNetworks:
        """The local networks of the node that the client talks to. Commands change them."""
        ...

    @property
    def local_images(self) -> LocalImages:
        """The images of the node that the client talks to; raises `Refusal` if it is down."""
        ...

    @property
    def registry(self) -> DigestLookup | None:
        """The registry that the client asks for digests; None: it pins nothing."""
        ...

    def network_copies(self) -> Sequence[Network]:
        """Return that node's copies of the swarm's networks, which outlive a `network rm`."""
        ...

    def token(self, role: str) -> str:
        """Return the swarm's join token for a `worker` or a `manager`; empty without a swarm."""
        ...

    def read(self, *paths: str) -> bytes:
        """Read a file, or stdin (`-`). Only `--env-file` passes several paths.

        Raises:
            NotFound: with the message of the operating system.
        """
        ...

    def variable(self, name: str) -> str | None:
        """Return a variable of the client's environment, or None if it is not set."""
        ...

    def stack(self, paths: Sequence[str]) -> Config:
        """Read a stack file, or several that are merged.

        Raises:
            UsageError: one can't be read.
            StackRefusal: docker's client refuses the stack before it sends a request.
        """
        ...


class Command(Protocol):
    """A command line that was parsed."""

    def start(self, context: CommandContext) -> Conversation:
        """Start the command's script."""
        ...


class Endless(NamedTuple):
    """The reason why a command never ends by itself, and a hint."""

    text: str
    hint: str


@runtime_checkable
class Followable(Protocol):
    """A command that may go on until it is stopped: `service logs`, `events`."""

    @property
    def endless(self) -> Endless | None:
        """None if it ends by itself."""
        ...

    def follow(self, now: Instant, lines: list[str]) -> Conversation:
        """Start the command's script, which adds what it prints to `lines` as time passes.

        Args:
            now: The wall clock.
            lines: Gets every line as soon as it is printed.
        """
        ...


ScriptFunction: TypeAlias = Callable[[Parsed, CommandContext], Script[str] | Conversation]


class Scripted(NamedTuple):
    """A command that is a script of its flags and arguments."""

    script: ScriptFunction
    parsed: Parsed

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the command's script."""
        return (yield from self.script(self.parsed, context))


def scripted(script: ScriptFunction) -> Callable[[Parsed], Command]:
    """Return a `Syntax.make` for a script that checks its flags only when it runs."""
    return lambda parsed: Scripted(script, parsed)


class Syntax(NamedTuple):
    """A command's flags, and its number of arguments; `max_args` is None for no limit."""

    make: Callable[[Parsed], Command]
    """Raises `UsageError` or `Unsupported`."""
    flags: FlagSet = FlagSet()
    min_args: int = 0
    max_args: int | None = 0

    def parse(self, name: str, words: Sequence[str]) -> Parsed:
        """Parse the words after the command's name, for `make`.

        Raises:
            UsageError: docker would refuse them.
            Unsupported: docker knows one of the flags, but simswarm doesn't.
        """
        parsed = self.flags.parse(words)
        self._check_count(name, len(parsed.args))
        for flag in parsed.given:
            if not parsed.flags[flag].supported:
                raise Unsupported(f"--{flag} of docker {name} is not supported yet")
        return parsed

    def _check_count(self, name: str, count: int) -> None:
        min_args, max_args = self.min_args, self.max_args
        if min_args <= count and (max_args is None or count <= max_args):
            return
        if max_args == 0:
            raise UsageError(f'"docker {name}" accepts no arguments.')
        how = "exactly" if min_args == max_args else "at least"
        number = f"{min_args} argument{'' if min_args == 1 else 's'}"
        if max_args is not None and max_args != min_args:
            number = f"{min_args} and at most {max_args} arguments"
        raise UsageError(f'"docker {name}" requires {how} {number}.')


class Group(NamedTuple):
    """The commands of docker that begin with the same word."""

    name: str
    commands: Mapping[str, Syntax]
    aliases: Mapping[str, str] = {}
    """Other names of commands in `commands` and `not_yet`."""
    not_yet: tuple[str, ...] = ()
    """Commands of docker that simswarm doesn't have."""

    @property
    def known(self) -> tuple[str, ...]:
        """All names, for hints."""
        return (*self.commands, *self.not_yet, *self.aliases)


def suggestion(name: str, known: Sequence[str]) -> str:
    """Return a "Did you mean" hint with the closest known name; empty if no name is similar."""
    found = difflib.get_close_matches(name, known, n=1)
    return f" Did you mean '{found[0]}'?" if found else ""
