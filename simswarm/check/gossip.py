"""Checks each step of the gossip protocol against the rules of SWIM, Lifeguard and NetworkDB.

The checks compare a node's member list and table entries before and after a step with the message
that it received. The invariants hold under any fault, and allow for Docker's deviations from the
papers (`docs/contributing/gossip-validation.md`). Their cost grows with the size of the tables, so
only the first `MAX_CHECKED_NODES` nodes are checked.

Eventual convergence of the tables is checked in `tests/oracles/network/`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

import msgspec

from simswarm.check.invariant import Invariant, stop_invariants
from simswarm.swarm.base.effects import Channel, Deliver, Effect, Input, Observe, Send
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.trace.nodes import MessageMalformed, MessageRefused
from simswarm.swarm.base.values import Value
from simswarm.swarm.gossip.agent import GossipAgent, Packet, StateExchange
from simswarm.swarm.gossip.discovery import ServiceDiscovery
from simswarm.swarm.gossip.keyring import NO_KEY, KeyTag
from simswarm.swarm.gossip.memberlist import Alive, Dead, MemberMessage, MemberState, Suspect
from simswarm.swarm.gossip.networkdb import (
    SWEEP_PERIOD,
    Attachment,
    BulkSync,
    Change,
    Entry,
    Key,
    NetworkDB,
    NetworkEvent,
    NodeState,
    TableEvent,
)
from simswarm.swarm.gossip.probe import Ack
from simswarm.swarm.model.versions import Rules, get_version_rules
from simswarm.swarm.node.networks import ENDPOINTS, EndpointRow
from simswarm.swarm.node.node import Node
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.driver import Host, Observer

MAX_CHECKED_NODES = 8
PRECEDENCE = "newer news of a member wins"
REFUTATION = "accused members refute"
SUSPICION = "suspicions last long enough"
PEERS = "peers follow members and networks"
NEWEST = "the newest entry wins"
TOMBSTONES = "tombstones last as long as their owner says"
HIDDEN = "entries are hidden while their owner has failed"
RETRANSMITS = "gossip is repeated a limited number of times"
_GOSSIP_TAGS = codec.tags(Packet, StateExchange, BulkSync)
_ALIVE, _SUSPECT, _DEAD, _ = MemberState
_MEMBER_UPDATES = (Alive, Suspect, Dead)

_MemberView = tuple[int, MemberState]
"""A member's incarnation number and state. Newer views compare greater than older ones."""


class _DecodedMessage(Value, frozen=True):
    """The decoded parts of a gossip message."""

    key: KeyTag
    parts: Sequence[object]
    kinds: frozenset[type]
    events: Sequence[tuple[Key, TableEvent]]


_NO_CONTENT = _DecodedMessage(NO_KEY, (), frozenset(), ())


class _Suspicion(NamedTuple):
    """The start time of a suspicion, and the number of known members at that time."""

    since: Instant
    group_size: int


@dataclass(slots=True, eq=False)
class _TrackedNode:
    """A node's gossip agent, and a copy of its state before the current step."""

    name: str
    agent: GossipAgent
    discovery: ServiceDiscovery
    rules: Rules
    failed: frozenset[str] = frozenset()
    """The names of the nodes that NetworkDB regards as failed, if it remembers them."""
    members: dict[str, _MemberView] = field(default_factory=dict)
    entries: dict[Key, Entry] = field(default_factory=dict)
    networks: dict[str, Attachment] = field(default_factory=dict)
    """The node's network attachments at the last change of `entries`.

    Each network join creates a new attachment object, so a rejoin can be detected by identity.
    """
    suspicions: dict[str, _Suspicion] = field(default_factory=dict)
    """Suspicions that this node raised itself, and that no other node has confirmed."""
    sent: Counter[Key] = field(default_factory=Counter)
    """For each entry, the number of ticks at which its current version was gossiped."""


class GossipMonitor(Observer):
    """Simulation observer that checks the gossip protocol's invariants after each node step."""

    def __init__(self, clock: Callable[[], Instant], world_time: Callable[[], Instant]) -> None:
        """Create the gossip invariants.

        Args:
            clock: Returns the time since the swarm became ready.
            world_time: Returns the time of the simulation kernel.
        """
        names = (PRECEDENCE, REFUTATION, SUSPICION, PEERS, NEWEST, TOMBSTONES, HIDDEN, RETRANSMITS)
        self._rules = {name: Invariant(name, clock) for name in names}
        self.invariants = tuple(self._rules.values())
        self._world_time = world_time
        self._nodes: dict[str, _TrackedNode] = {}

    def on_crash(self, host: Host) -> None:
        """Discard the tracked state of a crashed node."""
        self._nodes.pop(host.name, None)

    def on_step(self, host: Host, step_input: Input, effects: list[Effect]) -> None:
        """Check the changes and messages that result from one step of a node."""
        networks = host.node.lifecycle.networks if isinstance(host.node, Node) else None
        if networks is None or host.port.index >= MAX_CHECKED_NODES or self.invariants[0].stopped:
            return
        node = self._nodes.get(host.name)
        if node is None or node.agent is not networks.gossip:
            rules = get_version_rules(host.config.description.engine_version)
            node = self._nodes[host.name] = _TrackedNode(
                host.name, networks.gossip, networks.discovery, rules
            )
        try:
            received = _decode_received_message(node.agent, step_input, effects)
            self._check_member_list(node, received, host)
            if node.rules.remembers_failed_nodes and (node.failed or node.agent.db.has_failed):
                self._check_hidden_entries(node, received)
            self._check_table_entries(node, received)
            self._check_sent_packets(node, effects)
        except Exception as error:
            stop_invariants(self.invariants, error)

    def _check_rule(self, rule: str, holds: bool, message: str, *values: object) -> None:
        invariant = self._rules[rule]
        invariant.checked += 1
        if not holds:
            invariant.fail(message.format(*values))

    # ── members ──────────────────────────────────────────────────────────────────────────────

    def _check_member_list(
        self, node: _TrackedNode, received_message: _DecodedMessage, host: Host
    ) -> None:
        members = node.agent.members.members
        after = {name: (member.incarnation, member.state) for name, member in members.items()}
        parts = received_message.parts
        kinds = received_message.kinds
        if not kinds.isdisjoint(_MEMBER_UPDATES):
            updates = [part for part in parts if isinstance(part, _MEMBER_UPDATES)]
            for message in updates:
                node.suspicions.pop(message.member, None)
            if Ack not in kinds:  # An ack starts the next probe, which may change members, too.
                self._check_member_updates(node, updates, after)
        has_changed = after != node.members
        if has_changed:
            now = host.clock.now(self._world_time()).mono
            self._check_suspicions(node, after, now, by_timer=not parts)
        if has_changed or NetworkEvent in kinds:
            self._check_network_peers(node, parts)
        node.members = after

    def _check_member_updates(
        self,
        node: _TrackedNode,
        updates: Sequence[MemberMessage],
        members_after: Mapping[str, _MemberView],
    ) -> None:
        expected = dict(node.members)
        for message in updates:
            name = message.member
            if name == node.agent.name:
                refuted = (
                    members_after[name][1] is _ALIVE
                    and members_after[name][0] > message.incarnation
                )
                text = "{} did not refute {} with a higher incarnation number"
                self._check_rule(
                    REFUTATION, refuted or type(message) is Alive, text, node.name, message
                )
            elif (view := _apply_member_message(expected.get(name), message)) is not None:
                expected[name] = view
                holds = name in members_after and members_after[name] >= view
                self._check_rule(
                    PRECEDENCE, holds, "{} did not apply {} to its member list", node.name, message
                )

    def _check_suspicions(
        self,
        node: _TrackedNode,
        members_after: Mapping[str, _MemberView],
        now: Instant,
        *,
        by_timer: bool,
    ) -> None:
        """Check that no member is declared dead before its suspicion timeout expires.

        Only suspicions that no other node has confirmed are checked, because confirmations shorten
        the timeout.
        """
        members = node.agent.members
        for name, view in members_after.items():
            if view == node.members.get(name):
                continue
            suspicion = node.suspicions.pop(name, None)
            if by_timer and view[1] is _SUSPECT:
                node.suspicions[name] = _Suspicion(now, len(members_after))
            elif by_timer and view[1] is _DEAD and suspicion is not None:
                timeout = members.tuning.suspicion_multiplier
                if suspicion.group_size >= timeout:  # There are enough members to confirm it.
                    timeout *= members.tuning.max_suspicion_multiplier
                elapsed = (now - suspicion.since) / SECOND
                address = members.members[name].address
                text = (
                    "{} declared {} dead after an unconfirmed suspicion of {:.1f} s; "
                    "expected at least {} s"
                )
                self._check_rule(
                    SUSPICION, elapsed >= timeout, text, node.name, address, elapsed, timeout
                )

    def _check_network_peers(self, node: _TrackedNode, received_parts: Sequence[object]) -> None:
        db = node.agent.db
        for name, member in node.agent.members.members.items():
            conflicting_state = NodeState.ACTIVE if member.is_gone else NodeState.FAILED
            holds = name not in db.nodes or db.nodes[name].state is not conflicting_state
            text = "{} has {} as {.name} in its member list, but as {.name} in NetworkDB"
            self._check_rule(
                PEERS, holds, text, node.name, member.address, member.state, conflicting_state
            )
        for event in received_parts:
            if type(event) is not NetworkEvent or event.node == db.name:
                continue
            is_active = _is_node_active(db, event.node)
            is_peer = is_active and _is_attached_to_network(db, event.node, event.network)
            holds = is_peer == (event.node in db.peers.get(event.network, ()))
            if is_active and not event.leaves:
                known = db.attachments.get(event.node, {}).get(event.network)
                holds = holds and known is not None and known.time >= event.time
            text = "{} did not update its network peers after receiving {}"
            self._check_rule(PEERS, holds, text, node.name, event)

    # ── entries ──────────────────────────────────────────────────────────────────────────────

    def _check_hidden_entries(self, node: _TrackedNode, received: _DecodedMessage) -> None:
        """Check that a failed node's tasks are kept, and are in use exactly when it is back."""
        db = node.agent.db
        failed = frozenset(name for name in db.nodes if db.nodes[name].state is NodeState.FAILED)
        senders = {event.owner for _, event in received.events}
        owners = (failed ^ node.failed) | (failed & senders)
        node.failed = failed
        if not owners:
            return
        in_use = {
            Key(network, ENDPOINTS, id)
            for binding in node.discovery.services.values()
            for network, balancer in binding.balancers.items()
            for id in balancer.endpoints
        }
        for entry_key, before in (db.entries | node.entries).items():
            if before.owner not in owners or before.is_deleted or entry_key.table != ENDPOINTS:
                continue
            has_failed = before.owner in failed
            entry = db.entries.get(entry_key)
            if entry is None:
                is_member = _is_attached_to_network(db, db.name, entry_key.network)
                text = "{} erased the entry {} of a failed node, instead of hiding it"
                self._check_rule(HIDDEN, not (has_failed and is_member), text, node.name, entry_key)
            elif has_failed:
                text = "{} uses the entry {}, although its owner has failed"
                self._check_rule(HIDDEN, entry_key not in in_use, text, node.name, entry_key)
            elif entry_key in node.entries and not entry.is_deleted:
                text = "{} did not restore the entry {} when its owner returned"
                is_disabled = msgspec.json.decode(entry.value, type=EndpointRow).is_disabled
                holds = is_disabled or entry_key in in_use
                self._check_rule(HIDDEN, holds, text, node.name, entry_key)

    def _check_table_entries(self, node: _TrackedNode, received_message: _DecodedMessage) -> None:
        db = node.agent.db
        events = dict(received_message.events)
        for entry_key, event in events.items():
            entry = db.entries.get(entry_key)
            if entry is None:
                # The entry may have been stored and queued, then removed because its owner died.
                node.sent[entry_key] = 0
                is_applied = event.change is Change.DELETE and not node.rules.tolerates_reordering
            else:
                is_applied = entry.time >= event.time
            if is_applied:
                continue
            is_peer = event.owner != db.name and _is_attached_to_network(
                db, event.owner, entry_key.network
            )
            may_ignore = not is_peer or not _is_attached_to_network(db, db.name, entry_key.network)
            text = "{} ignored a newer version of the table entry {}"
            self._check_rule(NEWEST, may_ignore, text, node.name, entry_key)
        if db.entries == node.entries:
            return
        for entry_key, entry in db.entries.items():
            if entry is not node.entries.get(entry_key):
                self._check_entry_change(node, entry_key, entry, events.get(entry_key))
        networks = dict(db.attachments.get(db.name, {}))
        for entry_key, entry in node.entries.items():
            # Within one message an owner may die, which removes its entries, and come back.
            if entry.is_deleted and entry_key not in db.entries and not received_message.parts:
                # When its address changes, a node leaves and rejoins a network in a single step.
                has_stayed = networks.get(entry_key.network) is node.networks.get(entry_key.network)
                is_member = has_stayed and _is_attached_to_network(db, db.name, entry_key.network)
                is_needed = is_member and _is_node_active(db, entry.owner)
                holds = not is_needed or entry.remaining <= SWEEP_PERIOD + SECOND
                text = "{} removed the tombstone of {} {} s before it expired"
                self._check_rule(
                    TOMBSTONES, holds, text, node.name, entry_key, entry.remaining // SECOND
                )
        node.entries = dict(db.entries)
        node.networks = networks

    def _check_entry_change(
        self, node: _TrackedNode, entry_key: Key, entry: Entry, event: TableEvent | None
    ) -> None:
        before = node.entries.get(entry_key)
        is_same_version = before is not None and before.time == entry.time
        if entry.owner == node.agent.name or not is_same_version:
            node.sent[entry_key] = 0
        if entry.owner == node.agent.name:
            return
        if before is not None and is_same_version:
            if node.rules.tolerates_reordering:
                text = "{} made a tombstone for {}; expected only tombstones issued by the owner"
                holds = entry.is_deleted == before.is_deleted
                self._check_rule(NEWEST, holds, text, node.name, entry_key)
            return
        was_sent = event is not None and (event.owner, event.time) == (entry.owner, entry.time)
        is_newer = before is None or entry.time > before.time
        text = "{} stored {} with Lamport time {}; expected a newer version issued by its owner"
        self._check_rule(NEWEST, was_sent and is_newer, text, node.name, entry_key, entry.time)
        if event is not None and event.change is Change.DELETE and event.residual:
            lifetime = entry.remaining // SECOND
            text = "{} keeps the tombstone of {} for {} s; expected {} s"
            holds = lifetime == event.residual
            self._check_rule(
                TOMBSTONES, holds, text, node.name, entry_key, lifetime, event.residual
            )

    def _check_sent_packets(self, node: _TrackedNode, effects: Sequence[Effect]) -> None:
        frames: list[bytes] = []  # One tick sends the same packet to several peers.
        for effect in effects:
            if (
                type(effect) is Send
                and effect.channel is Channel.GOSSIP
                and effect.frame not in frames
            ):
                frames.append(effect.frame)
                if events := _decode_if_decryptable(node.agent, effect.frame).events:
                    self._count_retransmissions(node, events)

    def _count_retransmissions(
        self, node: _TrackedNode, events: Sequence[tuple[Key, TableEvent]]
    ) -> None:
        limit = 4 * len(str(len(node.agent.db.nodes)))  # 4 × ⌈log10(n + 1)⌉
        text = "{} gossiped {} more often than the retransmit limit of {} allows"
        for entry_key, _ in events:
            node.sent[entry_key] = times = node.sent[entry_key] + 1
            self._check_rule(RETRANSMITS, times <= limit, text, node.name, entry_key, limit)


def _decode_received_message(
    agent: GossipAgent, step_input: Input, effects: Sequence[Effect]
) -> _DecodedMessage:
    """Return the content of the gossip message that a step processed, or `_NO_CONTENT`."""
    if type(step_input) is not Deliver or codec.peek_tag(step_input.frame) not in _GOSSIP_TAGS:
        return _NO_CONTENT
    first = effects[0] if effects else None
    if type(first) is Observe and isinstance(first.record, MessageRefused | MessageMalformed):
        return _NO_CONTENT
    return _decode_if_decryptable(agent, step_input.frame)


def _decode_if_decryptable(agent: GossipAgent, frame: bytes) -> _DecodedMessage:
    """Return the content of a message, or `_NO_CONTENT` if the agent can't decrypt it."""
    content = _decode_frame(frame)
    return content if agent.keys.can_read(content.key) else _NO_CONTENT


@lru_cache(maxsize=256)
def _decode_frame(frame: bytes) -> _DecodedMessage:
    """Decode a gossip message, caching the result for its sender and all receivers."""
    message = codec.decode(frame)
    parts: Sequence[object]
    if type(message) is Packet:
        parts = message.parts
    elif type(message) is BulkSync:
        parts = message.entries
    elif type(message) is StateExchange:
        parts = (*message.members, *message.networks.attachments)
    else:
        return _NO_CONTENT
    events = [
        (Key(part.network, part.table, part.key), part)
        for part in parts
        if type(part) is TableEvent
    ]
    return _DecodedMessage(message.key, parts, frozenset(map(type, parts)), events)


def _apply_member_message(
    member_view: _MemberView | None, message: MemberMessage
) -> _MemberView | None:
    """Return a member's incarnation number and state after an alive, suspect or dead message.

    As in memberlist, a suspect or dead message is applied only if it changes the member's state.
    """
    if type(message) is Alive:
        return max(member_view or (0, _ALIVE), (message.incarnation, _ALIVE))
    state = _DEAD if type(message) is Dead else _SUSPECT
    if member_view is None or member_view[1] >= state:
        return member_view
    return max(member_view, (message.incarnation, state))


def _is_node_active(db: NetworkDB, node: str) -> bool:
    return node in db.nodes and db.nodes[node].state is NodeState.ACTIVE


def _is_attached_to_network(db: NetworkDB, node: str, network: str) -> bool:
    attachment = db.attachments.get(node, {}).get(network)
    return attachment is not None and not attachment.leaves
