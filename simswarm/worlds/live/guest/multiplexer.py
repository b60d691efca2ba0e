"""Multiplex many connections (channels) over a single byte stream.

    frame = channel (4 bytes), kind (1 byte), length (4 bytes), content

The supervisor opens a channel with a data frame that names its target. An empty data frame closes
one direction of a channel. Each end of a channel is an ordinary socket.

Invariant: a slow reader on one channel does not delay the others, and its unread data takes little
more than `WINDOW_BYTES` of memory. As in SSH and HTTP/2, the sender then waits for credit.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import IntEnum

from simswarm.worlds.live.background import spawn

_HEADER = struct.Struct("!IBI")
CHUNK_BYTES = 64 * 1024
WINDOW_BYTES = 1024 * 1024
"""The data of a channel that may be in flight: enough for 20 MB/s with a round trip of 50 ms."""
CREDIT_BYTES = WINDOW_BYTES // 4


class _Kind(IntEnum):
    DATA = 0
    CREDIT = 1
    """The receiver has passed on another `CREDIT_BYTES`."""
    ABANDONED = 2
    """The supervisor's reader is gone, so the target's output is no longer wanted."""


@dataclass(slots=True, eq=False)
class _Channel:
    number: int
    socket: socket.socket
    inbox: asyncio.Queue[bytes] = field(default_factory=asyncio.Queue)
    credit: int = WINDOW_BYTES
    """The number of bytes that this end may still send."""
    has_new_credit: asyncio.Event = field(default_factory=asyncio.Event)
    is_abandoned: bool = False


class Multiplexer:
    """One end of a multiplexed stream. Call its methods only from the event loop's thread."""

    def __init__(
        self,
        send: Callable[[bytes], None],
        connect: Callable[[str], socket.socket] | None = None,
    ) -> None:
        """Create one end of the stream.

        Args:
            send: Callback that writes bytes to the stream.
            connect: Callback for channels that the other end opens. It returns a socket connected
                to the named target, or raises `OSError`.
        """
        self._send = send
        self._connect = connect
        self._received = bytearray()
        self.has_capacity = asyncio.Event()
        """While the owner keeps this cleared, the channels' sockets aren't read."""
        self.has_capacity.set()
        self._last_channel = 0
        self._channels: dict[int, _Channel] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}

    def open(self, target: str, local: socket.socket) -> None:
        """Open a channel from a local socket to a remote target; the channel owns the socket."""
        self._last_channel += 1
        self._send_frame(self._last_channel, _Kind.DATA, target.encode())
        self._attach_socket(self._last_channel, local)

    def feed(self, data: bytes) -> None:
        """Process bytes received from the stream."""
        self._received += data
        while len(self._received) >= _HEADER.size:
            number, kind, length = _HEADER.unpack_from(self._received)
            end = _HEADER.size + length
            if len(self._received) < end:
                return
            content = bytes(self._received[_HEADER.size : end])
            del self._received[:end]
            self._on_frame(number, _Kind(kind), content)

    async def close(self) -> None:
        """Close all channels."""
        tasks = list(self._tasks.values())
        await asyncio.sleep(0)  # A task that is cancelled before it starts leaves its socket open.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _send_frame(self, number: int, kind: _Kind, content: bytes = b"") -> None:
        self._send(_HEADER.pack(number, kind, len(content)) + content)

    def _on_frame(self, number: int, kind: _Kind, content: bytes) -> None:
        channel = self._channels.get(number)
        if channel is None:
            if number > self._last_channel and self._connect is not None:
                self._last_channel = number
                self._attach_socket(number, _connect_or_refuse(self._connect, content.decode()))
            return
        match kind:
            case _Kind.DATA:
                channel.inbox.put_nowait(content)
            case _Kind.CREDIT:
                channel.credit += CREDIT_BYTES
                channel.has_new_credit.set()
            case _Kind.ABANDONED:
                channel.is_abandoned = True

    def _attach_socket(self, number: int, local: socket.socket) -> None:
        local.setblocking(False)
        self._channels[number] = _Channel(number, local)
        self._tasks[number] = spawn(self._relay_both_directions(self._channels[number]))

    async def _relay_both_directions(self, channel: _Channel) -> None:
        try:
            async with asyncio.TaskGroup() as directions:
                directions.create_task(self._relay_socket_to_stream(channel))
                directions.create_task(self._relay_stream_to_socket(channel))
        finally:
            channel.socket.close()
            del self._channels[channel.number], self._tasks[channel.number]

    async def _relay_socket_to_stream(self, channel: _Channel) -> None:
        loop = asyncio.get_running_loop()
        with contextlib.suppress(OSError):
            while not channel.is_abandoned and (
                content := await loop.sock_recv(channel.socket, CHUNK_BYTES)
            ):
                self._send_frame(channel.number, _Kind.DATA, content)
                channel.credit -= len(content)
                while channel.credit <= 0:
                    channel.has_new_credit.clear()
                    await channel.has_new_credit.wait()
                await self.has_capacity.wait()
        self._send_frame(channel.number, _Kind.DATA)

    async def _relay_stream_to_socket(self, channel: _Channel) -> None:
        loop = asyncio.get_running_loop()
        uncredited = 0
        while content := await channel.inbox.get():
            try:
                await loop.sock_sendall(channel.socket, content)
            except OSError:
                # A target's end only discards, so that a client can finish its request and then
                # read the response.
                if self._connect is None:
                    self._send_frame(channel.number, _Kind.ABANDONED)
            uncredited += len(content)
            if uncredited >= CREDIT_BYTES:
                uncredited -= CREDIT_BYTES
                self._send_frame(channel.number, _Kind.CREDIT)
        with contextlib.suppress(OSError):
            channel.socket.shutdown(socket.SHUT_WR)


def _connect_or_refuse(connect: Callable[[str], socket.socket], target: str) -> socket.socket:
    """Return a socket to a target, or one that is closed at the other end if nothing listens."""
    try:
        return connect(target)
    except OSError:
        ours, theirs = socket.socketpair()
        theirs.close()
        return ours
