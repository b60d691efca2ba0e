"""The stub's lifecycle: wait for its configuration, listen, respond to health probes, and exit.

    role ──> check dependencies ──> listen ──> stop signal ──> exit
      └── `exit` command, `exit_after`, or its program exits ───┘

Invariant: the stub neither listens nor passes a health probe before its startup dependencies have
responded.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import signal
import sys
import time
from collections.abc import Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from simswarm.files.userfiles import write_file
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.stub.calls import UNKNOWN_HOST, Caller
from simswarm.worlds.live.stub.role import (
    PROBE_FILE,
    SOCKET_FILE,
    Role,
    SwarmView,
    decode_role,
    encode_line,
)
from simswarm.worlds.live.stub.server import Server

MAX_LINE_BYTES = 16 * 1024 * 1024
MAX_LOOKUPS = 32
"""The maximum number of concurrent DNS lookups."""
BUG = 70
"""The exit code after an unhandled exception."""


class Stub:
    """The main program of a stub container."""

    def __init__(self, role: Role, agent: asyncio.StreamWriter, ended: asyncio.Future[int]) -> None:
        """`ended` is a future that receives the exit code."""
        self._life = role.life
        self._application = role.application
        self._agent = agent
        self._ended = ended
        self._caller = Caller(role)
        self._server = Server(role, self._caller)
        self._dependencies_ready = asyncio.Event()
        self._forced_unhealthy = asyncio.Event()
        """Set by the `unhealthy` command."""
        self._has_passed = False
        self._is_finishing = False

    async def start(self, address: str) -> None:
        """Schedule the exit, check the startup dependencies, and start listening."""
        life = self._life
        if life.command:
            spawn(self._run_command())
        else:
            _log("started")
        if life.exit_after is not None:
            loop = asyncio.get_running_loop()
            loop.call_at(life.started + life.exit_after, self._exit, life.exit_code)
        if not await self._check_dependencies():
            self._exit(1)
            return
        self._dependencies_ready.set()
        if life.listen is not None:
            await self._sleep_until(life.listen)
            if not self._is_finishing:
                await self._server.listen(address)
            if self._server.is_listening:
                self._send_trace_record("engine.listen", listening=True)

    async def execute_commands(self, agent: asyncio.StreamReader) -> None:
        """Execute commands from the guest agent until it disconnects."""
        while text := await agent.readline():
            match json.loads(text):
                case ["outlook", fields]:
                    self._caller.swarm_view = SwarmView(*fields)
                case ["exit", code]:
                    self._exit(code)
                case ["unhealthy", _]:
                    self._forced_unhealthy.set()

    async def stop(self) -> None:
        """Handle the stop signal, according to the image's `sigterm` setting."""
        if not self._life.command:
            _log("SIGTERM received, stopping")
        if self._life.sigterm == "ignore":
            return
        if self._life.sigterm == "finish":
            self._is_finishing = True
            if self._server.is_listening:
                self._send_trace_record("engine.listen", listening=False)
            self._server.stop_listening()
        await asyncio.sleep(self._life.stop)
        if self._is_finishing:
            await self._server.finish_requests()
        self._exit(0)

    async def _run_command(self) -> None:
        process = await asyncio.create_subprocess_exec(*self._life.command)
        self._exit(await process.wait())

    def _exit(self, code: int) -> None:
        if self._ended.done():
            return
        if not self._life.command:
            _log(f"fatal: exit code {code}" if code else "done", is_error=bool(code))
        self._ended.set_result(code)

    def _send_trace_record(self, kind: str, **fields: str | float) -> None:
        self._agent.write(encode_line((kind, fields)))

    async def _sleep_until(self, age: float) -> None:
        await asyncio.sleep(self._life.started + age - time.monotonic())

    # ── dependencies ─────────────────────────────────────────────────────────────────────────

    async def _check_dependencies(self) -> bool:
        application = self._application
        if application.resolve == "once" and (
            unknown := await self._caller.resolve_and_cache_dependencies()
        ):
            self._send_trace_record(
                "application.needs", name=unknown, effect="exit", error=UNKNOWN_HOST
            )
            return False
        if not isinstance(application.resolve, str):
            spawn(self._caller.poll(application.resolve))
        return await self._probe_dependencies(
            application.needs_to_start, "exit", application.needs_timeout
        )

    async def _probe_dependencies(self, names: Sequence[str], effect: str, timeout: float) -> bool:
        """Send a request to each name in turn; return False as soon as one fails."""
        deadline = time.monotonic() + timeout
        for name in names:
            if cause := await self._caller.probe(name, deadline):
                self._send_trace_record(
                    "application.needs", name=name, effect=effect, error=cause.error
                )
                return False
        return True

    # ── health ───────────────────────────────────────────────────────────────────────────────

    async def respond_to_probe(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Respond to a health probe with "healthy", or close the connection if it fails."""
        with contextlib.closing(writer):
            if self._life.probe_hold:
                await self._delay_probe_response()
            healthy = math.inf if self._life.healthy is None else self._life.healthy
            is_ready = (
                self._dependencies_ready.is_set()
                and time.monotonic() >= self._life.started + healthy
            )
            passes = is_ready and not self._forced_unhealthy.is_set()
            passes = passes and await self._wait_in_queue()
            needs = self._application.needs_for_health
            if passes and await self._probe_dependencies(
                needs, "unhealthy", self._life.probe_timeout
            ):
                self._has_passed = True
                writer.write(b"healthy\n")

    async def _wait_in_queue(self) -> bool:
        """Wait for a free worker if the probe needs one; return False if the probe times out."""
        timeout = self._life.queue_timeout
        server = self._server
        if timeout is None or await server.wait_for_worker(timeout):
            return True
        self._send_trace_record(
            "application.overloaded", timeout=timeout, queued=server.queued_requests
        )
        return False

    async def _delay_probe_response(self) -> None:
        """Delay the response until the health status changes or the next probe is due.

        The image's built-in check has a very short interval. With long polling, a change is
        detected immediately, but the engine rarely has to start a probe.
        """
        healthy = self._life.healthy
        hold = self._life.probe_hold
        if healthy is not None and not (self._has_passed or self._application.needs_for_health):
            await self._dependencies_ready.wait()
            hold = self._life.started + healthy - time.monotonic()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._forced_unhealthy.wait(), hold)


def run(folder: str, address: str, stop_signals: Iterable[int]) -> int:
    """Run the stub with the configuration that the guest agent sends, and return the exit code.

    The caller must have blocked `stop_signals`, and must exit without waiting for threads.
    """
    loop = asyncio.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(MAX_LOOKUPS))
    return loop.run_until_complete(_run_stub(Path(folder), address, list(stop_signals)))


async def _run_stub(folder: Path, address: str, stop_signals: list[int]) -> int:
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[int] = loop.create_future()

    def on_unhandled_exception(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        loop.default_exception_handler(context)
        if not ended.done():
            ended.set_result(BUG)

    loop.set_exception_handler(on_unhandled_exception)
    signalled = asyncio.Event()
    for number in stop_signals:
        loop.add_signal_handler(number, signalled.set)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, stop_signals)
    reader, writer = await _wait_for_agent(folder / SOCKET_FILE)
    stub = Stub(decode_role(json.loads(await reader.readline())), writer, ended)
    probes = await asyncio.start_server(stub.respond_to_probe, "127.0.0.1", 0)
    write_file(folder / PROBE_FILE, f"{probes.sockets[0].getsockname()[1]}\n".encode())
    spawn(stub.start(address))
    spawn(stub.execute_commands(reader))
    spawn(signalled.wait()).add_done_callback(lambda _: spawn(stub.stop()))
    return await ended


async def _wait_for_agent(path: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    connections: asyncio.Queue[tuple[asyncio.StreamReader, asyncio.StreamWriter]] = asyncio.Queue()
    listener = await asyncio.start_unix_server(
        lambda reader, writer: connections.put_nowait((reader, writer)), path, limit=MAX_LINE_BYTES
    )
    with contextlib.closing(listener):
        return await connections.get()


def _log(text: str, *, is_error: bool = False) -> None:
    print(text, file=sys.stderr if is_error else sys.stdout, flush=True)
