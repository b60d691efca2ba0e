"""Encode frames for sockets: length prefixes, and the hello that begins a connection.

    stream    length (4 bytes, big-endian) · frame, repeated; the first frame is a hello
    datagram  MAC (16 bytes) · length of the hello (2 bytes) · hello · frame

A connection carries frames in one direction, for one channel. An invalid frame ends the connection
without an explanation, because a peer of another version couldn't read it.

Invariants:
    I1. Memory for a frame is allocated as its bytes arrive, never because a length was announced.
    I2. Peers without a verified certificate may send frames of at most `MAX_UNAUTHENTICATED_BYTES`.

The contents of frames are encoded in `wire/codec.py`.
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
from simswarm.worlds.live.sharedkey import MAC_BYTES, compute_mac

MAGIC = "simswarm"
VERSION = 1
MAX_FRAME_BYTES = 64 * 1024 * 1024
"""The largest allowed frame. Proposals have at most 1.5 MiB, and snapshots are chunked."""
MAX_WORKER_BYTES = 4 * 1024 * 1024
"""The frame size limit for workers, which only send status reports and log lines."""
MAX_UNAUTHENTICATED_BYTES = 16 * 1024
"""The frame size limit before authentication; it fits a hello or a join request."""
MAX_JOIN_RESPONSE_BYTES = 256 * 1024
"""The size limit of a response to a joining node: its certificate and the trusted roots."""
MAX_DATAGRAM_BYTES = 60_000

_LENGTH = struct.Struct(">I")
_HELLO_LENGTH = struct.Struct(">H")
MAX_NAME = 255
JOINER_SEPARATOR = "?"
"""The separator in a joining node's temporary address. Node names never contain it."""


class Hello(Value, frozen=True):
    """The first frame of a connection, which identifies the sender and the channel."""

    magic: str
    version: int
    name: Address
    channel: Channel
    chain: bytes = b""
    """The sender's certificate chain, in PEM."""
    age: Duration = 0
    """The uptime of the sender's process."""


_encode = msgspec.msgpack.Encoder().encode
_decoder = msgspec.msgpack.Decoder(Hello)


def encode_frame(payload: bytes) -> bytes:
    """Prefix a payload with its length, for sending on a TCP stream."""
    return _LENGTH.pack(len(payload)) + payload


async def read_frame(reader: asyncio.StreamReader, limit: int = MAX_FRAME_BYTES) -> bytes:
    """Read the next frame of a stream.

    Raises:
        RemoteProtocolError: the frame is longer than `limit`.
        asyncio.IncompleteReadError: the stream ended.
    """
    (length,) = _LENGTH.unpack(await reader.readexactly(_LENGTH.size))
    if length > limit:
        raise RemoteProtocolError(f"frame of {length} bytes exceeds the limit of {limit} bytes")
    return await reader.readexactly(length)


def hello(name: Address, channel: Channel, chain: bytes = b"", age: Duration = 0) -> bytes:
    """Encode the hello frame, which opens a connection and identifies the sender."""
    return _encode(Hello(MAGIC, VERSION, name, channel, chain, age))


def decode_hello(payload: bytes) -> Hello:
    """Decode the hello frame, which opens a connection and identifies the sender.

    Raises:
        RemoteProtocolError: The frame is malformed or from another protocol version.
    """
    try:
        greeting = _decoder.decode(payload)
    except (msgspec.DecodeError, ValueError) as error:
        raise RemoteProtocolError(f"malformed hello frame: {error}") from None
    if greeting.magic != MAGIC or greeting.version != VERSION:
        raise RemoteProtocolError(
            f"expected protocol {MAGIC} version {VERSION}, "
            f"got {greeting.magic} version {greeting.version}"
        )
    name = greeting.name  # Untrusted input, which ends up in traces and on terminals.
    if not 0 < len(name) <= MAX_NAME or not name.isprintable() or JOINER_SEPARATOR in name:
        raise RemoteProtocolError("hello frame has a missing or invalid node name")
    return greeting


def datagram(name: Address, payload: bytes, key: bytes = b"", chain: bytes = b"") -> bytes:
    """Encode a frame and its sender as one datagram, signed with the swarm's shared key.

    Gossip datagrams also carry the sender's certificate chain, `chain`.
    """
    head = hello(name, Channel.GOSSIP if chain else Channel.DATAGRAM, chain)
    content = _HELLO_LENGTH.pack(len(head)) + head + payload
    return compute_mac(key, content) + content


def decode_datagram(data: bytes, key: bytes = b"") -> tuple[Hello, bytes]:
    """Decode a datagram into its sender and frame.

    Raises:
        RemoteProtocolError: The datagram is malformed, or from another swarm or version.
    """
    content = data[MAC_BYTES:]
    if not compare_digest(data[:MAC_BYTES], compute_mac(key, content)):
        raise RemoteProtocolError("datagram has an invalid MAC: it is not from this swarm")
    if len(content) < _HELLO_LENGTH.size:
        raise RemoteProtocolError("datagram is too short to contain a hello frame")
    (length,) = _HELLO_LENGTH.unpack_from(content)
    end = _HELLO_LENGTH.size + length
    return decode_hello(content[_HELLO_LENGTH.size : end]), content[end:]
