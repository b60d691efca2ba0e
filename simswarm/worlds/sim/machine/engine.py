"""A node's container engine: Docker's behaviour, with random durations for each container.

    run(id, command) ──> queue of its task (FIFO) ──> start … end ──> EngineResult(id)
                                                         └── die, unhealthy ──> EngineEvent

Invariants:
    I1. Commands for one task run one after another in the given order. Tasks don't wait for each
        other, except for an image that is being pulled already.
    I2. Every command has one outcome, unless it is cancelled or the node crashes.
    I3. Cancelling a pull or a wait for health frees the task's queue at once. Any other cancelled
        command continues without an outcome, and the next command of its task waits for its end.
    I4. `die` is reported once for every start; if the container was still being started, after the
        outcome of the start.
    I5. A crash forgets all commands. The crash's `Fate` decides on the containers; one that ends
        with its node is listed as exited with code 255 afterwards, as with dockerd. A pause has no
        effect on containers.

Source: moby daemon/cluster/executor/container, daemon/daemon.go (restore: without live-restore,
which Swarm refuses, running containers are shut down when the daemon returns); timings of Docker
20.10.24 (see the model card).
Not here: images (`images.py`, `node_images.py`), one container (`containers.py`), health checks
(`health.py`), reading logs (`logreaders.py`), plugins (`plugins.py`), refusals (`checks/`).
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import partial
from hashlib import blake2b
from typing import Literal

from simswarm.swarm.base.engine import (
    CallSecretDriver,
    CallVolumePlugin,
    ContainerAwaitsHealth,
    ContainerConfig,
    ContainerDied,
    ContainerFile,
    ContainerUnhealthy,
    CreateContainer,
    Done,
    EngineCommand,
    EngineOccurrence,
    Failed,
    ListContainers,
    Outcome,
    PullImage,
    ReadLog,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.worlds.sim.distributions import Distribution, Draws, sampler
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.machine.checks.daemon import CREATE, START, VERIFY, failure, refusals
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.mounts import MISSING_FOLDER, create_volumes
from simswarm.worlds.sim.machine.checks.refusal import exec_error
from simswarm.worlds.sim.machine.containers import KILLED, LOST, Container, EngineSink, Program
from simswarm.worlds.sim.machine.health import HealthMonitor
from simswarm.worlds.sim.machine.images import CannotCreate, CannotStart, NeverHealthy
from simswarm.worlds.sim.machine.logreaders import LogReaders
from simswarm.worlds.sim.machine.node_images import LOOKUP_TIME, NodeImages
from simswarm.worlds.sim.machine.plugins import Plugins, ask
from simswarm.worlds.sim.machine.registry import Registry
from simswarm.worlds.sim.machine.shell import Process, Shell, UnknownCommand, health_check_passes

REMOVE_TIME: Duration = 200 * MILLISECOND
"""Source: Docker 20.10.24, shortest times recorded between events."""
DRAIN_POLL: Duration = 20 * MILLISECOND
"""Time between two looks of a stopping server at its open requests."""
RESTORE_GRACE: Duration = 10 * SECOND
"""Time that a restarted engine gives the containers that it stops."""

Fate = Literal["die", "stop", "run"]
"""The fate of containers when their node's processes die: they die, too; they run until the
engine returns and stops them; or they keep running.
"""

_UNHEALTHY_TEXT = "unhealthy container"


Script = Generator[Duration, None, Outcome | None]
"""Performs a command: yields the time until its next step, and returns the command's outcome. None:
something else will end the command.
"""
_Termination = Generator[Duration, None, int]
"""Stops a container: yields the time until its next step, and returns the exit code."""


class _Operation:
    """A command that is queued or runs."""

    __slots__ = ("cancelled", "command", "delayed_events", "id", "over", "queue", "script")

    def __init__(self, id: int, command: EngineCommand) -> None:
        self.id = id
        self.command = command
        self.queue = _queue_of(id, command)
        self.script: Script | None = None
        """None until it starts."""
        self.cancelled = False
        self.over = False
        self.delayed_events: list[EngineOccurrence] = []
        """Events that are reported after the outcome, such as an exit during the start."""


class Engine:
    """The engine of one node. Its images and containers survive the node's restarts."""

    def __init__(
        self,
        env: SimEnvironment,
        registry: Registry,
        entropy: Entropy,
        sink: EngineSink,
        plugins: Plugins | None = None,
        rules: Rules = DEFAULT_RULES,
    ) -> None:
        self._env = env
        self._images = registry.images
        self.images = NodeImages(registry)
        self._entropy = entropy
        self._sink = sink
        self._rules = rules
        self.containers: dict[str, Container] = {}
        self.new_program: Callable[[Container], Program] | None = None
        """Returns the application of a container that starts; None in runs without requests."""
        self.machine = Machine()
        self._readers = LogReaders(env, self.containers, sink)
        self._plugins = plugins or Plugins()
        self._by_name: dict[str, Container] = {}
        self._queues: dict[str, list[_Operation]] = {}
        """Queues by task; the first operation in each is running."""
        self._operations: dict[int, _Operation] = {}
        self._created_count = 0
        self._fate: Fate = "run"
        """For containers that ran on after the last crash."""
        self._available_at: Instant | None = 0
        """The time from which the engine answers (again); None: it is down and reports nothing."""

    def container_named(self, name: str) -> Container:
        """Return the container with this name."""
        return self._by_name[name]

    # ── commands ─────────────────────────────────────────────────────────────────────────────

    def run(self, id: int, command: EngineCommand) -> None:
        """Start a command, or queue it behind the others of its task."""
        if type(command) is ReadLog:
            self._readers.begin(id, command)
            return
        operation = self._operations[id] = _Operation(id, command)
        queue = self._queues.setdefault(operation.queue, [])
        queue.append(operation)
        if len(queue) == 1:
            self._begin(operation)

    def cancel(self, id: int) -> None:
        """Cancel a command; ignored if the command has ended."""
        operation = self._operations.pop(id, None)
        if operation is None:
            self._readers.cancel(id)
            return
        operation.cancelled = True
        queue = self._queues[operation.queue]
        if operation is not queue[0]:
            queue.remove(operation)
            return
        match operation.command:
            case PullImage():
                self._end(operation, Done())
            case StartContainer(id_):
                container = self.containers.get(id_)
                if container is not None and container.running:
                    self._end(operation, Done())

    def _begin(self, operation: _Operation) -> None:
        match operation.command:
            case PullImage(image):
                operation.script = self._pull(image)
            case CreateContainer(config):
                operation.script = self._create(config)
            case StartContainer(container, files=files):
                operation.script = self._start(operation, container, files)
            case StopContainer(container, grace=grace):
                operation.script = self._stop(operation, container, grace)
            case RemoveContainer(container):
                operation.script = self._remove(container)
            case ListContainers():
                operation.script = self._list(operation)
            case CallVolumePlugin() | CallSecretDriver() as request:
                entropy = self._entropy.fork("plugins")
                operation.script = ask(self._plugins, request, self._env.now, entropy)
            case ReadLog():
                raise AssertionError("reading logs needs no queue")
        self._continue(operation)

    def _continue(self, operation: _Operation) -> None:
        """Perform the next step of a command."""
        if operation.over or operation.script is None:
            return
        try:
            delay = next(operation.script)
        except StopIteration as end:
            if end.value is not None:
                self._end(operation, end.value)
        else:
            self._env.call_in(delay, self._continue, operation)

    def _end(self, operation: _Operation, outcome: Outcome) -> None:
        """End a command: report its outcome and the events that waited for it, start the next."""
        if operation.over:
            return
        operation.over = True
        queue = self._queues[operation.queue]
        assert queue[0] is operation, "commands of a task end in order"
        del queue[0]
        if not operation.cancelled:
            del self._operations[operation.id]
            self._sink.engine_result(operation.id, outcome)
        for occurrence in operation.delayed_events:
            self._sink.engine_event(occurrence)
        # First report, then start the next command: the report may have led to further commands, a
        # cancellation or a crash.
        if self._queues.get(operation.queue) is queue:
            if not queue:
                del self._queues[operation.queue]
            elif queue[0].script is None:
                self._begin(queue[0])

    # ── commands, step by step ───────────────────────────────────────────────────────────────

    def _pull(self, name: str) -> Script:
        is_there = yield from self.images.pull_for_task(name, self._env.now, self._draw)
        return Done() if is_there else Failed(f"No such image: {name}", missing=True)

    def _create(self, config: ContainerConfig) -> Script:
        image = self.images.find(config.image)
        create = self._images.of_container(config, (image and image.name) or config.image).create
        if isinstance(create, CannotCreate):
            yield LOOKUP_TIME
        else:
            yield self._draw(create, f"{config.task}/create")
        existing = self._by_name.get(config.name)
        if existing is not None:  # Created before a crash, which lost the outcome.
            return Done(container=existing.id)
        if failed := failure(VERIFY, config, self.machine):
            return failed
        if (image := self.images.find(config.image)) is None:
            return Failed(f"No such image: {config.image}", missing=True)
        behaviour = self._images.of_container(config, image.name)
        if isinstance(behaviour.create, CannotCreate):
            return Failed(MISSING_FOLDER.text(self.machine.engine))
        if failed := failure(CREATE, config, self.machine):
            return failed
        create_volumes(config, self.machine)
        self._created_count += 1
        id = blake2b(f"{config.name}/{self._created_count}".encode(), digest_size=32).hexdigest()
        config = behaviour.complete(config)
        self.containers[id] = self._by_name[config.name] = Container(id, config, behaviour, image)
        self._sink.engine_acted("create", config, None)
        return Done(container=id)

    def _remove(self, id: str) -> Script:
        yield REMOVE_TIME
        container = self.containers.get(id)
        if container is None:
            return _no_such(id)
        if container.running:
            self._sink.engine_acted("kill", container.config, None)
            self._die(container, KILLED)
        del self.containers[id]
        del self._by_name[container.config.name]
        self._sink.engine_acted("remove", container.config, None)
        return Done(container=id)

    def _list(self, operation: _Operation) -> Script:
        while True:  # Containers that finish their requests postpone `_available_at`.
            yield max(0, (self._available_at or 0) - self._env.now) + LOOKUP_TIME
            if (self._available_at or 0) <= self._env.now:
                break
        operation.delayed_events += [  # The first report may have been lost in a crash.
            ContainerUnhealthy(container.id, container.config.task)
            for container in self.containers.values()
            if container.running and container.unhealthy_at is not None
        ]
        return Done(containers=tuple(self.containers[id].info() for id in sorted(self.containers)))

    def _start(self, operation: _Operation, id: str, files: tuple[ContainerFile, ...]) -> Script:
        container = self.containers.get(id)
        if container is None:
            yield LOOKUP_TIME
            return _no_such(id)
        if not container.ran:
            if files:
                container.config = replace(container.config, files=files)
            container.behaviour = self._images.of_container(container.config, container.image.name)
        start = container.behaviour.start
        if container.ran or isinstance(start, CannotStart):
            yield LOOKUP_TIME
        else:
            yield self._draw(start, f"{container.config.task}/start")
        if not container.ran:
            is_followed = self._images.follows_command(container.config)
            refusal = container.start_error if is_followed else None
            if isinstance(start, CannotStart):
                refusal = exec_error("no such file or directory")
            if refusal := next(refusals(START, container.config, self.machine), refusal):
                container.fail_to_start(refusal.exit_code)
                return Failed(refusal.text(self.machine.engine), exit_code=refusal.exit_code)
            self._on_started(container)
        elif not container.running:
            return _exited(container)
        if operation.cancelled or container.healthy is not False:
            return _running(container)
        self._sink.engine_event(ContainerAwaitsHealth(id, container.config.task, pid=1))
        return None  # The health check will end it.

    def _stop(self, operation: _Operation, id: str, grace: Duration) -> Script:
        container = self.containers.get(id)
        if container is None:
            yield LOOKUP_TIME
            return _no_such(id)
        exit_code = 0
        if not container.running:
            yield LOOKUP_TIME
        else:
            exit_code = yield from self._terminate(container, grace)
        if container.running:
            if exit_code == KILLED:
                self._sink.engine_acted("kill", container.config, None)
            self._die(container, exit_code)
            if operation.over:
                return None  # The node has crashed when it got the report.
            self._sink.engine_acted("stop", container.config, None)
        return Done(container=id)

    def _terminate(self, container: Container, grace: Duration) -> _Termination:
        """Send SIGTERM, wait until the container exits or `grace` is over; return its exit code."""
        container.sigterm_at = self._env.now
        self._readers.printed(container)
        sigterm, kill_at = container.behaviour.sigterm, self._env.now + grace
        if sigterm == "finish":
            self._set_listening(container, listening=False)
        duration = self._draw(container.behaviour.stop, f"{container.config.task}/stop")
        if sigterm == "ignore" or duration > grace:
            yield grace
            return KILLED
        yield duration
        while sigterm == "finish" and container.program and container.program.open_requests:
            if self._env.now >= kill_at:
                return KILLED
            yield min(DRAIN_POLL, kill_at - self._env.now)
        return 0

    # ── running containers ───────────────────────────────────────────────────────────────────

    def _on_started(self, container: Container) -> None:
        """Mark a container as running, and start its command, its program and its health check."""
        container.start(self._env.now, self.new_program)
        self._readers.printed(container)
        self._sink.engine_acted("start", container.config, None)
        config, listen = container.config, None
        if container.behaviour.listen is not None:
            listen = self._draw(container.behaviour.listen, f"{config.task}/listen")
            self._env.call_in(listen, self._on_listening, container)
        if self._images.follows_command(config):
            process = Shell.of(container.id, config).run(config.command + config.args)
            self._resume((container, process))
        else:
            self._plan_exit(container)
        monitor = None
        if container.is_checked:
            ready = self._time_until_ready(container, listen)
            monitor = HealthMonitor(
                self._env, container, self._rules, ready, self._is_available, self._on_health
            )
            monitor.begin()
        if container.program is not None:
            listens_at = None if listen is None else self._env.now + listen
            container.program.start(partial(self._on_needs, container, listens_at, monitor))

    def _time_until_ready(self, container: Container, listen: Duration | None) -> Duration | None:
        """Return the time from the start until a container would pass a probe; None: never."""
        config, healthy, passes = container.config, container.behaviour.healthy, None
        if self._images.follows_command(config) and config.health is not None:
            passes = health_check_passes(Shell.of(container.id, config), config.health.test)
        if passes is False or isinstance(healthy, NeverHealthy):
            return None
        if healthy is not None:
            return self._draw(healthy, f"{config.task}/healthy")
        return 0 if passes else listen  # No command that is understood asks a server.

    def _on_needs(
        self,
        container: Container,
        listens_at: Instant | None,
        monitor: HealthMonitor | None,
        found: bool,
    ) -> None:
        """Let a program go on that has found what it needs at its start, or else exit with 1."""
        if not found:
            self._env.call_in(LOOKUP_TIME, self._on_exit, (container, 1))
            return
        container.awaits_needs = False
        if listens_at is not None and listens_at <= self._env.now:
            self._on_listening(container)
        if monitor is not None:
            monitor.on_needs_found()

    def _on_listening(self, container: Container) -> None:
        if container.running and not container.is_finishing and not container.awaits_needs:
            self._set_listening(container, listening=True)

    def _set_listening(self, container: Container, *, listening: bool) -> None:
        if container.listening != listening:
            container.listening = listening
            self._sink.engine_listening(container.config, listening=listening)

    def _plan_exit(self, container: Container) -> None:
        """Schedule the exit that the container's image declares."""
        exit = container.behaviour.exit_of(container.config)
        if exit is not None:
            delay = self._draw(exit.after, f"{container.config.task}/exit")
            self._env.call_in(delay, self._on_exit, (container, exit.code))

    def _resume(self, running: tuple[Container, Process]) -> None:
        """Continue a container's command. Where it isn't understood, the image decides."""
        container, process = running
        if not container.running:
            return
        try:
            self._env.call_in(container.resume(process, self._env.now), self._resume, running)
        except StopIteration as end:
            self._env.call_in(LOOKUP_TIME, self._on_exit, (container, end.value))
        except UnknownCommand:
            self._plan_exit(container)
        self._readers.printed(container)

    def _on_health(self, container: Container, healthy: bool) -> None:
        """Report that a running container has become healthy or unhealthy."""
        container.set_health(self._env.now, healthy=healthy)
        self._readers.printed(container)
        self._sink.engine_health(container.config, healthy=healthy)
        waiting = self._current(StartContainer, container)
        if waiting is not None:
            self._end(waiting, _running(container) if healthy else Failed(_UNHEALTHY_TEXT))
        elif not healthy and self._is_available():
            self._sink.engine_event(ContainerUnhealthy(container.id, container.config.task))

    def _on_exit(self, ending: tuple[Container, int]) -> None:
        """Let a container exit by itself, which also ends a stop command that waits for it."""
        container, exit_code = ending
        if not container.running:
            return
        stopping = self._current(StopContainer, container)
        self._die(container, exit_code)
        if stopping is not None and not stopping.over:
            self._sink.engine_acted("stop", container.config, None)
            self._end(stopping, Done(container=container.id))

    def _current(
        self, kind: type[StartContainer | StopContainer], container: Container
    ) -> _Operation | None:
        """Return the running command of this kind for a container, or None."""
        queue = self._queues.get(container.config.task)
        if queue and isinstance(queue[0].command, kind):
            return queue[0] if queue[0].command.container == container.id else None
        return None

    def _die(self, container: Container, exit_code: int) -> None:
        container.end(exit_code, self._env.now)
        self._readers.printed(container)
        self._sink.engine_acted("die", container.config, exit_code)
        occurrence = ContainerDied(container.id, container.config.task, exit_code)
        waiting = self._current(StartContainer, container)
        if waiting is not None:
            waiting.delayed_events.append(occurrence)
            self._end(waiting, _exited(container))
        elif self._is_available():
            self._sink.engine_event(occurrence)

    def exit(self, task: str, exit_code: int) -> bool:
        """Let a task's container exit by itself; False if none is running."""
        for container in self.containers.values():
            if container.config.task == task and container.running:
                self._on_exit((container, exit_code))
                return True
        return False

    def make_unhealthy(self, task: str) -> None:
        """Let a task's running container fail its health check now, even if it has none."""
        for container in self.containers.values():
            if container.config.task == task and container.is_monitored:
                self._on_health(container, False)
                return

    # ── the node's crashes and boots ─────────────────────────────────────────────────────────

    def _is_available(self) -> bool:
        return self._available_at is not None and self._available_at <= self._env.now

    def crash(self, *, wipe: bool, fate: Fate = "die") -> None:
        """Forget all commands of a node that went down; with `wipe`, images and containers too."""
        for queue in self._queues.values():
            for operation in queue:
                operation.over = True
        self._queues.clear()
        self._operations.clear()
        self._readers.clear()
        self.images.crash(wipe=wipe)
        self._available_at, self._fate = None, fate
        for container in self.containers.values():
            if container.running and fate == "die":
                container.end(LOST, self._env.now)
                self._sink.engine_acted("die", container.config, LOST)
        if wipe:
            self.containers.clear()
            self._by_name.clear()
            self.machine.volumes.clear()

    def boot(self) -> None:
        """Start the engine again. If it has to stop containers first, it answers after that."""
        self._available_at = self._env.now
        if self._fate == "stop":
            for container in self.containers.values():
                if container.running:
                    self._stop_at_boot((container, self._terminate(container, RESTORE_GRACE)))

    def _stop_at_boot(self, stopping: tuple[Container, _Termination]) -> None:
        """Take the next step in stopping a container that has outlived its engine."""
        container, termination = stopping
        try:
            delay = next(termination)
        except StopIteration as end:
            self._on_exit((container, end.value))
            return
        self._env.call_in(delay, self._stop_at_boot, stopping)
        if self._available_at is not None:
            self._available_at = max(self._available_at, self._env.now + delay + 1)

    def _draw(self, distribution: Distribution, name: str) -> Duration:
        """Draw a duration from a random stream of this name, which no other draw affects."""
        source = sampler(distribution)
        if source.constant:
            return source.minimum
        return source.at(Draws(self._entropy.fork(name)).next())


def _queue_of(id: int, command: EngineCommand) -> str:
    """Return the queue of a command: that of its task, or one of its own."""
    match command:
        case CreateContainer(config):
            return config.task
        case ListContainers():
            return ""
        case CallVolumePlugin() | CallSecretDriver():
            return f"/plugin/{id}"
        case _:
            return command.task


def _no_such(container: str) -> Failed:
    return Failed(f"No such container: {container}", missing=True)


def _running(container: Container) -> Done:
    return Done(container=container.id, pid=1)


def _exited(container: Container) -> Failed:
    code = container.exit_code
    return Failed(f"task: non-zero exit ({code})", exit_code=code)
