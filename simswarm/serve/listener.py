"""Serve HTTP on listening sockets, using uvicorn's HTTP/1.1 protocol implementation."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable
from functools import partial
from typing import Any

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

BACKLOG = 2048
IDLE_SECONDS = 24 * 3600
"""The keep-alive timeout. It is long because clients expect dockerd to keep idle connections."""


class _ListenerState(ServerState):
    """The state that a listener shares with its connections."""

    is_closed = False


class _HttpConnection(H11Protocol):
    """An HTTP connection that a handler can abort, or hijack as `docker exec` requires."""

    server_state: _ListenerState

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {"hijack": self._hijack_connection, "cut": self.cut}
        if self.server_state.is_closed:  # It closed while this connection was being set up.
            self.cut()

    @property
    def open_path(self) -> str:
        """The path of the in-flight request, or an empty string if the connection is idle."""
        return self.scope["path"] if self.cycle and not self.cycle.response_complete else ""

    def cut(self) -> None:
        if self.cycle:
            self.cycle.disconnected = True  # uvicorn then expects no response
        self.transport.abort()

    def _hijack_connection(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        self.cycle.disconnected = True
        self.connections.discard(self)
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader)
        self.transport.set_protocol(protocol)
        protocol.connection_made(self.transport)
        reader.feed_data(self.conn.trailing_data[0])
        self.flow.resume_reading()
        return reader, asyncio.StreamWriter(self.transport, protocol, reader, self.loop)


def build_http_config(app: ASGIApp, **tls: Any) -> uvicorn.Config:
    """Return the uvicorn configuration for `app`; `tls` holds uvicorn's `ssl_*` options."""
    config = uvicorn.Config(
        app,
        http=_HttpConnection,
        ws="none",
        lifespan="off",
        log_config=None,
        log_level="error",
        access_log=False,
        proxy_headers=False,
        timeout_keep_alive=IDLE_SECONDS,
        **tls,
    )
    config.load()
    return config


class Listener:
    """A listening socket and the HTTP connections that it has accepted."""

    def __init__(
        self, listening: socket.socket, server: asyncio.Server, state: _ListenerState
    ) -> None:
        self._socket = listening
        self._server = server
        self._state = state

    @classmethod
    async def start(cls, listening: socket.socket, config: uvicorn.Config) -> Listener:
        """Start serving HTTP on a socket. The listener takes ownership of the socket."""
        state = _ListenerState()
        server = await asyncio.get_running_loop().create_server(
            partial(_HttpConnection, config, state, {}),
            sock=listening,
            ssl=config.ssl,
            backlog=BACKLOG,
        )
        return cls(listening, server, state)

    def close(self, keep_open: Callable[[str], bool] | None = None) -> int:
        """Stop accepting connections, and abort the existing connections.

        Args:
            keep_open: A predicate on the path of a connection's in-flight request. Connections for
                which it returns True are not aborted.

        Returns:
            The number of in-flight requests that were aborted.
        """
        self._stop_accepting()
        requests = 0
        for connection in list(self._state.connections):
            assert isinstance(connection, _HttpConnection)
            if keep_open is None or not keep_open(connection.open_path):
                requests += bool(connection.open_path)
                connection.cut()
        return requests

    def _stop_accepting(self) -> None:
        if self._state.is_closed:
            return
        self._state.is_closed = True
        loop = self._server.get_loop()
        if isinstance(loop, asyncio.SelectorEventLoop):
            # This loop sets a connection up one iteration after accepting it. If `Server.close`
            # is called in between, the setup fails and leaves the connection open.
            loop.remove_reader(self._socket)
            self._socket.close()
        else:
            self._server.close()
