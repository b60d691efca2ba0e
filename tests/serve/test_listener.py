"""Closing a listener ends every connection, however far its setup has come."""

from __future__ import annotations

import asyncio
import socket
import sys
from contextlib import suppress

import pytest
from starlette.responses import Response

from simswarm.serve.listener import Listener, build_http_config

TIMEOUT_SECONDS = 10


# asyncio takes four iterations of its loop to accept a connection and set it up.
@pytest.mark.parametrize("iterations", range(7))
@pytest.mark.skipif(sys.platform == "win32", reason="asyncio leaks a pending accept on Windows")
def test_a_client_that_connects_just_before_the_listener_closes_is_disconnected(iterations):
    async def connect_and_close() -> None:
        listening = socket.create_server(("127.0.0.1", 0))
        listener = await Listener.start(listening, build_http_config(Response()))
        with socket.create_connection(listening.getsockname(), TIMEOUT_SECONDS) as client:
            for _ in range(iterations):
                await asyncio.sleep(0)
            listener.close()
            assert listening.fileno() == -1
            with suppress(ConnectionResetError):
                assert await asyncio.to_thread(client.recv, 1) == b""
        assert listener.close() == 0  # A server that is ending may close a listener twice.

    asyncio.run(connect_and_close())
