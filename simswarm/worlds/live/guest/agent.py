"""Serve the streams of supervisors, and carry out their orders.

Invariants:
    I1. Orders begin in the order in which they arrive; a slow one delays no answer to another.
    I2. Unless it was told to `Keep`, the agent ends `ORPHAN_SECONDS` after the last bytes from a
        supervisor. The engine then removes the host with its volume.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
import socket
import time
from asyncio.subprocess import DEVNULL
from typing import assert_never

import msgspec

from simswarm.files.userfiles import appending
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import Now
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import container, lan, orders, peers
from simswarm.worlds.live.guest.boot import ENGINE_SOCKET, count_gossip_peers, log_file, log_tail
from simswarm.worlds.live.guest.description import describe
from simswarm.worlds.live.guest.engine_roles import read_roles
from simswarm.worlds.live.guest.folders import make_folders
from simswarm.worlds.live.guest.multiplexer import CHUNK_BYTES, Multiplexer
from simswarm.worlds.live.guest.power import NODE_SOCKET, NODE_TRACE, Power
from simswarm.worlds.live.guest.requests import Requests
from simswarm.worlds.live.guest.sockets import has_ipvs
from simswarm.worlds.live.guest.watcher import Watcher

ORPHAN_SECONDS = 600.0


class Agent:
    """The guest agent of this host."""

    def __init__(self) -> None:
        self._power = Power(self._on_exit)
        self._watcher = Watcher(self._power, self._tell_all)
        self._requests = Requests(self._watcher.process_of)
        self._supervisors: list[asyncio.StreamWriter] = []
        self._last_heard = time.monotonic()
        self._is_kept = False

    async def run(self) -> None:
        """Serve supervisors until they have been gone for too long."""
        await container.prepare()
        appending(NODE_TRACE).close()
        spawn(self._watcher.run())
        await asyncio.start_unix_server(self._serve_stream, orders.AGENT_SOCKET)
        while self._is_kept or time.monotonic() - self._last_heard < ORPHAN_SECONDS:
            await asyncio.sleep(1)

    def observe(self, kind: str, **fields: Field) -> None:
        """Send a record for the trace to all supervisors."""
        self._tell_all(orders.Observation(time.monotonic_ns(), kind, tuple(fields.items())))

    def _tell_all(self, message: orders.Message) -> None:
        for supervisor in self._supervisors:
            supervisor.write(orders.line(message))

    def _on_exit(self, program: orders.Program, code: int) -> None:
        self._tell_all(orders.Exited(program, code))

    # ── streams and their channels ───────────────────────────────────────────────────────────

    async def _serve_stream(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        channels = Multiplexer(writer.write, self._connect)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while data := await reader.read(CHUNK_BYTES):
                self._last_heard = time.monotonic()
                channels.feed(data)
        await channels.close()

    def _connect(self, target: str) -> socket.socket:
        """Return a socket to the target of a channel.

        Raises:
            OSError: nobody listens there.
        """
        if target in ("agent", "trace"):
            ours, theirs = socket.socketpair()
            spawn(self._serve_orders(ours) if target == "agent" else _follow_trace(ours))
            return theirs
        with socket.socket(socket.AF_UNIX) as connection:
            connection.setblocking(False)
            connection.connect(str(NODE_SOCKET if target == "node" else ENGINE_SOCKET))
            return socket.socket(fileno=connection.detach())

    # ── orders ───────────────────────────────────────────────────────────────────────────────

    async def _serve_orders(self, channel: socket.socket) -> None:
        reader, writer = await asyncio.open_connection(sock=channel, limit=orders.MAX_LINE_BYTES)
        self._supervisors.append(writer)
        with contextlib.closing(writer), contextlib.suppress(OSError):
            while text := await reader.readline():
                spawn(self._answer(msgspec.json.decode(text, type=orders.Asked), writer))
        self._supervisors.remove(writer)

    async def _answer(self, asked: orders.Asked, writer: asyncio.StreamWriter) -> None:
        result, error = None, ""
        try:
            result = await self._execute(asked.order)
        except (SimswarmError, OSError) as failure:
            error = str(failure)
        encoded = msgspec.Raw(msgspec.json.encode(result))
        writer.write(orders.line(orders.Answered(asked.id, encoded, error)))

    async def _execute(self, order: orders.Order) -> object:
        power = self._power
        match order:
            case orders.ReadClock():
                return Now(time.monotonic_ns(), time.time_ns())
            case orders.JoinLAN():
                await peers.admit(order.peers)
                await power.join_lan(order)
            case orders.PingPeers(numbers):
                return await peers.largest_packets(numbers)
            case orders.UseFaults(faults):
                await power.faults.use(faults)
            case orders.MeasureRoundTrips(peer):
                return await lan.measure_round_trips(peer)
            case orders.SyncDisk():
                return await power.sync_disk()
            case orders.StartEngine():
                return await power.start_engine()
            case orders.StartNode():
                await power.start_node(order)
            case orders.PowerOff():
                await power.switch_off(order)
                return _trace_size()
            case orders.Kill(program):
                await power.kill(program)
                return _trace_size()
            case orders.Signal(program, name):
                await power.send_signal(program, signal.Signals[name])
            case orders.MakeFolders(paths):
                await make_folders(paths)
            case orders.ListPrograms():
                return [] if power.boot is None else power.boot.programs
            case orders.ReadLog(program):
                return log_tail(program)
            case orders.SendRequest():
                return await self._requests.send(order)
            case orders.HasIPVS():
                return has_ipvs()
            case orders.CountGossipPeers():
                return await asyncio.to_thread(count_gossip_peers)
            case orders.Describe():
                describe(order)
            case orders.ReadRoles(position):
                return read_roles(log_file("engine"), position)
            case _ if isinstance(order, orders.ContainerOrder):
                await self._watcher.execute(order)
            case orders.Keep():
                self._is_kept = True
            case _:
                assert_never(order)
        return None


def _trace_size() -> int:
    return NODE_TRACE.stat().st_size


async def _follow_trace(channel: socket.socket) -> None:
    """Send the node's trace from its beginning and as it grows, until the channel is closed."""
    with channel:
        tail = await asyncio.create_subprocess_exec(
            *("tail", "--bytes=+1", "--follow", str(NODE_TRACE)),
            stdin=DEVNULL,
            stdout=channel.fileno(),
        )
        closed = asyncio.Event()
        loop = asyncio.get_running_loop()
        loop.add_reader(channel, closed.set)  # The supervisor sends nothing but the end.
        await closed.wait()
        loop.remove_reader(channel)
        with contextlib.suppress(ProcessLookupError):
            tail.kill()
        await tail.wait()
