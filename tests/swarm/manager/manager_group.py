"""A test driver that connects managers, with ordered messages and writes, and a manual clock.

Writes complete at once unless a disk is `held`, and messages are delivered at once unless a link is
`cut`. A message to a manager that is down breaks the stream. Every message is encoded and decoded.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any

from simswarm.swarm.base.effects import (
    Call,
    CancelTimer,
    Channel,
    Effect,
    Halt,
    Identity,
    Observe,
    Outbox,
    Reply,
    Send,
    SetTimer,
    TimerKey,
    Write,
    WriteMode,
    Written,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.manager.ca.bootstrap import InitialSwarmState, create_cluster_ca
from simswarm.swarm.manager.control_loops import LeaderLoops
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.manager.routing import Route
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.config import Member, NodeConfig, RaftSettings
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, Replicated, ServiceSpec, TaskSpec
from simswarm.swarm.store import Change
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CreateService, Result

WALL = 1_767_225_600 * SECOND


@lru_cache
def new_swarm(seed: int = 1) -> InitialSwarmState:
    """Return the CA and keys of a new swarm."""
    return create_cluster_ca("cluster-1", Entropy(seed, "/founding"), WALL)


def identity(name: str) -> Identity:
    """Return the identity that a node's certificate would prove; names of managers start with m."""
    role = "manager" if name.startswith("m") else "worker"
    return Identity(name, f"id-{name}", role, "cluster-1")


class FakeLogBroker:
    """A log broker without subscriptions."""

    def forget(self, caller: object) -> None:
        """Do nothing. The leader calls this whenever a follower gives up a forwarded call."""


class FakeLoop:
    """A leader-only control loop that records its inputs."""

    owner = "fake"

    def __init__(self, lead: Leadership) -> None:
        self.lead = lead
        self.changes: list[Any] = []
        self.timers: list[str] = []
        self.received: list[tuple[Route, Any]] = []
        self.lost: list[str] = []
        self.stopped = False
        self.logs = FakeLogBroker()

    def start(self) -> None:
        self.lead.out.set_timer(TimerKey("fake", self.lead.epoch, "beat"), 60 * SECOND)

    def on_changes(self, changes: Sequence[Change], index: int) -> None:
        assert not self.stopped
        self.changes.append((index, tuple(changes)))

    def on_timer(self, name: str) -> None:
        assert not self.stopped
        self.timers.append(name)

    def stop(self) -> None:
        self.stopped = True

    def receive(self, route: Route, identity: Identity, message: Any) -> None:
        self.received.append((route, message))

    def on_peer_lost(self, via: str) -> None:
        self.lost.append(via)


class Host:
    """A manager's machine, whose disk survives restarts."""

    def __init__(self, config: NodeConfig) -> None:
        self.config = config
        self.name = config.name
        self.disk: dict[str, list[bytes]] = {}
        self.image: dict[str, bytes] | None = None
        """A disk image that a test has corrupted, for use in the next boot."""
        self.boots = 0
        self.held = False
        self.failing: str | None = None
        self.halted: str | None = None
        self.manager: Manager | None = None
        self.out: Outbox | None = None
        self.timers: dict[TimerKey, int] = {}
        self.unsynced: deque[Write] = deque()
        self.waiting: list[Send] = []
        self.loops: list[FakeLoop] = []
        self.replies: dict[int, Result] = {}
        self.reply_parts: dict[int, list[Any]] = {}
        """All responses to each call, for calls that stream their responses."""
        self.trace: list[tuple[str, dict[str, Any]]] = []
        self.agent_messages: list[tuple[str, Any]] = []
        """Messages that the manager didn't handle, which the node's agent would receive."""

    def build_loops(self, lead: Leadership) -> LeaderLoops:
        loop = FakeLoop(lead)
        self.loops.append(loop)
        return LeaderLoops(loop)

    def read_disk(self) -> dict[str, bytes]:
        if self.image is not None:
            return self.image
        return {name: frame_file(tuple(records)) for name, records in self.disk.items()}

    def records(self, kind: str) -> list[dict[str, Any]]:
        return [fields for name, fields in self.trace if name == kind]


class ManagerGroup:
    """A group of connected managers. By default, `m1` campaigns at once, as in a new swarm."""

    def __init__(
        self,
        size: int = 3,
        *,
        campaign: bool = True,
        seed: int = 1,
        raft: RaftSettings | None = None,
    ) -> None:
        names = [f"m{number}" for number in range(1, size + 1)]
        members = tuple(Member(number, name, name) for number, name in enumerate(names, 1))
        self.now = 0
        self.seed = seed
        self.wire: deque[tuple[str, Send]] = deque()
        self.cut: set[tuple[str, str]] = set()
        self.calls = 0
        self.sent: list[tuple[str, Send]] = []
        self.hosts = {
            name: Host(
                NodeConfig(
                    name,
                    name,
                    NodeRole.MANAGER,
                    tuple(names),
                    members,
                    campaign=campaign and name == "m1",
                    description=NodeDescription(name),
                    raft=raft or RaftSettings(),
                )
            )
            for name in names
        }
        for name in names:
            self.boot(name)
        self.settle()

    def __getitem__(self, name: str) -> Host:
        return self.hosts[name]

    def manager(self, name: str) -> Manager:
        manager = self.hosts[name].manager
        assert manager is not None
        return manager

    @property
    def leader(self) -> str:
        leaders = [
            host.name for host in self.hosts.values() if host.manager and host.manager.is_leader
        ]
        assert len(leaders) == 1, leaders
        return leaders[0]

    @property
    def followers(self) -> list[str]:
        return [name for name, host in self.hosts.items() if host.manager and name != self.leader]

    # ── the driver ───────────────────────────────────────────────────────────────────────────

    def boot(self, name: str) -> None:
        host = self.hosts[name]
        host.boots += 1
        host.halted = None
        out = Outbox(codec.encode, Now(self.now, WALL + self.now))
        entropy = Entropy(self.seed, f"/{name}/{host.boots}")
        host.out = out
        host.manager = Manager(
            host.config,
            host.read_disk(),
            out,
            entropy,
            node_id=identity(name).node_id,
            new_swarm=new_swarm(self.seed),
        )
        host.manager.create_loops = host.build_loops
        host.image = None
        host.manager.boot()
        self._perform(host)

    def crash(self, name: str, *, kept: int = 0) -> None:
        """Crash a manager, and lose its memory and all but its `kept` oldest unsynced writes."""
        host = self.hosts[name]
        for _ in range(min(kept, len(host.unsynced))):
            self._store(host, host.unsynced.popleft())
        host.manager = None
        host.timers.clear()
        host.unsynced.clear()
        host.waiting.clear()
        self.wire = deque((source, send) for source, send in self.wire if source != name)
        for other in self.hosts.values():
            for channel in (
                Channel.CONSENSUS,
                Channel.HEARTBEAT,
                Channel.CONTROL,
                Channel.BULK,
                Channel.CALLS,
            ):
                self.step(other.name, lambda m, c=channel: m.on_peer_lost(name, c))

    def step(self, name: str, action: Callable[[Manager], object]) -> None:
        """Apply `action` to a running manager, perform its effects, and check its invariants."""
        host = self.hosts[name]
        if host.manager is None:
            return
        assert host.out is not None
        host.out.now = Now(self.now, WALL + self.now)
        action(host.manager)
        self._perform(host)
        if host.manager is not None:
            host.manager.check_invariants()
            host.manager.store.check_invariants()

    def settle(self, limit: int = 100_000) -> None:
        """Deliver messages and complete writes until the group is idle."""
        while self.process_next():
            limit -= 1
            assert limit, "the managers never become idle"

    def process_next(self) -> bool:
        """Deliver one message or complete one write. Return False if the group is idle."""
        if self.wire:
            self._deliver(*self.wire.popleft())
            return True
        busy = [h for h in self.hosts.values() if h.unsynced and not h.held and h.manager]
        if busy:
            self._write(busy[0])
        return bool(busy)

    def advance(self, span: int) -> None:
        """Advance the clock by `span` nanoseconds, and fire the due timers in order."""
        end = self.now + span
        while True:
            self.settle()
            due = [
                (at, host.name, key)
                for host in self.hosts.values()
                for key, at in host.timers.items()
                if at <= end
            ]
            if not due:
                break
            at, name, key = min(due)
            self.now = max(self.now, at)
            del self.hosts[name].timers[key]
            self.step(name, lambda m, k=key: m.on_timer(k))
        self.now = end

    def call(self, name: str, request: Any) -> int:
        self.calls += 1
        number = self.calls
        call = Call(number, Identity("client"), codec.encode(request))
        self.step(name, lambda m: m.on_client_call(call))
        return number

    def request(self, name: str, request: Any) -> Any:
        """Send a client's request to a manager, and return the response."""
        number = self.call(name, request)
        self.settle()
        return self.hosts[name].replies[number]

    def send_message(self, source: str, target: str, message: Any) -> None:
        """Deliver a message from any source, such as an agent, and run until the group is idle."""
        frame = codec.encode(message)
        who = identity(source)
        self.step(target, lambda m: m.deliver(source, who, codec.decode(frame), frame))
        self.settle()

    def _deliver(self, source: str, send: Send) -> None:
        host = self.hosts.get(send.target)
        if host is None or (source, send.target) in self.cut:
            return
        if host.manager is None:
            self.step(source, lambda m: m.on_peer_lost(send.target, send.channel))
            return
        message = codec.decode(send.frame)
        taken: list[bool] = []
        self.step(
            send.target,
            lambda m: taken.append(m.deliver(source, identity(source), message, send.frame)),
        )
        if taken == [False]:
            host.agent_messages.append((source, message))

    def _write(self, host: Host) -> None:
        write = host.unsynced.popleft()
        written = Written(write.token, host.failing, write.owner)
        if host.failing is not None:
            self.step(host.name, lambda m: m.on_disk_write_done(written))
            return
        self._store(host, write)
        free = [send for send in host.waiting if send.after <= write.token]
        host.waiting = [send for send in host.waiting if send.after > write.token]
        self.wire.extend((host.name, send) for send in free)
        self.step(host.name, lambda m: m.on_disk_write_done(written))

    @staticmethod
    def _store(host: Host, write: Write) -> None:
        if write.mode is WriteMode.REMOVE:
            host.disk.pop(write.file, None)
            return
        if write.mode is WriteMode.REPLACE:
            host.disk[write.file] = []
        host.disk.setdefault(write.file, []).extend(write.records)

    def _perform(self, host: Host) -> None:
        assert host.out is not None
        for effect in host.out.drain():
            self._perform_effect(host, effect)

    def _perform_effect(self, host: Host, effect: Effect) -> None:
        match effect:
            case Send():
                self.sent.append((host.name, effect))
                pending = [write.token for write in host.unsynced]
                if effect.after in pending:
                    host.waiting.append(effect)
                else:
                    self.wire.append((host.name, effect))
            case Write():
                host.unsynced.append(effect)
            case Reply():
                host.replies[effect.call] = codec.decode(effect.frame)
                host.reply_parts.setdefault(effect.call, []).append(host.replies[effect.call])
            case SetTimer():
                host.timers[effect.key] = effect.at
            case CancelTimer():
                host.timers.pop(effect.key, None)
            case Observe(record):
                host.trace.append((record.kind, dict(record.fields)))
            case Halt():
                host.halted = effect.reason
                host.manager = None
                host.timers.clear()
            case _:
                raise AssertionError(effect)


def build_service_spec(name: str = "web", replicas: int = 2, image: str = "nginx:1") -> ServiceSpec:
    return ServiceSpec(name, TaskSpec(ContainerSpec(image)), Replicated(replicas))


def create(name: str = "web", replicas: int = 2) -> CreateService:
    return CreateService(build_service_spec(name, replicas))
