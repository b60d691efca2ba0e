"""Queue a node's commands to its container engine: one queue per task, with deadlines.

    RunEngine ──> the task's queue (FIFO) ──> run(command) ──> EngineResult
                         └─ CancelEngine: no result; the next command waits for the end of the call

Invariants:
    I1. Commands for one task run one after another in the given order. Tasks don't wait for each
        other here (the engine limits its concurrent calls).
    I2. Every command has one outcome: its own, or `Failed(temporary)` at its deadline. A cancelled
        command has none.
    I3. A cancelled command that has reached the engine may still take effect; the next command of
        the task starts only after it has ended.
    I4. Events of a container that is being started are reported after the outcome of the start.
    I5. Each reader of a log has its own queue, and following a log has no deadline. Requests to
        plugins are queued by volume or secret.

Not here: Docker (`live/docker.py`), an engine without real containers (`simulated_engine.py`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import NamedTuple, Protocol

from simswarm.swarm.base.engine import (
    CallSecretDriver,
    CallVolumePlugin,
    ContainerPrinted,
    CreateContainer,
    EngineCommand,
    EngineOccurrence,
    Failed,
    HealthCheck,
    ListContainers,
    Outcome,
    PullImage,
    ReadLog,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, format_duration
from simswarm.worlds.live.background import spawn
from simswarm.worlds.sim.machine.containers import EngineSink

DEADLINE: Duration = 2 * MINUTE
"""For a command that only talks to the engine; expected waiting times are added."""
PULL_DEADLINE: Duration = 30 * MINUTE
NO_PLUGINS_TEXT = "simswarm can't use volume plugins or secret drivers of a real engine yet"


class Engine(Protocol):
    """A container engine, restricted to one node's containers."""

    async def open(self, sink: EngineSink) -> None:
        """Connect to the engine, and pass results and events to the node's driver from now on."""

    def allow_privileges(self, *, allowed: bool) -> None:
        """Allow or forbid new containers with power over the host; at first they are forbidden."""

    def submit(self, id: int, command: EngineCommand) -> None:
        """Perform a command after the others of its task."""

    def cancel(self, id: int) -> None:
        """Cancel a command; ignored if the command has ended."""

    async def close(self) -> None:
        """Cancel all commands and disconnect from the engine."""


class _Running(NamedTuple):
    id: int
    command: EngineCommand
    work: asyncio.Task[Outcome]


class QueuedEngine:
    """Queues the commands of one node by task. A subclass performs them."""

    sink: EngineSink

    def __init__(self) -> None:
        self._queues: dict[str, deque[tuple[int, EngineCommand]]] = {}
        self._running: dict[str, _Running] = {}
        self._workers: dict[str, asyncio.Task[None]] = {}
        self._held: dict[str, list[EngineOccurrence]] = {}
        self._health: dict[str, HealthCheck] = {}

    async def open(self, sink: EngineSink) -> None:
        self.sink = sink

    async def run(self, command: EngineCommand) -> Outcome:
        """Perform one command. If cancelled, return only when its call has ended."""
        raise NotImplementedError

    def submit(self, id: int, command: EngineCommand) -> None:
        task = _task_of(command)
        self._queues.setdefault(task, deque()).append((id, command))
        if task not in self._workers:
            self._workers[task] = spawn(self._work(task))

    def cancel(self, id: int) -> None:
        for task, queue in self._queues.items():
            for waiting in queue:
                if waiting[0] == id:
                    queue.remove(waiting)
                    return
            running = self._running.get(task)
            if running is not None and running.id == id:
                running.work.cancel()
                return

    def occurred(self, occurrence: EngineOccurrence) -> None:
        """Report an event; if the container is being started, only after the start's outcome."""
        running = self._running.get(occurrence.task)
        starting = running is not None and isinstance(running.command, StartContainer)
        if starting and not isinstance(occurrence, ContainerPrinted):
            self._held.setdefault(occurrence.task, []).append(occurrence)
        else:
            self.sink.engine_event(occurrence)

    async def _work(self, task: str) -> None:
        queue = self._queues[task]
        try:
            while queue:
                id, command = queue.popleft()
                work = spawn(self._within_deadline(command))
                self._running[task] = _Running(id, command, work)
                await asyncio.wait([work])
                del self._running[task]
                if not work.cancelled() and work.exception() is None:
                    self.sink.engine_result(id, work.result())
                for occurrence in self._held.pop(task, []):
                    self.sink.engine_event(occurrence)
        finally:
            del self._queues[task], self._workers[task]

    async def _within_deadline(self, command: EngineCommand) -> Outcome:
        limit = self._deadline(command)
        try:
            async with asyncio.timeout(None if limit is None else limit / SECOND):
                return await self.run(command)
        except TimeoutError:
            assert limit is not None
            return Failed(
                f"the engine did not answer within {format_duration(limit)}", temporary=True
            )

    def _deadline(self, command: EngineCommand) -> Duration | None:
        match command:
            case PullImage():
                return PULL_DEADLINE
            case CreateContainer(config):
                if config.health is not None and config.is_checked:
                    self._health[config.task] = config.health
                return DEADLINE
            case StartContainer(task=task):
                return DEADLINE + _health_check_limit(self._health.get(task))
            case StopContainer(grace=grace):
                return DEADLINE + grace
            case RemoveContainer(task=task):
                self._health.pop(task, None)
                return DEADLINE
            case ListContainers() | CallVolumePlugin() | CallSecretDriver():
                return DEADLINE
            case ReadLog(follow=follow):
                return None if follow else DEADLINE

    async def close(self) -> None:
        for queue in self._queues.values():
            queue.clear()
        for running in list(self._running.values()):
            running.work.cancel()
        await asyncio.gather(*self._workers.values(), return_exceptions=True)


def _health_check_limit(health: HealthCheck | None) -> Duration:
    """Return the longest time until a health check can report a container as unhealthy.

    Uses Docker's defaults for values that are not set: interval and timeout 30 s, 3 retries.
    """
    if health is None:
        return 0
    once = (health.interval or 30 * SECOND) + (health.timeout or 30 * SECOND)
    return health.start_period + health.start_interval + (health.retries or 3) * once


def _task_of(command: EngineCommand) -> str:
    match command:
        case CreateContainer(config):
            return config.task
        case ListContainers():
            return ""
        case ReadLog(task=task, reader=reader):
            return f"{task}/log/{reader}"
        case CallVolumePlugin(volume=volume):
            return f"/volume/{volume}"
        case CallSecretDriver(secret=secret, task=task):
            return f"/secret/{secret}/{task}"
        case _:
            return command.task
