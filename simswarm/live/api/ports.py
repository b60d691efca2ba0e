"""Open the published TCP ports of a live swarm's services on the loopback address.

    client ──> 127.0.0.1:8080 ──> a channel to a host ──> port 8080 of the host's LAN address

The channels share the hosts' existing connections, so nothing is opened on another machine.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from simswarm.docker.api.errors import ApiError
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.hosts.host import Host
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.json_types import JsonObject
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import commands

ADDRESS = "127.0.0.1"
POLL_SECONDS = 1.0
RESPONSE_SECONDS = 5.0
"""The time after which the next host is asked instead, as one may be paused or cut off."""
_NO_RESPONSE = (ApiError, OSError, TimeoutError, Unavailable)


class PublishedPort(NamedTuple):
    """A TCP port that a service publishes."""

    number: int
    service: str
    is_host_mode: bool


class OpenPort(NamedTuple):
    """A published port, and the number under which it is open on this machine."""

    service: str
    published: int
    local: int

    def __str__(self) -> str:
        text = f"port {self.published} of {self.service} is open at {ADDRESS}:{self.local}"
        if self.local == self.published:
            return text
        return f"{text}, because {self.published} is in use here, or needs root"


class _Listener(NamedTuple):
    socket: socket.socket
    accepting: asyncio.Task[None]


def list_published_ports(service: JsonObject) -> Iterator[PublishedPort]:
    """Yield the TCP ports of a service, as the Engine API describes it, that have a number."""
    # Only the spec is current before the allocator has run, which chooses the missing numbers.
    for endpoint in (service["Spec"].get("EndpointSpec"), service.get("Endpoint")):
        for port in (endpoint or {}).get("Ports") or ():
            if port.get("PublishedPort") and port.get("Protocol", "tcp") == "tcp":
                is_host_mode = port.get("PublishMode") == "host"
                yield PublishedPort(port["PublishedPort"], service["Spec"]["Name"], is_host_mode)


class PortForwarder:
    """Keeps a listener open for each published port, and passes its connections to a host."""

    def __init__(
        self, hosts: Sequence[Host], get: Callable[[Host, str], Awaitable[list[JsonObject]]]
    ) -> None:
        """`get(host, path)` requests a list, such as `/services`, from a node's Engine API."""
        self._hosts = hosts
        self._get = get
        self._manager = hosts[0]
        """The host that has last listed the services."""
        self._ready_addresses: set[str] = set()
        self._ports: Mapping[int, PublishedPort] = {}
        self._listeners: dict[int, _Listener] = {}
        self._refreshing = asyncio.Lock()
        self._has_polled = asyncio.Event()

    async def follow_services(self) -> None:
        """Open and close ports as the services change, until the task is cancelled."""
        try:
            while True:
                await self.refresh()
                self._has_polled.set()
                await asyncio.sleep(POLL_SECONDS)
        finally:
            await self._listen_on({})

    async def list_open_ports(self) -> list[OpenPort]:
        """Return the open ports, once the swarm has been asked for its services."""
        await self._has_polled.wait()
        return [
            OpenPort(self._ports[number].service, number, listener.socket.getsockname()[1])
            for number, listener in sorted(self._listeners.items())
        ]

    async def refresh(self) -> None:
        """Make the listeners match the services. If no manager responds, they stay as they are."""
        async with self._refreshing:  # An older response must not undo a newer one.
            for host in sorted(self._hosts, key=lambda host: host is not self._manager):
                try:
                    async with asyncio.timeout(RESPONSE_SECONDS):
                        services = await self._get(host, "/services")
                        ports = [port for item in services for port in list_published_ports(item)]
                        nodes = await self._get(host, "/nodes") if ports else []
                except _NO_RESPONSE:
                    continue
                self._manager = host
                statuses = (node["Status"] for node in nodes)
                self._ready_addresses = {
                    status.get("Addr", "") for status in statuses if status["State"] == "ready"
                }
                await self._listen_on({port.number: port for port in ports})
                return

    async def _listen_on(self, ports: Mapping[int, PublishedPort]) -> None:
        for number in self._listeners.keys() - ports.keys():
            listening, accepting = self._listeners.pop(number)
            accepting.cancel()
            await asyncio.wait([accepting])
            listening.close()
        self._ports = ports
        for number in sorted(ports.keys() - self._listeners.keys()):
            listening = _create_listening_socket(number)
            accepting = spawn(self._accept_connections(listening, number))
            self._listeners[number] = _Listener(listening, accepting)

    async def _accept_connections(self, listening: socket.socket, number: int) -> None:
        while True:
            try:
                client, _ = await asyncio.get_running_loop().sock_accept(listening)
            except OSError:  # No file descriptor is left, until other connections end.
                await asyncio.sleep(POLL_SECONDS)
            else:
                spawn(self._pass_to_host(client, self._ports[number]))

    async def _pass_to_host(self, client: socket.socket, port: PublishedPort) -> None:
        """Connect a client to the first host that serves a port, preferring the ready nodes."""
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for host in sorted(self._hosts, key=lambda host: host.address not in self._ready_addresses):
            with suppress(*_NO_RESPONSE):
                async with asyncio.timeout(RESPONSE_SECONDS):
                    is_serving = await _serves_port(host, port)
                if is_serving:
                    host.attach_channel(port.number, client)
                    return
        client.close()


def _create_listening_socket(number: int) -> socket.socket:
    """Listen on a port of the loopback address, or on a free one if that isn't possible."""
    try:
        listening = socket.create_server((ADDRESS, number), backlog=socket.SOMAXCONN)
    except OSError:
        listening = socket.create_server((ADDRESS, 0), backlog=socket.SOMAXCONN)
    listening.setblocking(False)
    return listening


async def _serves_port(host: Host, port: PublishedPort) -> bool:
    """Return True if a host is up and, for a port in host mode, has a container with that port."""
    if not port.is_host_mode:
        programs = await asyncio.wrap_future(host.ask(commands.ListPrograms(), list[str]))
        return "engine" in programs
    containers = await EngineAPI(partial(host.open_channel, "engine")).get("/containers/json")
    return any(
        (binding.get("PublicPort"), binding["Type"]) == (port.number, "tcp")
        for container in containers
        for binding in container["Ports"] or ()
    )
