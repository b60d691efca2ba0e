"""NetworkDB: tables of each network, spread by gossip to the nodes that take part in it.

A node owns the entries that it creates. Every entry has a Lamport time, and the newest one wins. A
deleted entry stays as a tombstone for half an hour, so that an old message can't bring it back.

    create, update, delete ──> queue of the network ──gossip──> peers of the network, who pass it on
    every 30 s, and after joining a network: bulk sync of all entries with a peer

What a node doesn't learn by gossip, because datagrams were lost, it learns by a bulk sync.

Invariants:
    I1. A node changes an entry only for a message with a higher Lamport time.
    I2. It keeps entries only of networks that it takes part in, apart from those that it created
        itself.
    I3. When a node dies or leaves, its entries vanish. When it leaves a network, its entries there
        become tombstones.

Source: libnetwork networkdb (as in Docker 20.10.24): networkdb.go, delegate.go, event_delegate.go,
nodemgmt.go, cluster.go.
Not here: which members are alive (`memberlist`), when to gossip and sync (`agent`), and the keys
(`keyring`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from functools import lru_cache
from typing import NamedTuple, Protocol, TypeAlias

from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.gossip.broadcasts import BroadcastQueue
from simswarm.swarm.gossip.clock import LamportClock, LamportTime
from simswarm.swarm.gossip.keyring import NO_KEY, KeyTag

SWEEP_PERIOD: Duration = 5 * SECOND
TOMBSTONE_LIFE: Duration = 30 * MINUTE
ATTACHMENT_LIFE: Duration = TOMBSTONE_LIFE + 5 * SWEEP_PERIOD
"""A node's leave of a network is remembered for longer than its tombstones there."""
NODE_SWEEP_PERIOD: Duration = 2 * HOUR
NODE_LIFE: Duration = 24 * HOUR
"""A node that failed or left is remembered for this long."""
MAX_QUEUED_BY_SYNC = 500
"""With more messages in the queue, those that came by bulk sync aren't passed on."""


class Change(IntEnum):
    """A change of a table entry."""

    CREATE = 0
    UPDATE = 1
    DELETE = 2


_CREATE, _, _DELETE = Change


class Key(NamedTuple):
    """The place of an entry."""

    network: str
    table: str
    key: str


class NodeEvent(Value, frozen=True, tag=4):
    """A node has joined the gossip group, or leaves it."""

    node: str
    leaves: bool
    time: LamportTime


class NetworkEvent(Value, frozen=True, tag=5):
    """A node takes part in a network, or leaves it."""

    node: str
    network: str
    leaves: bool
    time: LamportTime


class TableEvent(Value, frozen=True, tag=6):
    """An entry has changed. `residual`: seconds for which a tombstone is still kept."""

    change: Change
    owner: str
    network: str
    table: str
    key: str
    value: str
    time: LamportTime
    residual: int = 0


GossipEvent: TypeAlias = NodeEvent | NetworkEvent | TableEvent


class BulkSync(Value, frozen=True, tag=39):
    """All entries of some networks. The receiver answers with its own, unless this is an answer."""

    node: str
    time: LamportTime
    networks: tuple[str, ...]
    entries: tuple[TableEvent, ...]
    is_reply: bool = False
    key: KeyTag = NO_KEY


class NetworkState(Value, frozen=True):
    """A node's clock, and which nodes take part in which networks, as two members exchange it."""

    node: str
    time: LamportTime
    attachments: tuple[NetworkEvent, ...]


class NodeState(IntEnum):
    """The state of a node in the gossip group."""

    ACTIVE = 0
    LEFT = 1
    FAILED = 2


@dataclass(slots=True, eq=False)
class GossipNode:
    """A node of the gossip group."""

    name: str
    address: str
    state: NodeState = NodeState.ACTIVE
    time: LamportTime = 0
    remaining: Duration = 0
    """The time until it is forgotten, if it isn't active."""


@dataclass(slots=True, eq=False)
class Attachment:
    """A node's part in a network."""

    time: LamportTime
    leaves: bool = False
    remaining: Duration = 0
    """The time until the leave is forgotten."""
    in_sync: bool = False
    """True if this node has synced with the network's peers since it joined."""


class Entry(Value, frozen=True):
    """An entry of a table."""

    owner: str
    time: LamportTime
    value: str
    is_deleted: bool = False
    remaining: Duration = 0
    """The time until a tombstone is removed."""


class TableObserver(Protocol):
    """Follows the tables and nodes as other nodes change them."""

    def on_entry(self, change: Change, place: Key, value: str) -> None:
        """Handle a change that another node has made. The node's own changes aren't reported."""

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Handle a node that came, or one that is gone."""


class InvalidOperation(Exception):
    """The operation isn't possible in this state."""


class NetworkDB:
    """The tables and networks that one node knows."""

    def __init__(self, name: str, address: str, observer: TableObserver) -> None:
        self.name = name
        self.nodes: dict[str, GossipNode] = {name: GossipNode(name, address)}
        self.attachments: dict[str, dict[str, Attachment]] = {}
        """By node and network."""
        self.peers: dict[str, list[str]] = {}
        """The nodes that take part in each network, itself included."""
        self.entries: dict[Key, Entry] = {}
        self.network_clock, self.table_clock = LamportClock(), LamportClock()
        self.node_queue: BroadcastQueue[NodeEvent] = BroadcastQueue()
        self.network_queue: BroadcastQueue[NetworkEvent] = BroadcastQueue()
        self.table_queues: dict[str, BroadcastQueue[TableEvent]] = {}
        """By network that this node takes part in, or has recently left."""
        self._observer = observer
        self._addresses = {address}
        """The addresses of all nodes that were ever known."""
        self.active_nodes = 1
        """The number of nodes that are alive, with this one."""
        self.has_failed = False
        """True if a node has failed and isn't forgotten yet."""
        self.needs_sweep = False
        """True if there are tombstones, or nodes that have left a network."""

    def _count_nodes(self) -> None:
        states = [node.state for node in self.nodes.values()]
        self.active_nodes = states.count(NodeState.ACTIVE)
        self.has_failed = NodeState.FAILED in states

    # ── members of the group ─────────────────────────────────────────────────────────────────

    def on_member_up(self, name: str, address: str) -> None:
        """Handle a member that is new or back."""
        self._observer.on_node(address, is_up=True)
        node = self.nodes.get(name)
        if node is not None and node.state is not NodeState.ACTIVE:
            node.state, node.remaining = NodeState.ACTIVE, 0
            self._count_nodes()
            return
        if node is None and address not in self._addresses:
            self._addresses.add(address)
            self.nodes[name] = GossipNode(name, address)
            self.active_nodes += 1
            return
        self._addresses.add(address)
        # A restarted daemon has a new name at its old address.
        for state in (NodeState.ACTIVE, NodeState.FAILED, NodeState.LEFT):
            old = self._at(address, state, name)
            if old is not None:
                self._retire(old, NodeState.LEFT)
                break
        self.nodes[name] = GossipNode(name, address)
        self._count_nodes()

    def on_member_down(self, name: str, address: str) -> None:
        """Handle a member that is dead or has left."""
        self._observer.on_node(address, is_up=False)
        node = self.nodes.get(name)
        if node is not None and node.state is NodeState.ACTIVE:
            self._retire(node, NodeState.FAILED)

    def _at(self, address: str, state: NodeState, other_than: str) -> GossipNode | None:
        for node in self.nodes.values():
            if node.address == address and node.state is state and node.name != other_than:
                return node
        return None

    def _retire(self, node: GossipNode, state: NodeState) -> None:
        """Forget the networks and entries of a node that failed or left."""
        if node.state is state:
            return
        node.state = state
        node.remaining = node.remaining or NODE_LIFE
        self._count_nodes()
        for peers in self.peers.values():
            if node.name in peers:
                peers.remove(node.name)
        self.attachments.pop(node.name, None)
        for place, entry in self._sorted_entries():
            if entry.owner == node.name:
                self._drop(place, entry)

    # ── received messages ────────────────────────────────────────────────────────────────────

    def receive(self, event: GossipEvent) -> None:
        """Handle a gossiped event, and pass it on if it is news."""
        if isinstance(event, NetworkEvent):
            if self._on_network_event(event):
                self._queue_network_event(event)
        elif isinstance(event, TableEvent):
            self.on_table_event(event)
        elif self._on_node_event(event):
            self.node_queue.add(event, event_size(event))

    def on_table_event(self, event: TableEvent, by_sync: bool = False) -> bool:
        """Handle a change of an entry; False if it is a repeat. `by_sync`: it came with a sync."""
        if event.owner == self.name:
            return False
        time = event.time
        if time >= self.table_clock.time:
            self.table_clock.witness(time)
        # Most events are repeats, and a plain tuple finds the entry faster than a Key.
        known = self.entries.get((event.network, event.table, event.key))  # type: ignore[call-overload]
        if known is not None and known.time >= time:
            return False
        if self._store(event, is_known=known is not None, by_sync=by_sync) and (
            not by_sync or len(self.table_queues[event.network]) <= MAX_QUEUED_BY_SYNC
        ):
            self._queue_table_event(event)
        return True

    def _on_node_event(self, event: NodeEvent) -> bool:
        self.network_clock.witness(event.time)
        node = self.nodes.get(event.node)
        if node is None or node.time >= event.time:
            return False
        node.time = event.time
        if node.state is not NodeState.ACTIVE or not event.leaves:
            return False
        self._retire(node, NodeState.LEFT)
        return True

    def _on_network_event(self, event: NetworkEvent) -> bool:
        if event.time >= self.network_clock.time:
            self.network_clock.witness(event.time)
        if event.node == self.name:
            return False
        attachment = self.attachments.get(event.node, {}).get(event.network)
        if attachment is not None:
            if attachment.time >= event.time:
                return False
            attachment.time, attachment.leaves = event.time, event.leaves
            if event.leaves:
                self.needs_sweep = True
                attachment.remaining = ATTACHMENT_LIFE
                self._mark_deleted(event.network, event.node)
                self._remove_peer(event.network, event.node)
            else:
                self._add_peer(event.network, event.node)
            return True
        node = self.nodes.get(event.node)
        if event.leaves or node is None or node.state is not NodeState.ACTIVE:
            return False
        self.attachments.setdefault(event.node, {})[event.network] = Attachment(event.time)
        self.peers.setdefault(event.network, []).append(event.node)
        return True

    def _store(self, event: TableEvent, *, is_known: bool, by_sync: bool) -> bool:
        """Store an event that is news; return True if it is to be passed on."""
        mine = self.attachments.get(self.name, {}).get(event.network)
        theirs = self.attachments.get(event.owner, {}).get(event.network)
        if mine is None or mine.leaves or theirs is None or theirs.leaves:
            return False
        place = Key(event.network, event.table, event.key)
        is_deleted = event.change is _DELETE
        if is_deleted and not is_known and not by_sync:
            return False  # The message may be older than a tombstone that was already removed.
        self.needs_sweep = self.needs_sweep or is_deleted
        remaining = event.residual * SECOND
        if is_deleted and not remaining:
            remaining = TOMBSTONE_LIFE
        self.entries[place] = Entry(event.owner, event.time, event.value, is_deleted, remaining)
        if is_deleted and not is_known:
            return mine.in_sync and remaining > TOMBSTONE_LIFE // 6
        self._observer.on_entry(event.change, place, event.value)
        return mine.in_sync

    def on_bulk_sync(self, sync: BulkSync) -> BulkSync | None:
        """Handle the entries of another node; return ours if it wants them."""
        if sync.time:
            self.table_clock.witness(sync.time)
        for event in sync.entries:
            self.on_table_event(event, by_sync=True)
        return None if sync.is_reply else self.bulk_sync(sync.node, sync.networks, is_reply=True)

    def bulk_sync(
        self, node: str, networks: Iterable[str] | None = None, *, is_reply: bool = False
    ) -> BulkSync | None:
        """Return all entries of networks for a node; None if it isn't active.

        Without `networks`: those in which both take part.
        """
        target = self.nodes.get(node)
        if target is None or target.state is not NodeState.ACTIVE:
            return None
        if networks is None:
            theirs = self.attachments.get(node, {})
            mine = self.attachments.get(self.name, {})
            networks = [one for one in mine if one in theirs and not theirs[one].leaves]
        wanted = tuple(sorted(networks))
        events = [
            _event(_DELETE if entry.is_deleted else _CREATE, place, entry)
            for place, entry in self._sorted_entries()
            if place.network in wanted
        ]
        return BulkSync(self.name, self.table_clock.time, wanted, tuple(events), is_reply)

    def state(self, *, joins: bool) -> NetworkState:
        """Return what this node knows about networks, to be exchanged with another member.

        `joins`: one of the two joins the group of the other. Then the time of this node's own
        attachments is renewed, in case the other one believes that it has left.
        """
        if joins:
            time = self.network_clock.tick()
            for attachment in self.attachments.get(self.name, {}).values():
                attachment.time = time
        attachments = [
            NetworkEvent(node, network, one.leaves, one.time)
            for node, networks in self.attachments.items()
            for network, one in networks.items()
        ]
        return NetworkState(self.name, self.network_clock.time, tuple(attachments))

    def merge(self, state: NetworkState) -> None:
        """Handle what another member knows about networks."""
        self._on_node_event(NodeEvent(state.node, False, state.time))
        for event in state.attachments:
            self._on_network_event(event)

    # ── changes by this node ─────────────────────────────────────────────────────────────────

    def announce(self, *, leaves: bool = False) -> NodeEvent:
        """Tell all nodes that this one has joined the gossip group, or leaves it."""
        event = NodeEvent(self.name, leaves, self.network_clock.tick())
        self.node_queue.add(event, event_size(event))
        return event

    def join_network(self, network: str) -> list[str]:
        """Take part in a network. Returns the peers with which to sync before `joined`."""
        time = self.network_clock.tick()
        self.attachments.setdefault(self.name, {})[network] = Attachment(time)
        self.table_queues[network] = BroadcastQueue()
        self._add_peer(network, self.name)
        self._queue_network_event(NetworkEvent(self.name, network, False, time))
        return [peer for peer in self.peers[network] if peer != self.name]

    def joined(self, network: str) -> None:
        """Note that this node has synced with the network's peers, or has tried to."""
        self.attachments[self.name][network].in_sync = True

    def leave_network(self, network: str) -> None:
        """Leave a network, and forget its entries.

        Raises:
            InvalidOperation: this node never took part. Docker counts the clock up and tells the
                others all the same.
        """
        time = self.network_clock.tick()
        self._queue_network_event(NetworkEvent(self.name, network, True, time))
        self._remove_peer(network, self.name)
        for place, entry in self._sorted_entries():
            if place.network == network and entry.owner != self.name:
                self._drop(place, entry)
        self._mark_deleted(network, self.name)
        attachment = self.attachments.get(self.name, {}).get(network)
        if attachment is None:
            raise InvalidOperation(f"{self.name} doesn't take part in network {network}")
        attachment.time, attachment.leaves, attachment.remaining = time, True, ATTACHMENT_LIFE
        self.needs_sweep = True

    def create(self, place: Key, value: str) -> None:
        """Create an entry.

        Raises:
            InvalidOperation: it exists, if only as a tombstone.
        """
        if place in self.entries:
            raise InvalidOperation(f"{place} exists")
        self._write(Change.CREATE, place, value)

    def update(self, place: Key, value: str) -> None:
        """Change an entry, whoever owns it; a tombstone comes back to life.

        Raises:
            InvalidOperation: it doesn't exist.
        """
        if place not in self.entries:
            raise InvalidOperation(f"{place} doesn't exist")
        self._write(Change.UPDATE, place, value)

    def delete(self, place: Key) -> None:
        """Delete an entry, whoever owns it.

        Raises:
            InvalidOperation: it doesn't exist, or is already deleted.
        """
        entry = self.entries.get(place)
        if entry is None or entry.is_deleted:
            raise InvalidOperation(f"{place} doesn't exist")
        self._write(Change.DELETE, place, entry.value)

    def _write(self, change: Change, place: Key, value: str) -> None:
        is_deleted = change is Change.DELETE
        self.needs_sweep = self.needs_sweep or is_deleted
        remaining = TOMBSTONE_LIFE if is_deleted else 0
        entry = Entry(self.name, self.table_clock.tick(), value, is_deleted, remaining)
        self.entries[place] = entry
        self._queue_table_event(_event(change, place, entry))

    # ── sweeps ───────────────────────────────────────────────────────────────────────────────

    def sweep(self) -> None:
        """Remove old tombstones and attachments; called every `SWEEP_PERIOD`."""
        mine = self.attachments.get(self.name, {})
        for place, entry in list(self.entries.items()):
            if place.network not in mine or not entry.is_deleted:
                continue
            if entry.remaining > SWEEP_PERIOD + SECOND:
                self.entries[place] = replace(entry, remaining=entry.remaining - SWEEP_PERIOD)
            else:
                del self.entries[place]
        for networks in self.attachments.values():
            for network, attachment in list(networks.items()):
                if attachment.leaves and attachment.remaining <= 0:
                    del networks[network]
                elif attachment.leaves:
                    attachment.remaining -= SWEEP_PERIOD
        for network in [network for network in self.table_queues if network not in mine]:
            del self.table_queues[network]
        self.needs_sweep = any(one.is_deleted for one in self.entries.values()) or any(
            one.leaves for networks in self.attachments.values() for one in networks.values()
        )

    def sweep_nodes(self) -> None:
        """Forget nodes that have been gone for long; called every `NODE_SWEEP_PERIOD`."""
        for node in list(self.nodes.values()):
            if node.state is NodeState.ACTIVE:
                continue
            if node.remaining > NODE_SWEEP_PERIOD:
                node.remaining -= NODE_SWEEP_PERIOD
            else:
                del self.nodes[node.name]
        self._count_nodes()

    # ── helpers ──────────────────────────────────────────────────────────────────────────────

    def _sorted_entries(self) -> Iterator[tuple[Key, Entry]]:
        return iter(sorted(self.entries.items()))

    def _drop(self, place: Key, entry: Entry) -> None:
        """Remove an entry without a tombstone."""
        del self.entries[place]
        if not entry.is_deleted:
            self._observer.on_entry(Change.DELETE, place, entry.value)

    def _mark_deleted(self, network: str, owner: str) -> None:
        """Turn a node's entries in a network into tombstones.

        Those of another node keep their time. As in Docker, a create that was gossiped before is
        therefore ignored if the node comes back and sends it again.
        """
        for place, entry in self._sorted_entries():
            if place.network != network or entry.owner != owner or entry.is_deleted:
                continue
            time = entry.time + (owner == self.name)
            self.entries[place] = Entry(owner, time, entry.value, True, TOMBSTONE_LIFE)
            self._observer.on_entry(Change.DELETE, place, entry.value)

    def _add_peer(self, network: str, node: str) -> None:
        peers = self.peers.setdefault(network, [])
        if node not in peers:
            peers.append(node)

    def _remove_peer(self, network: str, node: str) -> None:
        if node in self.peers.get(network, ()):
            self.peers[network].remove(node)

    def _queue_network_event(self, event: NetworkEvent) -> None:
        self.network_queue.add(event, event_size(event), f"{event.network}/{event.node}")

    def _queue_table_event(self, event: TableEvent) -> None:
        queue = self.table_queues.get(event.network)
        if queue is not None:
            queue.add(event, event_size(event), f"{event.table}/{event.key}")


def _event(change: Change, place: Key, entry: Entry) -> TableEvent:
    network, table, key = place
    residual = entry.remaining // SECOND
    return TableEvent(change, entry.owner, network, table, key, entry.value, entry.time, residual)


@lru_cache(maxsize=1024)
def event_size(event: GossipEvent) -> int:
    """Return the length of an event in bytes, encoded as a protocol buffer."""
    match event:
        case NodeEvent(node, _, time):
            texts, numbers = [node], [1, time]
        case NetworkEvent(node, network, _, time):
            texts, numbers = [node, network], [1, time]
        case TableEvent(change, owner, network, table, key, value, time, residual):
            texts = [owner, network, table, key, value]
            numbers = [int(change), time, residual]
    size = sum(1 + _varint(number) for number in numbers if number)
    size += sum(1 + _varint(length) + length for text in texts if (length := len(text.encode())))
    return 3 + _varint(size) + size


def _varint(number: int) -> int:
    """Return the length of a number in bytes."""
    return max(1, (number.bit_length() + 6) // 7)
