"""Define the interface between the playground's shell, its programs and its front ends."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from posixpath import join, normpath
from typing import Protocol, TypeAlias

from simswarm.play.playground import Playground
from simswarm.serve.session import MANUAL
from simswarm.swarm.base.time import SECOND, Duration, Instant

FAILURE = 1
USAGE = 2
TIMED_OUT = 124
# The exit statuses of a shell.
NOT_FOUND = 127
INTERRUPTED = 130
FOLLOW_LIMIT: Duration = 10 * SECOND
"""The simulated time after which a script ends `watch`, `docker logs -f` and `docker events`."""


class CommandError(Exception):
    """A failure of a program. The shell prints the message on stderr, and returns the status."""

    def __init__(self, message: str, status: int = FAILURE) -> None:
        super().__init__(message)
        self.message = message
        self.status = status


def build_not_simulated_error(what: str) -> CommandError:
    """Return the error for a real command or option that the playground leaves out."""
    return CommandError(f"simswarm: not simulated: {what}", NOT_FOUND)


class FrontEnd(Protocol):
    """The terminal or browser page that displays a prompt."""

    @property
    def is_interactive(self) -> bool:
        """True if a person can press Ctrl-C, which replaces the time limits of a script."""
        ...

    def write(self, text: str) -> None:
        """Display part of a command's output."""
        ...

    def clear(self) -> None:
        """Erase the output so far, if it is displayed on a screen."""
        ...

    def notify(self, text: str) -> None:
        """Display a one-line notice that is not part of any command's output."""
        ...

    def save_file(self, name: str, text: str) -> None:
        """Give the user a new file, or raise `CommandError`."""
        ...

    def open_editor(self, path: str) -> None:
        """Open an in-memory file, which may not exist yet, or raise `CommandError`."""
        ...

    def go_to_step(self, number: int) -> None:
        """Go to a step of the lesson once the command line has ended, or raise `CommandError`."""
        ...


@dataclass(frozen=True)
class ContainerShell:
    """An interactive shell in a container, to which a prompt passes its lines until `exit`."""

    label: str
    """The prompt string, such as `/ # `."""
    run_line: Callable[[Invocation, str], Awaitable[int]]
    """Run one line and return its status. Raises `ContainerGone` if the container has stopped."""
    on_exit: Callable[[], Awaitable[None]] | None = None
    """Called after `exit`, for a shell that is its container's main process."""


@dataclass(frozen=True)
class Question:
    """A program's request for one line, such as a key, which stays out of the command history."""

    label: str
    """The prompt string, such as `Enter unlock key: `."""
    run_line: Callable[[Invocation, str], Awaitable[int]]
    """Finish the program with the answer, and return its status."""
    command: str
    """The command line that the history records instead of the answer."""


LineReader: TypeAlias = ContainerShell | Question
"""A receiver of a prompt's lines in place of the node's shell."""


class ContainerGone(CommandError):
    """The container of an interactive shell has stopped, so the prompt returns to the node."""


@dataclass(frozen=True)
class Invocation:
    """One execution of a program, such as `docker service ls` on `node1`."""

    playground: Playground
    front_end: FrontEnd
    node: str
    """The name of the node on which the program runs."""
    arguments: Sequence[str]
    """The words after the program's name, as expanded by the shell."""
    environment: Mapping[str, str]
    """The variables that the user has exported."""
    directory: str
    """The working directory in `playground.files`."""
    read_input: Callable[[], Awaitable[bytes]]
    """Read all of stdin. The result is empty without a pipe, redirection or here-document."""
    write: Callable[[str], Awaitable[None]]
    """Write text to stdout. Decode binary data with `surrogateescape` to write it unchanged."""
    write_error: Callable[[str], Awaitable[None]]
    """Write text to stderr."""
    run_builtin: Callable[[str, Sequence[str]], Awaitable[int]]
    """Run the shell's own command of that name on this node, without input; return its status."""
    redirect_prompt: Callable[[LineReader], None]
    """Pass the prompt's next lines to a shell in a container, or its next line to a question."""
    report_target: Callable[[str], None]
    """Tell the history that the program acts on this node instead of `node`."""
    drives_clock_until: Instant | None
    """The session time up to which `wait` advances a paused clock; None for no limit."""

    async def print(self, text: str) -> None:
        """Write text and a newline to stdout, unless the text is empty."""
        if text:
            await self.write(f"{text}\n")

    async def print_error(self, text: str) -> None:
        """Write text and a newline to stderr, unless the text is empty."""
        if text:
            await self.write_error(f"{text}\n")

    def resolve_path(self, path: str) -> str:
        """Return the absolute path of an in-memory file."""
        return normpath(join(self.directory, path))

    async def wait(self, span: Duration) -> None:
        """Let simulated time pass for a command that may take long, such as `sleep`.

        A paused clock advances only up to `drives_clock_until`, so that the user can pause the
        simulation in the middle of such a command.
        """
        session = self.playground.session
        if self.drives_clock_until is None or session.now < self.drives_clock_until:
            await self.playground.wait(span)
            return
        if session.speed == MANUAL:
            self.front_end.notify("The clock is paused. Resume it to continue, or press Ctrl-C.")
        await session.sleep(span)

    async def wait_for_more(self, span: Duration) -> None:
        """Wait between two looks of a command that follows output, such as `watch`.

        At a keyboard such a command has no end, so it must not drive a paused clock.
        """
        if self.front_end.is_interactive:
            await self.playground.session.sleep(span)
        else:
            await self.playground.wait(span)

    def compute_deadline(self, limit: Duration) -> Instant | None:
        """Return the session time at which a script stops waiting, or None at a keyboard."""
        return None if self.front_end.is_interactive else self.playground.session.now + limit


Program: TypeAlias = Callable[[Invocation], Awaitable[int]]
"""A command of the shell. It returns its exit status, or raises `CommandError`.

Ctrl-C, a rewind or a closed pipe cancel the coroutine.
"""
