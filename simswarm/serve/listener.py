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


class _HttpConnection(H11Protocol):
    """An HTTP connection that a handler can abort, or hijack as `docker exec` requires."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {"hijack": self._hijack_connection, "cut": self.cut}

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

    def __init__(self, server: asyncio.Server, state: ServerState) -> None:
        self._server = server
        self._state = state

    @classmethod
    async def start(cls, listening: socket.socket, config: uvicorn.Config) -> Listener:
        """Start serving HTTP on a socket. The listener takes ownership of the socket."""
        state = ServerState()
        server = await asyncio.get_running_loop().create_server(
            partial(_HttpConnection, config, state, {}),
            sock=listening,
            ssl=config.ssl,
            backlog=BACKLOG,
        )
        return cls(server, state)

    def close(self, keep_open: Callable[[str], bool] | None = None) -> int:
        """Stop accepting connections, and abort the existing connections.

        Args:
            keep_open: A predicate on the path of a connection's in-flight request. Connections for
                which it returns True are not aborted.

        Returns:
            The number of in-flight requests that were aborted.
        """
        self._server.close()
        requests = 0
        for connection in list(self._state.connections):
            assert isinstance(connection, _HttpConnection)
            if keep_open is None or not keep_open(connection.open_path):
                requests += bool(connection.open_path)
                connection.cut()
        return requests
