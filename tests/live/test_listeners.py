"""Listeners enforce their connection limits, and repeated notes are counted."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from simswarm.live.runner import LiveRunner
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.world import LiveWorld
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.listeners import CLOSING, ConnectionLimit

LIMIT = 8


class Echo(asyncio.Protocol):
    """Answers with what it gets, and keeps its side open when the peer closes."""

    def __init__(self, transports: list[Any]) -> None:
        self._transports = transports

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._transports.append(transport)

    def data_received(self, data: bytes) -> None:
        self._transport.write(data)

    def eof_received(self) -> bool:
        return True


async def echo_server(cleanup: ExitStack, limit: ConnectionLimit | None = None) -> tuple[int, list]:
    listening = socket.create_server(("127.0.0.1", 0))
    port, transports = listening.getsockname()[1], []
    listening = listening if limit is None else limit.apply_to(listening)
    loop = asyncio.get_running_loop()
    cleanup.callback((await loop.create_server(lambda: Echo(transports), sock=listening)).close)
    cleanup.callback(lambda: [transport.abort() for transport in transports])
    return port, transports


def connect(cleanup: ExitStack, port: int) -> socket.socket:
    connection = cleanup.enter_context(socket.create_connection(("127.0.0.1", port)))
    connection.setblocking(False)
    return connection


async def echoes(connection: socket.socket) -> bool:
    connection.send(b"x")
    return await asyncio.get_running_loop().sock_recv(connection, 1) == b"x"


def test_idle_connections_lock_nobody_out(run: Any) -> None:
    async def flood() -> None:
        with ExitStack() as cleanup:
            limit = ConnectionLimit(LIMIT, idle_seconds=60)
            port, _ = await echo_server(cleanup, limit)
            working = connect(cleanup, port)
            assert await echoes(working)
            idle = [connect(cleanup, port) for _ in range(LIMIT)]
            assert await echoes(connect(cleanup, port))
            assert await echoes(working)
            assert await asyncio.get_running_loop().sock_recv(idle[0], 1) == b""
        await asyncio.sleep(0)

    run(flood())


def test_an_idle_connection_is_ended(run: Any) -> None:
    async def wait() -> bytes:
        with ExitStack() as cleanup:
            port, _ = await echo_server(cleanup, ConnectionLimit(LIMIT, idle_seconds=0.1))
            received = await asyncio.get_running_loop().sock_recv(connect(cleanup, port), 1)
        await asyncio.sleep(0)
        return received

    assert run(wait()) == b""


def test_the_limit_holds_if_the_server_closes_nothing(run: Any) -> None:
    async def flood() -> int:
        with ExitStack() as cleanup:
            port, accepted = await echo_server(cleanup, ConnectionLimit(LIMIT, idle_seconds=60))
            *_, last = [connect(cleanup, port) for _ in range(5 * LIMIT)]
            assert await asyncio.get_running_loop().sock_recv(last, 1) == b""
        await asyncio.sleep(0)
        return len(accepted)

    assert run(flood()) == LIMIT + CLOSING


def test_a_fault_that_repeats_is_one_note(tmp_path: Path) -> None:
    state = StateFolder("x", tmp_path)
    state.create("none")
    world = LiveWorld(state)
    try:
        runner = LiveRunner(Scenario(simswarm=1, name="x"), world)
        world.mark_origin()
        for number in range(1000):
            world._record_host_fault("m1 waited {} for a file descriptor", 1 + number % 10 / 10)
        world._record_host_fault("m2 waited {} for a file descriptor", 1.0)
        world.run(world.now + SECOND // 5)
        notes = [text for text in runner.finish().result["warnings"] if "waited" in text]
    finally:
        world.close()
    assert len(notes) == 2
    assert "m1 waited 1.0 s for a file descriptor (1,000 times from " in notes[0]
    assert sum(record.kind == "live.host_fault" for record in world.trace) <= 2
