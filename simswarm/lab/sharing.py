"""Finds members that share memory or files, such as an attribute of their class.

A member can learn a value only from a client, from another member's message, or from its own disk.
The check doesn't read messages or records: it supposes that each holds all that its author knew.
It also counts writes that a member acknowledges before any other member can have confirmed them.

Invariants:
    I1. A node whose members share nothing never violates this check.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.hunt.raft.kv_state_machine import (
    APPEND,
    WRITE,
    Done,
    decode_answer,
    entry_data,
)
from simswarm.hunt.register_commands import decode_command
from simswarm.swarm.base.effects import Call, Deliver, Effect, Input, Reply, Write
from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.driver import Host


class SharingChecker:
    """Follows the values that each member may know, and compares them with its answers."""

    def __init__(self) -> None:
        self._bits: dict[str, int] = {}
        """One bit for each value that a client has sent; a sum of bits is a set of values."""
        self._in_memory: defaultdict[str, int] = defaultdict(int)
        self._on_disk: defaultdict[str, int] = defaultdict(int)
        self._ever: defaultdict[str, int] = defaultdict(int)
        """The values of all boots of a member: its messages may arrive after it has crashed."""
        self._confirmed: defaultdict[str, int] = defaultdict(int)
        """The values that a member knew when it last heard from another one."""
        self._writes: dict[int, int] = {}
        """The value of each write or append, by the id of its call."""
        self.unreplicated_writes = 0

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Forget the values that a member hasn't saved."""
        self._in_memory[host.name] = self._on_disk[host.name]

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Add the values of a step's input, and check its answers.

        Raises:
            InvariantViolated: an answer has a value that the member can't know.
        """
        name = host.name
        if isinstance(given, Deliver):
            self._in_memory[name] |= self._ever[given.source]
            if given.source != name:
                self._confirmed[name] |= self._in_memory[name]
        elif isinstance(given, Call):
            self._on_call(name, given)
        self._ever[name] |= self._in_memory[name]
        for effect in effects:
            if isinstance(effect, Write):
                self._on_disk[name] = self._in_memory[name]
            elif isinstance(effect, Reply):
                self._check(name, effect)

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing."""

    def on_crash(self, host: Host) -> None:
        """Do nothing."""

    def _on_call(self, name: str, call: Call) -> None:
        command = decode_command(entry_data(call.frame))
        if command.input:
            bit = self._bits.setdefault(command.input, 1 << len(self._bits))
            self._in_memory[name] |= bit
            if command.op in (WRITE, APPEND):
                self._writes[call.id] = bit

    def _check(self, name: str, reply: Reply) -> None:
        answer, written = decode_answer(reply.frame), self._writes.pop(reply.call, 0)
        if isinstance(answer, Done) and written & ~self._confirmed[name]:
            self.unreplicated_writes += 1
        match answer:
            case Done(str(output)):
                # a register ends with the value of the last command that has changed it
                last = sum(bit for value, bit in self._bits.items() if output.endswith(value))
                if last and not last & self._in_memory[name]:
                    message = f"{name} answers {output!r:.200}, which no request, message or saved "
                    message += "record can have told it; look for state in a class, module or file"
                    raise InvariantViolated("members share no state", message)
