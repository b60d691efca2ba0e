"""Queue a node's commands to its container engine: one queue per task, with deadlines.

    RunEngine ──> the task's queue (FIFO) ──> run(command) ──> EngineResult
                         └─ CancelEngine: no result; the next command waits for the end of the call

Invariants:
    I1. Commands for one task run one after another in the given order. Tasks don't wait for each
        other here (the engine limits its concurrent calls).
    I2. Every command has one outcome: its result, or `Failed(temporary)` at its deadline. A
        cancelled command has none.
    I3. A cancelled command that has reached the engine may still take effect; the next command of
        the task starts only after it has ended.
    I4. Events of a container that is being started are reported after the outcome of the start.
    I5. Each reader of a log has its own queue, and following a log has no deadline. Requests to
        plugins are queued by volume or secret.

The Docker engine is implemented in `docker.py`, and an in-memory engine in `simulated_engine.py`.
"""

from __future__ import annotations

import asyncio
from collections import deque
from typing import NamedTuple, Protocol

from simswarm.swarm.base.engine import (
    CallSecretDriver,
    CallVolumePlugin,
    ContainerEventPayload,
    ContainerLogBatch,
    CreateContainer,
    EngineCommand,
    EngineOutcome,
    Failed,
    HealthCheck,
    ListContainers,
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
"""The base timeout of an engine command; grace periods and health check times are added."""
PULL_DEADLINE: Duration = 30 * MINUTE
NO_PLUGINS_TEXT = "simswarm can't use volume plugins or secret drivers of a real engine yet"


class Engine(Protocol):
    """A container engine, restricted to one node's containers."""

    async def open(self, sink: EngineSink) -> None:
        """Connect to the engine, and pass results and events to the node's driver from now on."""

    def allow_privileges(self, *, allowed: bool) -> None:
        """Allow or forbid new containers with extra privileges on the host (default: forbid)."""

    def submit(self, id: int, command: EngineCommand) -> None:
        """Queue a command, to run after the earlier commands for the same task."""

    def cancel(self, id: int) -> None:
        """Cancel a command; do nothing if it has already completed."""

    async def close(self) -> None:
        """Cancel all commands and disconnect from the engine."""


class _RunningCommand(NamedTuple):
    id: int
    command: EngineCommand
    work: asyncio.Task[EngineOutcome]


class QueuedEngine:
    """Base class that queues a node's engine commands per task; subclasses implement `run`."""

    sink: EngineSink

    def __init__(self) -> None:
        self._queues: dict[str, deque[tuple[int, EngineCommand]]] = {}
        self._running: dict[str, _RunningCommand] = {}
        self._workers: dict[str, asyncio.Task[None]] = {}
        self._deferred_events: dict[str, list[ContainerEventPayload]] = {}
        self._health: dict[str, HealthCheck] = {}

    async def open(self, sink: EngineSink) -> None:
        self.sink = sink

    async def run(self, command: EngineCommand) -> EngineOutcome:
        """Execute one command. If cancelled, return only after its API call has finished."""
        raise NotImplementedError

    def submit(self, id: int, command: EngineCommand) -> None:
        task = _get_queue_key(command)
        self._queues.setdefault(task, deque()).append((id, command))
        if task not in self._workers:
            self._workers[task] = spawn(self._run_task_queue(task))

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

    def report_event(self, occurrence: ContainerEventPayload) -> None:
        """Report a container event; defer it until any start command in progress has completed."""
        running = self._running.get(occurrence.task)
        starting = running is not None and isinstance(running.command, StartContainer)
        if starting and not isinstance(occurrence, ContainerLogBatch):
            self._deferred_events.setdefault(occurrence.task, []).append(occurrence)
        else:
            self.sink.on_engine_event(occurrence)

    async def _run_task_queue(self, task: str) -> None:
        queue = self._queues[task]
        try:
            while queue:
                id, command = queue.popleft()
                work = spawn(self._run_with_deadline(command))
                self._running[task] = _RunningCommand(id, command, work)
                await asyncio.wait([work])
                del self._running[task]
                if not work.cancelled() and work.exception() is None:
                    self.sink.on_engine_result(id, work.result())
                for occurrence in self._deferred_events.pop(task, []):
                    self.sink.on_engine_event(occurrence)
        finally:
            del self._queues[task], self._workers[task]

    async def _run_with_deadline(self, command: EngineCommand) -> EngineOutcome:
        limit = self._compute_timeout(command)
        try:
            async with asyncio.timeout(None if limit is None else limit / SECOND):
                return await self.run(command)
        except TimeoutError:
            assert limit is not None
            return Failed(
                f"the engine did not respond within {format_duration(limit)}", temporary=True
            )

    def _compute_timeout(self, command: EngineCommand) -> Duration | None:
        match command:
            case PullImage():
                return PULL_DEADLINE
            case CreateContainer(config):
                if config.health is not None and config.is_checked:
                    self._health[config.task] = config.health
                return DEADLINE
            case StartContainer(task=task):
                return DEADLINE + _max_time_until_unhealthy(self._health.get(task))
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


def _max_time_until_unhealthy(health: HealthCheck | None) -> Duration:
    """Return the longest time until a health check can report a container as unhealthy.

    Uses Docker's defaults for values that are not set: interval and timeout 30 s, 3 retries.
    """
    if health is None:
        return 0
    per_attempt = (health.interval or 30 * SECOND) + (health.timeout or 30 * SECOND)
    return health.start_period + health.start_interval + (health.retries or 3) * per_attempt


def _get_queue_key(command: EngineCommand) -> str:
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
