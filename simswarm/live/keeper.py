"""Restarts the dead nodes of a live swarm while no command is attached to it.

    live up ──start_keeper──> keeper ──LiveWorld.boot──> node processes
                                 └──> nodes' traces (for `live watch`), keeper.log

A process of its own, which works in the swarm's folder and ends when the swarm is taken down.

Invariants:
    I1. It touches nothing while a run supervises the swarm: the run restarts nodes by itself.
    I2. A node that somebody stopped stays down (`StateFolder.is_stopped`).
    I3. It follows a folder that is renamed. If the folder is deleted, it ends the swarm, because no
        command could find the swarm any more.

Not here: the delay before a restart (`live/supervisor/restarts.py`), ending the
keeper (`live/supervisor/takedown.py`).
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

from simswarm.files.userfiles import appending
from simswarm.live.hosts.plan import HostPlan
from simswarm.live.supervisor.processes import KEEPER_MODULE, start_process
from simswarm.live.supervisor.restarts import Restarts
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import (
    collect_children,
    end_swarm,
    is_running,
    left_running,
)
from simswarm.live.supervisor.world import LiveWorld
from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import FailedPrecondition, SimswarmError
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.guest.orders import Keep, ListPrograms, Program
from simswarm.worlds.live.traces import Observed, TraceWriter

if TYPE_CHECKING:
    from simswarm.live.hosts.fleet import Fleet

LOG_FILE = "keeper.log"
POLL_SECONDS = 0.25


def start_keeper(state: StateFolder) -> None:
    """Start the process that restarts a swarm's dead nodes until the swarm is taken down."""
    record = state.load()
    if record.hosts is not None:
        with contextlib.closing(_connect(record.label, record.hosts)) as fleet:
            fleet.ask_all(lambda host: Keep(), NoneType)
    # The path is for people who read `ps`. The hosts aren't read from the folder, which may be
    # deleted before the keeper has started.
    arguments = [str(state.path), msgspec.json.encode(record.hosts).decode()]
    try:
        with appending(state.path / LOG_FILE, private=True) as file:
            log = os.dup(file.fileno())
    except OSError:  # a full disk is no reason not to keep the swarm up
        log = os.open(os.devnull, os.O_WRONLY)
    try:
        keeper = start_process(KEEPER_MODULE, arguments, record.label, folder=state.path, log=log)
    finally:
        os.close(log)
    left_running.append(keeper)


class Keeper:
    """Restarts the nodes of one live swarm."""

    def __init__(self) -> None:
        """Keep the swarm whose folder is the current one."""
        self._restarts = Restarts()
        self._pids: dict[str, int] = {}
        self._fleet: Fleet | None = None

    @property
    def _state(self) -> StateFolder:
        """The swarm's folder, under the name that it has now."""
        return StateFolder.current()

    def run(self) -> None:
        """Keep the swarm up while it has a folder."""
        while Path("swarm.json").exists():
            with contextlib.suppress(SimswarmError, OSError):  # just moved, or out of descriptors
                self.poll()
            time.sleep(POLL_SECONDS)

    def poll(self) -> None:
        """Find dead nodes, and restart those whose delay is over."""
        collect_children()
        dead = [name for name in self._dead_nodes() if not self._state.is_stopped(name)]
        if not dead:
            return
        with contextlib.suppress(FailedPrecondition), self._state.supervised():
            for name in dead:
                if not self._restarts.waits(name):
                    self._schedule_restart(name, "its process has ended")
            due = [name for name in self._restarts.take_due(time.monotonic_ns()) if name in dead]
            if due:
                self._start(due)

    def _dead_nodes(self) -> list[str]:
        """Return the nodes that have no process."""
        record = self._state.load()
        names = [config.node.name for config in record.nodes]
        if record.kind == "docker":
            return []  # Nothing restarts a dockerd; the keeper only waits for the folder's end.
        if record.hosts is not None:
            programs = self._programs(record.label, record.hosts)
            return [name for name in names if "node" not in programs[name]]
        if not all(name in self._pids and is_running(self._pids[name]) for name in names):
            self._pids = {name: pid for pid, name in self._state.processes().items()}
        return [name for name in names if name not in self._pids]

    def _programs(self, label: str, plan: HostPlan) -> dict[str, list[Program]]:
        """Return the programs that run in each host. A stream that is lost is opened again."""
        if self._fleet is None:
            self._fleet = _connect(label, plan)
        for host in self._fleet.hosts.values():
            host.news.clear()
        try:
            return self._fleet.ask_all(lambda host: ListPrograms(), list[Program])
        except SimswarmError:
            self._fleet.close()
            self._fleet = None
            raise

    def _schedule_restart(self, name: str, why: str) -> None:
        delay = self._restarts.plan(name, time.monotonic_ns())
        _log(f"{name}: {why}; it is started again in {delay / SECOND:g} s")
        self._record(name, "process.crash", lose="nothing", reason=why)

    def _start(self, names: list[str]) -> None:
        """Restart nodes, and schedule another attempt if it fails."""
        world = LiveWorld(self._state)
        try:
            world.attach(skip=True)
            for name in names:
                self._record(name, "process.restart", boot=world.host(name).boot_number + 1)
                world.boot(name)
            world.wait_booted()
        except (SimswarmError, OSError) as error:
            for name in names:
                self._schedule_restart(name, str(error))
        else:
            _log(f"{', '.join(names)}: up again")
        finally:
            world.close()

    def _record(self, name: str, kind: str, **fields: Field) -> None:
        """Write to the trace of a node that can't do so itself, if that can be done."""
        if self._fleet is not None:
            return  # Its trace is in its host.
        with contextlib.suppress(OSError):
            trace = TraceWriter(self._state.trace_file(name))
            pairs = (("targets", (name,)), *fields.items())
            trace.add(Observed(time.monotonic_ns(), kind, pairs))
            trace.close()


def _connect(label: str, plan: HostPlan) -> Fleet:
    from simswarm.live.hosts.fleet import Fleet  # needs the extra `live`

    return Fleet(label, plan)


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        print(time.strftime("%Y-%m-%d %H:%M:%S"), text, flush=True)


if __name__ == "__main__":
    *_, plan_as_json, swarm_label = sys.argv
    Keeper().run()
    end_swarm(swarm_label, msgspec.json.decode(plan_as_json, type=HostPlan | None), gently=False)
