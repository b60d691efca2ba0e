"""Detects nodes that bypass the network by sharing state, for example in a class attribute.

A member can learn a value only from a client, from another member's message, or from its own disk.
The check doesn't parse messages or records; it assumes that they carry all of their author's data.
It also counts writes that a member acknowledges before any other member can have confirmed them.

Invariants:
    I1. A node whose members share nothing never violates this check.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping

from simswarm.hunt.raft.kv_state_machine import (
    APPEND,
    WRITE,
    Done,
    decode_kv_response,
    frame_to_entry_data,
)
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.hunt.register_commands import decode_command
from simswarm.swarm.base.effects import Call, Deliver, Effect, Input, Reply, Write
from simswarm.worlds.sim.driver import Host, Observer


class SharingChecker(Observer):
    """Detects shared state by checking that a member returns only values it could have received."""

    def __init__(self) -> None:
        self._bits: dict[str, int] = {}
        """A distinct bit for each value that a client has sent, so that sets of values are
        bitmasks.
        """
        self._in_memory: defaultdict[str, int] = defaultdict(int)
        self._on_disk: defaultdict[str, int] = defaultdict(int)
        self._ever_received: defaultdict[str, int] = defaultdict(int)
        """The values that each member has had in any boot, since its messages may arrive after a
        crash.
        """
        self._confirmed: defaultdict[str, int] = defaultdict(int)
        """The values that each member had when it last received a message from another member."""
        self._writes: dict[int, int] = {}
        """The value of each write or append, by the id of its call."""
        self.unreplicated_writes = 0

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Reset the set of values that a restarted node can know to those it has saved to disk."""
        self._in_memory[host.name] = self._on_disk[host.name]

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Record the values that a node receives; check that it returns only known values.

        Raises:
            InvariantViolated: A response has a value that the member can't have received.
        """
        name = host.name
        if isinstance(given, Deliver):
            self._in_memory[name] |= self._ever_received[given.source]
            if given.source != name:
                self._confirmed[name] |= self._in_memory[name]
        elif isinstance(given, Call):
            self._on_call(name, given)
        self._ever_received[name] |= self._in_memory[name]
        for effect in effects:
            if isinstance(effect, Write):
                self._on_disk[name] = self._in_memory[name]
            elif isinstance(effect, Reply):
                self._check_reply(name, effect)

    def _on_call(self, name: str, call: Call) -> None:
        command = decode_command(frame_to_entry_data(call.frame))
        if command.input:
            bit = self._bits.setdefault(command.input, 1 << len(self._bits))
            self._in_memory[name] |= bit
            if command.op in (WRITE, APPEND):
                self._writes[call.id] = bit

    def _check_reply(self, name: str, reply: Reply) -> None:
        response = decode_kv_response(reply.frame)
        written = self._writes.pop(reply.call, 0)
        if isinstance(response, Done) and written & ~self._confirmed[name]:
            self.unreplicated_writes += 1
        match response:
            case Done(str(output)):
                # a register ends with the value of the last command that has changed it
                last = sum(bit for value, bit in self._bits.items() if output.endswith(value))
                if last and not last & self._in_memory[name]:
                    message = f"{name} returned {output!r:.200}, which it can't have received "
                    message += "in a request, message or saved record; look for state that is "
                    message += "shared through a class, module or file"
                    raise InvariantViolated("members share no state", message, values=[output])
