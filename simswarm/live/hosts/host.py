"""The supervisor's connection to a host container, for guest agent commands and tunneled sockets.

The stream is served by an event loop in another thread, so every method may block on it.

Invariants:
    I1. A stream that is lost stays lost. All open and later commands then fail.
    I2. Nothing blocks in the loop's thread, which serves the hosts of all machines.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
import ssl
import struct
import time
from collections import deque
from concurrent.futures import Future
from typing import Any, TypeVar

import msgspec

from simswarm.live.hosts.machine import Machine
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND, Duration, Instant, Now
from simswarm.worlds.live.guest import commands
from simswarm.worlds.live.guest.lan import lan_address
from simswarm.worlds.live.guest.multiplexer import CHUNK_BYTES, Multiplexer
from simswarm.worlds.live.ssh import SshSocket

T = TypeVar("T")
CLOCK_SECONDS = 0.5
"""The interval between readings of the host's clock, which also serve as heartbeats."""
FIRST_READINGS = 10
_RELAY = ("socat", "-", f"UNIX-CONNECT:{commands.AGENT_SOCKET},retry=6000,interval=0.05")
_DOCKER_HEADER = struct.Struct("!BxxxI")
"""The frame header of Docker's multiplexed output stream: stream number and payload length."""
_STDOUT = 1
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Host:
    """The supervisor's connection to one running host."""

    def __init__(
        self,
        name: str,
        number: int,
        machine: Machine,
        container: str,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        """Open the connection to the host; the event loop `loop` must run in another thread.

        Raises:
            Unavailable: the engine refuses it.
        """
        self.name = name
        self.number = number
        self.machine = machine
        self.container = container
        self.address = lan_address(number)
        self.news: deque[commands.News] = deque()
        """Unsolicited messages from the guest agent; the consumer removes them from the queue."""
        self.lost = ""
        """The reason why the stream has ended; empty while it is open."""
        self.last_heard: Instant = time.monotonic_ns()
        self._loop = loop
        self._ids = itertools.count(1)
        self._open: dict[int, tuple[Future[Any], Any]] = {}
        """The pending commands by id, each with its future and its result type."""
        self._received = bytearray()
        self._outgoing = bytearray()
        """The bytes for which the stream had no capacity yet."""
        self._unsent: list[bytes] = []
        self._writer: asyncio.StreamWriter | None = None
        self._channels = Multiplexer(self._send)
        self._attached = machine.attach(container, _RELAY)
        # The SDK returns a file for plain sockets, and the connection itself for TLS.
        self._stream = getattr(self._attached, "_sock", self._attached)
        self._stream.setblocking(False)
        self.connected: Future[None] = Future()
        """Done when the agent has responded, and its clock is known."""
        self._serving = asyncio.run_coroutine_threadsafe(self._serve_connection(), loop)

    def ask(self, command: commands.Command, result_type: type[T]) -> Future[T]:
        """Send a command; the future raises `Unavailable` if it fails or the stream is lost."""
        response: Future[T] = Future()
        self._loop.call_soon_threadsafe(self._send_command, command, response, result_type)
        return response

    def open_channel(self, target: commands.Target) -> socket.socket:
        """Return a socket tunneled to an endpoint in the host; it closes if nothing listens."""
        ours, theirs = socket.socketpair()
        self.attach_channel(target, ours)
        return theirs

    def attach_channel(self, target: commands.Target, local: socket.socket) -> None:
        """Tunnel a connected socket to an endpoint in the host; the channel then owns it."""
        self._loop.call_soon_threadsafe(self._open_channel, target, local)

    def check(self, now: Instant, longest_silence: Duration) -> None:
        """Check that the stream is open, and that the host has responded recently.

        Raises:
            Unavailable: it is lost, or has been silent for more than `longest_silence`.
        """
        if self.lost:
            raise self._build_lost_error()
        if (silence := now - self.last_heard) > longest_silence:
            raise Unavailable(
                f"host {self.name} has not responded for {silence / SECOND:.0f} s; "
                f"it runs on {self.machine.record.name}"
            )

    def close(self) -> None:
        """Close the stream; the host keeps running."""
        self._loop.call_soon_threadsafe(self._mark_lost, "the supervisor closed the connection")
        try:
            self._serving.result()
        finally:  # Not in the loop's thread, because this may wait for `ssh` to end.
            self._attached._response.close()
            self._stream.close()

    # ── in the loop's thread ─────────────────────────────────────────────────────────────────

    async def _serve_connection(self) -> None:
        self._loop.add_reader(self._stream.fileno(), self._on_readable)
        ours, theirs = socket.socketpair()
        self._channels.open("agent", theirs)
        reader, writer = await asyncio.open_connection(sock=ours, limit=commands.MAX_LINE_BYTES)
        self._writer = writer
        writer.writelines(self._unsent)
        if self.lost:
            writer.close()
        reading_clock = asyncio.create_task(self._read_clock())
        decoder: msgspec.json.Decoder[commands.Message] = msgspec.json.Decoder(commands.Message)
        try:
            while (text := await reader.readline()).endswith(b"\n"):
                self._on_message(decoder.decode(text))
        except (OSError, ValueError, msgspec.MsgspecError) as error:
            self._mark_lost(str(error))
        finally:
            self._mark_lost("the guest agent closed the connection")
            reading_clock.cancel()
            await asyncio.wait([reading_clock])
            await self._channels.close()

    async def _read_clock(self) -> None:
        with contextlib.suppress(Unavailable):
            for count in itertools.count(1):
                sent = time.monotonic_ns()
                reading = await asyncio.wrap_future(self.ask(commands.ReadClock(), Now))
                self.machine.clock.add_reading(sent, reading, time.monotonic_ns())
                if count >= FIRST_READINGS:
                    if not self.connected.done():
                        self.connected.set_result(None)
                    await asyncio.sleep(CLOCK_SECONDS)

    def _send_command(
        self, command: commands.Command, response: Future[Any], result_type: Any
    ) -> None:
        if not response.set_running_or_notify_cancel():
            return
        if self.lost:
            response.set_exception(self._build_lost_error())
            return
        id = next(self._ids)
        self._open[id] = (response, result_type)
        text = commands.encode_line(commands.CommandRequest(id, command))
        if self._writer is None:
            self._unsent.append(text)
        else:
            self._writer.write(text)

    def _open_channel(self, target: commands.Target, local: socket.socket) -> None:
        if self.lost:
            local.close()
        else:
            self._channels.open(str(target), local)

    def _on_message(self, message: commands.Message) -> None:
        self.last_heard = time.monotonic_ns()
        if not isinstance(message, commands.CommandResponse):
            self.news.append(message)
        elif message.id in self._open:
            response, result_type = self._open.pop(message.id)
            if message.error:
                response.set_exception(Unavailable(f"{self.name}: {message.error}"))
            else:
                response.set_result(msgspec.json.decode(message.result, type=result_type))

    def _send(self, data: bytes) -> None:
        if not self.lost:
            self._outgoing += data
            # Otherwise a large image for a slow machine would pile up in memory.
            if len(self._outgoing) > CHUNK_BYTES:
                self._channels.has_capacity.clear()
            self._loop.add_writer(self._stream.fileno(), self._on_writable)

    def _on_writable(self) -> None:
        try:
            del self._outgoing[: self._stream.send(self._outgoing)]
        except _WOULD_BLOCK:
            return
        except OSError as error:
            self._on_stream_ended(str(error))
        if not self._outgoing:
            self._loop.remove_writer(self._stream.fileno())
            self._channels.has_capacity.set()

    def _on_readable(self) -> None:
        try:
            data = self._stream.recv(CHUNK_BYTES)
        except _WOULD_BLOCK:  # Only a part of a TLS record has arrived.
            return
        except OSError as error:
            self._on_stream_ended(str(error))
            return
        if not data:
            self._on_stream_ended("the host has exited, or its machine has closed the connection")
        self._received += data
        while len(self._received) >= _DOCKER_HEADER.size:
            descriptor, length = _DOCKER_HEADER.unpack_from(self._received)
            end = _DOCKER_HEADER.size + length
            if len(self._received) < end:
                return
            if descriptor == _STDOUT:
                self._channels.feed(bytes(self._received[_DOCKER_HEADER.size : end]))
            del self._received[:end]

    def _on_stream_ended(self, reason: str) -> None:
        errors = self._stream.read_errors() if isinstance(self._stream, SshSocket) else ""
        self._mark_lost(f"{reason} (ssh: {errors})" if errors else reason)

    def _mark_lost(self, reason: str) -> None:
        if self.lost:
            return
        self.lost = reason
        self._loop.remove_reader(self._stream.fileno())
        self._loop.remove_writer(self._stream.fileno())
        if self._writer is not None:
            self._writer.transport.abort()
        for response in (self.connected, *(response for response, _ in self._open.values())):
            if not response.done():
                response.set_exception(self._build_lost_error())
        self._open.clear()

    def _build_lost_error(self) -> Unavailable:
        return Unavailable(
            f"the connection to host {self.name} was lost: {self.lost}; "
            f"it ran on {self.machine.record.name}"
        )
