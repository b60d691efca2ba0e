"""Implement `simswarm.play.shell` with bashkit's browser build, which is older than the native one.

Its custom commands can only return their output, or fail with the status 1. Each command is
therefore also a shell function, which fetches the errors and the status with a second call.
"""

import asyncio
import base64
import os
import re
import shlex
import tempfile
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from pathlib import Path
from posixpath import join, normpath
from typing import Any

import js
import libraries
import msgspec
from pyodide.ffi import JsException, create_proxy, to_js

from simswarm.play.program import FAILURE, INTERRUPTED, CommandError
from simswarm.play.programs.ssh import LOGOUT_VARIABLE, NODE_VARIABLE
from simswarm.play.shell import (
    HOME,
    MAX_COMMANDS,
    MAX_LOOP_ITERATIONS,
    UNFINISHED,
    MemoryFiles,
    Shell,
    ShellCall,
    ShellCommand,
    ShellResult,
)

_NO_TIMEOUT_MS = 2**31 - 1
_LIMIT = "not available in the browser: {}; `simswarm play` supports it"
_READER = "__reader"
"""The command that a prompt adds later. This build accepts commands only when it is created."""
_REMEMBERED_VARIABLES = ("PWD", NODE_VARIABLE, LOGOUT_VARIABLE)
"""The variables that a prompt reads between scripts. Only a script can read them here."""
_COMMAND_FUNCTION = f"""() {{{{
    local __call=$(__new_call) __status={UNFINISHED}
    while [ $__status = {UNFINISHED} ]; do
        __advance $__call {{name}} "$@"; eval "$(__outcome $__call)"
    done
    return $__status
}}}}
"""
_MISSING_BUILTINS = """
BASH_SUBSHELL=0
builtin() { command "$@"; }
sudo() { local __name=$1; shift; "$__name" "$@"; }
__return() { return $1; }
"""
_NOT_WRAPPED = ("ssh", "watch", "__plan_watch")
"""These are functions already, and as a function, a planner's output would be displayed."""
_CAPTURES_OUTPUT = re.compile(r"[|>`]|[$<]\(|\b(ssh|source|bash|sh)\b")
_REDIRECTS_ERRORS = re.compile(r"2>|&>|\|&")
_SIMPLE_BUILTINS = ("echo", "printf", "true", ":", "[", "break", "sudo")
_HELD_OUTPUT = (
    "in the browser, this line prints only when it ends; to follow a command, run it alone\n"
)
_HELD_OUTPUT_SECONDS = 3
_END_OF_INPUT = re.compile(r"unterminated|expected ('|command after)")
_OPEN_BLOCK = re.compile(r"\b(do|then|else)\s*\Z")


class BrowserFiles(MemoryFiles):
    """A directory of Pyodide's in-memory file system."""

    def __init__(
        self, simswarm: Callable[[Path, ShellCall], Awaitable[int]], on_end: Callable[[], None]
    ) -> None:
        """Create the directory.

        Args:
            simswarm: Runs the command `simswarm`. It receives the directory's path, and the call.
            on_end: Is called whenever a command line of a shell has ended.
        """
        self._on_end = on_end
        self._root = tempfile.mkdtemp()
        self._simswarm = partial(simswarm, Path(self._root))
        for directory in (HOME, "/dev", "/etc", "/proc/sys/kernel", "/tmp", "/usr/bin"):
            self._locate(directory).mkdir(parents=True)

    def _locate(self, path: str) -> Path:
        return Path(self._root + normpath(join("/", path)))

    def is_directory(self, path: str) -> bool:
        return os.path.isdir(self._locate(path))

    def read(self, path: str) -> bytes:
        try:
            return self._locate(path).read_bytes()
        except OSError as error:
            raise OSError(error.errno, error.strerror, path) from None

    def write(self, path: str, content: bytes) -> None:
        try:
            self._locate(path).parent.mkdir(parents=True, exist_ok=True)
            self._locate(path).write_bytes(content)
        except OSError as error:
            raise OSError(error.errno, error.strerror, path) from None

    def list_directory(self, path: str) -> list[str]:
        return sorted(os.listdir(self._locate(path))) if self.is_directory(path) else []

    def list_files(self, directory: str = HOME) -> list[str]:
        paths = sorted(self._locate(directory).rglob("*"))
        return [str(path).removeprefix(self._root) for path in paths if path.is_file()]

    def open_shell(self, commands: Mapping[str, ShellCommand]) -> Shell:
        own = {"openssl": _openssl, "simswarm": self._simswarm, "ssh": _ssh, "touch": self._touch}
        return BrowserShell(self._root, {**commands, **own}, self._on_end)

    async def _touch(self, call: ShellCall) -> int:
        """Replace this build's `touch`, which can't set the time of a host's file."""
        if not call.arguments or any(word.startswith("-") for word in call.arguments):
            return await _fail(call, _LIMIT.format("touch with options, or without a file"))
        status = 0
        for name in call.arguments:
            try:
                self._locate(join(call.directory, name)).touch()
            except OSError as error:
                status = await _fail(call, f"touch: cannot touch '{name}': {error.strerror}")
        return status


async def _openssl(call: ShellCall) -> int:
    """Print random bytes, which courses use as passwords."""
    match call.arguments:
        case ["rand", "-base64" | "-hex" as form, size] if re.fullmatch(r"[0-9]{1,5}", size):
            data = os.urandom(int(size))
            text = data.hex().encode() if form == "-hex" else base64.b64encode(data)
            await call.write(text + b"\n")
            return 0
    return await _fail(call, "openssl: the browser has only `openssl rand -base64|-hex BYTES`")


async def _ssh(call: ShellCall) -> int:
    """Refuse the `ssh` of a child shell, which doesn't inherit the prompt's function."""
    return await _fail(call, "ssh: in the browser, run a script that uses ssh with `source FILE`")


async def _fail(call: ShellCall, message: str) -> int:
    await call.write_error(f"{message}\n".encode())
    return FAILURE


class _Request(msgspec.Struct):
    """A call of a custom command, as bashkit describes it."""

    argv: list[str]
    stdin: str
    env: dict[str, str]
    cwd: str


class _Streams:
    """The input of a call, and the output that it has written."""

    def __init__(self, request: _Request) -> None:
        self.output = bytearray()
        self.errors = bytearray()
        self._input = request.stdin
        self.call = ShellCall(
            request.argv, request.env, request.cwd, self._read, self._write, self._write_error
        )

    async def _read(self) -> bytes:
        if "\N{REPLACEMENT CHARACTER}" in self._input:
            raise CommandError(_LIMIT.format("binary data on stdin"))
        return self._input.encode()

    async def _write(self, data: bytes) -> None:
        self.output += data

    async def _write_error(self, data: bytes) -> None:
        self.errors += data


class BrowserShell(Shell):
    """A session of bashkit's browser build."""

    def __init__(
        self, root: str, commands: Mapping[str, ShellCommand], on_end: Callable[[], None]
    ) -> None:
        super().__init__()
        self._root = root
        self._on_end = on_end
        self._commands |= {"__new_call": self._reserve_relay, **commands}
        self._names = [*commands, _READER]
        self._outcomes: dict[str, str] = {}
        """For each relay, the shell code that prints its latest errors and sets its status."""
        self._variables: dict[str, str] = {"PWD": HOME}
        self._has_functions = False
        self._display: Callable[[str], None] = lambda text: None
        self._unseen_errors: list[str] = []
        """The errors of the script's commands that haven't been displayed."""
        names = to_js([*self._names, "__new_call", "__advance", "__outcome"])
        options = _build_options(HOME, {"HOME": HOME})
        self._bash = libraries.createBash(root, options, names, create_proxy(self._call_builtin))

    def set_command(self, name: str, command: ShellCommand) -> None:
        assert name in self._names, "the interpreter knows a command from its creation"
        self._commands[name] = command

    def set_visible(self, name: str, *, is_visible: bool) -> None:
        """Do nothing: here, a command's function always comes before a file in `$PATH`."""

    def _write(self, text: str) -> None:
        self._unseen_errors = [error for error in self._unseen_errors if error.strip() not in text]
        self._display(text)

    async def _call_builtin(self, name: str, json: str) -> Any:
        """Run a custom command, and return its output and the message with which it fails."""
        request = msgspec.json.decode(json, type=_Request)
        if name == "__outcome":
            return to_js([self._outcomes.pop(request.argv[0], f"__status={FAILURE}"), ""])
        streams = _Streams(request)
        run = self._advance_relay if name == "__advance" else partial(self.run_command, name)
        try:
            status = await run(streams.call)
        except asyncio.CancelledError:
            status = INTERRUPTED
        output = streams.output.decode(errors="replace")
        errors = streams.errors.decode(errors="replace")
        if output.encode() != streams.output:
            errors += f"{_LIMIT.format('binary output')}\n"
        if errors:
            self._unseen_errors.append(errors)
        if name == "__advance":
            printing = f"printf %s {shlex.quote(errors)} >&2; " if errors else ""
            self._outcomes[request.argv[0]] = f"{printing}__status={status}"
            return to_js([output, ""])
        # A child shell has no functions, so it calls the command itself.
        if status == 0:
            self._write(errors)
            return to_js([output, ""])
        note = "" if status == FAILURE else f"(status {status}; the browser's shell reports 1)"
        return to_js(["", f"{output}{errors}{note}".strip() or "failed"])

    async def run_builtin(self, name: str, call: ShellCall) -> int:
        arguments = call.arguments
        if name == "date":  # This build parses neither fractions of a second nor a time zone.
            if any("%N" in word for word in arguments):
                raise CommandError(_LIMIT.format("date +%N"))
            arguments = [re.sub(r"\.\d+ UTC", "", word) for word in arguments]
        bash = libraries.createBash(self._root, _build_options(call.directory, call.environment))
        result = await bash.execute(shlex.join([name, *arguments]))
        await call.write(result.stdout.encode())
        await call.write_error(result.stderr.encode())
        return result.exitCode

    async def execute(
        self, script: str, write: Callable[[str], None], *, previous_status: int, is_live: bool
    ) -> ShellResult:
        prefix = f"__return {previous_status} && :; " if previous_status else ""
        self._is_cancelled = False
        self._display = write
        self._unseen_errors = []
        self._bash.clearCancel()
        try:
            if self._can_stream(script):
                status = await self._stream(prefix + script)
            else:
                may_be_endless = is_live or re.search(r"\b(watch|while)\b", script) is not None
                status = await self._run_to_end(prefix + script, may_be_endless=may_be_endless)
            if _REDIRECTS_ERRORS.search(script) is None:
                write("".join(self._unseen_errors))  # This build drops the errors within `$(…)`.
            return ShellResult(status, None)
        except JsException as error:
            return ShellResult(FAILURE, error.message)
        finally:
            self._on_end()
            await self._end_script()
            await self._remember_variables()

    def _can_stream(self, script: str) -> bool:
        """Return True if nothing captures output, which this build would stream all the same."""
        analysis = self._bash.analyze(script)
        return (
            _CAPTURES_OUTPUT.search(script) is None
            and not analysis.hasDynamicCommands
            and set(analysis.commandNames) <= {*self._names, *_SIMPLE_BUILTINS}
        )

    async def _stream(self, script: str) -> int:
        on_output = create_proxy(lambda output, errors: self._write(output + errors))
        try:
            return (await self._bash.executeWithOutput(script, on_output)).exitCode
        finally:
            on_output.destroy()

    async def _run_to_end(self, script: str, *, may_be_endless: bool) -> int:
        running = asyncio.ensure_future(self._bash.execute(f"{{ :; {script}\n}} 2>&1"))
        await asyncio.wait([running], timeout=_HELD_OUTPUT_SECONDS)
        if may_be_endless and not running.done():
            self._write(_HELD_OUTPUT)
        result = await running
        self._write(result.stdout + result.stderr)
        return result.exitCode

    async def _remember_variables(self) -> None:
        self._bash.clearCancel()
        words = " ".join(f'"${{{name}-}}"' for name in _REMEMBERED_VARIABLES)
        result = await self._bash.execute(f"printf '%s\\n' {words}")
        self._variables |= zip(_REMEMBERED_VARIABLES, result.stdout.split("\n"), strict=False)

    async def execute_silently(self, script: str) -> None:
        self._bash.clearCancel()
        await self._bash.execute(script)
        if not self._has_functions:  # These replace the functions of the prompt's first script.
            names = (name for name in self._names if name not in _NOT_WRAPPED)
            functions = "".join(name + _COMMAND_FUNCTION.format(name=name) for name in names)
            await self._bash.execute(functions + _MISSING_BUILTINS)
            self._has_functions = True

    def cancel(self) -> None:
        self._bash.cancel()
        super().cancel()

    def find_syntax_error(self, script: str) -> str | None:
        try:
            self._bash.analyze(script)
        except JsException as error:
            return error.message
        return None

    def is_complete(self, script: str) -> bool:
        # This build reports a block that has only begun as an empty one.
        is_open = _OPEN_BLOCK.search(script) and self.find_syntax_error(script) is not None
        backslashes = len(script) - len(script.rstrip("\\"))
        return not is_open and backslashes % 2 == 0 and super().is_complete(script)

    def _is_end_of_input(self, error: str) -> bool:
        return _END_OF_INPUT.search(error) is not None

    def get_variable(self, name: str) -> str | None:
        return self._variables[name]

    def get_directory(self) -> str:
        return self._variables["PWD"]


def _build_options(directory: str, environment: Mapping[str, str]) -> Any:
    options = {
        "username": "root",
        "hostname": environment.get("HOSTNAME", "localhost"),
        "cwd": directory,
        "env": dict(environment),
        "profile": "interactive",
        "timeoutMs": _NO_TIMEOUT_MS,
        "maxCommands": MAX_COMMANDS,
        "maxLoopIterations": MAX_LOOP_ITERATIONS,
    }
    return to_js(options, dict_converter=js.Object.fromEntries)
