"""Limit the connections of listening sockets that asyncio or uvicorn serve.

The limit is in the socket's own `accept`, so it also counts connections that their server doesn't
know yet, such as those in a TLS handshake.

Invariants:
    I1. At most `limit + CLOSING` connections are open, on all sockets of one `ConnectionLimit`.
    I2. A connection beyond the limit takes the place of another: the oldest that has never carried
        a byte, or else the one that has been idle longest. So idle connections lock nobody out.
    I3. A connection that has carried nothing for `idle_seconds` is ended.

Not here: the ports on which nodes reach each other, whose peers prove who they are
(`live/admission.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Callable
from typing import Any

CLOSING = 8
"""Room for connections that were ended, but that their server hasn't closed yet."""


class ConnectionLimit:
    """The connections of a group of listening sockets."""

    def __init__(self, limit: int, idle_seconds: float) -> None:
        self._limit = limit
        self._idle_seconds = idle_seconds
        self._open: dict[int, _Connection] = {}
        """By file descriptor."""
        self._closing: dict[int, _Connection] = {}
        self._next_check: asyncio.TimerHandle | None = None

    def apply_to(self, listening: socket.socket) -> socket.socket:
        """Return a socket that takes the place of a listening one, and keeps this limit."""
        limited = _Listening(fileno=listening.detach())
        limited.connections = self
        return limited

    def admit(self, accept: Callable[[], tuple[socket.socket, Any]]) -> tuple[socket.socket, Any]:
        """Accept a connection, and make room for it.

        Raises:
            BlockingIOError: there is none, or it was refused.
        """
        accepted, peer = accept()
        if len(self._open) + len(self._closing) >= self._limit + CLOSING:
            accepted.close()
            raise BlockingIOError
        if self.is_full:
            self._end(min(self._open.values(), key=lambda one: (one.is_used, one.active_at)))
        connection = _Connection(fileno=accepted.detach())
        connection.connections, connection.active_at = self, time.monotonic()
        self._open[connection.fileno()] = connection
        if self._next_check is None:
            self._end_idle()
        return connection, peer

    @property
    def is_full(self) -> bool:
        """True if a new connection would end another."""
        return len(self._open) >= self._limit

    def forget(self, descriptor: int) -> None:
        """Stop counting a connection that is being closed."""
        self._open.pop(descriptor, None)
        self._closing.pop(descriptor, None)

    def _end(self, connection: _Connection) -> None:
        """Shut a connection down. Only its server may close it, which still uses the descriptor."""
        self._closing[connection.fileno()] = self._open.pop(connection.fileno())
        with contextlib.suppress(OSError):  # The peer has gone already.
            connection.shutdown(socket.SHUT_RDWR)

    def _end_idle(self) -> None:
        self._next_check = None
        for connection in list(self._open.values()):
            if time.monotonic() - connection.active_at >= self._idle_seconds:
                self._end(connection)
        if self._open:
            loop = asyncio.get_running_loop()
            self._next_check = loop.call_later(self._idle_seconds / 10, self._end_idle)


class _Listening(socket.socket):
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


class _Connection(socket.socket):
    """An accepted socket that knows when it last carried data."""

    connections: ConnectionLimit
    active_at = 0.0
    is_used = False

    def _note_use(self) -> None:
        self.is_used, self.active_at = True, time.monotonic()

    def recv(self, *args: Any) -> bytes:
        self._note_use()
        return super().recv(*args)

    def recv_into(self, *args: Any, **kwargs: Any) -> int:
        self._note_use()
        return super().recv_into(*args, **kwargs)

    def send(self, *args: Any) -> int:
        self._note_use()
        return super().send(*args)

    def close(self) -> None:
        self.connections.forget(self.fileno())
        super().close()
