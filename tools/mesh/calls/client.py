"""Sends the requests of a flow to real echo servers, and records the outcome of each."""

from __future__ import annotations

import asyncio
import random
import socket
import time
from collections import deque
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import cast

from tools.mesh.calls.cases import RATE, TIMEOUT, Flow, Outcome, Request
from tools.mesh.client import classify_error


class Connection(asyncio.Protocol):
    """A connection on which each request and each response is one byte."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self._responses: deque[asyncio.Future[None]] = deque()
        """The outstanding responses. Those of requests that have timed out are cancelled."""

    @property
    def is_idle(self) -> bool:
        return all(response.done() for response in self._responses)

    async def request(self) -> None:
        """Send a request, and wait for its response."""
        response: asyncio.Future[None] = asyncio.Future()
        self._responses.append(response)
        self.transport.write(b"?")
        await response

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        for _ in data:
            response = self._responses.popleft()
            if not response.done():
                response.set_result(None)

    def connection_lost(self, error: Exception | None) -> None:
        for response in self._responses:
            if not response.done():
                response.set_exception(error or ConnectionResetError())


@dataclass(slots=True, eq=False, repr=False)
class Client:
    """The client of one flow."""

    flow: Flow
    resolve: Callable[[], Awaitable[list[str]]]
    """The lookup of the server's addresses, which finds none if the name is unknown."""
    port: int
    origin: float
    """The value of `time.monotonic` at time 0."""
    timeout: float = TIMEOUT
    _addresses: list[str] = field(default_factory=list, init=False)
    _persistent: list[Connection] = field(default_factory=list, init=False)

    async def send_all(self, slots: range) -> tuple[Request, ...]:
        """Send one request at a random time in each slot, and wait for all outcomes."""
        running = []
        for slot in slots:
            await asyncio.sleep(self.origin + (slot + random.random()) / RATE - time.monotonic())
            running.append(asyncio.create_task(self.send()))
        requests = await asyncio.gather(*running)
        self.close()
        return tuple(requests)

    async def send(self) -> Request:
        """Send one request, and wait for its outcome."""
        sent = time.monotonic()
        outcome: Outcome = "answered"
        try:
            async with asyncio.timeout(self.timeout):
                await self._exchange()
        except socket.gaierror:
            outcome = "unknown host"
        except OSError as error:
            outcome = classify_error(error)
        return Request(round(sent - self.origin, 2), round(time.monotonic() - sent, 2), outcome)

    def close(self) -> None:
        """Close the persistent connections."""
        for connection in self._persistent:
            connection.transport.close()

    async def _exchange(self) -> None:
        if connection := self._find_reusable_connection():
            try:
                await self._request_on(connection)
                return
            except ConnectionError:
                # As in the model, an external client resends the request, but a task doesn't.
                if self.flow.route == "vip":
                    raise
        await self._request_on(await self._connect())

    def _find_reusable_connection(self) -> Connection | None:
        for connection in self._persistent:
            has_capacity = connection.is_idle or self.flow.client == "kept"
            if has_capacity and not connection.transport.is_closing():
                return connection
        return None

    async def _connect(self) -> Connection:
        if self.flow.client != "once" or not self._addresses:
            self._addresses = await self.resolve()
        if not self._addresses:
            raise socket.gaierror(f"{self.flow.service} is unknown")
        loop = asyncio.get_running_loop()
        _, connection = await loop.create_connection(Connection, self._addresses[0], self.port)
        if self.flow.client in ("kept", "pool") and self._find_reusable_connection() is None:
            self._persistent.append(connection)
        return connection

    async def _request_on(self, connection: Connection) -> None:
        """Send a request. After a timeout, use the connection only for the requests still open."""
        try:
            await connection.request()
        except asyncio.CancelledError:
            if connection in self._persistent:
                self._persistent.remove(connection)
            raise
        finally:
            if connection.is_idle and connection not in self._persistent:
                connection.transport.close()
