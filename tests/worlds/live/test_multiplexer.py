"""The channels of a multiplexed stream have their own flow control."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack, suppress

import pytest

from simswarm.worlds.live.guest.multiplexer import CHUNK_BYTES, WINDOW_BYTES, Multiplexer
from simswarm.worlds.live.guest.sockets import connect_to_port

LIMIT = 8 * WINDOW_BYTES
"""More than a window and the buffers of both sockets can hold."""


class Stream:
    """Two connected ends of a stream. The target `absent` doesn't listen."""

    def __init__(self, sockets: ExitStack) -> None:
        self._sockets = sockets
        self.supervisor = Multiplexer(lambda data: self.agent.feed(data))
        self.agent = Multiplexer(
            lambda data: asyncio.get_running_loop().call_soon(self.supervisor.feed, data),
            self._connect,
        )
        self.targets: dict[str, socket.socket] = {}

    def _create_pair(self) -> tuple[socket.socket, socket.socket]:
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        return self._sockets.enter_context(ours), theirs

    def _connect(self, target: str) -> socket.socket:
        if target == "absent":
            raise ConnectionRefusedError
        self.targets[target], theirs = self._create_pair()
        return theirs

    def open(self, target: str) -> socket.socket:
        client, theirs = self._create_pair()
        self.supervisor.open(target, theirs)
        return client


def run_with_stream(test) -> None:
    async def main() -> None:
        with ExitStack() as sockets:
            stream = Stream(sockets)
            try:
                await asyncio.wait_for(test(stream, asyncio.get_running_loop()), 60)
            finally:
                await asyncio.gather(stream.supervisor.close(), stream.agent.close())

    asyncio.run(main())


async def send_until_blocked(sender: socket.socket) -> int:
    """Send until nothing has been accepted for a while, or up to `LIMIT`; return the count."""
    sent = idle_turns = 0
    while idle_turns < 100 and sent < LIMIT:
        idle_turns += 1
        with suppress(BlockingIOError):
            sent += sender.send(bytes(CHUNK_BYTES))
            idle_turns = 0
        await asyncio.sleep(0)
    return sent


@pytest.mark.parametrize("is_upload", [False, True])
def test_a_slow_reader_stops_only_its_own_sender_and_loses_nothing(is_upload):
    async def test(stream, loop):
        ends = stream.open("large"), stream.targets["large"]
        sender, reader = ends if is_upload else reversed(ends)
        sent = await send_until_blocked(sender)
        assert WINDOW_BYTES <= sent < LIMIT
        other = stream.open("small")
        stream.targets["small"].send(b"pong")
        assert await loop.sock_recv(other, 4) == b"pong"
        sender.shutdown(socket.SHUT_WR)
        while content := await loop.sock_recv(reader, CHUNK_BYTES):
            sent -= len(content)
        assert sent == 0

    run_with_stream(test)


def test_an_endless_response_ends_when_its_client_is_gone():
    async def test(stream, loop):
        stream.open("endless").close()
        with pytest.raises(ConnectionError):
            await loop.sock_sendall(stream.targets["endless"], bytes(LIMIT))

    run_with_stream(test)


def test_a_large_request_to_an_absent_target_is_followed_by_the_end_of_the_stream():
    async def test(stream, loop):
        client = stream.open("absent")
        await loop.sock_sendall(client, bytes(LIMIT))
        assert await loop.sock_recv(client, 1) == b""

    run_with_stream(test)


@pytest.mark.parametrize("target", ["10.0.0.1:80", "65536", "-1", ""])
def test_the_agent_connects_only_to_a_port_of_its_own_address(target):
    with pytest.raises(ConnectionRefusedError, match="is not a port number"):
        connect_to_port("198.19.0.1", target)
