"""Send HTTPS requests to servers outside the swarm, with certificates on both sides.

    Post ──> a new connection with the newest certificate ──> Posted, before the timeout

It uses HTTP/1.0, where the end of the connection marks the end of the answer.

Source: RFC 1945; swarmkit ca/external.go (makeExternalSignRequest).
Not here: the requests (`pki/cfssl.py`); simulated servers (`sim/external_cas.py`).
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
"""Maximum size of an answer's head."""


class HTTPSClient:
    """The open requests of one node."""

    def __init__(self, tls: TLSContexts, answered: Callable[[Posted], None]) -> None:
        self._tls = tls
        self._answered = answered
        self._asking: set[asyncio.Task[None]] = set()

    def post(self, post: Post) -> None:
        """Send a request; `answered` is called with the answer or an error."""
        task = spawn(self._ask(post))
        self._asking.add(task)
        task.add_done_callback(self._asking.discard)

    def close(self) -> None:
        """Cancel all requests."""
        for task in tuple(self._asking):
            task.cancel()

    async def _ask(self, post: Post) -> None:
        try:
            async with asyncio.timeout(post.timeout / SECOND):
                posted = await self._exchange(post)
        except TimeoutError:
            posted = Posted(post.id, error="the request timed out")
        except (InvalidSpec, OSError, ValueError, asyncio.IncompleteReadError) as error:
            posted = Posted(post.id, error=str(error) or type(error).__name__)
        self._answered(posted)

    async def _exchange(self, post: Post) -> Posted:
        host, port, path = parse_url(post.url)
        context = self._tls.for_outside(post.trust)
        reader, writer = await asyncio.open_connection(host, port, ssl=context, limit=HEAD_BYTES)
        try:
            if not post.body:
                return Posted(post.id)
            writer.write(_request(host, path, post.body))
            return await _answer(reader, post)
        finally:
            writer.transport.abort()  # Don't wait for an orderly end.


def _request(host: str, path: str, body: bytes) -> bytes:
    head = (
        f"POST {path} HTTP/1.0\r\nHost: {host}\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    )
    return head.encode("ascii") + body


async def _answer(reader: asyncio.StreamReader, post: Post) -> Posted:
    """Read an answer.

    Raises:
        ValueError, asyncio.IncompleteReadError: not an HTTP answer.
    """
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except asyncio.LimitOverrunError:
        raise ValueError("malformed HTTP response") from None
    protocol, status, *_ = [*head.split(b"\r\n")[0].split(), b"", b""]
    if not protocol.startswith(b"HTTP/1.") or not status.isdigit():
        raise ValueError("malformed HTTP response")
    parts, left = [], post.max_response_bytes
    while left and (part := await reader.read(left)):
        parts.append(part)
        left -= len(part)
    return Posted(post.id, b"".join(parts), int(status))
