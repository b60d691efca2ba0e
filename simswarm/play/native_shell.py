"""Adapt bashkit, a bash interpreter that runs entirely in memory.

This is the only module that imports bashkit. Its access to real directories, the network, Python
and SQLite is off unless a constructor argument enables it, and none is passed here.
"""

from __future__ import annotations

import asyncio
import codecs
import errno
import os
import shlex
import weakref
from collections.abc import Callable, Mapping
from functools import partial
from posixpath import dirname, join

from bashkit import Bash, BashError, CommandContext, ExecutionProfile, FileSystem

from simswarm.play.shell import (
    HOME,
    HOSTNAME_FILES,
    MAX_COMMANDS,
    MAX_LOOP_ITERATIONS,
    MemoryFiles,
    Shell,
    ShellCall,
    ShellCommand,
    ShellResult,
)

_HOSTNAME = "localhost"
"""The name in `/etc/hosts`, which all nodes share like any other file."""
_NO_TIMEOUT_SECONDS = 365 * 24 * 3600
"""The shell's real-time limit. Commands such as `watch` may run for as long as the user wants."""
_FILTER_TIMEOUT_SECONDS = 5
_UNINTERRUPTIBLE_FILTERS = ("jq", "yq", "bc")
"""The built-in languages whose endless loops only a real-time limit can stop."""
_END_OF_INPUT_ERRORS = ("unexpected EOF", "unexpected end of", "unterminated")
_NO_DESCRIPTOR_PATHS = "not simulated: /dev/stdin and <(...); use a regular file, or - for stdin"
"""bashkit resolves these paths only for its built-in commands."""


class NativeFiles(MemoryFiles):
    """bashkit's file system, which it limits to 10 MB per file and 100 MB in total."""

    def __init__(self) -> None:
        # These replace read-only files of bashkit.
        names: dict[str, str | Callable[[], str]] = dict.fromkeys(HOSTNAME_FILES, "")
        self._files: FileSystem = Bash(hostname=_HOSTNAME, files=names).fs()
        self._files.mkdir(HOME, recursive=True)

    def is_directory(self, path: str) -> bool:
        return self._exists(path) and self._files.stat(path)["file_type"] == "directory"

    def read(self, path: str) -> bytes:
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
        try:
            self._files.mkdir(dirname(path), recursive=True)
            self._files.write_file(path, content)
        except (RuntimeError, ValueError) as error:
            raise OSError(errno.EIO, str(error), path) from None

    def list_directory(self, path: str) -> list[str]:
        if not self.is_directory(path):
            return []
        return sorted(entry["name"] for entry in self._files.read_dir(path))

    def list_files(self, directory: str = HOME) -> list[str]:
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

    def open_shell(self, commands: Mapping[str, ShellCommand]) -> Shell:
        return NativeShell(self, commands)

    def close(self) -> None:
        del self._files  # It holds the file descriptors of the interpreter that created it.

    def mount_in(self, bash: Bash) -> None:
        """Make these files the root file system of an interpreter."""
        bash.mount("/", self._files)


class NativeShell(Shell):
    """A session of bashkit's interpreter."""

    def __init__(self, files: NativeFiles, commands: Mapping[str, ShellCommand]) -> None:
        """Create a shell on `files`, in which `commands` add to or replace the built-in ones."""
        super().__init__()
        self._files = files
        self._bash = self._create_interpreter(HOME, {"HOME": HOME}, _NO_TIMEOUT_SECONDS)
        for name in _UNINTERRUPTIBLE_FILTERS:
            self.set_command(name, partial(self.run_builtin, name))
        self.set_command("__new_call", self._reserve_relay)
        self.set_command("__relay", self._advance_relay)
        for name, command in commands.items():
            self.set_command(name, command)

    def set_command(self, name: str, command: ShellCommand) -> None:
        # The garbage collector can't see references that bashkit holds. A strong reference to the
        # command would form a cycle that leaks the interpreter and its file descriptors.
        self._commands[name] = command
        self._bash.add_command(name, partial(_call_command, weakref.ref(self), name))

    def set_visible(self, name: str, *, is_visible: bool) -> None:
        if is_visible:
            self.set_command(name, self._commands[name])
        else:
            self._bash.remove_builtin(name)  # type: ignore[attr-defined]  # missing in its stubs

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
            await self._end_script()
        return ShellResult(result.exit_code, result.error)

    async def execute_silently(self, script: str) -> None:
        self._bash.clear_cancel()
        await self._bash.execute(script, capture=0)

    def cancel(self) -> None:
        self._bash.cancel()
        super().cancel()

    def close(self) -> None:
        super().close()
        # bashkit has no `close`: it releases its file descriptors with the last reference.
        del self._bash

    def find_syntax_error(self, script: str) -> str | None:
        try:
            self._bash.analyze(script)
        except BashError as error:
            return str(error)
        return None

    def _is_end_of_input(self, error: str) -> bool:
        return any(text in error for text in _END_OF_INPUT_ERRORS)

    def get_variable(self, name: str) -> str | None:
        state = self._bash.shell_state()
        return state.variables.get(name, state.env.get(name))

    def get_directory(self) -> str:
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
