"""The server of a stand-in: it accepts requests, works on them, and calls others.

accepted ──> waiting for a free worker ──> `takes` ──> each call in turn ──> answer
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import random
import sys
import time

from simswarm.worlds.live.stand_in import messages
from simswarm.worlds.live.stand_in.calls import SERVER_ERROR, Caller
from simswarm.worlds.live.stand_in.messages import Cause, Head
from simswarm.worlds.live.stand_in.role import CALL_PORT, Call, Role

BACKLOG = 1024
CHUNK_BYTES = 64 * 1024
DRAIN_SECONDS = 0.02
"""The time between two looks of a stopping server at its open requests."""


class Server:
    """The ports and requests of one task."""

    def __init__(self, role: Role, caller: Caller) -> None:
        self._role, self._application, self._caller = role, role.application, caller
        self._workers = asyncio.Semaphore(role.application.capacity or sys.maxsize)
        self._listeners: list[asyncio.Server] = []
        self._between_requests: set[asyncio.StreamWriter] = set()
        self._open_requests = 0

    @property
    def is_listening(self) -> bool:
        """True while it accepts connections."""
        return bool(self._listeners)

    async def listen(self, address: str) -> None:
        """Open the ports that are free. On the host's network, others may have some."""
        for port in self._application.ports:
            try:
                listener = await asyncio.start_server(self._serve, address, port, backlog=BACKLOG)
            except OSError as error:
                print(f"can't listen on port {port}: {error.strerror}", file=sys.stderr, flush=True)
            else:
                self._listeners.append(listener)

    def stop_listening(self) -> None:
        """Close the ports, and the connections that wait for a further request."""
        while self._listeners:
            self._listeners.pop().close()
        for writer in list(self._between_requests):
            writer.close()

    async def finish_requests(self) -> None:
        """Wait until no request is open."""
        while self._open_requests:
            await asyncio.sleep(DRAIN_SECONDS)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.transport.set_write_buffer_limits(0)  # An answer is done when the kernel has it.
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while True:
                request = await messages.read_head(reader)
                self._between_requests.discard(writer)
                self._open_requests += 1
                try:
                    await messages.skip_body(reader, request)
                    await self._answer(request, writer)
                finally:
                    self._open_requests -= 1
                if self._is_last(request):
                    break
                self._between_requests.add(writer)
        self._between_requests.discard(writer)

    def _is_last(self, request: Head) -> bool:
        asks_to_close = request.headers.get("connection", "").lower() == "close"
        return asks_to_close or request.words[-1] != "HTTP/1.1" or not self.is_listening

    async def _answer(self, request: Head, writer: asyncio.StreamWriter) -> None:
        """Answer a request.

        Raises:
            OSError: it gets no answer.
        """
        name = request.headers.get(messages.NAME, "").lower().removeprefix("tasks.")
        if name and self._application.names and name not in self._application.names:
            # The address has gone to another service, which would have other ports.
            raise ConnectionRefusedError
        result = await self._work(request)
        cause = result if isinstance(result, Cause) else None
        _, _, asked = request.words[1].partition("size=")
        size = 0 if cause else int(messages.number(asked.partition("&")[0], messages.DEFAULT_SIZE))
        headers: dict[str, object] = {"content-length": size, messages.TASK: self._role.task}
        if cause:
            headers[messages.CAUSE] = json.dumps(cause._asdict())
        elif messages.TO in request.headers:
            headers[messages.UPSTREAM] = result
        if self._is_last(request):
            headers["connection"] = "close"
        status = "502 Bad Gateway" if cause else "200 OK"
        unsent = messages.encoded(f"HTTP/1.1 {status}", headers)
        left = 0 if request.words[0] == "HEAD" else size
        while unsent or left:
            count = min(left, CHUNK_BYTES)
            writer.write(unsent + b"." * count)
            unsent, left = b"", left - count
            await writer.drain()

    async def _work(self, request: Head) -> Cause | str:
        """Wait for a worker, take the time for a request, and make its calls.

        Returns:
            The cause of its failure, or else the service that answered the last call.

        Raises:
            TimeoutError: its sender gave up while it waited.
        """
        timeout = request.headers.get(messages.TIMEOUT, "")
        deadline = time.monotonic() + messages.number(timeout, self._application.patience)
        async with asyncio.timeout_at(deadline):
            await self._workers.acquire()
        try:
            await asyncio.sleep(random.choice(self._application.takes))
            if not self._caller.outlook.has_quorum:
                service = self._role.service
                return Cause("", service, SERVER_ERROR, f"{service} has no quorum")
            answerer = ""
            for call, port in self._calls(request):
                result = await self._caller.call(call, deadline, port)
                if isinstance(result, str):
                    answerer = result
                elif not call.is_optional:
                    return result
            return answerer
        finally:
            self._workers.release()

    def _calls(self, request: Head) -> list[tuple[Call, int]]:
        """Return the calls for a request, each with a port if it is to a proxy's upstream."""
        application = self._application
        if messages.TO not in request.headers:
            return [(call, 0) for call in application.calls]
        name, _, port = request.headers[messages.TO].rpartition(":")
        # A proxy's own `calls` may list its upstreams; this request is for one of them.
        upstreams = {call.names[0]: call for call in application.upstreams}
        own = [(call, 0) for call in application.calls if upstreams.keys().isdisjoint(call.names)]
        return [
            *own,
            (upstreams.get(name, Call((name,))), int(messages.number(port, 0)) or CALL_PORT),
        ]
