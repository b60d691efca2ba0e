"""Switches machines on, and starts their nodes when they have booted.

    off ──restart──> booting ──`boot` later──> up        only dockerd has ended ──restart──> up
     └───── crash ──────┘

A real host needs time of its own to boot. It is started that much earlier, and takes no longer than
that unless the scenario writes a boot time.

Invariant: a machine that boots is down for everything else.

Not here: targets and records of events (`event_executor.py`).
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.scenario.model import Cluster, actions
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.worlds.sim.world import World

STOP_POLL: Duration = 100 * MILLISECOND


class Boots:
    """The machines of one run that are off or boot."""

    def __init__(self, world: World, cluster: Cluster, start: Callable[[str], None]) -> None:
        """`start` starts the node of a machine that has booted."""
        self._world, self._cluster, self._start = world, cluster, start
        self._off: dict[str, int] = {}
        """The machines that were taken down, each with the number of its last boot."""
        self._booting: dict[str, int] = {}
        """The machines that boot, each with the value of `_count` when it was switched on."""
        self._count = 0
        self.last_end: Instant = 0
        """The time since t = 0 at which the last boot so far ends."""

    def is_booting(self, name: str) -> bool:
        """True if a machine has power, and its dockerd doesn't answer yet."""
        return name in self._booting or self._world.is_booting(name)

    def _duration(self, name: str) -> Duration:
        """Return the time that a machine is expected to take from power until its node is up."""
        own = self._world.own_boot_time
        if own is None:
            return self._cluster.boot_time(name)
        return max(own, self._cluster.written_boot_time(name) or 0)

    def delay(self, name: str) -> Duration:
        """Return the part of a boot that is only waited for."""
        return self._duration(name) - (self._world.own_boot_time or 0)

    def set_off(self, name: str, *, is_off: bool) -> None:
        """Note whether the machine goes down with a node that is about to end."""
        if is_off:
            self._off[name] = self._world.host(name).boot_number
        else:
            self._off.pop(name, None)

    def switch_on(self, name: str) -> None:
        """Start a node: at once if its machine has kept running, else after the boot time."""
        world, takes = self._world, self._duration(name)
        host = world.host(name)
        if world.is_stopping(name):
            world.env.call_in(STOP_POLL, self.switch_on, name)
            return
        if host.up:  # a crash that waited for an effect has not happened
            self.set_off(name, is_off=False)
        if host.up or self.is_booting(name):
            return
        is_instant = not takes and world.own_boot_time is None
        if is_instant or self._off.get(name) != host.boot_number:
            self._start(name)
            return
        self._count += 1
        self._booting[name] = self._count
        self.last_end = max(self.last_end, world.t + takes)
        world.observe(name, "process.power", targets=(name,), on=True, takes=takes, due=world.t)
        waits = self.delay(name)
        rest = max(0, (self._cluster.written_boot_time(name) or 0) - waits)
        world.env.call_in(waits, self._on_booted, (name, self._count, rest))

    def interrupt(self, name: str, crash: actions.Crash) -> None:
        """Switch off a machine that boots. The next boot takes the whole time again."""
        self.forget(name)
        self._world.observe(name, "process.power", targets=(name,), on=False, takes=0, due=None)
        is_starting = self._world.is_booting(name)
        if crash.lose == "disk" and not is_starting:  # only a node that runs can lose it
            self._start(name)
        if crash.lose == "disk" or is_starting:
            self.set_off(name, is_off=True)
            self._world.crash(name, "disk" if crash.lose == "disk" else "unsynced")

    def forget(self, name: str) -> None:
        """Leave it to the caller to start a machine's node, even if the machine boots."""
        self._booting.pop(name, None)

    def _on_booted(self, boot: tuple[str, int, Duration]) -> None:
        name, count, rest = boot
        if self._booting.get(name) == count:
            del self._booting[name]
            self._world.begin_boot(name, rest)
            self._start(name)
