"""A minimal Engine API client for this host's dockerd; the Docker SDK is too slow to import."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncGenerator, AsyncIterator
from typing import Any
from urllib.parse import urlencode

from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.worlds.live.guest.boot import ENGINE_SOCKET

MAX_LINE_BYTES = 16 * 1024 * 1024


async def stream(
    method: str, path: str, body: bytes = b"", /, **query: str
) -> AsyncGenerator[Any, None]:
    """Send a request, and yield the JSON values in the response as they arrive.

    Raises:
        OSError: The engine is not running, or closed the connection.
        NotFound: The engine responded with status 404.
        InvalidSpec: The engine responded with another error status.
    """
    async with _open_response(method, path, body, query) as reader:
        while (text := await reader.readline()).endswith(b"\n"):
            yield json.loads(text)


async def read(path: str, /, **query: str) -> bytes:
    """Send a GET request, and return the bytes of the response. See `stream` for errors."""
    async with _open_response("GET", path, b"", query) as reader:
        return await reader.read()


@contextlib.asynccontextmanager
async def _open_response(
    method: str, path: str, body: bytes, query: dict[str, str]
) -> AsyncIterator[asyncio.StreamReader]:
    reader, writer = await asyncio.open_unix_connection(ENGINE_SOCKET, limit=MAX_LINE_BYTES)
    with contextlib.closing(writer):
        # An HTTP/1.0 response is not chunked, and ends when the connection closes.
        head = f"{method} {path}?{urlencode(query)} HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n"
        writer.write(head.encode() + body)
        try:
            status = int((await reader.readuntil(b"\r\n\r\n")).split()[1])
        except asyncio.IncompleteReadError:
            raise ConnectionResetError("the Docker engine closed the connection") from None
        if status >= 400:
            error = NotFound if status == 404 else InvalidSpec
            raise error((await reader.read()).decode(errors="replace").strip())
        yield reader


async def request(method: str, path: str, body: bytes = b"", /, **query: str) -> list[Any]:
    """Send a request, and return all JSON values in the response. See `stream` for errors."""
    return [value async for value in stream(method, path, body, **query)]
