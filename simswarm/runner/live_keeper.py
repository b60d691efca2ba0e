"""Restarts the dead nodes of a live swarm while no command is attached to it.

    live up ──start_keeper──> keeper ──LiveWorld.boot──> node processes
                                 └──> nodes' traces (for `live watch`), keeper.log

A process of its own, `python -m simswarm.runner.live_keeper FOLDER`, which ends when the
swarm is taken down.

Invariants:
    I1. It touches nothing while a run supervises the swarm: the run restarts nodes by itself.
    I2. A node that somebody stopped stays down (`StateFolder.is_stopped`).

Not here: the delay before a restart (`live/supervisor/restarts.py`), ending the
keeper (`live/supervisor/takedown.py`).
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from pathlib import Path

from simswarm.base.effects import Field
from simswarm.base.errors import FailedPrecondition, NotFound, SimswarmError, Unavailable
from simswarm.base.time import SECOND
from simswarm.live.supervisor.restarts import Restarts
from simswarm.live.supervisor.state import KEEPER_MODULE, StateFolder
from simswarm.live.supervisor.takedown import (
    collect_children,
    is_running,
    kill_containers,
    left_running,
)
from simswarm.live.supervisor.world import LiveWorld
from simswarm.live.traces import Observed, TraceWriter
from simswarm.userfiles import appending

LOG_FILE = "keeper.log"
POLL_SECONDS = 0.25


def start_keeper(state: StateFolder) -> None:
    """Start the process that restarts a swarm's dead nodes until the swarm is taken down."""
    try:
        with appending(state.path / LOG_FILE, private=True) as file:
            log = os.dup(file.fileno())
    except OSError:  # a full disk is no reason not to keep the swarm up
        log = os.open(os.devnull, os.O_WRONLY)
    try:
        keeper = subprocess.Popen(
            [sys.executable, "-m", KEEPER_MODULE, str(state.path)],
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    finally:
        os.close(log)
    left_running.append(keeper)


class Keeper:
    """Restarts the nodes of one live swarm."""

    def __init__(self, state: StateFolder) -> None:
        self._state = state
        self._restarts = Restarts()
        self._pids: dict[str, int] = {}

    def run(self) -> None:
        """Keep the swarm up until it is taken down."""
        while self._state.exists:
            with contextlib.suppress(NotFound, OSError):  # taken down, or out of descriptors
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
        record = self._state.load()
        if record.engine == "docker":
            with contextlib.suppress(Unavailable):
                kill_containers(record.label, name)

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
    path = Path(sys.argv[1])
    Keeper(StateFolder(path.name, path.parent)).run()
