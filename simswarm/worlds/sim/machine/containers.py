"""One simulated container: its states, its own behaviour, and its log.

    created ──start──> running ──die──> exited ──remove──> gone
       └──────────── can't start (127) ───^

Invariants:
    I1. A container runs at most once: Swarm replaces tasks and never restarts a container.
    I2. Its scheduled events (exit, health) are ignored once it has stopped running.

It logs one line for each change of state, except where a real program couldn't: a process that is
killed logs no last line. The lines are generated when somebody reads them. A container whose
command is interpreted (`shell.py`) logs that command's output instead.

Not here: commands and their order (`engine.py`), health checks (`health.py`), readers of the log
(`logreaders.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerInfo,
    EngineOccurrence,
    Outcome,
)
from simswarm.swarm.base.time import Duration, Instant
from simswarm.worlds.sim.machine.checks.refusal import Refusal, exec_error
from simswarm.worlds.sim.machine.images import ImageBehaviour
from simswarm.worlds.sim.machine.registry import Image, first_image
from simswarm.worlds.sim.machine.shell import Output, Process

KILLED = 137
LOST = 255
"""Exit codes: SIGKILL; the engine itself went down."""


class EngineSink(Protocol):
    """Receives an engine's results and events: the node's driver."""

    def wall(self, t: Instant) -> Instant:
        """Convert a simulated time to the node's wall-clock time."""
        ...

    def engine_result(self, id: int, outcome: Outcome) -> None:
        """Report a command's outcome."""
        ...

    def engine_event(self, occurrence: EngineOccurrence) -> None:
        """Report an event of a container, or lines of its log."""
        ...

    def engine_acted(self, action: str, config: ContainerConfig, exit_code: int | None) -> None:
        """Record an action of the engine (create start die stop kill remove) in the trace."""
        ...

    def engine_health(self, config: ContainerConfig, *, healthy: bool) -> None:
        """Record the result of a health check in the trace."""
        ...

    def engine_listening(self, config: ContainerConfig, *, listening: bool) -> None:
        """Record in the trace that a running container begins or ceases to accept connections."""
        ...


class Program(Protocol):
    """The application in a running container. Only runs with requests have one (`sim/traffic/`)."""

    @property
    def open_requests(self) -> int:
        """The number of requests that it has accepted and not answered."""
        ...

    @property
    def health_depends_on_others(self) -> bool:
        """True if each health check has to ask `check_health`."""
        ...

    def start(self, on_result: Callable[[bool], None]) -> None:
        """Look for what it needs at its start; report, now or later, False if it exits with 1."""
        ...

    def check_health(self, timeout: Duration, on_result: Callable[[bool], None]) -> None:
        """Ask what it needs to be healthy; report within `timeout` True if all of it answers."""
        ...

    def end(self) -> None:
        """Drop its open requests, because the container has ended."""
        ...


class OutputLine(NamedTuple):
    """A line of a container's log, with its simulated time."""

    at: Instant
    text: str
    is_error: bool = False


class Container:
    """One container of one node."""

    def __init__(
        self,
        id: str,
        config: ContainerConfig,
        behaviour: ImageBehaviour,
        image: Image | None = None,
    ) -> None:
        self.id = id
        self.image = image or first_image(config.image)
        """The image that its name stood for on the node when the container was created."""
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
        self.program: Program | None = None
        self.awaits_needs = False
        """True until its program has found what it needs at its start."""
        self.healthy_at: Instant | None = None
        self.unhealthy_at: Instant | None = None
        """The times at which it became healthy and unhealthy. Unhealthy is final."""
        self.sigterm_at: Instant | None = None
        """The time at which it received SIGTERM."""
        self.ended: Instant | None = None
        self.output: list[OutputLine] | None = None
        """The lines that its command has printed; None if the command isn't interpreted."""

    @property
    def is_checked(self) -> bool:
        """True if it has a health check: from the service, its image or its program's needs."""
        health = self.config.health
        if health is not None and health.test:
            return not health.is_off
        return self.behaviour.healthy is not None or self.health_depends_on_others

    @property
    def health_depends_on_others(self) -> bool:
        """True if its program passes a health check only while other services answer."""
        return self.program is not None and self.program.health_depends_on_others

    @property
    def is_monitored(self) -> bool:
        """True while its health can change: it runs, and has not been found unhealthy."""
        return self.running and self.unhealthy_at is None

    @property
    def is_finishing(self) -> bool:
        """True if it accepts no more connections because it has received SIGTERM."""
        return self.sigterm_at is not None and self.behaviour.sigterm == "finish"

    @property
    def answers(self) -> bool:
        """True if it listens, and is healthy or has no health check."""
        return self.listening and self.healthy is not False

    @property
    def start_error(self) -> Refusal | None:
        """The runtime's error if an option stands in place of the program.

        If the image's program isn't known, an entrypoint may take the option.
        """
        words = self.config.command + self.config.args
        if (self.config.command or self.behaviour.command) and words and words[0].startswith("-"):
            return exec_error(f'"{words[0]}": executable file not found in $PATH')
        return None

    def start(
        self, now: Instant, new_program: Callable[[Container], Program] | None = None
    ) -> None:
        """Mark it as running, and give it its program if the run has programs."""
        assert not self.ran, "a container runs once"
        self.started = now
        self.running = self.ran = True
        if new_program is not None:
            self.program, self.awaits_needs = new_program(self), True
        self.healthy = False if self.is_checked else None

    def set_health(self, now: Instant, *, healthy: bool) -> None:
        """Note that it has become healthy or unhealthy."""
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
        """Note that its command can't be run."""
        self.ran = True
        self.exit_code = exit_code

    def resume(self, process: Process, now: Instant) -> Duration:
        """Run its command up to the next pause, and return the length of the pause.

        Raises:
            StopIteration: the command has ended; the value is its exit code.
            UnknownCommand: the rest of it isn't simulated.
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
        """Return the lines that it has printed so far, in order."""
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
        return sorted(lines, key=lambda remark: remark.at)

    def info(self) -> ContainerInfo:
        """Return its entry in the engine's list of containers."""
        return ContainerInfo(self.id, self.config.task, self.running, self.exit_code, self.healthy)
