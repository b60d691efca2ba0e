"""Read an HTTP response from a stream, and discard its body.

Source: RFC 9112, sections 6.3 and 9.3.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from http import HTTPStatus
from typing import NamedTuple

CHUNK_BYTES = 256 * 1024


class Response(NamedTuple):
    """The status and headers of an HTTP response."""

    status: int
    headers: Mapping[str, str]
    """Header values, keyed by lowercase name."""
    is_keep_alive: bool


async def read_response(reader: asyncio.StreamReader) -> Response:
    """Read a complete response, skipping informational (1xx) responses.

    Raises:
        asyncio.IncompleteReadError: The connection was closed before the response was complete.
        ValueError, asyncio.LimitOverrunError: The data is not valid HTTP.
    """
    version, status, *_ = (await reader.readuntil(b"\n")).decode("latin-1").split()
    if not version.startswith("HTTP/1."):
        raise ValueError(version)
    headers = await _read_headers(reader)
    if int(status) < HTTPStatus.OK:
        return await read_response(reader)
    default = "close" if version == "HTTP/1.0" else "keep-alive"
    is_keep_alive = "close" not in headers.get("connection", default).lower()
    if "chunked" in headers.get("transfer-encoding", "").lower():
        while size := int((await reader.readuntil(b"\n")).partition(b";")[0], 16):
            await _discard_bytes(reader, size + len(b"\r\n"))
        await _read_headers(reader)
    elif "content-length" in headers:
        await _discard_bytes(reader, int(headers["content-length"]))
    elif int(status) not in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED):
        is_keep_alive = False
        while await reader.read(CHUNK_BYTES):
            pass
    return Response(int(status), headers, is_keep_alive)


async def _read_headers(reader: asyncio.StreamReader) -> dict[str, str]:
    headers = {}
    while line := (await reader.readuntil(b"\n")).strip():
        name, _, value = line.decode("latin-1").partition(":")
        headers[name.lower()] = value.strip()
    return headers


async def _discard_bytes(reader: asyncio.StreamReader, size: int) -> None:
    while size > 0:
        size -= len(await reader.readexactly(min(size, CHUNK_BYTES)))
