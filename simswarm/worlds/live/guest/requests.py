"""Send the HTTP requests of `traffic`, from outside the swarm or from a task's container.

    the container's resolver ──> handshake ──> GET ──> answer
    └────── not on a kept connection ────┘

Invariant: a request that says nothing about the swarm, because this agent was stalled or its
container has ended, is reported as not measured: neither as a failure nor as a success.

Not here: choosing the entry node, retries and counting (`live/`).
"""

from __future__ import annotations

import asyncio
import errno
import random
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path

from simswarm.swarm.base.time import SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import outside
from simswarm.worlds.live.guest.http_answers import Answer, read_answer
from simswarm.worlds.live.guest.orders import RequestResult, SendRequest
from simswarm.worlds.live.guest.sockets import DNS_PORT, Namespace, look_up, name_server
from simswarm.worlds.live.stand_in.messages import CAUSE, UPSTREAM
from simswarm.worlds.sim.traffic.requests import (
    NO_ROUTE,
    REFUSED,
    RESET,
    SERVER_ERROR,
    TIMED_OUT,
    UNKNOWN_HOST,
)

LONGEST_DELAY: Duration = SECOND // 2
"""A request that simswarm itself delays by more than this is not measured."""
TOO_SLOW = "this machine was too slow to send or receive them in time"
CLIENT_ENDED = "the container that was to send them had ended"
NOT_HTTP = "the server doesn't answer in HTTP"
_PULSE_SECONDS = 0.1
_ERRORS = {
    errno.ECONNREFUSED: REFUSED,
    errno.ECONNRESET: RESET,
    errno.ECONNABORTED: RESET,
    errno.EPIPE: RESET,
    errno.ETIMEDOUT: TIMED_OUT,
    errno.EHOSTUNREACH: NO_ROUTE,
    errno.ENETUNREACH: NO_ROUTE,
}
"""Other errors of the system are the client's own."""


@dataclass(slots=True, eq=False)
class Connection:
    """An open connection."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    address: str
    opened: Instant
    is_busy: bool = True

    @property
    def is_closed(self) -> bool:
        """True if the server has closed or reset it."""
        return self.reader.at_eof() or self.writer.is_closing()


class Requests:
    """The requests that this host sends."""

    def __init__(self, find_process: Callable[[str], Path | None]) -> None:
        """`find_process` returns the folder in `/proc` of a task's container, if that runs."""
        self._find_process = find_process
        self._outside = Namespace(outside.NAMESPACE_FILE)
        self._kept: dict[str, Connection] = {}
        self._pulse: asyncio.Task[None] | None = None
        self._last_pulse: Instant = 0
        self._last_stall: Instant = 0
        """The time at which this agent's last stall ended."""

    async def send(self, order: SendRequest) -> RequestResult:
        """Send a request, and return its result when it has ended."""
        if self._pulse is None:
            self._last_pulse = time.monotonic_ns()
            self._pulse = spawn(self._watch_for_stalls())
        self._note_pulse()
        sent, client = time.monotonic_ns(), Sender(self._outside)
        if order.task:
            process = self._find_process(order.task)
            if process is None:
                return RequestResult(sent, unmeasured=CLIENT_ENDED)
            client = Sender(Namespace(process / "ns/net"), process / "root/etc/resolv.conf")
        result = await Exchange(order, client, self._kept).run()
        self._note_pulse()
        if self._last_stall > sent:
            return replace(result, unmeasured=TOO_SLOW)
        if order.task and (result.error or result.unmeasured) and not client.namespace.exists:
            return replace(result, unmeasured=CLIENT_ENDED)
        return result

    async def _watch_for_stalls(self) -> None:
        while True:
            await asyncio.sleep(_PULSE_SECONDS)
            self._note_pulse()

    def _note_pulse(self) -> None:
        now = time.monotonic_ns()
        if now - self._last_pulse > LONGEST_DELAY:
            self._last_stall = now
        self._last_pulse = now


@dataclass(frozen=True, slots=True)
class Sender:
    """The container that sends a request, or the client outside the swarm."""

    namespace: Namespace
    resolv_conf: Path | None = None
    """None: it is given addresses, not names."""


class Exchange:
    """One request and its answer."""

    def __init__(self, order: SendRequest, client: Sender, kept: dict[str, Connection]) -> None:
        self._order, self._client, self._kept = order, client, kept
        self._sent = time.monotonic_ns()
        self._connection: Connection | None = None
        self._answer: Answer | None = None
        self._address = self._broken = ""

    async def run(self) -> RequestResult:
        """Send the request and wait for its end."""
        error = unmeasured = ""
        try:
            async with asyncio.timeout(self._order.timeout / SECOND):
                error = await self._exchange()
        except TimeoutError:
            error = TIMED_OUT
        except asyncio.IncompleteReadError:
            error = RESET
        except (ValueError, asyncio.LimitOverrunError):
            unmeasured = NOT_HTTP
        except OSError as failure:
            error = _ERRORS.get(failure.errno or errno.ECONNRESET, "")
            unmeasured = "" if error else f"the client failed: {failure.strerror}"
        latency, answer, connection = (
            time.monotonic_ns() - self._sent,
            self._answer,
            self._connection,
        )
        self._release(error if answer is None else "")
        headers = {} if answer is None else answer.headers
        return RequestResult(
            self._sent,
            latency,
            error,
            unmeasured,
            address=self._address,
            status=0 if answer is None else answer.status,
            upstream=headers.get(UPSTREAM, ""),
            cause=headers.get(CAUSE, ""),
            age=0 if connection is None else max(0, self._sent - connection.opened),
            broken=self._broken,
            is_kept=self._order.keep in self._kept,
        )

    async def _exchange(self) -> str:
        """Return the error, unless it raises one."""
        self._answer = await self._ask_on_kept_connection()
        if self._answer is None:
            self._address = await self._find_address()
            if not self._address:
                return UNKNOWN_HOST
            self._connection = await self._connect()
            if not self._order.head:
                return ""
            if self._order.keep:
                self._kept.setdefault(self._order.keep, self._connection)
            self._answer = await self._ask(self._connection)
        return SERVER_ERROR if self._answer.status >= HTTPStatus.INTERNAL_SERVER_ERROR else ""

    async def _ask_on_kept_connection(self) -> Answer | None:
        """Return None if there is no idle connection, or if it broke before the request arrived.

        A server that dies after reading the request closes the connection, and doesn't reset it.
        """
        connection = self._kept.get(self._order.keep)
        if connection is None or connection.is_busy:
            return None
        self._connection, self._address, connection.is_busy = connection, connection.address, True
        try:
            if not connection.is_closed:
                return await self._ask(connection)
        except ConnectionError:
            pass
        self._release(RESET)
        return None

    async def _find_address(self) -> str:
        resolv_conf = self._client.resolv_conf
        if resolv_conf is None:
            return self._order.host
        server = name_server(resolv_conf.read_text(errors="replace"))
        with self._client.namespace.open_socket(socket.SOCK_DGRAM) as udp:
            addresses = await look_up(udp, (server, DNS_PORT), self._order.host)
        return random.choice(addresses) if addresses else ""

    async def _connect(self) -> Connection:
        tcp = self._client.namespace.open_socket(socket.SOCK_STREAM)
        try:
            await asyncio.get_running_loop().sock_connect(tcp, (self._address, self._order.port))
        except BaseException:
            tcp.close()
            raise
        reader, writer = await asyncio.open_connection(sock=tcp)
        return Connection(reader, writer, self._address, time.monotonic_ns())

    async def _ask(self, connection: Connection) -> Answer:
        connection.writer.write(self._order.head.encode())
        return await read_answer(connection.reader)

    def _release(self, error: str) -> None:
        """Keep the connection for the next request or close it; `error` has broken it."""
        connection, self._connection = self._connection, None
        if connection is None:
            return
        if self._kept.get(self._order.keep) is connection:
            if self._answer is not None and self._answer.keeps_connection:
                connection.is_busy = False
                return
            del self._kept[self._order.keep]
            self._broken = error
        connection.writer.close()
