"""Answers that come in parts: chunked ones, and connections that are taken over from HTTP."""

from __future__ import annotations

import asyncio
import select
import struct
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from typing import Any

import msgspec
from starlette.datastructures import Headers
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

POLL_SECONDS = 0.05
STDOUT, STDERR, ENGINE_ERROR = 1, 2, 3
Chunks = AsyncGenerator[bytes, None]


def json_line(value: object) -> bytes:
    """Encode a value as one line of JSON."""
    return msgspec.json.encode(value) + b"\n"


def frame(stream: int, data: bytes, *, tty: bool) -> bytes:
    """Encode output of a container: with Docker's header, or as a terminal shows it."""
    return data.replace(b"\n", b"\r\n") if tty else struct.pack(">BxxxI", stream, len(data)) + data


async def while_connected(http: Request, work: Awaitable[Any]) -> Any:
    """Await something; cancel it and raise `ClientDisconnect` if the client leaves first."""
    task, departure = asyncio.ensure_future(work), asyncio.ensure_future(http.receive())
    try:
        await asyncio.wait((task, departure), return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            raise ClientDisconnect
        return task.result()
    finally:
        task.cancel()
        departure.cancel()


class Stream(StreamingResponse):
    """A chunked answer whose source is closed as soon as the client leaves."""

    def __init__(self, chunks: Chunks, media_type: str | None = None) -> None:
        super().__init__(chunks, media_type=media_type)
        self._chunks = chunks

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async with aclosing(self._chunks):
            await self.stream_response(send)


class RawStream(Response):
    """The answer of `exec` and `attach`: raw bytes in both directions.

    ASGI has no such upgrade. `server.py` provides `hijack` in the state of each connection.
    """

    def __init__(
        self, handler: Callable[[asyncio.StreamReader], Chunks], media_type: str | None
    ) -> None:
        """`handler` gets the client's input and yields the output; an empty chunk sends nothing."""
        super().__init__()
        self._handler = handler
        self._type = media_type or "application/vnd.docker.raw-stream"

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        reader, writer = scope["state"]["hijack"]()
        upgraded = b"101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp"
        status = upgraded if "upgrade" in Headers(scope=scope) else b"200 OK"
        kind = f"Content-Type: {self._type}".encode()
        writer.write(b"HTTP/1.1 %b\r\n%b\r\n\r\n" % (status, kind))
        try:
            # docker-py loses output that arrives before it has read the header.
            await asyncio.sleep(3 * POLL_SECONDS)
            with suppress(ConnectionError):
                async with aclosing(self._handler(reader)) as chunks:
                    async for chunk in chunks:
                        writer.write(chunk)
                        await writer.drain()
                        if _is_gone(writer):
                            break
        finally:
            writer.close()


def _is_gone(writer: asyncio.StreamWriter) -> bool:
    """Tell a client that has left from one that has only closed its input."""
    if writer.is_closing():
        return True
    poller = select.poll()
    poller.register(writer.get_extra_info("socket").fileno(), select.POLLHUP)
    return bool(poller.poll(0))
