"""A watchdog process that restarts the dead nodes of a live swarm between runs.

    live up ──start_watchdog──> watchdog ──LiveWorld.boot──> node processes
                                   └──> nodes' traces (for `live watch`), watchdog.log

Its working directory is the swarm's state directory. It exits when the swarm is taken down.

Invariants:
    I1. It does nothing while a run supervises the swarm, because the run restarts nodes itself.
    I2. A node that was stopped deliberately stays down (`StateFolder.is_stopped`).
    I3. It keeps working if the directory is renamed. If the directory is deleted, it takes the
        swarm down, because no command could find the swarm any more.

The restart backoff is implemented in `live/supervisor/restarts.py`, and the watchdog is stopped by
`live/supervisor/takedown.py`.
"""

from __future__ import annotations

import contextlib
import os
import sys
import time
from pathlib import Path
from types import NoneType
from typing import TYPE_CHECKING

import msgspec

from simswarm.files.userfiles import open_for_append
from simswarm.live.hosts.plan import HostPlan
from simswarm.live.supervisor.processes import WATCHDOG_MODULE, start_process
from simswarm.live.supervisor.restarts import Restarts
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import (
    is_running,
    left_running,
    reap_children,
    terminate_swarm,
)
from simswarm.live.supervisor.world import LiveWorld
from simswarm.swarm.base.errors import FailedPrecondition, SimswarmError
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.faults import ProcessCrashed, ProcessRestarted
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.live.guest.commands import KeepRunning, ListPrograms, Program
from simswarm.worlds.live.traces import Observed, TraceWriter

if TYPE_CHECKING:
    from simswarm.live.hosts.fleet import Fleet

LOG_FILE = "watchdog.log"
POLL_SECONDS = 0.25


def start_watchdog(state: StateFolder) -> None:
    """Start the process that restarts a swarm's dead nodes until the swarm is taken down."""
    record = state.load()
    if record.hosts is not None:
        with contextlib.closing(_connect(record.label, record.hosts)) as fleet:
            fleet.ask_all_hosts(lambda host: KeepRunning(), NoneType)
    # The path is for people who read `ps`. The hosts aren't read from the directory, which may be
    # deleted before the watchdog has started.
    arguments = [str(state.path), msgspec.json.encode(record.hosts).decode()]
    try:
        with open_for_append(state.path / LOG_FILE, private=True) as file:
            log = os.dup(file.fileno())
    except OSError:  # a full disk is no reason not to keep the swarm up
        log = os.open(os.devnull, os.O_WRONLY)
    try:
        watchdog = start_process(
            WATCHDOG_MODULE, arguments, record.label, folder=state.path, log=log
        )
    finally:
        os.close(log)
    left_running.append(watchdog)


class Watchdog:
    """Restarts the nodes of one live swarm."""

    def __init__(self) -> None:
        """Create a watchdog for the swarm in the current working directory."""
        self._restarts = Restarts()
        self._pids: dict[str, int] = {}
        self._fleet: Fleet | None = None

    @property
    def _state(self) -> StateFolder:
        """The swarm's state directory, looked up on each access in case it was renamed."""
        return StateFolder.current()

    def run(self) -> None:
        """Restart dead nodes until the swarm's state directory is deleted."""
        while Path("swarm.json").exists():
            with contextlib.suppress(SimswarmError, OSError):  # just moved, or out of descriptors
                self.poll()
            time.sleep(POLL_SECONDS)

    def poll(self) -> None:
        """Find dead nodes, and restart those whose backoff delay has expired."""
        reap_children()
        dead = [name for name in self._find_dead_nodes() if not self._state.is_stopped(name)]
        if not dead:
            return
        with contextlib.suppress(FailedPrecondition), self._state.supervised():
            for name in dead:
                if not self._restarts.is_scheduled(name):
                    self._schedule_restart(name, "its process has ended")
            due = [name for name in self._restarts.take_due(time.monotonic_ns()) if name in dead]
            if due:
                self._restart_nodes(due)

    def _find_dead_nodes(self) -> list[str]:
        """Return the nodes that have no process."""
        record = self._state.load()
        names = [config.node.name for config in record.nodes]
        if record.kind == "docker":
            return []  # Nothing restarts a dockerd, so there is nothing to watch.
        if record.hosts is not None:
            programs = self._list_running_host_programs(record.label, record.hosts)
            return [name for name in names if "node" not in programs[name]]
        if not all(name in self._pids and is_running(self._pids[name]) for name in names):
            self._pids = {name: pid for pid, name in self._state.processes().items()}
        return [name for name in names if name not in self._pids]

    def _list_running_host_programs(self, label: str, plan: HostPlan) -> dict[str, list[Program]]:
        """Return the programs running in each host, reconnecting to the hosts if necessary."""
        if self._fleet is None:
            self._fleet = _connect(label, plan)
        for host in self._fleet.hosts.values():
            host.news.clear()
        try:
            return self._fleet.ask_all_hosts(lambda host: ListPrograms(), list[Program])
        except SimswarmError:
            self._fleet.close()
            self._fleet = None
            raise

    def _schedule_restart(self, name: str, reason: str) -> None:
        delay = self._restarts.plan(name, time.monotonic_ns())
        _log(f"{name}: {reason}; restarting in {delay / SECOND:g} s")
        self._append_trace_record(
            name, ProcessCrashed(targets=(name,), lose="nothing", reason=reason)
        )

    def _restart_nodes(self, names: list[str]) -> None:
        """Restart nodes, and schedule another attempt if it fails."""
        world = LiveWorld(self._state)
        try:
            world.attach(skip=True)
            for name in names:
                self._append_trace_record(
                    name, ProcessRestarted(targets=(name,), boot=world.host(name).boot_number + 1)
                )
                world.boot(name)
            world.wait_booted()
        except (SimswarmError, OSError) as error:
            for name in names:
                self._schedule_restart(name, str(error))
        else:
            _log(f"{', '.join(names)}: up again")
        finally:
            world.close()

    def _append_trace_record(self, name: str, record: TraceRecord) -> None:
        """Append a record to the trace of a dead node, on a best-effort basis."""
        if self._fleet is not None:
            return  # Its trace is in its host.
        with contextlib.suppress(OSError):
            trace = TraceWriter(self._state.trace_file(name))
            trace.add(Observed(time.monotonic_ns(), record))
            trace.close()


def _connect(label: str, plan: HostPlan) -> Fleet:
    from simswarm.live.hosts.fleet import Fleet  # needs the extra `live`

    return Fleet(label, plan)


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        print(time.strftime("%Y-%m-%d %H:%M:%S"), text, flush=True)


if __name__ == "__main__":
    *_, plan_as_json, swarm_label = sys.argv
    Watchdog().run()
    terminate_swarm(
        swarm_label, msgspec.json.decode(plan_as_json, type=HostPlan | None), gently=False
    )
