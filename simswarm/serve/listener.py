"""Speaks HTTP on listening sockets, with uvicorn's protocol."""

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
"""Clients expect dockerd to keep idle connections open."""


class _Connection(H11Protocol):
    """An HTTP connection that a handler can cut, or take over as `docker exec` requires."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {"hijack": self._hijack, "cut": self.cut}

    @property
    def open_path(self) -> str:
        """The path of the request that is being answered; else empty."""
        return self.scope["path"] if self.cycle and not self.cycle.response_complete else ""

    def cut(self) -> None:
        if self.cycle:
            self.cycle.disconnected = True  # uvicorn then expects no response
        self.transport.abort()

    def _hijack(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        self.cycle.disconnected = True
        self.connections.discard(self)
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader)
        self.transport.set_protocol(protocol)
        protocol.connection_made(self.transport)
        reader.feed_data(self.conn.trailing_data[0])
        self.flow.resume_reading()
        return reader, asyncio.StreamWriter(self.transport, protocol, reader, self.loop)


def http_config(app: ASGIApp, **tls: Any) -> uvicorn.Config:
    """Return the settings for the listeners of an application; `tls` as uvicorn names them."""
    config = uvicorn.Config(
        app,
        http=_Connection,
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
    """A listening socket with its connections."""

    def __init__(self, server: asyncio.Server, state: ServerState) -> None:
        self._server, self._state = server, state

    @classmethod
    async def start(cls, listening: socket.socket, config: uvicorn.Config) -> Listener:
        """Serve on a socket, which `close` closes."""
        state = ServerState()
        server = await asyncio.get_running_loop().create_server(
            partial(_Connection, config, state, {}), sock=listening, ssl=config.ssl, backlog=BACKLOG
        )
        return cls(server, state)

    def close(self, spares: Callable[[str], bool] | None = None) -> int:
        """Refuse new connections and cut the others, unless `spares` accepts their open path.

        Returns:
            The number of open requests that were cut.
        """
        self._server.close()
        requests = 0
        for connection in list(self._state.connections):
            assert isinstance(connection, _Connection)
            if spares is None or not spares(connection.open_path):
                requests += bool(connection.open_path)
                connection.cut()
        return requests
