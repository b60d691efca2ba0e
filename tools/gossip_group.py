"""Simulates only the gossip layer, without managers or containers, to study large clusters.

    group = GossipGroup(100, seed=1, loss=0.1)
    group.create("n0", "key")
    group.run(2 * SECOND)
    group.entry_changes[-1].at          # the time at which the last node knew the entry

The group starts out converged. All links have the same fixed delay, and messages aren't encoded.

For gossip in a complete swarm, with all network faults, see `node/networks.py` and `world.py`.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import NamedTuple, TypeAlias

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MICROSECOND, Duration, Instant
from simswarm.swarm.gossip.agent import GossipAgent, GossipMessage
from simswarm.swarm.gossip.memberlist import Alive, Member, MemberState
from simswarm.swarm.gossip.networkdb import Change, Key, NetworkEvent, NetworkState
from simswarm.swarm.gossip.timing import DOCKER, NEVER, Tuning
from simswarm.worlds.sim.digest import Digest
from simswarm.worlds.sim.kernel import SimEnvironment

NETWORK, TABLE = "net", "table"
ENTRY_BYTES = 150
"""The size of a table entry's value; approximately that of an endpoint record."""
_MILLION = 1_000_000
Delivery: TypeAlias = tuple[str, str, GossipMessage]
"""A gossip message in transit, as a tuple of source, target and message."""


class EntryChange(NamedTuple):
    """A record of when a node learned that a table entry had changed."""

    at: Instant
    node: str
    key: str


class MemberStateChange(NamedTuple):
    """A record of when a node's view of a member's state changed."""

    at: Instant
    node: str
    member: str
    state: MemberState


class GossipGroup:
    """A simulated gossip cluster of nodes `n0`, `n1`, …, with full initial membership."""

    def __init__(
        self,
        size: int,
        seed: int | str,
        *,
        peers: int | None = None,
        tuning: Tuning = DOCKER,
        delay: Duration = 500 * MICROSECOND,
        loss: float = 0.0,
        digest: bool = False,
    ) -> None:
        """Form a group.

        Args:
            size: the number of nodes.
            seed: the seed for all randomness.
            peers: the number of nodes, from `n0` on, that are on the network; default: all.
            tuning: the settings of the failure detector.
            delay: the time from one node to another.
            loss: the fraction of datagrams that are lost, from 0 to 1.
            digest: hash every step.
        """
        self.env = SimEnvironment()
        self.digest = Digest(hashes=digest)
        self.nodes: dict[str, GossipAgent] = {}
        self.entry_changes: list[EntryChange] = []
        self.member_changes: list[MemberStateChange] = []
        self.datagrams = 0
        """The number of datagrams that all nodes have sent."""
        self._entropy = Entropy(seed)
        self._delay, self._loss = delay, round(loss * _MILLION)
        self._stopped: set[str] = set()
        names = [f"n{number}" for number in range(size)]
        self._wakes = dict.fromkeys(names, NEVER)
        members = [Alive(name, name, 1) for name in names]
        attachments = tuple(NetworkEvent(name, NETWORK, False, 1) for name in names[:peers])
        for number, name in enumerate(names):
            agent = self.nodes[name] = self._create_gossip_agent(name, tuning)
            if number < len(attachments):
                agent.join_network(NETWORK, 0)
            agent.assume_formed(members, NetworkState(name, 1, attachments), 0)
            self.member_changes.clear()
            self.schedule(name)

    def _create_gossip_agent(self, name: str, tuning: Tuning) -> GossipAgent:
        observer, send = _GossipChangeRecorder(self, name), partial(self.send, name)
        entropy = self._entropy.fork(name)
        return GossipAgent(
            name, name, entropy, 0, send=send, tables=observer, members=observer, tuning=tuning
        )

    @property
    def now(self) -> Instant:
        """The simulated time elapsed since the group was created."""
        return self.env.now

    def run(self, duration: Duration) -> None:
        """Advance simulated time by `duration`."""
        self.env.run(self.now + duration)

    def create(self, node: str, key: str) -> None:
        """Create a gossip table entry on a node that participates in the overlay network."""
        self.nodes[node].db.create(Key(NETWORK, TABLE, key), "v" * ENTRY_BYTES)
        self.schedule(node)

    def stop(self, node: str) -> None:
        """Freeze a node: it sends nothing, and messages to it are lost."""
        self._stopped.add(node)

    def resume(self, node: str) -> None:
        """Resume a stopped node with its previous state."""
        self._stopped.discard(node)
        self.schedule(node)

    def schedule(self, node: str) -> None:
        """Schedule a node's next timer. Call this after modifying the node's gossip agent."""
        now = self.env.now
        deadline = self.nodes[node].next_deadline(now)
        if deadline < self._wakes[node]:
            self._wakes[node] = deadline = max(deadline, now)
            self.env.call_at(deadline, self._wake_node, node)

    def send(self, source: str, target: str, message: GossipMessage, is_stream: bool) -> None:
        """Send a message with the fixed delay. Datagrams may be lost, stream messages may not."""
        if not is_stream:
            self.datagrams += 1
            if self._loss and self._entropy.integer(1, _MILLION) <= self._loss:
                return
        self.env.call_in(self._delay, self.deliver, (source, target, message))

    def deliver(self, delivery: Delivery) -> None:
        """Deliver a message to its target, unless the target is stopped."""
        source, target, message = delivery
        if target not in self._stopped:
            now = self.env.now
            if self.digest.hashes:
                self.digest.add((now, delivery))
            if self.nodes[target].receive(source, message, now):
                self.schedule(target)

    def _wake_node(self, node: str) -> None:
        now = self.env.now
        if now != self._wakes[node]:
            return
        self._wakes[node] = NEVER
        if node not in self._stopped:
            if self.digest.hashes:
                self.digest.add((now, node))
            self.nodes[node].on_time(now)
            self.schedule(node)


@dataclass(slots=True, eq=False, repr=False)
class _GossipChangeRecorder:
    group: GossipGroup
    node: str

    def on_entry(self, change: Change, place: Key, value: str) -> None:
        self.group.entry_changes.append(EntryChange(self.group.now, self.node, place.key))

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Ignore a node's up or down event, because `on_member` reports the same change."""

    def on_member(self, member: Member, *, was_gone: bool) -> None:
        news = MemberStateChange(self.group.now, self.node, member.name, member.state)
        self.group.member_changes.append(news)
