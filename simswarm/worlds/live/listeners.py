"""Limit the number of connections on listening sockets that are served by asyncio or uvicorn.

The limit is enforced in the socket's `accept`, so it also counts connections that the server has
not seen yet, such as those in a TLS handshake.

Invariants:
    I1. At most `limit + CLOSING` connections are open, on all sockets of one `ConnectionLimit`.
    I2. A connection beyond the limit evicts another: the oldest that has never transferred data, or
        else the longest idle. Idle connections therefore cannot lock clients out.
    I3. A connection that has been idle for `idle_seconds` is shut down.

The ports on which nodes connect to each other authenticate their peers, and are limited in
`admission.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Callable
from typing import Any

CLOSING = 8
"""Extra capacity for connections that were shut down but not yet closed by their server."""


class ConnectionLimit:
    """A connection limit and idle timeout, shared by a group of listening sockets."""

    def __init__(self, limit: int, idle_seconds: float) -> None:
        self._limit = limit
        self._idle_seconds = idle_seconds
        self._open: dict[int, _TrackedConnection] = {}
        """The open connections, keyed by file descriptor."""
        self._closing: dict[int, _TrackedConnection] = {}
        self._next_check: asyncio.TimerHandle | None = None

    def apply_to(self, listening: socket.socket) -> socket.socket:
        """Take over a listening socket, and return a replacement that enforces this limit."""
        limited = _LimitedListener(fileno=listening.detach())
        limited.connections = self
        return limited

    def admit(self, accept: Callable[[], tuple[socket.socket, Any]]) -> tuple[socket.socket, Any]:
        """Accept a connection, evicting another if the limit has been reached.

        Raises:
            BlockingIOError: No connection is pending, or the new connection was refused.
        """
        accepted, peer = accept()
        if len(self._open) + len(self._closing) >= self._limit + CLOSING:
            accepted.close()
            raise BlockingIOError
        if self.is_full:
            self._shut_down_connection(
                min(self._open.values(), key=lambda other: (other.is_used, other.active_at))
            )
        connection = _TrackedConnection(fileno=accepted.detach())
        connection.connections = self
        connection.active_at = time.monotonic()
        self._open[connection.fileno()] = connection
        if self._next_check is None:
            self._shut_down_idle_connections()
        return connection, peer

    @property
    def is_full(self) -> bool:
        """True if the limit is reached, so that a new connection would evict an existing one."""
        return len(self._open) >= self._limit

    def forget(self, descriptor: int) -> None:
        """Stop counting a connection that is being closed."""
        self._open.pop(descriptor, None)
        self._closing.pop(descriptor, None)

    def _shut_down_connection(self, connection: _TrackedConnection) -> None:
        """Shut down a connection without closing it, since its server still uses the descriptor."""
        self._closing[connection.fileno()] = self._open.pop(connection.fileno())
        with contextlib.suppress(OSError):  # The peer has already disconnected.
            connection.shutdown(socket.SHUT_RDWR)

    def _shut_down_idle_connections(self) -> None:
        self._next_check = None
        for connection in list(self._open.values()):
            if time.monotonic() - connection.active_at >= self._idle_seconds:
                self._shut_down_connection(connection)
        if self._open:
            loop = asyncio.get_running_loop()
            self._next_check = loop.call_later(
                self._idle_seconds / 10, self._shut_down_idle_connections
            )


class _LimitedListener(socket.socket):
    """A listening socket whose connections count towards a limit."""

    connections: ConnectionLimit
    _must_pause = False

    def accept(self) -> tuple[socket.socket, Any]:
        if self._must_pause:
            # asyncio accepts until this error; its next turn closes the ended connections.
            self._must_pause = False
            raise BlockingIOError
        was_full = self.connections.is_full
        accepted = self.connections.admit(super().accept)
        self._must_pause = was_full
        return accepted


class _TrackedConnection(socket.socket):
    """An accepted socket that records the time of its last activity."""

    connections: ConnectionLimit
    active_at = 0.0
    is_used = False

    def _record_activity(self) -> None:
        self.is_used = True
        self.active_at = time.monotonic()

    def recv(self, *args: Any) -> bytes:
        self._record_activity()
        return super().recv(*args)

    def recv_into(self, *args: Any, **kwargs: Any) -> int:
        self._record_activity()
        return super().recv_into(*args, **kwargs)

    def send(self, *args: Any) -> int:
        self._record_activity()
        return super().send(*args)

    def close(self) -> None:
        self.connections.forget(self.fileno())
        super().close()
