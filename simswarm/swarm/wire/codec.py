"""The codec that serializes messages and log records as canonical MessagePack.

A frame is `format version (1 byte) · feature level of the sender (1 byte) · MessagePack array`,
whose first element is the class's tag. There are no maps: the same value has one encoding.
A log entry's data is a `Proposal`; a log record is an `Entry` or a `HardState`.

Invariants:
    I1. decode(encode(m)) == m, and encode(decode(f)) == f for every frame we made.
    I2. Tags are unique over the registry (checked at import by msgspec).
    I3. An unknown tag or version is an error and never skipped. Unknown fields at the end of a
        known message are skipped: a newer version has added them.
    I4. `decode` raises nothing but `RemoteProtocolError`, whatever the bytes.

The framing of records in files is implemented in `base/records.py`.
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
"""The protocol's feature level. Increase it when adding messages, which may be used only once every
manager announces the new level.
"""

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
    """The name of the write, which makes the log human-readable."""
    changes: tuple[ObjectChange, ...]


assert max(kind.__struct_config__.tag for kind in get_args(Message)) < 128, (
    "message tags must be below 128 to be encoded in one byte"
)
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
        RemoteProtocolError: Another format version, or not the encoding of any message.
    """
    if len(frame) < 3 or frame[0] != FORMAT_VERSION:
        raise RemoteProtocolError("frame of an unknown format version")
    try:
        message: Message = _messages.decode(frame[2:])
    except DECODE_ERRORS as error:
        raise RemoteProtocolError(f"not a message: {error}") from None
    return message


def peek_tag(frame: bytes) -> int:
    """Return the type tag of an encoded message without decoding it, or 0 if there is no tag."""
    try:
        return frame[_TAG_AT]
    except IndexError:
        return 0


def tags(*kinds: Any) -> bytes:
    """Return the one-byte type tags of the given message classes."""
    return bytes([kind.__struct_config__.tag for kind in kinds])


def decode_term(frame: bytes) -> Term:
    """Return the term of the Raft message in a frame."""
    message = decode(frame)
    assert isinstance(message, RaftMessage), "expected a Raft message; other messages have no term"
    return message.term


encode_record: Callable[[LogRecord], bytes] = _encode
"""Encode a log record."""


def encode_log_start(index: Index, term: Term) -> bytes:
    """Encode the record that starts a log after a snapshot: a snapshot without data.

    Checkers read it to know where the log begins.
    """
    return _encode(Snapshot(index, term, Membership(), b""))


def decode_records(batch: bytes) -> tuple[LogRecord, ...]:
    """Decode log records that are stored in one MessagePack array.

    Raises:
        StorageCorrupt: The checksum was right, but the content is unknown.
    """
    try:
        records: tuple[LogRecord, ...] = _batches.decode(batch)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"log record of an unknown kind: {error}") from None
    return records


def encode_proposal(proposal: Proposal) -> bytes:
    """Encode a proposal as a log entry's data."""
    # Copy the bytes, because the log keeps them and msgspec over-allocates by up to 50%.
    return bytes(memoryview(_encode(proposal)))


def decode_proposal(data: bytes) -> Proposal:
    """Decode the proposal in a log entry.

    Raises:
        StorageCorrupt: The entry can't be decoded. The caller must halt, and never skip it.
    """
    try:
        return _proposals.decode(data)
    except DECODE_ERRORS as error:
        raise StorageCorrupt(f"log entry of an unknown kind: {error}") from None
