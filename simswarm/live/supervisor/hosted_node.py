"""Control a node process that runs inside a host container.

Invariant: when `ended` reports an end, the whole trace has arrived. `kill` doesn't wait for that,
so that several nodes die at once; `get_trace_complete_time` holds the observed time back instead.

Hosts are managed by `live/hosts/`, and execute commands in `worlds/live/guest/`.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time
from collections.abc import Callable
from concurrent.futures import Future
from types import NoneType
from typing import TYPE_CHECKING, NamedTuple

from simswarm.live.supervisor.following import ObservationLostError
from simswarm.live.supervisor.node import Ending, LiveNode
from simswarm.live.supervisor.state import StateFolder
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.control import ProcessConfig, Report, encode_line
from simswarm.worlds.live.guest import commands
from simswarm.worlds.live.guest.boot import START_SECONDS, STATE
from simswarm.worlds.live.guest.lan import GOSSIP_PORT, NODE_PORT
from simswarm.worlds.live.guest.power import NODE_DISK, NODE_SOCKET
from simswarm.worlds.live.sharedkey import KEY_FILE, load_or_create_shared_key
from simswarm.worlds.live.traces import Line, TraceDecoder

if TYPE_CHECKING:  # It needs the extra `live`.
    from simswarm.live.hosts.fleet import Fleet

TRACE_SECONDS = 30.0
"""The timeout for receiving the rest of a node's trace after the node has exited."""


class _ProcessKillRecord(NamedTuple):
    at: Instant
    reached: Instant
    """The trace was complete up to this time."""
    trace_size: Future[int]


class HostedNode(LiveNode):
    """A live node whose process runs inside a host container."""

    start_seconds = START_SECONDS

    def __init__(
        self,
        config: ProcessConfig,
        state: StateFolder,
        on_report: Callable[[LiveNode, Report], None],
        fleet: Fleet,
    ) -> None:
        super().__init__(config, state, on_report)
        self._fleet = fleet
        self._host = fleet.hosts[self.name]
        self._started: Future[None] | None = None
        self._exit: commands.Exited | None = None
        self._final_trace_size: Future[int] | None = None
        """The response to the power-off that follows an exit of the process."""
        self._trace_channel = self._host.open_channel("trace")
        self._trace_size = 0
        """The bytes of the trace that have arrived."""
        self._unread = bytearray()
        self._lines = TraceDecoder(f"the trace of {self.name}")
        self._skipped_until: Instant = 0
        self._kills: list[_ProcessKillRecord] = []
        """The kills for which the end of the trace may not have arrived yet."""

    def _start_process(self) -> None:
        config = replace(
            self.process_config,
            folder=str(STATE),
            socket=str(NODE_SOCKET),
            disk=str(NODE_DISK),
            endpoint=(self._host.address, NODE_PORT),
            gossip_port=GOSSIP_PORT,
        )
        key = load_or_create_shared_key(
            (self._state.path / self.process_config.socket).with_name(KEY_FILE)
        )
        self._exit = self._final_trace_size = None
        self._started = self._host.ask(commands.StartNode(encode_line(config), key), NoneType)

    async def _connect(self) -> socket.socket:
        while self._started is not None and not self._started.done():
            await asyncio.sleep(0.02)
        if self.paused:  # It had no process yet when it was paused.
            self._suspend_process()
        return self._host.open_channel("node")

    def _kill_process(self, lose: str, containers: str) -> None:
        command = commands.PowerOff(lose) if containers == "die" else commands.Kill("node")
        now = time.monotonic_ns()
        reached = self.reached if self.is_followed else now
        self._kills.append(_ProcessKillRecord(now, reached, self._host.ask(command, int)))
        if containers == "stop":  # The next dockerd stops them.
            self._kills.append(
                _ProcessKillRecord(now, reached, self._host.ask(commands.Kill("engine"), int))
            )

    def get_trace_complete_time(self, now: Instant) -> Instant:
        """Return the time up to which the traces of killed processes have been read.

        Raises:
            Unobserved: the host has failed to kill one, or the end of its trace doesn't arrive.
        """
        while self._kills:
            at, reached, size = self._kills[0]
            if size.done() and size.exception():
                raise ObservationLostError(str(size.exception()))
            if not size.done() or self._trace_size < size.result():
                if now - at > TRACE_SECONDS * SECOND:
                    raise ObservationLostError(f"timed out reading the rest of {self.name}'s trace")
                return reached
            del self._kills[0]
        return now

    def freeze(self) -> None:
        """Stop all processes of the host, and silence its links."""
        self.paused = True
        self._fleet.tell(self.name, commands.Freeze())

    def _suspend_process(self) -> None:
        self._fleet.tell(self.name, commands.Signal("node", "SIGSTOP"))

    def _resume_process(self) -> None:
        self._fleet.tell(self.name, commands.Signal("node", "SIGCONT"))

    def on_exited(self, exit: commands.Exited) -> None:
        """Record that the node's process has exited without being killed by the supervisor."""
        self._exit = exit

    def _poll_process_exit(self) -> Ending | None:
        if self._exit is not None:
            ending = self._describe_exit(self._exit.code)
        elif self._started is not None and self._started.done() and self._started.exception():
            ending = Ending(str(self._started.exception()))
        else:
            return None
        if self._final_trace_size is None:
            self._final_trace_size = self._host.ask(commands.PowerOff("nothing"), int)
        size = self._final_trace_size
        if size.done() and size.exception():
            raise ObservationLostError(str(size.exception()))
        return ending if size.done() and self._trace_size >= size.result() else None

    @property
    def _log_location(self) -> str:
        return f"docker exec {self._host.container[:12]} cat {STATE}/node.log"

    def log_tail(self) -> str:
        return self._fleet.read_log(self.name, "node")

    # ── the trace ────────────────────────────────────────────────────────────────────────────

    def read_trace(self) -> list[Line]:
        self._trace_channel.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            self._receive_trace()
        lines = self._lines.feed(bytes(self._unread))
        self._unread.clear()
        clock = self._host.machine.clock
        translated = (replace(line, at=clock.convert_monotonic_time(line.at)) for line in lines)
        return [line for line in translated if line.at >= self._skipped_until]

    def _receive_trace(self) -> bool:
        """Receive the next bytes of the trace; return False if the stream is lost."""
        data = self._trace_channel.recv(1 << 20)
        self._unread += data
        self._trace_size += len(data)
        return bool(data)

    def _receive_trace_up_to(self, size: int) -> None:
        self._trace_channel.settimeout(TRACE_SECONDS)
        with contextlib.suppress(TimeoutError):
            while self._trace_size < size and self._receive_trace():
                pass
        if self._trace_size < size:
            raise Unavailable(f"timed out reading the rest of {self.name}'s trace")

    def read_backlog(self) -> list[Line]:
        self._receive_trace_up_to(self._fleet.ask(self.name, commands.GetTraceSize(), int))
        return self.read_trace()

    def skip_trace(self) -> None:
        self._skipped_until = time.monotonic_ns()

    @property
    def is_trace_torn(self) -> bool:
        return self._lines.ends_mid_line

    def close(self) -> None:
        super().close()
        self._trace_channel.close()
