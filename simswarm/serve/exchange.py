"""Carries one request and its answer between a client and a node, with the faults on the way."""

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
from simswarm.serve.streams import POLL_SECONDS, RawStream, Stream, while_connected

LOGGED_BODY_LIMIT = 2**20


def logged_body(content: bytes) -> object:
    """Return a request's body as `ToolRequest` has it."""
    if not 0 < len(content) <= LOGGED_BODY_LIMIT:
        return None
    try:
        return msgspec.json.decode(content)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return content.decode(errors="replace")


class Exchange:
    """A request to the Engine API. Its methods raise `ClientDisconnect` to cut the connection."""

    def __init__(self, http: Request, send: Send, engines: Engines, request: ToolRequest) -> None:
        self._http, self._send, self._engines, self._request = http, send, engines, request
        self._open = OpenRequest(request, asyncio.get_running_loop().create_future())

    async def run(self, answer: Callable[[], Awaitable[Response]]) -> None:
        """Log the request, let `answer` carry it out, and send the result."""
        self._engines.requests.append(self._request)
        self._engines.faults.open.append(self._open)
        try:
            await self._deliver(await self._response(answer))
        finally:
            self._engines.faults.open.remove(self._open)

    async def _response(self, answer: Callable[[], Awaitable[Response]]) -> Response:
        await self._await_node()
        met = self._engines.faults.take(self._request, "cut", "hang", "error")
        if met and met.fault.when == "before" and (error := await self._meet(met)):
            return error
        response = await answer()
        await self._await_node()
        if met and met.fault.when == "during":
            self._open.interrupt("cut")
        elif met and met.fault.when == "after":
            return await self._meet(met) or response
        return response

    async def _meet(self, met: ActiveFault) -> Response | None:
        """Let a fault happen; return its answer, if it has one."""
        fault = met.fault
        if fault.kind == "cut":
            raise ClientDisconnect
        if fault.kind == "hang":
            end = time.monotonic() + fault.seconds
            await self._hang(lambda: met in self._engines.faults.active and time.monotonic() < end)
            await self._await_node()
            return None
        if fault.status in (204, 304):
            return Response(status_code=fault.status)
        return json_response({"message": fault.message}, fault.status)

    async def _await_node(self) -> None:
        """Wait while the node is paused, and cut the connection if it is down."""
        host = self._engines.hosts[self._request.node]
        if host.paused:
            with self._engines.session.streaming():
                await self._hang(lambda: host.paused)
        if host.node is None or self._open.interruption.done():
            raise ClientDisconnect

    async def _hang(self, holds: Callable[[], bool]) -> None:
        async def wait() -> None:
            while holds() and not self._open.interruption.done():
                await asyncio.sleep(POLL_SECONDS)

        await while_connected(self._http, wait())

    async def _deliver(self, response: Response) -> None:
        http, interruption = self._http, self._open.interruption
        self._open.is_stream = isinstance(response, Stream | RawStream)
        if interruption.done() and not self._open.is_stream and not response.body:
            raise ClientDisconnect  # the header alone would be a whole answer
        is_upgraded = isinstance(response, RawStream) and "upgrade" in http.headers
        self._request.status = 101 if is_upgraded else response.status_code
        if not self._open.is_stream:
            await response(http.scope, http.receive, self._send_part)
            return
        if not interruption.done() and self._engines.faults.take(self._request, "end"):
            self._open.interrupt("end")
        streaming = self._stream(response)
        await (while_connected(http, streaming) if isinstance(response, Stream) else streaming)

    async def _stream(self, response: Response) -> None:
        http, interruption = self._http, self._open.interruption
        sending = asyncio.ensure_future(response(http.scope, http.receive, self._send_part))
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

    async def _send_part(self, message: Message) -> None:
        """Send a part of the answer; of the last part of one that is cut, only the first half."""
        interruption = self._open.interruption
        is_last = message["type"] == "http.response.body" and not message.get("more_body")
        if is_last and interruption.done() and interruption.result() == "cut":
            body = message.get("body", b"")
            await self._send({**message, "body": body[: len(body) // 2], "more_body": True})
            raise ClientDisconnect
        await self._send(message)
