"""Records what a client on each host sees: names, and the outcomes of its requests.

A client is a container of `docker run --network`. Every 150 ms it looks up `tasks.web`, and sends
one request to a random address of the answer. The sockets are opened from outside, in the
container's network namespace.
"""

from __future__ import annotations

import asyncio
import ctypes
import random
import re
import socket
import struct
from collections import Counter
from contextlib import suppress
from itertools import count
from pathlib import Path
from threading import Thread

from tools.realswarm.bed import Host
from tools.realswarm.watching import Watcher

NETWORK, SERVICE = "appnet", "web"
PERIOD, TIMEOUT = 0.15, 1.0
"""Seconds between two requests, and for a look-up with its request."""
RESOLVER = ("127.0.0.11", 53)
_ADDRESS = re.compile(rb"\0\x01\0\x01.{4}\0\x04(.{4})", re.DOTALL)
"""The end of an A record: type, class, lifetime, length and address."""
_libc = ctypes.CDLL(None, use_errno=True)


class Client:
    """The client of one host, from the start of its container until `stop`."""

    def __init__(self, watcher: Watcher, host: Host) -> None:
        self._watcher, self._host = watcher, host
        self._container = host.network_of("client")
        self._is_on = True
        self._answer: list[str] | None = None
        self._answered = 0.0
        """The time of the newest look-up that has ended."""
        self._had_address = False
        self._served: Counter[int] = Counter()
        self._thread = Thread(target=lambda: asyncio.run(self._run()), daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Stop; requests that are under way aren't recorded."""
        self._is_on = False
        self._thread.join()
        for second, ok in self._served.items():
            self._watcher.put("served", second, client=self._host.name, name=SERVICE, ok=ok)

    async def _run(self) -> None:
        running: set[asyncio.Task[None]] = set()
        began = self._watcher.now()
        for tick in count(1):
            if not self._is_on:
                return
            running = {task for task in running if not task.done()}
            running.add(asyncio.create_task(self._request()))
            await asyncio.sleep(began + tick * PERIOD - self._watcher.now())

    async def _request(self) -> None:
        t = self._watcher.now()
        addresses = await look_up(self._container, f"tasks.{SERVICE}", TIMEOUT)
        self._on_answer(t, addresses)
        result = await self._get(addresses, t + TIMEOUT - self._watcher.now())
        if not result:
            self._served[int(t)] += 1
        elif self._had_address:
            self._watcher.put("request", t, client=self._host.name, name=SERVICE, result=result)

    def _on_answer(self, t: float, addresses: list[str]) -> None:
        if t > self._answered:
            self._answered = t
            self._had_address = self._had_address or bool(addresses)
            if addresses != self._answer:
                self._answer, name = addresses, f"tasks.{SERVICE}"
                self._watcher.put("lookup", t, client=self._host.name, name=name, answer=addresses)

    async def _get(self, addresses: list[str], timeout: float) -> str:
        """Send a request; return the reason if it fails."""
        if not addresses:
            return "no address"
        server, request = (random.choice(addresses), 80), b"GET / HTTP/1.0\r\n\r\n"
        try:
            answer = await _ask(self._container, socket.SOCK_STREAM, server, request, timeout)
        except OSError as error:
            return "refused" if isinstance(error, ConnectionRefusedError) else "timeout"
        return "" if answer else "closed early"


def enter(namespace: Path) -> None:
    """Move this thread into a network namespace; the sockets that it then opens stay there."""
    with namespace.open("rb") as opened:
        if _libc.setns(opened.fileno(), 0):
            raise OSError(ctypes.get_errno(), f"can't enter {namespace}")


async def look_up(namespace: Path, name: str, timeout: float) -> list[str]:
    """Ask Docker's resolver in a container for a name's addresses; none if it doesn't answer."""
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!B2H", 0, 1, 1)
    with suppress(OSError):  # Docker passes an unknown name on to servers that don't exist.
        answer = await _ask(namespace, socket.SOCK_DGRAM, RESOLVER, query, timeout)
        return sorted(map(socket.inet_ntoa, _ADDRESS.findall(answer[len(query) :])))
    return []


async def _ask(
    namespace: Path, kind: int, server: tuple[str, int], request: bytes, timeout: float
) -> bytes:
    """Send a request from a network namespace; return the beginning of the answer."""
    enter(namespace)
    loop = asyncio.get_running_loop()
    with socket.socket(socket.AF_INET, kind | socket.SOCK_NONBLOCK) as own:
        async with asyncio.timeout(timeout):
            await loop.sock_connect(own, server)
            await loop.sock_sendall(own, request)
            return await loop.sock_recv(own, 4096)
