"""An extension of `soup.Soup` with membership changes, compaction and leadership transfers.

New members start with the list of founders and an empty disk. Each member takes snapshots of its
state machine (a hash of the applied entries) and compacts its log. Leaders get simple and joint
membership changes at arbitrary times, and transfer leadership. A removed member keeps running for a
while, unaware of its removal.
"""

from __future__ import annotations

import random

from simswarm.swarm.raft import Role
from simswarm.swarm.raft.membership import (
    LEAVE,
    ChangeKind,
    ConfChange,
    MemberChange,
    Transition,
    member_ids,
)
from simswarm.swarm.raft.messages import Membership
from tests.swarm.raft.observer import DiskImage, require
from tests.swarm.raft.soup import EVENTS, Host, Soup

MAX_MEMBERS = 8
"""The highest member id that a membership change can use."""
KEPT_ENTRIES = 3
"""Entries kept behind a snapshot."""


class ReconfiguringSoup(Soup):
    """A group whose membership changes."""

    def __init__(self, size: int, seed: int, **settings: object) -> None:
        settings.setdefault("dynamic", True)
        settings.setdefault("snapshot_ticks", 6)
        self.compactions = 0
        self.sent_timeout_now = 0
        super().__init__(size, seed, **settings)

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def pick_leader(self, number: int) -> Host | None:
        leaders = [host for host in self.hosts if host.node and host.node.raft.role is Role.LEADER]
        return leaders[number % len(leaders)] if leaders else None

    def change(self, number: int) -> None:
        """Propose a random membership change on a leader."""
        host = self.pick_leader(number)
        if host is None:
            return
        rng = random.Random(number)
        count = rng.choice((1, 1, 1, 2, 3))
        ids = rng.sample(range(1, MAX_MEMBERS + 1), count)
        changes = tuple(MemberChange(rng.choice(list(ChangeKind)), id) for id in ids)
        self.propose_change(host, ConfChange(changes, rng.choice(list(Transition))))

    def leave_joint(self, number: int) -> None:
        """Ask a leader to leave the joint configuration, if there is one."""
        host = self.pick_leader(number)
        if host is not None:
            self.propose_change(host, LEAVE)

    def propose_change(self, host: Host, change: ConfChange) -> None:
        before = host.node.raft.last_index
        why_not = host.node.conf_change_refusal(change)
        index = host.node.propose_conf_change(change)
        require((index is None) == bool(why_not), "a refusal has a reason")
        require(index in (None, before + 1), "a change is the next entry")
        if index is not None:
            while len(self.hosts) < max(
                0, *(member.id for member in change.changes), len(self.members)
            ):
                self.add_host()
        self.process_ready(host)

    def add_host(self) -> None:
        host = Host(len(self.hosts) + 1, DiskImage())
        self.hosts.append(host)
        self.images[host.id] = host.image
        self.boot(host)

    def snapshot(self, number: int) -> None:
        """Take a snapshot on a member, and compact its log in memory and on disk."""
        host = self.pick(number)
        node = host.node
        if node is None or node.raft.applied == 0:
            return
        applied = node.raft.applied
        made = node.make_snapshot(self.observer.state_at(applied))
        self.observer.on_snapshot(host.id, made)
        node.compact(made.index - KEPT_ENTRIES)
        # The owner's write of its own snapshot waits for those of the log before it.
        if not host.writes:
            host.image.compact(made, KEPT_ENTRIES)
        self.compactions += 1
        self.process_ready(host)

    def transfer(self, number: int) -> None:
        host = self.pick_leader(number)
        if host is not None:
            self.sent_timeout_now += host.node.transfer_leadership(1 + number % len(self.hosts))
            self.process_ready(host)

    def unreachable(self, number: int) -> None:
        host = self.pick_leader(number)
        if host is not None:
            peer = 1 + number % len(self.hosts)
            if number % 3:
                host.node.report_snapshot(peer, arrived=number % 2 == 0)
            else:
                host.node.report_unreachable(peer)
            self.process_ready(host)

    # ── the fault-free phase ─────────────────────────────────────────────────────────────────

    def get_committed_membership(self) -> Membership:
        """Return the latest committed configuration."""
        return self.observer.configs[-1][1]

    def run_without_faults(self, rounds: int) -> None:
        """Run like `Soup.run_without_faults`, but stop the hosts that are not members."""
        self.stop_message_loss()
        for host in self.hosts:
            self.restart(host.id - 1)
        for _ in range(rounds):
            non_members = self.list_non_members()
            for host in self.hosts:
                if host.id not in non_members:
                    self.restart(host.id - 1)
                    self.tick(host.id - 1)
                elif host.node is not None:
                    self.crash(host.id - 1)
            self.quiesce()

    def list_non_members(self) -> list[int]:
        """Return the hosts outside the latest leader's configuration, if there is a leader."""
        leading = [
            host.node.raft
            for host in self.hosts
            if host.node and host.node.raft.role is Role.LEADER
        ]
        if not leading:
            return []
        newest = max(leading, key=lambda raft: raft.term)
        present = (newest.id, *newest.peers)
        return [host.id for host in self.hosts if host.id not in present]

    def check_agreement(self) -> None:
        config = self.get_committed_membership()
        require(not config.outgoing or not config.auto_leave, "V5 a joint configuration stays")
        leaders = [host for host in self.hosts if host.node and host.node.raft.role is Role.LEADER]
        leaders = [host for host in leaders if host.id in member_ids(config)]
        require(len(leaders) == 1, f"V1 {len(leaders)} leaders after a quiet time")
        node = leaders[0].node
        require(not node.raft.transferee, "V5 a transfer never ends")
        index = node.propose(b"last")
        self.process_ready(leaders[0])
        self.quiesce()
        for id in member_ids(config):
            host = self.hosts[id - 1]
            require(host.node.raft.applied == index, f"V4 member {id} lags behind")
            answers = self.completed_reads
            self.read(id - 1)
            self.quiesce()
            require(self.completed_reads > answers, f"V3 member {id} gets no answer to a read")


RECONFIGURATION_EVENTS = EVENTS | {
    "deliver": 60,
    "deliver_oldest": 50,
    "write": 60,
    "propose": 12,
    "change": 3,
    "read": 6,
    "leave_joint": 1,
    "snapshot": 3,
    "transfer": 1,
    "unreachable": 1,
}


def run_random_reconfigurations(
    seed: int, steps: int = 3000, **settings: object
) -> ReconfiguringSoup:
    """Apply `steps` random events, including membership changes, to a new group, and return it."""
    rng = random.Random(seed)
    size = rng.choice((1, 2, 3, 3, 3, 4, 5))
    settings.setdefault("check_quorum", rng.random() < 0.5)
    settings.setdefault("pre_vote", rng.random() < 0.5)
    settings.setdefault("max_message_bytes", rng.choice((1, 6, 65_535)))
    settings.setdefault("max_inflight", rng.choice((1, 2, 256)))
    soup = ReconfiguringSoup(size, seed, **settings)
    for event in rng.choices(
        list(RECONFIGURATION_EVENTS), list(RECONFIGURATION_EVENTS.values()), k=steps
    ):
        getattr(soup, event)(rng.randrange(1 << 16))
    return soup
