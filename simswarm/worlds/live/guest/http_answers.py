"""Read the answer to an HTTP request from a stream, and discard its body.

Source: RFC 9112, sections 6.3 and 9.3.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from http import HTTPStatus
from typing import NamedTuple

CHUNK_BYTES = 256 * 1024


class Answer(NamedTuple):
    """An answer without its body."""

    status: int
    headers: Mapping[str, str]
    """By their names in lower case."""
    keeps_connection: bool


async def read_answer(reader: asyncio.StreamReader) -> Answer:
    """Read a whole answer.

    Raises:
        asyncio.IncompleteReadError: the connection was closed before the answer's end.
        ValueError, asyncio.LimitOverrunError: it isn't HTTP.
    """
    version, status, *_ = (await reader.readuntil(b"\n")).decode("latin-1").split()
    if not version.startswith("HTTP/1."):
        raise ValueError(version)
    headers = await _read_headers(reader)
    if int(status) < HTTPStatus.OK:
        return await read_answer(reader)
    default = "close" if version == "HTTP/1.0" else "keep-alive"
    keeps_connection = "close" not in headers.get("connection", default).lower()
    if "chunked" in headers.get("transfer-encoding", "").lower():
        while size := int((await reader.readuntil(b"\n")).partition(b";")[0], 16):
            await _discard(reader, size + len(b"\r\n"))
        await _read_headers(reader)
    elif "content-length" in headers:
        await _discard(reader, int(headers["content-length"]))
    elif int(status) not in (HTTPStatus.NO_CONTENT, HTTPStatus.NOT_MODIFIED):
        keeps_connection = False
        while await reader.read(CHUNK_BYTES):
            pass
    return Answer(int(status), headers, keeps_connection)


async def _read_headers(reader: asyncio.StreamReader) -> dict[str, str]:
    headers = {}
    while line := (await reader.readuntil(b"\n")).strip():
        name, _, value = line.decode("latin-1").partition(":")
        headers[name.lower()] = value.strip()
    return headers


async def _discard(reader: asyncio.StreamReader, size: int) -> None:
    while size > 0:
        size -= len(await reader.readexactly(min(size, CHUNK_BYTES)))
