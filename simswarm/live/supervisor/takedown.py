"""Take a live swarm down: end its processes, remove its hosts and files.

It needs only the swarm's folder and labels. So it works without the supervisor that started the
swarm, after Ctrl-C, a crash or a reboot, and can be repeated.

Invariants:
    I1. Only processes and containers with this swarm's label are touched, and only files in its
        folder. `StateFolder.load` makes sure that the label is the folder's own.
    I2. Processes are ended first, so that the keeper starts nothing while hosts are removed.
    I3. The folder is deleted only when no process and no container is left.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from pathlib import Path

from simswarm.extras import MissingExtra, needed_by
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.supervisor.processes import (
    api_processes,
    keeper_processes,
    node_processes,
)
from simswarm.live.supervisor.state import StateFolder
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import Value

STOP_SECONDS = 5.0
"""Time that processes have to end by themselves."""
KILL_SECONDS = 30.0
"""Time that processes have to end after SIGKILL; one that waits for a disk may never do so."""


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
        FailedPrecondition: the folder can't be trusted (`StateFolder.load`).
    """
    if state.known is None and state.delete_unfinished():
        return TakenDown(0, 0)
    record = state.known or state.load()
    ended = end_swarm(record.label, record.hosts, gently=gently)
    if not ended.warning and not keep:
        state.delete()
        if node_processes(record.label):  # A run that is under way has just started one.
            return end_swarm(record.label, record.hosts, gently=False)
    return ended


def end_swarm(label: str, hosts: HostPlan | None, *, gently: bool = True) -> TakenDown:
    """End a swarm's processes and remove its hosts."""
    processes = len(node_processes(label))
    if left := _end_processes(label, gently=gently):
        pids = ", ".join(map(str, left))
        return TakenDown(max(0, processes - len(left)), 0, f"these processes don't end: {pids}")
    removed, warnings = 0, []
    for machine in () if hosts is None else hosts.machines:
        try:
            removed += _remove_hosts(label, machine)
        except (Unavailable, MissingExtra) as error:
            warnings.append(f"containers labelled simswarm.swarm={label} may be left: {error}")
    return TakenDown(processes, removed, "; ".join(warnings))


def _remove_hosts(label: str, record: MachineRecord) -> int:
    with needed_by("simswarm live"):
        from simswarm.live.hosts.machine import Machine

    with Machine(record) as machine:
        return machine.remove_hosts(label)


def _end_processes(label: str, *, gently: bool) -> list[int]:
    """End a swarm's processes; return those that are left."""
    # Keepers before nodes, because they restart nodes.
    for pid in (*keeper_processes(label), *api_processes(label)):
        send_signal(pid, signal.SIGKILL)
    kill_at = time.monotonic()
    if gently:
        kill_at += STOP_SECONDS
        for pid in node_processes(label):
            send_signal(pid, signal.SIGCONT)
            send_signal(pid, signal.SIGTERM)
    while left := [*keeper_processes(label), *api_processes(label), *node_processes(label)]:
        if time.monotonic() > kill_at + KILL_SECONDS:
            break
        if time.monotonic() >= kill_at:
            for pid in left:
                send_signal(pid, signal.SIGKILL)
        time.sleep(0.02)
    collect_children()
    return left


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
