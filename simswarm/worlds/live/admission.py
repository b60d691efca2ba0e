"""Admission control: limit a node's connections from peers that are not authenticated yet.

    accepted ─> silent ─first bytes─┬─ with the swarm's key ──> expected ──┬─ certificate ─> member
                                    └─ others ─> waiting ───> untrusted ───┘

An attacker on this machine can open connections as fast as a member, and from the same address.
Connections are therefore grouped by what their peer has proven. Every group except the members has
a size limit; when it is exceeded, the group's oldest connection is closed. Processes of this swarm
prove in their first bytes that they have its shared key (`sharedkey.py`), so they never compete
with attackers. Other peers wait for a TLS handshake, and move to the untrusted group when it
starts.

Invariants:
    I1. Unauthenticated connections use at most five eighths of the file descriptors; the rest are
        for members, published ports and the node's own files.
    I2. A connection that is still unauthenticated after `AUTHENTICATION_TIMEOUT_SECONDS` is closed.
    I3. Untrusted peers get at most `UNTRUSTED_HANDSHAKES_PER_SECOND` handshakes, so that they can't
        exhaust the node's CPU time.
    I4. A shortage of descriptors or memory only delays new connections; it never terminates the
        process.

TLS and certificates are implemented in `tls.py`, and the messages on a connection in
`transport.py`.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.sharedkey import compute_connection_proof

AUTHENTICATION_TIMEOUT_SECONDS = 10.0
"""The timeout for a new connection to authenticate."""
UNTRUSTED_HANDSHAKES_PER_SECOND = 100
RETRY_SECONDS = 0.1
"""The delay before `accept` is retried after running out of descriptors or memory."""
BACKLOG = 4096
"""Connections that the kernel queues until they are accepted; it may apply a lower limit."""
_ACCEPTS_PER_TURN = 128
"""Number of connections accepted before timers and other sockets are served again."""
_CHECK_SECONDS = 1.0
_FIRST_BYTES = 2048
_HANDSHAKE = b"\x16"
"""The first byte of every TLS connection."""
_RESET = struct.pack("ii", 1, 0)
"""The SO_LINGER value that closes with a TCP reset, freeing the port on both ends at once."""


class Limits(NamedTuple):
    """The maximum number of unauthenticated connections at each stage of admission."""

    silent: int
    waiting: int
    untrusted: int
    expected: int


def compute_connection_limits(descriptors: int) -> Limits:
    """Divide the process's file descriptors among the stages of connection admission."""
    share = max(2, min(descriptors, 4096) // 16)
    return Limits(silent=4 * share, waiting=share, untrusted=share, expected=4 * share)


def set_nodelay(connection: socket.socket) -> None:
    """Send small frames without waiting for acknowledgements of earlier ones (TCP_NODELAY).

    asyncio does this only for sockets that were created with an explicit protocol number.
    """
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


@dataclass(slots=True, eq=False, repr=False)
class PendingConnection:
    """A connection whose peer has not yet authenticated as a swarm member."""

    connection: socket.socket
    port: Port
    accepted_at: float
    is_expected: bool = False
    """True if the peer has proven that it has the swarm's shared key."""
    _group: Group | None = None
    _task: asyncio.Task[None] | None = None

    def enter(self, group: Group) -> None:
        """Move the connection from its current group to `group`."""
        self.leave()
        self._group = group
        group.add(self)

    def leave(self) -> None:
        """Remove the connection from its current admission group, if it is in one."""
        if self._group is not None:
            self._group.remove(self)
            self._group = None

    def start(self) -> None:
        """Start serving the connection in a background task."""
        self._task = spawn(self.port.serve(self))
        self._task.add_done_callback(self._on_handler_done)

    def _on_handler_done(self, _: asyncio.Task[None]) -> None:
        # This breaks a reference cycle, which only the garbage collector could free.
        self._task = None
        self.leave()
        self.connection.close()

    def end(self) -> None:
        """Close the connection."""
        self.leave()
        if self._task is not None:
            self._task.cancel()
        else:
            asyncio.get_running_loop().remove_reader(self.connection)
            self.connection.close()


class Group:
    """The unauthenticated connections that are at the same stage of admission, oldest first."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._pending: dict[PendingConnection, None] = {}

    def __iter__(self) -> Iterator[PendingConnection]:
        return iter(self._pending)

    @property
    def oldest(self) -> PendingConnection | None:
        """The oldest connection of the group, or None."""
        return next(iter(self._pending), None)

    def add(self, pending: PendingConnection) -> None:
        """Add a connection; if that exceeds the limit, close the oldest."""
        self._pending[pending] = None
        if len(self._pending) > self._limit:
            next(iter(self._pending)).end()

    def remove(self, pending: PendingConnection) -> None:
        del self._pending[pending]


Serve = Callable[[PendingConnection], Coroutine[Any, Any, None]]


class Port(NamedTuple):
    """A listening socket, and the function that serves its connections."""

    listening: socket.socket
    serve: Serve


class Admission:
    """Accepts the connections of one node, on all its ports."""

    def __init__(self, key: bytes, limits: Limits) -> None:
        self._key = key
        self._ports: list[Port] = []
        self._silent = Group(limits.silent)
        self._waiting = Group(limits.waiting)
        self._untrusted = Group(limits.untrusted)
        self._expected = Group(limits.expected)
        self._next_handshake: asyncio.TimerHandle | None = None
        self._next_check: asyncio.TimerHandle | None = None

    def _list_unauthenticated(self) -> tuple[PendingConnection, ...]:
        return (*self._silent, *self._waiting, *self._untrusted, *self._expected)

    def listen(self, listening: socket.socket, serve: Serve) -> None:
        """Accept connections on this socket, and call `serve` for each one that is admitted."""
        listening.setblocking(False)
        port = Port(listening, serve)
        self._ports.append(port)
        self._resume_accepting(port)

    def close(self) -> None:
        """Stop listening, and close all unauthenticated connections."""
        loop = asyncio.get_running_loop()
        for port in self._ports:
            loop.remove_reader(port.listening)
            port.listening.close()
        self._ports.clear()
        for pending in self._list_unauthenticated():
            pending.end()
        for timer in (self._next_handshake, self._next_check):
            if timer is not None:
                timer.cancel()

    # ── accepting ────────────────────────────────────────────────────────────────────────────

    def _resume_accepting(self, port: Port) -> None:
        if port in self._ports:
            asyncio.get_running_loop().add_reader(port.listening, self._accept_connections, port)

    def _accept_connections(self, port: Port) -> None:
        loop = asyncio.get_running_loop()
        if self._next_check is None:
            self._next_check = loop.call_later(_CHECK_SECONDS, self._close_expired_connections)
        for _ in range(_ACCEPTS_PER_TURN):
            try:
                connection, _ = port.listening.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError:  # Out of descriptors or memory, or the network is down.
                if (pending := self._silent.oldest) is not None:
                    pending.end()
                loop.remove_reader(port.listening)
                loop.call_later(RETRY_SECONDS, self._resume_accepting, port)
                return
            try:
                connection.setblocking(False)
                set_nodelay(connection)
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
                self._assign_admission_group(PendingConnection(connection, port, loop.time()))
            except OSError:
                connection.close()  # The peer has already disconnected.

    def _assign_admission_group(self, pending: PendingConnection) -> None:
        """Assign a new connection to an admission group, based on its first bytes.

        Raises:
            OSError: The peer has disconnected.
        """
        connection = pending.connection
        try:
            first_bytes = connection.recv(_FIRST_BYTES, socket.MSG_PEEK)
        except BlockingIOError:
            asyncio.get_running_loop().add_reader(connection, self._on_first_bytes, pending)
            pending.enter(self._silent)
            return
        proof = compute_connection_proof(
            self._key, connection.getpeername(), connection.getsockname()
        )
        if not first_bytes.startswith(_HANDSHAKE):
            pending.end()
        elif proof.encode() in first_bytes:
            pending.is_expected = True
            pending.enter(self._expected)
            pending.start()
        else:
            pending.enter(self._waiting)
            if self._next_handshake is None:
                self._start_next_untrusted_handshake()

    def _on_first_bytes(self, pending: PendingConnection) -> None:
        asyncio.get_running_loop().remove_reader(pending.connection)
        try:
            self._assign_admission_group(pending)
        except OSError:
            pending.end()

    def _start_next_untrusted_handshake(self) -> None:
        """Start the handshake of the longest-waiting untrusted peer, and schedule the next."""
        self._next_handshake = None
        if (pending := self._waiting.oldest) is not None:
            pending.enter(self._untrusted)
            pending.start()
            loop = asyncio.get_running_loop()
            self._next_handshake = loop.call_later(
                1 / UNTRUSTED_HANDSHAKES_PER_SECOND, self._start_next_untrusted_handshake
            )

    def _close_expired_connections(self) -> None:
        """Close connections that have not authenticated within `AUTHENTICATION_TIMEOUT_SECONDS`."""
        self._next_check = None
        loop = asyncio.get_running_loop()
        for pending in self._list_unauthenticated():
            if pending.accepted_at + AUTHENTICATION_TIMEOUT_SECONDS <= loop.time():
                pending.end()
        if self._list_unauthenticated():
            self._next_check = loop.call_later(_CHECK_SECONDS, self._close_expired_connections)
