"""Adapt bashkit, a bash interpreter that runs entirely in memory.

This is the only module that imports bashkit. Its access to real directories, the network, Python
and SQLite is off unless a constructor argument enables it, and none is passed here.
"""

from __future__ import annotations

import asyncio
import codecs
import errno
import os
import re
import shlex
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from posixpath import dirname, join
from typing import Any, NamedTuple, TypeAlias

from bashkit import Bash, BashError, CommandContext, ExecutionProfile, FileSystem

HOME = "/root"
HOSTNAME_FILES = ("/etc/hostname", "/proc/sys/kernel/hostname")
"""The files that name the current node. All nodes share them, so each switch rewrites them."""
MAX_LOOP_ITERATIONS = 50_000
MAX_COMMANDS = 200_000
"""The most commands that one command line may execute, including those of nested loops."""
_HOSTNAME = "localhost"
"""The name in `/etc/hosts`, which all nodes share like any other file."""
_NO_TIMEOUT_SECONDS = 365 * 24 * 3600
"""The shell's real-time limit. Commands such as `watch` may run for as long as the user wants."""
_FILTER_TIMEOUT_SECONDS = 5
_UNINTERRUPTIBLE_FILTERS = ("jq", "yq", "bc")
"""The built-in languages whose endless loops only a real-time limit can stop."""
_END_OF_INPUT_ERRORS = ("unexpected EOF", "unexpected end of", "unterminated")
_FINAL_OPERATOR = re.compile(r"(&&|\|\|)\s*(?:#[^\n]*)?\Z")
_NO_DESCRIPTOR_PATHS = "not simulated: /dev/stdin and <(...); use a regular file, or - for stdin"
"""bashkit resolves these paths only for its built-in commands."""
MAX_OUTPUT_BYTES = 1_000_000
"""The most that one command line may print. bashkit silently drops everything after 1 MiB."""
_UNFINISHED = 254
"""The status with which `__relay` asks to be called again."""
_RELAY_FUNCTION = f"""() {{{{
    {{{{ local -; set +x; }}}} 2>/dev/null
    local __call=$(__new_call) __status={_UNFINISHED}
    while [ $__status = {_UNFINISHED} ]; do
        __status=0; __relay $__call {{name}} "$@" || __status=$?
    done
    return $__status
}}}}
"""
"""The body of the shell function that runs a command through a `_Relay`."""

Sink: TypeAlias = Callable[[bytes], Awaitable[None]]


class MemoryFiles:
    """An in-memory file system, which bashkit limits to 10 MB per file and 100 MB in total.

    Paths are absolute, and failures raise `OSError`.
    """

    def __init__(self) -> None:
        # These replace read-only files of bashkit.
        names: dict[str, str | Callable[[], str]] = dict.fromkeys(HOSTNAME_FILES, "")
        self._files: FileSystem = Bash(hostname=_HOSTNAME, files=names).fs()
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
        return self.task.result() if self.task.done() else _UNFINISHED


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
        self._is_cancelled = False
        self._relays: list[_Relay | None] = []
        self._tasks: set[asyncio.Task[Any]] = set()
        """The custom commands of the running script that haven't ended."""
        self._bash = self._create_interpreter(HOME, {"HOME": HOME}, _NO_TIMEOUT_SECONDS)
        for name in _UNINTERRUPTIBLE_FILTERS:
            self.set_command(name, partial(self.run_builtin, name))
        self.set_command("__new_call", self._reserve_relay)
        self.set_command("__relay", self._advance_relay)
        for name, command in commands.items():
            self.set_command(name, command)

    def set_command(self, name: str, command: ShellCommand) -> None:
        """Add or replace a custom command. No script may be running."""
        # The garbage collector can't see references that bashkit holds. A strong reference to the
        # command would form a cycle that leaks the interpreter and its file descriptors.
        self._commands[name] = command
        self._bash.add_command(name, partial(_call_command, weakref.ref(self), name))

    def set_visible(self, name: str, *, is_visible: bool) -> None:
        """Choose whether a name runs its custom command directly, or is looked up in `$PATH`."""
        if is_visible:
            self.set_command(name, self._commands[name])
        else:
            self._bash.remove_builtin(name)  # type: ignore[attr-defined]  # missing in its stubs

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

    def _create_interpreter(
        self, directory: str, environment: Mapping[str, str], timeout_seconds: int
    ) -> Bash:
        bash = Bash(
            username="root",
            hostname=environment.get("HOSTNAME", _HOSTNAME),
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

    async def run_builtin(self, name: str, call: ShellCall) -> int:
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
        self, script: str, write: Callable[[str], None], *, previous_status: int, is_live: bool
    ) -> ShellResult:
        """Run a script with an empty stdin, and pass its output and errors to `write`, in order.

        The script starts with `previous_status` in `$?`. Output that passes through a pipe or a
        redirection appears when its command ends, unless `is_live` gives up the order instead.
        """
        if previous_status:  # `&&` keeps this failure from triggering `set -e`.
            script = f"(builtin exit {previous_status}) && :; {script}"
        loop = asyncio.get_running_loop()

        # bashkit's two byte sinks race with each other. `2>&1` around the script would hold all
        # output until the end, and `exec 2>&1` would send errors into pipes and `$(…)`.
        def on_output(output: str, errors: str) -> None:
            loop.call_soon_threadsafe(write, output + errors)

        decoder = codecs.getincrementaldecoder("utf-8")(errors="replace")

        async def sink(data: bytes) -> None:
            write(decoder.decode(data))

        self._is_cancelled = False
        self._bash.clear_cancel()
        try:
            if is_live:
                result = await self._bash.execute(script, capture=0, stdout=sink, stderr=sink)
            else:
                result = await self._bash.execute(script, on_output)
        finally:
            self.cancel()  # A closed pipe leaves its writer unfinished.
            await asyncio.gather(*self._tasks, return_exceptions=True)
            self._relays.clear()
        return ShellResult(result.exit_code, result.error)

    async def execute_silently(self, script: str) -> None:
        """Run a script, and discard its output and status."""
        self._bash.clear_cancel()
        await self._bash.execute(script, capture=0)

    def cancel(self) -> None:
        """Stop the running script, and cancel the custom commands that it is waiting for."""
        self._is_cancelled = True
        self._bash.cancel()
        for task in self._tasks:
            task.cancel()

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


def define_relay(name: str) -> str:
    """Return the shell code that makes a custom command's output appear as it is written."""
    return name + _RELAY_FUNCTION.format(name=name)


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

    return await shell.run_command(
        name,
        ShellCall(
            arguments=context.argv,
            environment=context.env,
            directory=context.cwd,
            read_input=read_input,
            write=write,
            write_error=write_error,
        ),
    )
