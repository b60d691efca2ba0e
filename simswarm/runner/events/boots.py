"""Simulates the delay between powering on a machine and the start of its Docker daemon.

    off ──restart──> booting ──`boot` later──> up        only dockerd has ended ──restart──> up
     └───── crash ──────┘

A real host takes time to boot, which is subtracted from the scenario's boot time.

Invariant: all other components treat a booting machine as down.

`power.py` decides whether a machine may boot, and starts its node.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.scenario.model import Cluster, actions
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace.faults import PowerSwitched
from simswarm.worlds.world import World

STOP_POLL: Duration = 100 * MILLISECOND


class BootTracker:
    """Tracks the machines that are powered off or booting."""

    def __init__(self, world: World, cluster: Cluster, start: Callable[[str], None]) -> None:
        """Create the tracker. `start` is called to start a node once its machine has booted."""
        self._world = world
        self._cluster = cluster
        self._start = start
        self._off: dict[str, int] = {}
        """The machines that were taken down, each with the number of its last boot."""
        self._booting: dict[str, int] = {}
        """The machines that boot, each with the value of `_count` when it was switched on."""
        self._count = 0
        self.last_end: Instant = 0
        """The time at which the latest boot so far completes."""

    def is_booting(self, name: str) -> bool:
        """Return True if a machine is powered on, but its dockerd doesn't respond yet."""
        return name in self._booting or self._world.is_booting(name)

    def _compute_boot_time(self, name: str) -> Duration:
        """Return a machine's expected boot time, from power-on until its node is up."""
        return max(self._world.expected_boot_duration or 0, self._cluster.boot_time(name))

    def delay(self, name: str) -> Duration:
        """Return the artificial boot delay: the boot time minus the time that a real host needs."""
        return self._compute_boot_time(name) - (self._world.expected_boot_duration or 0)

    def set_powered_off(self, name: str, *, is_off: bool) -> None:
        """Record whether an upcoming crash powers off the machine, or only ends its dockerd."""
        if is_off:
            self._off[name] = self._world.host(name).boot_number
        else:
            self._off.pop(name, None)

    def is_powered_off(self, name: str) -> bool:
        """Return True if a crash has stopped a node's whole machine, and it hasn't booted since."""
        host = self._world.host(name)
        return not host.up and self._off.get(name) == host.boot_number

    def switch_on(self, name: str) -> None:
        """Start a node after the boot time, or immediately if its machine was not powered off."""
        world = self._world
        takes = self._compute_boot_time(name)
        host = world.host(name)
        if world.is_stopping(name):
            world.env.call_in(STOP_POLL, self.switch_on, name)
            return
        if host.up:  # a crash that waited for an effect has not happened
            self.set_powered_off(name, is_off=False)
        if host.up or self.is_booting(name):
            return
        is_instant = not takes and world.expected_boot_duration is None
        if is_instant or self._off.get(name) != host.boot_number:
            self._start(name)
            return
        self._count += 1
        self._booting[name] = self._count
        self.last_end = max(self.last_end, world.t + takes)
        world.observe(name, PowerSwitched(targets=(name,), on=True, takes=takes, due=world.t))
        delay = self.delay(name)
        remaining = max(0, self._cluster.boot_time(name) - delay)
        world.env.call_in(delay, self._on_booted, (name, self._count, remaining))

    def interrupt(self, name: str, crash: actions.Crash) -> None:
        """Power off a machine while it is booting. Its next boot starts from the beginning."""
        self.forget(name)
        self._world.observe(name, PowerSwitched(targets=(name,), on=False, takes=0, due=None))
        is_starting = self._world.is_booting(name)
        if crash.lose == "disk" and not is_starting:  # only a node that runs can lose it
            self._start(name)
        if crash.lose == "disk" or is_starting:
            self.set_powered_off(name, is_off=True)
            self._world.crash(name, "disk" if crash.lose == "disk" else "unsynced")

    def forget(self, name: str) -> None:
        """Cancel a pending boot, so that the caller can start the node itself."""
        self._booting.pop(name, None)

    def _on_booted(self, boot: tuple[str, int, Duration]) -> None:
        name, count, rest = boot
        if self._booting.get(name) == count:
            del self._booting[name]
            self._world.begin_boot(name, rest)
            self._start(name)
