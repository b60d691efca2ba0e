"""A supervisor's handle of one node: its process, its control connection, its trace.

    absent ──start──> starting ──Listening──> listening ──Start──> up ──kill, halt──> absent

Orders to a process whose connection isn't open yet wait for it; orders to a process that has ended
are lost, as with a machine without power.

Not here: starting and ending the process (`local_node.py`, `hosted_node.py`), the whole swarm
(`world.py`), the process itself (`live/node_process.py`).
"""

from __future__ import annotations

import asyncio
import signal
import socket
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar, NamedTuple

from simswarm.live.supervisor.state import StateFolder
from simswarm.swarm.base.effects import Call
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.time import Duration, Instant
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
)
from simswarm.worlds.live.node_process import (
    BUG,
    MAX_LINE_BYTES,
    START_FAILED,
    STOPPED,
    TRACE_FAILED,
)
from simswarm.worlds.live.sharedkey import Endpoint
from simswarm.worlds.live.traces import Line


class Ending(NamedTuple):
    """The end of a process that this supervisor didn't end."""

    reason: str
    was_stopped: bool = False
    """The user has stopped it gracefully."""
    is_trace_incomplete: bool = False
    """Its trace may be incomplete."""


class LiveNode(ABC):
    """One node of a live swarm."""

    start_seconds: ClassVar[float]
    """Maximum time from `start` until the control socket is open."""

    def __init__(
        self,
        config: ProcessConfig,
        state: StateFolder,
        on_report: Callable[[LiveNode, Report], None],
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
        self.started_at: Instant = 0
        self.reached: Instant = 0
        """The time (CLOCK_MONOTONIC) up to which its trace is complete."""
        self.stalled: Duration = 0
        """Time for which its trace has been stalled; 0: it isn't."""
        self._running_since: Instant = 0
        """Since when it has been able to write its trace; 0 until the process is connected."""
        self._halt_report: Halted | None = None
        self.endpoint: Endpoint | None = None
        self.pid = 0
        self._state = state
        self._on_report = on_report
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

    def complete_until(self, now: Instant) -> Instant:
        """Return the time up to which the traces of killed processes have been read."""
        return now

    def use(self, config: ProcessConfig) -> None:
        """Use this configuration from the next boot on."""
        self.process_config, self.config = config, config.node

    # ── the process ──────────────────────────────────────────────────────────────────────────

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start a process for the node's next boot."""
        assert not self.up, "it runs already"
        self.boot_number += 1
        self._state.mark_stopped(self.name, stopped=False)
        # This process observes nothing before this time.
        self.started_at = self.reached = time.monotonic_ns()
        self._start_process()
        self.attach(loop, self.pid)

    def attach(self, loop: asyncio.AbstractEventLoop, pid: int) -> None:
        """Connect to a process that is running."""
        self.pid, self.up, self.should_run = pid, True, True
        self._link = loop.create_task(self._read_reports())

    def kill(self, lose: str, containers: str) -> None:
        """End the process at once; the node stays down until somebody starts it."""
        self._state.mark_stopped(self.name)
        self._kill_process(lose, containers)
        self._on_exit()

    def pause(self) -> None:
        """Send SIGSTOP."""
        self.paused = True
        self._suspend()

    def resume(self) -> None:
        """Send SIGCONT."""
        self.paused = False
        if self.listening:
            self._running_since = time.monotonic_ns()
        self._continue()

    def ended(self) -> Ending | None:
        """Return how the process ended, if it has ended by itself since the last call."""
        if not self.up or self.listening:  # Its last report comes before the connection's end.
            return None
        ending = self._ending()
        if ending is not None:
            self._on_exit()
        return ending

    def _describe_exit(self, code: int | None) -> Ending:
        """Describe the end of a process; `code` is None if it wasn't this supervisor's child."""
        halted = self._halt_report
        if code is None and halted is not None:
            code = halted.code
        match code:
            case None:
                reason = "its process was killed"
            case _ if code < 0:
                reason = f"its process was killed by {signal.Signals(-code).name}"
            case _ if code == TRACE_FAILED:
                reason = "can't write its trace"
            case _ if code == BUG:
                reason = f"a bug in simswarm (see {self._log_place})"
            case _ if code == START_FAILED:
                reason = f"it could not start (see {self._log_place})"
            case _:
                reason = f"its process ended with code {code}"
        if halted is not None:
            reason = halted.reason
        return Ending(
            reason, was_stopped=code == STOPPED, is_trace_incomplete=code in (BUG, TRACE_FAILED)
        )

    def _on_exit(self) -> None:
        self.up = self.paused = self.booted = False
        self.stalled, self._running_since, self._halt_report = 0, 0, None
        self.endpoint = None
        self._disconnect()

    # ── what depends on the place of the process ─────────────────────────────────────────────

    @abstractmethod
    def _start_process(self) -> None: ...

    @abstractmethod
    async def _connect(self) -> socket.socket:
        """Wait until the control socket is open, and connect to it."""

    @abstractmethod
    def _kill_process(self, lose: str, containers: str) -> None: ...

    @abstractmethod
    def _suspend(self) -> None: ...

    @abstractmethod
    def _continue(self) -> None: ...

    @abstractmethod
    def _ending(self) -> Ending | None:
        """Return how the process ended; None if it runs."""

    @property
    @abstractmethod
    def _log_place(self) -> str:
        """The place where a user finds the node's log."""

    @abstractmethod
    def log_tail(self) -> str:
        """Return the last lines of the node's log."""

    @abstractmethod
    def read_trace(self) -> list[Line]:
        """Return the new lines of its trace, with times on the supervisor's monotonic clock."""

    @abstractmethod
    def skip_trace(self) -> None:
        """Skip what the node has observed so far."""

    @property
    @abstractmethod
    def is_trace_torn(self) -> bool:
        """True if the trace, as far as it was read, ends in the middle of a line."""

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
            async with asyncio.timeout(self.start_seconds):
                connection = await self._connect()
        except TimeoutError:
            return  # The caller that waits for `listening` has its own timeout.
        reader, writer = await asyncio.open_unix_connection(sock=connection, limit=MAX_LINE_BYTES)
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
