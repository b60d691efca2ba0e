"""Implement `docker exec`, and the interactive shell in a container.

The Engine API's handler needs a connection and a running clock, and forgets its shell after each
command. This module therefore drives the same simulated shell itself.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial

from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.docker.values import fill_from_environment, validate_env_variable
from simswarm.play.program import (
    TIMED_OUT,
    CommandError,
    ContainerGone,
    ContainerShell,
    Invocation,
    build_not_simulated_error,
)
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.play.programs.local.network_tools import NETWORK_PROGRAMS
from simswarm.play.programs.local.senders import TaskSender
from simswarm.serve.daemons import LocalContainer
from simswarm.serve.endpoints.container_dns import UnknownLookup
from simswarm.serve.endpoints.container_shells import build_container_shell
from simswarm.serve.endpoints.containers import find_running_container
from simswarm.serve.exec_shell import DelegatedCall, ExecShell
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.worlds.sim.machine.containers import KILLED
from simswarm.worlds.sim.machine.shell import Output, Process, UnknownCommand

PROGRAM_LIMIT: Duration = 120 * SECOND
"""The simulated time after which a script stops waiting for a program in a container."""
PROGRAM_START: Duration = 10 * MILLISECOND
"""The time that a network program takes to start, so that a loop of failures reaches that limit."""
ENV = Flag(
    "env", shorthand="e", check=validate_env_variable, help="Set a variable, as NAME[=VALUE]"
)
INTERACTIVE = Flag("interactive", "switch", "i", help="Pass input to the program")
TTY = Flag("tty", "switch", "t", help="Give the program a terminal")
_SHELL = re.compile(r"((/usr)?/bin/)?(ba|a)?sh")
_FILE_COMMAND = re.compile(r"(ls|cat)( [^|<>]*)?")


@dataclass(frozen=True)
class ContainerConsole:
    """A shell in a running container, whose output goes to a prompt."""

    client: DaemonClient
    container: LocalContainer
    shell: ExecShell

    async def run(self, invocation: Invocation, process: Process) -> int:
        """Run a process of the shell until it ends, and return its exit status.

        Raises:
            CommandError: The process isn't simulated, or has exceeded the limit of a script.
        """
        deadline = invocation.compute_deadline(PROGRAM_LIMIT)
        try:
            while self.client.is_running(self.container):
                try:
                    step = next(process)
                except StopIteration as end:
                    return int(end.value)
                if not isinstance(step, Output):
                    await self._sleep(invocation, deadline, step)
                    continue
                write = invocation.write_error if step.is_error else invocation.write
                if self.shell.pending is None:
                    await write(step.data.decode(errors="surrogateescape"))
                else:
                    call = self.shell.pending
                    self.shell.pending = None
                    await self._run_call(replace(invocation, write=write), deadline, call)
        except UnknownCommand as unknown:
            raise build_unknown_program_error(unknown) from None
        return KILLED

    async def _sleep(
        self, invocation: Invocation, deadline: Instant | None, span: Duration
    ) -> bool:
        """Let time pass, and return False as soon as the container has stopped."""
        session = self.client.request.session
        wake_up = session.now + span
        while session.now < wake_up and self.client.is_running(self.container):
            if deadline is not None and session.now >= deadline:
                raise build_timeout_error()
            await invocation.wait(min(SECOND, wake_up - session.now))
        return self.client.is_running(self.container)

    async def _run_call(
        self, invocation: Invocation, deadline: Instant | None, call: DelegatedCall
    ) -> None:
        """Run a program that uses the network, and set the call's exit status."""
        sleep = partial(self._sleep, invocation, deadline)
        if not await sleep(PROGRAM_START):
            return
        request = self.client.request
        invocation = replace(invocation, node=request.name, arguments=call.arguments)
        sender = TaskSender(invocation, request, self.container.state, self.shell, sleep)
        try:
            call.status = await NETWORK_PROGRAMS[call.program](invocation, sender)
        except CommandError as error:
            if error.status == TIMED_OUT:  # The script's limit ends the whole shell.
                raise
            await invocation.print_error(error.message)
            call.status = error.status

    async def run_line(self, invocation: Invocation, line: str) -> int:
        """Run a line of an interactive shell, and return its exit status.

        Raises:
            ContainerGone: The container has stopped, or a rewind has replaced it.
        """
        is_current = invocation.playground.engines is self.client.request.engines
        if not (is_current and self.client.is_running(self.container)):
            name = self.container.state.config.name
            raise ContainerGone(f"the container {name} is no longer running", KILLED)
        return await self.run(invocation, self.shell.run_line(line))

    async def run_shell(
        self, invocation: Invocation, on_exit: Callable[[], Awaitable[None]] | None = None
    ) -> int | None:
        """Run the script on stdin, and return its status; without input, enter the container."""
        script = (await invocation.read_input()).decode(errors="replace")
        if script:
            return await self.run(invocation, self.shell.run_line(script))
        invocation.redirect_prompt(ContainerShell("/ # ", self.run_line, on_exit))
        return None


def is_shell(words: Sequence[str]) -> bool:
    """Return True if a command starts a shell that reads its commands from stdin."""
    has_only_session_flags = all(word in ("-i", "-l", "--login") for word in words[1:])
    return bool(words) and _SHELL.fullmatch(words[0]) is not None and has_only_session_flags


def read_variables(invocation: Invocation, parsed: ParsedArguments) -> tuple[str, ...]:
    """Return the values of `--env`. A name without a value takes that of the exported variable."""
    entries = fill_from_environment(parsed.all("env"), invocation.environment.get)
    return tuple(entry for entry in entries if "=" in entry)


def build_unknown_program_error(unknown: UnknownCommand) -> CommandError:
    """Return the error for a program or shell syntax that containers don't simulate."""
    command = str(unknown)
    if isinstance(unknown, UnknownLookup):
        return build_not_simulated_error(command)
    if _FILE_COMMAND.fullmatch(command):
        return build_not_simulated_error(
            f"'{command}' in a container. The only files are secrets, configs, /etc/hostname, "
            "/etc/hosts and /etc/resolv.conf; images and volumes have no content"
        )
    return build_not_simulated_error(
        f"'{command}' in a container. Containers run only simple commands, "
        "such as cat, echo, env, hostname, ls, nslookup and sleep; "
        "curl, wget and ping work in docker exec of a service's task"
    )


def build_timeout_error() -> CommandError:
    """Return the error for a program that is still running after `PROGRAM_LIMIT`."""
    seconds = PROGRAM_LIMIT // SECOND
    return CommandError(
        f"simswarm: stopped the program after {seconds} simulated seconds; "
        "use --detach for a program that keeps running",
        TIMED_OUT,
    )


async def _execute(invocation: Invocation, parsed: ParsedArguments) -> int:
    client = DaemonClient(invocation)
    (name, *words) = parsed.args
    container = find_running_container(client.request, name)
    if parsed.is_set("detach"):
        return 0  # A program can't change its container, and its output would be discarded.
    shell = build_container_shell(client.request, container)
    shell.variables.update(
        entry.partition("=")[::2] for entry in read_variables(invocation, parsed)
    )
    shell.has_terminal = parsed.is_set("tty")
    shell.stdin = b""
    shell.user = parsed.last("user") or shell.user
    shell.directory = parsed.last("workdir") or shell.directory
    shell.delegated_programs = NETWORK_PROGRAMS if container.state.config.task else ()
    console = ContainerConsole(client, container, shell)
    if is_shell(words):
        return (await console.run_shell(invocation) or 0) if parsed.is_set("interactive") else 0
    if parsed.is_set("interactive"):
        shell.stdin = await invocation.read_input()
    return await console.run(invocation, shell.run(words))


EXEC = define_command(
    _execute,
    "Run a simple command, or a shell, in a running container",
    FlagSet(
        Flag("detach", "switch", "d", help="Don't wait for the program"),
        Flag("detach-keys", supported=False),
        ENV,
        Flag("env-file", supported=False),
        INTERACTIVE,
        Flag("privileged", "switch", help="Ignored: permissions aren't simulated"),
        TTY,
        Flag("user", shorthand="u", help="The user that runs the program"),
        Flag("workdir", shorthand="w", help="The program's working directory"),
        interspersed=False,
    ),
    "CONTAINER COMMAND [ARG...]",
    (2, None),
)
