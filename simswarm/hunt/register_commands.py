"""The read, write, append and compare-and-set commands of the replicated test key-value store.

Graded submissions can read this module, so it must not import any part of Raft.
"""

from __future__ import annotations

from functools import lru_cache
from typing import TypeAlias

import msgspec

from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.values import Value


class Command(Value, frozen=True):
    """A client's command to the key-value store; it is also the payload of the log entry."""

    client: int
    """The id of the client."""
    number: int
    """The client's sequence number, starting at 1; a retry reuses the number."""
    op: str
    """The operation: `read`, `write`, `append` or `cas` (compare-and-set)."""
    key: str
    """The name of the register, such as `k1`."""
    input: str = ""
    """The value to write or append, or the new value of a compare-and-set."""
    expected: str | None = None
    """The value that a compare-and-set expects."""
    session: int = 0
    """The session id that `open` returned; 0 means that the client id is used instead."""
    stamp: int = 0
    """The leader's wall clock on receipt, in milliseconds; used for session expiry."""


Output: TypeAlias = str | bool | None
"""The result of a command: the value read, or whether a compare-and-set succeeded."""


_commands = msgspec.msgpack.Decoder(Command)


@lru_cache(maxsize=512)
def decode_command(data: bytes) -> Command:
    """Decode a log entry's payload into a `Command`.

    The result is cached, because all members apply the same entries.

    Raises:
        StorageCorrupt: the data is not a command.
    """
    try:
        return _commands.decode(data)
    except msgspec.DecodeError as error:
        raise StorageCorrupt(f"no command: {error}") from None


def execute(values: dict[str, str], command: Command) -> Output:
    """Execute a command on the key-value dictionary `values`, and return its output."""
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
