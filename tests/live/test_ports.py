"""Published TCP ports are opened on this machine, and a connection enters at a host that is up."""

from __future__ import annotations

import asyncio
from concurrent.futures import Future
from contextlib import closing

import pytest

from simswarm.docker.api.errors import ApiError
from simswarm.live.api.ports import ADDRESS, PortForwarder, list_published_ports


def describe_service(specified, allocated):
    spec = {"Name": "web", "EndpointSpec": {"Ports": specified}}
    return {"Spec": spec, "Endpoint": {"Ports": allocated}}


def test_tcp_ports_count_once_they_have_a_number():
    specified = [{"PublishedPort": 53, "Protocol": "udp"}, {"PublishedPort": 80}, {"TargetPort": 1}]
    service = describe_service(specified, [{"PublishedPort": 30000, "Protocol": "tcp"}])
    assert [port.number for port in list_published_ports(service)] == [80, 30000]


class Host:
    """A host that responds to a connection with its address."""

    def __init__(self, address, is_up):
        self.address = address
        self._programs = ["engine", "node"] if is_up else []

    def ask(self, *_):
        response = Future()
        response.set_result(self._programs)
        return response

    def attach_channel(self, _, client):
        with client:
            client.send(self.address.encode())


@pytest.mark.parametrize(
    ("up", "ready", "entry"),
    [
        ("abc", "abc", b"a"),
        ("bc", "abc", b"b"),
        ("abc", "c", b"c"),
        ("b", "c", b"b"),
        ("", "", b""),
    ],
)
def test_a_connection_enters_at_a_host_that_is_up_and_if_possible_ready(up, ready, entry):
    async def get(host, path):
        if host.address != "b":
            raise ApiError(503, "This node is not a swarm manager.")
        if path == "/services":
            return [describe_service([{"PublishedPort": 30000}], [])]
        states = {name: "ready" if name in ready else "down" for name in "abc"}
        return [{"Status": {"Addr": name, "State": state}} for name, state in states.items()]

    async def connect():
        forwarder = PortForwarder([Host(name, name in up) for name in "abc"], get)
        following = asyncio.create_task(forwarder.follow_services())
        (port,) = await forwarder.list_open_ports()
        reader, writer = await asyncio.open_connection(ADDRESS, port.local)
        with closing(writer):
            response = await reader.read()
        following.cancel()
        await asyncio.wait([following])
        return response

    assert asyncio.run(connect()) == entry
