"""Send the HTTP requests of a scenario's `traffic`, from outside the swarm or from a container.

    DNS lookup ──> TCP handshake ──> GET ──> response
    └ skipped if reusing a connection ┘

Invariant: if this agent stalled or the sending container exited, the request is reported as
unmeasured, and counts neither as a failure nor as a success.

Choosing the entry node, retries and statistics are implemented in `live/`.
"""

from __future__ import annotations

import asyncio
import errno
import random
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path

from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import outside
from simswarm.worlds.live.guest.commands import RequestResult, SendRequest
from simswarm.worlds.live.guest.http_responses import Response, read_response
from simswarm.worlds.live.guest.sockets import DNS_PORT, Namespace, look_up, parse_name_server
from simswarm.worlds.live.stub.messages import CAUSE, UPSTREAM
from simswarm.worlds.sim.traffic.requests import (
    NO_ROUTE,
    REFUSED,
    RESET,
    SERVER_ERROR,
    TIMED_OUT,
    UNKNOWN_HOST,
)

LONGEST_DELAY: Duration = SECOND // 2
"""The maximum event loop stall during a request; a longer stall invalidates the measurement."""
TOO_SLOW = "this machine was too slow to send or receive the requests in time"
CLIENT_ENDED = "the client container had exited"
NOT_HTTP = "the server's response is not valid HTTP"
_TICK_SECONDS = 0.1
_ERRORS = {
    errno.ECONNREFUSED: REFUSED,
    errno.ECONNRESET: RESET,
    errno.ECONNABORTED: RESET,
    errno.EPIPE: RESET,
    errno.ETIMEDOUT: TIMED_OUT,
    errno.EHOSTUNREACH: NO_ROUTE,
    errno.ENETUNREACH: NO_ROUTE,
}
"""The simulator's message for each network errno. Other errors are client-side failures."""


@dataclass(slots=True, eq=False)
class Connection:
    """An open TCP connection to a server."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    address: str
    opened: Instant
    is_busy: bool = True

    @property
    def is_closed(self) -> bool:
        """True if the server has closed or reset the connection."""
        return self.reader.at_eof() or self.writer.is_closing()


class Requests:
    """Sends this host's HTTP requests, and keeps their persistent connections."""

    def __init__(self, find_process: Callable[[str], Path | None]) -> None:
        """`find_process` returns the `/proc` directory of a task's running container, or None."""
        self._find_process = find_process
        self._outside = Namespace(outside.NAMESPACE_FILE)
        self._persistent: dict[str, Connection] = {}
        self._stall_detector: asyncio.Task[None] | None = None
        self._last_tick: Instant = 0
        self._last_stall: Instant = 0
        """The time at which this agent's last stall ended."""

    async def send(self, command: SendRequest) -> RequestResult:
        """Send a request, wait for it to complete, and return the result."""
        if self._stall_detector is None:
            self._last_tick = time.monotonic_ns()
            self._stall_detector = spawn(self._detect_event_loop_stalls())
        self._record_event_loop_tick()
        sent = time.monotonic_ns()
        client = Sender(self._outside)
        if command.task:
            process = self._find_process(command.task)
            if process is None:
                return RequestResult(sent, unmeasured=CLIENT_ENDED)
            client = Sender(Namespace(process / "ns/net"), process / "root/etc/resolv.conf")
        result = await Exchange(command, client, self._persistent).run()
        self._record_event_loop_tick()
        if self._last_stall > sent:
            return replace(result, unmeasured=TOO_SLOW)
        if command.task and (result.error or result.unmeasured) and not client.namespace.exists:
            return replace(result, unmeasured=CLIENT_ENDED)
        return result

    async def _detect_event_loop_stalls(self) -> None:
        while True:
            await asyncio.sleep(_TICK_SECONDS)
            self._record_event_loop_tick()

    def _record_event_loop_tick(self) -> None:
        now = time.monotonic_ns()
        if now - self._last_tick > LONGEST_DELAY:
            self._last_stall = now
        self._last_tick = now


@dataclass(frozen=True, slots=True)
class Sender:
    """The container that sends a request, or the client outside the swarm."""

    namespace: Namespace
    resolv_conf: Path | None = None
    """The sender's `resolv.conf`, or None if it connects only to IP addresses."""


@dataclass(slots=True, eq=False, repr=False)
class Exchange:
    """A single HTTP request and its response."""

    _command: SendRequest
    _client: Sender
    _persistent: dict[str, Connection]
    _sent: Instant = field(default_factory=time.monotonic_ns)
    _connection: Connection | None = None
    _response: Response | None = None
    _address: str = ""
    _broken: str = ""

    async def run(self) -> RequestResult:
        """Send the request, and wait until it completes, fails or times out."""
        error = unmeasured = ""
        try:
            async with asyncio.timeout(self._command.timeout / SECOND):
                error = await self._perform_request()
        except TimeoutError:
            error = TIMED_OUT
        except asyncio.IncompleteReadError:
            error = RESET
        except (ValueError, asyncio.LimitOverrunError):
            unmeasured = NOT_HTTP
        except OSError as failure:
            error = _ERRORS.get(failure.errno or errno.ECONNRESET, "")
            unmeasured = "" if error else f"the client failed: {failure.strerror}"
        latency = time.monotonic_ns() - self._sent
        response = self._response
        connection = self._connection
        self._release_connection(error if response is None else "")
        headers = {} if response is None else response.headers
        return RequestResult(
            self._sent,
            latency,
            error,
            unmeasured,
            address=self._address,
            status=0 if response is None else response.status,
            upstream=headers.get(UPSTREAM, ""),
            cause=headers.get(CAUSE, ""),
            age=0 if connection is None else max(0, self._sent - connection.opened),
            broken=self._broken,
            is_kept=self._command.keep in self._persistent,
        )

    async def _perform_request(self) -> str:
        """Perform the request; return an error message or "". Network errors are raised."""
        self._response = await self._send_on_persistent_connection()
        if self._response is None:
            self._address = await self._find_address()
            if not self._address:
                return UNKNOWN_HOST
            self._connection = await self._open_connection()
            if not self._command.head:
                return ""
            if self._command.keep:
                self._persistent.setdefault(self._command.keep, self._connection)
            self._response = await self._send_request(self._connection)
        return SERVER_ERROR if self._response.status >= HTTPStatus.INTERNAL_SERVER_ERROR else ""

    async def _send_on_persistent_connection(self) -> Response | None:
        """Send the request on an idle persistent connection, and return the response.

        Return None if there is no such connection, or if it broke before the server received the
        request. A server that dies after reading the request closes the connection instead of
        resetting it.
        """
        connection = self._persistent.get(self._command.keep)
        if connection is None or connection.is_busy:
            return None
        self._connection = connection
        self._address = connection.address
        connection.is_busy = True
        try:
            if not connection.is_closed:
                return await self._send_request(connection)
        except ConnectionError:
            pass
        self._release_connection(RESET)
        return None

    async def _find_address(self) -> str:
        resolv_conf = self._client.resolv_conf
        if resolv_conf is None:
            return self._command.host
        server = parse_name_server(resolv_conf.read_text(errors="replace"))
        with self._client.namespace.open_socket(socket.SOCK_DGRAM) as udp:
            addresses = await look_up(udp, (server, DNS_PORT), self._command.host)
        return random.choice(addresses) if addresses else ""

    async def _open_connection(self) -> Connection:
        tcp = self._client.namespace.open_socket(socket.SOCK_STREAM)
        try:
            await asyncio.get_running_loop().sock_connect(tcp, (self._address, self._command.port))
        except BaseException:
            tcp.close()
            raise
        reader, writer = await asyncio.open_connection(sock=tcp)
        return Connection(reader, writer, self._address, time.monotonic_ns())

    async def _send_request(self, connection: Connection) -> Response:
        connection.writer.write(self._command.head.encode())
        return await read_response(connection.reader)

    def _release_connection(self, error: str) -> None:
        """Keep the connection for reuse, or close it; `error` is the reason if it broke."""
        connection = self._connection
        self._connection = None
        if connection is None:
            return
        if self._persistent.get(self._command.keep) is connection:
            if self._response is not None and self._response.is_keep_alive:
                connection.is_busy = False
                return
            del self._persistent[self._command.keep]
            self._broken = error
        connection.writer.close()
