"""A supervisor's handle of one node: its process, its control connection, its trace.

    absent ──start──> starting ──Listening──> listening ──Start──> up ──kill, halt──> absent

Orders to a process whose connection isn't open yet wait for it; orders to a process that has ended
are lost, as with a machine without power.

Invariants:
    I1. The journal names a process before and after its start (`live/supervisor/state.py`).
    I2. An order to a stopped (SIGSTOP) process waits in its socket.

Not here: the whole swarm (`world.py`), the process itself (`live/node_process.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from simswarm.swarm.base.effects import Call
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Duration, Instant
from simswarm.userfiles import appending, remove_file
from simswarm.worlds.live.control import (
    Booted,
    CancelCall,
    ClientCall,
    Halted,
    Listening,
    Order,
    ProcessConfig,
    Report,
    line,
    read_report,
    write_config,
)
from simswarm.worlds.live.node_process import (
    BUG,
    MAX_LINE_BYTES,
    START_FAILED,
    STOPPED,
    TRACE_FAILED,
)
from simswarm.worlds.live.sharedkey import Endpoint
from simswarm.worlds.live.supervisor.processes import NODE_MODULE, start_process
from simswarm.worlds.live.supervisor.state import StateFolder
from simswarm.worlds.live.supervisor.takedown import is_running, left_running, send_signal
from simswarm.worlds.live.traces import TraceReader

CONNECT_SECONDS = 30.0
"""Maximum time from a process's start until its control socket is open."""
_POLL_SECONDS = 0.02
SOCKET_PATH_LIMIT = 100
"""In bytes; the address of a Unix socket has room for 104 on macOS and 108 on Linux."""


class Ending(NamedTuple):
    """The end of a process that this supervisor didn't end."""

    reason: str
    was_stopped: bool = False
    """The user has stopped it gracefully."""
    is_trace_incomplete: bool = False
    """Its trace may be incomplete."""


class LiveHost:
    """One node of a live swarm."""

    def __init__(
        self,
        config: ProcessConfig,
        state: StateFolder,
        on_report: Callable[[LiveHost, Report], None],
    ) -> None:
        self.process_config = config
        self.config = config.node
        self.name = config.node.name
        self.boot_number = 0
        self.paused = False
        self.up = False
        """Its process was started and has not ended; it may be paused."""
        self.should_run = False
        """The node should be running: it was started, and nobody has stopped it since."""
        self.booted = False
        """The process has reported that the node runs."""
        self.reached: Instant = 0
        """The time (CLOCK_MONOTONIC) up to which its trace is complete."""
        self.stalled: Duration = 0
        """Time for which its trace has been stalled; 0: it isn't."""
        self._running_since: Instant = 0
        """Since when it has been able to write its trace; 0 until the process is connected."""
        self._halt_report: Halted | None = None
        self.endpoint: Endpoint | None = None
        self.pid = 0
        self.trace = TraceReader(state.trace_file(self.name))
        self._state = state
        self._on_report = on_report
        self._child: subprocess.Popen[bytes] | None = None
        self._writer: asyncio.StreamWriter | None = None
        self._waiting: list[bytes] = []
        self._link: asyncio.Task[None] | None = None

    @property
    def listening(self) -> bool:
        """True if the process has reported the address of its node."""
        return self._writer is not None

    @property
    def is_followed(self) -> bool:
        """True if its trace is expected to grow."""
        return self.up and self._running_since > 0 and not self.paused

    def silence(self, now: Instant) -> Duration:
        """Return how long an expected entry in its trace has been missing."""
        return now - max(self.reached, self._running_since)

    def use(self, config: ProcessConfig) -> None:
        """Use this configuration from the next boot on."""
        self.process_config, self.config = config, config.node

    # ── the process ──────────────────────────────────────────────────────────────────────────

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start a process for the node's next boot."""
        assert not self.up, "it runs already"
        self.boot_number += 1
        config_file = self._state.write_config(self.name, write_config(self.process_config))
        self._state.mark_stopped(self.name, stopped=False)
        remove_file(self._state.path / self.process_config.socket)
        self._state.note(starting=self.name, boot=self.boot_number)
        with appending(self._state.node(self.name) / "log") as log:
            label, folder = self.process_config.swarm, self._state.path
            self._child = start_process(
                NODE_MODULE, [str(config_file)], label, folder=folder, log=log.fileno()
            )
        self.pid = self._child.pid
        self.up, self.should_run = True, True
        self.reached = time.monotonic_ns()  # This process observes nothing before this time.
        self._state.note(started=self.name, boot=self.boot_number, pid=self.pid)
        self._link = loop.create_task(self._read_reports())

    def attach(self, loop: asyncio.AbstractEventLoop, pid: int) -> None:
        """Take over a process that another supervisor started."""
        self.pid, self.up, self.should_run = pid, True, True
        self._link = loop.create_task(self._read_reports())

    def kill(self) -> None:
        """Send SIGKILL; the node stays down until somebody starts it."""
        self._state.mark_stopped(self.name)
        self._signal(signal.SIGKILL)
        self._on_exit("killed")

    def pause(self) -> None:
        """Send SIGSTOP."""
        self.paused = True
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        """Send SIGCONT."""
        self.paused = False
        self._running_since = time.monotonic_ns()
        self._signal(signal.SIGCONT)

    def _signal(self, number: signal.Signals) -> None:
        if self.up:
            send_signal(self.pid, number)

    def ended(self) -> Ending | None:
        """Return how the process ended, if it has ended by itself since the last call."""
        if not self.up or self._is_running():
            return None
        if self.listening:
            return None  # Its last report hasn't been read yet.
        code = None if self._child is None else self._child.returncode
        ending = self._ending(code, self._halt_report)
        self._on_exit(ending.reason)
        return ending

    def _is_running(self) -> bool:
        return is_running(self.pid) if self._child is None else self._child.poll() is None

    def _ending(self, code: int | None, halted: Halted | None) -> Ending:
        """Describe the end of a process; `code` is None if it wasn't this supervisor's child."""
        if code is None and halted is not None:
            code = halted.code
        log = self._state.path / "nodes" / self.name / "log"
        match code:
            case None:
                reason = "its process was killed"
            case _ if code < 0:
                reason = f"its process was killed by {signal.Signals(-code).name}"
            case _ if code == TRACE_FAILED:
                reason = f"can't write its trace: {self._state.trace_file(self.name)}"
            case _ if code == BUG:
                reason = f"a bug in simswarm (see {log})"
            case _ if code == START_FAILED:
                reason = f"it could not start (see {log})"
            case _:
                reason = f"its process ended with code {code}"
        if halted is not None:
            reason = halted.reason
        return Ending(
            reason, was_stopped=code == STOPPED, is_trace_incomplete=code in (BUG, TRACE_FAILED)
        )

    def _on_exit(self, reason: str) -> None:
        self.up = self.paused = self.booted = False
        self.stalled, self._running_since, self._halt_report = 0, 0, None
        self.endpoint = None
        self._state.note(ended=self.name, boot=self.boot_number, pid=self.pid, how=reason)
        if self._child is not None:
            self._child.wait()
            self._child = None
        self._disconnect()

    def log_tail(self, lines: int = 5) -> str:
        """Return the last lines of the node's log."""
        path = self._state.node(self.name) / "log"
        return "\n".join(path.read_text(errors="replace").splitlines()[-lines:])

    # ── the control connection ───────────────────────────────────────────────────────────────

    def send(self, order: Order) -> None:
        """Send an order, once the connection is open."""
        if not self.up:
            return
        if self._writer is None:
            self._waiting.append(line(order))
        else:
            self._writer.write(line(order))

    def call(self, call: Call) -> None:
        """Send a client's request to the node."""
        self.send(ClientCall(call.id, call.identity.name, call.frame))

    def cancel_call(self, id: int) -> None:
        self.send(CancelCall(id))

    async def _read_reports(self) -> None:
        try:
            async with asyncio.timeout(CONNECT_SECONDS):
                reader, writer = await self._connect()
        except TimeoutError:
            return  # The caller that waits for `listening` has its own timeout.
        try:
            while text := await reader.readline():
                report = read_report(text)
                match report:
                    case Listening(endpoint=endpoint, pid=pid, booted=booted):
                        self.endpoint, self.pid, self.booted = endpoint, pid, booted
                        self._running_since = time.monotonic_ns()
                        self._writer = writer
                        for order in self._waiting:
                            writer.write(order)
                        self._waiting.clear()
                    case Booted():
                        self.booted = True
                    case Halted():
                        self._halt_report = report
                self._on_report(self, report)
        except (OSError, RemoteProtocolError, ValueError):
            pass
        finally:
            if self._writer is writer:
                self._writer = None
            writer.close()

    async def _connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        while True:
            with contextlib.suppress(OSError):
                connection = _connect_to(self._state.path / self.process_config.socket)
                return await asyncio.open_unix_connection(sock=connection, limit=MAX_LINE_BYTES)
            await asyncio.sleep(_POLL_SECONDS)

    def _disconnect(self) -> None:
        self._waiting.clear()
        if self._writer is not None:
            self._writer.transport.abort()
            self._writer = None
        if self._link is not None:
            self._link.cancel()
            self._link = None

    def close(self) -> None:
        """Disconnect from the process, which keeps running."""
        self._disconnect()
        self.trace.close()
        if self._child is not None and self._child.poll() is None:
            left_running.append(self._child)


def _connect_to(path: Path) -> socket.socket:
    """Connect to a Unix socket without waiting, however long its path is.

    Raises:
        OSError: nobody accepts connections there.
    """
    with contextlib.ExitStack() as cleanup:
        if len(os.fsencode(path)) > SOCKET_PATH_LIMIT:
            link = Path(cleanup.enter_context(tempfile.TemporaryDirectory()), "socket")
            link.symlink_to(path)
            path = link
        connection = cleanup.enter_context(socket.socket(socket.AF_UNIX))
        connection.setblocking(False)
        connection.connect(str(path))
        return socket.socket(fileno=connection.detach())
