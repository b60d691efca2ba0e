"""One boot of a host: a namespace of processes and mounts, and the programs in it.

Invariant: when its first process ends, the kernel kills all others, the tasks' containers among
them, and drops their mounts. Only what is in `STATE` remains.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import os
import signal
import socket
from asyncio.subprocess import DEVNULL, PIPE, STDOUT, Process
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

from simswarm.files.userfiles import appending, make_folder, remove_file
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest.lan import NAMESPACE
from simswarm.worlds.live.guest.orders import Program

STATE = Path("/state")
"""The host's volume."""
DISK = STATE / "disk"
"""The files that a node can lose: those of dockerd and of simswarm's node."""
ENGINE_SOCKET = Path("/run/host/docker.sock")
"""`/run/docker.sock` leads here, both inside a boot and outside."""
LOG_LINES = 5
POLL_SECONDS = 0.05
START_SECONDS = 600.0
"""The time limit for a program to open its socket; an emulated machine needs minutes."""

_INIT = f"""
mount --bind {ENGINE_SOCKET.parent} /mnt
mount -t tmpfs -o mode=755 tmpfs /run
mkdir {ENGINE_SOCKET.parent}
mount --move /mnt {ENGINE_SOCKET.parent}
ln -s {ENGINE_SOCKET} /run/docker.sock
echo ready
exec /usr/bin/tini-static -- sleep infinity
"""
ENGINE = (
    "dockerd",
    f"--data-root={DISK}/docker",
    f"--host=unix://{ENGINE_SOCKET}",
    "--log-level=info",  # for `engine_roles.py`
)
_TOO_SLOW = "timeout waiting for containerd to start"
_AFTER_CONTAINERD = f"""
echo 'disabled_plugins = ["cri"]' >/run/containerd.toml
containerd --config /run/containerd.toml --root {DISK}/docker/containerd/daemon &
until [ -S /run/containerd/containerd.sock ]; do kill -0 $! || exit 1; sleep 1; done
exec "$@"
"""
"""dockerd uses a containerd that runs; its own gets 15 s, too little on a slow machine."""


class Boot:
    """A host from its start to its loss of power."""

    def __init__(self, unshare: Process, on_exit: Callable[[Program, int], None]) -> None:
        self._unshare = unshare
        self._init = _only_child(unshare.pid)
        self._on_exit = on_exit
        self._is_slow = False
        self._programs: dict[Program, Process] = {}
        """The `nsenter` process that waits for each running program."""

    @classmethod
    async def begin(cls, on_exit: Callable[[Program, int], None]) -> Self:
        """Create the namespaces. `on_exit` is told of each program that ends by itself.

        Raises:
            Unavailable: the host may not create namespaces or mounts.
        """
        make_folder(ENGINE_SOCKET.parent)
        unshare = await asyncio.create_subprocess_exec(
            *("nsenter", f"--net=/run/netns/{NAMESPACE}"),
            *("unshare", "--pid", "--mount", "--ipc", "--fork", "--mount-proc", "--kill-child"),
            *("sh", "-ec", _INIT),
            stdin=DEVNULL,
            stdout=PIPE,
            stderr=STDOUT,
        )
        assert unshare.stdout is not None, "it is a pipe"
        first_line = await unshare.stdout.readline()
        if first_line != b"ready\n":
            raise Unavailable(f"it can't boot: {first_line.decode(errors='replace').strip()}")
        return cls(unshare, on_exit)

    @property
    def root(self) -> Path:
        """The files as the boot sees them; its processes are in `root / "proc"`."""
        return Path(f"/proc/{self._init}/root")

    @property
    def programs(self) -> list[Program]:
        """The programs that run."""
        return list(self._programs)

    def inside(self, *words: str) -> list[str]:
        """Return the command line that runs a command in this boot."""
        return ["nsenter", f"--target={self._init}", "--net", "--pid", "--mount", "--ipc", *words]

    async def start(self, program: Program, command: Sequence[str]) -> None:
        """Start a program; its output is added to its log."""
        with appending(log_file(program)) as log:
            process = await asyncio.create_subprocess_exec(
                *self.inside(*command), stdin=DEVNULL, stdout=log, stderr=log
            )
        self._programs[program] = process
        spawn(self._report_exit(program, process))

    async def _report_exit(self, program: Program, process: Process) -> None:
        code = await process.wait()
        if self._programs.get(program) is not process:
            return
        if program == "engine" and not self._is_slow and log_tail(program).endswith(_TOO_SLOW):
            self._is_slow = True
            await self.start(program, ("sh", "-c", _AFTER_CONTAINERD, "sh", *ENGINE))
        else:
            del self._programs[program]
            self._on_exit(program, code)

    async def start_engine(self) -> None:
        """Start dockerd, unless it runs."""
        if "engine" not in self._programs:
            remove_file(self.root / "run/docker.pid")
            await self.start("engine", ENGINE)

    async def wait_for_engine(self) -> str:
        """Return the version of dockerd once it answers.

        Raises:
            Unavailable: it has ended, or takes too long.
        """
        return await self.wait_for("engine", _engine_version)

    async def wait_for(self, program: Program, ask: Callable[[], str]) -> str:
        """Call `ask` in a thread until it raises no `OSError`, and return its result.

        Raises:
            Unavailable: the program has ended, or takes too long.
        """
        loop = asyncio.get_running_loop()
        limit = loop.time() + START_SECONDS
        while program in self._programs and loop.time() < limit:
            with contextlib.suppress(OSError, http.client.HTTPException):
                return await asyncio.to_thread(ask)
            await asyncio.sleep(POLL_SECONDS)
        raise Unavailable(f"its {program} did not start:\n{log_tail(program)}")

    def send_signal(self, program: Program, number: signal.Signals) -> None:
        """Send a signal to a program, if it runs."""
        if program in self._programs:
            _signal_child(self._programs[program], number)

    async def kill(self, program: Program) -> None:
        """End a program with SIGKILL, and wait for that."""
        process = self._programs.pop(program, None)
        if process is not None:
            _signal_child(process, signal.SIGKILL)
            await process.wait()

    async def end(self) -> None:
        """Kill all processes, and return when the programs are dead."""
        processes, self._programs = list(self._programs.values()), {}
        os.kill(self._init, signal.SIGKILL)
        for process in processes:
            _signal_child(process, signal.SIGKILL)
        for process in processes:
            await process.wait()

    async def wait_until_gone(self) -> None:
        """Wait until the kernel has removed all processes and mounts, after `end`."""
        await self._unshare.wait()


def log_file(program: Program) -> Path:
    """Return the file with a program's output of all boots."""
    return STATE / f"{program}.log"


def log_tail(program: Program) -> str:
    """Return the last lines of a program's output."""
    with appending(log_file(program)) as log:
        log.seek(0)
        return "\n".join(log.read().decode(errors="replace").splitlines()[-LOG_LINES:])


def _only_child(pid: int) -> int:
    """Return the child of a process.

    Raises:
        ProcessLookupError: it has none.
    """
    for status in Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            _state, parent, *_ = status.read_bytes().rpartition(b")")[2].split()
            if int(parent) == pid:
                return int(status.parent.name)
    raise ProcessLookupError(pid)


def _signal_child(nsenter: Process, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(_only_child(nsenter.pid), number)
    # nsenter stops itself when its child stops, and then doesn't notice anything.
    if number is not signal.SIGSTOP:
        with contextlib.suppress(ProcessLookupError):
            os.kill(nsenter.pid, signal.SIGCONT)


def count_gossip_peers() -> int:
    """Count the nodes that dockerd knows on the network `ingress`, with itself."""
    return len(_ask_engine("/networks/ingress").get("Peers") or ())


def _engine_version() -> str:
    return str(_ask_engine("/version")["Version"])


def _ask_engine(path: str) -> Any:
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(str(ENGINE_SOCKET))
        connection.request("GET", path)
        return json.load(connection.getresponse())
