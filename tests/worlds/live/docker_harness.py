"""A test harness for a node's connection to a real Docker engine."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Any

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerEventPayload,
    EngineCommand,
    EngineOutcome,
)
from simswarm.worlds.live.docker import DockerEngine


class Bench:
    """A node's queues on the real engine, and everything they report."""

    def __init__(self, client: Any, swarm: str, node: str) -> None:
        self.engine = DockerEngine(client, swarm, node)
        self.log: list[object] = []
        self.acts: list[tuple[str, ContainerConfig, int | None]] = []
        self._changed = asyncio.Event()
        self._id = 0

    def on_engine_result(self, id: int, outcome: EngineOutcome) -> None:
        self.log.append((id, outcome))
        self._changed.set()

    def on_engine_event(self, occurrence: ContainerEventPayload) -> None:
        self.log.append(occurrence)
        self._changed.set()

    def record_engine_action(
        self, action: str, config: ContainerConfig, exit_code: int | None
    ) -> None:
        self.acts.append((action, config, exit_code))
        self._changed.set()

    def record_health_result(self, config: ContainerConfig, *, healthy: bool) -> None:
        self.acts.append(("healthy" if healthy else "unhealthy", config, None))
        self._changed.set()

    def submit(self, command: EngineCommand) -> int:
        self._id += 1
        self.engine.submit(self._id, command)
        return self._id

    async def until(self, found: Callable[[], Any]) -> Any:
        while not (result := found()):
            self._changed.clear()
            await asyncio.wait_for(self._changed.wait(), 30)
        return result

    async def do(self, command: EngineCommand) -> EngineOutcome:
        id = self.submit(command)
        (outcome,) = await self.until(
            lambda: [entry[1] for entry in self.log if isinstance(entry, tuple) and entry[0] == id]
        )
        return outcome

    async def occurrence(self, kind: type[ContainerEventPayload]) -> Any:
        found = await self.until(lambda: [entry for entry in self.log if isinstance(entry, kind)])
        return found[0]
