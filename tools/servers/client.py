"""Sends HTTP requests from a network namespace, and records the outcome of each request."""

from __future__ import annotations

import asyncio
import re
import socket
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from tools.servers.cases import Outcome, Request
from tools.servers.namespaces import enter, look_up

LOOKUP_TIMEOUT = 1.0
Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@dataclass
class Client:
    """The client of one flow."""

    flow: str
    namespace: Path
    host: str
    """An address, or a name that is looked up for each new connection."""
    timeout: float
    path: str = "/?takes=0.01"
    port: int = 80
    _idle: list[Connection] = field(default_factory=list)

    async def keep_connections(self, count: int) -> None:
        """Open and use a connection for each of the next `count` requests."""
        for _ in range(count):
            connection = await self._connect()
            await self._get(connection)
            self._idle.append(connection)

    async def send(self, rate: float, until: Callable[[int], bool]) -> list[Request]:
        """Send requests per second until `until(number sent)` holds, and wait for their ends."""
        began, running = time.time(), list[Awaitable[Request]]()
        while not until(len(running)):
            running.append(asyncio.create_task(self.request()))
            await asyncio.sleep(began + len(running) / rate - time.time())
        return await asyncio.gather(*running)

    async def request(self) -> Request:
        """Send one request."""
        sent, connection = time.time(), None
        outcome: Outcome
        try:
            async with asyncio.timeout(self.timeout):
                connection = self._idle.pop() if self._idle else await self._connect()
                outcome = await self._get(connection)
        except socket.gaierror:
            outcome = "no address"
        except ConnectionRefusedError:
            outcome = "refused"
        except (ConnectionError, asyncio.IncompleteReadError):
            outcome = "closed"
        except OSError:  # also "no route to host", which is a timeout of ARP
            outcome = "timeout"
        if connection:
            connection[1].close()
        return Request(self.flow, sent, time.time() - sent, outcome)

    async def _connect(self) -> Connection:
        addresses = [self.host]
        if not self.host[0].isdigit():
            addresses = await look_up(self.namespace, self.host, LOOKUP_TIMEOUT)
        if not addresses:
            raise socket.gaierror(self.host)
        enter(self.namespace)
        own = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        try:
            await asyncio.get_running_loop().sock_connect(own, (addresses[0], self.port))
        except BaseException:
            own.close()
            raise
        return await asyncio.open_connection(sock=own)

    async def _get(self, connection: Connection) -> Outcome:
        reader, writer = connection
        writer.write(f"GET {self.path} HTTP/1.1\r\nHost: {self.host}\r\n\r\n".encode())
        head = await reader.readuntil(b"\r\n\r\n")
        if length := re.search(rb"Content-Length: (\d+)", head):
            await reader.readexactly(int(length[1]))
        else:
            await reader.readuntil(b"0\r\n\r\n")
        status = int(head.split()[1])
        assert status in (200, 502, 504), head
        return "ok" if status == 200 else "bad gateway"
