"""The application around a group of Raft members: it stores, sends and applies their batches."""

from __future__ import annotations

from random import Random

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import (
    ConfChange,
    Entropy,
    Index,
    LeaderHeartbeatReply,
    RaftID,
    Ready,
)
from tests.swarm.raft.disk_image import DiskImage
from tests.swarm.raft.search import application_laws, exemptions, message_laws, state_laws
from tests.swarm.raft.search.history import History
from tests.swarm.raft.search.host import Host, Read, Write, encode_state_machine
from tests.swarm.raft.search.network import Network, Packet
from tests.swarm.raft.search.settings import Settings
from tests.swarm.raft.search.violation import require

MAX_BATCHES = 1_000
"""The number of batches after one call that counts as an endless loop."""
MAX_DELIVERIES = 10_000
"""The number of messages and writes without a tick that counts as an endless loop."""


class Group:
    """Raft members and the work in flight between them, under the laws of safety.

    Call `start` first, and `process` after every direct call to a member's `RawNode`.
    """

    def __init__(self, settings: Settings, seed: int) -> None:
        self.settings = settings
        self.random = Random(seed)
        self.entropy = Entropy(seed)
        self.history = History(settings.raft.members)
        self.network = Network()
        self.hosts: dict[RaftID, Host] = {}
        self.queue: list[Packet | RaftID] = []
        """The packets in flight, and a member's id for each of its pending writes."""
        self.reorder_rate = settings.reorder_rate
        self.stalled_disks: set[RaftID] = set()
        self.story: list[str] = []
        """A description of each event so far, for the report of a failure."""

    # ── operations on members ────────────────────────────────────────────────────────────────

    def start(self) -> None:
        """Start the founding members."""
        for id in self.settings.raft.members:
            self._boot(id, DiskImage())

    def restart(self, host: Host) -> None:
        """Replace a host with one that starts from its disk. Pending writes are lost."""
        exemptions.forget_unwritten_terms(self.history, host)
        self._boot(host.id, host.disk)

    def _boot(self, id: RaftID, disk: DiskImage) -> None:
        host = self.hosts[id] = Host(replace(self.settings.raft, id=id), self.entropy, disk)
        host.raft.log.check_order()
        state_laws.check_restart(self.history, host)
        self.process(host)

    def tick(self, host: Host) -> None:
        host.node.tick()
        self.process(host)

    def campaign(self, host: Host) -> None:
        host.node.campaign()
        self.process(host)

    def step_down(self, host: Host) -> None:
        host.node.step_down()
        self.process(host)

    def write(self, host: Host) -> None:
        """Propose an entry with unique data."""
        host.node.propose(b"%d" % self.history.step)
        self.process(host)

    def read(self, host: Host) -> int:
        """Request a linearizable read, and return the request's id."""
        self.history.step += 1
        request = self.history.step
        if host.node.read_index(request):
            host.reads[request] = Read(self.history.commit, not host.is_leader)
        self.process(host)
        return request

    def change(self, host: Host, change: ConfChange) -> Index | None:
        """Propose a change. If it is accepted, start its new members and return its index."""
        index = application_laws.propose_change_and_check(host, change)
        self.process(host)
        if index is not None:
            while any(member.id not in self.hosts for member in change.changes):
                self._boot(len(self.hosts) + 1, DiskImage())
        return index

    def transfer(self, host: Host, target: RaftID) -> bool:
        """Request a leadership transfer, and return True if it is accepted."""
        is_accepted = host.node.transfer_leadership(target)
        self.process(host)
        return is_accepted

    def take_snapshot(self, host: Host) -> None:
        """Take a snapshot, and compact the log up to a few entries before it."""
        snapshot = host.node.make_snapshot(encode_state_machine(host.applied))
        application_laws.check_snapshot(self.history, snapshot)
        keep = self.random.choice((0, 0, 1, 2))
        host.node.compact(snapshot.index - keep)
        if not host.writes:  # A snapshot must not overtake earlier writes.
            host.disk.compact(snapshot, keep)

    # ── the work in flight ───────────────────────────────────────────────────────────────────

    def settle(self) -> None:
        """Deliver messages and finish writes until none is left."""
        self.advance(MAX_DELIVERIES + exemptions.count_resends(self.settings))
        require(not self.queue, "the members fall silent between two ticks")

    def advance(self, count: int) -> None:
        """Take up to `count` messages and writes from the queue."""
        queue = self.queue
        random = self.random.random
        for _ in range(count):
            if not queue:
                return
            item = queue.pop(int(random() * len(queue)) if random() < self.reorder_rate else 0)
            if isinstance(item, int):
                if item not in self.stalled_disks and self.hosts[item].writes:
                    self.finish_write(self.hosts[item])
            elif self.network.is_blocking(item.message):
                self.network.blocked.append(item)
            else:
                self.deliver(item)

    def deliver(self, packet: Packet) -> None:
        host = self.hosts[packet.message.target]
        message_laws.step_and_check(host, packet)
        self.process(host)

    def finish_write(self, host: Host) -> None:
        """Make a member's oldest write durable, and send the messages that waited for it."""
        write = host.writes.popleft()
        batch = write.batch
        host.disk.write(batch.hard_state, batch.entries, batch.snapshot)
        for packet in write.waiting:
            self._send(host, packet)
        last = batch.entries[-1] if batch.entries else batch.snapshot
        if last is not None:
            host.node.persisted(last.term, last.index)
            self.process(host)

    # ── the application's loop ───────────────────────────────────────────────────────────────

    def process(self, host: Host) -> None:
        """Process the batches that result from a call."""
        self.history.step += 1
        node = host.node
        applied = host.applied
        state_laws.check_state(self.history, host, self.hosts.values())
        batches = 0
        while node.has_ready():
            batches += 1
            require(batches < MAX_BATCHES, "a member's batches end")
            self._process_batch(host, node.ready())
        state_laws.check_steps(host)
        node.check_invariants()
        if host.writes:
            state_laws.check_persisted_index(host)
        elif host.applied > applied and self.random.random() < self.settings.snapshot_rate:
            self.take_snapshot(host)

    def _process_batch(self, host: Host, batch: Ready) -> None:
        history = self.history
        if batch.snapshot or batch.entries or batch.hard_state:
            host.writes.append(Write(batch))
            self.queue.append(host.id)
        for outgoing in batch.messages:
            packet = message_laws.check_created(host.raft, outgoing.message)
            if outgoing.durable_first and host.writes:
                host.writes[-1].waiting.append(packet)
            else:
                self._send(host, packet)
        if batch.snapshot or batch.committed:
            state_laws.check_state(history, host, self.hosts.values())
            application_laws.apply_and_check(history, host, batch)
        for result in batch.read_states:
            application_laws.check_read(history, host, result)

    def _send(self, host: Host, packet: Packet) -> None:
        message_laws.check_sent(self.history, host, packet)
        self.queue.append(packet)
        # Responses to heartbeats would displace the messages that are worth duplicating.
        if type(packet.message) is not LeaderHeartbeatReply:
            self.network.sent.append(packet)
