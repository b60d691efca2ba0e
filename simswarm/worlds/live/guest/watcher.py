"""Follow the containers of tasks on this host: record what they do, and direct the stand-ins.

    dockerd ──events──> watcher ──> engine.container, engine.health    only for Docker's swarm;
                           │                                            simswarm's node has its own
                           └──role, orders──> stand-in ──> engine.listen, application.needs

A real image's `engine.listen` comes from the kernel's table of sockets.

Invariant: each recorded `start` is followed by at most one `die`. After a power loss there is
none, because the record of the crash says so.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.engine import ContainerConfig, HealthCheck
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import engine_api, orders, stand_in_image
from simswarm.worlds.live.guest.boot import Boot
from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.guest.images import Images
from simswarm.worlds.live.guest.listening import is_listening
from simswarm.worlds.live.guest.power import Power
from simswarm.worlds.live.guest.roles import life_of
from simswarm.worlds.live.stand_in.role import SOCKET_FILE, Outlook, Role, line
from simswarm.worlds.sim.machine.containers import KILLED, LOST
from simswarm.worlds.sim.machine.images import ImageBehaviour

RETRY_SECONDS = 0.1
CONNECT_SECONDS = 0.01
POLL_SECONDS = 0.05
"""The shortest time between two looks at a real container's sockets. It grows to a hundredth of
the time that it has waited."""
_DOCKER_TASK = "com.docker.swarm.task.id"
_OUR_TASK = "simswarm.task"
"""simswarm's node sets both labels."""
_ID_LENGTH = 25
_ACTIONS = {"create": "create", "stop": "stop", "destroy": "remove"}
_HEALTH = {"health_status: healthy": True, "health_status: unhealthy": False}


@dataclass(slots=True, eq=False)
class RunningContainer:
    """The container of a task."""

    id: str
    config: ContainerConfig
    """It has the task's id, service, slot and image."""
    process: Path
    """The folder of its first process in `/proc`; `process / "ns/net"` is its network."""
    pid: int
    """The id of that process in the boot."""
    is_of_docker: bool
    """Docker's swarm has started it."""
    stopping: asyncio.Event
    attending: asyncio.Task[None] | None = None
    stand_in: asyncio.StreamWriter | None = None
    unsent: bytes = b""
    """Orders for a stand-in that hasn't started yet."""

    def tell(self, message: object) -> None:
        """Send a message to its stand-in."""
        if self.stand_in is None:
            self.unsent += line(message)
        elif not self.stand_in.is_closing():
            self.stand_in.write(line(message))


class Watcher:
    """The tasks' containers on this host, over all its boots."""

    def __init__(self, power: Power, send: Callable[[orders.Observation], None]) -> None:
        self.running: dict[str, RunningContainer] = {}
        """By the id of the task."""
        self._power, self._images, self._send = power, Images(power), send
        self._services: dict[str, orders.Service] = {}
        self._outlooks: dict[str, Outlook] = {}
        self._since = 0
        """The wall time of the first event that hasn't been handled."""

    def process_of(self, task: str) -> Path | None:
        """Return the folder in `/proc` of a task's first process; None if it doesn't run."""
        container = self.running.get(task)
        return container.process if container is not None and container.pid else None

    # ── orders ───────────────────────────────────────────────────────────────────────────────

    async def execute(self, order: orders.ContainerOrder) -> None:
        """Carry out an order. One for a container that has ended has no effect."""
        match order:
            case orders.UseImages():
                await self._images.use(order)
            case orders.UseServices(services, only_adds):
                for service in services:
                    self._use_service(service, only_adds=only_adds)
            case orders.UseOutlook(service_name, outlook):
                self._outlooks[service_name] = outlook
                for container in self.running.values():
                    if container.config.service == service_name:
                        container.tell(("outlook", outlook))
            case orders.ExitContainer(task, code) if task in self.running:
                if code != KILLED:
                    self.running[task].tell(("exit", code))
                elif (boot := self._power.boot) is not None:
                    with contextlib.suppress(SimswarmError):
                        await run(*boot.inside("kill", "-KILL", str(self.running[task].pid)))
            case orders.MakeUnhealthy(task) if task in self.running:
                self.running[task].tell(("unhealthy", None))

    def _use_service(self, service: orders.Service, *, only_adds: bool) -> None:
        if only_adds and (known := self._services.get(service.name)):
            ports = sorted({*known.application.ports, *service.application.ports})
            service = replace(known, application=known.application._replace(ports=ports))
        self._services[service.name] = service

    # ── the engine's events ──────────────────────────────────────────────────────────────────

    async def run(self) -> None:
        """Follow the engine whenever it runs."""
        while True:
            boot = self._power.boot
            if boot is not None and "engine" in boot.programs:
                with contextlib.suppress(OSError, InvalidSpec):  # It is starting or ending.
                    await self._follow(boot)
            if boot is not self._power.boot or boot is None:
                for task in list(self.running):
                    self._forget(task)
            await asyncio.sleep(RETRY_SECONDS)

    async def _follow(self, boot: Boot) -> None:
        await self._images.update_engine()
        for container in list(self.running.values()):  # It may have ended without the engine.
            state = (await _inspect(container.id)).get("State", {})
            if not state.get("Running"):
                self._on_died(container.config.task, state.get("ExitCode", LOST), None)
        since = f"{self._since // SECOND or 1}.{self._since % SECOND:09d}"
        filters = json.dumps({"type": ["container"]})
        async for event in engine_api.answers("GET", "/events", since=since, filters=filters):
            await self._on_event(boot, event)
            self._since = event["timeNano"] + 1

    async def _on_event(self, boot: Boot, event: Mapping[str, Any]) -> None:
        action, labels = event["Action"], event["Actor"]["Attributes"]
        config = None if action.startswith("exec_") else task_of(labels)
        if config is None:
            return
        self._images.mark_pulled(config.image)
        at = time.monotonic_ns() - max(0, time.time_ns() - event["timeNano"])
        if action == "start":
            await self._on_started(boot, event["Actor"]["ID"], config, at, labels)
        elif action == "die":
            self._on_died(config.task, int(labels.get("exitCode", 0)), at)
        elif action == "kill" and config.task in self.running:
            self.running[config.task].stopping.set()
        if _OUR_TASK in labels:
            return
        if action in _HEALTH:
            self._record("engine.health", config, at, healthy=_HEALTH[action])
        elif action in _ACTIONS or (action == "kill" and labels.get("signal") == "9"):
            named = _ACTIONS.get(action, action)
            self._record("engine.container", config, at, action=named, exit_code=None)

    async def _on_started(
        self, boot: Boot, id: str, config: ContainerConfig, at: Instant, labels: Mapping[str, str]
    ) -> None:
        found = await _inspect(id)
        config = _completed(config, found.get("Config", {}))
        pid = found.get("State", {}).get("Pid", 0)
        process, is_of_docker = boot.root / "proc" / str(pid), _OUR_TASK not in labels
        container = RunningContainer(id, config, process, pid, is_of_docker, asyncio.Event())
        if is_of_docker:
            fields = {"healthy": False if config.is_checked else None, "listening": False}
            self._record("engine.container", config, at, action="start", exit_code=None, **fields)
        self.running[config.task] = container
        if pid and stand_in_image.LABEL in labels:
            container.attending = spawn(self._direct(container, at))
        elif pid:
            shares_network = found["HostConfig"]["NetworkMode"] == "host"
            container.attending = spawn(self._watch_sockets(container, shares_network))

    def _on_died(self, task: str, code: int, at: Instant | None) -> None:
        container = self.running.get(task)
        if container is not None:
            self._forget(task)
            if container.is_of_docker or at is None:  # Without dockerd, no node has seen it.
                self._record("engine.container", container.config, at, action="die", exit_code=code)

    def _forget(self, task: str) -> None:
        container = self.running.pop(task)
        # The last records of a stand-in may still be unread; its connection ends by itself.
        if container.attending is not None and container.stand_in is None:
            container.attending.cancel()

    def _record(
        self, kind: str, config: ContainerConfig, at: Instant | None, /, **fields: Field
    ) -> None:
        at = time.monotonic_ns() if at is None else at
        self._send(orders.Observation(at, kind, (*config.trace_fields, *fields.items())))

    # ── one container ────────────────────────────────────────────────────────────────────────

    async def _direct(self, container: RunningContainer, started: Instant) -> None:
        """Give a stand-in its role, and pass on its records."""
        config = container.config
        service = self._services.get(config.service) or self._services[orders.ANY_SERVICE]
        image = self._images.named(config.image)
        life = life_of(config, image.behaviour if image else ImageBehaviour(), started, service)
        reader, writer = await _connect(container.process)
        outlook = self._outlooks.get(config.service, Outlook())
        name = f"{config.service}.{config.slot or socket.gethostname()}"
        role = Role(name, config.service, life, service.application, outlook)
        container.stand_in = writer
        with contextlib.closing(writer), contextlib.suppress(OSError):
            writer.write(line(role) + container.unsent)
            while (text := await reader.readline()).endswith(b"\n"):
                kind, fields = json.loads(text)
                self._record(kind, config, None, **fields)

    async def _watch_sockets(self, container: RunningContainer, shares_network: bool) -> None:
        """Record when a real image begins to listen, and when it ceases to after a signal."""
        for wanted in (True, False):
            begun = time.monotonic()
            while is_listening(container.process, shares_network=shares_network) != wanted:
                await asyncio.sleep(max(POLL_SECONDS, (time.monotonic() - begun) / 100))
            self._record("engine.listen", container.config, None, listening=wanted)
            await container.stopping.wait()


def task_of(labels: Mapping[str, str]) -> ContainerConfig | None:
    """Return the task that the attributes of an event name; None for any other container."""
    if _OUR_TASK in labels:
        names = ("task", "service", "slot", "image")
        task, service, slot, image = (labels[f"simswarm.{name}"] for name in names)
    elif _DOCKER_TASK in labels:
        task, service = labels[_DOCKER_TASK], labels["com.docker.swarm.service.name"]
        # The task's name is SERVICE.SLOT.ID, with the node's id if it has no slot.
        slot, image = labels["com.docker.swarm.task.name"].split(".")[-2], labels["image"]
    else:
        return None
    has_slot = slot.isdecimal() and len(slot) < _ID_LENGTH
    return ContainerConfig("", image, task, service, int(slot) if has_slot else None)


def _completed(config: ContainerConfig, settings: Mapping[str, Any]) -> ContainerConfig:
    """Add the command, the variables and the health check that the engine reports."""
    entrypoint, check = settings.get("Entrypoint") or [], settings.get("Healthcheck") or {}
    health = HealthCheck(
        tuple(check.get("Test") or ()), check.get("Interval", 0), check.get("Timeout", 0)
    )
    return replace(
        config,
        command=() if entrypoint == [stand_in_image.ENTRYPOINT] else tuple(entrypoint),
        args=tuple(settings.get("Cmd") or ()),
        env=tuple(settings.get("Env") or ()),
        health=health if health.test else None,
    )


async def _inspect(container: str) -> dict[str, Any]:
    """Return the engine's description of a container; empty if it has been removed."""
    with contextlib.suppress(NotFound):
        for found in await engine_api.ask("GET", f"/containers/{container}/json"):
            return dict(found)
        raise ConnectionResetError("the engine has ended")
    return {}


async def _connect(process: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    path = f"{process}/root{stand_in_image.FOLDER}/{SOCKET_FILE}"
    while True:
        with contextlib.suppress(OSError):
            return await asyncio.open_unix_connection(path)
        await asyncio.sleep(CONNECT_SECONDS)
