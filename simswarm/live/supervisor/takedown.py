"""Take a live swarm down: end its processes, remove its hosts and files.

It needs only the swarm's directory and labels. So it works without the supervisor that started the
swarm, after Ctrl-C, a crash or a reboot, and can be repeated.

Invariants:
    I1. Only processes and containers with this swarm's label are touched, and only files in its
        directory. `StateFolder.load` makes sure that the label is the directory's own.
    I2. Processes are ended first, so that the watchdog starts nothing while hosts are removed.
    I3. The directory is deleted only when no process and no container is left.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from functools import partial
from pathlib import Path

from simswarm.extras import MissingExtra, needed_by
from simswarm.live.hosts.plan import HostPlan, MachineRecord
from simswarm.live.hosts.threads import call_in_background
from simswarm.live.supervisor.processes import (
    find_api_processes,
    find_node_processes,
    find_watchdog_processes,
)
from simswarm.live.supervisor.state import StateFolder
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import Value

STOP_SECONDS = 5.0
"""The grace period between SIGTERM and SIGKILL."""
KILL_SECONDS = 30.0
"""The timeout for processes to exit after SIGKILL; one blocked on disk I/O may never exit."""


left_running: list[subprocess.Popen[bytes]] = []
"""Child processes whose handles were closed while they kept running. They are kept here because
Python warns when a running child is garbage-collected.
"""


class TakedownResult(Value, frozen=True):
    """The result of a takedown: counts of processes and containers, and any leftovers."""

    processes: int
    containers: int
    warning: str = ""


def take_down(state: StateFolder, *, keep: bool = False, gently: bool = True) -> TakedownResult:
    """Stop a swarm's processes and containers, and delete its files unless `keep` is true.

    Without `gently`, processes get no grace period, and a silent machine only a few seconds.

    Raises:
        NotFound: no such swarm.
        FailedPrecondition: the directory can't be trusted (`StateFolder.load`).
    """
    if state.known is None and state.delete_unfinished():
        return TakedownResult(0, 0)
    record = state.known or state.load()
    state.mark_down()
    ended = terminate_swarm(record.label, record.hosts, gently=gently)
    if not ended.warning and not keep:
        state.delete()
        if find_node_processes(record.label):  # A run that is in progress has just started one.
            return terminate_swarm(record.label, record.hosts, gently=False)
    return ended


def terminate_swarm(label: str, hosts: HostPlan | None, *, gently: bool = True) -> TakedownResult:
    """End a swarm's processes and remove its hosts."""
    processes = len(find_node_processes(label))
    if left := _terminate_swarm_processes(label, gently=gently):
        pids = ", ".join(map(str, left))
        return TakedownResult(
            max(0, processes - len(left)), 0, f"these processes didn't exit: {pids}"
        )
    removed = 0
    warnings = []
    # All machines at once, so that the timeouts of silent ones don't add up.
    removals = [
        call_in_background(partial(_remove_hosts, label, machine, gently=gently))
        for machine in (() if hosts is None else hosts.machines)
    ]
    for removal in removals:
        try:
            removed += removal.result()
        except (Unavailable, MissingExtra) as error:
            warnings.append(f"containers labelled simswarm.swarm={label} may be left: {error}")
    return TakedownResult(processes, removed, "; ".join(warnings))


def _remove_hosts(label: str, record: MachineRecord, *, gently: bool) -> int:
    with needed_by("simswarm live"):
        from simswarm.live.hosts.machine import Machine

    with Machine(record, is_hurried=not gently) as machine:
        return machine.remove_hosts(label)


def _terminate_swarm_processes(label: str, *, gently: bool) -> list[int]:
    """Terminate a swarm's processes, and return those that are still running."""
    # Kill the watchdog first, or it would restart the nodes.
    for pid in (*find_watchdog_processes(label), *find_api_processes(label)):
        send_signal(pid, signal.SIGKILL)
    kill_at = time.monotonic()
    if gently:
        kill_at += STOP_SECONDS
        for pid in find_node_processes(label):
            send_signal(pid, signal.SIGCONT)
            send_signal(pid, signal.SIGTERM)
    while left := [
        *find_watchdog_processes(label),
        *find_api_processes(label),
        *find_node_processes(label),
    ]:
        if time.monotonic() > kill_at + KILL_SECONDS:
            break
        if time.monotonic() >= kill_at:
            for pid in left:
                send_signal(pid, signal.SIGKILL)
        time.sleep(0.02)
    reap_children()
    return left


def reap_children() -> None:
    """Reap the child processes that have exited."""
    left_running[:] = [child for child in left_running if child.poll() is None]


def send_signal(pid: int, number: signal.Signals) -> None:
    """Send a signal to a process, if it still exists."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def is_running(pid: int) -> bool:
    """Return True if a process runs; False for a zombie."""
    try:
        os.kill(pid, 0)
        status = Path(f"/proc/{pid}/stat").read_bytes()
    except ProcessLookupError:
        return False
    except OSError:
        return True  # There is no /proc, or no file descriptor to read it.
    return status.rpartition(b")")[2].split()[0] != b"Z"
