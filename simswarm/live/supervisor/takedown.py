"""Take a live swarm down: end its processes, remove its containers and files.

It needs only the swarm's folder and labels. So it works without the supervisor that started the
swarm, after Ctrl-C, a crash or a reboot, and can be repeated.

Invariants:
    I1. Only processes with this folder in their command line and containers with this swarm's label
        are touched.
    I2. Processes are ended first, so that no node creates containers while they are removed.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from simswarm.base.engine import ContainerConfig
from simswarm.base.errors import Unavailable
from simswarm.base.extras import MissingExtra, needed_by
from simswarm.base.values import Value
from simswarm.live.supervisor.state import StateFolder

if TYPE_CHECKING:
    from simswarm.live.docker import SwarmContainers

STOP_SECONDS = 5.0
"""Time that processes have to end by themselves."""


left_running: list[subprocess.Popen[bytes]] = []
"""Child processes whose handles were closed while they kept running. They are kept here because
Python warns when a running child is garbage-collected.
"""


class TakenDown(Value, frozen=True):
    """The numbers of ended processes and removed containers. `warning`: what is left, and why."""

    processes: int
    containers: int
    warning: str = ""


def take_down(state: StateFolder, *, keep: bool = False, gently: bool = True) -> TakenDown:
    """Stop everything that belongs to a swarm, and delete its files unless `keep`.

    Raises:
        NotFound: no such swarm.
    """
    if state.path.exists() and not state.exists:  # Its supervisor died while it created the folder.
        state.delete()
        return TakenDown(0, 0)
    record = state.load()
    processes = _end_processes(state, gently=gently)
    containers, warning = 0, ""
    if record.engine == "docker":
        try:
            containers = remove_containers(record.label)
        except (Unavailable, MissingExtra) as error:
            warning = f"containers labelled simswarm.swarm={record.label} may be left: {error}"
    if not warning and not keep:
        state.delete()
    return TakenDown(processes, containers, warning)


def _end_processes(state: StateFolder, *, gently: bool) -> int:
    while keepers := state.keepers():  # Keepers first, because they restart nodes.
        for pid in keepers:
            send_signal(pid, signal.SIGKILL)
        time.sleep(0.01)
    found = state.processes()
    for pid in found:
        signals = [signal.SIGCONT, signal.SIGTERM] if gently else [signal.SIGKILL]
        for number in signals:
            send_signal(pid, number)
    limit = time.monotonic() + STOP_SECONDS
    while state.processes():
        if time.monotonic() > limit:
            for pid in state.processes():
                send_signal(pid, signal.SIGKILL)
        time.sleep(0.02)
    collect_children()
    return len(found)


def collect_children() -> None:
    """Forget the child processes that have ended."""
    left_running[:] = [child for child in left_running if child.poll() is None]


def send_signal(pid: int, number: signal.Signals) -> None:
    """Send a signal to a process, if it still exists."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def is_running(pid: int) -> bool:
    """True if a process runs; False for a zombie."""
    try:
        os.kill(pid, 0)
        status = Path(f"/proc/{pid}/stat").read_bytes()
    except ProcessLookupError:
        return False
    except OSError:
        return True  # There is no /proc, or no file descriptor to read it.
    return status.rpartition(b")")[2].split()[0] != b"Z"


def remove_containers(label: str) -> int:
    """Remove all containers of a swarm and return their number.

    Raises:
        Unavailable: there is no engine.
    """
    with _containers() as containers:
        return containers.remove(label)


def kill_containers(label: str, node: str) -> list[ContainerConfig]:
    """Kill a node's containers and return them.

    Raises:
        Unavailable: there is no engine.
    """
    with _containers() as containers:
        return containers.kill(label, node)


def kill_task(label: str, task: str) -> None:
    """Kill a task's container.

    Raises:
        Unavailable: there is no engine.
    """
    with _containers() as containers:
        containers.kill_task(label, task)


@contextlib.contextmanager
def _containers() -> Iterator[SwarmContainers]:
    with needed_by("simswarm live"):
        from simswarm.live.docker import SwarmContainers, connect

    client = connect()
    try:
        yield SwarmContainers(client)
    finally:
        client.close()
