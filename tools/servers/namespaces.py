"""Opens sockets and looks up names from outside a container, in its network namespace."""

from __future__ import annotations

import asyncio
import ctypes
import re
import socket
import struct
from contextlib import suppress
from pathlib import Path

RESOLVER = ("127.0.0.11", 53)
_ADDRESS = re.compile(rb"\0\x01\0\x01.{4}\0\x04(.{4})", re.DOTALL)
"""The end of an A record: type, class, lifetime, length and address."""
_libc = ctypes.CDLL(None, use_errno=True)


def enter(namespace: Path) -> None:
    """Move this thread into a network namespace; the sockets that it then opens stay there."""
    with namespace.open("rb") as opened:
        if _libc.setns(opened.fileno(), 0):
            raise OSError(ctypes.get_errno(), f"can't enter {namespace}")


async def look_up(namespace: Path, name: str, timeout: float) -> list[str]:
    """Ask Docker's resolver in a container for a name's addresses; none if it doesn't reply."""
    labels = b"".join(bytes([len(label)]) + label for label in name.encode().split(b"."))
    query = struct.pack("!6H", 1, 0x100, 1, 0, 0, 0) + labels + struct.pack("!B2H", 0, 1, 1)
    with suppress(OSError):  # Docker passes an unknown name on to servers that don't exist.
        answer = await _ask(namespace, query, timeout)
        return sorted(map(socket.inet_ntoa, _ADDRESS.findall(answer[len(query) :])))
    return []


async def _ask(namespace: Path, request: bytes, timeout: float) -> bytes:
    """Send a datagram to the resolver of a network namespace, and return the response."""
    enter(namespace)
    loop = asyncio.get_running_loop()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as own:
        async with asyncio.timeout(timeout):
            await loop.sock_connect(own, RESOLVER)
            await loop.sock_sendall(own, request)
            return await loop.sock_recv(own, 4096)
