"""Adapt bashkit, a bash interpreter that runs entirely in memory.

This is the only module that imports bashkit. Its access to real directories, the network, Python
and SQLite is off unless a constructor argument enables it, and none is passed here.
"""

from __future__ import annotations

import errno
import os
import re
import shlex
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from posixpath import dirname, join
from typing import NamedTuple, TypeAlias

from bashkit import Bash, BashError, CommandContext, ExecutionProfile, FileSystem

HOME = "/root"
MAX_LOOP_ITERATIONS = 50_000
MAX_COMMANDS = 200_000
"""The most commands that one command line may execute, including those of nested loops."""
_HOSTNAME = "playground"
"""The name in `/etc/hostname`, which all nodes share like any other file."""
_NO_TIMEOUT_SECONDS = 365 * 24 * 3600
"""The shell's real-time limit. Commands such as `watch` may run for as long as the user wants."""
_FILTER_TIMEOUT_SECONDS = 5
_UNINTERRUPTIBLE_FILTERS = ("jq", "yq", "bc")
"""The built-in languages whose endless loops only a real-time limit can stop."""
_END_OF_INPUT_ERRORS = ("unexpected EOF", "unexpected end of", "unterminated")
_FINAL_OPERATOR = re.compile(r"(&&|\|\|)\s*(?:#[^\n]*)?\Z")
_NO_DESCRIPTOR_PATHS = "not simulated: /dev/stdin and <(...); use a regular file, or - for stdin"
"""bashkit resolves these paths only for its built-in commands."""

Sink: TypeAlias = Callable[[bytes], Awaitable[None]]


class MemoryFiles:
    """An in-memory file system, which bashkit limits to 10 MB per file and 100 MB in total.

    Paths are absolute, and failures raise `OSError`.
    """

    def __init__(self) -> None:
        self._files: FileSystem = Bash(hostname=_HOSTNAME).fs()
        self._files.mkdir(HOME, recursive=True)

    def is_directory(self, path: str) -> bool:
        """Return True if the path exists and is a directory."""
        return self._exists(path) and self._files.stat(path)["file_type"] == "directory"

    def read(self, path: str) -> bytes:
        """Return the content of a file."""
        if self.is_directory(path):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
        if not self._exists(path):
            if path == "/dev/stdin" or path.startswith("/dev/fd/"):
                raise OSError(errno.ENOTSUP, _NO_DESCRIPTOR_PATHS, path)
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), path)
        try:
            return self._files.read_file(path)
        except RuntimeError as error:
            raise OSError(errno.EIO, str(error), path) from None

    def write(self, path: str, content: bytes) -> None:
        """Create or replace a file, and create its directory if necessary."""
        try:
            self._files.mkdir(dirname(path), recursive=True)
            self._files.write_file(path, content)
        except (RuntimeError, ValueError) as error:
            raise OSError(errno.EIO, str(error), path) from None

    def list_directory(self, path: str) -> list[str]:
        """Return the sorted names in a directory; the list is empty for any other path."""
        if not self.is_directory(path):
            return []
        return sorted(entry["name"] for entry in self._files.read_dir(path))

    def list_files(self, directory: str = HOME) -> list[str]:
        """Return the paths of all regular files in a directory and its subdirectories."""
        paths = []
        for name in self.list_directory(directory):
            path = join(directory, name)
            kind = self._files.stat(path)["file_type"]
            if kind == "directory":
                paths += self.list_files(path)
            elif kind == "file":
                paths.append(path)
        return paths

    def _exists(self, path: str) -> bool:
        try:
            return self._files.exists(path)
        except (RuntimeError, ValueError):  # The path is invalid, for example too long.
            return False

    def mount_in(self, bash: Bash) -> None:
        """Make these files the root file system of an interpreter."""
        bash.mount("/", self._files)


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


class ShellResult(NamedTuple):
    """The exit status of a script, and the syntax error or exceeded limit that stopped it."""

    status: int
    error: str | None


class Shell:
    """A bash session, whose variables, functions and directory persist between scripts."""

    def __init__(self, files: MemoryFiles, commands: Mapping[str, ShellCommand]) -> None:
        """Create a shell on `files`, in which `commands` add to or replace the built-in ones."""
        self._files = files
        self._commands: dict[str, ShellCommand] = {}
        self._bash = self._create_interpreter(HOME, {"HOME": HOME}, _NO_TIMEOUT_SECONDS)
        for name in _UNINTERRUPTIBLE_FILTERS:
            self.set_command(name, partial(self._run_filter, name))
        for name, command in commands.items():
            self.set_command(name, command)

    def set_command(self, name: str, command: ShellCommand) -> None:
        """Add or replace a custom command. No script may be running."""
        # The garbage collector can't see references that bashkit holds. A strong reference to the
        # command would form a cycle that leaks the interpreter and its file descriptors.
        self._commands[name] = command
        self._bash.add_command(name, partial(_call_command, weakref.ref(self), name))

    def get_command(self, name: str) -> ShellCommand:
        """Return a custom command."""
        return self._commands[name]

    def _create_interpreter(
        self, directory: str, environment: Mapping[str, str], timeout_seconds: int
    ) -> Bash:
        bash = Bash(
            username="root",
            hostname=_HOSTNAME,
            cwd=directory,
            env=dict(environment),
            max_commands=MAX_COMMANDS,
            max_loop_iterations=MAX_LOOP_ITERATIONS,
            timeout_seconds=timeout_seconds,
            # The default profile also limits the total number of commands of a session.
            profile=ExecutionProfile.Interactive,
        )
        self._files.mount_in(bash)
        return bash

    async def _run_filter(self, name: str, call: ShellCall) -> int:
        """Run a built-in command in a second interpreter, which has a short real-time limit."""
        bash = self._create_interpreter(call.directory, call.environment, _FILTER_TIMEOUT_SECONDS)

        async def copy_input(context: CommandContext) -> int:
            await context.stdout.write(await call.read_input())
            return 0

        bash.add_command("input", copy_input)
        script = f"input | {shlex.join([name, *call.arguments])}"
        result = await bash.execute(script, capture=0, stdout=call.write, stderr=call.write_error)
        if result.error is not None:
            await call.write_error(f"{name}: {result.error}\n".encode())
        return result.exit_code

    async def execute(
        self, script: str, write: Sink, write_error: Sink, *, previous_status: int
    ) -> ShellResult:
        """Run a script with an empty stdin, and pass its output to the sinks as it is produced.

        The script starts with `previous_status` in `$?`.
        """
        if previous_status:  # `&&` keeps this failure from triggering `set -e`.
            script = f"(builtin exit {previous_status}) && :; {script}"
        self._bash.clear_cancel()
        result = await self._bash.execute(script, capture=0, stdout=write, stderr=write_error)
        return ShellResult(result.exit_code, result.error)

    async def execute_silently(self, script: str) -> None:
        """Run a script, and discard its output and status."""
        self._bash.clear_cancel()
        await self._bash.execute(script, capture=0)

    def cancel(self) -> None:
        """Stop the running script, and cancel the custom commands that it is waiting for."""
        self._bash.cancel()

    def find_syntax_error(self, script: str) -> str | None:
        """Parse a script without running it, and return the parser's error message."""
        try:
            self._bash.analyze(script)
        except BashError as error:
            return str(error)
        return None

    def is_complete(self, script: str) -> bool:
        """Return False if a script ends inside a construct that another line could finish."""
        if (error := self.find_syntax_error(script)) is not None:
            return not any(text in error for text in _END_OF_INPUT_ERRORS)
        # The parser accepts a final `&&` or `||`. A stray `)` shows that it isn't in a comment.
        operator = _FINAL_OPERATOR.search(script)
        if operator and self.find_syntax_error(f"{script[: operator.end(1)]} : )") is not None:
            return False
        # It also accepts an open here-document and a final backslash, which swallow the next line.
        return self.find_syntax_error(f"{{ :; {script}\n}}") is None

    def get_variable(self, name: str) -> str | None:
        """Return the value of a variable. No script may be running."""
        state = self._bash.shell_state()
        return state.variables.get(name, state.env.get(name))

    def get_directory(self) -> str:
        """Return the working directory. No script may be running."""
        return self._bash.shell_state().cwd


async def _call_command(
    shell_reference: weakref.ref[Shell], name: str, context: CommandContext
) -> int:
    shell = shell_reference()
    assert shell is not None, "only a live shell runs scripts"

    async def read_input() -> bytes:
        return b"".join([chunk async for chunk in context.stdin])

    async def write(data: bytes) -> None:
        await context.stdout.write(data)

    async def write_error(data: bytes) -> None:
        await context.stderr.write(data)

    return await shell.get_command(name)(
        ShellCall(
            arguments=context.argv,
            environment=context.env,
            directory=context.cwd,
            read_input=read_input,
            write=write,
            write_error=write_error,
        )
    )
