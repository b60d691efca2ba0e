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
import time
from pathlib import Path

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.errors import FailedPrecondition, SimswarmError
from simswarm.swarm.base.time import SECOND
from simswarm.userfiles import appending
from simswarm.worlds.live.supervisor.processes import KEEPER_MODULE, start_process
from simswarm.worlds.live.supervisor.restarts import Restarts
from simswarm.worlds.live.supervisor.state import StateFolder
from simswarm.worlds.live.supervisor.takedown import (
    collect_children,
    end_swarm,
    is_running,
    left_running,
)
from simswarm.worlds.live.supervisor.world import LiveWorld
from simswarm.worlds.live.traces import Observed, TraceWriter

LOG_FILE = "keeper.log"
POLL_SECONDS = 0.25


def start_keeper(state: StateFolder) -> None:
    """Start the process that restarts a swarm's dead nodes until the swarm is taken down."""
    record = state.load()
    arguments = [str(state.path)]  # The path is for people who read `ps`.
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

    @property
    def _state(self) -> StateFolder:
        """The swarm's folder, under the name that it has now."""
        folder = Path.cwd()
        return StateFolder(folder.name, folder.parent)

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
        names = [config.node.name for config in self._state.load().nodes]
        if not all(name in self._pids and is_running(self._pids[name]) for name in names):
            self._pids = {name: pid for pid, name in self._state.processes().items()}
        return [name for name in names if name not in self._pids]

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
        with contextlib.suppress(OSError):
            trace = TraceWriter(self._state.trace_file(name))
            pairs = (("targets", (name,)), *fields.items())
            trace.add(Observed(time.monotonic_ns(), kind, pairs))
            trace.close()


def _log(text: str) -> None:
    with contextlib.suppress(OSError):
        print(time.strftime("%Y-%m-%d %H:%M:%S"), text, flush=True)


if __name__ == "__main__":
    swarm = StateFolder(Path.cwd().name, Path.cwd().parent).load()
    Keeper().run()
    end_swarm(swarm.label, swarm.hosts, gently=False)
