"""Checks that gossip becomes idle: queues drain, tombstones expire, and nodes only send probes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from simswarm.swarm.base.effects import Channel, Effect, Input, Send
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant
from simswarm.swarm.base.trace.gossip import (
    MemberStateChanged,
    OverlayMembershipChanged,
    ServiceRecordChanged,
)
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.gossip.networkdb import Key, NodeState
from simswarm.swarm.node.networks import ENDPOINTS, NodeNetworks
from simswarm.worlds.sim.driver import Host
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.network.disturbances import (
    DISTURBANCES,
    GossipQuiescenceTracker,
    collect_gossip_tables,
)

MAX_IDLE_MESSAGES = 3
"""The maximum number of gossip messages that an idle node may send per second.

A ping and its ack account for two messages, and the third allows for periodic syncs.
"""
BUSY_SECONDS = 3
"""The maximum number of one-second traffic measurements to retry because gossip was not idle."""
TOMBSTONE_LIFETIME: Duration = 30 * MINUTE
"""The time for which NetworkDB keeps a deleted entry (reapEntryInterval in libnetwork)."""
SWEEP_SLACK: Duration = 12 * SECOND
LARGEST_EVENT = 1300
"""The size in bytes of the largest event that is guaranteed to fit into a gossip packet."""
LIGHT_LOAD = 3 * LARGEST_EVENT
"""The queue size in bytes above which a change may have to wait for several packets."""


class _MessageCounter:
    """A simulation observer that counts the gossip messages sent by all nodes."""

    def __init__(self) -> None:
        self.count = 0

    def on_step(self, host: Host, step_input: Input, effects: list[Effect]) -> None:
        for effect in effects:
            if type(effect) is Send and effect.channel in (Channel.GOSSIP, Channel.GOSSIP_STREAM):
                self.count += 1

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing, because a node sends no gossip while it boots."""

    def on_record(self, record: TraceRecord) -> None:
        """Do nothing: all messages are counted in `on_step`."""

    def on_crash(self, host: Host) -> None:
        """Do nothing, because a crash does not affect the total message count."""


class GossipBecomesIdle(OutcomeCheck):
    """Checks that broadcasts end, tombstones age, and idle nodes send little besides probes."""

    rule = "gossip comes to rest"
    record_kinds = (
        *DISTURBANCES,
        OverlayMembershipChanged,
        ServiceRecordChanged,
        MemberStateChanged,
    )

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._quiescence = GossipQuiescenceTracker(run)
        self._waiting: set[object] | None = None
        """The messages that have been queued continuously since the settling phase began."""
        self._counter: _MessageCounter | None = None
        self._has_changed = False
        """True if tables or members have changed in the last second."""
        self._last_change: dict[str, Instant] = {}
        """Node → the last change of the tasks in its tables."""
        self._retries_left = BUSY_SECONDS
        self._was_idle = False
        self._first_removals: dict[NodeNetworks, tuple[str, Instant]] = {}
        """For each node, the first task that it has removed from its tables, and the time."""

    def on_record(self, record: TraceRecord) -> None:
        self._quiescence.on_record(record)
        self._has_changed = True
        if isinstance(record, ServiceRecordChanged):
            self._last_change[record.node] = self.clock()
            if record.action == "remove" and (tables := self.view.gossip_tables(record.node)):
                self._first_removals.setdefault(tables, (record.task, self.run.world.now))

    def find_unmet_condition(self) -> str:
        tables = collect_gossip_tables(self.run)
        problems = [
            self._check_broadcast_queues_drain(tables),
            self._check_gossip_message_rate(tables),
            *self._check_tombstones(tables),
        ]
        return next(filter(None, problems), "")

    def _check_broadcast_queues_drain(self, tables: Mapping[str, NodeNetworks]) -> str:
        idle = {
            node: own
            for node, own in tables.items()
            if not self._is_broadcast_queue_flooded(node, own)
        }
        waiting = {
            message: node for node, own in idle.items() for message in _iter_queued_messages(own)
        }
        self._waiting = set(waiting) if self._waiting is None else self._waiting & set(waiting)
        self.checked += 1
        for message, node in waiting.items():
            if message in self._waiting:
                return f"{node} is still broadcasting a message of type {type(message).__name__}"
        return ""

    def _is_broadcast_queue_flooded(self, node: str, tables: NodeNetworks) -> bool:
        """Return True if a stream of new changes keeps a node's broadcast queue long.

        Gossip prefers the messages with the fewest transmissions, so old messages may then starve.
        """
        is_changing = self.clock() - self._last_change.get(node, 0) < SECOND
        return is_changing and any(
            _has_broadcast_backlog(tables, id) for id in tables.gossip.db.table_queues
        )

    def _check_gossip_message_rate(self, tables: Mapping[str, NodeNetworks]) -> str:
        """Return an error message if nodes sent too many gossip messages in the last second.

        Return "" otherwise. Once one second was within the limit, traffic is no longer checked.
        """
        if self._was_idle or not self._quiescence.duration:
            return ""
        if self._counter is None:
            self._counter, self._has_changed = _MessageCounter(), False
            self.run.world.add_observer(self._counter)
            return "no message has been counted yet"
        count, self._counter.count = self._counter.count, 0
        has_changed, self._has_changed = self._has_changed, False
        if count <= MAX_IDLE_MESSAGES * len(tables):
            self.checked += 1
            self._was_idle = True
            return ""
        if has_changed or any(map(_is_trying_to_join, tables.values())):
            if not self._retries_left:
                return ""
            self._retries_left -= 1
        return f"{len(tables)} idle nodes send too many gossip messages: {count} a second"

    def _check_tombstones(self, tables: Mapping[str, NodeNetworks]) -> Iterator[str]:
        """Yield a message for each tombstone whose lifetime is not decreasing on its owner."""
        for node, own in tables.items():
            task, at = self._first_removals.get(own, ("", 0))
            age, db = min(self.run.world.now - at, self._quiescence.duration), own.gossip.db
            for network in db.attachments.get(db.name, ()):
                entry = db.entries.get(Key(network, ENDPOINTS, task))
                if entry is not None and entry.is_deleted and entry.owner == db.name:
                    self.checked += 1
                    # Allow 10 % for a slow clock, plus the delay until the next sweep.
                    if entry.remaining > TOMBSTONE_LIFETIME - age * 9 // 10 + SWEEP_SLACK:
                        yield f"the remaining lifetime of a tombstone on {node} is not decreasing"


def _iter_queued_messages(tables: NodeNetworks) -> Iterator[object]:
    """Yield the messages in a node's broadcast queues that it is able to send."""
    members, db = tables.gossip.members, tables.gossip.db
    for queue in db.table_queues.values():
        # As in Docker, only a full sync carries an event that fits into no packet.
        yield from (queued.message for queued in queue.waiting if queued.size <= LARGEST_EVENT)
    if sum(not member.is_gone for member in members.probe_order) > 1:
        yield from members.broadcasts.messages
        yield from db.node_queue.messages
        yield from db.network_queue.messages


def _is_trying_to_join(tables: NodeNetworks) -> bool:
    """Return True if a node retries joining every second: it is alone or has a failed peer."""
    known = tables.gossip.db.nodes
    return len(known) == 1 or any(node.state is NodeState.FAILED for node in known.values())


def _has_broadcast_backlog(tables: NodeNetworks, network: str) -> bool:
    """Return True if a node's broadcast queue for a network is long enough to delay new changes."""
    queue = tables.gossip.db.table_queues.get(network)
    sizes = [] if queue is None else [message.size for message in queue.waiting]
    return sum(sizes) > LIGHT_LOAD or max(sizes, default=0) > LARGEST_EVENT
