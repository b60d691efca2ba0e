"""Opens a live node's published ports, and passes connections on to containers.

    client ──> 127.0.0.1:8080, or this node's own address ──> its load balancer ──> a container

The node's gossiped tables decide which ports are open and which task gets a connection, as in
simulation. All nodes listen on 127.0.0.1 (SO_REUSEPORT), so the kernel chooses one that is up. Only
TCP is passed on.

Anybody on this machine can connect, so ports and connections use at most three sixteenths of the
node's file descriptors (`live/listeners.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import socket
import time
from collections.abc import Callable
from functools import partial
from hashlib import sha256
from operator import itemgetter
from typing import NamedTuple

from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.node.node import Node
from simswarm.worlds.live.admission import open_files_limit
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.driver import Driver
from simswarm.worlds.live.listeners import ConnectionLimit
from simswarm.worlds.live.transport import LOOPBACK
from simswarm.worlds.sim.distributions import MILLION

POLL_SECONDS = 0.05
"""Interval for comparing the open ports with the node's tables."""
CONNECT_SECONDS = 3.0
IDLE_SECONDS = 900.0
"""As in Swarm, whose IPVS forgets a TCP connection after 15 minutes of silence."""
REPORT_SECONDS = 1.0
"""Minimum time between two records that say that the limit of connections is reached."""
CHUNK_BYTES = 64 * 1024


def node_address(swarm: str, node: str) -> str:
    """Return the loopback address on which only this node publishes ports."""
    return "127." + ".".join(
        str(1 + byte % 254) for byte in sha256(f"{swarm}/{node}".encode()).digest()[:3]
    )


class Backend(NamedTuple):
    """The end of a connection. `node` is empty if the task runs on this node."""

    task: str
    port: int
    node: str = ""


class PublishedPorts:
    """The published ports of one node."""

    def __init__(
        self, address: str, node: Node, driver: Driver, address_of: Callable[[str], str | None]
    ) -> None:
        """`address_of` returns the address of a task's container if it runs; it blocks."""
        self._address = address
        self._node = node
        self._driver = driver
        self._address_of = address_of
        self._servers: dict[tuple[str, int], asyncio.Server | None] = {}
        """By address and port; None if it couldn't be opened."""
        self._limit = max(2, min(open_files_limit(), 16_384) // 16)
        """For listening sockets, and for connections, each of which needs two descriptors."""
        self._connections = ConnectionLimit(self._limit, IDLE_SECONDS, self._report_full)
        self._reported_at = -math.inf

    async def serve(self) -> None:
        """Open and close ports as the node's tables change, until cancelled."""
        while True:
            ports = (*self._ingress_ports(), *self._host_ports())
            wanted = {(address, port) for address in (LOOPBACK, self._address) for port in ports}
            for place in self._servers.keys() - wanted:
                if server := self._servers.pop(place):
                    server.close()
            for place in sorted(wanted - self._servers.keys(), key=itemgetter(1, 0)):
                self._servers[place] = await self._open(*place)
            await asyncio.sleep(POLL_SECONDS)

    async def _open(self, address: str, port: int) -> asyncio.Server | None:
        server, reason = None, None
        if sum(one is not None for one in self._servers.values()) >= self._limit:
            reason = f"a node opens at most {self._limit // 2} ports; raise `ulimit -n`"
        else:
            try:
                listening = socket.create_server((address, port), reuse_port=True)
                limited = self._connections.apply_to(listening)
                server = await asyncio.start_server(partial(self._accept, port), sock=limited)
            except OSError as error:
                reason = os.strerror(error.errno) if error.errno else str(error)
        self._driver.observe("live.port", address=address, port=port, error=reason)
        return server

    def _report_full(self) -> None:
        if time.monotonic() - self._reported_at >= REPORT_SECONDS:
            self._reported_at = time.monotonic()
            self._driver.observe("live.ports_full", limit=self._limit)

    # ── the node's tables ────────────────────────────────────────────────────────────────────

    def _ingress_ports(self) -> dict[int, int]:
        """Return the containers' port for each published one."""
        tables = self._node.lifecycle.networks
        ports = [] if tables is None else tables.discovery.open_ports
        return {port.published: port.target for port in ports if port.protocol == "tcp"}

    def _host_ports(self) -> dict[int, Backend]:
        agent = self._node.lifecycle.agent
        return {
            port.published or port.target: Backend(task.id, port.target)
            for task, _ in (() if agent is None else agent.running_tasks())
            for port in (() if task.endpoint is None else task.endpoint.ports)
            if (port.mode, port.protocol) == ("host", "tcp")
        }

    def _backend(self, port: int) -> Backend | None:
        """Choose the task for a new connection."""
        tables, target = self._node.lifecycle.networks, self._ingress_ports().get(port)
        if tables is None or target is None:
            return self._host_ports().get(port)
        network, balancer = tables.discovery.ingress, tables.discovery.balancer_of_port(port)
        address = "" if balancer is None else balancer.next_server() or ""
        tasks = tables.discovery.endpoints_at(network, address)
        if not tasks:
            return None
        return Backend(tasks[-1], target, tables.overlays[network].host_of(address) or "")

    # ── connections ──────────────────────────────────────────────────────────────────────────

    def _accept(
        self, port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        forwarding = spawn(self._forward(self._backend(port), reader, writer))

        def end() -> None:
            forwarding.cancel()
            writer.transport.abort()

        self._connections.when_ended(writer.get_extra_info("socket").fileno(), end)

    async def _forward(
        self, backend: Backend | None, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Copy bytes both ways; close the client's connection if there is no container."""
        with contextlib.closing(writer), contextlib.suppress(OSError, Unavailable):
            if backend is None:
                return
            address = await asyncio.to_thread(self._address_of, backend.task)
            if not address:
                return
            async with asyncio.timeout(CONNECT_SECONDS):
                answers, requests = await asyncio.open_connection(address, backend.port)
            try:
                copy = partial(self._copy, backend.node)
                await asyncio.gather(copy(reader, requests), copy(answers, writer))
                requests.close()
                await requests.wait_closed()
            finally:
                requests.transport.abort()  # `close` waits for a container that doesn't read.

    async def _copy(
        self, node: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Copy one direction. If the link to `node` is cut, drop the rest of it."""
        is_cut = False
        while data := await reader.read(CHUNK_BYTES):
            is_cut = is_cut or self._driver.transport.fault(node).loss >= MILLION
            if not is_cut:
                writer.write(data)
                await writer.drain()
        writer.write_eof()
