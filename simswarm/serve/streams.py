"""Streaming HTTP responses: chunked responses and hijacked connections."""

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
STDOUT = 1
STDERR = 2
ENGINE_ERROR = 3
Chunks = AsyncGenerator[bytes, None]


def encode_json_line(value: object) -> bytes:
    """Encode a value as one line of JSON."""
    return msgspec.json.encode(value) + b"\n"


def frame(stream: int, data: bytes, *, tty: bool) -> bytes:
    """Encode container output with Docker's multiplexing header, or with CRLF for a TTY."""
    return data.replace(b"\n", b"\r\n") if tty else struct.pack(">BxxxI", stream, len(data)) + data


async def run_until_disconnect(http: Request, work: Awaitable[Any]) -> Any:
    """Await `work`; cancel it and raise `ClientDisconnect` if the client disconnects first."""
    task = asyncio.ensure_future(work)
    disconnect = asyncio.ensure_future(http.receive())
    try:
        await asyncio.wait((task, disconnect), return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            raise ClientDisconnect
        return task.result()
    finally:
        task.cancel()
        disconnect.cancel()


class Stream(StreamingResponse):
    """A chunked response that closes its generator as soon as the client disconnects."""

    def __init__(self, chunks: Chunks, media_type: str | None = None) -> None:
        super().__init__(chunks, media_type=media_type)
        self._chunks = chunks

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async with aclosing(self._chunks):
            await self.stream_response(send)


class RawStream(Response):
    """The response to `exec` and `attach`: a hijacked connection with raw bytes in both directions.

    ASGI does not support this upgrade, so `listener.py` adds `hijack` to each connection's state.
    """

    def __init__(
        self, handler: Callable[[asyncio.StreamReader], Chunks], media_type: str | None
    ) -> None:
        """Wrap a handler that reads the client's input and yields output, which may be empty."""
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
                        if _is_disconnected(writer):
                            break
        finally:
            writer.close()


def _is_disconnected(writer: asyncio.StreamWriter) -> bool:
    """Return True if the client has disconnected, rather than only closed its write side."""
    if writer.is_closing():
        return True
    poller = select.poll()
    poller.register(writer.get_extra_info("socket").fileno(), select.POLLHUP)
    return bool(poller.poll(0))
