"""Send HTTPS requests with mutual TLS to servers outside the swarm, such as an external CA.

    Post ──> a new connection with the newest certificate ──> Posted, before the timeout

The client uses HTTP/1.0, where closing the connection marks the end of the response.

Source: RFC 1945; swarmkit ca/external.go (makeExternalSignRequest).
The requests are built in `pki/cfssl.py`; simulated servers are in `sim/external_cas.py`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from simswarm.swarm.base.effects import Post, Posted
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki.cfssl import parse_url
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.tls import TLSContexts

HEAD_BYTES = 16 << 10
"""The maximum size of a response's status line and headers."""


class HTTPSClient:
    """Sends one node's HTTPS requests in background tasks."""

    def __init__(self, tls: TLSContexts, on_response: Callable[[Posted], None]) -> None:
        self._tls = tls
        self._on_response = on_response
        self._in_flight: set[asyncio.Task[None]] = set()

    def post(self, post: Post) -> None:
        """Send a request; `on_response` is called with the response or an error."""
        task = spawn(self._send_request(post))
        self._in_flight.add(task)
        task.add_done_callback(self._in_flight.discard)

    def close(self) -> None:
        """Cancel all requests."""
        for task in tuple(self._in_flight):
            task.cancel()

    async def _send_request(self, post: Post) -> None:
        try:
            async with asyncio.timeout(post.timeout / SECOND):
                posted = await self._post_over_tls(post)
        except TimeoutError:
            posted = Posted(post.id, error="the request timed out")
        except (InvalidSpec, OSError, ValueError, asyncio.IncompleteReadError) as error:
            posted = Posted(post.id, error=str(error) or type(error).__name__)
        self._on_response(posted)

    async def _post_over_tls(self, post: Post) -> Posted:
        host, port, path = parse_url(post.url)
        context = self._tls.create_external_client_context(post.trust)
        reader, writer = await asyncio.open_connection(host, port, ssl=context, limit=HEAD_BYTES)
        try:
            if not post.body:
                return Posted(post.id)
            writer.write(_encode_request(host, path, post.body))
            return await _read_response(reader, post)
        finally:
            writer.transport.abort()  # Don't wait for a graceful TLS shutdown.


def _encode_request(host: str, path: str, body: bytes) -> bytes:
    head = (
        f"POST {path} HTTP/1.0\r\nHost: {host}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    return head.encode("ascii") + body


async def _read_response(reader: asyncio.StreamReader, post: Post) -> Posted:
    """Read an HTTP response, truncating its body to `post.max_response_bytes`.

    Raises:
        ValueError, asyncio.IncompleteReadError: The data is not a valid HTTP response.
    """
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except asyncio.LimitOverrunError:
        raise ValueError("malformed HTTP response") from None
    protocol, status, *_ = [*head.split(b"\r\n")[0].split(), b"", b""]
    if not protocol.startswith(b"HTTP/1.") or not status.isdigit():
        raise ValueError("malformed HTTP response")
    parts = []
    left = post.max_response_bytes
    while left and (part := await reader.read(left)):
        parts.append(part)
        left -= len(part)
    return Posted(post.id, b"".join(parts), int(status))
