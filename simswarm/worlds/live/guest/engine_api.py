"""Talk to the dockerd of this host. Docker's client library takes too long to import."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any
from urllib.parse import urlencode

from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.worlds.live.guest.boot import ENGINE_SOCKET

MAX_LINE_BYTES = 16 * 1024 * 1024


async def answers(method: str, path: str, body: bytes = b"", /, **query: str) -> AsyncIterator[Any]:
    """Send a request, and yield the JSON values of its answer as they arrive.

    Raises:
        OSError: the engine doesn't run, or has ended.
        NotFound: it has no such object.
        InvalidSpec: it refuses for another reason.
    """
    reader, writer = await asyncio.open_unix_connection(ENGINE_SOCKET, limit=MAX_LINE_BYTES)
    with contextlib.closing(writer):
        # With HTTP/1.0 an answer has no chunks, and ends with its connection.
        head = f"{method} {path}?{urlencode(query)} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n"
        writer.write(head.encode() + body)
        try:
            status = int((await reader.readuntil(b"\r\n\r\n")).split()[1])
        except asyncio.IncompleteReadError:
            raise ConnectionResetError("the engine has ended") from None
        if status >= 400:
            error = NotFound if status == 404 else InvalidSpec
            raise error((await reader.read()).decode(errors="replace").strip())
        while (text := await reader.readline()).endswith(b"\n"):
            yield json.loads(text)


async def ask(method: str, path: str, body: bytes = b"", /, **query: str) -> list[Any]:
    """Send a request, and return all values of its answer. It raises as `answers` does."""
    return [value async for value in answers(method, path, body, **query)]
