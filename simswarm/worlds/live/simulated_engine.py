"""The simulator's container engine in real time: containers that exist only in memory.

Used for live runs without Docker (`live up --engine none`), for tests of the live driver and for
the conformance suite. The containers end with the process, just as real containers end when the
supervisor kills a node.

The engine itself is implemented in `sim/machine/engine.py`.
"""

from __future__ import annotations

import asyncio

from simswarm.swarm.base.engine import EngineCommand
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.versions import get_version_rules
from simswarm.worlds.live.system import SystemEntropy
from simswarm.worlds.sim.distributions import Fixed
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.containers import EngineSink
from simswarm.worlds.sim.machine.engine import Engine
from simswarm.worlds.sim.machine.images import ImageBehaviour, Images
from simswarm.worlds.sim.machine.registry import Registry

INSTANT_IMAGE = ImageBehaviour(
    pull=Fixed(0), create=Fixed(0), start=Fixed(0), stop=Fixed(0), listen=Fixed(0)
)


class SimulatedEngine:
    """A simulated engine whose time follows the event loop's."""

    def __init__(self, images: Images | None = None, node: NodeDescription | None = None) -> None:
        """By default all images exist, and their containers start, listen and stop at once."""
        self._images = images or Images(INSTANT_IMAGE)
        self._node = node or NodeDescription()
        self._env = SimEnvironment()
        self._alarm: asyncio.TimerHandle | None = None

    async def open(self, sink: EngineSink) -> None:
        rules = get_version_rules(self._node.engine_version)
        self._engine = Engine(self._env, Registry(self._images), SystemEntropy(), sink, rules=rules)
        self._engine.machine.node = self._node
        self._process_due_events()

    def allow_privileges(self, *, allowed: bool) -> None:
        """Do nothing, because in-memory containers have no access to the host."""

    def submit(self, id: int, command: EngineCommand) -> None:
        self._process_due_events()
        self._engine.run(id, command)
        self._process_due_events()

    def cancel(self, id: int) -> None:
        self._process_due_events()
        self._engine.cancel(id)
        self._process_due_events()

    async def close(self) -> None:
        self._engine.crash(wipe=True)
        if self._alarm is not None:
            self._alarm.cancel()

    def _process_due_events(self) -> None:
        """Process all due engine events, and schedule a callback for the next one."""
        loop = asyncio.get_running_loop()
        now = round(loop.time() * SECOND)
        while self._env.peek() <= now + 1:  # asyncio may call back a nanosecond early
            self._env.step()
        self._env.now = max(self._env.now, now)
        if self._alarm is not None:
            self._alarm.cancel()
        if self._env.waiting:
            self._alarm = loop.call_at(self._env.peek() / SECOND, self._process_due_events)
