"""Drive one task to its desired state, with one engine command at a time.

    ACCEPTED → PREPARING ─pull, create─▶ READY → STARTING ─start─▶ RUNNING ─container ends─▶ end
                   └──fails──▶ REJECTED              └─────fails──────┴──▶ FAILED

`next_step` chooses the next step, `TaskManager` carries it out. Images are pulled only once the
task's cluster volumes are available. A failed pull isn't an error yet: if the image isn't on the
node, creating the container fails. A command that fails temporarily (`temporary`) is retried after
a second. A task that is no longer assigned to the node is shut down and its container removed,
whatever its state.

Three rules come from Swarm:
- Any update interrupts what the task is waiting for (a pull, a health check, the end of its
  container), and the step is repeated a second later. So a container is stopped a second after the
  task's desired state has changed, but at once if its task was removed. A pull goes on meanwhile;
  a failed health check goes unnoticed. Creating, starting and stopping a container always finish.
- A repeated start finds the container started, and does nothing else: the task is RUNNING, healthy
  or not, and never enters its service's DNS records and load balancer (moby/moby#35508).
- A task on a network is first removed from its service's DNS records, and its container is stopped
  two seconds later, when all nodes know. This precedes every shutdown: on request, after a failed
  health check, and before a removal, even if the container has already exited.

Invariants:
    I1. The state never goes back, and every change is reported.
    I2. At most one engine command is under way.
    I3. The engine gets no commands for a task in a terminal state, unless it is being removed.

Source: swarmkit agent/task.go (run), agent/exec/controller.go (Do, fatal), agent/worker.go
(closeManager); moby daemon/cluster/executor/container/controller.go (Start, Wait, Shutdown,
Remove; error texts). Recorded on Docker 20.10.24: both delays; and an unhealthy container is
stopped, after which its task is COMPLETE if the exit code is 0.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from simswarm.swarm.agent.container import container_config, empty_files, mount_error, stop_grace
from simswarm.swarm.base.engine import (
    ContainerFile,
    ContainerInfo,
    CreateContainer,
    Done,
    EngineCommand,
    Failed,
    Outcome,
    PullImage,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.defaults import GOSSIP_CONVERGENCE, TASK_RETRY_DELAY
from simswarm.swarm.model.objects import (
    ContainerStatus,
    NodeDescription,
    Task,
    TaskState,
    TaskStatus,
    is_terminal,
    tasks_equal_stable,
)

LOST_EXIT_CODE = 255
"""Exit code of a container that was running when its machine went down."""
UNHEALTHY = "dockerexec: unhealthy container"


class Step(Enum):
    """The next step for a task."""

    NOTHING = 0
    ACCEPT = 1
    BEGIN_PREPARE = 2
    PREPARE = 3
    BEGIN_START = 4
    START = 5
    WATCH = 6
    """The container runs: wait until it exits."""
    SHUT_DOWN = 7


def next_step(state: TaskState, desired: TaskState) -> Step:
    """Return the next step for a task with these states, as swarmkit's `Do`.

    desired ≥ SHUTDOWN:  state ≥ COMPLETE → nothing           else → shut down
    state > desired:     nothing
    PREPARING → prepare, STARTING → start, RUNNING → watch    (they may pass the desired state)
    state = desired:     nothing (so a task waits at READY for its delayed start)
    up to ASSIGNED → accept, ACCEPTED → begin to prepare, READY → begin to start
    """
    if desired >= TaskState.SHUTDOWN:
        return Step.NOTHING if state >= TaskState.COMPLETE else Step.SHUT_DOWN
    if state > desired:
        return Step.NOTHING
    if state in _UNDER_WAY:
        return _UNDER_WAY[state]
    if state == desired:
        return Step.NOTHING
    if state <= TaskState.ASSIGNED:
        return Step.ACCEPT
    return _BEGIN.get(state, Step.NOTHING)


_UNDER_WAY = {
    TaskState.PREPARING: Step.PREPARE,
    TaskState.STARTING: Step.START,
    TaskState.RUNNING: Step.WATCH,
}
_BEGIN = {TaskState.ACCEPTED: Step.BEGIN_PREPARE, TaskState.READY: Step.BEGIN_START}


class Pause(Enum):
    """The reason why a task's next step has to wait."""

    NONE = 0
    RETRY = 1
    """The last step failed temporarily."""
    CONVERGENCE = 2
    """Other nodes have yet to remove the task from their DNS records."""
    INTERRUPTED = 3
    """An update has interrupted the last step."""


class Start(Enum):
    """The progress of a container's start."""

    PLAIN = 0
    UPDATED = 1
    """The task was updated during the start; a wait for the health check will end at once."""
    AWAITS_HEALTH = 2
    INTERRUPTED = 3
    """The container was started, but the step didn't get to its end."""


class TaskHost(Protocol):
    """The services that a worker provides to its tasks."""

    @property
    def node(self) -> NodeDescription:
        """The description of this node."""

    def report(self, task: Task) -> None:
        """Record and report a task's new status."""

    def timestamp(self) -> int:
        """Return the current time for a status."""

    def run(self, manager: TaskManager, command: EngineCommand) -> int:
        """Run an engine command; its outcome goes to the task manager."""

    def cancel(self, command: int) -> None:
        """Cancel an engine command."""

    def files(self, task: Task) -> tuple[ContainerFile, ...]:
        """Return a task's secrets and configs; raises `NotFound` if one isn't on this node."""

    def has_volumes(self, task: Task) -> bool:
        """True if all cluster volumes of the task are available; else `advance` follows later."""

    def on_unbound(self, task: Task) -> None:
        """Called when a task becomes RUNNING without its health check, name and load balancing."""

    def create_networks(self, task: Task) -> str:
        """Create the node's copies of the task's networks; return the error, if any."""

    def has_networks(self, task: Task) -> bool:
        """True if the node has all networks of the task; else `advance` follows later."""

    def set_timer(self, manager: TaskManager, delay: Duration) -> None:
        """Call the task manager's `on_timer` after this delay."""

    def cancel_timer(self, manager: TaskManager) -> None:
        """Cancel the task manager's timer."""

    def on_removed(self, manager: TaskManager) -> None:
        """Called when the task was removed and nothing is left of it."""


@dataclass(slots=True, eq=False, repr=False)
class TaskManager:
    """Drives one task to its desired state."""

    _host: TaskHost
    task: Task
    """The managers' version of the task, with the status that this node determines."""
    _container: str = ""
    """The container's id, even after it was removed."""
    _present: bool = False
    """The container exists in the engine."""
    _pid: int = 0
    _running: EngineCommand | None = None
    """The engine command under way, and its id."""
    _command: int = 0
    _pause: Pause = Pause.NONE
    _pulled: bool = False
    _start_phase: Start = Start.PLAIN
    _end: tuple[int, str] | None = None
    """Exit code and cause, once the container has exited."""
    _unhealthy: bool = False
    _stopped: bool = True
    """The container isn't running: it has exited, or hasn't been started."""
    _gone: bool = False
    """The container was started, but no longer exists in the engine."""
    _is_out_of_dns: bool = False
    """The task was removed from its service's DNS records for the current shutdown."""
    _removing: bool = False
    removed: bool = False

    def __post_init__(self) -> None:
        recorded = self.task.status.container
        if recorded is not None:
            self._container, self._pid = recorded.id, recorded.pid

    @property
    def is_running(self) -> bool:
        """True if the task's container runs, and has passed its health check."""
        state, phase = self.task.status.state, self._start_phase
        return state == TaskState.RUNNING and not self._stopped and phase is not Start.INTERRUPTED

    @property
    def is_starting(self) -> bool:
        """True while the container is being started, or runs after an interrupted start."""
        if self._start_phase is Start.INTERRUPTED:
            return not self._stopped
        return self.task.status.state == TaskState.STARTING

    @property
    def takes_requests(self) -> bool:
        """True until the task is about to stop."""
        return not self._is_out_of_dns

    # ── called by the worker ─────────────────────────────────────────────────────────────────

    def owns(self, container: str) -> bool:
        """True if this is the task's container, or might be."""
        return not self._container or container == self._container

    def adopt(self, found: ContainerInfo | None) -> None:
        """Take over a container from before a restart. Call this before the first `advance`.

        A container that was running before the restart and isn't now counts as exited with code
        255.
        """
        state = self.task.status.state
        if found is not None:
            self._present = True
            self._container = found.container
            self._stopped = not found.running
            if not found.running and found.exit_code is not None:
                self._end = (found.exit_code, "")
        if not TaskState.STARTING <= state <= TaskState.RUNNING:
            return
        if found is not None and found.running:
            if state == TaskState.STARTING and found.healthy is not False:
                self._enter(TaskState.RUNNING, "started")
        elif found is None:
            self._gone = True
        elif self._end is not None and state == TaskState.STARTING:
            self._start_phase = Start.INTERRUPTED
        elif self._end is None and state == TaskState.RUNNING:
            self._stopped = True
            self._end = (LOST_EXIT_CODE, "")

    def update(self, task: Task) -> None:
        """Take the managers' new version of the task, except for its status."""
        if self._removing or task.desired_state < self.task.desired_state:
            return
        if tasks_equal_stable(task, self.task):
            return
        interrupted = self._is_interruptible()
        self.task = replace(task, status=self.task.status)
        if self._pause is Pause.CONVERGENCE:
            return
        if interrupted:
            self._interrupt()
        elif isinstance(self._running, StartContainer):
            self._start_phase = Start.UPDATED
        else:
            self._resume()

    def remove(self, *, at_once: bool = False) -> None:
        """Remove the task and its container.

        With `at_once`, don't wait until other nodes have removed the task from their DNS records.
        """
        if self._removing:
            return
        self._removing = True
        if isinstance(self._running, StartContainer):
            self._cancel_command()
        if self._pause is not Pause.CONVERGENCE:
            self._is_out_of_dns = at_once
            self._resume()

    def on_outcome(self, outcome: Outcome) -> None:
        """Handle the outcome of the command under way."""
        command, self._running, self._command = self._running, None, 0
        if isinstance(outcome, Failed) and outcome.temporary and not isinstance(command, PullImage):
            self._wait(Pause.RETRY, TASK_RETRY_DELAY)
            return
        match command:
            case PullImage():
                self._pulled = True
            case CreateContainer():
                self._on_created(outcome)
            case StartContainer():
                self._on_started(outcome)
            case StopContainer():
                self._on_stopped(outcome)
            case RemoveContainer():
                self.removed = True
                self._host.on_removed(self)
            case _:
                raise AssertionError("an outcome without a command")
        self.advance()

    def on_died(self, exit_code: int, cause: str) -> None:
        """Handle the exit of the container."""
        self._end = (exit_code, cause)
        self._stopped = True
        status = self.task.status
        if status.state == TaskState.SHUTDOWN and not self._removing:
            # An engine may report that it has stopped a container before it reports the exit code.
            if status.container is not None and status.container.exit_code is None:
                self._set_status(status)
            return
        self.advance()

    def on_awaits_health(self, pid: int) -> None:
        """Note that the container runs, and that its start waits for the health check."""
        if isinstance(self._running, StartContainer):
            self._pid = pid
            if self._start_phase is Start.UPDATED:
                self._interrupt()
            else:
                self._start_phase = Start.AWAITS_HEALTH

    def on_unhealthy(self) -> None:
        """Stop the container after its health check has failed; the task then fails."""
        if self._pause is Pause.INTERRUPTED:
            return  # Only a step that is under way listens to the engine's events.
        if self.task.status.state in (TaskState.STARTING, TaskState.RUNNING) and not self._end:
            self._unhealthy = True
            if isinstance(self._running, StartContainer):
                self._cancel_command()
            self.advance()

    def on_timer(self) -> None:
        """Continue after a pause."""
        self._pause = Pause.NONE
        self._resume()

    def advance(self) -> None:
        """Take steps until one has to wait for the engine or a pause, or nothing is left to do."""
        while self._running is None and self._pause is Pause.NONE and not self.removed:
            if self._removing:
                self._run_removal()
            elif not self._take_step():
                return

    # ── steps ────────────────────────────────────────────────────────────────────────────────

    def _take_step(self) -> bool:
        """Take the next step; False if there is none."""
        match next_step(self.task.status.state, self.task.desired_state):
            case Step.NOTHING:
                return False
            case Step.ACCEPT:
                self._accept()
            case Step.BEGIN_PREPARE:
                self._enter(TaskState.PREPARING, "preparing")
            case Step.BEGIN_START:
                self._enter(TaskState.STARTING, "starting")
            case Step.PREPARE:
                return self._prepare()
            case Step.START:
                return self._start()
            case Step.WATCH:
                return self._watch()
            case Step.SHUT_DOWN:
                self._shut_down()
        return True

    def _accept(self) -> None:
        if error := mount_error(self.task.spec.container, self._host.node):
            now = self._host.timestamp()
            self._set_status(
                TaskStatus(TaskState.REJECTED, now, "resolving controller failed", error)
            )
        else:
            self._enter(TaskState.ACCEPTED, "accepted")

    def _prepare(self) -> bool:
        if self._present:
            self._enter(TaskState.READY, "prepared")
        elif not self._host.has_volumes(self.task):
            return False
        elif error := self._host.create_networks(self.task):
            self._fail(error)
        elif not self._pulled:
            self._run(PullImage(self.task.spec.container.image, self.task.id))
        else:
            self._create()
        return True

    def _create(self) -> None:
        try:
            files = self._host.files(self.task)
        except NotFound:
            files = empty_files(self.task)  # As in moby, they are needed only at the start.
        try:
            config = container_config(self.task, self._host.node, files)
        except InvalidSpec as error:
            self._fail(error.message)
            return
        self._run(CreateContainer(config))

    def _start(self) -> bool:
        if self._gone:
            self._fail_without_container()
        elif self._start_phase is Start.INTERRUPTED:
            self._enter(TaskState.RUNNING, "started")
            if not self._stopped:
                self._host.on_unbound(self.task)
        elif self._end is not None:
            self._finish(*self._end)
        elif self._unhealthy:
            self._stop_unhealthy()
        elif not self._present:
            # Prepared before a restart, but the engine no longer has the container.
            self._create()
        elif error := self._host.create_networks(self.task):
            self._fail(error)
        elif not self._host.has_networks(self.task):
            return False
        else:
            self._run_container()
        return True

    def _run_container(self) -> None:
        try:  # A container that has outlived a restart of its node has its files.
            files = self._host.files(self.task) if self._stopped else ()
        except NotFound as missing:
            self._fail(f"starting container failed: {missing.message}")
            return
        self._stopped, self._start_phase = False, Start.PLAIN
        self._run(StartContainer(self._container, self.task.id, files))

    def _watch(self) -> bool:
        if self._gone:
            self._fail_without_container()
        elif self._unhealthy and not self._stopped:
            self._stop_unhealthy()
        elif self._end is not None:
            self._finish(*self._end)
        else:
            return False
        return True

    def _stop_unhealthy(self) -> None:
        if self._stopped:
            self._fail(UNHEALTHY)
        elif self._leave_dns():
            self._stop()

    def _shut_down(self) -> None:
        if not self._leave_dns():
            return
        if self._present and not self._stopped:
            self._stop()
        else:
            self._enter(TaskState.SHUTDOWN, "shutdown")

    def _run_removal(self) -> None:
        if not self._leave_dns():
            return
        if self._present and not self._stopped:
            self._stop()
        elif self._present:
            self._run(RemoveContainer(self._container, self.task.id))
        else:
            self.removed = True
            self._host.on_removed(self)

    # ── outcomes ─────────────────────────────────────────────────────────────────────────────

    def _on_created(self, outcome: Outcome) -> None:
        if isinstance(outcome, Done):
            self._container, self._present, self._stopped = outcome.container, True, True
        elif not self._is_ending():
            missing = f"No such image: {self.task.spec.container.image}"
            self._fail(missing if outcome.missing else outcome.error)

    def _on_started(self, outcome: Outcome) -> None:
        if isinstance(outcome, Done):
            self._pid = outcome.pid
            if not self._is_ending():
                self._enter(TaskState.RUNNING, "started")
        elif "unhealthy container" in outcome.error:
            self._unhealthy = True
        elif outcome.error.startswith("task: non-zero exit") and outcome.exit_code is not None:
            self._end = (outcome.exit_code, "")
            self._stopped = True
        else:
            self._stopped = True
            if not self._is_ending():
                self._fail(f"starting container failed: {outcome.error}", outcome.exit_code)

    def _on_stopped(self, outcome: Outcome) -> None:
        self._stopped = True
        if self._removing:
            return
        if self._unhealthy and self.task.desired_state < TaskState.SHUTDOWN:
            if self._end is None:
                self._fail(UNHEALTHY)  # The engine hasn't reported the exit code.
            else:
                self._finish(*self._end)
        elif isinstance(outcome, Failed) and not outcome.missing:
            self._fail(outcome.error, outcome.exit_code)

    def _finish(self, exit_code: int, cause: str) -> None:
        """End the task after its container exited by itself or was stopped as unhealthy."""
        if exit_code == 0:
            if self.task.status.state == TaskState.STARTING:
                self._enter(TaskState.RUNNING, "started")
            self._enter(TaskState.COMPLETE, "finished")
        else:
            cause = UNHEALTHY if self._unhealthy else cause
            self._fail(_exit_text(exit_code, cause), exit_code)

    def _fail_without_container(self) -> None:
        self._fail(f"No such container: {self.task.name}")

    # ── parts ────────────────────────────────────────────────────────────────────────────────

    def _is_ending(self) -> bool:
        return self._removing or self.task.desired_state >= TaskState.SHUTDOWN

    def _is_interruptible(self) -> bool:
        """True if the task waits for something that an update interrupts."""
        if self._pause is not Pause.NONE:
            return False
        if self._running is None:
            return self.task.status.state in (TaskState.PREPARING, TaskState.RUNNING)
        if isinstance(self._running, StartContainer):
            return self._start_phase is Start.AWAITS_HEALTH
        return isinstance(self._running, PullImage)

    def _interrupt(self) -> None:
        if isinstance(self._running, StartContainer):
            self._cancel_command()
            self._start_phase = Start.INTERRUPTED
        self._wait(Pause.INTERRUPTED, TASK_RETRY_DELAY)

    def _wait(self, pause: Pause, delay: Duration) -> None:
        self._pause = pause
        self._host.set_timer(self, delay)

    def _resume(self) -> None:
        """Continue at once instead of waiting for a retry; cancel a pull if the task is ending."""
        if self._pause is not Pause.NONE:
            self._pause = Pause.NONE
            self._host.cancel_timer(self)
        if isinstance(self._running, PullImage) and self._is_ending():
            self._cancel_command()
        self.advance()

    def _leave_dns(self) -> bool:
        """Remove the task from its service's DNS records; False until other nodes have done so."""
        if self._is_out_of_dns or not any(
            network.has_service_dns for network in self.task.networks
        ):
            return True
        self._is_out_of_dns = True
        self._wait(Pause.CONVERGENCE, GOSSIP_CONVERGENCE)
        return False

    def _cancel_command(self) -> None:
        self._host.cancel(self._command)
        self._running, self._command = None, 0

    def _stop(self) -> None:
        self._run(StopContainer(self._container, self.task.id, stop_grace(self.task)))

    def _run(self, command: EngineCommand) -> None:
        self._running = command
        self._command = self._host.run(self, command)

    def _enter(self, state: TaskState, message: str) -> None:
        assert state > self.task.status.state, "a task's state only rises"
        self._set_status(TaskStatus(state, self._host.timestamp(), message))

    def _fail(self, error: str, exit_code: int | None = None) -> None:
        """End the task with an error. Its message stays, since it names the failed step."""
        status = self.task.status
        assert not is_terminal(status.state), "a task fails once"
        starting = status.state >= TaskState.STARTING
        state = TaskState.FAILED if starting else TaskState.REJECTED
        self._set_status(
            TaskStatus(state, self._host.timestamp(), status.message, error), exit_code
        )

    def _set_status(self, status: TaskStatus, exit_code: int | None = None) -> None:
        if exit_code is None and self._end is not None:
            exit_code = self._end[0]
        if self._container or exit_code is not None:
            container = ContainerStatus(self._container, self._pid, exit_code)
            status = replace(status, container=container)
        self.task = replace(self.task, status=status)
        self._host.report(self.task)

    def check_invariants(self) -> None:
        busy = self._running is not None
        assert busy == bool(self._command), "busy without a command"
        if busy and self._pause is not Pause.NONE:
            assert isinstance(self._running, PullImage), "busy during a pause"
        assert not self.removed or self._removing, "removed without being asked"
        if busy and is_terminal(self.task.status.state):
            assert self._removing, "the engine works for a task that has ended"


def _exit_text(exit_code: int, cause: str) -> str:
    text = f"task: non-zero exit ({exit_code})"
    return f"{text}: {cause}" if cause else text
