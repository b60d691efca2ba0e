"""A node whose process runs on this machine, with containers that exist only in memory.

Invariants:
    I1. The journal names a process before and after its start (`live/supervisor/state.py`).
    I2. A command to a stopped (SIGSTOP) process waits in its socket.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

from simswarm.files.userfiles import open_for_append, remove_file
from simswarm.live.supervisor.node import Ending, LiveNode
from simswarm.live.supervisor.processes import NODE_MODULE, start_process
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import is_running, left_running, send_signal
from simswarm.worlds.live.control import ProcessConfig, Report, encode_line
from simswarm.worlds.live.traces import Line, TraceReader

_POLL_SECONDS = 0.02
LOG_LINES = 5
SOCKET_PATH_LIMIT = 100
"""The maximum length of a Unix socket path in bytes; macOS allows 104 and Linux 108."""


class LocalNode(LiveNode):
    """One node as a process of this machine."""

    start_seconds = 30.0

    def __init__(
        self,
        config: ProcessConfig,
        state: StateFolder,
        on_report: Callable[[LiveNode, Report], None],
    ) -> None:
        super().__init__(config, state, on_report)
        self._trace = TraceReader(state.trace_file(self.name))
        self._child: subprocess.Popen[bytes] | None = None

    def _start_process(self) -> None:
        config_file = self._state.write_config(self.name, encode_line(self.process_config))
        remove_file(self._state.path / self.process_config.socket)
        self._state.note(starting=self.name, boot=self.boot_number)
        with open_for_append(self._state.node(self.name) / "log") as log:
            label = self.process_config.swarm
            folder = self._state.path
            self._child = start_process(
                NODE_MODULE, [str(config_file)], label, folder=folder, log=log.fileno()
            )
        self.pid = self._child.pid
        self._state.note(started=self.name, boot=self.boot_number, pid=self.pid)

    async def _connect(self) -> socket.socket:
        while True:
            with contextlib.suppress(OSError):
                return connect_to_socket(self._state.path / self.process_config.socket)
            await asyncio.sleep(_POLL_SECONDS)

    def _kill_process(self, lose: str, containers: str) -> None:
        send_signal(self.pid, signal.SIGKILL)
        self._reap_process("killed")
        if lose == "disk":
            shutil.rmtree(self._state.disk_folder(self.name), ignore_errors=True)

    def _suspend_process(self) -> None:
        send_signal(self.pid, signal.SIGSTOP)

    def _resume_process(self) -> None:
        send_signal(self.pid, signal.SIGCONT)

    def _poll_process_exit(self) -> Ending | None:
        runs = is_running(self.pid) if self._child is None else self._child.poll() is None
        if runs:
            return None
        ending = self._describe_exit(None if self._child is None else self._child.returncode)
        self._reap_process(ending.reason)
        return ending

    def _reap_process(self, reason: str) -> None:
        self._state.note(ended=self.name, boot=self.boot_number, pid=self.pid, how=reason)
        if self._child is not None:
            self._child.wait()
            self._child = None

    @property
    def _log_location(self) -> str:
        return str(self._state.path / "nodes" / self.name / "log")

    def log_tail(self) -> str:
        lines = Path(self._log_location).read_text(errors="replace").splitlines()
        return "\n".join(lines[-LOG_LINES:])

    def read_trace(self) -> list[Line]:
        return self._trace.read()

    def read_backlog(self) -> list[Line]:
        return self._trace.read_to_end()

    def skip_trace(self) -> None:
        self._trace.skip()

    @property
    def is_trace_torn(self) -> bool:
        return self._trace.ends_mid_line

    def close(self) -> None:
        super().close()
        self._trace.close()
        if self._child is not None and self._child.poll() is None:
            left_running.append(self._child)


def connect_to_socket(path: Path) -> socket.socket:
    """Open a non-blocking connection to a Unix socket, working around the path length limit.

    Raises:
        OSError: no process is listening on the socket.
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
