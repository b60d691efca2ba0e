"""Lets a program in any language be a member in the lab.

Starting a process at every boot would take longer than the run itself, so a boot is a message.

Invariants:
    I1. Members never share a process, and a member that restarts gets another process than it had.
        So a variable that outlives a boot doesn't make up for a missing `Save`.

Not here: the protocol (`jsonlines.py`), limits of time and memory (`child.py`).
"""

from __future__ import annotations

import os
import shutil
import weakref
from collections.abc import Mapping, Sequence
from typing import Self

import msgspec

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.lab import jsonlines
from simswarm.lab.child import LIMITS, ChildProcess
from simswarm.lab.vocabulary import Effect, Input, Setup, View
from simswarm.swarm.base.errors import InvalidSpec

MAX_OUTPUT = 128 << 20
"""Bytes of the lab's memory that the replies of one boot may take, roughly."""
_ITEM_BYTES, _ENTRY_BYTES = 300, 8
_SPARE = ""
"""In place of a member's name: the process that the next boot gets."""


def program(command: str | os.PathLike[str], *arguments: str | os.PathLike[str]) -> Program:
    """Return a stand-in for a node's class whose members are processes of this program.

    The program runs with your rights; `simswarm lab grade` isolates programs of others.

    Raises:
        InvalidSpec: there is no such executable, or the system isn't POSIX.
    """
    words = [os.fspath(word) for word in (command, *arguments)]
    if os.name != "posix":
        raise InvalidSpec("lab: programs as members need Linux or macOS; on Windows use WSL")
    if shutil.which(words[0]) is None:
        hint = "arguments are separate, as in lab.program('node', 'raft.js')"
        raise InvalidSpec(f"lab: {words[0]!r} is no executable file; {hint}")
    env = os.environ | {"PYTHONHASHSEED": "0"}  # or each process of Python orders sets differently
    return Program(words, f"lab.program({', '.join(map(repr, words))})", env)


class Program:
    """The processes of one program. They end with `close`, a `with` block, or this object."""

    def __init__(
        self, command: Sequence[str], name: str, env: Mapping[str, str] | None = None
    ) -> None:
        self._command, self._name, self._env = command, name, env
        self._processes: dict[str, ChildProcess] = {}
        weakref.finalize(self, _close_all, self._processes)

    @property
    def lab_files(self) -> Sequence[str]:
        """The words of the command, any of which may name an input file."""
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
        """End all processes; a later run starts new ones."""
        _close_all(self._processes)


def _close_all(processes: dict[str, ChildProcess]) -> None:
    while processes:
        processes.popitem()[1].close()


class ProgramNode:
    """One boot of a member in a process."""

    def __init__(self, process: ChildProcess, setup: Setup) -> None:
        self._process = process
        self._view: View | None = None
        self._output_bytes = 0
        if self._exchange(jsonlines.encode_boot(setup)):
            raise InvariantViolated("valid replies", "a boot has no effects; they belong to Start")

    def step(self, given: Input, now: int) -> list[Effect]:
        return self._exchange(jsonlines.encode_input(given, now))

    def view(self) -> View | None:
        return self._view

    def _exchange(self, line: bytes) -> list[Effect]:
        try:
            effects, error = self._parse(self._process.exchange(line))
        except BaseException:
            self._process.close()  # its next line might belong to this input
            raise
        if error is not None:
            raise InvariantViolated("no exception", error[:1000])
        return effects

    def _parse(self, reply: bytes) -> tuple[list[Effect], str | None]:
        """Take the view from a reply, and return its effects and the error that it reports."""
        effects = []
        self._output_bytes += len(reply)
        try:
            for item in jsonlines.decode_reply(reply):
                self._output_bytes += _ITEM_BYTES
                if self._output_bytes > MAX_OUTPUT:
                    message = f"its replies since its boot take more than {MAX_OUTPUT >> 20} MiB"
                    raise InvariantViolated(LIMITS, message)
                if item.error is not None:
                    return [], item.error
                if item.view is not None:
                    self._update(item.view)
                else:
                    effects.append(jsonlines.effect_of(item))
        except (ValueError, RecursionError, msgspec.DecodeError) as error:
            found = reply.partition(b"\n")[0][:200].decode(errors="replace")
            message = f"{error!s:.200}, in the reply {found!r}; other output belongs on stderr"
            raise InvariantViolated("valid replies", message) from None
        return effects, None

    def _update(self, update: jsonlines.ViewUpdate) -> None:
        log = list(self._view.log[: update.keep]) if self._view else []
        if len(log) < update.keep:
            raise ValueError(f"keep is {update.keep}, but the last view had {len(log)} entries")
        log += [(term, msgspec.json.encode(entry, order="sorted")) for term, entry in update.log]
        self._output_bytes += _ENTRY_BYTES * len(log)
        self._view = View(update.term, update.leads, log, update.committed, update.first)
