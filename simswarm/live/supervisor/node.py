"""The supervisor's handle for a live node's process, control connection and trace.

    absent ──start──> starting ──Listening──> listening ──Start──> up ──kill, halt──> absent

Commands to a process whose connection isn't open yet wait for it; commands to a process that has
ended are lost, as with a machine without power.

Subclasses in `local_node.py` and `hosted_node.py` start and stop the process, whose code is in
`worlds/live/node_process.py`. `world.py` manages the swarm as a whole.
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
    ControlCommand,
    Halted,
    Listening,
    ProcessConfig,
    Report,
    decode_report,
    encode_line,
)
from simswarm.worlds.live.node_process import (
    BUG,
    MAX_LINE_BYTES,
    START_FAILED,
    STOPPED,
    STRATEGY_FAILED,
    TRACE_FAILED,
)
from simswarm.worlds.live.sharedkey import Endpoint
from simswarm.worlds.live.traces import Line


class Ending(NamedTuple):
    """Describes a process exit that this supervisor didn't cause."""

    reason: str
    was_stopped: bool = False
    """True if the node was stopped gracefully."""
    is_trace_incomplete: bool = False
    """True if the node's trace may be incomplete."""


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
        """True if the node's process was started and has not exited; it may be paused."""
        self.should_run = False
        """True if the node was started and has not been stopped deliberately since."""
        self.booted = False
        """True once the process has reported that the node is running."""
        self.started_at: Instant = 0
        self.reached: Instant = 0
        """The time (CLOCK_MONOTONIC) up to which its trace is complete."""
        self.stalled: Duration = 0
        """The duration of the current stall of the node's trace; 0 if it isn't stalled."""
        self._running_since: Instant = 0
        """The time at which the process last connected or resumed; 0 until it is connected."""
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
        """True if the node's process has reported its listening address."""
        return self._writer is not None

    @property
    def is_followed(self) -> bool:
        """True if the node's trace is expected to grow: its process is connected and not paused."""
        return self.up and self._running_since > 0 and not self.paused

    def silence(self, now: Instant) -> Duration:
        """Return the time since the node's trace last advanced, or since the node resumed."""
        return now - max(self.reached, self._running_since)

    def get_trace_complete_time(self, now: Instant) -> Instant:
        """Return the time up to which the traces of killed processes have been read."""
        return now

    def use(self, config: ProcessConfig) -> None:
        """Set the configuration that the node will use from its next boot on."""
        self.process_config = config
        self.config = config.node

    # ── the process ──────────────────────────────────────────────────────────────────────────

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start a process for the node's next boot."""
        assert not self.up, "cannot start a node process that is already running"
        self.boot_number += 1
        self._state.mark_stopped(self.name, stopped=False)
        # This process observes nothing before this time.
        self.started_at = self.reached = time.monotonic_ns()
        self._start_process()
        self.attach(loop, self.pid)

    def attach(self, loop: asyncio.AbstractEventLoop, pid: int) -> None:
        """Connect to a process that is running."""
        self.pid = pid
        self.up = True
        self.should_run = True
        self._link = loop.create_task(self._read_reports())

    def kill(self, lose: str, containers: str) -> None:
        """Kill the process; the node stays down until it is started explicitly."""
        self._state.mark_stopped(self.name)
        self._kill_process(lose, containers)
        self._on_exit()

    def pause(self) -> None:
        """Suspend the node's process with SIGSTOP."""
        self.paused = True
        self._suspend_process()

    def freeze(self) -> None:
        """Stop the node's machine. Without a host, that is only its process."""
        self.pause()

    def resume(self) -> None:
        """Resume the node's process with SIGCONT, or its whole host after a freeze."""
        self.paused = False
        if self.listening:
            self._running_since = time.monotonic_ns()
        self._resume_process()

    def ended(self) -> Ending | None:
        """Return the exit details if the process has exited on its own since the last call."""
        if not self.up or self.listening:  # Its last report comes before the connection's end.
            return None
        ending = self._poll_process_exit()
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
                reason = "the node's process was killed"
            case _ if code < 0:
                reason = f"the node's process was killed by {signal.Signals(-code).name}"
            case _ if code == TRACE_FAILED:
                reason = "can't write its trace"
            case _ if code == BUG:
                reason = f"a bug in simswarm (see {self._log_location})"
            case _ if code == START_FAILED:
                reason = f"the node could not start (see {self._log_location})"
            case _:
                reason = f"the node's process exited with code {code}"
        if halted is not None:
            reason = halted.reason
        has_aborted = code in (BUG, TRACE_FAILED, STRATEGY_FAILED)
        return Ending(reason, was_stopped=code == STOPPED, is_trace_incomplete=has_aborted)

    def _on_exit(self) -> None:
        self.up = self.paused = self.booted = False
        self.stalled = 0
        self._running_since = 0
        self._halt_report = None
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
    def _suspend_process(self) -> None: ...

    @abstractmethod
    def _resume_process(self) -> None: ...

    @abstractmethod
    def _poll_process_exit(self) -> Ending | None:
        """Return the exit details of the node's process, or None if it is still running."""

    @property
    @abstractmethod
    def _log_location(self) -> str:
        """The path or command with which a user can read the node's log."""

    @abstractmethod
    def log_tail(self) -> str:
        """Return the last lines of the node's log."""

    @abstractmethod
    def read_trace(self) -> list[Line]:
        """Return the node's new trace entries, timestamped on the supervisor's monotonic clock."""

    @abstractmethod
    def read_backlog(self) -> list[Line]:
        """Return all entries that the node has written so far, waiting for them if necessary.

        Raises:
            Unavailable: the node's host doesn't send them.
        """

    @abstractmethod
    def skip_trace(self) -> None:
        """Discard the trace entries that the node has written so far."""

    @property
    @abstractmethod
    def is_trace_torn(self) -> bool:
        """True if the trace data read so far ends with an incomplete line."""

    # ── the control connection ───────────────────────────────────────────────────────────────

    def send(self, command: ControlCommand) -> None:
        """Send a command, once the connection is open."""
        if not self.up:
            return
        if self._writer is None:
            self._waiting.append(encode_line(command))
        else:
            self._writer.write(encode_line(command))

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
                report = decode_report(text)
                match report:
                    case Listening(endpoint=endpoint, pid=pid, booted=booted):
                        self.endpoint = endpoint
                        self.pid = pid
                        self.booted = booted
                        self._running_since = time.monotonic_ns()
                        self._writer = writer
                        for command in self._waiting:
                            writer.write(command)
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
