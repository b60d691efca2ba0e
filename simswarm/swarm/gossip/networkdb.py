"""NetworkDB: eventually consistent tables that are gossiped among the nodes of each network.

A node owns the entries that it creates. Every entry has a Lamport time, and the newest one wins. A
deleted entry stays as a tombstone for half an hour, so that an old message can't bring it back.

    create, update, delete ──> queue of the network ──gossip──> peers of the network, who pass it on
    every 30 s, and after joining a network: bulk sync of all entries with a peer

Bulk syncs repair the updates that a node missed because gossip datagrams were lost.

Invariants:
    I1. A node changes an entry only for a message with a higher Lamport time.
    I2. It keeps entries only of networks that it has joined, apart from those that it created
        itself.
    I3. When a node fails or leaves, its entries are erased. When it leaves a network, its entries
        there become tombstones.
    I4. With `remembers_failed_nodes`, a failed node's entries are only *hidden*. They are updated
        and passed on like others, but the observer regards them as deleted until the node returns.
    I5. With `tolerates_reordering`, only an entry's owner makes its tombstone, so the entries of
        another node that leaves a network are erased. Every deletion is stored, and the observer
        gets the changes of the local table, whichever events were lost or late.

Source: libnetwork networkdb (as in Docker 20.10.24): networkdb.go, delegate.go, event_delegate.go,
nodemgmt.go, cluster.go; for I4, moby/moby#53142 (Docker 29.8); for I5, moby/moby#49932 and
moby/moby#50342 (Docker 25.0.13 and 29.0).
Membership is implemented in `memberlist.py`, the scheduling of gossip and syncs in `agent.py`, and
the keys in `keyring.py`.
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
"""The time to retain the record that a node left a network; longer than a tombstone's life."""
NODE_SWEEP_PERIOD: Duration = 2 * HOUR
NODE_LIFE: Duration = 24 * HOUR
"""The retention time of the record of a node that failed or left."""
MAX_QUEUED_BY_SYNC = 500
"""The queue length above which events received in a bulk sync aren't rebroadcast."""


class Change(IntEnum):
    """A change of a table entry."""

    CREATE = 0
    UPDATE = 1
    DELETE = 2


_CREATE, _, _DELETE = Change


class Key(NamedTuple):
    """The full key of a NetworkDB entry.

    Attributes:
        network: The id of the network.
        table: The name of the table, such as `endpoint_table`.
        key: The entry's key within the table.
    """

    network: str
    table: str
    key: str


class NodeEvent(Value, frozen=True, tag=4):
    """A message stating that a node has joined or left the gossip group."""

    node: str
    leaves: bool
    time: LamportTime


class NetworkEvent(Value, frozen=True, tag=5):
    """A message stating that a node has joined or left a network."""

    node: str
    network: str
    leaves: bool
    time: LamportTime


class TableEvent(Value, frozen=True, tag=6):
    """A change to a table entry. `residual` is `Entry.remaining` in seconds."""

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
    """A message with all table entries of the listed networks, used as request and as response."""

    node: str
    time: LamportTime
    networks: tuple[str, ...]
    entries: tuple[TableEvent, ...]
    is_reply: bool = False
    key: KeyTag = NO_KEY


class NetworkState(Value, frozen=True):
    """A node's Lamport time and all known network attachments, for a push/pull exchange."""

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
    """The time until this record is removed, if the node isn't active."""


@dataclass(slots=True, eq=False)
class Attachment:
    """A node's membership in a network."""

    time: LamportTime
    leaves: bool = False
    remaining: Duration = 0
    """The time until this record is removed, if the node has left the network."""
    in_sync: bool = False
    """True if this node has synced with the network's peers since it joined."""


class Entry(Value, frozen=True):
    """An entry of a table."""

    owner: str
    time: LamportTime
    value: str
    is_deleted: bool = False
    remaining: Duration = 0
    """The time until a tombstone or a hidden entry is removed."""


class TableObserver(Protocol):
    """The callback interface for changes to a `NetworkDB`."""

    def on_entry(self, change: Change, entry_key: Key, value: str) -> None:
        """Handle a change to an entry. Local `create`, `update` and `delete` calls aren't reported.

        Args:
            change: `CREATE`, `UPDATE` or `DELETE`.
            entry_key: The key of the entry.
            value: The entry's value; for a deletion, its last value.
        """

    def on_node(self, address: str, *, is_up: bool) -> None:
        """Handle a node that has joined the group, or has failed or left.

        Args:
            address: The node's address.
            is_up: True if the node has joined or recovered, False if it has failed or left.
        """


class InvalidOperation(Exception):
    """Raised if a NetworkDB operation isn't valid in the current state of its entry or network."""


class NetworkDB:
    """One node's replica of libnetwork's NetworkDB, a gossiped key-value store for each network.

    This class only updates its state and queues events. `GossipAgent` sends them.

    Attributes:
        name: The name of the local node.
        nodes: All known nodes by name, including those that recently failed or left.
        entries: All entries by `Key`, including tombstones and hidden entries.
        network_clock: The Lamport clock for node and network events.
        table_clock: The Lamport clock for table events.
        node_queue: The node events that are waiting to be gossiped.
        network_queue: The network events that are waiting to be gossiped.
    """

    def __init__(
        self,
        name: str,
        address: str,
        observer: TableObserver,
        *,
        remembers_failed_nodes: bool = False,
        tolerates_reordering: bool = False,
    ) -> None:
        """Create an empty database.

        Args:
            name: The local node's unique name.
            address: The local node's address.
            observer: The observer that is notified of changes to entries and nodes.
            remembers_failed_nodes: Keep a failed node's attachments and entries for its return.
            tolerates_reordering: Apply Docker's fixes for events that arrive out of order.
        """
        self.name = name
        self._remembers_failed_nodes = remembers_failed_nodes
        self._tolerates_reordering = tolerates_reordering
        self.nodes: dict[str, GossipNode] = {name: GossipNode(name, address)}
        self.attachments: dict[str, dict[str, Attachment]] = {}
        """The network memberships, by node name and then by network."""
        self.peers: dict[str, list[str]] = {}
        """The names of the active nodes that have joined each network, including this node."""
        self.entries: dict[Key, Entry] = {}
        self.network_clock = LamportClock()
        self.table_clock = LamportClock()
        self.node_queue: BroadcastQueue[NodeEvent] = BroadcastQueue()
        self.network_queue: BroadcastQueue[NetworkEvent] = BroadcastQueue()
        self.table_queues: dict[str, BroadcastQueue[TableEvent]] = {}
        """The table events to gossip, for each network that this node is on or recently left."""
        self._observer = observer
        self._addresses = {address}
        """The addresses of all nodes that were ever known."""
        self.active_nodes = 1
        """The number of active nodes, including this node."""
        self.has_failed = False
        """True if any node in `nodes` is marked as failed."""
        self.needs_sweep = False
        """True if there are tombstones, hidden entries, or nodes that have left a network."""

    def _count_nodes(self) -> None:
        states = [node.state for node in self.nodes.values()]
        self.active_nodes = states.count(NodeState.ACTIVE)
        self.has_failed = NodeState.FAILED in states

    # ── members of the group ─────────────────────────────────────────────────────────────────

    def on_member_up(self, name: str, address: str) -> None:
        """Handle a member that has joined the group or recovered.

        Args:
            name: The member's name.
            address: The member's address. An earlier node at this address is marked as left.
        """
        self._observer.on_node(address, is_up=True)
        node = self.nodes.get(name)
        if node is not None and node.state is not NodeState.ACTIVE:
            self._reactivate_node(node)
            return
        if node is None and address not in self._addresses:
            self._addresses.add(address)
            self.nodes[name] = GossipNode(name, address)
            self.active_nodes += 1
            return
        self._addresses.add(address)
        # A restarted daemon has a new name at its old address.
        for state in (NodeState.ACTIVE, NodeState.FAILED, NodeState.LEFT):
            old = self._find_node_by_address(address, state, name)
            if old is not None:
                self._deactivate_node(old, NodeState.LEFT)
                break
        self.nodes[name] = GossipNode(name, address)
        self._count_nodes()

    def on_member_down(self, name: str, address: str) -> None:
        """Mark a node as failed, and remove or hide its entries.

        Args:
            name: The name of the member that is dead or has left.
            address: The member's address.
        """
        self._observer.on_node(address, is_up=False)
        node = self.nodes.get(name)
        if node is not None and node.state is NodeState.ACTIVE:
            self._deactivate_node(node, NodeState.FAILED)

    def _find_node_by_address(
        self, address: str, state: NodeState, other_than: str
    ) -> GossipNode | None:
        for node in self.nodes.values():
            if node.address == address and node.state is state and node.name != other_than:
                return node
        return None

    def _deactivate_node(self, node: GossipNode, state: NodeState) -> None:
        """Take a node that failed or left out of its networks, and withdraw its entries."""
        if node.state is state:
            return
        if state is NodeState.FAILED and self._remembers_failed_nodes:
            self._hide_entries(node.name)
        else:
            self._forget_attachments_and_entries(node.name)
        node.state = state
        node.remaining = node.remaining or NODE_LIFE
        self._count_nodes()
        for network in self.peers:
            self._remove_peer(network, node.name)

    def _forget_attachments_and_entries(self, owner: str) -> None:
        self.attachments.pop(owner, None)
        for entry_key, entry in self._sorted_entries():
            if entry.owner == owner:
                self._drop_entry(entry_key, entry)

    def _hide_entries(self, owner: str) -> None:
        # A hidden entry must not outlive the tombstone with which its owner may have deleted it.
        for entry_key, entry in self._list_live_entries(owner):
            self.entries[entry_key] = replace(entry, remaining=TOMBSTONE_LIFE)
            self.needs_sweep = True
            self._observer.on_entry(_DELETE, entry_key, entry.value)

    def _reactivate_node(self, node: GossipNode) -> None:
        """Mark a node as active again, and restore whatever is remembered of it."""
        node.state = NodeState.ACTIVE
        node.remaining = 0
        self._count_nodes()
        for network, attachment in self.attachments.get(node.name, {}).items():
            if not attachment.leaves:
                self._add_peer(network, node.name)
        for entry_key, entry in self._list_live_entries(node.name):
            self.entries[entry_key] = replace(entry, remaining=0)
            self._observer.on_entry(_CREATE, entry_key, entry.value)

    # ── received messages ────────────────────────────────────────────────────────────────────

    def receive(self, event: GossipEvent) -> None:
        """Handle a gossiped event, and queue it for rebroadcast if it is new.

        Args:
            event: A `NodeEvent`, `NetworkEvent` or `TableEvent`.
        """
        if isinstance(event, NetworkEvent):
            if self._on_network_event(event):
                self._queue_network_event(event)
        elif isinstance(event, TableEvent):
            self.on_table_event(event)
        elif self._on_node_event(event):
            self.node_queue.add(event, compute_event_size(event))

    def on_table_event(self, event: TableEvent, by_sync: bool = False) -> bool:
        """Apply another node's change to an entry, and queue it for rebroadcast if appropriate.

        Args:
            event: The change.
            by_sync: True if the event arrived in a bulk sync rather than by gossip.

        Returns:
            False if the event is this node's own, or not newer than the stored entry; otherwise
            True.
        """
        if event.owner == self.name:
            return False
        time = event.time
        if time >= self.table_clock.time:
            self.table_clock.witness(time)
        # Most events are repeats, and a plain tuple finds the entry faster than a Key.
        known = self.entries.get((event.network, event.table, event.key))  # type: ignore[call-overload]
        if known is not None and known.time >= time:
            return False
        if self._store_table_event(event, known, by_sync=by_sync) and (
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
        self._deactivate_node(node, NodeState.LEFT)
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
            attachment.time = event.time
            attachment.leaves = event.leaves
            if event.leaves:
                self.needs_sweep = True
                attachment.remaining = ATTACHMENT_LIFE
                self._withdraw_peer_entries(event.network, event.node)
                self._remove_peer(event.network, event.node)
            elif not self._is_failed(event.node):
                self._add_peer(event.network, event.node)
            return True
        node = self.nodes.get(event.node)
        if event.leaves or node is None or node.state is not NodeState.ACTIVE:
            return False
        self.attachments.setdefault(event.node, {})[event.network] = Attachment(event.time)
        self.peers.setdefault(event.network, []).append(event.node)
        return True

    def _withdraw_peer_entries(self, network: str, owner: str) -> None:
        """Delete the entries of another node that has left a network."""
        if not self._tolerates_reordering:
            self._mark_entries_deleted(network, owner)
            return
        for entry_key, entry in self._sorted_entries():
            if entry_key.network == network and entry.owner == owner:
                self._drop_entry(entry_key, entry)

    def _store_table_event(self, event: TableEvent, known: Entry | None, *, by_sync: bool) -> bool:
        """Store a new table event; return True if it should be rebroadcast."""
        mine = self.attachments.get(self.name, {}).get(event.network)
        theirs = self.attachments.get(event.owner, {}).get(event.network)
        if mine is None or mine.leaves or theirs is None or theirs.leaves:
            return False
        entry_key = Key(event.network, event.table, event.key)
        is_deleted = event.change is _DELETE
        if is_deleted and known is None and not by_sync and not self._tolerates_reordering:
            return False  # The message may be older than a tombstone that was already removed.
        is_hidden = self._is_failed(event.owner)
        remaining = event.residual * SECOND
        if is_deleted or is_hidden:
            self.needs_sweep = True
            remaining = remaining or TOMBSTONE_LIFE
        self.entries[entry_key] = Entry(event.owner, event.time, event.value, is_deleted, remaining)
        if is_deleted and known is None:
            # Like libnetwork, don't rebroadcast a tombstone that may be close to expiry.
            return by_sync and mine.in_sync and remaining > TOMBSTONE_LIFE // 6
        if not is_hidden:
            self._report_table_event(event, entry_key, known)
        return mine.in_sync

    def _report_table_event(self, event: TableEvent, entry_key: Key, known: Entry | None) -> None:
        """Notify the observer of an event that has replaced the entry `known`."""
        if not self._tolerates_reordering:
            self._observer.on_entry(event.change, entry_key, event.value)
        elif known is None or known.is_deleted:
            if event.change is not _DELETE:
                self._observer.on_entry(_CREATE, entry_key, event.value)
        elif event.change is _DELETE:
            self._observer.on_entry(_DELETE, entry_key, known.value)
        elif event.value != known.value:
            self._observer.on_entry(Change.UPDATE, entry_key, event.value)

    def on_bulk_sync(self, sync: BulkSync) -> BulkSync | None:
        """Merge the entries that another node sent in a bulk sync.

        Args:
            sync: The request or response that was received.

        Returns:
            The response to send, or None if `sync` is a response or `bulk_sync` refuses.
        """
        if sync.time:
            self.table_clock.witness(sync.time)
        for event in sync.entries:
            self.on_table_event(event, by_sync=True)
        return None if sync.is_reply else self.bulk_sync(sync.node, sync.networks, is_reply=True)

    def bulk_sync(
        self, node: str, networks: Iterable[str] | None = None, *, is_reply: bool = False
    ) -> BulkSync | None:
        """Return a bulk sync message for another node, or None if that node is forgotten.

        A node is forgotten if it has left, or if it has failed and failed nodes aren't remembered.

        Args:
            node: The name of the recipient.
            networks: The networks whose entries to include; by default, those that both nodes have
                joined.
            is_reply: True if the message is a response, which the recipient doesn't respond to.
        """
        target = self.nodes.get(node)
        if target is None or target.state is NodeState.LEFT:
            return None
        if target.state is NodeState.FAILED and not self._remembers_failed_nodes:
            return None
        if networks is None:
            theirs = self.attachments.get(node, {})
            mine = self.attachments.get(self.name, {})
            networks = [
                network for network in mine if network in theirs and not theirs[network].leaves
            ]
        network_ids = tuple(sorted(networks))
        events = [
            _build_table_event(_DELETE if entry.is_deleted else _CREATE, entry_key, entry)
            for entry_key, entry in self._sorted_entries()
            if entry_key.network in network_ids
        ]
        return BulkSync(self.name, self.table_clock.time, network_ids, tuple(events), is_reply)

    def state(self, *, joins: bool) -> NetworkState:
        """Return all known network attachments, to be sent in a push/pull exchange.

        Args:
            joins: True if the exchange is part of a join. This node's own attachments then get a
                new Lamport time, in case the other node has recorded that this node left.
        """
        if joins:
            time = self.network_clock.tick()
            for attachment in self.attachments.get(self.name, {}).values():
                attachment.time = time
        attachments = [
            NetworkEvent(node, network, attachment.leaves, attachment.time)
            for node, networks in self.attachments.items()
            for network, attachment in networks.items()
        ]
        return NetworkState(self.name, self.network_clock.time, tuple(attachments))

    def merge(self, state: NetworkState) -> None:
        """Merge the network attachments that another node sent in a push/pull exchange.

        Args:
            state: The result of the other node's `state`.
        """
        self._on_node_event(NodeEvent(state.node, False, state.time))
        for event in state.attachments:
            self._on_network_event(event)

    # ── changes by this node ─────────────────────────────────────────────────────────────────

    def announce(self, *, leaves: bool = False) -> NodeEvent:
        """Queue a broadcast that this node has joined or is leaving the gossip group.

        Args:
            leaves: True to announce a departure, False to announce a join.

        Returns:
            The event that was queued.
        """
        event = NodeEvent(self.name, leaves, self.network_clock.tick())
        self.node_queue.add(event, compute_event_size(event))
        return event

    def join_network(self, network: str) -> list[str]:
        """Join a network, and queue a broadcast of the join.

        Args:
            network: The id of the network.

        Returns:
            The names of the network's other nodes. Bulk sync with them, then call `joined`.
        """
        time = self.network_clock.tick()
        self.attachments.setdefault(self.name, {})[network] = Attachment(time)
        self.table_queues[network] = BroadcastQueue()
        self._add_peer(network, self.name)
        self._queue_network_event(NetworkEvent(self.name, network, False, time))
        return [peer for peer in self.peers[network] if peer != self.name]

    def joined(self, network: str) -> None:
        """Mark the initial bulk sync of a network as finished, which enables rebroadcasting.

        Args:
            network: The id of a network that this node has joined.
        """
        self.attachments[self.name][network].in_sync = True

    def leave_network(self, network: str) -> None:
        """Leave a network: drop other nodes' entries, and turn this node's into tombstones.

        Args:
            network: The id of the network.

        Raises:
            InvalidOperation: This node has no attachment to the network. As in Docker, the clock is
                advanced and the departure is broadcast anyway.
        """
        time = self.network_clock.tick()
        self._queue_network_event(NetworkEvent(self.name, network, True, time))
        self._remove_peer(network, self.name)
        for entry_key, entry in self._sorted_entries():
            if entry_key.network == network and entry.owner != self.name:
                self._drop_entry(entry_key, entry)
        self._mark_entries_deleted(network, self.name)
        attachment = self.attachments.get(self.name, {}).get(network)
        if attachment is None:
            raise InvalidOperation(f"{self.name} doesn't take part in network {network}")
        attachment.time = time
        attachment.leaves = True
        attachment.remaining = ATTACHMENT_LIFE
        self.needs_sweep = True

    def create(self, entry_key: Key, value: str) -> None:
        """Create an entry that this node owns, and queue a broadcast of it.

        Args:
            entry_key: The key of the entry.
            value: The entry's value.

        Raises:
            InvalidOperation: The entry already exists, possibly as a tombstone.
        """
        if entry_key in self.entries:
            raise InvalidOperation(f"{entry_key} exists")
        self._write_local_entry(Change.CREATE, entry_key, value)

    def update(self, entry_key: Key, value: str) -> None:
        """Overwrite an entry or tombstone, take ownership of it, and queue a broadcast.

        Args:
            entry_key: The key of the entry.
            value: The new value.

        Raises:
            InvalidOperation: The entry doesn't exist.
        """
        if entry_key not in self.entries:
            raise InvalidOperation(f"{entry_key} doesn't exist")
        self._write_local_entry(Change.UPDATE, entry_key, value)

    def delete(self, entry_key: Key) -> None:
        """Replace an entry with a tombstone, regardless of its owner, and queue a broadcast.

        Args:
            entry_key: The key of the entry.

        Raises:
            InvalidOperation: The entry doesn't exist, or is already deleted.
        """
        entry = self.entries.get(entry_key)
        if entry is None or entry.is_deleted:
            raise InvalidOperation(f"{entry_key} doesn't exist")
        self._write_local_entry(Change.DELETE, entry_key, entry.value)

    def _write_local_entry(self, change: Change, entry_key: Key, value: str) -> None:
        is_deleted = change is Change.DELETE
        self.needs_sweep = self.needs_sweep or is_deleted
        remaining = TOMBSTONE_LIFE if is_deleted else 0
        entry = Entry(self.name, self.table_clock.tick(), value, is_deleted, remaining)
        self.entries[entry_key] = entry
        self._queue_table_event(_build_table_event(change, entry_key, entry))

    # ── sweeps ───────────────────────────────────────────────────────────────────────────────

    def sweep(self) -> None:
        """Remove the entries and attachments that have expired. Call this every `SWEEP_PERIOD`."""
        mine = self.attachments.get(self.name, {})
        for entry_key, entry in list(self.entries.items()):
            if entry_key.network not in mine or self._is_visible(entry):
                continue
            if entry.remaining > SWEEP_PERIOD + SECOND:
                self.entries[entry_key] = replace(entry, remaining=entry.remaining - SWEEP_PERIOD)
            else:
                del self.entries[entry_key]
        for networks in self.attachments.values():
            for network, attachment in list(networks.items()):
                if attachment.leaves and attachment.remaining <= 0:
                    del networks[network]
                elif attachment.leaves:
                    attachment.remaining -= SWEEP_PERIOD
        for network in [network for network in self.table_queues if network not in mine]:
            del self.table_queues[network]
        self.needs_sweep = not all(map(self._is_visible, self.entries.values())) or any(
            attachment.leaves
            for networks in self.attachments.values()
            for attachment in networks.values()
        )

    def sweep_nodes(self) -> None:
        """Remove nodes that failed or left a day ago. Call this every `NODE_SWEEP_PERIOD` (2 h)."""
        for node in list(self.nodes.values()):
            if node.state is NodeState.ACTIVE:
                continue
            if node.remaining > NODE_SWEEP_PERIOD:
                node.remaining -= NODE_SWEEP_PERIOD
            else:
                self._forget_attachments_and_entries(node.name)
                del self.nodes[node.name]
        self._count_nodes()

    # ── helpers ──────────────────────────────────────────────────────────────────────────────

    def _sorted_entries(self) -> Iterator[tuple[Key, Entry]]:
        return iter(sorted(self.entries.items()))

    def _list_live_entries(self, owner: str) -> list[tuple[Key, Entry]]:
        return [
            (entry_key, entry)
            for entry_key, entry in self._sorted_entries()
            if entry.owner == owner and not entry.is_deleted
        ]

    def _is_failed(self, name: str) -> bool:
        return self.has_failed and name in self.nodes and self.nodes[name].state is NodeState.FAILED

    def _is_visible(self, entry: Entry) -> bool:
        """Return True unless an entry is a tombstone or hidden."""
        return not entry.is_deleted and not self._is_failed(entry.owner)

    def _drop_entry(self, entry_key: Key, entry: Entry) -> None:
        """Remove an entry without a tombstone."""
        del self.entries[entry_key]
        if self._is_visible(entry):
            self._observer.on_entry(Change.DELETE, entry_key, entry.value)

    def _mark_entries_deleted(self, network: str, owner: str) -> None:
        """Turn a node's entries in a network into tombstones.

        Another node's entries keep their Lamport time. As in Docker 20.10, an earlier create event
        is therefore ignored if that node rejoins and sends it again.
        """
        for entry_key, entry in self._list_live_entries(owner):
            if entry_key.network != network:
                continue
            time = entry.time
            if owner == self.name:
                time = self.table_clock.tick() if self._tolerates_reordering else time + 1
            self.entries[entry_key] = Entry(owner, time, entry.value, True, TOMBSTONE_LIFE)
            if self._is_visible(entry):
                self._observer.on_entry(Change.DELETE, entry_key, entry.value)

    def _add_peer(self, network: str, node: str) -> None:
        peers = self.peers.setdefault(network, [])
        if node not in peers:
            peers.append(node)

    def _remove_peer(self, network: str, node: str) -> None:
        if node in self.peers.get(network, ()):
            self.peers[network].remove(node)

    def _queue_network_event(self, event: NetworkEvent) -> None:
        self.network_queue.add(event, compute_event_size(event), f"{event.network}/{event.node}")

    def _queue_table_event(self, event: TableEvent) -> None:
        queue = self.table_queues.get(event.network)
        if queue is not None:
            queue.add(event, compute_event_size(event), f"{event.table}/{event.key}")


def _build_table_event(change: Change, entry_key: Key, entry: Entry) -> TableEvent:
    network, table, key = entry_key
    residual = entry.remaining // SECOND
    return TableEvent(change, entry.owner, network, table, key, entry.value, entry.time, residual)


@lru_cache(maxsize=1024)
def compute_event_size(event: GossipEvent) -> int:
    """Return the length of an event in bytes, encoded as a protocol buffer."""
    match event:
        case NodeEvent(node, _, time):
            strings = [node]
            numbers = [1, time]
        case NetworkEvent(node, network, _, time):
            strings = [node, network]
            numbers = [1, time]
        case TableEvent(change, owner, network, table, key, value, time, residual):
            strings = [owner, network, table, key, value]
            numbers = [int(change), time, residual]
    # Each field has a one-byte tag, and fields with a zero or empty value are omitted.
    size = sum(1 + _varint_size(number) for number in numbers if number)
    size += sum(
        1 + _varint_size(length) + length for text in strings if (length := len(text.encode()))
    )
    return 3 + _varint_size(size) + size


def _varint_size(number: int) -> int:
    """Return the number of bytes in the varint encoding of a number."""
    return max(1, (number.bit_length() + 6) // 7)
