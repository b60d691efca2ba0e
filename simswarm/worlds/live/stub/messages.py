"""The stub's HTTP protocol: `GET /?size=BYTES`, with a few custom headers."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import NamedTuple

TO = "x-simswarm-to"
"""Request header for proxies: the destination, as `SERVICE:PORT` or `SELECTOR:PORT`."""
TIMEOUT = "x-simswarm-timeout"
"""Request header: the client's remaining timeout in seconds."""
NAME = "x-simswarm-name"
"""Request header: the DNS name that the calling stub resolved."""
TASK = "x-simswarm-task"
"""Response header: the task that served the request, such as `web.2`."""
UPSTREAM = "x-simswarm-upstream"
"""Response header of a proxy: the service to which it forwarded the request."""
CAUSE = "x-simswarm-cause"
"""Header of an error response: a `Cause`, as a JSON object."""
DEFAULT_SIZE = 4096


class Cause(NamedTuple):
    """The root cause of a failed call chain. If `caller` is empty, the callee itself failed."""

    caller: str
    callee: str
    error: str
    detail: str = ""
    upstream: str = ""
    """The service that the responding stub called, at the start of the chain."""


class Head(NamedTuple):
    """The head of an HTTP message: the words of its start line, and headers by lowercase name."""

    words: list[str]
    headers: Mapping[str, str]


async def read_head(reader: asyncio.StreamReader) -> Head:
    """Read the start line and headers of an HTTP message.

    Raises:
        OSError: The connection was closed, or the data is not HTTP.
    """
    try:
        first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")[:-2]
    except (asyncio.IncompleteReadError, asyncio.LimitOverrunError):
        raise ConnectionResetError from None
    words = first.split()
    if len(words) < 2:
        raise ConnectionResetError
    pairs = (text.partition(":") for text in lines)
    return Head(words, {name.lower(): value.strip() for name, _, value in pairs})


async def skip_body(reader: asyncio.StreamReader, head: Head) -> None:
    """Read and discard a message body, according to its Content-Length header.

    Raises:
        OSError: The connection was closed.
    """
    left = int(parse_number(head.headers.get("content-length", ""), 0))
    while left > 0:
        if not (piece := await reader.read(left)):
            raise ConnectionResetError
        left -= len(piece)


def encode_head(first_line: str, headers: Mapping[str, object]) -> bytes:
    """Serialize the start line and headers of an HTTP message."""
    lines = (first_line, *(f"{name.title()}: {value}" for name, value in headers.items()))
    return "\r\n".join((*lines, "", "")).encode()


def parse_number(text: str, default: float) -> float:
    """Parse an unsigned decimal number; return `default` if the string is not one."""
    return float(text) if text.replace(".", "", 1).isdecimal() else default
