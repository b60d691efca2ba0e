"""The HTTP that a stand-in speaks: `GET /?size=BYTES`, with a few headers of its own."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import NamedTuple

TO = "x-simswarm-to"
"""In a request to a proxy: `SERVICE:PORT`, or a selector in place of the service."""
TIMEOUT = "x-simswarm-timeout"
"""In a request: the seconds for which its sender waits."""
NAME = "x-simswarm-name"
"""In a call: the name that the caller has looked up."""
TASK = "x-simswarm-task"
"""In an answer: the task, such as `web.2`."""
UPSTREAM = "x-simswarm-upstream"
"""In a proxy's answer: the service to which it has passed the request."""
CAUSE = "x-simswarm-cause"
"""In an answer with an error: a `Cause` as a JSON object."""
DEFAULT_SIZE = 4096


class Cause(NamedTuple):
    """The last failed call of a chain. Without a caller, the callee itself has failed."""

    caller: str
    callee: str
    error: str
    detail: str = ""


class Head(NamedTuple):
    """The words of a message's first line, and its headers by their names in lower case."""

    words: list[str]
    headers: Mapping[str, str]


async def read_head(reader: asyncio.StreamReader) -> Head:
    """Read a message up to its body.

    Raises:
        OSError: the connection has ended, or doesn't carry HTTP.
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
    """Read the body of a message that gives its length.

    Raises:
        OSError: the connection has ended.
    """
    left = int(number(head.headers.get("content-length", ""), 0))
    while left > 0:
        if not (piece := await reader.read(left)):
            raise ConnectionResetError
        left -= len(piece)


def encoded(first_line: str, headers: Mapping[str, object]) -> bytes:
    """Return a message up to its body."""
    lines = (first_line, *(f"{name.title()}: {value}" for name, value in headers.items()))
    return "\r\n".join((*lines, "", "")).encode()


def number(text: str, default: float) -> float:
    """Return the value of a decimal number without a sign; `default` for any other text."""
    return float(text) if text.replace(".", "", 1).isdecimal() else default
