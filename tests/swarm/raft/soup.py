"""Raft members on a network that loses, duplicates and reorders messages (a "message soup").

Disks lose unsynced writes. There is no clock and no simulator: the caller picks each event. The
observer's invariants must hold for any sequence of events. `run_without_faults` then delivers all
messages, after which the group must have a leader and identical logs.
"""

from __future__ import annotations

import random
from collections import deque
from dataclasses import dataclass, field

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.raft import Entry, HardState, RaftConfig, RaftMessage, RawNode, ReadState, Role
from simswarm.swarm.raft.messages import Snapshot
from tests.swarm.raft.observer import DiskImage, Observer, require

MAX_IN_FLIGHT = 60
"""The network's capacity in messages. Beyond it, the oldest message is dropped."""


@dataclass
class Write:
    """A disk write that is not yet durable."""

    hard_state: HardState | None
    entries: tuple[Entry, ...]
    snapshot: Snapshot | None = None


@dataclass
class Host:
    """One member with its disk; `node` is None while it is down."""

    id: int
    image: DiskImage
    node: RawNode | None = None
    boots: int = 0
    started_writes: int = 0
    completed_writes: int = 0
    writes: deque[Write] = field(default_factory=deque)
    held: deque[tuple[int, RaftMessage, tuple[Entry, ...]]] = field(default_factory=deque)
    """Messages that wait for a write: the write's number, the message and the sender's log."""
    reads: dict[int, int] = field(default_factory=dict)
    """The group's highest commit index at the start of each pending read."""


class Soup:
    """A Raft group with its in-flight messages and pending writes."""

    def __init__(self, size: int, seed: int, **settings: object) -> None:
        settings.setdefault("election_ticks", 3)
        self.members = tuple(range(1, size + 1))
        self.entropy = Entropy(seed)
        self.settings = settings
        self.hosts = [Host(id, DiskImage()) for id in self.members]
        self.images = {host.id: host.image for host in self.hosts}
        self.observer = Observer(self.images, self.members)
        self.wire: list[RaftMessage] = []
        self.proposals = 0
        self.max_in_flight = MAX_IN_FLIGHT
        self.requested_reads = 0
        self.isolated: list[int] = []
        """Members whose incoming and outgoing messages are dropped."""
        self.completed_reads = 0
        self.installed = 0
        for host in self.hosts:
            self.boot(host)

    def pick(self, number: int) -> Host:
        return self.hosts[number % len(self.hosts)]

    # ── events: an arbitrary number selects the member or message ────────────────────────────

    def tick(self, number: int) -> None:
        host = self.pick(number)
        if host.node is not None:
            host.node.tick()
            self.process_ready(host)

    def campaign(self, number: int) -> None:
        host = self.pick(number)
        if host.node is not None:
            host.node.campaign()
            self.process_ready(host)

    def propose(self, number: int) -> None:
        leaders = [host for host in self.hosts if host.node and host.node.raft.role is Role.LEADER]
        if leaders:
            host = leaders[number % len(leaders)]
            self.proposals += 1
            busy = host.node.raft.transferee or host.node.raft.steps_down_at
            index = host.node.propose(b"p%d" % self.proposals)
            require(
                (index is None) == bool(busy), "a leader proposes unless it hands over or leaves"
            )
            self.process_ready(host)

    def read(self, number: int) -> None:
        host = self.pick(number)
        if host.node is not None:
            self.requested_reads += 1
            host.reads[self.requested_reads] = len(self.observer.committed)
            if not host.node.read_index(self.requested_reads):
                del host.reads[self.requested_reads]
            self.process_ready(host)

    def cut(self, number: int) -> None:
        """Isolate one member, usually a leader, until the next `heal` or `cut`."""
        leaders = [host for host in self.hosts if host.node and host.node.raft.role is Role.LEADER]
        host = leaders[0] if leaders and number % 3 else self.pick(number)
        self.isolated = [host.id]
        self.wire = [
            message for message in self.wire if host.id not in (message.source, message.target)
        ]

    def heal(self, number: int) -> None:
        self.isolated = []

    def deliver(self, number: int) -> None:
        if self.wire:
            self.deliver_message(self.wire.pop(number % len(self.wire)))

    def deliver_oldest(self, number: int) -> None:
        if self.wire:
            self.deliver_message(self.wire.pop(0))

    def duplicate(self, number: int) -> None:
        if self.wire:
            self.deliver_message(self.wire[number % len(self.wire)])

    def lose(self, number: int) -> None:
        if self.wire:
            self.wire.pop(number % len(self.wire))

    def write(self, number: int) -> None:
        host = self.pick(number)
        if host.writes:
            self.finish_write(host)
            self.process_ready(host)

    def crash(self, number: int) -> None:
        """Crash a member, and lose some of its unsynced writes.

        Any number of the oldest writes may have reached the disk. The next write may be torn: a
        prefix of its entries survives without the hard state, which is written last.
        """
        host = self.pick(number)
        if host.node is None:
            return
        rest = number // len(self.hosts)
        for _ in range(rest % (len(host.writes) + 1)):
            write = host.writes.popleft()
            host.image.write(write.hard_state, write.entries, write.snapshot)
        if host.writes:
            torn = host.writes[0]
            kept = rest % (len(torn.entries) + 1)
            if kept:
                host.image.write(None, torn.entries[:kept], torn.snapshot)
        host.node = None
        host.reads.clear()
        host.writes.clear()
        host.held.clear()

    def restart(self, number: int) -> None:
        host = self.pick(number)
        if host.node is None:
            self.boot(host)

    # ── processing of effects ────────────────────────────────────────────────────────────────

    def boot(self, host: Host) -> None:
        host.boots += 1
        host.started_writes = host.completed_writes = 0
        host.node = RawNode(
            RaftConfig(host.id, self.members, **self.settings),  # type: ignore[arg-type]
            self.entropy.fork(f"{host.id}/{host.boots}"),
            hard_state=host.image.hard_state,
            entries=tuple(host.image.entries),
            snapshot=host.image.snapshot,
        )
        self.observer.on_boot(host.id, host.node)
        self.process_ready(host)

    def deliver_message(self, message: RaftMessage) -> None:
        host = self.hosts[message.target - 1]
        if host.node is not None:
            host.node.step(message)
            self.process_ready(host)

    def process_ready(self, host: Host) -> None:
        """Process a member's `Ready` batches, and check the invariants before and after each."""
        node = host.node
        assert node is not None
        self.check_member(host, node)
        while node.has_ready():
            batch = node.ready()
            if batch.hard_state is not None or batch.entries or batch.snapshot is not None:
                host.writes.append(Write(batch.hard_state, batch.entries, batch.snapshot))
                host.started_writes += 1
            if batch.snapshot is not None:
                self.observer.on_load(host.id, batch.snapshot)
                self.installed += 1
            log = self.observer.history(node.raft)
            for out in batch.messages:
                if out.durable_first and host.started_writes > host.completed_writes:
                    host.held.append((host.started_writes, out.message, log))
                else:
                    self.send(out.message, log)
            for entry in batch.committed:
                self.observer.on_apply(host.id, entry)
            for state in batch.read_states:
                self.check_read(host, state)
            self.check_member(host, node)

    def check_read(self, host: Host, state: ReadState) -> None:
        """Check that a read includes every entry that was committed before the read began."""
        needed = host.reads.pop(state.request)
        if state.index is not None:
            self.completed_reads += 1
            require(state.index >= needed, f"I15 {host.id} reads {state.index}, not {needed}")
            require(host.node.raft.applied >= state.index, f"I15 {host.id} hasn't applied its read")

    def check_member(self, host: Host, node: RawNode) -> None:
        require(not node.raft.fatal_error, f"I18 at {host.id}: {node.raft.fatal_error}")
        self.observer.on_event(host.id, node)
        node.check_invariants()

    def finish_write(self, host: Host) -> None:
        write = host.writes.popleft()
        host.image.write(write.hard_state, write.entries, write.snapshot)
        host.completed_writes += 1
        while host.held and host.held[0][0] <= host.completed_writes:
            _, message, log = host.held.popleft()
            self.send(message, log)
        last = write.entries[-1] if write.entries else write.snapshot
        if host.node is not None and last is not None:
            host.node.persisted(last.term, last.index)

    def send(self, message: RaftMessage, log: tuple[Entry, ...]) -> None:
        self.observer.on_send(message, log)
        if message.source in self.isolated or message.target in self.isolated:
            return
        self.wire.append(message)
        if len(self.wire) > self.max_in_flight:
            self.wire.pop(0)

    # ── the fault-free phase ─────────────────────────────────────────────────────────────────

    def run_without_faults(self, rounds: int) -> None:
        """Start all members, then complete all writes and deliveries after each round of ticks."""
        self.stop_message_loss()
        for host in self.hosts:
            self.restart(host.id - 1)
        for _ in range(rounds):
            for host in self.hosts:
                self.tick(host.id - 1)
            self.quiesce()

    def stop_message_loss(self) -> None:
        """End the isolation of members, and lift the limit on in-flight messages."""
        self.isolated = []
        self.max_in_flight = 1 << 20

    def quiesce(self) -> None:
        for _ in range(10_000):
            busy = [host for host in self.hosts if host.writes]
            if busy:
                self.write(busy[0].id - 1)
            elif self.wire:
                self.deliver_oldest(0)
            else:
                return
        require(False, "the group never becomes idle")

    def check_agreement(self) -> None:
        """Check that the group has one leader, and that every member applies a new proposal."""
        leaders = [host for host in self.hosts if host.node and host.node.raft.role is Role.LEADER]
        require(len(leaders) == 1, f"V1 {len(leaders)} leaders after a quiet time")
        node = leaders[0].node
        index = node.propose(b"last")
        self.process_ready(leaders[0])
        self.quiesce()
        for host in self.hosts:
            require(host.node.raft.applied == index, f"V4 member {host.id} lags behind")


EVENTS = {
    "tick": 8,
    "deliver": 35,
    "deliver_oldest": 15,
    "write": 28,
    "propose": 8,
    "duplicate": 4,
    "lose": 5,
    "crash": 1,
    "restart": 8,
    "campaign": 1,
}
"""Event → its relative frequency."""


def run_random_events(
    seed: int, steps: int = 2000, events: dict[str, int] = EVENTS, **settings: object
) -> Soup:
    """Create a group with random settings, apply `steps` random events, and return the group."""
    rng = random.Random(seed)
    size = rng.choice((2, 3, 3, 3, 4, 5))
    settings.setdefault("check_quorum", rng.random() < 0.5)
    settings.setdefault("max_message_bytes", rng.choice((1, 6, 65_535)))
    settings.setdefault("max_inflight", rng.choice((1, 2, 256)))
    soup = Soup(size, seed, **settings)
    for event in rng.choices(list(events), list(events.values()), k=steps):
        getattr(soup, event)(rng.randrange(1 << 16))
    return soup
