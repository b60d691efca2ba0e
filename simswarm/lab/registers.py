"""A key-value state machine for nodes under test, which applies each command exactly once.

After a timeout, clients retry a command with the same sequence number, possibly at another member.
A duplicate command returns the output cached in the client's session, and changes nothing.

Invariants:
    I1. `apply` depends on the commands applied before and on nothing else.

Commands are defined in `hunt/register_commands.py`.
"""

from __future__ import annotations

from simswarm.hunt.register_commands import Command, Output, decode_command, execute


class Registers:
    """A key-value state machine that deduplicates retried commands."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}
        """The current value of each register, by key."""
        self.sessions: dict[int, tuple[int, Output]] = {}
        """The sequence number and output of each client's latest command, by client id."""

    def apply(self, data: bytes) -> Output:
        """Execute a serialized command, unless it is a duplicate.

        Args:
            data: The command, as in `Request.data`.

        Returns:
            The output for `Response`. For a duplicate, this is the client's latest output.
        """
        command = decode_command(data)
        number, output = self.sessions.get(command.client, (0, None))
        if command.number > number:
            output = self.perform(command)
            self.sessions[command.client] = (command.number, output)
        return output

    def perform(self, command: Command) -> Output:
        """Execute a command without deduplication.

        Args:
            command: The decoded command.

        Returns:
            A string or None for a read, a boolean for a compare-and-set, and otherwise None.
        """
        return execute(self.values, command)
