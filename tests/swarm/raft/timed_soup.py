"""A `Soup` with a clock, for testing leases under drift, delays, pauses and partitions.

Time is an integer. Each member's ticks last between 100 and 100 + drift percent of the nominal
length. A paused member neither ticks nor receives messages; when it resumes, its owner reports the
missed ticks. Whenever a leader claims a lease, it gets a read, which must not be stale.
"""

from __future__ import annotations

import heapq
import random

from simswarm.swarm.raft import Role
from tests.swarm.raft.observer import require
from tests.swarm.raft.soup import Host, Soup

TICK = 100
DRIFT = 20
FAULTS = (
    "pause",
    "isolate",
    "isolate",
    "cut_link",
    "cut_link",
    "crash",
    "isolate_and_restart",
    "transfer",
    "campaign",
)


class TimedSoup(Soup):
    """A group of three to five members, driven by a queue of timed events."""

    def __init__(self, seed: int, **settings: object) -> None:
        self.rng = random.Random(seed)
        self.now = 0
        self.queue: list[tuple[int, int, str, object]] = []
        self.count = 0
        self.leases = 0
        self.paused_until: dict[int, int] = {}
        self.isolated_until: dict[int, int] = {}
        self.cut_until: dict[frozenset[int], int] = {}
        self.loss_rate = self.rng.choice((0.0, 0.1))
        self.max_delay = self.rng.choice((10, 30, 60, 400))
        size = self.rng.choice((3, 3, 4, 5))
        self.period = {
            id: TICK + self.rng.choice((0, DRIFT, self.rng.randint(0, DRIFT)))
            for id in range(1, size + 1)
        }
        settings.setdefault("election_ticks", 5)
        super().__init__(size, seed, lease_reads=True, drift_percent=DRIFT, **settings)
        for host in self.hosts:
            self.schedule(self.rng.randint(1, TICK), "on_tick", host.id)
        self.schedule(1, "inject_fault", None)

    def schedule(self, delay: int, method: str, argument: object) -> None:
        self.count += 1
        heapq.heappush(self.queue, (self.now + delay, self.count, method, argument))

    def send(self, message, log) -> None:
        self.observer.on_send(message, log)
        pair = frozenset((message.source, message.target))
        away = any(self.isolated_until.get(id, 0) > self.now for id in pair)
        if (
            not away
            and self.cut_until.get(pair, 0) <= self.now
            and self.rng.random() >= self.loss_rate
        ):
            self.schedule(self.rng.randint(1, self.max_delay), "on_arrival", message)

    def run(self, until: int) -> None:
        while self.queue[0][0] <= until:
            self.now, _, method, argument = heapq.heappop(self.queue)
            getattr(self, method)(argument)

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def on_tick(self, id: int) -> None:
        host = self.hosts[id - 1]
        self.schedule(self.period[id], "on_tick", id)
        if self.now < self.paused_until.get(id, 0):
            return
        if host.node is not None:
            host.node.tick()
            self.process_ready(host)
            self.finish_writes(host)
            self.propose_or_read(host)
        elif self.rng.random() < 0.1:
            self.restart(id - 1)
            self.finish_writes(host)

    def on_arrival(self, message) -> None:
        resume_at = self.paused_until.get(message.target, 0)
        if self.now < resume_at:
            self.schedule(resume_at - self.now, "on_arrival", message)
            return
        host = self.hosts[message.target - 1]
        self.deliver_message(message)
        self.finish_writes(host)
        self.propose_or_read(host)

    def finish_writes(self, host: Host) -> None:
        while host.node is not None and host.writes:
            self.finish_write(host)
            self.process_ready(host)

    def propose_or_read(self, host: Host) -> None:
        """On a leader, occasionally propose an entry; otherwise, read if it has a lease."""
        node = host.node
        if node is None or node.raft.role is not Role.LEADER:
            return
        if self.rng.random() < 0.1:
            node.propose(b"%d" % self.count)
        elif node.has_lease:
            self.leases += 1
            newest = max((term for _, term in self.observer.committed), default=0)
            require(newest <= node.raft.term, f"I17 {host.id} has a lease, but {newest} committed")
            self.read(host.id - 1)
        self.process_ready(host)
        self.finish_writes(host)

    def inject_fault(self, _: object) -> None:
        self.schedule(self.rng.randint(1, 1500), "inject_fault", None)
        host = self.hosts[self.rng.randrange(len(self.hosts))]
        leading = [h for h in self.hosts if h.node and h.node.raft.role is Role.LEADER]
        if leading and self.rng.random() < 0.5:
            host = leading[0]
        match self.rng.choice(FAULTS):
            case "pause":
                length = self.rng.randint(1, 3000)
                if self.now >= self.paused_until.get(host.id, 0):
                    self.paused_until[host.id] = self.now + length
                    self.schedule(length, "resume", (host.id, length))
            case "isolate":
                self.isolate(host)
            case "cut_link":
                pair = frozenset((host.id, 1 + self.rng.randrange(len(self.hosts))))
                self.cut_until[pair] = self.now + self.rng.randint(1000, 5000)
                if self.rng.random() < 0.7:
                    method = self.rng.choice(("isolate", "isolate_and_restart"))
                    self.schedule(self.rng.randint(800, 2500), method, host)
            case "crash":
                self.crash(host.id - 1)
            case "isolate_and_restart":
                self.isolate_and_restart(host)
            case "campaign" if host.node is not None:
                host.node.campaign()
                self.process_ready(host)
                self.finish_writes(host)
            case "transfer" if host.node is not None:
                host.node.transfer_leadership(1 + self.rng.randrange(len(self.hosts)))
                self.process_ready(host)
                self.finish_writes(host)
                if self.rng.random() < 0.5:
                    self.isolate(host)

    def isolate(self, host: Host) -> None:
        """Drop all messages to and from a member for a random period."""
        self.isolated_until[host.id] = self.now + self.rng.randint(1, 3000)

    def isolate_and_restart(self, isolated: Host) -> None:
        """Isolate one member, and restart a random subset of the other members."""
        self.isolate(isolated)
        for host in self.hosts:
            if host is not isolated and self.rng.random() < 0.5:
                self.crash(host.id - 1)
                self.restart(host.id - 1)
                self.finish_writes(host)

    def resume(self, pause: tuple[int, int]) -> None:
        id, length = pause
        node = self.hosts[id - 1].node
        if node is not None:
            node.report_missed_ticks(length // self.period[id] + 1)


def run(seed: int, until: int = 60_000, **settings: object) -> TimedSoup:
    """Run a new group with random faults until the given time, and return the group."""
    soup = TimedSoup(seed, **settings)
    soup.run(until)
    return soup
