"""Send requests of the Engine API to the dockerd of a host.

Each request has a connection of its own and no time limit: cancel it to give up. It names no
version of the API, so the engine uses its newest.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, urlencode

import msgspec

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json


class EngineAPI:
    """The API of one engine.

    All requests raise `ApiError` if the engine refuses, and `OSError` if it doesn't answer.
    """

    def __init__(self, connect: Callable[[], socket.socket]) -> None:
        self._connect = connect

    async def get(self, path: str, **query: object) -> Any:
        """Return the JSON at a path."""
        return msgspec.json.decode(await self.send("GET", path, None, **query))

    async def post(self, path: str, body: Json | None = None, **query: object) -> Any:
        """Send JSON, and return the answer's; None if it is empty."""
        answer = await self.send("POST", path, body, **query)
        return msgspec.json.decode(answer) if answer.strip() else None

    async def send(
        self, method: str, path: str, body: Json | None = None, **query: object
    ) -> bytes:
        """Send a request, and return the body of its answer."""
        content = b"" if body is None else msgspec.json.encode(body)
        # With HTTP/1.0 the answer has no chunks, and ends with the connection.
        head = (
            f"{method} {quote(path)}?{urlencode(query)} HTTP/1.0\r\nHost: docker\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(content)}\r\n\r\n"
        )
        reader, writer = await asyncio.open_unix_connection(sock=self._connect())
        with contextlib.closing(writer):
            writer.write(head.encode() + content)
            return _body_of(await reader.read())


def _body_of(answer: bytes) -> bytes:
    head, gap, body = answer.partition(b"\r\n\r\n")
    # dockerd ends all JSON with a newline.
    is_json = b"application/json" in head.lower()
    if not gap or (is_json and body and not body.endswith(b"\n")):
        raise ConnectionResetError("the engine has closed the connection")
    status = int(head.split()[1])
    if status >= HTTPStatus.BAD_REQUEST:
        message = msgspec.json.decode(body)["message"] if is_json else body.decode().strip()
        raise ApiError(status, message)
    return body
