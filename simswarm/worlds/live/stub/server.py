"""The stub's HTTP server, which emulates processing time and calls other services.

accept ──> wait for a free worker ──> sleep for `takes` ──> make each call in turn ──> respond
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import random
import sys
import time

from simswarm.worlds.live.stub import messages
from simswarm.worlds.live.stub.calls import SERVER_ERROR, Caller
from simswarm.worlds.live.stub.messages import Cause, Head
from simswarm.worlds.live.stub.role import CALL_PORT, Call, Role

BACKLOG = 1024
CHUNK_BYTES = 64 * 1024
DRAIN_SECONDS = 0.02
"""The interval at which a draining server checks for requests still in flight."""


class Server:
    """The HTTP server of one stub container."""

    def __init__(self, role: Role, caller: Caller) -> None:
        self._role = role
        self._application = role.application
        self._caller = caller
        self._workers = asyncio.Semaphore(role.application.capacity or sys.maxsize)
        self._listeners: list[asyncio.Server] = []
        self._idle_connections: set[asyncio.StreamWriter] = set()
        self._open_requests = 0

    @property
    def is_listening(self) -> bool:
        """True while the server accepts connections."""
        return bool(self._listeners)

    async def listen(self, address: str) -> None:
        """Listen on the service's ports, skipping any in use (possible on the host's network)."""
        for port in self._application.ports:
            try:
                listener = await asyncio.start_server(
                    self._serve_connection, address, port, backlog=BACKLOG
                )
            except OSError as error:
                print(f"can't listen on port {port}: {error.strerror}", file=sys.stderr, flush=True)
            else:
                self._listeners.append(listener)

    def stop_listening(self) -> None:
        """Close the listening sockets and the idle persistent connections."""
        while self._listeners:
            self._listeners.pop().close()
        for writer in list(self._idle_connections):
            writer.close()

    async def finish_requests(self) -> None:
        """Wait until all requests in flight have completed."""
        while self._open_requests:
            await asyncio.sleep(DRAIN_SECONDS)

    @property
    def queued_requests(self) -> int:
        """The number of requests that are waiting for a worker."""
        return max(0, self._open_requests - (self._application.capacity or sys.maxsize))

    async def wait_for_worker(self, timeout: float) -> bool:
        """Wait in the queue of requests; return False if no worker becomes free in time."""
        try:
            async with asyncio.timeout(timeout), self._workers:
                return True
        except TimeoutError:
            return False

    async def _serve_connection(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        writer.transport.set_write_buffer_limits(0)  # `drain` waits until all data is sent.
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while True:
                request = await messages.read_head(reader)
                self._idle_connections.discard(writer)
                self._open_requests += 1
                try:
                    await messages.skip_body(reader, request)
                    await self._respond_to_request(request, writer)
                finally:
                    self._open_requests -= 1
                if self._should_close_connection(request):
                    break
                self._idle_connections.add(writer)
        self._idle_connections.discard(writer)

    def _should_close_connection(self, request: Head) -> bool:
        asks_to_close = request.headers.get("connection", "").lower() == "close"
        return asks_to_close or request.words[-1] != "HTTP/1.1" or not self.is_listening

    async def _respond_to_request(self, request: Head, writer: asyncio.StreamWriter) -> None:
        """Process a request and send the response.

        Raises:
            OSError: The connection must be closed without a response.
        """
        name = request.headers.get(messages.NAME, "").lower().removeprefix("tasks.")
        if name and self._application.names and name not in self._application.names:
            # The caller's address is stale: it now belongs to this service, whose real ports
            # would differ.
            raise ConnectionRefusedError
        result = await self._process_request(request)
        cause = result if isinstance(result, Cause) else None
        _, _, size_parameter = request.words[1].partition("size=")
        size = (
            0
            if cause
            else int(messages.parse_number(size_parameter.partition("&")[0], messages.DEFAULT_SIZE))
        )
        headers: dict[str, object] = {"content-length": size, messages.TASK: self._role.task}
        if cause:
            headers[messages.CAUSE] = json.dumps(cause._asdict())
        elif messages.TO in request.headers:
            headers[messages.UPSTREAM] = result
        if self._should_close_connection(request):
            headers["connection"] = "close"
        status = "502 Bad Gateway" if cause else "200 OK"
        length = 0 if request.words[0] == "HEAD" else size
        role = self._role
        greeting = f"Hello from {role.task} on {role.node} ({role.image})\n".encode()[:length]
        unsent = messages.encode_head(f"HTTP/1.1 {status}", headers) + greeting
        remaining = length - len(greeting)
        while unsent or remaining:
            count = min(remaining, CHUNK_BYTES)
            writer.write(unsent + b"." * count)
            unsent = b""
            remaining = remaining - count
            await writer.drain()

    async def _process_request(self, request: Head) -> Cause | str:
        """Wait for a worker, sleep for the processing time, and make the downstream calls.

        Returns:
            The cause of failure, or else the service that responded to the last call.

        Raises:
            TimeoutError: The client's timeout expired while the request was waiting for a worker.
        """
        timeout = request.headers.get(messages.TIMEOUT, "")
        deadline = time.monotonic() + messages.parse_number(timeout, self._application.patience)
        async with asyncio.timeout_at(deadline):
            await self._workers.acquire()
        try:
            await asyncio.sleep(random.choice(self._application.takes))
            if not self._caller.swarm_view.has_quorum:
                service = self._role.service
                return Cause("", service, SERVER_ERROR, f"{service} has no quorum")
            responder = ""
            for call, port in self._list_downstream_calls(request):
                result = await self._caller.call(call, deadline, port)
                if isinstance(result, str):
                    responder = result
                elif not call.is_optional:
                    return result
            return responder
        finally:
            self._workers.release()

    def _list_downstream_calls(self, request: Head) -> list[tuple[Call, int]]:
        """Return the calls for a request, each with a port if it is to a proxy's upstream."""
        application = self._application
        if messages.TO not in request.headers:
            return [(call, 0) for call in application.calls]
        name, _, port = request.headers[messages.TO].rpartition(":")
        *own, upstream = application.sites.get(name) or [*application.calls, Call((name,))]
        upstream_port = int(messages.parse_number(port, 0)) or CALL_PORT
        return [*((call, 0) for call in own), (upstream, upstream_port)]
