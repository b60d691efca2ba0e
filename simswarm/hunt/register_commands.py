"""The commands that clients send to replicated registers, in hunts and in the lab.

Graded submissions can read this module, so it must not import any part of Raft.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TypeAlias

import msgspec

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.values import Value


class Command(Value, frozen=True):
    """A client's command; also the data of its entry in the log."""

    client: int
    number: int
    """Counts this client's commands from 1; a repeated one keeps its number."""
    op: str
    key: str
    input: str = ""
    expected: str | None = None
    """The value that a compare-and-set expects."""
    session: int = 0
    """The id that `open` returned; 0 stands for the client's number."""
    stamp: int = 0
    """The leader's wall clock in milliseconds when it got the command; sessions expire by it."""


Output: TypeAlias = str | bool | None
"""Result of a command: the value read, or whether a cas found what it expected."""


_commands = msgspec.msgpack.Decoder(Command)


@lru_cache(maxsize=512)
def decode_command(data: bytes) -> Command:
    """Decode the data of a log entry. The result is cached, because all members apply the same
    entries.

    Raises:
        StorageCorrupt: the data is not a command.
    """
    try:
        return _commands.decode(data)
    except msgspec.DecodeError as error:
        raise StorageCorrupt(f"no command: {error}") from None


def execute(values: dict[str, str], command: Command) -> Output:
    """Read or change the register that a command names."""
    value = values.get(command.key)
    match command.op:
        case "read":
            return value
        case "append":
            values[command.key] = (value or "") + command.input
        case "cas":
            if value != command.expected:
                return False
            values[command.key] = command.input
            return True
        case _:
            values[command.key] = command.input
    return None
