"""The supervisor's end of one host: its stream, orders to its guest agent, and channels.

The stream is served by an event loop in another thread, so every method may block on it.

Invariant: a stream that is lost stays lost. All open and later orders then fail.
"""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
import struct
import time
from collections import deque
from concurrent.futures import Future
from typing import Any, TypeVar

import msgspec

from simswarm.live.hosts.machine import Machine
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import Instant, Now
from simswarm.worlds.live.guest import orders
from simswarm.worlds.live.guest.lan import lan_address
from simswarm.worlds.live.guest.multiplexer import CHUNK_BYTES, Multiplexer

T = TypeVar("T")
CLOCK_SECONDS = 0.5
"""The period in which the host's clock is read, which also shows that the host is there."""
FIRST_READINGS = 10
_RELAY = ("socat", "-", f"UNIX-CONNECT:{orders.AGENT_SOCKET},retry=6000,interval=0.05")
_DOCKER_HEADER = struct.Struct("!BxxxI")
"""Docker puts the number of the file descriptor and a length before each part of the output."""
_STDOUT = 1


class Host:
    """One running host."""

    def __init__(
        self,
        name: str,
        number: int,
        machine: Machine,
        container: str,
        loop: asyncio.AbstractEventLoop,
    ) -> None:
        """Open the stream; `loop` must be running in another thread.

        Raises:
            Unavailable: the engine refuses it.
        """
        self.name, self.number, self.machine, self.container = name, number, machine, container
        self.address = lan_address(number)
        self.news: deque[orders.Observation | orders.Exited] = deque()
        """The messages that are no answers; their reader removes them."""
        self.lost = ""
        """The reason why the stream has ended; empty while it is open."""
        self.last_heard: Instant = time.monotonic_ns()
        self._loop = loop
        self._ids = itertools.count(1)
        self._open: dict[int, tuple[Future[Any], Any]] = {}
        """The orders without an answer, each with the type of its result."""
        self._received = bytearray()
        self._unsent: list[bytes] = []
        self._writer: asyncio.StreamWriter | None = None
        self._channels = Multiplexer(self._send)
        self._attached = machine.attach(container, _RELAY)
        # The SDK returns a file for plain sockets, and the connection itself for TLS and ssh.
        self._stream = getattr(self._attached, "_sock", self._attached)
        self.connected: Future[None] = Future()
        """Done when the agent has answered, and its clock is known."""
        self._serving = asyncio.run_coroutine_threadsafe(self._serve(), loop)

    def ask(self, order: orders.Order, result_type: type[T]) -> Future[T]:
        """Send an order. The result is `Unavailable` if it fails, or the stream is lost."""
        answer: Future[T] = Future()
        self._loop.call_soon_threadsafe(self._send_order, order, answer, result_type)
        return answer

    def open_channel(self, target: orders.Target) -> socket.socket:
        """Return a socket to something in the host. It is closed at once if nobody listens."""
        ours, theirs = socket.socketpair()
        self._loop.call_soon_threadsafe(self._open_channel, target, ours)
        return theirs

    def close(self) -> None:
        """Close the stream; the host keeps running."""
        self._loop.call_soon_threadsafe(self._lose, "the supervisor has closed it")
        self._serving.result()

    # ── in the loop's thread ─────────────────────────────────────────────────────────────────

    async def _serve(self) -> None:
        self._loop.add_reader(self._stream.fileno(), self._on_readable)
        ours, theirs = socket.socketpair()
        self._channels.open("agent", theirs)
        reader, writer = await asyncio.open_connection(sock=ours, limit=orders.MAX_LINE_BYTES)
        self._writer = writer
        writer.writelines(self._unsent)
        if self.lost:
            writer.close()
        reading_clock = asyncio.create_task(self._read_clock())
        decoder: msgspec.json.Decoder[orders.Message] = msgspec.json.Decoder(orders.Message)
        try:
            while (text := await reader.readline()).endswith(b"\n"):
                self._on_message(decoder.decode(text))
        except (OSError, ValueError, msgspec.MsgspecError) as error:
            self._lose(str(error))
        finally:
            self._lose("the guest agent has closed it")
            reading_clock.cancel()
            await asyncio.wait([reading_clock])
            await self._channels.close()
            self._attached._response.close()
            self._stream.close()

    async def _read_clock(self) -> None:
        with contextlib.suppress(Unavailable):
            for count in itertools.count(1):
                sent = time.monotonic_ns()
                reading = await asyncio.wrap_future(self.ask(orders.ReadClock(), Now))
                self.machine.clock.add_reading(sent, reading, time.monotonic_ns())
                if count >= FIRST_READINGS:
                    if not self.connected.done():
                        self.connected.set_result(None)
                    await asyncio.sleep(CLOCK_SECONDS)

    def _send_order(self, order: orders.Order, answer: Future[Any], result_type: Any) -> None:
        if not answer.set_running_or_notify_cancel():
            return
        if self.lost:
            answer.set_exception(self._loss())
            return
        id = next(self._ids)
        self._open[id] = (answer, result_type)
        text = orders.line(orders.Asked(id, order))
        if self._writer is None:
            self._unsent.append(text)
        else:
            self._writer.write(text)

    def _open_channel(self, target: orders.Target, local: socket.socket) -> None:
        if self.lost:
            local.close()
        else:
            self._channels.open(target, local)

    def _on_message(self, message: orders.Message) -> None:
        self.last_heard = time.monotonic_ns()
        if not isinstance(message, orders.Answered):
            self.news.append(message)
        elif message.id in self._open:
            answer, result_type = self._open.pop(message.id)
            if message.error:
                answer.set_exception(Unavailable(f"{self.name}: {message.error}"))
            else:
                answer.set_result(msgspec.json.decode(message.result, type=result_type))

    def _send(self, data: bytes) -> None:
        if self.lost:
            return
        try:
            self._stream.sendall(data)
        except OSError as error:
            self._lose(str(error))

    def _on_readable(self) -> None:
        try:
            data = self._stream.recv(CHUNK_BYTES)
        except OSError as error:
            self._lose(str(error))
            return
        if not data:
            self._lose("the host has ended, or its machine has closed the connection")
        self._received += data
        while len(self._received) >= _DOCKER_HEADER.size:
            descriptor, length = _DOCKER_HEADER.unpack_from(self._received)
            end = _DOCKER_HEADER.size + length
            if len(self._received) < end:
                return
            if descriptor == _STDOUT:
                self._channels.feed(bytes(self._received[_DOCKER_HEADER.size : end]))
            del self._received[:end]

    def _lose(self, why: str) -> None:
        if self.lost:
            return
        self.lost = why
        self._loop.remove_reader(self._stream.fileno())
        if self._writer is not None:
            self._writer.transport.abort()
        for answer in (self.connected, *(answer for answer, _ in self._open.values())):
            if not answer.done():
                answer.set_exception(self._loss())
        self._open.clear()

    def _loss(self) -> Unavailable:
        return Unavailable(f"the stream to host {self.name} was lost: {self.lost}")
