"""A test harness for the dispatcher, in which the test commits proposals and fires timers."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.effects import (
    CancelEngine,
    CancelTimer,
    Identity,
    Observe,
    Outbox,
    RunEngine,
    Send,
    SetTimer,
)
from simswarm.swarm.base.engine import EngineCommand
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import MILLISECOND, Now
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.dispatcher.assignments import AssignmentStream
from simswarm.swarm.manager.dispatcher.dispatcher import Dispatcher
from simswarm.swarm.manager.routing import Route
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.objects import Cluster, Node, NodeDescription, Task, TaskState, TaskStatus
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import ClusterSpec, ContainerSpec, NodeSpec, TaskSpec
from simswarm.swarm.store import ObjectChange, Store
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.dispatcher import (
    AssignTask,
    FromAgent,
    Heartbeat,
    OpenAssignments,
    OpenSession,
    SessionMessage,
)
from simswarm.swarm.wire.forward import FromLeader

EPOCH = 7
START = 1_000_000 * MILLISECOND


class FakeProposer:
    """A proposer that commits at once, or holds proposals until `release`."""

    def __init__(self) -> None:
        self.store: Store | None = None
        self.index = 0
        self.held: Sequence[ObjectChange] | None = None
        self.holding = False
        self.leading = True
        self.log: list[tuple[str, int]] = []

    def can_propose(self) -> bool:
        return self.leading

    def propose(self, name: str, changes: Sequence[ObjectChange]) -> None:
        self.log.append((name, len(changes)))
        if self.holding:
            self.held = changes
        else:
            self._commit(changes)

    def release(self) -> None:
        self.holding = False
        self.commit_held()

    def commit_held(self) -> None:
        if self.held is not None:
            held, self.held = self.held, None
            self._commit(held)

    def commit_index(self) -> int:
        return self.index

    def _commit(self, changes: Sequence[ObjectChange]) -> None:
        assert self.store is not None
        self.index += 1
        self.store.apply(changes, self.index)
        self.store.finish()


class PutObjects(Value, frozen=True):
    """A write that creates or replaces objects."""

    items: tuple[Node | Task | Cluster, ...]

    @property
    def name(self) -> str:
        return "test.seed"

    def __call__(self, tx) -> None:
        for item in self.items:
            stored = tx.get(type(item), item.id)
            if stored is None:
                tx.create(item)
            else:
                tx.update(replace(item, meta=stored.meta))


class DeleteObject(Value, frozen=True):
    """A write that deletes an object."""

    kind: str
    id: str

    @property
    def name(self) -> str:
        return "test.delete"

    def __call__(self, tx) -> None:
        tx.delete({"Node": Node, "Task": Task}[self.kind], self.id)


def check_sessions(dispatcher: Dispatcher) -> None:
    """Assert the dispatcher's invariants that must hold between steps."""
    for session in dispatcher._sessions.by_node.values():
        assert session.node_id not in dispatcher._down, "a node has a session, but is down"
        if session.stream is not None:
            assert session.session_id, "an assignment stream is open without a session id"
            assert not session.broken, "an assignment stream is open on a broken connection"
            check_stream(session.stream)


def check_stream(stream: AssignmentStream) -> None:
    """Assert that the pending changes are consistent with the node's tasks."""
    for task_id, change in stream._changes.items():
        if isinstance(change, AssignTask):
            assert task_id in stream._tasks, "a pending assignment refers to an unknown task"
        else:
            assert task_id not in stream._tasks, "a removal is pending for an assigned task"


class DispatcherHarness:
    """A dispatcher with its store, a manual clock and a record of its effects."""

    def __init__(self, *items: Node | Task | Cluster, seed: int = 1, start: bool = True) -> None:
        self.out = Outbox(codec.encode, Now(START, START))
        self.proposer = FakeProposer()
        self.store = Store(self.proposer, self.clock)
        self.proposer.store = self.store
        self.managers: tuple[tuple[str, int], ...] = (("m1", 10), ("m2", 10))
        self.routes: dict[str, str] = {}
        self.sent: list[tuple[str, Value]] = []
        self.timers: dict[str, int] = {}
        self.commands: dict[int, EngineCommand] = {}
        self.put(*items)
        lead = Leadership(self.store, self.out, Entropy(seed), EPOCH)
        self.dispatcher = Dispatcher(lead, "m1", self.list_managers)
        self.store.watch(self.dispatcher)
        if start:
            self.dispatcher.start()
            self.drain()

    def clock(self) -> Now:
        return self.out.now

    def list_managers(self) -> tuple[tuple[str, int], ...]:
        return self.managers

    def put(self, *items: Node | Task | Cluster) -> None:
        self.store.update(PutObjects(items))
        self.drain()

    def delete(self, kind: str, id: str) -> None:
        self.store.update(DeleteObject(kind, id))
        self.drain()

    def lose_leadership(self, error: SimswarmError) -> None:
        self.proposer.leading = False
        self.store.unwatch(self.dispatcher)
        self.dispatcher.stop()
        self.store.refuse(error)
        self.drain()

    def receive(self, origin: str, message: FromAgent, via: str = "") -> None:
        self.dispatcher.receive(
            Route(origin, via), Identity(origin, f"id-{origin}", "worker", "c1"), message
        )
        self.drain()

    def drain(self) -> None:
        if hasattr(self, "dispatcher"):
            check_sessions(self.dispatcher)
        for effect in self.out.drain():
            match effect:
                case Send(target, frame, _, _):
                    message = codec.decode(frame)
                    if isinstance(message, FromLeader):
                        target, message = message.target, codec.decode(message.frame)
                    self.sent.append((target, message))
                case SetTimer(key, at):
                    assert key.owner == "dispatcher"
                    assert key.epoch == EPOCH
                    self.timers[key.name] = at
                case CancelTimer(key):
                    self.timers.pop(key.name, None)
                case RunEngine(id, command):
                    self.commands[id] = command
                case CancelEngine(id):
                    del self.commands[id]
                case Observe():
                    pass
                case _:
                    raise AssertionError(effect)

    def take(self, kind: type | None = None, target: str = "") -> list:
        """Return and forget the messages sent since the last call (of one type, to one node)."""
        sent, self.sent = self.sent, []
        return [
            message
            for to, message in sent
            if (kind is None or isinstance(message, kind)) and (not target or to == target)
        ]

    def run(self, span: int) -> None:
        """Advance the clock by `span` nanoseconds, and fire the due timers in order."""
        end = self.out.now.mono + span
        while self.timers:
            name, at = min(self.timers.items(), key=lambda item: (item[1], item[0]))
            if at > end:
                break
            del self.timers[name]
            self.out.now = Now(at, at)
            self.dispatcher.on_timer(name)
            self.drain()
        self.out.now = Now(end, end)

    def register(self, name: str, session_id: str = "", via: str = "") -> str:
        """Open a session and return its id."""
        self.routes[name] = via
        self.receive(name, OpenSession(f"id-{name}", session_id, build_description(name)), via)
        self.run(100 * MILLISECOND)
        return self.take(SessionMessage, name)[-1].session_id

    def send_heartbeat(self, name: str, session_id: str) -> None:
        """Send a heartbeat on the route that opened the session, as an agent does."""
        self.receive(name, Heartbeat(f"id-{name}", session_id), self.routes.get(name, ""))

    def open_assignments(self, name: str, session_id: str, via: str = "") -> None:
        self.receive(name, OpenAssignments(f"id-{name}", session_id), via)

    def node(self, name: str) -> Node:
        node = self.store.get(Node, f"id-{name}")
        assert node is not None
        return node

    def task(self, id: str) -> Task:
        task = self.store.get(Task, id)
        assert task is not None
        return task


def build_description(name: str) -> NodeDescription:
    return NodeDescription(hostname=name)


def build_node(name: str, **fields) -> Node:
    return Node(f"id-{name}", NodeSpec(name=name), description=build_description(name), **fields)


def build_task(id: str, node: str, state: TaskState = TaskState.ASSIGNED, **fields) -> Task:
    fields.setdefault("desired_state", TaskState.RUNNING)
    return Task(
        id=id,
        spec=TaskSpec(ContainerSpec("img:1")),
        service_id="svc",
        service_name="web",
        status=TaskStatus(state),
        slot=1,
        node_id=f"id-{node}" if node else "",
        **fields,
    )


def build_cluster(period: int) -> Cluster:
    return Cluster("c1", ClusterSpec(dispatcher_heartbeat=period))


def build_task_with_secrets(id, state, *secrets, configs=()):
    task = build_task(id, "w1", state)
    container = replace(
        task.spec.container,
        secrets=tuple(Reference(secret, f"n{secret}", secret) for secret in secrets),
        configs=tuple(Reference(config, f"n{config}", config) for config in configs),
    )
    return replace(task, spec=replace(task.spec, container=container))
