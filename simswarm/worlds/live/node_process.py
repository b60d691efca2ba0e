"""One node as one process: `python -m simswarm.worlds.live.node_process CONFIG.json`.

    start ──> listen, reach the engine ──> control socket open, `Listening`
          ──> Start(endpoints) ──> boot from disk ──> runs until Stop, Halt or a signal

Exit codes: 0 stopped gracefully · 3 the node halted itself · 2 it could not start · 70 a bug (the
traceback is in the node's log) · 74 the trace could not be written.

Invariants:
    I1. A process runs one node for one boot; the next boot uses a new process.
    I2. Every observation is in the trace file at the end of the event-loop turn in which it was
        made. A node that can't write its trace ends at once.
    I3. Ending needs no disk: the supervisor gets the reason on the control socket, and a log that
        can't be written is ignored.

The supervisor adds the swarm's label to the command line, to find the process by it.

Not here: the node (`node/`), the loop (`live/driver.py`), the parent process (`live/supervisor/`).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NoReturn

from simswarm.extras import needed_by
from simswarm.files.userfiles import appending, remove_file
from simswarm.swarm.base.effects import Effect, Field, Identity
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import RemoteProtocolError, SimswarmError, describe_os_error
from simswarm.swarm.base.time import Instant, Now
from simswarm.swarm.base.trace_schema import FULL_ONLY, check_fields
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node.node import Node
from simswarm.swarm.store import Change, Store
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.control import (
    AllowPrivileges,
    Answer,
    Booted,
    CancelCall,
    ClientCall,
    Halted,
    Links,
    Listening,
    Mark,
    Moved,
    Order,
    ProcessConfig,
    Report,
    Start,
    Stop,
    line,
    read_config,
    read_order,
)
from simswarm.worlds.live.disk import OUT_OF_DESCRIPTORS
from simswarm.worlds.live.driver import Driver, Environment
from simswarm.worlds.live.engine import Engine
from simswarm.worlds.live.listeners import ConnectionLimit
from simswarm.worlds.live.sharedkey import KEY_FILE, Endpoint, shared_key
from simswarm.worlds.live.simulated_engine import SimulatedEngine
from simswarm.worlds.live.system import SystemClock, SystemEntropy
from simswarm.worlds.live.traces import Applied, Observed, Reached, Seen, TraceWriter
from simswarm.worlds.live.watch import RaftSeen, WatchedNode, boot_watched

TRACE_FILE = "trace.ndjson"
DISK_FOLDER = "disk"
STOPPED_FILE = "stopped"
"""This file in a node's folder means that somebody has stopped the node: only its user starts it
again.
"""
STOP_SECONDS = 5.0
"""Time limit for a graceful stop."""
ACCEPT_AGAIN_SECONDS = 1.0
"""Time for which asyncio pauses a listening socket after it ran out of file descriptors."""
START_SECONDS = 120.0
"""Time limit for the order to boot to arrive; the supervisor may have been killed."""
REPORT_SECONDS = 2
"""Time for which a failed process may try to report the reason before the system ends it."""
MAX_SUPERVISORS = 8
"""Connections to the control socket; it ends them after `IDLE_SECONDS` of silence."""
IDLE_SECONDS = 24 * 3600
MAX_LINE_BYTES = 64 * 1024 * 1024
STOPPED, START_FAILED, HALTED, BUG, TRACE_FAILED = 0, 2, 3, 70, 74


class NodeProcess:
    """The driver of one node, with its control socket and trace."""

    def __init__(self, config: ProcessConfig) -> None:
        self._config = config
        self._clock = SystemClock()
        self._full = config.level == "full"
        self._trace = TraceWriter(Path(config.folder) / TRACE_FILE)
        self._flushing = False
        self._store: Store | None = None
        self._stopping = False
        self._connections: list[asyncio.StreamWriter] = []
        self._calls: dict[int, tuple[asyncio.StreamWriter, int]] = {}
        self._endpoint: Endpoint = ("", 0)
        self._server: asyncio.Server | None = None
        self._networking: asyncio.Task[None] | None = None
        self._exit_code: asyncio.Future[int] = asyncio.get_running_loop().create_future()
        self._engine = _engine(config)
        environment = Environment(
            clock=self._clock,
            entropy=SystemEntropy(),
            engine=self._engine,
            folder=Path(config.disk or Path(config.folder) / DISK_FOLDER),
            host=config.endpoint[0],
            port=config.endpoint[1],
            key=shared_key(Path(config.socket).with_name(KEY_FILE)),
            every_message=self._full,
            gossip_port=config.gossip_port,
        )
        self._driver = Driver(config.node, environment, self, self._boot_node)

    async def run(self) -> int:
        """Run until the node ends; returns the exit code."""
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(self._on_bug)
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, self._stop)
        self._endpoint = await self._driver.open()
        remove_file(Path(self._config.socket))
        listening = socket.create_server(self._config.socket, family=socket.AF_UNIX)
        limited = ConnectionLimit(MAX_SUPERVISORS, IDLE_SECONDS).apply_to(listening)
        self._server = await asyncio.start_unix_server(
            self._serve, sock=limited, limit=MAX_LINE_BYTES
        )
        loop.call_later(START_SECONDS, self._on_start_timeout)
        code = await self._exit_code
        if code == STOPPED:
            with contextlib.suppress(OSError):
                appending(Path(self._config.folder) / STOPPED_FILE).close()
        await self._close()
        return code

    def _on_start_timeout(self) -> None:
        if self._driver.node is None:
            self._end(START_FAILED)

    async def _close(self) -> None:
        if self._networking is not None:
            self._networking.cancel()
        if self._server is not None:
            self._server.close()
        for writer in self._connections:
            writer.close()
        await self._driver.close()
        remove_file(Path(self._config.socket))
        try:
            self._trace.close()
        except OSError as error:
            self._abort(TRACE_FAILED, f"can't write its trace: {describe_os_error(error)}")

    def _stop(self) -> None:
        """Stop gracefully, or by force after `STOP_SECONDS`."""
        self._stopping = True
        if self._driver.node is None:
            self._end(STOPPED)
            return
        self._driver.shut_down()
        asyncio.get_running_loop().call_later(STOP_SECONDS, self._end, STOPPED)

    def _end(self, code: int) -> None:
        if not self._exit_code.done():
            self._exit_code.set_result(code)

    def _on_bug(self, _: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if "socket" in context and isinstance(error, OSError) and error.errno in OUT_OF_DESCRIPTORS:
            self._driver.waited("a file descriptor", ACCEPT_AGAIN_SECONDS)
            return  # A listening socket: asyncio accepts again after a second.
        reason = str(context.get("message", "failed"))
        if error is not None:
            reason += f": {type(error).__name__}: {error}"
        self._abort(BUG, reason, error)

    def _abort(self, code: int, reason: str, error: BaseException | None = None) -> NoReturn:
        """End the process at once, as in a crash, whatever else fails here."""
        try:
            signal.alarm(REPORT_SECONDS)  # A hanging disk must not keep this process alive.
            for writer in self._connections:
                with contextlib.suppress(Exception):
                    self._report(writer, Halted(reason, code))
            with contextlib.suppress(OSError):
                self._trace.flush()
            _log(reason, error)
        finally:
            os._exit(code)

    # ── what the driver reports ──────────────────────────────────────────────────────────────

    def record(self, at: Instant, kind: str, fields: tuple[tuple[str, Field], ...]) -> None:
        """Write a trace record."""
        check_fields(kind, tuple(dict(fields)))
        if self._full or kind not in FULL_ONLY:
            self._trace.add(Observed(at, kind, fields))
            self._flush_soon()

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        """Write an applied entry to the trace; a snapshot isn't an entry."""
        if self._store is not None and self._store.restoring:
            return
        self._trace.add(Applied(self._clock.now().mono, index, tuple(changes)))
        self._flush_soon()

    def _flush_soon(self) -> None:
        if not self._flushing:
            self._flushing = True
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        self._flushing = False
        try:
            self._trace.flush()
        except OSError as error:
            self._abort(TRACE_FAILED, f"can't write its trace: {describe_os_error(error)}")

    def replied(self, call: int, frame: bytes, last: bool) -> None:
        """Send an answer to the client."""
        known = self._calls.get(call)
        if known is None:
            return  # The client has disconnected.
        writer, id = known
        if last:
            del self._calls[call]
        self._report(writer, Answer(id, frame, last))

    def halted(self, reason: str) -> None:
        """Report that the node has stopped itself, and end the process."""
        code = STOPPED if self._stopping else HALTED
        for writer in self._connections:
            self._report(writer, Halted(reason, code))
        self._end(code)
        _log(f"halted: {reason}")

    # ── control ──────────────────────────────────────────────────────────────────────────────

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections.append(writer)
        name = self._config.node.name
        booted = self._driver.node is not None
        self._report(writer, Listening(name, os.getpid(), self._endpoint, booted))
        try:
            while text := await reader.readline():
                self._execute(writer, read_order(text))
        except (RemoteProtocolError, OSError, ValueError) as error:
            _log(f"control connection: {error}")
        except asyncio.CancelledError:
            pass  # The process is ending; Python 3.11 reports a cancelled handler as a failure.
        finally:
            self._connections.remove(writer)
            self._cancel_calls_of(writer)
            writer.close()

    def _cancel_calls_of(self, writer: asyncio.StreamWriter) -> None:
        """Cancel the calls of a supervisor that has disconnected."""
        for call in [call for call, (owner, _) in self._calls.items() if owner is writer]:
            del self._calls[call]
            self._driver.cancel_call(call)

    @staticmethod
    def _report(writer: asyncio.StreamWriter, report: Report) -> None:
        if not writer.is_closing():
            writer.write(line(report))

    def _execute(self, writer: asyncio.StreamWriter, order: Order) -> None:
        match order:
            case Start(endpoints):
                self._driver.transport.update_endpoints(dict(endpoints))
                if self._driver.node is None:
                    self._boot()
                self._report(writer, Booted())
            case Moved(endpoints):
                self._driver.transport.update_endpoints(dict(endpoints))
            case Links(table):
                self._driver.transport.apply_faults(table)
            case Mark():
                self._trace.add(Reached(self._clock.now().mono))
                self._flush_soon()
            case ClientCall(id, client, frame):
                call = self._driver.call(frame, Identity(client))
                self._calls[call] = (writer, id)
            case CancelCall(id):
                for call, known in self._calls.items():
                    if known == (writer, id):
                        del self._calls[call]
                        self._driver.cancel_call(call)
                        break
            case AllowPrivileges(allowed):
                self._engine.allow_privileges(allowed=allowed)
            case Stop():
                self._stop()

    def _boot(self) -> None:
        try:
            self._driver.boot(SystemEntropy())
        except OSError as error:
            self._abort(START_FAILED, f"can't read its disk: {describe_os_error(error)}")

    def _boot_node(
        self, config: NodeConfig, disk: Mapping[str, bytes], entropy: Entropy, now: Now
    ) -> tuple[WatchedNode, list[Effect]]:
        """Boot the node, and record its Raft activity for the supervisor."""
        watched, effects = boot_watched(
            config, disk, entropy, now, self._on_raft_activity, self._on_manager_started
        )
        if self._config.engine == "docker":
            self._start_networks(watched.node)
        return watched, effects

    def _start_networks(self, node: Node) -> None:
        """Build the host's networks from the node's tables, and put containers on them."""
        from simswarm.worlds.live.docker import DockerEngine
        from simswarm.worlds.live.overlay.networking import Networking

        engine, hosts = self._engine, self._driver.transport.endpoints
        assert isinstance(engine, DockerEngine), "only real containers have networks"
        networking = Networking(node, engine.client, self._endpoint[0], hosts)
        engine.use_networks(networking.networks_of)
        self._driver.on_steps = networking.on_steps
        self._networking = spawn(networking.serve())

    def _on_manager_started(self, manager: Manager) -> None:
        """Record the changes that this node's manager applies."""
        self._store = manager.store
        self._store.watch(self)

    def _on_raft_activity(self, seen: RaftSeen) -> None:
        """Record an activity of this manager's Raft."""
        self._trace.add(Seen(self._clock.now().mono, seen))
        self._flush_soon()


def _log(text: str, error: BaseException | None = None) -> None:
    """Write to the node's log; ignore errors."""
    with contextlib.suppress(OSError, ValueError):
        print(text, file=sys.stderr)
        if error is not None:
            traceback.print_exception(error, file=sys.stderr)
        sys.stderr.flush()


def _engine(config: ProcessConfig) -> Engine:
    if config.engine == "none":
        return SimulatedEngine(node=config.node.description)
    with needed_by("simswarm live"):
        from simswarm.worlds.live.docker import DockerEngine, connect

    return DockerEngine(connect(), config.swarm, config.node.name)


async def _serve(config: ProcessConfig) -> int:
    try:
        return await NodeProcess(config).run()
    except SimswarmError as error:
        _log(f"can't start: {error}")
    except OSError as error:
        _log(f"can't start: {describe_os_error(error)}")
    return START_FAILED


def main(path: str) -> int:
    """Run the node of a configuration file; returns the exit code."""
    try:
        config = read_config(Path(path).read_bytes())
    except (OSError, SimswarmError) as error:
        _log(f"{path}: {error}")
        return START_FAILED
    return asyncio.run(_serve(config))


if __name__ == "__main__":
    code = BUG
    try:
        code = main(sys.argv[1])
    except BaseException as error:
        _log("failed", error)
    finally:
        os._exit(code)  # A thread that waits for the engine must not keep the process alive.
