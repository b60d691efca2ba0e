"""Registers for nodes in the lab: a state machine that executes each client's command once.

Clients repeat what was not answered, under its old number, perhaps at another member. A repeated
command is answered from the client's session and changes nothing.

Invariants:
    I1. `apply` depends on the commands applied before and on nothing else.

Not here: commands (`hunt/register_commands.py`).
"""

from __future__ import annotations

from simswarm.hunt.register_commands import Command, Output, decode_command, execute


class Registers:
    """The replicated state: a text for each key, and the last answer to every client."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}
        self.sessions: dict[int, tuple[int, Output]] = {}

    def apply(self, data: bytes) -> Output:
        """Execute a command, once, and return its output."""
        command = decode_command(data)
        number, output = self.sessions.get(command.client, (0, None))
        if command.number > number:
            output = self.perform(command)
            self.sessions[command.client] = (command.number, output)
        return output

    def perform(self, command: Command) -> Output:
        """Execute a command, without regard to sessions."""
        return execute(self.values, command)
