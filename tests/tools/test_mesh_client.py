"""The client that records calls on Docker uses its connections as its flow specifies."""

import asyncio
import time
from contextlib import asynccontextmanager, closing
from unittest.mock import AsyncMock

import pytest

from tools.mesh.calls.cases import Flow
from tools.mesh.calls.client import Client


@asynccontextmanager
async def connect_client(route, kind, second_request="echo"):
    """Yield a client, and a list with the number of the connection of each received request."""
    handlers, received = [], []

    async def serve(reader, writer):
        handlers.append(asyncio.current_task())
        number = len(handlers)
        with closing(writer):
            while request := await reader.read(1):
                received.append(number)
                if len(received) != 2 or second_request == "echo":
                    writer.write(request)
                elif second_request == "close":
                    return

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        resolve = AsyncMock(return_value=["127.0.0.1"])
        client = Client(Flow("web", route, kind, "m1"), resolve, port, origin=time.monotonic())
        with closing(client):
            yield client, received
        await asyncio.wait_for(asyncio.gather(*handlers), timeout=10)


@pytest.mark.parametrize(
    ("kind", "lookups", "connections"),
    [("new", 3, 3), ("once", 1, 3), ("kept", 1, 1), ("pool", 2, 2)],
)
def test_a_client_reuses_addresses_and_connections_according_to_its_kind(
    kind, lookups, connections
):
    async def check():
        async with connect_client("vip", kind) as (client, received):
            requests = [await client.send(), *await asyncio.gather(client.send(), client.send())]
        assert {request.outcome for request in requests} == {"answered"}
        assert (client.resolve.await_count, len(set(received))) == (lookups, connections)

    asyncio.run(check())


@pytest.mark.parametrize(("route", "outcome"), [("vip", "closed"), ("mesh", "answered")])
def test_only_an_external_client_resends_a_request_after_a_reset(route, outcome):
    async def check():
        async with connect_client(route, "kept", second_request="close") as (client, _):
            await client.send()
            assert (await client.send()).outcome == outcome

    asyncio.run(check())


def test_a_persistent_connection_is_replaced_after_a_timeout():
    async def check():
        async with connect_client("vip", "kept", second_request="ignore") as (client, received):
            await client.send()
            client.timeout = 0.01
            assert (await client.send()).outcome == "timed out"
            client.timeout = 10
            assert (await client.send()).outcome == "answered"
        assert received == [1, 1, 2]

    asyncio.run(check())


def test_an_unknown_name_and_a_closed_port_are_different_errors():
    async def check():
        async with connect_client("vip", "new") as (client, _):
            client.resolve.side_effect = [[], ["127.0.0.1"]]
            assert (await client.send()).outcome == "unknown host"
        assert (await client.send()).outcome == "refused"

    asyncio.run(check())
