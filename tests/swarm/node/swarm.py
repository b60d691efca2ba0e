"""An in-memory swarm of complete nodes, with fixed delays and a single event queue."""

from __future__ import annotations

import heapq
from typing import Any

from simswarm.swarm.base.effects import (
    Call,
    CancelEngine,
    CancelTimer,
    Deliver,
    Effect,
    EngineEvent,
    EngineResult,
    Halt,
    Identity,
    Input,
    Observe,
    PeerLost,
    Reply,
    RunEngine,
    Send,
    SetTimer,
    TimerFired,
    TimerKey,
    UseCredentials,
    Write,
    WriteMode,
    Written,
)
from simswarm.swarm.base.engine import (
    ContainerDied,
    ContainerInfo,
    CreateContainer,
    Done,
    EngineCommand,
    EngineOutcome,
    ListContainers,
    PullImage,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import MILLISECOND, SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node import Node
from simswarm.swarm.node.credentials import IDENTITY_FILE
from simswarm.swarm.pki.verify import identify
from simswarm.swarm.wire import codec
from tools.founding import prepare_swarm

WALL = 1_767_225_600 * SECOND
LATENCY, SYNC = 1 * MILLISECOND, 2 * MILLISECOND
TIMES: dict[type, int] = {
    ListContainers: 20 * MILLISECOND,
    PullImage: 2 * SECOND,
    CreateContainer: 50 * MILLISECOND,
    StartContainer: 500 * MILLISECOND,
    StopContainer: 100 * MILLISECOND,
    RemoveContainer: 200 * MILLISECOND,
}


class Machine:
    """A node with its disk, which survives restarts."""

    def __init__(self, config: NodeConfig) -> None:
        self.config = config
        self.name = config.name
        self.node: Node | None = None
        self.boots = 0
        self.disk: dict[str, list[bytes]] = {}
        self.containers: dict[str, ContainerInfo] = {}
        self.timers: dict[TimerKey, int] = {}
        self.pending: dict[int, Write] = {}
        self.held: list[Send] = []
        self.cancelled: set[int] = set()
        self.halted = ""
        self.broken_disk = False
        self.chain = self.trust = b""


class Swarm:
    """Nodes `m1…` and `w1…`; `m1` initialises the swarm."""

    def __init__(self, managers: int = 3, workers: int = 2, seed: int = 1) -> None:
        self.seed = seed
        self.now = 0
        self.steps = 0
        self._order = 0
        self._queue: list[tuple[int, int, str, int, Any]] = []
        self.trace: list[tuple[int, str, str, dict[str, Any]]] = []
        self.replies: dict[int, Any] = {}
        self.calls = 0
        self._cut: dict[tuple[str, str], None] = {}
        self._stuck: list[tuple[str, int, Send]] = []
        """The messages that wait for a cut link to heal, with their senders and boot counts."""
        self._streams: dict[tuple[str, str, int], tuple[int, int]] = {}
        """The boot counts of both ends of each stream. A stream breaks if either end reboots."""
        names = [f"m{n}" for n in range(1, managers + 1)]
        members = tuple(Member(n, name, name) for n, name in enumerate(names, 1))
        self.machines: dict[str, Machine] = {}
        configs = [
            NodeConfig(name, name, NodeRole.MANAGER, tuple(names), members, name == "m1")
            for name in names
        ]
        configs += [
            NodeConfig(f"w{n}", f"w{n}", NodeRole.WORKER, tuple(names))
            for n in range(1, workers + 1)
        ]
        for config, identity in prepare_swarm(configs, Entropy(seed, "/founding"), WALL):
            self.add(config, identity)

    def __getitem__(self, name: str) -> Machine:
        return self.machines[name]

    def add(self, config: NodeConfig, identity: bytes = b"") -> None:
        self.machines[config.name] = Machine(config)
        if identity:
            self.machines[config.name].disk[IDENTITY_FILE] = [identity]
        self.boot(config.name)

    def boot(self, name: str) -> None:
        machine = self.machines[name]
        machine.boots += 1
        machine.halted = ""
        image = {file: frame_file(tuple(records)) for file, records in machine.disk.items()}
        entropy = Entropy(self.seed, f"/{name}/{machine.boots}")
        machine.node, effects = Node.boot(machine.config, image, entropy, self._clock())
        self._perform(machine, effects)

    def crash(self, name: str, *, containers: bool = True) -> None:
        machine = self.machines[name]
        self._streams = {key: ends for key, ends in self._streams.items() if key[0] != name}
        machine.node = None
        machine.timers.clear()
        machine.pending.clear()
        machine.held.clear()
        machine.cancelled.clear()
        if containers:
            for task, info in machine.containers.items():
                if info.running:
                    machine.containers[task] = replace(info, running=False, exit_code=255)

    def cut(self, one: str, other: str) -> None:
        """Cut the link between two machines. As with TCP, messages are delayed and not lost."""
        self._cut[one, other] = None

    def heal(self) -> None:
        """Restore all links, and send the delayed messages first."""
        self._cut.clear()
        stuck, self._stuck = self._stuck, []
        for name, boots, send in stuck:
            machine = self.machines[name]
            if machine.node is not None and machine.boots == boots:
                self._send(machine, send)

    def node(self, name: str) -> Node:
        node = self.machines[name].node
        assert node is not None
        return node

    def run(self, span: int) -> None:
        end = self.now + span
        while self._queue and self._queue[0][0] <= end:
            at, _, name, boot, given = heapq.heappop(self._queue)
            self.now = at
            machine = self.machines[name]
            if machine.node is not None and machine.boots == boot:
                self._step(machine, given)
        self.now = end

    def run_until(self, condition, limit: int = 120 * SECOND) -> int:
        """Run until `condition` is true, and return the elapsed time in nanoseconds."""
        start = self.now
        while not condition():
            assert self.now - start < limit, "the condition was not met within the time limit"
            self.run(10 * MILLISECOND)
        return self.now - start

    def call(self, name: str, request: Any) -> Any:
        """Send a client's request to a node, and return the response."""
        self.calls += 1
        number = self.calls
        self.inject(name, Call(number, Identity("client"), codec.encode(request)))
        self.run_until(lambda: number in self.replies, 30 * SECOND)
        return self.replies[number]

    def inject(self, name: str, given: Input) -> None:
        """Schedule an input for a node at the current time."""
        self._schedule(0, name, given)

    def records(self, kind: str) -> list[dict[str, Any]]:
        return [fields for _, _, found, fields in self.trace if found == kind]

    # ── the driver ───────────────────────────────────────────────────────────────────────────

    def _clock(self) -> Now:
        return Now(self.now, WALL + self.now)

    def _schedule(self, delay: int, name: str, given: Any) -> None:
        self._order += 1
        boots = self.machines[name].boots
        heapq.heappush(self._queue, (self.now + delay, self._order, name, boots, given))

    def _step(self, machine: Machine, given: Any) -> None:
        assert machine.node is not None
        match given:
            case TimerFired(key):
                if machine.timers.get(key) != self.now:
                    return
                del machine.timers[key]
            case Written(token, _, owner):
                self._sync(machine, machine.pending.pop(token))
                if machine.broken_disk:
                    given = Written(token, "Input/output error", owner)
            case RunEngine(id, command, owner):
                if id in machine.cancelled:
                    return
                given = EngineResult(id, self._perform_engine(machine, command), owner)
        self.steps += 1
        effects = machine.node.step(given, self._clock())
        machine.node.check_invariants()
        self._perform(machine, effects)

    def _sync(self, machine: Machine, write: Write) -> None:
        kept = [] if write.mode is WriteMode.REPLACE else machine.disk.get(write.file, [])
        if write.mode is WriteMode.REMOVE:
            machine.disk.pop(write.file, None)
        else:
            machine.disk[write.file] = [*kept, *write.records]
        free = [send for send in machine.held if send.after not in machine.pending]
        machine.held = [send for send in machine.held if send.after in machine.pending]
        for send in free:
            self._send(machine, send)

    def _send(self, machine: Machine, send: Send) -> None:
        target = self.machines.get(send.target)
        way = (machine.name, send.target)
        if target is None:
            return
        if way in self._cut or way[::-1] in self._cut:
            self._stuck.append((machine.name, machine.boots, send))
            return
        stream, ends = (*way, send.channel), (machine.boots, target.boots)
        broken = self._streams.get(stream, ends) != ends
        self._streams[stream] = ends
        if target.node is None or broken:
            self._streams.pop(stream)
            self._schedule(LATENCY, machine.name, PeerLost(send.target, send.channel))
            return
        who = identify(machine.name, machine.chain, target.trust, self._clock().wall)
        deliver = Deliver(machine.name, who, send.frame)
        self._schedule(LATENCY, send.target, deliver)

    def _perform(self, machine: Machine, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case Send():
                    if effect.after in machine.pending:
                        machine.held.append(effect)
                    else:
                        self._send(machine, effect)
                case Write(token=token, owner=owner):
                    machine.pending[token] = effect
                    self._schedule(SYNC, machine.name, Written(token, None, owner))
                case SetTimer(key, at):
                    assert at >= self.now
                    machine.timers[key] = at
                    self._schedule(at - self.now, machine.name, TimerFired(key))
                case CancelTimer(key):
                    machine.timers.pop(key, None)
                case RunEngine():
                    self._schedule(TIMES[type(effect.command)], machine.name, effect)
                case CancelEngine(id):
                    machine.cancelled.add(id)
                case Reply():
                    self.replies[effect.call] = codec.decode(effect.frame)
                case Observe(record):
                    fields = dict(record.fields)
                    self.trace.append((self.now, machine.name, record.kind, fields))
                case UseCredentials(chain, _, trust):
                    machine.chain, machine.trust = chain, trust
                case Halt():
                    machine.halted = effect.reason
                    self.crash(machine.name, containers=False)
                    return
                case _:
                    raise AssertionError(effect)

    def _perform_engine(self, machine: Machine, command: EngineCommand) -> EngineOutcome:
        containers = machine.containers
        match command:
            case ListContainers():
                return Done(containers=tuple(containers.values()))
            case CreateContainer(config):
                containers[config.task] = ContainerInfo(f"c-{config.task}", config.task, False)
                return Done(container=f"c-{config.task}")
            case StartContainer(container, task):
                containers[task] = ContainerInfo(container, task, True)
                return Done(pid=1)
            case StopContainer(container, task):
                if containers[task].running:
                    self.exit(machine.name, task, 0)
            case RemoveContainer(_, task):
                del containers[task]
        return Done()

    def exit(self, name: str, task: str, code: int) -> None:
        """Make a task's container exit with the given code."""
        machine = self.machines[name]
        info = machine.containers[task]
        machine.containers[task] = replace(info, running=False, exit_code=code)
        self.inject(name, EngineEvent(ContainerDied(info.container, task, code)))
