"""The registry of messages: class ↔ tag ↔ canonical bytes, for networks, disks and traces.

A frame is `format version (1 byte) · feature level of the sender (1 byte) · MessagePack array`,
whose first element is the class's tag. There are no maps: the same value has one encoding.
A log entry's data is a `Proposal`; a log record is an `Entry` or a `HardState`.

Invariants:
    I1. decode(encode(m)) == m, and encode(decode(f)) == f for every frame we made.
    I2. Tags are unique over the registry (checked at import by msgspec).
    I3. An unknown tag or version is an error and never skipped. Unknown fields at the end of a
        known message are skipped: a newer version has added them.
    I4. `decode` raises nothing but `RemoteProtocolError`, whatever the bytes.

Not here: how records are framed in files (`base/records.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, get_args

import msgspec

from simswarm.swarm.base.errors import RemoteProtocolError, StorageCorrupt
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.agent import GossipMessage
from simswarm.swarm.raft.messages import (
    Entry,
    HardState,
    Index,
    Membership,
    RaftMessage,
    Snapshot,
    Term,
)
from simswarm.swarm.store.changes import ObjectChange
from simswarm.swarm.wire.ca import FromCA, ToCA
from simswarm.swarm.wire.consensus import TransportMessage
from simswarm.swarm.wire.control import LocalRequest, Request, Result
from simswarm.swarm.wire.dispatcher import FromAgent, ToAgent
from simswarm.swarm.wire.forward import ForwardMessage
from simswarm.swarm.wire.raft_join import JoinRaftMessage

FORMAT_VERSION = 1
_TAG_AT = 3
"""The position of the tag in a frame."""
FEATURE_LEVEL = 1
"""Increase it for a version with new messages. They are used once every manager announces it."""

Message = (
    RaftMessage
    | TransportMessage
    | Request
    | LocalRequest
    | Result
    | FromAgent
    | ToAgent
    | ToCA
    | FromCA
    | JoinRaftMessage
    | ForwardMessage
    | GossipMessage
)
LogRecord = Entry | HardState


class Proposal(Value, frozen=True):
    """The data of a log entry: the changes of one write to the store."""

    request: int
    """Unique in the cluster: the leader's term, and the number of its proposal in that term."""
    name: str
    """The name of the write, for people who read the log."""
    changes: tuple[ObjectChange, ...]


assert max(kind.__struct_config__.tag for kind in get_args(Message)) < 128, "a tag is one byte"
DECODE_ERRORS = (msgspec.DecodeError, ValueError, RecursionError)
"""Exceptions when decoding untrusted bytes; RecursionError if they are nested too deeply."""

_HEAD = bytes([FORMAT_VERSION, FEATURE_LEVEL])
_encode = msgspec.msgpack.Encoder().encode
# msgspec accepts a union type as a value, but mypy can't express that.
_messages: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Message)
_batches: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(tuple[LogRecord, ...])
_proposals = msgspec.msgpack.Decoder(Proposal)


def encode(message: Value) -> bytes:
    """Encode a message as a frame."""
    return _HEAD + _encode(message)


def decode(frame: bytes) -> Message:
    """Decode a frame.

    Raises:
        RemoteProtocolError: another format version, or not the encoding of any message.
    """
    if len(frame) < 3 or frame[0] != FORMAT_VERSION:
        raise RemoteProtocolError("frame of an unknown format version")
    try:
        message: Message = _messages.decode(frame[2:])
    except DECODE_ERRORS as error:
        raise RemoteProtocolError(f"not a message: {error}") from None
    return message


def tag_of(frame: bytes) -> int:
    """Read the tag of a frame's message without decoding it; 0 if there is none."""
    try:
        return frame[_TAG_AT]
    except IndexError:
        return 0


def tags(*kinds: Any) -> bytes:
    """Return the tags of these message classes, one byte each, to compare with `tag_of`."""
    return bytes([kind.__struct_config__.tag for kind in kinds])


def term_of(frame: bytes) -> Term:
    """Return the term of the Raft message in a frame."""
    message = decode(frame)
    assert isinstance(message, RaftMessage), "only Raft's messages have a term"
    return message.term


encode_record: Callable[[LogRecord], bytes] = _encode
"""Encode a log record."""


def encode_beginning(index: Index, term: Term) -> bytes:
    """Encode the start of a log that begins after a snapshot, as a snapshot without content.

    Checkers read it to know where the log begins.
    """
    return _encode(Snapshot(index, term, Membership(), b""))


def decode_records(batch: bytes) -> tuple[LogRecord, ...]:
    """Decode log records that are stored in one MessagePack array.

    Raises:
        StorageCorrupt: the checksum was right, but the content is unknown.
    """
    try:
        records: tuple[LogRecord, ...] = _batches.decode(batch)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"log record of an unknown kind: {error}") from None
    return records


def encode_proposal(proposal: Proposal) -> bytes:
    """Encode a proposal as a log entry's data."""
    # a copy for the log, because msgspec's result occupies up to half as much again
    return bytes(memoryview(_encode(proposal)))


def decode_proposal(data: bytes) -> Proposal:
    """Decode the proposal in a log entry.

    Raises:
        StorageCorrupt: a change that this version doesn't know. Stop then; never skip it.
    """
    try:
        return _proposals.decode(data)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"log entry of an unknown kind: {error}") from None
