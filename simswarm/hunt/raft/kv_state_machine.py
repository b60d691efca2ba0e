"""The key-value state machine that Raft hunts replicate, with client sessions for deduplication.

    Command(client, number, op, key, input)  ──entry──>  KVStateMachine.apply  ──>  output

A command that was already applied (same session and sequence number) returns its cached response
and changes nothing, so clients can retry safely (THESIS 6.3). A client's first command opens its
session implicitly. If sessions can expire, clients send an explicit `open` command instead.

Invariants:
    I1. `apply` depends on the entries applied before and on nothing else.
    I2. `restore(snapshot())` gives the same machine; the same state has the same snapshot.

Consensus is implemented in `simswarm.raft`, the surrounding node in `node.py`, and the reference
model that the checks compare against in `reference.py`.
"""

from __future__ import annotations

from typing import Any

import msgspec

from simswarm.hunt.register_commands import Command, Output, decode_command, execute
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.sessions import SessionSnapshot, SessionTable, Verdict

READ, WRITE, APPEND, CAS = OPS = ("read", "write", "append", "cas")
GET = "get"
"""The operation name of a read that bypasses the log (ReadIndex or lease)."""
OPEN = "open"
# Requests of the operator; they are not commands of the state machine.
CHANGE = "change"
TRANSFER = "transfer"
CAMPAIGN = "campaign"
ROTATE = "rotate"
OPERATOR = -1_000_000
"""The operator's client number."""
BURST_CLIENT = -2_000_000
"""The client id used for bursts of writes, whose responses aren't checked."""
NO_EXPIRY = 1 << 60
MAX_SESSIONS = 1 << 20


class Done(Value, frozen=True, tag="done"):
    """The response to a command that has taken effect."""

    output: Output | int
    """The command's result; for `open`, the session id."""
    index: int = 0
    """The index of the last log entry that the response reflects."""


class Redirect(Value, frozen=True, tag="not-here"):
    """The response of a member that refuses a command because it isn't the leader."""

    leader: str
    """The leader's name, or an empty string if the member doesn't know the leader."""


class Expired(Value, frozen=True, tag="expired"):
    """The response if the session has expired: the command may or may not have been applied."""


KVResponse = Done | Redirect | Expired
EXPIRED = Expired()

_HEADER_BYTES = 2
"""Bytes in front of every frame: format version and feature level."""
# msgspec accepts a union type as a value; mypy has no way to say that
_response_decoder: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(KVResponse)
_output_decoder: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(str | int | bool | None)
_encode = msgspec.msgpack.Encoder().encode


def decode_kv_response(frame: bytes) -> KVResponse:
    """Decode a serialized response of the key-value store."""
    response: KVResponse = _response_decoder.decode(frame[_HEADER_BYTES:])
    return response


def frame_to_entry_data(frame: bytes) -> bytes:
    """Strip the header from a serialized request, leaving the payload for a log entry."""
    return frame[_HEADER_BYTES:]


def encode_with_timestamp(command: Command, stamp: int) -> bytes:
    """Encode a command as the data of a log entry, with the leader's time."""
    return _encode(msgspec.structs.replace(command, stamp=stamp))


class KVSnapshot(Value, frozen=True):
    """The complete state of the state machine after a log entry, as stored in a snapshot."""

    index: int
    values: tuple[tuple[str, str], ...]
    """The (key, value) pairs, sorted by key."""
    sessions: SessionSnapshot


_snapshot_decoder = msgspec.msgpack.Decoder(KVSnapshot)


class KVStateMachine:
    """A replicated key-value store that deduplicates commands by client session."""

    def __init__(self, session_life: int = 0) -> None:
        self.index = 0
        """The index of the last applied entry."""
        self.values: dict[str, str] = {}
        self.sessions = SessionTable(session_life or NO_EXPIRY, MAX_SESSIONS)

    def skip(self, index: int) -> None:
        """Advance the applied index past an entry that contains no command."""
        self.index = index

    def apply(self, index: int, data: bytes) -> Output | int | Expired:
        """Apply the command in a log entry, unless it is a duplicate, and return its output."""
        self.index = index
        command = decode_command(data)
        sessions = self.sessions
        if command.op == OPEN:
            return sessions.open(index, command.stamp)
        session = command.session or command.client
        verdict, reply = sessions.check(session, command.number, command.stamp)
        if verdict is Verdict.REPEATED:
            output: Output = _output_decoder.decode(reply)
            return output
        if verdict is not Verdict.FRESH:
            if command.session or verdict is Verdict.STALE:
                return EXPIRED
            sessions.open(session, command.stamp)
        output = self.perform(command)
        sessions.record(session, command.number, _encode(output))
        return output

    def perform(self, command: Command) -> Output:
        """Execute a command on the key-value store, bypassing session deduplication."""
        return execute(self.values, command)

    def snapshot(self) -> bytes:
        """Return the encoded state, for a snapshot."""
        values = tuple(sorted(self.values.items()))
        return _encode(KVSnapshot(self.index, values, self.sessions.snapshot()))

    def restore(self, data: bytes) -> None:
        """Restore the state machine from a serialized snapshot.

        Raises:
            StorageCorrupt: the data is not a snapshot.
        """
        try:
            snapshot = _snapshot_decoder.decode(data)
        except msgspec.DecodeError as error:
            raise StorageCorrupt(f"no registers: {error}") from None
        self.index = snapshot.index
        self.values = dict(snapshot.values)
        self.sessions.load(snapshot.sessions)
