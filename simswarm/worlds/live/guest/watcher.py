"""Monitor the task containers on this host: record their events, and control the stubs.

    dockerd ──events──> watcher ──> engine.container, engine.health    only in a real Docker swarm;
                           │                                           simswarm's node records them
                           └──role, commands──> stub ──> engine.listen, application.needs

For a real image, `engine.listen` is derived from the kernel's socket table.

Invariant: each recorded `start` is followed by at most one `die`. No `die` is recorded after a
power loss, because the crash record implies it.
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

from simswarm.swarm.base.engine import ContainerConfig, ContainerOptions, HealthCheck
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.containers import ContainerAction, HealthChanged, ListeningChanged
from simswarm.swarm.base.trace.kinds import convert_to_record
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import commands, engine_api, stub_image
from simswarm.worlds.live.guest.boot import Boot
from simswarm.worlds.live.guest.images import Images
from simswarm.worlds.live.guest.listening import is_listening
from simswarm.worlds.live.guest.output import get_last_check, read_log_tail
from simswarm.worlds.live.guest.power import Power
from simswarm.worlds.live.guest.roles import sample_lifecycle
from simswarm.worlds.live.guest.subprocesses import run
from simswarm.worlds.live.stub.role import SOCKET_FILE, Role, SwarmView, encode_line
from simswarm.worlds.live.traces import build_container_record
from simswarm.worlds.sim.machine.containers import KILLED, LOST
from simswarm.worlds.sim.machine.images import ImageBehaviour

RETRY_SECONDS = 0.1
CONNECT_SECONDS = 0.01
POLL_SECONDS = 0.05
"""The minimum interval for polling a real container's sockets.

The interval grows to 1% of the time spent waiting.
"""
_DOCKER_TASK = "com.docker.swarm.task.id"
_SIMSWARM_TASK = "simswarm.task"
"""The task label that only simswarm's node sets; it also sets `_DOCKER_TASK`."""
_ID_LENGTH = 25
_ACTIONS: Mapping[str, ContainerAction] = {"create": "create", "stop": "stop", "destroy": "remove"}
_HEALTH = {"health_status: healthy": True, "health_status: unhealthy": False}


@dataclass(slots=True, eq=False)
class RunningContainer:
    """The running container of a task."""

    id: str
    config: ContainerConfig
    """The container's configuration, including the task ID, service, slot and image."""
    process: Path
    """The `/proc` directory of the container's init process."""
    pid: int
    """The PID of the container's init process, in the boot's PID namespace."""
    is_started_by_docker: bool
    """True if Docker's swarm mode started the container, rather than simswarm's node."""
    stopping: asyncio.Event
    monitor: asyncio.Task[None] | None = None
    stub: asyncio.StreamWriter | None = None
    unsent: bytes = b""
    """Commands buffered until the stub is connected."""
    is_killed_by_event: bool = False

    def send_to_stub(self, message: object) -> None:
        """Send a message to the container's stub, or buffer it until the stub is connected."""
        if self.stub is None:
            self.unsent += encode_line(message)
        elif not self.stub.is_closing():
            self.stub.write(encode_line(message))


class Watcher:
    """Tracks the task containers on this host, across reboots."""

    def __init__(self, power: Power, send: Callable[[commands.News], None]) -> None:
        self.running: dict[str, RunningContainer] = {}
        """The running containers, keyed by task ID."""
        self._power = power
        self._images = Images(power)
        self._send = send
        self._services: dict[str, commands.Service] = {}
        self._swarm_views: dict[str, SwarmView] = {}
        self._since = 0
        """The wall-clock time from which to resume the engine's event stream."""
        self._stream: asyncio.Timeout | None = None
        """The scope in which the event stream is read; its expiry closes the stream."""
        self._is_engine_stopping = False

    def find_process(self, task: str) -> Path | None:
        """Return the `/proc` directory of a task's init process, or None if it is not running."""
        container = self.running.get(task)
        return container.process if container is not None and container.pid else None

    def on_engine_stopping(self) -> None:
        """Close the event stream as soon as no container runs.

        An open stream keeps Engine 28 alive for 5 s, in which it would remove its containers.
        """
        self._is_engine_stopping = True
        if self._stream is not None and not self.running:
            self._stream.reschedule(0)

    # ── commands ─────────────────────────────────────────────────────────────────────────────

    async def execute(self, command: commands.ContainerCommand) -> None:
        """Execute a command. Commands for containers that have exited are ignored."""
        match command:
            case commands.UseImages():
                await self._images.use(command)
            case commands.UseServices(services, only_adds):
                for service in services:
                    self._register_service(service, only_adds=only_adds)
            case commands.UseSwarmView(service_name, swarm_view):
                self._swarm_views[service_name] = swarm_view
                for container in self.running.values():
                    if container.config.service == service_name:
                        container.send_to_stub(("outlook", swarm_view))
            case commands.ExitContainer(task, code) if task in self.running:
                if code != KILLED:
                    self.running[task].send_to_stub(("exit", code))
                elif (boot := self._power.boot) is not None:
                    self.running[task].is_killed_by_event = True
                    with contextlib.suppress(SimswarmError):
                        await run(*boot.inside("kill", "-KILL", str(self.running[task].pid)))
            case commands.MakeUnhealthy(task) if task in self.running:
                self.running[task].send_to_stub(("unhealthy", None))

    def _register_service(self, service: commands.Service, *, only_adds: bool) -> None:
        if only_adds and (known := self._services.get(service.name)):
            ports = sorted({*known.application.ports, *service.application.ports})
            service = replace(known, application=known.application._replace(ports=ports))
        self._services[service.name] = service

    # ── the engine's events ──────────────────────────────────────────────────────────────────

    async def run(self) -> None:
        """Process the engine's events indefinitely, reconnecting after each restart."""
        while True:
            boot = self._power.boot
            if boot is None or "engine" not in boot.programs:
                self._is_engine_stopping = False
            elif not self._is_engine_stopping:
                with contextlib.suppress(OSError, InvalidSpec):  # dockerd is starting or stopping.
                    await self._follow_engine_events(boot)
            if boot is not self._power.boot or boot is None:
                for task in list(self.running):
                    self._untrack_container(task)
            await asyncio.sleep(RETRY_SECONDS)

    async def _follow_engine_events(self, boot: Boot) -> None:
        await self._images.update_engine()
        for container in list(self.running.values()):  # It may have exited while dockerd was down.
            state = (await _inspect_container(container.id)).get("State", {})
            if not state.get("Running"):
                self._on_container_died(container.config.task, state.get("ExitCode", LOST), None)
        since = f"{self._since // SECOND or 1}.{self._since % SECOND:09d}"
        filters = json.dumps({"type": ["container"]})
        events = engine_api.stream("GET", "/events", since=since, filters=filters)
        try:
            async with contextlib.aclosing(events), asyncio.timeout(None) as self._stream:
                async for event in events:
                    await self._on_engine_event(boot, event)
                    self._since = event["timeNano"] + 1
                    if self._is_engine_stopping and not self.running:
                        break
        finally:
            self._stream = None

    async def _on_engine_event(self, boot: Boot, event: Mapping[str, Any]) -> None:
        action = event["Action"]
        labels = event["Actor"]["Attributes"]
        config = None if action.startswith("exec_") else parse_task_labels(labels)
        if config is None:
            return
        self._images.mark_pulled(config.image)
        at = time.monotonic_ns() - max(0, time.time_ns() - event["timeNano"])
        if stub_image.LABEL not in labels and config.task in self.running:
            self._report_failure(self.running[config.task], action, int(labels.get("exitCode", 0)))
        if action == "start":
            await self._on_container_started(boot, event["Actor"]["ID"], config, at, labels)
        elif action == "die":
            self._on_container_died(config.task, int(labels.get("exitCode", 0)), at)
        elif action == "kill" and config.task in self.running:
            self.running[config.task].stopping.set()
        if _SIMSWARM_TASK in labels:
            return
        if action in _HEALTH:
            self._send_trace_record(
                HealthChanged(**config.trace_fields, healthy=_HEALTH[action]), at
            )
        elif action in _ACTIONS or (action == "kill" and labels.get("signal") == "9"):
            named = _ACTIONS.get(action, "kill")
            self._send_trace_record(build_container_record(named, config), at)

    def _report_failure(self, container: RunningContainer, action: str, exit_code: int) -> None:
        """Send a real program's output if an event says that it has failed by itself."""
        was_stopped = container.stopping.is_set() or container.is_killed_by_event
        if _HEALTH.get(action) is False:
            spawn(self._send_check_output(container))
        elif action == "die" and exit_code and not was_stopped:
            spawn(self._send_log_tail(container, exit_code))

    async def _send_check_output(self, container: RunningContainer) -> None:
        config = container.config
        with contextlib.suppress(OSError, SimswarmError):
            code, output = get_last_check(await _inspect_container(container.id))
            self._send(commands.ProgramFailed(config.service, config.image, True, code, output))

    async def _send_log_tail(self, container: RunningContainer, code: int) -> None:
        config = container.config
        output = ""
        with contextlib.suppress(OSError, SimswarmError):  # Some log drivers keep nothing.
            output = await read_log_tail(container.id, has_tty=config.options.tty)
        self._send(commands.ProgramFailed(config.service, config.image, False, code, output))

    async def _on_container_started(
        self, boot: Boot, id: str, config: ContainerConfig, at: Instant, labels: Mapping[str, str]
    ) -> None:
        details = await _inspect_container(id)
        config = _merge_engine_settings(config, details)
        pid = details.get("State", {}).get("Pid", 0)
        process = boot.root / "proc" / str(pid)
        is_started_by_docker = _SIMSWARM_TASK not in labels
        container = RunningContainer(
            id, config, process, pid, is_started_by_docker, asyncio.Event()
        )
        if is_started_by_docker:
            self._send_trace_record(build_container_record("start", config), at)
        self.running[config.task] = container
        if pid and stub_image.LABEL in labels:
            container.monitor = spawn(self._configure_stub_and_forward_trace(container, at))
        elif pid:
            shares_network = details["HostConfig"]["NetworkMode"] == "host"
            container.monitor = spawn(self._watch_listening_sockets(container, shares_network))

    def _on_container_died(self, task: str, code: int, at: Instant | None) -> None:
        container = self.running.get(task)
        if container is not None:
            self._untrack_container(task)
            if container.is_started_by_docker or at is None:  # `at` is None if dockerd was down.
                self._send_trace_record(build_container_record("die", container.config, code), at)

    def _untrack_container(self, task: str) -> None:
        container = self.running.pop(task)
        # A connected stub may still have unread records; its monitor stops at EOF.
        if container.monitor is not None and container.stub is None:
            container.monitor.cancel()

    def _send_trace_record(self, record: TraceRecord, at: Instant | None = None) -> None:
        at = time.monotonic_ns() if at is None else at
        self._send(commands.Observation(at, record))

    # ── one container ────────────────────────────────────────────────────────────────────────

    async def _configure_stub_and_forward_trace(
        self, container: RunningContainer, started: Instant
    ) -> None:
        """Send a stub its configuration, and forward its trace records."""
        config = container.config
        service = self._services.get(config.service) or self._services[commands.ANY_SERVICE]
        image = self._images.find(config.image)
        life = sample_lifecycle(
            config, image.behaviour if image else ImageBehaviour(), started, service
        )
        reader, writer = await _connect_to_stub(container.process)
        swarm_view = self._swarm_views.get(config.service, SwarmView())
        node = socket.gethostname()
        name = f"{config.service}.{config.slot or node}"
        tag = config.image.partition("@")[0]
        role = Role(name, config.service, node, tag, life, service.application, swarm_view)
        container.stub = writer
        with contextlib.closing(writer), contextlib.suppress(OSError):
            writer.write(encode_line(role) + container.unsent)
            while (text := await reader.readline()).endswith(b"\n"):
                kind, fields = json.loads(text)
                record = convert_to_record({"kind": kind, **config.trace_fields, **fields})
                self._send_trace_record(record)

    async def _watch_listening_sockets(
        self, container: RunningContainer, shares_network: bool
    ) -> None:
        """Record when a non-stub container starts listening, and when it stops after a signal."""
        for wanted in (True, False):
            begun = time.monotonic()
            while is_listening(container.process, shares_network=shares_network) != wanted:
                await asyncio.sleep(max(POLL_SECONDS, (time.monotonic() - begun) / 100))
            record = ListeningChanged(**container.config.trace_fields, listening=wanted)
            self._send_trace_record(record)
            await container.stopping.wait()


def parse_task_labels(labels: Mapping[str, str]) -> ContainerConfig | None:
    """Return the task described by an event's labels, or None if it is not a task container."""
    if _SIMSWARM_TASK in labels:
        names = ("task", "service", "slot", "image")
        task, service, slot, image = (labels[f"simswarm.{name}"] for name in names)
    elif _DOCKER_TASK in labels:
        task = labels[_DOCKER_TASK]
        service = labels["com.docker.swarm.service.name"]
        # The task's name is SERVICE.SLOT.ID, with the node's id if it has no slot.
        slot = labels["com.docker.swarm.task.name"].split(".")[-2]
        image = labels["image"]
    else:
        return None
    has_slot = slot.isdecimal() and len(slot) < _ID_LENGTH
    return ContainerConfig("", image, task, service, int(slot) if has_slot else None)


def _merge_engine_settings(config: ContainerConfig, details: Mapping[str, Any]) -> ContainerConfig:
    """Return `config` with the settings of the process that are reported by the engine."""
    settings = details.get("Config", {})
    entrypoint = settings.get("Entrypoint") or []
    check = settings.get("Healthcheck") or {}
    health = HealthCheck(
        tuple(check.get("Test") or ()), check.get("Interval", 0), check.get("Timeout", 0)
    )
    return replace(
        config,
        command=() if entrypoint == [stub_image.ENTRYPOINT] else tuple(entrypoint),
        args=tuple(settings.get("Cmd") or ()),
        env=tuple(settings.get("Env") or ()),
        health=health if health.test else None,
        stop_signal=settings.get("StopSignal", ""),
        options=ContainerOptions(
            tty=settings.get("Tty", False),
            open_stdin=settings.get("OpenStdin", False),
            init=details.get("HostConfig", {}).get("Init"),
        ),
    )


async def _inspect_container(container: str) -> dict[str, Any]:
    """Return the engine's description of a container; empty if it has been removed."""
    with contextlib.suppress(NotFound):
        for details in await engine_api.request("GET", f"/containers/{container}/json"):
            return dict(details)
        raise ConnectionResetError("the Docker engine closed the connection")
    return {}


async def _connect_to_stub(process: Path) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    path = f"{process}/root{stub_image.FOLDER}/{SOCKET_FILE}"
    while True:
        with contextlib.suppress(OSError):
            return await asyncio.open_unix_connection(path)
        await asyncio.sleep(CONNECT_SECONDS)
