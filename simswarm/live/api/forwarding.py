"""Forward a Docker client's HTTP request to the dockerd of a host."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import closing, suppress

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from simswarm.docker.api.errors import ApiError
from simswarm.live.hosts.engine_api import EngineAPI, parse_response_body
from simswarm.live.hosts.host import Host
from simswarm.swarm.base.json_types import JsonObject

CHUNK_BYTES = 64 * 1024
_OWN_HEADERS = (b"connection", b"content-length", b"transfer-encoding", b"expect")


class ForwardedResponse(Response):
    """An HTTP response that is relayed unchanged from a host's dockerd.

    It closes the connection, so that the client's next request is routed again.
    """

    def __init__(self, host: Host, http: Request, content: bytes | None = None) -> None:
        """Prepare to forward the request `http`; `content` is its body, if already read."""
        super().__init__()
        self._host = host
        self._http = http
        self._content = content

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        responses, requests = await asyncio.open_connection(sock=self._host.open_channel("engine"))
        with closing(requests), suppress(ConnectionError):
            async for part in _stream_request(self._http, self._content, b"1.1"):
                requests.write(part)
                await requests.drain()
            from_client, to_client = scope["state"]["hijack"]()
            sending = asyncio.create_task(_copy_stream(from_client, requests))
            with closing(to_client):
                try:
                    if not await _copy_stream(responses, to_client, ends_output=False):
                        to_client.write(_build_unavailable_response(self._host))
                finally:
                    sending.cancel()


async def forward_and_decode(host: Host, http: Request, content: bytes) -> JsonObject:
    """Forward a request with the body `content` to a host's dockerd, and return the JSON response.

    Raises:
        ApiError: dockerd doesn't run, or refuses the request.
    """
    responses, requests = await asyncio.open_connection(sock=host.open_channel("engine"))
    with closing(requests):
        async for part in _stream_request(http, content, b"1.0"):  # The response has no chunks.
            requests.write(part)
        try:
            return dict(msgspec.json.decode(parse_response_body(await responses.read())))
        except ConnectionError:
            raise ApiError(503, _format_host_down(host)) from None


async def _stream_request(
    http: Request, content: bytes | None, version: bytes
) -> AsyncIterator[bytes]:
    target = http.scope["raw_path"] + b"?" + http.scope["query_string"]
    headers = [pair for pair in http.scope["headers"] if pair[0] not in _OWN_HEADERS]
    headers.append((b"connection", b"Upgrade" if "upgrade" in http.headers else b"close"))
    is_chunked = content is None and "transfer-encoding" in http.headers
    if is_chunked:
        headers.append((b"transfer-encoding", b"chunked"))
    elif content is not None:
        headers.append((b"content-length", b"%d" % len(content)))
    else:
        headers.append((b"content-length", http.headers.get("content-length", "0").encode()))
    yield b"%b %b HTTP/%b\r\n" % (http.method.encode(), target, version)
    yield b"".join(b"%b: %b\r\n" % pair for pair in headers) + b"\r\n"
    if content is not None:
        yield content
        return
    async for part in http.stream():
        if part:
            yield b"%x\r\n%b\r\n" % (len(part), part) if is_chunked else part
    if is_chunked:
        yield b"0\r\n\r\n"


async def _copy_stream(
    source: asyncio.StreamReader, target: asyncio.StreamWriter, *, ends_output: bool = True
) -> bool:
    """Copy one direction of a connection until EOF; return True if any data was copied."""
    has_copied = False
    with suppress(OSError):
        while data := await source.read(CHUNK_BYTES):
            has_copied = True
            target.write(data)
            await target.drain()
        if ends_output:
            target.write_eof()
    return has_copied


def _format_host_down(host: Host) -> str:
    return f"The host of {host.name} is powered off; select another node with `live env NODE`."


def _build_unavailable_response(host: Host) -> bytes:
    head = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nConnection: close"
    return f"{head}\r\n\r\n".encode() + msgspec.json.encode({"message": _format_host_down(host)})


async def fetch_engine_info(host: Host) -> JsonObject:
    """Return the response of a host's dockerd to `/info`.

    Raises:
        ApiError: dockerd doesn't run, or refuses the request.
    """
    try:
        return dict(await EngineAPI(lambda: host.open_channel("engine")).get("/info"))
    except ConnectionError:
        raise ApiError(503, _format_host_down(host)) from None
