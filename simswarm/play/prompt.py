"""Run one user's command lines on the playground's nodes, and enforce the limits of a command."""

from __future__ import annotations

import asyncio
import re
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from simswarm.docker.api.errors import ApiError
from simswarm.files.problems import ScenarioErrors
from simswarm.play.playground import Playground, ProgramCall
from simswarm.play.program import (
    FAILURE,
    INTERRUPTED,
    USAGE,
    CommandError,
    ContainerGone,
    FrontEnd,
    Invocation,
    LineReader,
    Program,
    Question,
)
from simswarm.play.programs import ssh
from simswarm.play.programs.registry import PROGRAMS, SHELL_DEFINITIONS
from simswarm.play.programs.system import MAX_SLEEP
from simswarm.play.shell import HOME, MAX_OUTPUT_BYTES, ShellCall, Sink
from simswarm.serve.app import BUG_PREFIX
from simswarm.serve.session import MANUAL
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import SECOND, Duration, Instant, format_duration

MAX_COMMAND_LENGTH = 200_000
MAX_SCRIPT_PROGRAM_CALLS = 2500
"""The most programs that one command of a script may start. At a keyboard, Ctrl-C stops a loop."""
HISTORY_OUTPUT_LENGTH = 20_000
HISTORY_PROGRAM_CALLS = 200
PAUSED_ALLOWANCE: Duration = 120 * SECOND
"""The time by which a waiting command may advance the clock if it is typed during a pause.

Without a limit, a service that never converges would make a paused clock race ahead.
"""
_FILTERED_FOLLOWER = re.compile(r"\bdocker\b.*\b(events|logs|ping)\b.*[|>]")
"""A piped or redirected command that may run until Ctrl-C, so its output can't wait for its end."""


class _Execution:
    """The output and resource use of the command line that is running."""

    def __init__(self, front_end: FrontEnd, playground: Playground) -> None:
        self._front_end = front_end
        self.started = playground.session.now
        self.drives_clock_until: Instant | None = None
        self.adapt_to_speed(playground)
        self.output_tail = ""
        self.output_bytes = 0
        self.program_calls = 0
        self.last_calls: deque[ProgramCall] = deque(maxlen=HISTORY_PROGRAM_CALLS)
        self.abort: CommandError | None = None
        """The reason why the command line was stopped early."""

    def adapt_to_speed(self, playground: Playground) -> None:
        """Let the command line advance the clock only if it is paused, or a lesson may pause it."""
        if self._front_end.is_interactive:
            may_drive = playground.session.speed == MANUAL or playground.clock_owner is not None
            allowance = PAUSED_ALLOWANCE if may_drive else 0
            self.drives_clock_until = playground.session.now + allowance

    def write(self, text: str) -> None:
        if text:
            self.output_tail = (self.output_tail + text)[-HISTORY_OUTPUT_LENGTH:]
            self.output_bytes += len(text.encode(errors="replace"))
            self._front_end.write(text)

    def write_message(self, message: str) -> None:
        """Print a message of the prompt itself, on a line of its own."""
        is_line_open = bool(self.output_tail) and not self.output_tail.endswith("\n")
        if message:
            self.write(f"\n{message}\n" if is_line_open else f"{message}\n")


class Prompt:
    """A shell session that starts on one node, with its own variables and working directory."""

    def __init__(
        self, playground: Playground, front_end: FrontEnd, node: str | None = None
    ) -> None:
        """Create a prompt on `node`, by default the first one. Call `close` to discard it."""
        self._playground = playground
        self._front_end = front_end
        self._home_node = node or playground.nodes[0]
        self.node = self._home_node
        """The current node, which `ssh` and `exit` change."""
        self.directory = HOME
        self.has_logged_out = False
        """True if the last command was an `exit` with no `ssh` or container to return from."""
        commands = {name: partial(self._run_program, name, PROGRAMS[name]) for name in PROGRAMS}
        self._shell = playground.files.open_shell(commands)
        self._shell.set_visible("docker", is_visible=False)
        self._is_shell_prepared = False
        self._is_closed = False
        self._reader: LineReader | None = None
        self._status = 0
        self._execution: _Execution | None = None
        self._program_tasks: set[asyncio.Task[Any] | None] = set()
        playground.before_replacement.append(self._on_session_replaced)
        playground.before_exit.append(self.close)

    def close(self) -> None:
        """Stop the running command, detach from the playground, and close the shell."""
        if self._is_closed:
            return
        self._is_closed = True
        self.interrupt()
        self._playground.before_replacement.remove(self._on_session_replaced)
        self._playground.before_exit.remove(self.close)
        if self._execution is None:  # Otherwise, `execute` needs the shell until the command ends.
            self._shell.close()

    @property
    def label(self) -> str:
        """The prompt string, such as `node1$ `."""
        return f"{self.node}$ " if self._reader is None else self._reader.label

    @property
    def is_asking(self) -> bool:
        """True if the next line is the response to a program's question, not a command."""
        return isinstance(self._reader, Question)

    def is_complete(self, text: str) -> bool:
        """Return False if a quote, loop, pipe, backslash or here-document needs another line."""
        if self.is_asking:
            return True
        return len(text) > MAX_COMMAND_LENGTH or self._shell.is_complete(_make_encodable(text))

    def interrupt(self) -> None:
        """Stop the running command, or withdraw its question, as Ctrl-C does."""
        if self.is_asking:
            self._reader = None
        self._abort(CommandError("", INTERRUPTED))

    def _on_session_replaced(self) -> None:
        self._reader = None
        if asyncio.current_task() not in self._program_tasks:  # `sim rewind` itself continues.
            self._abort(CommandError("interrupted: the session was rewound", INTERRUPTED))

    def _abort(self, reason: CommandError) -> None:
        if self._execution is not None and self._execution.abort is None:
            self._execution.abort = reason
            self._shell.cancel()

    async def execute(self, text: str) -> int:
        """Run one command, pass its output to the front end, and return its exit status."""
        assert self._execution is None, "a prompt runs one command at a time"
        text = _make_encodable(text)
        node = self.node
        recorded = self._reader.command if isinstance(self._reader, Question) else text
        execution = self._execution = _Execution(self._front_end, self._playground)
        try:
            self._status = await self._run_command(text, execution)
        except CommandError as error:
            execution.write_message(error.message)
            self._status = error.status
        finally:
            self._execution = None
            if self._is_closed:
                self._shell.close()
        self._playground.record_command(
            node,
            recorded,
            self._status,
            execution.output_tail,
            execution.started,
            calls=tuple(execution.last_calls),
        )
        return self._status

    async def _run_command(self, text: str, execution: _Execution) -> int:
        if len(text) > MAX_COMMAND_LENGTH:
            raise CommandError(
                f"bash: a command may have at most {MAX_COMMAND_LENGTH:,} characters"
            )
        await self._prepare_shell()
        if (reader := self._reader) is not None:
            if isinstance(reader, Question):
                self._reader = None
            elif text.split()[:1] == ["exit"]:
                self._reader = None
                if reader.on_exit is not None:
                    await reader.on_exit()
                return 0
            self._shell.set_command("__reader", partial(self._call_reader, reader, text))
            text = "__reader"
        if (error := self._shell.find_syntax_error(text)) is not None:
            raise CommandError(f"bash: {error}", USAGE)
        is_live = self._front_end.is_interactive and bool(_FILTERED_FOLLOWER.search(text))
        # bashkit holds back the output of a redirected script, such as `/usr/bin/docker`.
        self._shell.set_visible("docker", is_visible=is_live)
        if execution.abort is not None:
            raise execution.abort
        result = await self._shell.execute(
            text, partial(self._write, execution), previous_status=self._status, is_live=is_live
        )
        node = self._shell.get_variable(ssh.NODE_VARIABLE) or ""  # The user may overwrite it.
        self.node = node if node in self._playground.nodes else self._home_node
        self.has_logged_out = ssh.has_logged_out(self._shell)
        self.directory = self._shell.get_directory()
        if execution.abort is not None:
            raise execution.abort
        if result.error is not None:
            raise CommandError(f"bash: the command was stopped: {result.error}")
        return result.status

    async def _prepare_shell(self) -> None:
        """Define the shell functions, and tell the shell which node it is on."""
        if self.node not in self._playground.nodes:  # A rewind or a lesson has removed the node.
            self.node = self._home_node = self._playground.nodes[0]
        definitions = "" if self._is_shell_prepared else SHELL_DEFINITIONS
        await self._shell.execute_silently(f"{definitions}\n{ssh.format_login_script(self.node)}")
        self._is_shell_prepared = True

    def _write(self, execution: _Execution, text: str) -> None:
        if execution.abort is None:
            execution.write(text)
            if execution.output_bytes > MAX_OUTPUT_BYTES:
                self._abort(_build_limit_error(f"printed over {MAX_OUTPUT_BYTES:,} bytes"))

    async def _call_reader(self, reader: LineReader, line: str, call: ShellCall) -> int:
        async def run_line(invocation: Invocation) -> int:
            try:
                return await reader.run_line(invocation, line)
            except ContainerGone:
                self._reader = None
                raise

        return await self._run_program("sh", run_line, call)

    async def _run_program(self, name: str, program: Program, call: ShellCall) -> int:
        """Run a program, and turn its exceptions into a message and an exit status."""
        self._check_script_limits()
        execution = self._execution
        speed = self._playground.session.speed
        if execution is None or execution.abort is not None:
            return INTERRUPTED
        targets: list[str] = []
        invocation = self._build_invocation(call, execution, targets.append)
        self._program_tasks.add(asyncio.current_task())
        started = self._playground.session.now
        try:
            return await program(invocation)
        except BrokenPipeError:  # The reader, such as `head`, has all that it needs.
            return 0
        except Exception as error:
            failure = _convert_to_command_error(name, error)
            await invocation.print_error(failure.message)
            return failure.status
        finally:
            self._program_tasks.discard(asyncio.current_task())
            if self._playground.session.now != started:  # Another prompt may have run meanwhile.
                ssh.write_hostname_files(self._playground.files, invocation.node)
            node = targets[-1] if targets else invocation.node
            execution.last_calls.append(ProgramCall(node, name, call.arguments))
            if name == "sim" and self._playground.session.speed != speed:
                execution.adapt_to_speed(self._playground)  # as in `sim speed 0; sleep 5`

    def _check_script_limits(self) -> None:
        """Stop a script's command that appears to be an endless loop."""
        execution = self._execution
        if execution is None or self._front_end.is_interactive:
            return
        execution.program_calls += 1
        if execution.program_calls > MAX_SCRIPT_PROGRAM_CALLS:
            self._abort(_build_limit_error(f"started over {MAX_SCRIPT_PROGRAM_CALLS:,} programs"))
        elif self._playground.session.now - execution.started > MAX_SLEEP:
            self._abort(_build_limit_error(f"took over {format_duration(MAX_SLEEP)}"))

    def _build_invocation(
        self, call: ShellCall, execution: _Execution, report_target: Callable[[str], None]
    ) -> Invocation:
        def encode_to(sink: Sink) -> Callable[[str], Awaitable[None]]:
            return lambda text: sink(_encode_output(text))

        async def run_builtin(name: str, arguments: Sequence[str]) -> int:
            variables = {**call.environment, "HOSTNAME": node}
            inner = replace(
                call, arguments=arguments, environment=variables, read_input=_read_nothing
            )
            return await self._shell.run_builtin(name, inner)

        def redirect_prompt(reader: LineReader) -> None:
            self._reader = reader

        environment = dict(call.environment)
        node = environment.pop(ssh.NODE_VARIABLE, "")
        node = node if node in self._playground.nodes else self.node
        return Invocation(
            playground=self._playground,
            front_end=self._front_end,
            node=node,
            arguments=call.arguments,
            environment=environment,
            directory=call.directory,
            read_input=call.read_input,
            write=encode_to(call.write),
            write_error=encode_to(call.write_error),
            run_builtin=run_builtin,
            redirect_prompt=redirect_prompt,
            report_target=report_target,
            drives_clock_until=execution.drives_clock_until,
        )


def is_blank(line: str) -> bool:
    """Return True if a line is empty or only a comment."""
    text = line.strip()
    return not text or text.startswith("#")


async def _read_nothing() -> bytes:
    return b""


def _encode_output(text: str) -> bytes:
    """Encode a program's output, and restore the bytes that `surrogateescape` has decoded."""
    try:
        return text.encode(errors="surrogateescape")
    except UnicodeEncodeError:  # Other lone surrogates don't represent bytes.
        return text.encode(errors="replace")


def _make_encodable(text: str) -> str:
    """Replace lone surrogates, which the shell can't accept."""
    return text.encode(errors="replace").decode()


def _build_limit_error(excess: str) -> CommandError:
    return CommandError(f"bash: the command was stopped at a limit: it {excess}. Is it endless?")


def _convert_to_command_error(program: str, error: Exception) -> CommandError:
    """Return the message and status for an exception, and log the exception if it is a bug."""
    match error:
        case CommandError():
            return error
        case ScenarioErrors(problems=problems):
            texts = (text for problem in problems for text in (problem.message, problem.hint))
            return CommandError(f"{program}: {'; '.join(filter(None, texts))}")
        case SimswarmError() | ApiError():
            return CommandError(f"{program}: {error.message}")
    asyncio.get_running_loop().call_exception_handler(
        {"message": f"{BUG_PREFIX}: {program}", "exception": error}
    )
    return CommandError(f"{BUG_PREFIX}: {error!r}", FAILURE)
