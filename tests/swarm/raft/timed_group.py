"""A Raft group with a clock, for testing leases under drift, delays, pauses and partitions.

Time is an integer. Each member's ticks last between 100 and 100 + drift percent of the nominal
length. A paused member neither ticks nor receives messages, and its application reports the missed
ticks. Whenever a leader claims a lease, it gets a read. The fuzzer's laws of safety apply.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable
from itertools import count
from random import Random

from simswarm.swarm.raft import RaftConfig, RaftID
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.network import Packet
from tests.swarm.raft.search.settings import Settings
from tests.swarm.raft.search.violation import require

TICK = 100
DRIFT = 20


class TimedGroup:
    """A group of three to five members, driven by a queue of timed events."""

    def __init__(self, seed: int, election_ticks: int) -> None:
        self.random = random = Random(seed)
        self.now = 0
        self.timers: list[tuple[int, int, Callable[[], None]]] = []
        self.timer_numbers = count()
        self.leases = 0
        self.down: set[RaftID] = set()
        self.paused_until: dict[RaftID, int] = {}
        self.isolated_until: dict[RaftID, int] = {}
        self.cut_until: dict[frozenset[RaftID], int] = {}
        self.loss_rate = random.choice((0.0, 0.1))
        self.max_delay = random.choice((10, 30, 60, 400))
        self.ids = tuple(range(1, random.choice((3, 3, 4, 5)) + 1))
        self.period = {
            id: TICK + random.choice((0, DRIFT, random.randint(0, DRIFT))) for id in self.ids
        }
        config = RaftConfig(1, self.ids, election_ticks, lease_reads=True, drift_percent=DRIFT)
        self.group = Group(Settings(config), seed)
        self.group.start()
        for id in self.ids:
            self.schedule_tick(random.randint(1, TICK), id)
        self.schedule(1, self.inject_fault)

    def schedule(self, delay: int, call: Callable[[], None]) -> None:
        heapq.heappush(self.timers, (self.now + delay, next(self.timer_numbers), call))

    def schedule_tick(self, delay: int, id: RaftID) -> None:
        self.schedule(delay, lambda: self.on_tick(id))

    def run(self, until: int) -> None:
        while self.timers[0][0] <= until:
            self.now, _, call = heapq.heappop(self.timers)
            call()
            self.flush()

    def flush(self) -> None:
        """Finish the pending writes at once, and give the new messages their delays."""
        while self.group.queue:
            match self.group.queue.pop(0):
                case Packet() as packet:
                    self.send(packet)
                case id:
                    self.group.finish_write(self.group.hosts[id])

    def send(self, packet: Packet) -> None:
        pair = frozenset((packet.message.source, packet.message.target))
        is_isolated = any(self.isolated_until.get(id, 0) > self.now for id in pair)
        is_cut = self.cut_until.get(pair, 0) > self.now
        if not is_isolated and not is_cut and self.random.random() >= self.loss_rate:
            self.schedule(self.random.randint(1, self.max_delay), lambda: self.on_arrival(packet))

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def on_tick(self, id: RaftID) -> None:
        self.schedule_tick(self.period[id], id)
        if self.now < self.paused_until.get(id, 0):
            return
        if id not in self.down:
            self.group.tick(self.group.hosts[id])
            self.write_or_read(self.group.hosts[id])
        elif self.random.random() < 0.1:
            self.down.remove(id)

    def on_arrival(self, packet: Packet) -> None:
        id = packet.message.target
        resume_at = self.paused_until.get(id, 0)
        if self.now < resume_at:
            self.schedule(resume_at - self.now, lambda: self.on_arrival(packet))
        elif id not in self.down:
            self.group.deliver(packet)
            self.write_or_read(self.group.hosts[id])

    def write_or_read(self, host: Host) -> None:
        """On a leader, occasionally propose an entry; otherwise, read if it has a lease."""
        if not host.is_leader:
            return
        if self.random.random() < 0.1:
            self.group.write(host)
        elif host.node.has_lease:
            self.leases += 1
            newest = self.group.history.commits[-1].term
            require(newest <= host.raft.term, "no later term commits during a lease")
            self.group.read(host)

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def inject_fault(self) -> None:
        self.schedule(self.random.randint(1, 1500), self.inject_fault)
        id = self.random.choice(self.ids)
        leaders = [host.id for host in self.group.hosts.values() if host.is_leader]
        if leaders and self.random.random() < 0.5:
            id = leaders[0]
        faults = (
            self.pause,
            self.isolate,
            self.isolate,
            self.cut_link,
            self.cut_link,
            self.crash,
            self.isolate_and_restart,
            self.transfer,
            self.campaign,
        )
        self.random.choice(faults)(id)

    def pause(self, id: RaftID) -> None:
        length = self.random.randint(1, 3000)
        if self.now >= self.paused_until.get(id, 0):
            self.paused_until[id] = self.now + length
            # Report the ticks in advance, because the laws also inspect a paused member's lease.
            self.group.hosts[id].node.report_missed_ticks(length // self.period[id] + 1)

    def isolate(self, id: RaftID) -> None:
        """Drop all messages to and from a member for a random period."""
        self.isolated_until[id] = self.now + self.random.randint(1, 3000)

    def cut_link(self, id: RaftID) -> None:
        """Cut one link of a member, and usually isolate the member some time later."""
        pair = frozenset((id, self.random.choice(self.ids)))
        self.cut_until[pair] = self.now + self.random.randint(1000, 5000)
        if self.random.random() < 0.7:
            fault = self.random.choice((self.isolate, self.isolate_and_restart))
            self.schedule(self.random.randint(800, 2500), lambda: fault(id))

    def crash(self, id: RaftID) -> None:
        """Reset a member to its disk, and stop it for a random number of ticks."""
        self.group.restart(self.group.hosts[id])
        self.down.add(id)

    def isolate_and_restart(self, id: RaftID) -> None:
        """Isolate one member, and restart a random subset of the other members."""
        self.isolate(id)
        for other in self.ids:
            if other != id and self.random.random() < 0.5:
                self.group.restart(self.group.hosts[other])
                self.down.discard(other)

    def transfer(self, id: RaftID) -> None:
        if id not in self.down:
            self.group.transfer(self.group.hosts[id], self.random.choice(self.ids))
            self.flush()  # TimeoutNow leaves before the isolation.
            if self.random.random() < 0.5:
                self.isolate(id)

    def campaign(self, id: RaftID) -> None:
        if id not in self.down:
            self.group.campaign(self.group.hosts[id])


def run(seed: int, until: int = 60_000, election_ticks: int = 5) -> TimedGroup:
    """Run a new group with random faults until the given time, and return the group."""
    timed = TimedGroup(seed, election_ticks)
    timed.run(until)
    return timed
