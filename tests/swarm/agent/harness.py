"""A test harness for an agent's components, in which the test supplies every input."""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.swarm.agent import Agent
from simswarm.swarm.base.effects import (
    CancelEngine,
    CancelTimer,
    Effect,
    EngineResult,
    Observe,
    Outbox,
    RunEngine,
    Send,
    SetTimer,
    TimerKey,
    Write,
    WriteMode,
)
from simswarm.swarm.base.engine import (
    ContainerInfo,
    CreateContainer,
    Done,
    EngineCommand,
    EngineOutcome,
    ListContainers,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import MILLISECOND, Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Node, NodeDescription, Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, NodeSpec, TaskSpec
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.dispatcher import (
    Assignments,
    AssignmentsKind,
    AssignTask,
    RemoveTask,
    SessionMessage,
    TaskStatusAccepted,
    UpdateTaskStatus,
)

START = 1_000_000 * MILLISECOND
COMPLETE, INCREMENTAL = AssignmentsKind.COMPLETE, AssignmentsKind.INCREMENTAL
CONFIG = NodeConfig(
    "w1", "w1", NodeRole.WORKER, ("m1",), description=NodeDescription(hostname="w1")
)


class AgentHarness:
    """An outbox with a manual clock, whose effects are recorded by kind."""

    def __init__(self) -> None:
        self.out = Outbox(codec.encode, Now(START, START))
        self.sent: list[tuple[str, Value, int]] = []
        self.timers: dict[TimerKey, int] = {}
        self.commands: dict[int, EngineCommand] = {}
        self.owners: dict[int, str] = {}
        self.cancelled: list[EngineCommand] = []
        self.writes: list[Write] = []

    def drain(self) -> list[Effect]:
        effects = self.out.drain()
        for effect in effects:
            match effect:
                case Send(target, frame, _, after):
                    self.sent.append((target, codec.decode(frame), after))
                case SetTimer(key, at):
                    self.timers[key] = at
                case CancelTimer(key):
                    self.timers.pop(key, None)
                case RunEngine(id, command, owner):
                    self.commands[id], self.owners[id] = command, owner
                case CancelEngine(id):
                    self.cancelled.append(self.commands.pop(id))
                case Write():
                    self.writes.append(effect)
                case Observe():
                    pass
                case _:
                    raise AssertionError(effect)
        return effects

    def advance(self, span: int) -> None:
        now = self.out.now.mono + span
        self.out.now = Now(now, now)

    def take(self, kind: type | None = None) -> list:
        sent, self.sent = self.sent, []
        return [message for _, message, _ in sent if kind is None or isinstance(message, kind)]


def build_task(
    id: str = "t1",
    state: TaskState = TaskState.ASSIGNED,
    desired: TaskState = TaskState.RUNNING,
    *,
    container: ContainerSpec | None = None,
    slot: int = 1,
    status: TaskStatus | None = None,
    networks: tuple[Attachment, ...] = (),
) -> Task:
    return Task(
        id=id,
        spec=TaskSpec(container or ContainerSpec("web:1")),
        service_id="svc",
        service_name="web",
        status=status or TaskStatus(state),
        desired_state=desired,
        slot=slot,
        node_id="n1",
        networks=networks,
    )


class WorkerHarness(AgentHarness):
    """A complete agent, whose disk, engine and dispatcher the test controls."""

    def __init__(
        self,
        disk: Mapping[str, bytes] | None = None,
        containers: dict[str, ContainerInfo] | None = None,
        boot: int = 1,
        config: NodeConfig = CONFIG,
    ) -> None:
        super().__init__()
        self.containers = {} if containers is None else containers
        self.results = 0
        entropy = Entropy(1, f"/{boot}")
        self.agent = Agent(config, "n1", disk or {}, self.out, entropy, managers=("m1",))
        self.agent.boot()
        self.step()

    def step(self) -> None:
        self.drain()
        self.agent.check_invariants()

    def deliver(self, message) -> None:
        self.agent.deliver("m1", message)
        self.step()

    def assign(self, kind: AssignmentsKind, *changes) -> None:
        self.results = 1 if kind is COMPLETE else self.results + 1
        applies_to = "" if kind is COMPLETE else str(self.results - 1)
        wrapped = tuple(c if isinstance(c, RemoveTask) else AssignTask(c) for c in changes)
        self.deliver(Assignments("s1", kind, applies_to, str(self.results), wrapped))

    def register(self) -> None:
        self.deliver(SessionMessage("s1", Node("n1", NodeSpec(name="w1")), (("m1", 10),)))

    def complete_command(self, outcome: EngineOutcome | None = None) -> EngineCommand:
        """Complete the oldest pending engine command, and return it."""
        id = min(self.commands)
        command = self.commands.pop(id)
        outcome = outcome or self.perform(command)
        self.agent.on_engine_result(EngineResult(id, outcome, self.owners[id]))
        self.step()
        return command

    def perform(self, command: EngineCommand) -> EngineOutcome:
        match command:
            case ListContainers():
                return Done(containers=tuple(self.containers.values()))
            case CreateContainer(config):
                self.containers[config.task] = ContainerInfo(f"c-{config.task}", config.task, False)
                return Done(container=f"c-{config.task}")
            case StartContainer(container, task):
                self.containers[task] = ContainerInfo(container, task, True)
                return Done(pid=7)
            case StopContainer(container, task):
                self.containers[task] = ContainerInfo(container, task, False, 0)
            case RemoveContainer(_, task):
                del self.containers[task]
        return Done()

    def complete_all_commands(self) -> None:
        while self.commands:
            self.complete_command()

    def start(self) -> WorkerHarness:
        """Complete the agent's startup: list containers, register, and assign no tasks."""
        self.complete_all_commands()
        self.register()
        self.assign(COMPLETE)
        self.accept_all()
        self.take()
        return self

    def complete_writes(self) -> None:
        for write in self.writes:
            self.agent.on_written(write.token)

    def accept_all(self) -> list[tuple[str, TaskStatus]]:
        """Acknowledge status reports until none is pending, and return their updates."""
        seen = []
        while True:
            reports = self.take(UpdateTaskStatus)
            if not reports:
                return seen
            for report in reports:
                seen += report.updates
                self.deliver(TaskStatusAccepted("s1", report.request))

    def status(self, id: str = "t1") -> TaskStatus:
        return self.agent._database.tasks[id].status

    def image(self, writes: list[Write] | None = None) -> dict[str, bytes]:
        records: list[bytes] = []
        for write in self.writes if writes is None else writes:
            records = [*([] if write.mode is WriteMode.REPLACE else records), *write.records]
        return {"tasks": frame_file(tuple(records))}
