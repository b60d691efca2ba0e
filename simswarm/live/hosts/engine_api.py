"""A minimal asynchronous Engine API client for the dockerd of a host.

Each request uses a new connection and has no timeout; cancel its task to abort it. Requests specify
no API version, so the engine uses its newest.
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
from simswarm.swarm.base.json_types import JsonObject


class EngineAPI:
    """An asynchronous HTTP client for the API of one Docker Engine.

    All requests raise `ApiError` if the engine refuses, and `OSError` if it doesn't respond.
    """

    def __init__(self, connect: Callable[[], socket.socket]) -> None:
        self._connect = connect

    async def get(self, path: str, **query: object) -> Any:
        """Send a GET request, and return the decoded JSON response."""
        return msgspec.json.decode(await self.send("GET", path, None, **query))

    async def post(self, path: str, body: JsonObject | None = None, **query: object) -> Any:
        """Send a JSON body, and return the decoded response, or None if the response is empty."""
        response = await self.send("POST", path, body, **query)
        return msgspec.json.decode(response) if response.strip() else None

    async def send(
        self, method: str, path: str, body: JsonObject | None = None, **query: object
    ) -> bytes:
        """Send a request, and return the body of its response."""
        content = b"" if body is None else msgspec.json.encode(body)
        # With HTTP/1.0 the response has no chunks, and ends with the connection.
        head = (
            f"{method} {quote(path)}?{urlencode(query)} HTTP/1.0\r\nHost: docker\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(content)}\r\n\r\n"
        )
        reader, writer = await asyncio.open_unix_connection(sock=self._connect())
        with contextlib.closing(writer):
            writer.write(head.encode() + content)
            return parse_response_body(await reader.read())


def parse_response_body(response: bytes) -> bytes:
    """Return the body of an engine's response to an HTTP/1.0 request.

    Raises:
        ApiError: The response is an error.
        ConnectionResetError: It is incomplete.
    """
    head, gap, body = response.partition(b"\r\n\r\n")
    # dockerd ends all JSON with a newline.
    is_json = b"application/json" in head.lower()
    if not gap or (is_json and body and not body.endswith(b"\n")):
        raise ConnectionResetError("the engine has closed the connection")
    status = int(head.split()[1])
    if status >= HTTPStatus.BAD_REQUEST:
        message = msgspec.json.decode(body)["message"] if is_json else body.decode().strip()
        raise ApiError(status, message)
    return body
