"""Limit a node's connections from peers that have not proven their identity yet.

    accepted ─> silent ─first bytes─┬─ with the swarm's key ──> expected ──┬─ certificate ─> member
                                    └─ others ─> waiting ───> strangers ──┘

An outsider on this machine opens connections as fast as a member does, and from the same address.
So connections are grouped by what their peer has proven. Each group but the last has a limit; a
connection beyond it closes the oldest one of its group. Processes of this swarm prove in their
first bytes that they know its shared key (`live/sharedkey.py`), so they never compete with
outsiders. Other peers wait for a TLS handshake, and are called strangers once it has begun.

Invariants:
    I1. Unproven connections use at most five eighths of the file descriptors; the rest is for
        members, published ports and the node's own files.
    I2. A connection that is still unproven after `PROVE_SECONDS` is closed.
    I3. Strangers get at most `STRANGERS_PER_SECOND` handshakes, so that they can't exhaust the
        node's processor time.
    I4. A shortage of descriptors or memory only delays new connections; it never ends the process.

Not here: TLS and certificates (`live/tls.py`), the messages on a connection (`live/transport.py`).
"""

from __future__ import annotations

import asyncio
import resource
import socket
import struct
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, NamedTuple

from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.sharedkey import connection_proof

PROVE_SECONDS = 10.0
STRANGERS_PER_SECOND = 100
RETRY_SECONDS = 0.1
"""Time until the next attempt to accept after a shortage."""
BACKLOG = 4096
"""Connections that the kernel queues until they are accepted; it may apply a lower limit."""
_ACCEPTS_PER_TURN = 128
"""Number of connections accepted before timers and other sockets are served again."""
_CHECK_SECONDS = 1.0
_FIRST_BYTES = 2048
_HANDSHAKE = b"\x16"
"""The first byte of every TLS connection."""
_RESET = struct.pack("ii", 1, 0)
"""Close with a reset, which frees the connection and its port on both ends at once."""


class Limits(NamedTuple):
    """The maximum number of connections in each group."""

    silent: int
    waiting: int
    strangers: int
    expected: int


def limits_for(descriptors: int) -> Limits:
    """Distribute the file descriptors available to a process over the groups."""
    share = max(2, min(descriptors, 4096) // 16)
    return Limits(silent=4 * share, waiting=share, strangers=share, expected=4 * share)


def open_files_limit() -> int:
    """Return the number of file descriptors that this process may have."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return 1 << 20 if limit == resource.RLIM_INFINITY else limit


def set_nodelay(connection: socket.socket) -> None:
    """Send small frames without waiting for acknowledgements of earlier ones (TCP_NODELAY).

    asyncio does this only for sockets that were created with an explicit protocol number.
    """
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


class Pending:
    """One connection whose peer has not proven to be a member yet."""

    __slots__ = ("_group", "_task", "accepted_at", "connection", "is_expected", "port")

    def __init__(self, connection: socket.socket, port: Port, accepted_at: float) -> None:
        self.connection = connection
        self.port = port
        self.accepted_at = accepted_at
        self.is_expected = False
        """The peer knows the swarm's key."""
        self._group: Group | None = None
        self._task: asyncio.Task[None] | None = None

    def enter(self, group: Group) -> None:
        """Move to this group."""
        self.leave()
        self._group = group
        group.add(self)

    def leave(self) -> None:
        """Leave the current group, if any."""
        if self._group is not None:
            self._group.remove(self)
            self._group = None

    def start(self) -> None:
        """Begin to serve the connection."""
        self._task = spawn(self.port.serve(self))
        self._task.add_done_callback(self._on_done)

    def _on_done(self, _: asyncio.Task[None]) -> None:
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
    """Connections at the same stage of admission, the oldest first."""

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._pending: dict[Pending, None] = {}

    def __len__(self) -> int:
        return len(self._pending)

    def __iter__(self) -> Iterator[Pending]:
        return iter(self._pending)

    @property
    def oldest(self) -> Pending | None:
        """The oldest connection of the group, or None."""
        return next(iter(self._pending), None)

    def add(self, pending: Pending) -> None:
        """Add a connection; if that exceeds the limit, close the oldest."""
        self._pending[pending] = None
        if len(self._pending) > self._limit:
            next(iter(self._pending)).end()

    def remove(self, pending: Pending) -> None:
        del self._pending[pending]


Serve = Callable[[Pending], Coroutine[Any, Any, None]]


class Port(NamedTuple):
    """A listening socket, and the function that serves its connections."""

    listening: socket.socket
    serve: Serve


class Admission:
    """Accepts the connections of one node, on all its ports."""

    def __init__(self, key: bytes, limits: Limits) -> None:
        self._key = key
        self._ports: list[Port] = []
        self._silent, self._waiting = Group(limits.silent), Group(limits.waiting)
        self._strangers, self._expected = Group(limits.strangers), Group(limits.expected)
        self._next_turn: asyncio.TimerHandle | None = None
        self._next_check: asyncio.TimerHandle | None = None

    def _unproven(self) -> tuple[Pending, ...]:
        return (*self._silent, *self._waiting, *self._strangers, *self._expected)

    def listen(self, listening: socket.socket, serve: Serve) -> None:
        """Accept connections on this socket, and serve each when its turn comes."""
        listening.setblocking(False)
        port = Port(listening, serve)
        self._ports.append(port)
        self._resume(port)

    def close(self) -> None:
        """Stop listening, and close all unproven connections."""
        loop = asyncio.get_running_loop()
        for port in self._ports:
            loop.remove_reader(port.listening)
            port.listening.close()
        self._ports.clear()
        for pending in self._unproven():
            pending.end()
        for timer in (self._next_turn, self._next_check):
            if timer is not None:
                timer.cancel()

    # ── accepting ────────────────────────────────────────────────────────────────────────────

    def _resume(self, port: Port) -> None:
        if port in self._ports:
            asyncio.get_running_loop().add_reader(port.listening, self._accept, port)

    def _accept(self, port: Port) -> None:
        loop = asyncio.get_running_loop()
        if self._next_check is None:
            self._next_check = loop.call_later(_CHECK_SECONDS, self._close_expired)
        for _ in range(_ACCEPTS_PER_TURN):
            try:
                connection, _ = port.listening.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError:  # Out of descriptors or memory, or the network is down.
                if (pending := self._silent.oldest) is not None:
                    pending.end()
                loop.remove_reader(port.listening)
                loop.call_later(RETRY_SECONDS, self._resume, port)
                return
            try:
                connection.setblocking(False)
                set_nodelay(connection)
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)
                self._assign_group(Pending(connection, port, loop.time()))
            except OSError:
                connection.close()  # The peer has gone already.

    def _assign_group(self, pending: Pending) -> None:
        """Choose a connection's group by its first bytes.

        Raises:
            OSError: the peer is gone.
        """
        connection = pending.connection
        try:
            first_bytes = connection.recv(_FIRST_BYTES, socket.MSG_PEEK)
        except BlockingIOError:
            asyncio.get_running_loop().add_reader(connection, self._on_first_bytes, pending)
            pending.enter(self._silent)
            return
        proof = connection_proof(self._key, connection.getpeername(), connection.getsockname())
        if not first_bytes.startswith(_HANDSHAKE):
            pending.end()
        elif proof.encode() in first_bytes:
            pending.is_expected = True
            pending.enter(self._expected)
            pending.start()
        else:
            pending.enter(self._waiting)
            if self._next_turn is None:
                self._serve_stranger()

    def _on_first_bytes(self, pending: Pending) -> None:
        asyncio.get_running_loop().remove_reader(pending.connection)
        try:
            self._assign_group(pending)
        except OSError:
            pending.end()

    def _serve_stranger(self) -> None:
        """Serve the stranger that has waited longest, and schedule the next one."""
        self._next_turn = None
        if (pending := self._waiting.oldest) is not None:
            pending.enter(self._strangers)
            pending.start()
            loop = asyncio.get_running_loop()
            self._next_turn = loop.call_later(1 / STRANGERS_PER_SECOND, self._serve_stranger)

    def _close_expired(self) -> None:
        """Close connections that have been unproven for too long."""
        self._next_check = None
        loop = asyncio.get_running_loop()
        for pending in self._unproven():
            if pending.accepted_at + PROVE_SECONDS <= loop.time():
                pending.end()
        if self._unproven():
            self._next_check = loop.call_later(_CHECK_SECONDS, self._close_expired)
