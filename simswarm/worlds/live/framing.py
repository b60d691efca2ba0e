"""Encode frames for sockets: length prefixes, and the hello that begins a connection.

    stream    length (4 bytes, big-endian) · frame, repeated; the first frame is a hello
    datagram  MAC (16 bytes) · length of the hello (2 bytes) · hello · frame

A connection carries frames in one direction, for one channel. An invalid frame ends the connection
without an explanation, because a peer of another version couldn't read it.

Invariants:
    I1. Memory for a frame is allocated as its bytes arrive, never because a length was announced.
    I2. Peers without a verified certificate may send frames of at most `MAX_UNPROVEN_BYTES`.

Not here: the content of frames (`wire/codec.py`).
"""

from __future__ import annotations

import asyncio
import struct
from hmac import compare_digest

import msgspec

from simswarm.swarm.base.effects import Address, Channel
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.live.sharedkey import MAC_BYTES, mac

MAGIC = "simswarm"
VERSION = 1
MAX_FRAME_BYTES = 64 * 1024 * 1024
"""Larger than any message (a proposal has at most 1.5 MiB, snapshots are sent in chunks)."""
MAX_WORKER_BYTES = 4 * 1024 * 1024
"""Workers only send reports and log lines, which are smaller than managers' messages."""
MAX_UNPROVEN_BYTES = 16 * 1024
"""Enough for a hello with its certificate chain, and for a request with its token."""
MAX_ANSWER_BYTES = 256 * 1024
"""For the answer to a joiner: its certificate, and all roots that the swarm trusts."""
MAX_DATAGRAM_BYTES = 60_000

_LENGTH = struct.Struct(">I")
_HELLO_LENGTH = struct.Struct(">H")
MAX_NAME = 255
JOINER_MARK = "?"
"""Marks the address of a joiner's connection. No node name contains it."""


class Hello(Value, frozen=True):
    """The sender of a connection, and the channel that it is for."""

    magic: str
    version: int
    name: Address
    channel: Channel
    chain: bytes = b""
    """The sender's certificate chain, in PEM."""
    age: Duration = 0
    """The time for which the sender's process has been running."""


_encode = msgspec.msgpack.Encoder().encode
_decoder = msgspec.msgpack.Decoder(Hello)


def framed(payload: bytes) -> bytes:
    """Encode a frame for a stream."""
    return _LENGTH.pack(len(payload)) + payload


async def read_frame(reader: asyncio.StreamReader, limit: int = MAX_FRAME_BYTES) -> bytes:
    """Read the next frame of a stream.

    Raises:
        RemoteProtocolError: the frame is longer than `limit`.
        asyncio.IncompleteReadError: the stream ended.
    """
    (length,) = _LENGTH.unpack(await reader.readexactly(_LENGTH.size))
    if length > limit:
        raise RemoteProtocolError(f"frame of {length} bytes")
    return await reader.readexactly(length)


def hello(name: Address, channel: Channel, chain: bytes = b"", age: Duration = 0) -> bytes:
    """Encode the first frame of a stream."""
    return _encode(Hello(MAGIC, VERSION, name, channel, chain, age))


def read_hello(payload: bytes) -> Hello:
    """Decode the first frame of a stream.

    Raises:
        RemoteProtocolError: not a node of this version.
    """
    try:
        greeting = _decoder.decode(payload)
    except (msgspec.DecodeError, ValueError) as error:
        raise RemoteProtocolError(f"not a hello: {error}") from None
    if greeting.magic != MAGIC or greeting.version != VERSION:
        raise RemoteProtocolError(f"hello of {greeting.magic} version {greeting.version}")
    name = greeting.name  # It may come from an outsider, and it ends up in traces and on terminals.
    if not 0 < len(name) <= MAX_NAME or not name.isprintable() or JOINER_MARK in name:
        raise RemoteProtocolError("hello without a node's name")
    return greeting


def datagram(name: Address, payload: bytes, key: bytes = b"", chain: bytes = b"") -> bytes:
    """Encode a frame and its sender as one datagram, signed with the swarm's shared key.

    A datagram of gossip has the sender's certificates, `chain`.
    """
    head = hello(name, Channel.GOSSIP if chain else Channel.DATAGRAM, chain)
    content = _HELLO_LENGTH.pack(len(head)) + head + payload
    return mac(key, content) + content


def read_datagram(data: bytes, key: bytes = b"") -> tuple[Hello, bytes]:
    """Decode a datagram into its sender and frame.

    Raises:
        RemoteProtocolError: not a datagram of this swarm and version.
    """
    content = data[MAC_BYTES:]
    if not compare_digest(data[:MAC_BYTES], mac(key, content)):
        raise RemoteProtocolError("datagram from outside the swarm")
    if len(content) < _HELLO_LENGTH.size:
        raise RemoteProtocolError("datagram without a hello")
    (length,) = _HELLO_LENGTH.unpack_from(content)
    end = _HELLO_LENGTH.size + length
    return read_hello(content[_HELLO_LENGTH.size : end]), content[end:]
