"""Multiplex many connections (channels) over a single byte stream.

    frame = channel (4 bytes), length (4 bytes), content

The supervisor opens a channel with a frame that names its target. An empty frame closes one
direction of a channel. Each end of a channel is an ordinary socket.

Invariant: a slow reader on one channel does not delay the others; its unread data is buffered in
memory.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct
from collections.abc import Callable

from simswarm.worlds.live.background import spawn

_HEADER = struct.Struct("!II")
CHUNK_BYTES = 64 * 1024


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
        self._inboxes: dict[int, asyncio.Queue[bytes]] = {}
        self._tasks: dict[int, asyncio.Task[None]] = {}

    def open(self, target: str, local: socket.socket) -> None:
        """Open a channel from a local socket to a remote target; the channel owns the socket."""
        self._last_channel += 1
        self._send_frame(self._last_channel, target.encode())
        self._attach_socket(self._last_channel, local)

    def feed(self, data: bytes) -> None:
        """Process bytes received from the stream."""
        self._received += data
        while len(self._received) >= _HEADER.size:
            channel, length = _HEADER.unpack_from(self._received)
            end = _HEADER.size + length
            if len(self._received) < end:
                return
            content = bytes(self._received[_HEADER.size : end])
            del self._received[:end]
            self._on_frame(channel, content)

    async def close(self) -> None:
        """Close all channels."""
        tasks = list(self._tasks.values())
        await asyncio.sleep(0)  # A task that is cancelled before it starts leaves its socket open.
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _send_frame(self, channel: int, content: bytes) -> None:
        self._send(_HEADER.pack(channel, len(content)) + content)

    def _on_frame(self, channel: int, content: bytes) -> None:
        if channel in self._inboxes:
            self._inboxes[channel].put_nowait(content)
        elif channel > self._last_channel and self._connect is not None:
            self._last_channel = channel
            try:
                self._attach_socket(channel, self._connect(content.decode()))
            except OSError:
                self._send_frame(channel, b"")

    def _attach_socket(self, channel: int, local: socket.socket) -> None:
        local.setblocking(False)
        self._inboxes[channel] = asyncio.Queue()
        self._tasks[channel] = spawn(self._relay_both_directions(channel, local))

    async def _relay_both_directions(self, channel: int, local: socket.socket) -> None:
        try:
            async with asyncio.TaskGroup() as directions:
                directions.create_task(self._relay_socket_to_stream(channel, local))
                directions.create_task(self._relay_stream_to_socket(channel, local))
        finally:
            local.close()
            del self._inboxes[channel], self._tasks[channel]

    async def _relay_socket_to_stream(self, channel: int, local: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        with contextlib.suppress(OSError):
            while content := await loop.sock_recv(local, CHUNK_BYTES):
                self._send_frame(channel, content)
                await self.has_capacity.wait()
        self._send_frame(channel, b"")

    async def _relay_stream_to_socket(self, channel: int, local: socket.socket) -> None:
        loop = asyncio.get_running_loop()
        while content := await self._inboxes[channel].get():
            with contextlib.suppress(OSError):
                await loop.sock_sendall(local, content)
        with contextlib.suppress(OSError):
            local.shutdown(socket.SHUT_WR)
