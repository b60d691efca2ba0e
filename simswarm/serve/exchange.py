"""Process one Engine API request and its response, and apply any injected API faults."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable

import msgspec
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Message, Send

from simswarm.serve.api_faults import ActiveFault, OpenRequest, ToolRequest
from simswarm.serve.daemons import Engines
from simswarm.serve.request import json_response
from simswarm.serve.streams import POLL_SECONDS, RawStream, Stream, run_until_disconnect

LOGGED_BODY_LIMIT = 2**20


def decode_body_for_log(content: bytes) -> object:
    """Decode a request body for the request log, as described in `ToolRequest.body`."""
    if not 0 < len(content) <= LOGGED_BODY_LIMIT:
        return None
    try:
        return msgspec.json.decode(content)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return content.decode(errors="replace")


class ApiExchange:
    """One request/response exchange. Methods raise `ClientDisconnect` to abort the connection."""

    def __init__(self, http: Request, send: Send, engines: Engines, request: ToolRequest) -> None:
        self._http = http
        self._send = send
        self._engines = engines
        self._request = request
        self._open = OpenRequest(request, asyncio.get_running_loop().create_future())

    async def run(self, handle: Callable[[], Awaitable[Response]]) -> None:
        """Log the request, call `handle` to execute it, and send the response."""
        self._engines.requests.append(self._request)
        self._engines.faults.open.append(self._open)
        try:
            await self._send_response(await self._produce_response_with_faults(handle))
        finally:
            self._engines.faults.open.remove(self._open)

    async def _produce_response_with_faults(
        self, handle: Callable[[], Awaitable[Response]]
    ) -> Response:
        await self._wait_until_node_responds()
        triggered = self._engines.faults.trigger_first(self._request, "cut", "hang", "error")
        if (
            triggered
            and triggered.fault.when == "before"
            and (error := await self._apply_fault(triggered))
        ):
            return error
        response = await handle()
        await self._wait_until_node_responds()
        if triggered and triggered.fault.when == "during":
            self._open.interrupt("cut")
        elif triggered and triggered.fault.when == "after":
            return await self._apply_fault(triggered) or response
        return response

    async def _apply_fault(self, triggered: ActiveFault) -> Response | None:
        """Apply a triggered fault; return the injected error response, or None after a hang."""
        fault = triggered.fault
        if fault.kind == "cut":
            raise ClientDisconnect
        if fault.kind == "hang":
            end = time.monotonic() + fault.seconds
            await self._stall_while(
                lambda: triggered in self._engines.faults.active and time.monotonic() < end
            )
            await self._wait_until_node_responds()
            return None
        if fault.status in (204, 304):
            return Response(status_code=fault.status)
        return json_response({"message": fault.message}, fault.status)

    async def _wait_until_node_responds(self) -> None:
        """Wait while the node is paused, and abort the connection if the node is down."""
        host = self._engines.hosts[self._request.node]
        if host.paused:
            with self._engines.session.keep_clock_running():
                await self._stall_while(lambda: host.paused)
        if host.node is None or self._open.interruption.done():
            raise ClientDisconnect

    async def _stall_while(self, condition: Callable[[], bool]) -> None:
        """Wait while `condition` is true, unless the request is interrupted or disconnected."""

        async def wait() -> None:
            while condition() and not self._open.interruption.done():
                await asyncio.sleep(POLL_SECONDS)

        await run_until_disconnect(self._http, wait())

    async def _send_response(self, response: Response) -> None:
        http = self._http
        interruption = self._open.interruption
        self._open.is_stream = isinstance(response, Stream | RawStream)
        if interruption.done() and not self._open.is_stream and not response.body:
            raise ClientDisconnect  # Without a body, the headers would be a complete response.
        is_upgraded = isinstance(response, RawStream) and "upgrade" in http.headers
        self._request.status = 101 if is_upgraded else response.status_code
        if not self._open.is_stream:
            await response(http.scope, http.receive, self._send_asgi_message)
            return
        if not interruption.done() and self._engines.faults.trigger_first(self._request, "end"):
            self._open.interrupt("end")
        streaming = self._stream_response(response)
        await (run_until_disconnect(http, streaming) if isinstance(response, Stream) else streaming)

    async def _stream_response(self, response: Response) -> None:
        http = self._http
        interruption = self._open.interruption
        sending = asyncio.ensure_future(response(http.scope, http.receive, self._send_asgi_message))
        try:
            await asyncio.wait((sending, interruption), return_when=asyncio.FIRST_COMPLETED)
            if sending.done():
                return sending.result()
        finally:
            sending.cancel()
        if interruption.result() == "cut":
            raise ClientDisconnect
        await self._send({"type": "http.response.body"})
        return None

    async def _send_asgi_message(self, message: Message) -> None:
        """Send an ASGI message. If the response is cut off, send only half of the last chunk."""
        interruption = self._open.interruption
        is_last = message["type"] == "http.response.body" and not message.get("more_body")
        if is_last and interruption.done() and interruption.result() == "cut":
            body = message.get("body", b"")
            await self._send({**message, "body": body[: len(body) // 2], "more_body": True})
            raise ClientDisconnect
        await self._send(message)
