"""Checks that gossip comes to rest: queues drain, tombstones age, and an idle node only probes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import DISTURBANCES, CalmTime, all_tables
from simswarm.swarm.base.effects import Channel, Effect, Input, Send
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.gossip.networkdb import Key, NodeState
from simswarm.swarm.node.networks import ENDPOINTS, NodeNetworks
from simswarm.worlds.sim.driver import Host

MESSAGES_AT_REST = 3
"""For each node and second. A ping and its ack make two; the rest is for periodic syncs."""
BUSY_SECONDS = 3
"""The number of seconds with changes for which the check waits for one without."""
TOMBSTONE_LIFE: Duration = 30 * MINUTE
"""Source: libnetwork networkdb (reapEntryInterval)."""
SWEEP_SLACK: Duration = 12 * SECOND
LARGEST_EVENT = 1300
"""The bytes of an event that certainly fits into a packet."""
LIGHT_LOAD = 3 * LARGEST_EVENT
"""With more bytes in a node's queue, a change may have to wait for several packets."""


class _MessageCounter:
    """An observer of a world that counts the gossip messages of all nodes."""

    def __init__(self) -> None:
        self.count = 0

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is Send and effect.channel in (Channel.GOSSIP, Channel.GOSSIP_STREAM):
                self.count += 1

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing: a node doesn't gossip at its boot."""

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing: steps show all messages."""

    def on_crash(self, host: Host) -> None:
        """Do nothing: the count is for all nodes."""


class GossipComesToRest(OutcomeCheck):
    """In the end no message circulates, tombstones age, and nodes do little more than probe."""

    rule = "gossip comes to rest"
    record_kinds = (*DISTURBANCES, "overlay.", "gossip.member")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = CalmTime(run)
        self._waiting: set[object] | None = None
        """The messages that have been in some queue ever since the swarm began to settle."""
        self._counter: _MessageCounter | None = None
        self._has_changed = False
        """True if tables or members have changed in the last second."""
        self._last_change: dict[str, Instant] = {}
        """Node → the last change of the tasks in its tables."""
        self._patience = BUSY_SECONDS
        self._has_rested = False
        self._first_removals: dict[NodeNetworks, tuple[str, Instant]] = {}
        """For each node, the first task that it has removed from its tables, and the time."""

    def on_record(self, record: TraceRecord) -> None:
        self._calm.on_record(record)
        self._has_changed = True
        if record.kind == "overlay.record":
            self._last_change[record.node] = self.clock()
        if record.get("action", None) == "remove" and (
            tables := self.view.gossip_tables(record.node)
        ):
            self._first_removals.setdefault(tables, (record.get("task", None), self.run.world.now))

    def missing(self) -> str:
        tables = all_tables(self.run)
        lacks = [self._circulating(tables), self._traffic(tables), *self._old_tombstones(tables)]
        return next(filter(None, lacks), "")

    def _circulating(self, tables: Mapping[str, NodeNetworks]) -> str:
        idle = {node: own for node, own in tables.items() if not self._is_flooded(node, own)}
        waiting = {message: node for node, own in idle.items() for message in _queued(own)}
        self._waiting = set(waiting) if self._waiting is None else self._waiting & set(waiting)
        self.checked += 1
        for message, node in waiting.items():
            if message in self._waiting:
                return f"{node} still gossips a message of the type {type(message).__name__}"
        return ""

    def _is_flooded(self, node: str, tables: NodeNetworks) -> bool:
        """Return True if new changes keep a node's queue long. Gossip prefers the messages that
        were sent least often, so old ones may then wait for ever."""
        is_changing = self.clock() - self._last_change.get(node, 0) < SECOND
        return is_changing and any(_is_busy(tables, id) for id in tables.gossip.db.table_queues)

    def _traffic(self, tables: Mapping[str, NodeNetworks]) -> str:
        """Describe the messages of the last second, until a second at rest has been seen."""
        if self._has_rested or not self._calm.lasted:
            return ""
        if self._counter is None:
            self._counter, self._has_changed = _MessageCounter(), False
            self.run.world.observers.append(self._counter)
            return "no message has been counted yet"
        count, self._counter.count = self._counter.count, 0
        has_changed, self._has_changed = self._has_changed, False
        if count <= MESSAGES_AT_REST * len(tables):
            self.checked += 1
            self._has_rested = True
            return ""
        if has_changed or any(map(_seeks_others, tables.values())):
            if not self._patience:
                return ""
            self._patience -= 1
        return f"{len(tables)} nodes send {count} gossip messages a second"

    def _old_tombstones(self, tables: Mapping[str, NodeNetworks]) -> Iterator[str]:
        """Describe tombstones that a node has made itself, and that haven't aged since."""
        for node, own in tables.items():
            task, at = self._first_removals.get(own, ("", 0))
            age, db = min(self.run.world.now - at, self._calm.lasted), own.gossip.db
            for network in db.attachments.get(db.name, ()):
                entry = db.entries.get(Key(network, ENDPOINTS, task))
                if entry is not None and entry.is_deleted and entry.owner == db.name:
                    self.checked += 1
                    if entry.remaining > TOMBSTONE_LIFE - age * 9 // 10 + SWEEP_SLACK:
                        yield f"a tombstone of {node} doesn't age"


def _queued(tables: NodeNetworks) -> Iterator[object]:
    """Yield the messages that wait for a node's next gossip, if it has a member to tell."""
    members, db = tables.gossip.members, tables.gossip.db
    for queue in db.table_queues.values():
        # As in Docker, only a full sync carries an event that fits into no packet.
        yield from (one.message for one in queue.waiting if one.size <= LARGEST_EVENT)
    if sum(not member.is_gone for member in members.probe_order) > 1:
        yield from members.broadcasts.messages
        yield from db.node_queue.messages
        yield from db.network_queue.messages


def _seeks_others(tables: NodeNetworks) -> bool:
    """True if a node has reason to try every second to join another one."""
    known = tables.gossip.db.nodes
    return len(known) == 1 or any(node.state is NodeState.FAILED for node in known.values())


def _is_busy(tables: NodeNetworks, network: str) -> bool:
    """Return True if a change on a network may have to wait for a node's other messages."""
    queue = tables.gossip.db.table_queues.get(network)
    sizes = [] if queue is None else [message.size for message in queue.waiting]
    return sum(sizes) > LIGHT_LOAD or max(sizes, default=0) > LARGEST_EVENT
