"""Simulates a single container: its lifecycle state, its process and its log.

    created ──start──> running ──die──> exited ──remove──> gone
       └──────────── can't start (127) ───^

Invariants:
    I1. A container runs at most once: Swarm replaces tasks and never restarts a container.
    I2. Its scheduled events (exit, health) are ignored once it has stopped running.

It logs one line for each change of state, except where a real program couldn't: a process that is
killed logs no last line. The lines are generated lazily, on each read. A container whose
command is interpreted (`shell.py`) logs that command's output instead.

Engine commands are implemented in `engine.py`, health checks in `health.py`, and log streaming in
`logreaders.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import cached_property
from typing import NamedTuple, Protocol

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerEventPayload,
    ContainerInfo,
    EngineOutcome,
)
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.containers import ContainerAction
from simswarm.worlds.sim.machine.checks.refusal import Refusal, build_exec_error
from simswarm.worlds.sim.machine.forecast import Forecast, forecast_container
from simswarm.worlds.sim.machine.images import ImageBehaviour
from simswarm.worlds.sim.machine.registry import Image, get_initial_image
from simswarm.worlds.sim.machine.shell import Output, Process

_ASSUMED_ENTRYPOINT = "/entrypoint"
"""The program that errors name if neither the service nor the image specifies one."""
KILLED = 137
LOST = 255
"""Exit codes: `KILLED` after SIGKILL, `LOST` if the container went down with its engine."""


class EngineSink(Protocol):
    """The receiver of an engine's results and events, implemented by the node's driver."""

    def wall(self, t: Instant) -> Instant:
        """Convert a simulated time to the node's wall-clock time."""
        ...

    def on_engine_result(self, id: int, outcome: EngineOutcome) -> None:
        """Called when an engine command has completed, with the command's outcome."""
        ...

    def on_engine_event(self, occurrence: ContainerEventPayload) -> None:
        """Called when the engine emits a container event or new log lines."""
        ...

    def record_engine_action(
        self, action: ContainerAction, config: ContainerConfig, exit_code: int | None
    ) -> None:
        """Record an action of the engine (create start die stop kill remove) in the trace."""
        ...

    def record_health_result(self, config: ContainerConfig, *, healthy: bool) -> None:
        """Record the result of a health check in the trace."""
        ...

    def record_listening_state(self, config: ContainerConfig, *, listening: bool) -> None:
        """Record in the trace that a running container begins or ceases to accept connections."""
        ...


class Program(Protocol):
    """The application in a running container; only used in runs with traffic (`sim/traffic/`)."""

    @property
    def open_requests(self) -> int:
        """The number of accepted requests that have no response yet."""
        ...

    @property
    def health_depends_on_others(self) -> bool:
        """True if the health check depends on other services, and must call `check_health`."""
        ...

    @property
    def health_depends_on_load(self) -> bool:
        """True if health probes wait in the queue of requests, and must call `check_health`."""
        ...

    def start(self, on_result: Callable[[bool], None]) -> None:
        """Probe the startup dependencies. `on_result(False)` makes the container exit with 1."""
        ...

    def check_health(self, timeout: Duration, on_result: Callable[[bool], None]) -> None:
        """Run a health probe; report True if the server and its dependencies respond in time."""
        ...

    def close_idle_connections(self) -> None:
        """Close the persistent connections of other containers, at the start of a shutdown."""
        ...

    def end(self) -> None:
        """Drop all open requests, because the container has exited."""
        ...


class OutputLine(NamedTuple):
    """A line of a container's log, with its simulated time."""

    at: Instant
    text: str
    is_error: bool = False


class ProbeResult(NamedTuple):
    """The result of a simulated health probe, with the time at which the probe ended."""

    at: Instant
    has_passed: bool
    has_timed_out: bool
    failing_streak: int


class Container:
    """The state of one simulated container."""

    def __init__(
        self,
        id: str,
        config: ContainerConfig,
        behaviour: ImageBehaviour,
        image: Image | None = None,
    ) -> None:
        self.id = id
        self.image = image or get_initial_image(config.image)
        """The image that the name resolved to on this node when the container was created."""
        self.config = config
        self.behaviour = behaviour
        """The behaviour of its image when the container started."""
        self.running = False
        self.ran = False
        self.exit_code: int | None = None
        self.healthy: bool | None = None
        """None if it has no health check, or has not started."""
        self.started: Instant | None = None
        self.listening = False
        """True while it accepts connections."""
        self.listens_at: Instant = 0
        """The earliest time at which its server listens; 0 if it starts none."""
        self.exits_at: Instant | None = None
        """The time at which its program will exit by itself, if that is known."""
        self.turns_unhealthy_at: Instant | None = None
        """The time at which its health check will give up, if that is known."""
        self.program: Program | None = None
        self.awaits_dependencies = False
        """True until the program's startup dependencies have responded."""
        self.healthy_at: Instant | None = None
        self.unhealthy_at: Instant | None = None
        """The times at which it became healthy and unhealthy. Unhealthy is final."""
        self.probes: deque[ProbeResult] | None = None
        """The latest health probes, or None if its health is calculated without probes."""
        self.sigterm_at: Instant | None = None
        """The time at which it received SIGTERM."""
        self.ended: Instant | None = None
        self.is_oom_killed = False
        self.output: list[OutputLine] | None = None
        """The lines that its command has printed; None if the command isn't interpreted."""

    @cached_property
    def forecast(self) -> Forecast:
        """The container's expected life. Read it only once the container has started."""
        return forecast_container(self.config, self.behaviour)

    @property
    def has_health_check(self) -> bool:
        """True if the service, the image or the program's dependencies define a health check."""
        health = self.config.health
        if health is not None and health.test:
            return not health.is_off
        return self.behaviour.healthy is not None or self.health_depends_on_others

    @property
    def health_depends_on_others(self) -> bool:
        """True if the health check passes only while other services respond."""
        return self.program is not None and self.program.health_depends_on_others

    @property
    def is_monitored(self) -> bool:
        """True if health checks still apply: the container is running and not yet unhealthy."""
        return self.running and self.unhealthy_at is None

    @property
    def is_draining(self) -> bool:
        """True if the container has received SIGTERM and is draining its connections."""
        return self.sigterm_at is not None and self.behaviour.sigterm == "finish"

    @property
    def is_serving(self) -> bool:
        """True if the container is listening, and is healthy or has no health check."""
        return self.listening and self.healthy is not False

    @property
    def missing_program_error(self) -> Refusal:
        """The runtime's error if the container's program doesn't exist."""
        words = self.config.command or self.config.args or (_ASSUMED_ENTRYPOINT,)
        program = words[0]
        if "/" in program:
            return build_exec_error(f'"{program}": stat {program}: no such file or directory')
        return build_exec_error(f'"{program}": executable file not found in $PATH')

    @property
    def start_error(self) -> Refusal | None:
        """The runtime's error if the command line begins with an option, otherwise None.

        If the image's command is unknown, its entrypoint is assumed to accept the option.
        """
        words = () if self.behaviour.is_observed else self.config.command + self.config.args
        if (self.config.command or self.behaviour.command) and words and words[0].startswith("-"):
            return self.missing_program_error
        return None

    @property
    def leaks_until(self) -> Instant | None:
        """The time at which its memory stops growing, or None if it uses no memory."""
        usage = self.behaviour.memory
        return None if usage is None or self.started is None else self.started + usage.over

    def get_memory(self, at: Instant) -> int:
        """Return the bytes that the container uses at a time, if it keeps running until then."""
        usage = self.behaviour.memory
        if usage is None or self.started is None or not self.running:
            return 0
        return usage.at(at - self.started)

    def start(
        self, now: Instant, new_program: Callable[[Container], Program] | None = None
    ) -> None:
        """Mark the container as running, and create its program if `new_program` is given."""
        assert not self.ran, "a container can be started only once"
        self.started = now
        self.running = self.ran = True
        if new_program is not None:
            self.program = new_program(self)
            self.awaits_dependencies = True
        self.healthy = False if self.has_health_check else None

    def expect_exit(self, at: Instant) -> None:
        """Record a time by which the program will have exited."""
        self.exits_at = at if self.exits_at is None else min(at, self.exits_at)

    def set_health(self, now: Instant, *, healthy: bool) -> None:
        """Record that the container has become healthy or unhealthy."""
        self.healthy = healthy
        if healthy:
            self.healthy_at = now
        else:
            self.unhealthy_at = now

    def end(self, exit_code: int, now: Instant) -> None:
        self.ended = now
        self.running = self.listening = False
        self.exit_code = exit_code
        if self.program is not None:
            self.program.end()
            self.program = None

    def fail_to_start(self, exit_code: int) -> None:
        """Record that the container's command could not be executed."""
        self.ran = True
        self.exit_code = exit_code

    def resume(self, process: Process, now: Instant) -> Duration:
        """Run the container's command until it sleeps, and return the duration of the sleep.

        Raises:
            StopIteration: The command has exited; the value is its exit code.
            UnknownCommand: The rest of the command can't be simulated.
        """
        try:
            while isinstance(step := next(process), Output):
                self.output = self.output or []
                lines = step.data.decode(errors="replace").splitlines()
                self.output += [OutputLine(now, line, step.is_error) for line in lines]
        except StopIteration:
            self.output = self.output or []
            raise
        self.output = self.output or []
        return step

    def log(self) -> list[OutputLine]:
        """Return the container's log lines so far, in chronological order."""
        if self.output is not None:
            return self.output
        lines = []
        if self.started is not None:
            lines.append(OutputLine(self.started, "started"))
        if self.healthy_at is not None:
            lines.append(OutputLine(self.healthy_at, "health check passed"))
        if self.unhealthy_at is not None:
            lines.append(OutputLine(self.unhealthy_at, "health check failed", True))
        if self.sigterm_at is not None:
            lines.append(OutputLine(self.sigterm_at, "SIGTERM received, stopping"))
        if self.ended is not None and self.started is not None:
            if self.exit_code == 0:
                lines.append(OutputLine(self.ended, "done"))
            elif self.exit_code not in (KILLED, LOST):
                lines.append(OutputLine(self.ended, f"fatal: exit code {self.exit_code}", True))
        return sorted(lines, key=lambda line: line.at)

    def info(self) -> ContainerInfo:
        """Return the container's entry in the engine's container list."""
        return ContainerInfo(self.id, self.config.task, self.running, self.exit_code, self.healthy)
