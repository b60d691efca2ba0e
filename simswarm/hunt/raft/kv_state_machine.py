"""The state machine of the tested members: registers, and clients' sessions.

    Command(client, number, op, key, input)  ──entry──>  KVStateMachine.apply  ──>  output

A command that was applied already (same session, same number) is answered from the session and
changes nothing, so that clients may repeat what was not answered (THESIS 6.3). A session is opened
by the client's first command; or, where sessions end, by a command of its own (`open`).

Invariants:
    I1. `apply` depends on the entries applied before and on nothing else.
    I2. `restore(snapshot())` gives the same machine; the same state has the same snapshot.

Not here: agreement (`simswarm.raft`), the node around it (`node.py`), the machine that observers
compare it with (`reference.py`).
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
"""A read that makes no entry."""
OPEN = "open"
CHANGE, TRANSFER, CAMPAIGN, ROTATE = "change", "transfer", "campaign", "rotate"
"""Requests of the operator; they are not commands of the state machine."""
OPERATOR = -1_000_000
"""The operator's client number."""
BURST_CLIENT = -2_000_000
"""The client number of bursts: many writes at once, whose answers aren't checked."""
FOR_EVER = 1 << 60
MANY_SESSIONS = 1 << 20


class Done(Value, frozen=True, tag="done"):
    """The command has taken effect."""

    output: Output | int
    """For `open`: the session's id."""
    index: int = 0
    """The index of the last entry that the answer reflects."""


class Redirect(Value, frozen=True, tag="not-here"):
    """Refuses a command, because this member isn't the leader."""

    leader: str
    """The leader, if this member knows it; else empty."""


class Expired(Value, frozen=True, tag="expired"):
    """The session has ended: whether the command was applied before is not known."""


Answer = Done | Redirect | Expired
EXPIRED = Expired()

_HEAD = 2
"""Bytes in front of every frame: format version and feature level."""
# msgspec accepts a union type as a value; mypy has no way to say that
_answers: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Answer)
_outputs: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(str | int | bool | None)
_encode = msgspec.msgpack.Encoder().encode


def decode_answer(frame: bytes) -> Answer:
    """Decode the frame of a reply."""
    answer: Answer = _answers.decode(frame[_HEAD:])
    return answer


def entry_data(frame: bytes) -> bytes:
    """Convert a request's frame to the data of a log entry."""
    return frame[_HEAD:]


def stamped(command: Command, stamp: int) -> bytes:
    """Encode a command as the data of a log entry, with the leader's time."""
    return _encode(msgspec.structs.replace(command, stamp=stamp))


class KVSnapshot(Value, frozen=True):
    """The whole state after an entry: a snapshot's data."""

    index: int
    values: tuple[tuple[str, str], ...]
    """By key."""
    sessions: SessionSnapshot


_snapshots = msgspec.msgpack.Decoder(KVSnapshot)


class KVStateMachine:
    """The replicated state."""

    def __init__(self, session_life: int = 0) -> None:
        self.index = 0
        """The last entry applied."""
        self.values: dict[str, str] = {}
        self.sessions = SessionTable(session_life or FOR_EVER, MANY_SESSIONS)

    def skip(self, index: int) -> None:
        """Count an entry without data."""
        self.index = index

    def apply(self, index: int, data: bytes) -> Output | int | Expired:
        """Carry a command out, once, and return its output."""
        self.index = index
        command, sessions = decode_command(data), self.sessions
        if command.op == OPEN:
            return sessions.open(index, command.stamp)
        session = command.session or command.client
        verdict, reply = sessions.check(session, command.number, command.stamp)
        if verdict is Verdict.REPEATED:
            output: Output = _outputs.decode(reply)
            return output
        if verdict is not Verdict.FRESH:
            if command.session or verdict is Verdict.STALE:
                return EXPIRED
            sessions.open(session, command.stamp)
        output = self.perform(command)
        sessions.record(session, command.number, _encode(output))
        return output

    def perform(self, command: Command) -> Output:
        """Execute a command, without regard to sessions."""
        return execute(self.values, command)

    def snapshot(self) -> bytes:
        """Return the encoded state, for a snapshot."""
        values = tuple(sorted(self.values.items()))
        return _encode(KVSnapshot(self.index, values, self.sessions.snapshot()))

    def restore(self, data: bytes) -> None:
        """Replace the state by a snapshot.

        Raises:
            StorageCorrupt: the data is not a snapshot.
        """
        try:
            snapshot = _snapshots.decode(data)
        except msgspec.DecodeError as error:
            raise StorageCorrupt(f"no registers: {error}") from None
        self.index = snapshot.index
        self.values = dict(snapshot.values)
        self.sessions.load(snapshot.sessions)
