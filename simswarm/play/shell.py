"""Define what the playground needs from a bash interpreter that runs entirely in memory.

`native_shell.py` implements it. The playground that runs in a browser passes its own `MemoryFiles`,
which open shells of the interpreter's browser build.
"""

from __future__ import annotations

import asyncio
import re
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, NamedTuple, TypeAlias

HOME = "/root"
HOSTNAME_FILES = ("/etc/hostname", "/proc/sys/kernel/hostname")
"""The files that name the current node. All nodes share them, so each switch rewrites them."""
MAX_LOOP_ITERATIONS = 50_000
MAX_COMMANDS = 200_000
"""The most commands that one command line may execute, including those of nested loops."""
_FINAL_OPERATOR = re.compile(r"(&&|\|\|)\s*(?:#[^\n]*)?\Z")
MAX_OUTPUT_BYTES = 1_000_000
"""The most that one command line may print. bashkit silently drops everything after 1 MiB."""
UNFINISHED = 254
"""The status with which `__relay` asks to be called again."""
_RELAY_FUNCTION = f"""() {{{{
    {{{{ local -; set +x; }}}} 2>/dev/null
    local __call=$(__new_call) __status={UNFINISHED}
    while [ $__status = {UNFINISHED} ]; do
        __status=0; __relay $__call {{name}} "$@" || __status=$?
    done
    return $__status
}}}}
"""
"""The body of the shell function that runs a command through a `_Relay`."""

Sink: TypeAlias = Callable[[bytes], Awaitable[None]]


@dataclass(frozen=True)
class ShellCall:
    """The arguments, variables and streams with which the shell calls a custom command."""

    arguments: Sequence[str]
    environment: Mapping[str, str]
    directory: str
    read_input: Callable[[], Awaitable[bytes]]
    write: Sink
    write_error: Sink


ShellCommand: TypeAlias = Callable[[ShellCall], Awaitable[int]]


class _Relay:
    """A running command that hands its output to the shell one write at a time.

    bashkit holds a command's output until the command returns, and then prints stdout before
    stderr. Returning after every write displays it at once and in order, and still lets the shell
    apply pipes and redirections.
    """

    def __init__(self, command: ShellCommand, call: ShellCall) -> None:
        self._call = call
        self._has_written = asyncio.Event()
        self._may_continue = asyncio.Event()
        relayed = replace(
            call,
            read_input=lambda: self._call.read_input(),
            write=lambda data: self._pause_after(self._call.write(data)),
            write_error=lambda data: self._pause_after(self._call.write_error(data)),
        )
        self.task = asyncio.ensure_future(command(relayed))
        self.task.add_done_callback(lambda _: self._has_written.set())

    async def _pause_after(self, write: Awaitable[None]) -> None:
        await write
        self._may_continue.clear()
        self._has_written.set()
        await self._may_continue.wait()

    async def advance(self, call: ShellCall) -> int:
        """Run the command on the streams of `call` until it writes or ends."""
        self._call = call
        self._may_continue.set()
        if not self.task.done():
            self._has_written.clear()
            await self._has_written.wait()
        return self.task.result() if self.task.done() else UNFINISHED


class ShellResult(NamedTuple):
    """The exit status of a script, and the syntax error or exceeded limit that stopped it."""

    status: int
    error: str | None


class Shell(ABC):
    """A bash session, whose variables, functions and directory persist between scripts."""

    def __init__(self) -> None:
        self._commands: dict[str, ShellCommand] = {}
        self._is_cancelled = False
        self._relays: list[_Relay | None] = []
        self._tasks: set[asyncio.Task[Any]] = set()
        """The custom commands of the running script that haven't ended."""

    @abstractmethod
    def set_command(self, name: str, command: ShellCommand) -> None:
        """Add or replace a custom command. No script may be running."""

    @abstractmethod
    def set_visible(self, name: str, *, is_visible: bool) -> None:
        """Choose whether a name runs its custom command directly, or is looked up in `$PATH`."""

    @abstractmethod
    async def run_builtin(self, name: str, call: ShellCall) -> int:
        """Run a built-in command in a second interpreter, which has a short real-time limit."""

    @abstractmethod
    async def execute(
        self, script: str, write: Callable[[str], None], *, previous_status: int, is_live: bool
    ) -> ShellResult:
        """Run a script with an empty stdin, and pass its output and errors to `write`, in order.

        The script starts with `previous_status` in `$?`. Output that passes through a pipe or a
        redirection appears when its command ends, unless `is_live` gives up the order instead.
        """

    @abstractmethod
    async def execute_silently(self, script: str) -> None:
        """Run a script, and discard its output and status."""

    @abstractmethod
    def find_syntax_error(self, script: str) -> str | None:
        """Parse a script without running it, and return the parser's error message."""

    @abstractmethod
    def get_variable(self, name: str) -> str | None:
        """Return the value of a variable. No script may be running."""

    @abstractmethod
    def get_directory(self) -> str:
        """Return the working directory. No script may be running."""

    @abstractmethod
    def _is_end_of_input(self, error: str) -> bool:
        """Return True if a syntax error says that the script ends too early."""

    def is_complete(self, script: str) -> bool:
        """Return False if a script ends inside a construct that another line could finish."""
        if (error := self.find_syntax_error(script)) is not None:
            return not self._is_end_of_input(error)
        # The parser accepts a final `&&` or `||`. A stray `)` shows that it isn't in a comment.
        operator = _FINAL_OPERATOR.search(script)
        if operator and self.find_syntax_error(f"{script[: operator.end(1)]} : )") is not None:
            return False
        # It also accepts an open here-document and a final backslash, which swallow the next line.
        return self.find_syntax_error(f"{{ :; {script}\n}}") is None

    def cancel(self) -> None:
        """Stop the running script, and cancel the custom commands that it is waiting for."""
        self._is_cancelled = True
        for task in self._tasks:
            task.cancel()

    def close(self) -> None:
        """Release the shell's resources. No script may be running, and none can run afterwards."""
        self._commands.clear()

    async def _end_script(self) -> None:
        self.cancel()  # A closed pipe leaves its writer unfinished.
        await asyncio.gather(*self._tasks, return_exceptions=True)
        self._relays.clear()

    async def run_command(self, name: str, call: ShellCall) -> int:
        """Run a custom command, in such a way that `cancel` stops it."""
        task = asyncio.ensure_future(self._commands[name](call))
        self._track(task)
        return await task

    def _track(self, task: asyncio.Task[Any]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        if self._is_cancelled:
            task.cancel()

    async def _reserve_relay(self, call: ShellCall) -> int:
        """Print a new number for `__relay`. The commands of a pipeline run at the same time."""
        self._relays.append(None)
        await call.write(str(len(self._relays) - 1).encode())
        return 0

    async def _advance_relay(self, call: ShellCall) -> int:
        """Run `__relay NUMBER COMMAND ARGUMENT…`, whose first call starts the command."""
        number, name, *arguments = call.arguments
        if (relay := self._relays[int(number)]) is None:
            relay = _Relay(self._commands[name], replace(call, arguments=arguments))
            self._relays[int(number)] = relay
            self._track(relay.task)
        return await relay.advance(call)


class MemoryFiles(ABC):
    """An in-memory file system. Paths are absolute, and failures raise `OSError`."""

    @abstractmethod
    def is_directory(self, path: str) -> bool:
        """Return True if the path exists and is a directory."""

    @abstractmethod
    def read(self, path: str) -> bytes:
        """Return the content of a file."""

    @abstractmethod
    def write(self, path: str, content: bytes) -> None:
        """Create or replace a file, and create its directory if necessary."""

    @abstractmethod
    def list_directory(self, path: str) -> list[str]:
        """Return the sorted names in a directory; the list is empty for any other path."""

    @abstractmethod
    def list_files(self, directory: str = HOME) -> list[str]:
        """Return the paths of all regular files in a directory and its subdirectories."""

    @abstractmethod
    def open_shell(self, commands: Mapping[str, ShellCommand]) -> Shell:
        """Create a shell on these files, in which `commands` add to or replace built-in ones."""

    def close(self) -> None:  # noqa: B027 - only native files hold resources
        """Release the file system's resources. The files can't be used afterwards."""


def define_relay(name: str) -> str:
    """Return the shell code that makes a custom command's output appear as it is written."""
    return name + _RELAY_FUNCTION.format(name=name)
