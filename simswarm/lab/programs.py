"""Runs a program written in any language as a cluster member, in a subprocess.

Starting a process at every boot would take longer than the run itself, so a boot is a message.

Invariants:
    I1. Members never share a process, and a member that restarts gets another process than it had.
        So a variable that outlives a boot doesn't make up for a missing `Save`.

The protocol is defined in `jsonlines.py`, and time and memory limits are enforced in `child.py`.
"""

from __future__ import annotations

import os
import re
import shutil
import weakref
from collections.abc import Mapping, Sequence
from typing import Self

import msgspec

from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab import jsonlines
from simswarm.lab.arguments import LabError, require_type
from simswarm.lab.child import LIMITS, ChildProcess
from simswarm.lab.vocabulary import Effect, Input, Setup, View

MAX_OUTPUT = 128 << 20
"""The approximate memory limit for a member's replies between two boots, in bytes."""
_ITEM_BYTES = 300
_ENTRY_BYTES = 8
_SPARE = ""
"""The key of the idle process that the next boot will reuse."""


def program(command: str | os.PathLike[str], *arguments: str | os.PathLike[str]) -> Program:
    """Create a node factory that runs each member as a subprocess speaking JSON lines.

    The program is not sandboxed. Use `simswarm lab grade` for untrusted programs.

    Args:
        command: The executable, as a path or a name on `PATH`.
        *arguments: Its command-line arguments.

    Returns:
        An object that `hunt` and `run_plan` accept in place of a node class. Use it as a context
        manager to terminate its processes.

    Raises:
        InvalidSpec: The executable doesn't exist, or the operating system isn't POSIX.
    """
    for word in (command, *arguments):
        require_type("each word of a command", word, str | os.PathLike, "a string or a path")
    words = [os.fspath(word) for word in (command, *arguments)]
    if os.name != "posix":
        raise LabError("external programs require Linux or macOS; on Windows, use WSL")
    if shutil.which(words[0]) is None:
        hint = "pass each argument separately, as in lab.program('node', 'raft.js')"
        raise LabError(f"{words[0]!r} is not an executable file; {hint}")
    env = os.environ | {"PYTHONHASHSEED": "0"}  # or each process of Python orders sets differently
    return Program(words, f"lab.program({', '.join(map(repr, words))})", env)


class Program:
    """A node factory that runs each node in a subprocess from a pool.

    The subprocesses are terminated by `close`, or when the factory is garbage collected.
    """

    def __init__(
        self, command: Sequence[str], name: str, env: Mapping[str, str] | None = None
    ) -> None:
        self._command = command
        self._name = name
        self._env = env
        self._processes: dict[str, ChildProcess] = {}
        weakref.finalize(self, _close_processes, self._processes)

    @property
    def lab_files(self) -> Sequence[str]:
        """The executable and its arguments, any of which may be the path of an input file."""
        return self._command

    def __call__(self, setup: Setup) -> ProgramNode:
        processes = self._processes
        process = processes.pop(_SPARE, None)
        if process is None or process.is_closed:
            process = ChildProcess(self._command, self._env, processes.values())
        if setup.name in processes:
            processes[_SPARE] = processes[setup.name]
        processes[setup.name] = process
        return ProgramNode(process, setup)

    def __repr__(self) -> str:
        return self._name

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Terminate all subprocesses. A later test run starts new subprocesses."""
        _close_processes(self._processes)


def _close_processes(processes: dict[str, ChildProcess]) -> None:
    while processes:
        processes.popitem()[1].close()


class ProgramNode:
    """A proxy that forwards a node's inputs to a subprocess. It is replaced on every restart."""

    def __init__(self, process: ChildProcess, setup: Setup) -> None:
        self._process = process
        self._view: View | None = None
        self._output_bytes = 0
        if self._exchange_line(jsonlines.encode_boot(setup)):
            raise InvariantViolated(
                "valid replies",
                "the reply to the boot message must be []; return effects after the Start input",
            )

    def step(self, given: Input, now: int) -> list[Effect]:
        return self._exchange_line(jsonlines.encode_input(given, now))

    def view(self) -> View | None:
        return self._view

    def _exchange_line(self, line: bytes) -> list[Effect]:
        try:
            effects, error = self._parse_reply(self._process.exchange(line))
        except BaseException:
            self._process.close()  # its next line might belong to this input
            raise
        if error is not None:
            raise error
        return effects

    def _parse_reply(self, reply: bytes) -> tuple[list[Effect], InvariantViolated | None]:
        """Apply a reply's view updates, and return its effects and its error, if any."""
        effects = []
        self._output_bytes += len(reply)
        try:
            for item in jsonlines.decode_reply(reply):
                self._output_bytes += _ITEM_BYTES
                if self._output_bytes > MAX_OUTPUT:
                    message = (
                        f"the program's total output since boot exceeds {MAX_OUTPUT >> 20} MiB"
                    )
                    raise InvariantViolated(LIMITS, message)
                if item.error is not None:
                    message = item.error[:1000]
                    # Most languages start the description of an exception with its type.
                    cause = item.cause[:1000] or re.split(r":| \(", message)[0]
                    return [], InvariantViolated("no exception", message, cause=cause)
                if item.view is not None:
                    self._apply_view_update(item.view)
                else:
                    effects.append(jsonlines.item_to_effect(item))
        except (ValueError, RecursionError, msgspec.DecodeError) as error:
            found = reply.partition(b"\n")[0][:200].decode(errors="replace")
            message = f"{error!s:.200}, in the reply {found!r}; other output belongs on stderr"
            raise InvariantViolated("valid replies", message) from None
        return effects, None

    def _apply_view_update(self, update: jsonlines.ViewUpdate) -> None:
        log = list(self._view.log[: update.keep]) if self._view else []
        if len(log) < update.keep:
            raise ValueError(
                f"'keep' is {update.keep}, but the previous view had only {len(log)} entries"
            )
        log += [(term, msgspec.json.encode(entry, order="sorted")) for term, entry in update.log]
        self._output_bytes += _ENTRY_BYTES * len(log)
        self._view = View(update.term, update.leads, log, update.committed, update.first)
