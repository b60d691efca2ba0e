"""The life of a stand-in: it waits for its role, listens, answers probes, and ends.

    role ──> finds what it needs ──> listens ──> stop signal ──> exit
      └── an order, its `exit`, or the end of its command ───────┘

Invariant: it neither listens nor passes a probe before it has found what it needs at its start.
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
from simswarm.worlds.live.stand_in.calls import UNKNOWN_HOST, Caller
from simswarm.worlds.live.stand_in.role import (
    PROBE_FILE,
    SOCKET_FILE,
    Outlook,
    Role,
    decoded_role,
    line,
)
from simswarm.worlds.live.stand_in.server import Server

MAX_LINE_BYTES = 16 * 1024 * 1024
MAX_LOOKUPS = 32
"""The number of names that it can look up at a time."""
BUG = 70
"""The exit code after a bug."""


class StandIn:
    """The program of one container."""

    def __init__(self, role: Role, agent: asyncio.StreamWriter, ended: asyncio.Future[int]) -> None:
        """`ended` gets the exit code."""
        self._life, self._application = role.life, role.application
        self._agent, self._ended = agent, ended
        self._caller = Caller(role)
        self._server = Server(role, self._caller)
        self._has_needs = asyncio.Event()
        self._is_broken = asyncio.Event()
        """Set by the order `unhealthy`."""
        self._has_passed = False
        self._is_finishing = False

    async def start(self, address: str) -> None:
        """Plan the exit, look for what it needs, and listen."""
        life = self._life
        if life.command:
            spawn(self._run_command())
        else:
            _log("started")
        if life.exit_after is not None:
            loop = asyncio.get_running_loop()
            loop.call_at(life.started + life.exit_after, self._exit, life.exit_code)
        if not await self._find_needs():
            self._exit(1)
            return
        self._has_needs.set()
        if life.listen is not None:
            await self._sleep_until(life.listen)
            if not self._is_finishing:
                await self._server.listen(address)
            if self._server.is_listening:
                self._record("engine.listen", listening=True)

    async def follow_orders(self, agent: asyncio.StreamReader) -> None:
        """Carry out the guest agent's orders."""
        while text := await agent.readline():
            match json.loads(text):
                case ["outlook", fields]:
                    self._caller.outlook = Outlook(*fields)
                case ["exit", code]:
                    self._exit(code)
                case ["unhealthy", _]:
                    self._is_broken.set()

    async def stop(self) -> None:
        """React to the stop signal."""
        if not self._life.command:
            _log("SIGTERM received, stopping")
        if self._life.sigterm == "ignore":
            return
        if self._life.sigterm == "finish":
            self._is_finishing = True
            if self._server.is_listening:
                self._record("engine.listen", listening=False)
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

    def _record(self, kind: str, **fields: str | bool) -> None:
        self._agent.write(line((kind, fields)))

    async def _sleep_until(self, age: float) -> None:
        await asyncio.sleep(self._life.started + age - time.monotonic())

    # ── what it needs ────────────────────────────────────────────────────────────────────────

    async def _find_needs(self) -> bool:
        application = self._application
        if application.resolve == "once" and (unknown := await self._caller.resolve_once()):
            self._record("application.needs", name=unknown, effect="exit", error=UNKNOWN_HOST)
            return False
        if not isinstance(application.resolve, str):
            spawn(self._caller.poll(application.resolve))
        return await self._ask(application.needs_to_start, "exit", application.needs_timeout)

    async def _ask(self, names: Sequence[str], effect: str, timeout: float) -> bool:
        """Send a request to each name in turn; return False as soon as one fails."""
        deadline = time.monotonic() + timeout
        for name in names:
            if cause := await self._caller.ask(name, deadline):
                self._record("application.needs", name=name, effect=effect, error=cause.error)
                return False
        return True

    # ── health ───────────────────────────────────────────────────────────────────────────────

    async def answer_probe(self, _: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Tell a health check whether it passes."""
        with contextlib.closing(writer):
            if self._life.probe_hold:
                await self._hold_probe()
            healthy = math.inf if self._life.healthy is None else self._life.healthy
            is_ready = self._has_needs.is_set() and time.monotonic() >= self._life.started + healthy
            passes = is_ready and not self._is_broken.is_set()
            needs = self._application.needs_for_health
            if passes and await self._ask(needs, "unhealthy", self._life.probe_timeout):
                self._has_passed = True
                writer.write(b"healthy\n")

    async def _hold_probe(self) -> None:
        """Wait until the health changes, or the next probe is due.

        The image's own check has a very short interval. Thus a change is seen at once, and yet the
        engine seldom has to start a probe.
        """
        healthy, hold = self._life.healthy, self._life.probe_hold
        if healthy is not None and not (self._has_passed or self._application.needs_for_health):
            await self._has_needs.wait()
            hold = self._life.started + healthy - time.monotonic()
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(self._is_broken.wait(), hold)


def run(folder: str, address: str, stop_signals: Iterable[int]) -> int:
    """Act the role that the guest agent sends, and return the exit code.

    The caller has blocked the signals, and must end the process without waiting for threads.
    """
    loop = asyncio.new_event_loop()
    loop.set_default_executor(ThreadPoolExecutor(MAX_LOOKUPS))
    return loop.run_until_complete(_act(Path(folder), address, list(stop_signals)))


async def _act(folder: Path, address: str, stop_signals: list[int]) -> int:
    loop = asyncio.get_running_loop()
    ended: asyncio.Future[int] = loop.create_future()

    def on_bug(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        loop.default_exception_handler(context)
        if not ended.done():
            ended.set_result(BUG)

    loop.set_exception_handler(on_bug)
    signalled = asyncio.Event()
    for number in stop_signals:
        loop.add_signal_handler(number, signalled.set)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, stop_signals)
    reader, writer = await _wait_for_agent(folder / SOCKET_FILE)
    stand_in = StandIn(decoded_role(json.loads(await reader.readline())), writer, ended)
    probes = await asyncio.start_server(stand_in.answer_probe, "127.0.0.1", 0)
    write_file(folder / PROBE_FILE, f"{probes.sockets[0].getsockname()[1]}\n".encode())
    spawn(stand_in.start(address))
    spawn(stand_in.follow_orders(reader))
    spawn(signalled.wait()).add_done_callback(lambda _: spawn(stand_in.stop()))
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
