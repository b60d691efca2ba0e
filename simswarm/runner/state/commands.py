"""Remembers the commands with which simulated containers have started and accepted requests."""

from __future__ import annotations

from typing import TypeAlias

from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.world import World

_Version: TypeAlias = tuple[str, str, tuple[str, ...]]
"""A service, an image and a command."""


class CommandUse:
    """The first container of each service, image and command. It stays empty in a live run."""

    def __init__(self, world: World) -> None:
        self._world = world
        self.started: dict[_Version, Container] = {}
        self.serving: dict[_Version, Container] = {}
        """The first containers that were ready for requests."""

    def on_record(self, record: TraceRecord) -> None:
        """Apply a trace record; ignore irrelevant kinds."""
        is_start = record.kind == "engine.container" and record.get("action") == "start"
        if not is_start and record.kind not in ("engine.listen", "engine.health"):
            return
        host, task = self._world.hosts.get(record.node), record.get("task")
        if not isinstance(host, Host):
            return
        for container in host.engine.containers.values():
            config = container.config
            if config.task == task and container.running:
                version = config.service, config.image, config.command + config.args
                self.started.setdefault(version, container)
                if container.is_serving:
                    self.serving.setdefault(version, container)
